"""Finding the learner's copy of the course, which holds their progress and their trashed files."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths

MARK = ".labkit-course.json"
"""The file that makes a directory a course copy."""
STATE = ".labkit"
"""The directory of a course copy in which labkit stores what belongs to the learner."""
_GITIGNORE = """\
# The trash may hold copies of files that git ignores, such as .env.
/trash/
/before-update/
*.bak
*.flock
.writing-*
"""
_GITATTRIBUTES = """\
# labkit writes these files on each computer, and accepts the lines of both after a merge.
/start.md merge=union
/cheat-sheet.md merge=union
/.labkit/*.generated merge=union
/.labkit/source.log merge=union
.labkit-id merge=union
"""


def learner_lab() -> LabPaths:
    """Return the lab with what belongs to the person, whichever lesson's lab a command works on."""
    return LabPaths.from_environment().own  # noqa: TID251 - it is the same for all lessons


def copy_around(path: Path) -> Path | None:
    """Return the writable course copy that contains `path`."""
    try:
        path = path.absolute()
    except FileNotFoundError:  # the current directory was removed
        return None
    for directory in (path, *path.parents):
        if _is_copy(directory):
            return directory
    return None


def current_copy() -> Path | None:
    """Return the course copy around the current directory, or else the one that was used last."""
    return copy_around(Path()) or last_copy()


def last_copy() -> Path | None:
    """Return the course copy that was last used with this lab, if it is still there."""
    try:
        directory = Path(os.fsdecode(_pointer().read_bytes()))
    except OSError:
        return None
    return directory if directory.is_absolute() and _is_copy(directory) else None


def remember_copy(directory: Path) -> None:
    """Make `directory` the copy for commands that run outside any course copy."""
    if last_copy() != directory:
        with suppress(OSError):
            _pointer().parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            replace_file(_pointer(), os.fsencode(directory.absolute()))


def hide_trash_from_git(copy: Path) -> None:
    """Make git ignore the trash and the backups of a copy. Raises OSError."""
    _create(copy / STATE / ".gitignore", _GITIGNORE)


def prepare_for_git(copy: Path) -> None:
    """Hide the trash, and let git merge the generated files. Raises OSError."""
    hide_trash_from_git(copy)
    _create(copy / ".gitattributes", _GITATTRIBUTES)


def _create(path: Path, text: str) -> None:
    if not os.path.lexists(path):
        replace_file(path, text, mode=0o644)


def _pointer() -> Path:
    return learner_lab().home / "course-copy"


def _is_copy(directory: Path) -> bool:
    if not os.path.isfile(directory / MARK) or not os.access(directory, os.W_OK):
        return False
    # Any user can put a mark into a sticky directory, such as /tmp.
    return not directory.stat().st_mode & 0o1000
