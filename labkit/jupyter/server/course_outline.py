"""The course panel's data: the course's lessons, and the learner's progress in them."""

from __future__ import annotations

import time
from contextlib import suppress
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.jupyter.server.exam_outline import exam_outline
from labkit.jupyter.server.project_state import describe_project, project_revision
from labkit.lessons.copy.start_page import ContentsLine, entries
from labkit.lessons.outline.index import exercise_title, lesson_of
from labkit.lessons.outline.navigation import LAST_PAGE, Navigation
from labkit.lessons.progress.review import DRILL_KEY, ReviewCard, cards, topic_results
from labkit.lessons.progress.store import (
    TOPICS,
    chosen_route,
    is_bookmark_file,
    latest_mark,
    part_progress,
    progress_snapshot,
    steps_done,
    visited_cells,
)
from labkit.practice.drills.current import drill_notebooks, stored_lab
from labkit.records.course.course_config import (
    PROJECT,
    Course,
    Route,
    Section,
    load_course,
    number_of,
)
from labkit.records.course.course_copy import STATE
from labkit.records.course.course_directory import COURSE_FILE, builtin_course, course_of, is_course
from labkit.records.course.course_panel import DRILL_NOTEBOOK
from labkit.records.course.exercise_mark import is_exercise_notebook
from labkit.records.course.exercise_source import exercise_file
from labkit.records.course.schedule import course_time, week_dates

_PROTOCOL = 3  # as in course.js
_DUE_INTERVAL_S = 600
_PAGES = {
    "Start page": "start.md",
    "Tour": "tour.ipynb",
    "Playground": "playground.ipynb",
    "Cheat sheet": "cheat-sheet.md",
    "Glossary": "notebooks/glossary.md",
    "Leaving the lab": LAST_PAGE,
}


def _source(folder: Path) -> Path:
    return folder if is_course(folder) else course_of(folder)


def revision(folder: Path) -> str:
    """Return a value that changes with the outline, and is much cheaper to compute."""
    stamps = [int(time.time() / _DUE_INTERVAL_S)]  # reviews become due as time passes
    source, answers = _source(folder), (folder / STATE / "answers").glob("*.json")
    for path in (source / COURSE_FILE, *source.glob("exercises/*/*.py"), *answers):
        if not is_bookmark_file(path):
            with suppress(OSError):
                stamps.append(path.stat().st_mtime_ns)
    return f"{sum(stamps)}-{project_revision()}"


def outline(folder: Path) -> JsonDict:
    """Describe the course in `folder`, whose answers must be selected. Raises LabkitError."""
    course = load_course(_source(folder))
    contents = entries(course.root)
    routes = {} if is_course(folder) else course.routes  # only a copy can follow one
    navigation = Navigation(course, chosen_route() if routes else "")
    with progress_snapshot():
        sections = [_section(folder, navigation, section, contents) for section in course.sections]
    return {
        "protocol": _PROTOCOL,
        "title": course.title,
        "has_instructor": course.root != builtin_course(),
        "is_preview": folder.name == "preview" and is_course(folder.parent),
        "route": chosen_route() if chosen_route() in routes else "",
        "has_exercises": navigation.route.has_exercises,
        "ends_with_choice": navigation.ends_with_choice,
        "routes": [
            {"name": name, "title": route.title, "about": route.about, "chapters": route.chapters}
            for name, route in routes.items()
        ],
        "sections": sections,
        "places": visited_cells(),
        "pages": [
            {"title": title, "path": path}
            for title, path in _PAGES.items()
            if (folder / path).is_file()
        ],
        "project": describe_project(navigation, contents) if (folder / PROJECT).is_file() else None,
        "practice": _practice(course),
        "exam": exam_outline(),
    }


def _section(
    folder: Path, navigation: Navigation, section: Section, contents: list[ContentsLine]
) -> JsonDict:
    course = navigation.course
    chapters, unattached = [], list(section.exercises)
    for number in map(number_of, section.chapters):
        if parts := [entry for entry in contents if entry.chapter.number == number]:
            chapter, exercise = _chapter(folder, parts, navigation.route), parts[0].chapter.exercise
            if exercise and exercise in unattached:
                unattached.remove(exercise)
                chapter["exercise"] = _exercise(folder, exercise)
            chapters.append(chapter)
    dates = week_dates(course, section)
    return {
        "title": section.title,
        "release": dates.release_text,
        "due": dates.due_text,
        "is_past_due": bool(dates.due and dates.due < course_time(course)),
        "chapters": chapters,
        "exercises": [_exercise(folder, exercise) for exercise in unattached],
    }


def _location(folder: Path, path: str, source: Path) -> JsonDict:
    """Return a lesson's path. An author's course only names the lessons that it inherits."""
    is_own = (folder / path).resolve().is_relative_to(source.resolve())
    return {"path": path, "is_inherited": is_course(folder) and not is_own}


def _chapter(folder: Path, contents: list[ContentsLine], route: Route) -> JsonDict:
    chapter = contents[0].chapter
    lesson, done = lesson_of(chapter), steps_done(chapter.number)
    by_number = {part.number: part for part in lesson.parts}
    parts = []
    for entry in contents:
        part = by_number.get(entry.part)
        parts.append(
            {
                "title": entry.title,
                "minutes": entry.minutes,
                "cell": part.id if part else "",
                "progress": part_progress(lesson, part, done) if part else 0,
                "is_done": entry.done,
                "is_next": entry.next,
                "is_optional": entry.is_optional,
                "is_skipped": route.skips(chapter.number, entry.part),
            }
        )
    return {
        "kind": "chapter",
        "number": chapter.number,
        "title": chapter.title,
        **_location(folder, f"notebooks/{chapter.notebook.name}", chapter.notebook),
        "parts": parts,
    }


def _exercise(folder: Path, directory: Path) -> JsonDict:
    name = directory.name
    path = f"exercises/{name}/{name}.ipynb"
    others = []
    if is_course(folder):  # its author opens the source
        path = f"exercises/{name}/{exercise_file(directory).name}"
    else:
        others = _other_notebooks(folder, path)
    if others and not (folder / path).exists():
        path = others[0]
    return {
        "kind": "exercise",
        "title": exercise_title(directory).replace("`", ""),
        **_location(folder, path, directory),
        "other_paths": others,
        "check": latest_mark(folder, name, "check"),
        "required": latest_mark(folder, name, "required"),
        "handin": latest_mark(folder, name, "handin"),
    }


def _other_notebooks(folder: Path, path: str) -> list[str]:
    """Return an exercise's notebooks under other names: renamed, copied, or a new edition."""
    notebooks = set((folder / path).parent.glob("*.ipynb")) - {folder / path}
    return sorted(
        other.relative_to(folder).as_posix() for other in filter(is_exercise_notebook, notebooks)
    )


def _practice(course: Course) -> JsonDict:
    known, now = cards(course.root), time.time()
    due = [card for card in known if card.due is not None and card.due <= now]
    drills = [card for card in known if card.key.startswith(DRILL_KEY)]
    results = {topic: text for topic, (_, text) in topic_results(drills).items()}
    return {
        "kind": "drill",
        "title": "Drills",
        "path": DRILL_NOTEBOOK,
        "other_paths": drill_notebooks()[1:],
        "has_drill": stored_lab("drill", LabPaths.from_environment()) is not None,  # noqa: TID251 - an entrance
        "due_questions": sum(card.step is not None for card in due),
        "due_drills": _count_drills(due),
        "topics": [{"name": topic, "result": results.get(topic, "")} for topic in TOPICS],
    }


def _count_drills(due: list[ReviewCard]) -> int:
    names = [card.key.removeprefix(DRILL_KEY) for card in due if card.key.startswith(DRILL_KEY)]
    if not names:
        return 0
    from labkit.practice.drills.catalog import FAULTS  # 4 MB in each learner's server

    return sum(name in FAULTS for name in names)
