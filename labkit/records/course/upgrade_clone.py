"""An instructor's lessons in a clone of labkit take precedence over those that labkit added later.

Up to 0.4.0 the course ended at 24, so the numbers after it were free for instructors. Two lessons
cannot share a number, because it identifies their progress and their lab.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

_ADDED_LATER = {"25": "25-containerizing", "26": "26-shipping", "27": "27-unknown-cluster"}


def upgrade_clone(chapters: Mapping[str, Path], exercises: Mapping[str, Path]) -> dict[Path, Path]:
    """Map each of labkit's lessons that gives way to the instructor's lesson with its number."""
    replaced = {}
    for number, name in _ADDED_LATER.items():
        own_chapter = _own_lesson(number, chapters)
        if own_chapter and name in chapters:
            replaced[chapters[name]] = own_chapter
        # labkit's exercise needs labkit's chapter.
        own_lesson = _own_lesson(number, exercises) or own_chapter
        if own_lesson and name in exercises:
            replaced[exercises[name]] = own_lesson
    return replaced


def _own_lesson(number: str, lessons: Mapping[str, Path]) -> Path | None:
    for name, path in lessons.items():
        if name.partition("-")[0] == number and name != _ADDED_LATER[number]:
            return path
    return None


def replacement_notices(replaced: Mapping[Path, Path]) -> list[str]:
    """Return a sentence for each of the instructor's lessons that replaces any of labkit's."""
    notices = []
    for own in dict.fromkeys(replaced.values()):
        hidden = [path for path in replaced if replaced[path] == own]
        kinds = " and ".join("chapter" if path.suffix else "exercise" for path in hidden)
        notices.append(
            f"{own.parent.name}/{own.name} replaces labkit's {kinds} {hidden[0].stem}; "
            "to have both, its author can give it an unused number"
        )
    return notices
