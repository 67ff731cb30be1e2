"""The server's part in making a cloned course the learner's own (lessons/copy/adoption.py)."""

from __future__ import annotations

import logging
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.records.course.course_copy import copy_around


def adopt_when_opened(serverapp: Any) -> None:
    """Adopt each notebook before it is sent. A later change would conflict with the editor's."""
    contents, root = serverapp.contents_manager, Path(serverapp.root_dir)
    get = contents.get

    def adopt_and_get(path: str, content: bool = True, *args: Any, **kwargs: Any) -> Any:
        if content and path.endswith(".ipynb") and ".." not in Path(path).parts:
            adopt_notebook(root / path.lstrip("/"), serverapp.log)
        return get(path, content, *args, **kwargs)

    contents.get = adopt_and_get


def adopt_notebook(notebook: Path, log: logging.Logger) -> None:
    """Adopt a notebook of a course copy. An error is logged, and the notebook still opens."""
    try:
        if notebook.is_file() and copy_around(notebook):
            from labkit.lessons.copy.adoption import adopt

            adopt(notebook)
    except (LabkitError, OSError) as error:
        log.warning("labkit: cannot draw the seed of %s: %s", notebook, error)
