"""The copy of a project that a check runs, so that the learner's files stay as they are."""

from __future__ import annotations

import os
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.trees import check_depth, copy_tree
from labkit.grading.submissions.uploads import PROJECT_LIMITS

_NOT_COPIED = {".git", ".venv", "venv", ".ipynb_checkpoints"}


def copy_project(source: Path, target: Path, notify: Callable[[str], None]) -> None:
    """Copy what a build may need. Raises LabkitError."""
    size, not_copied = 0, _NOT_COPIED
    with suppress(OSError):
        if b"node_modules" in (source / ".dockerignore").read_bytes():
            not_copied = {*_NOT_COPIED, "node_modules"}

    def left_out(parent: str, names: list[str]) -> set[str]:
        nonlocal size
        check_depth(os.path.relpath(parent, source), source)
        skipped = set(not_copied)
        for name in set(names) - not_copied:
            path = Path(parent, name)
            if path.is_symlink():
                continue
            if os.access(path, os.R_OK) and (path.is_file() or path.is_dir()):
                size += max(path.stat().st_size, 4096)
            else:
                notify(f"The check cannot read {path}, and runs without it.")
                skipped.add(name)
        if size > PROJECT_LIMITS.size:
            raise InvalidParameter(
                f"cannot check {source}: it holds more than {PROJECT_LIMITS.size >> 20} MiB",
                hint="move what the build does not need out of it",
            )
        return skipped

    if target.is_relative_to(source.resolve()):
        raise InvalidParameter(f"{source} is no project", hint="name the project's own directory")
    try:
        for link in copy_tree(source, target, left_out):
            notify(f"{source / link} is a link out of the project, so the check runs without it.")
    except OSError as error:
        raise SystemFailure(
            f"cannot copy {source} for the check: {str(error)[-300:]}",
            hint="check its permissions, and the free space in TMPDIR",
        ) from error
