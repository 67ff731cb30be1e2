"""Which folder a command of the project works on."""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.lessons.progress import projects
from labkit.load.application import FILE, described_directory, read_application
from labkit.practice.project.compose import compose_file
from labkit.practice.project.start.search import has_application
from labkit.practice.project.upgrade import is_undescribed_poll
from labkit.records.course.course_copy import MARK
from labkit.records.course.course_directory import is_course


def _copy_around(directory: Path) -> Path | None:
    """Return the copy of a course around a directory, or else its author's own folder."""
    for path in (directory, *directory.parents):
        if (path / MARK).is_file() or is_course(path):
            return path
    return None


def _candidates(cwd: Path) -> list[Path]:
    """Return a directory and its parents, without a course copy and what lies above that."""
    copy = _copy_around(cwd)
    return [path for path in (cwd, *cwd.parents) if not copy or copy in path.parents]


def _project_around(cwd: Path) -> Path | None:
    candidates = _candidates(cwd)
    if (described := described_directory(cwd)) in candidates:
        return described
    return next(filter(is_undescribed_poll, candidates), None)


def project_for(cwd: Path) -> Path:
    """Return the project around `cwd`, or else the current one.

    Raises NotFound if that is gone, or if `cwd` is in another application, which the user will
    expect the command to be about.
    """
    if directory := _project_around(cwd):
        return directory
    directory, other = projects.current_project(), _repository_around(cwd)
    is_started = other and directory.is_relative_to(other) and not projects.is_new(directory)
    if other and not is_started and has_application(other):
        raise NotFound(
            f"{other} is not a project yet: it has no {FILE}",
            hint="run `labkit project start` there, or name another project with --dir",
        )
    if projects.is_gone(directory):
        raise NotFound(
            f"your project is no longer in {directory}",
            hint="if you moved or renamed it, run `labkit project start` in its new folder. "
            "To work on the course's poll, run `labkit project start --poll`",
        )
    return directory


def require_folder(directory: Path) -> None:
    """Raise NotFound unless a folder exists."""
    if not os.path.isdir(directory):
        raise NotFound(f"there is no project in {directory}", hint="labkit project start")


def project_to_start(cwd: Path) -> Path:
    """Return the folder that `project start` is for when it runs in `cwd`. Raises NotFound."""
    return _project_around(cwd) or _repository_around(cwd) or project_for(cwd)


def _repository_around(cwd: Path) -> Path | None:
    """Return the top of the Git repository, unless `cwd` has a Dockerfile or a Compose file.

    Without Git, it is `cwd` if an application is in or below it.
    """
    candidates, home = _candidates(cwd), Path.home().resolve()
    for path in candidates:
        if (path / ".git").exists() and path != home:  # a repository there is for dotfiles
            return cwd if (cwd / "Dockerfile").is_file() or compose_file(cwd) else path
    if not candidates or _belongs_to_lesson(cwd) or home.is_relative_to(cwd):
        return None
    return cwd if has_application(cwd) else None


def _belongs_to_lesson(directory: Path) -> bool:
    """Return whether a directory is one in which the course's lessons write Dockerfiles."""
    copy = _copy_around(directory)
    top = directory.relative_to(copy).parts[0] if copy else ""
    return top in ("notebooks", "exercises") or top.startswith("drill-")


def is_for_poll(directory: Path, *, is_requested: bool = False) -> bool:
    """Return whether the poll's files may be written into a folder: it is the poll's, or empty.

    Raises Conflict if they may not, although the poll `is_requested`.
    """
    if (directory / FILE).is_file():
        is_free = False
        with suppress(InvalidParameter):
            is_free = read_application(directory).requirements == "poll"
    elif directory == projects.poll_directory():  # whatever the learner has made of its files
        is_free = is_requested or not has_application(directory)
    else:
        is_free = not any(directory.glob("*"))
    if is_requested and not is_free:
        raise Conflict(
            f"cannot start the poll in {directory}: that folder has other files",
            hint="name a new folder with --dir",
        )
    return is_free


def remember(directory: Path) -> None:
    """Record what a project will be recognized by after its folder has moved."""
    if image := _image_of(directory):
        projects.record_image(directory, image)


def follow_move(directory: Path) -> Path | None:
    """Give a project the milestones that it passed in another place, and return that place.

    That is a project whose image has the same name, and whose folder is gone. It must be the
    current one unless `directory` is new, so that a deleted project passes nothing on later.
    """
    known, current = projects.known_projects(), projects.current_project()
    image = _image_of(directory)
    for previous in sorted(known, key=lambda path: path != current):
        is_same = known[previous] == image or (not known[previous] and previous == current)
        is_candidate = previous == current or directory not in known
        if image and is_same and is_candidate and not os.path.isdir(previous):
            for number in projects.milestones_done(previous):
                projects.record_milestone(number, directory)
            return previous
    return None


def _image_of(directory: Path) -> str:
    with suppress(InvalidParameter):
        return read_application(directory).image
    return ""
