"""What the course panel shows of the current project. The copy's answers must be selected."""

from __future__ import annotations

import filecmp
import os
from contextlib import suppress
from dataclasses import asdict
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.client.lab_selection import OWN
from labkit.jupyter.server.lesson_terminals import PROJECT_TERMINAL, terminal_name
from labkit.lessons.copy.start_page import ContentsLine, upcoming_milestone
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.outline.project import all_milestone_steps
from labkit.lessons.progress import projects
from labkit.practice.project.results import project_key, report_path, result_path
from labkit.records.course.course_config import MILESTONE_PAGES, POLL_STARTER, PROJECT
from labkit.records.course.course_directory import builtin_course

_DESCRIPTION = "labkit.toml"  # as in load/application.py, which each learner's server need not load


def milestone_of_page(folder: Path, page: Path) -> int:
    """Return the number of the milestone whose page in the course `folder` this is, or 0."""
    pages = [folder / name for name in MILESTONE_PAGES]
    return pages.index(page) + 1 if page in pages else 0


def is_project_page(folder: Path, page: Path) -> bool:
    """Return whether a page of the course `folder` is the project's overview or a milestone's."""
    return page == folder / PROJECT or bool(milestone_of_page(folder, page))


def _changed_ms(path: Path) -> int:
    """Return when a file was last changed, or 0 if there is none."""
    with suppress(OSError):
        return path.stat().st_mtime_ns // 10**6
    return 0


def project_revision() -> str:
    """Return a value that changes when the project's folder, its description or its report does."""
    directory = projects.current_project()
    stamps = [_changed_ms(path) for path in (directory / _DESCRIPTION, report_path(directory))]
    return f"{project_key(directory)}-{os.path.isdir(directory):d}-{sum(stamps)}"


def result_of_page(folder: Path, page: Path) -> Path:
    """Return the file with the last verdict on a page's milestone, or else with the report."""
    directory, number = projects.current_project(), milestone_of_page(folder, page)
    return result_path(directory, number) if number else report_path(directory)


def project_terminal(directory: Path) -> str:
    """Return the name of a project's terminal. Another project gets another shell."""
    if projects.is_gone(directory):
        return terminal_name(OWN)  # in which the learner can go to its new place
    is_poll = directory == projects.poll_directory()
    return PROJECT_TERMINAL if is_poll else f"{PROJECT_TERMINAL}_{project_key(directory)}"


def checked_ms(folder: Path, page: Path) -> int:
    """Return when the milestone of a page was last checked in the current project, or 0."""
    return _changed_ms(result_path(projects.current_project(), milestone_of_page(folder, page)))


def describe_project(navigation: Navigation, contents: list[ContentsLine]) -> JsonDict:
    """Describe the current project. Each of its milestones is a lesson with a page."""
    directory, upcoming = projects.current_project(), upcoming_milestone(navigation, contents)
    done, exempt = projects.milestones_done(), projects.milestones_exempt()
    is_poll = directory == projects.poll_directory()
    name = "Your project" if is_poll else directory.name
    reported_ms = _changed_ms(report_path(directory))
    of_pages = {"kind": "project", "is_poll": is_poll, "has_report": bool(reported_ms)}
    on_route = {step.number for step in navigation.milestones}
    steps = all_milestone_steps()
    listed = sorted(on_route | done if on_route else {step.number for step in steps})
    milestones = [
        {
            **asdict(step),
            **of_pages,
            "title": f"{name} · Milestone {step.number}",
            "subject": step.title,
            "is_done": step.number in done,
            "is_exempt": step.number in exempt,
            "is_listed": step.number in listed,
            "is_on_route": step.number in on_route,
            "is_next": step == upcoming,
        }
        for step in steps
    ]
    ahead = [number for number in listed if number > max(done | exempt, default=0)]
    return {
        **of_pages,
        "title": name,
        "path": PROJECT,
        "folder": _abbreviated(directory),
        "key": project_key(directory),
        "revision": project_revision(),
        "is_new": projects.is_new(directory),
        "is_gone": projects.is_gone(directory),
        "reported_ms": reported_ms,
        "done": len(done),
        "total": len(set(listed) - exempt),
        "milestones": milestones,
        "next": upcoming.number if upcoming else min(ahead, default=listed[-1]),
    }


def _abbreviated(directory: Path) -> str:
    home = Path.home().resolve()
    return f"~/{directory.relative_to(home)}" if home in directory.parents else str(directory)


def page_in_own_names(number: int) -> str | None:
    """Return a milestone's page for the current project, or None if it is the course's own page."""
    directory = projects.current_project()
    if projects.is_new(directory) or _is_unchanged_poll(directory):
        return None
    from labkit.practice.project import pages
    from labkit.practice.project.upgrade import is_undescribed_poll

    if projects.is_gone(directory):
        return pages.notice_page(number, "gone", _abbreviated(directory))
    try:
        return pages.milestone_page(number, directory)
    except InvalidParameter as error:
        if is_undescribed_poll(directory):
            return None
        return pages.notice_page(number, "invalid", f"{error.message}\n{error.hint or ''}")


def _is_unchanged_poll(directory: Path) -> bool:
    """Return whether a project has the poll's description, so that its pages need no template."""
    original = builtin_course() / POLL_STARTER / _DESCRIPTION
    with suppress(OSError):
        return filecmp.cmp(directory / _DESCRIPTION, original, shallow=False)
    return False
