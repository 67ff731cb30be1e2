"""A project's last report, and its last verdict on each milestone, for JupyterLab to show.

A verdict is HTML that the page trusts. So it stays in the learner's lab, and not in the course
copy, which may come from another person.
"""

from __future__ import annotations

import hashlib
import os
import re
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.records.course.course_copy import learner_lab


def project_key(directory: Path) -> str:
    """Return a word that stands for a project's folder, such as `my_shop_1a2b3c4d`."""
    name = re.sub(r"[^a-zA-Z0-9]+", "_", directory.name).strip("_")[:30] or "folder"
    return f"{name}_{hashlib.sha256(os.fsencode(directory.resolve())).hexdigest()[:8]}"


def _results(directory: Path) -> Path:
    return learner_lab().home / "results" / project_key(directory)


def report_path(directory: Path) -> Path:
    """Return the file with the last report of the whole check."""
    return _results(directory) / "report.html"


def result_path(directory: Path, number: int) -> Path:
    """Return the file with the last verdict on a milestone."""
    return _results(directory) / f"milestone-{number:02}.html"


def store_result(directory: Path, number: int, html: str) -> None:
    """Keep a verdict. If the disk is full, the learner still sees it once."""
    path = result_path(directory, number)
    with suppress(OSError):
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        replace_file(path, html, durable=False)
