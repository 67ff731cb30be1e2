"""The table of contents: a course's chapters, with the titles in their notebooks."""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.lessons.outline.lesson import Lesson, read_lesson
from labkit.records.course.course_config import Course, load_course
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.exercise_source import exercise_file
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document


@dataclass(frozen=True, slots=True)
class ChapterInfo:
    """One chapter: its number as two digits, its title, its question, and its file."""

    number: str
    title: str
    question: str
    notebook: Path
    exercise: Path | None


def chapters(course: Path) -> list[ChapterInfo]:
    """Return the chapters under `course` in order, skipping unreadable notebooks."""
    return chapters_of(load_course(course))


def chapters_of(course: Course) -> list[ChapterInfo]:
    """Return a course's chapters in order, skipping unreadable notebooks."""
    result, exercises = [], course.exercises
    for number, path in course.chapters.items():
        if opening := _opening(path):
            result.append(ChapterInfo(number, *opening, path, exercises.get(path.stem)))
    return result


def lesson_of(chapter: ChapterInfo) -> Lesson:
    """Return a chapter's parts and steps. The course panel asks for all after every cell."""
    status = chapter.notebook.stat()
    return _read_lesson(chapter, (status.st_ctime_ns, status.st_size))


@lru_cache(maxsize=128)
def _read_lesson(chapter: ChapterInfo, _version: tuple[int, int]) -> Lesson:
    return read_lesson(chapter.number, read_document(chapter.notebook))


def exercise_title(folder: Path) -> str:
    """Return the heading of an exercise's notebook."""
    opening = _opening(exercise_file(folder))
    return opening[0] if opening else folder.name


def exercise_minutes(folder: Path) -> int:
    """Return the minutes in an exercise's exercise.toml, or 30 if they cannot be read."""
    try:
        return int(read_exercise_settings(folder)["minutes"])
    except (InvalidParameter, KeyError, TypeError, ValueError, OverflowError):
        return 30


def _opening(path: Path) -> tuple[str, str] | None:
    """Return a notebook's title and the line below it, or None if it cannot be read."""
    try:
        status = path.stat()
    except OSError:
        return None
    return _read_opening(path, (status.st_ctime_ns, status.st_size))


@lru_cache(maxsize=256)
def _read_opening(path: Path, _version: tuple[int, int]) -> tuple[str, str] | None:
    try:
        source = source_of(read_document(path)["cells"][0])
    except (InvalidParameter, IndexError):
        return None
    lines = [line.strip() for line in source.splitlines() if line.strip()]
    title = lines[0].lstrip("# ") if lines else path.stem
    return title, next((line.strip("*_ ") for line in lines[1:]), "")
