"""The line that each part of a chapter begins with: `labkit.part("01.2")` or `labkit.learn(…)`."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def part(place: str) -> None:
    """Start a part of a chapter that includes its answers, restoring the state it needs."""
    from labkit.lessons.tutor.part_start import enter_chapter, start_part

    enter_chapter(place)
    start_part(place, tells=False)


def learn(place: str, *, earlier: bool = False) -> None:
    """Begin a part in a learner's copy; answers and explanations appear after each cell has run.

    `earlier` marks a notebook that an update kept. Its cells run, but nothing checks them.
    """
    from labkit.lessons.tutor.earlier_version import start_if_earlier
    from labkit.lessons.tutor.part_start import enter_chapter, start_part

    enter_chapter(place, earlier=earlier)
    if not start_if_earlier(place.partition(".")[0], is_kept=earlier):
        start_part(place, tells=True)


def resume(shell: InteractiveShell, number: str) -> None:
    """Prepare a new kernel for any cell of a chapter. Raises LabkitError."""
    from labkit.lessons.cells.lesson_entry import entry_of
    from labkit.lessons.tutor.chapter_checks import load_lesson
    from labkit.lessons.tutor.earlier_version import start_if_earlier
    from labkit.lessons.tutor.guide import load_guide
    from labkit.records.course.course_directory import is_course

    entry = entry_of(shell)
    entry.enter(f"chapter:{number}", own_lab=True)
    if not start_if_earlier(number, is_kept=False):
        is_original = is_course(entry.notebook_directory().parent)
        load_guide(shell, load_lesson(number), tells=not is_original)
