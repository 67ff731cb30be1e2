"""The directory with a learner's progress, answers and review cards.

It is .labkit/answers in the course copy. Without a copy it is LABKIT_HOME/answers, which a copy
may inherit later.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.files.stored_file import locked, replace_file
from labkit.records.course.course_copy import (
    STATE,
    copy_around,
    last_copy,
    learner_lab,
    remember_copy,
)
from labkit.records.course.course_directory import SOURCE, builtin_course, course_files

_selected: ContextVar[Path | None] = ContextVar("course_copy", default=None)


@contextmanager
def answers_of_copy(folder: Path) -> Iterator[None]:
    """Use the answers of the course copy `folder` in the block, whatever the current directory."""
    token = _selected.set(folder)
    try:
        yield
    finally:
        _selected.reset(token)


def answers_directory(*, or_last_copy: bool) -> Path:
    """Return the directory of the copy around the current directory, or else the home's."""
    copy = _selected.get()
    if copy is None:
        copy = copy_around(Path())
        if copy is not None:
            remember_copy(copy)
        elif own_course := _own_course():  # its author's trial runs are nobody's progress
            return _in_copy(own_course)
        elif or_last_copy:
            copy = last_copy()
    if copy is None:
        return _in_home()
    if (copy / SOURCE).is_dir():  # what the home has is progress in labkit's own course
        return _in_copy(copy)
    try:
        _inherit(_in_copy(copy))
    except OSError:  # on a full disk the answers stay in use where they are
        return _in_home()
    return _in_copy(copy)


def prepare_copy(folder: Path, *, is_new: bool) -> None:
    """Copy the answers in LABKIT_HOME to a course copy, if it should inherit them.

    The first copy that a lab is used with does, and so does an existing copy without answers. Any
    new copy after that starts without: it may be another course, or meant for another person.
    """
    if (folder / SOURCE).is_dir():
        return
    if last_copy() is None:
        remember_copy(folder)
    if is_new and last_copy() != folder.absolute():
        _in_copy(folder).mkdir(parents=True, exist_ok=True)
    _inherit(_in_copy(folder))


def _own_course() -> Path | None:
    """Return the course's directory if an instructor works in it directly, otherwise None."""
    with suppress(CommandError):
        root = course_files()
        if root != builtin_course() and root.name != SOURCE and os.access(root, os.W_OK):
            return root
    return None


def _in_home() -> Path:
    return learner_lab().home / "answers"


def _in_copy(folder: Path) -> Path:
    return folder / STATE / "answers"


def _inherit(directory: Path) -> None:
    """Copy the home's answers, all or none. They also stay, for the learner's other copies."""
    if directory.exists() or not any(_in_home().glob("*.json")):
        return
    with locked(directory):
        if directory.exists():
            return
        partial = directory.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        partial.mkdir(mode=0o700)
        for path in _in_home().glob("[!.]*"):
            if path.is_file():
                replace_file(partial / path.name, path.read_bytes())
        partial.rename(directory)
