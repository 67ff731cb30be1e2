"""The learner's projects: which folder is the current one, and each one's milestones.

The keys are in the answers file `course`:

    project             the location of the current project
    milestones:LOCATION the numbers of those that have passed their check, on any computer
    exempt:LOCATION     the numbers of those that did not apply when they were last checked
    image:LOCATION      the name of the project's image, by which a moved folder is recognized

A location is a path from the course copy or from `~` where that is possible, so that it also holds
after the copy has moved, and on another computer.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from labkit.lessons.progress.upgrade import upgrade_projects
from labkit.records.course.answers import answers_file, read_all_versions, read_answers, record
from labkit.records.course.answers import update as update_answer
from labkit.records.course.course_config import POLL_FOLDER
from labkit.records.course.course_copy import MARK, STATE

_COURSE, _PLACES = "course", "places"


def _records() -> dict[str, list[Any]]:
    """Return what each computer has stored, oldest first, by key."""
    stored = read_all_versions(answers_file(_COURSE))
    return upgrade_projects(stored, read_answers(answers_file(_PLACES)))


def course_folder() -> Path | None:
    """Return the course copy whose projects these are, if there is one."""
    state = answers_file(_COURSE).parent.parent
    if state.name == STATE:
        return state.parent.resolve()
    default = Path.home() / "labkit-course"
    return default.resolve() if (default / MARK).is_file() else None


def _location(directory: Path) -> str:
    directory, copy, home = directory.resolve(), course_folder(), Path.home().resolve()
    if copy and directory.is_relative_to(copy):
        return f"./{directory.relative_to(copy)}"
    return f"~/{directory.relative_to(home)}" if directory.is_relative_to(home) else str(directory)


def _directory(location: str) -> Path:
    if location.startswith("~/"):
        return (Path.home() / location[2:]).resolve()
    return ((course_folder() or Path()) / location).resolve()


def poll_directory() -> Path:
    """Return where the course's poll is created."""
    return _directory(POLL_FOLDER)


def chosen_project() -> Path | None:
    """Return the folder that was last made the current project, if any. It may be gone."""
    location = _records().get("project", [None])[-1]
    return _directory(location) if isinstance(location, str) and "\0" not in location else None


def current_project() -> Path:
    """Return the folder of the current project. Until the learner chooses one, it is the poll's."""
    return chosen_project() or poll_directory()


def choose_project(directory: Path) -> None:
    """Make a folder the current project. Raises LabkitError."""
    record("project", _location(directory), exercise=_COURSE)


def _values_by_project(kind: str) -> dict[Path, list[Any]]:
    values: dict[Path, list[Any]] = {}
    for key, versions in _records().items():
        if key.startswith(f"{kind}:") and "\0" not in key:
            values.setdefault(_directory(key.partition(":")[2]), []).extend(versions)
    return values


def known_projects() -> dict[Path, str]:
    """Return the name of each project's image, or "" if that is not known, by its folder."""
    projects = dict.fromkeys(
        [*_values_by_project("milestones"), *filter(None, [chosen_project()])], ""
    )
    return projects | {path: str(names[-1]) for path, names in _values_by_project("image").items()}


def record_image(directory: Path, image: str) -> None:
    """Record the name of a project's image. Raises LabkitError."""
    if known_projects().get(directory.resolve()) != image:
        record(f"image:{_location(directory)}", image, exercise=_COURSE)


def is_new(directory: Path) -> bool:
    """Return whether a folder does not exist, and has never been a project."""
    return not os.path.isdir(directory) and directory not in known_projects()


def is_gone(directory: Path) -> bool:
    """Return whether a folder was a project, and is no longer there."""
    return not os.path.isdir(directory) and directory in known_projects()


def _numbers(versions: list[Any]) -> set[int]:
    texts = {str(item) for stored in versions if isinstance(stored, list) for item in stored}
    return {int(text) for text in texts if text.isdecimal() and len(text) <= 2}


def milestones_done(directory: Path | None = None) -> set[int]:
    """Return the milestones that a project has passed, by default the current one."""
    directory = (directory or current_project()).resolve()
    return _numbers(_values_by_project("milestones").get(directory, []))


def milestones_exempt(directory: Path | None = None) -> set[int]:
    """Return the milestones that do not apply to a project, by default the current one."""
    directory = (directory or current_project()).resolve()
    latest = _values_by_project("exempt").get(directory, [])[-1:]
    return _numbers(latest) - milestones_done(directory)


def record_milestone(number: int, directory: Path | None = None) -> None:
    """Record that a project has passed a milestone, by default the current one."""
    directory = directory or current_project()

    def add(_: object) -> list[int]:
        return sorted({*milestones_done(directory), number})

    if number not in milestones_done(directory):
        update_answer(f"milestones:{_location(directory)}", add, exercise=_COURSE)


def record_exemption(number: int, directory: Path, *, is_exempt: bool) -> None:
    """Record whether a milestone applies to a project. Raises LabkitError."""

    def change(_: object) -> list[int]:
        others = milestones_exempt(directory) - {number}
        return sorted({*others, number} if is_exempt else others)

    if is_exempt != (number in milestones_exempt(directory)):
        update_answer(f"exempt:{_location(directory)}", change, exercise=_COURSE)
