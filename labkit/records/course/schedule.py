"""When a course's weeks are released and due. Times are those of the course's time zone."""

from __future__ import annotations

import datetime
from dataclasses import dataclass
from pathlib import Path
from zoneinfo import ZoneInfo

from labkit.records.course.course_config import Course, Section, load_course, number_of
from labkit.records.course.course_directory import course_files, is_course


@dataclass(frozen=True, slots=True)
class Dates:
    """A week's release and deadline, as clocks in `timezone` show them ("": this machine's)."""

    release: datetime.datetime | None = None
    due: datetime.datetime | None = None
    timezone: str = ""

    @property
    def release_text(self) -> str:
        """The release for a reader, or ""."""
        if self.release and self.release.time() == datetime.time.min:
            return str(self.release.date())
        return self._text(self.release)

    @property
    def due_text(self) -> str:
        """The deadline for a reader, or ""."""
        return self._text(self.due)

    def _text(self, moment: datetime.datetime | None) -> str:
        return f"{moment:%Y-%m-%d %H:%M} {self.timezone}".rstrip() if moment else ""


def course_time(course: Course) -> datetime.datetime:
    """Return the current time, for comparison with the course's dates."""
    zone = ZoneInfo(course.timezone) if course.timezone else None
    return datetime.datetime.now(zone).replace(tzinfo=None)


def week_dates(course: Course, week: Section) -> Dates:
    """Return the dates of one of the course's weeks."""
    return Dates(week.release, week.due, course.timezone)


def lesson_dates(course: Course, lesson: str) -> Dates:
    """Return the dates of a chapter, given its number, or of an exercise, given its name."""
    for week in course.sections:
        if lesson in (*map(number_of, week.chapters), *(path.name for path in week.exercises)):
            return week_dates(course, week)
    return Dates()


def exercise_dates(folder: Path) -> Dates | None:
    """Return an exercise's dates in its course, or None if it has no course."""
    course = course_of(folder)
    return lesson_dates(course, folder.name) if course else None


def course_of(exercise: Path) -> Course | None:
    """Return the current course if it lists an exercise, or else the course that holds it."""
    for root in filter(is_course, (course_files(), exercise.parent.parent)):
        course = load_course(root)
        listed = course.exercises.get(exercise.name)
        if listed and listed.resolve() == exercise.resolve():
            return course
    return None
