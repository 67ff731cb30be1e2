"""The location of the course files: labkit's own, an instructor's, or those in a student's copy."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.files.private_directory import make_private
from labkit.records.course.course_copy import MARK

COURSE_FILE = "course.toml"
SOURCE = ".course"
"""The directory in a copy of an instructor's course with what the tutor and `%check` read."""


def course_files() -> Path:
    """Return the course around the current directory, or else LABKIT_COURSE, or else labkit's."""
    directories = []
    with suppress(FileNotFoundError):  # the current directory was removed
        directories = [Path.cwd(), *Path.cwd().parents]
    if configured := os.getenv("LABKIT_COURSE"):
        directories.append(Path(configured).absolute())
    for directory in directories:
        if is_course(directory):
            return directory
        if os.path.isfile(directory / MARK) and not _is_shared(directory):
            return course_of(directory)
    return builtin_course()


def course_settings() -> tuple[Path, dict[str, object]]:
    """Return the current course's course.toml and its unchecked values. Raises CommandError."""
    import tomllib

    from labkit.base.files.text_files import read_text

    file = course_files() / COURSE_FILE
    try:
        return file, tomllib.loads(read_text(file))
    except (OSError, ValueError) as error:
        raise CommandError(f"cannot read {file}: {error}", hint="labkit course check") from error


def is_course(directory: Path) -> bool:
    """Return whether `directory` holds a course as its author writes it."""
    return os.path.isfile(directory / COURSE_FILE) and not _is_shared(directory)


def protect_originals(directory: Path) -> None:
    """Make an author's course, exercise or exam private, if it is in their home directory.

    Elsewhere, as in /srv, its owner has put it there for others. So is labkit's own course.
    """
    directory = directory.resolve()
    is_in_home = directory.is_relative_to(Path.home().resolve())
    if is_in_home and not directory.is_relative_to(builtin_course()):
        make_private(directory)


def _is_shared(directory: Path) -> bool:
    """Return whether any user could have put a course here, as in /tmp. Its code would run."""
    return bool(directory.stat().st_mode & 0o1000)


def course_of(copy: Path) -> Path:
    """Return the course that a learner's copy is made from."""
    return copy.absolute() / SOURCE if (copy / SOURCE).is_dir() else builtin_course()


def builtin_course() -> Path:
    """Return the directory that contains labkit's own `notebooks` and `exercises`.

    Only labkit's own directory is accepted, never an unrelated one with the same layout.
    """
    here = Path(__file__).resolve()
    for directory in (here.with_name("builtin"), here.parents[3]):
        has_both = (directory / "notebooks").is_dir() and (directory / "exercises").is_dir()
        if has_both and (directory.name == "builtin" or (directory / "native").is_dir()):
            return directory
    raise CommandError(
        "this installation of labkit has no course",
        hint="reinstall it from its wheel, or with `pip install .` in its source directory",
    )
