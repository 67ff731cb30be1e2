"""`labkit course merge`, and what `labkit course check` says about corrections."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.stored_file import locked
from labkit.base.output.listing import abbreviate
from labkit.instructor.authoring.course.corrections.file_version import is_same
from labkit.instructor.authoring.course.corrections.lesson_copy import LessonCopy, lesson_copies
from labkit.instructor.authoring.course.corrections.transaction import BACKUPS, apply_changes
from labkit.instructor.authoring.course.corrections.upgrade_base import record_release
from labkit.instructor.authoring.exercise.editions import label_handouts
from labkit.instructor.authoring.exercise.new_edition import keep_edition
from labkit.instructor.authoring.exercise.upgrade import upgrade_exercise_directory
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_config import BUILTIN
from labkit.records.course.course_directory import COURSE_FILE
from labkit.records.course.editions import Editions, read_handouts
from labkit.records.course.recorded_base import BASE

_MAX_NAMED = 4
_UNKNOWN = (
    "its starting point was not recorded, and matches no single release, so labkit cannot tell "
    "your edits from its corrections"
)
_Say = Callable[[str], object]


def describe_corrections(copy: LessonCopy) -> str:
    """Return a sentence if a copy lacks corrections, or may lack some, and otherwise ""."""
    if copy.unknown_base_record.exists():
        return f"{_UNKNOWN}: `labkit course merge` shows the difference"
    if copy.has_base and (names := copy.corrected_files()):
        files = abbreviate([Path(name).name for name in names], _MAX_NAMED)
        return (
            f"labkit has corrected {files} since you copied it: run `labkit course merge`, "
            "whose --dry-run shows the difference"
        )
    return ""


def select_copies(root: Path, names: Sequence[str]) -> list[LessonCopy]:
    """Return the named copies, or all. `07` names a chapter and its exercise, a path only one."""
    copies = [c for c in lesson_copies(root) if c.has_base or c.unknown_base_record.exists()]
    selected = []
    for name in names:
        wanted = name.removeprefix(BUILTIN).rstrip("/")
        matches = [copy for copy in copies if wanted in _names_of(copy)]
        if not matches:
            known = ", ".join(copy.name for copy in copies)
            raise InvalidParameter(
                f"cannot merge {name}: the course has no such copy of a lesson of labkit's",
                hint=f"one of: {known}" if known else "the other lessons are always up to date",
            )
        selected += matches
    return list(dict.fromkeys(selected)) if names else copies


def _names_of(copy: LessonCopy) -> tuple[str, ...]:
    stem = Path(copy.name).stem
    return copy.name, copy.name.removesuffix(".ipynb"), stem, stem.partition("-")[0]


def declare_base(copies: Sequence[LessonCopy], release: str) -> None:
    """Record the base that the instructor names for these copies: a release, or "" for today's."""
    unknown = [copy for copy in copies if copy.unknown_base_record.exists()]
    if not unknown:
        raise InvalidParameter(
            f"the starting point of {copies[0].name} is known", hint="leave out --from and --keep"
        )
    for copy in unknown:
        with locked(copy.root / COURSE_FILE):
            if release:
                record_release(copy, release)
            else:
                copy.record_base({name: copy.corrected(name) for name in copy.file_names})


def merge_copies(copies: Sequence[LessonCopy], say: _Say, *, dry_run: bool) -> bool:
    """Merge each copy's corrections, and return whether nothing is left for the instructor to do.

    A lesson that cannot be merged does not hold up the others. Raises OSError.
    """
    is_done, merged = True, 0
    for copy in copies:
        try:
            if copy.unknown_base_record.exists():
                _show_unknown(copy, say)
                is_done = False
                continue
            if dry_run:
                for line in copy.differences():
                    say(line)
            else:
                merged += _merge(copy, say)
            problems = copy.conflicts()
        except LabkitError as error:
            problems = ["\n    ".join(filter(None, (f"not merged: {error.message}", error.hint)))]
        for problem in problems:
            say(f"✘ {copy.name}: {problem}")
            is_done = False
    if merged:
        say(f"Your earlier files are in {BACKUPS}. Reload those that are open in an editor.")
        say("next: labkit course check --run" if is_done else "next: resolve the errors above")
    elif dry_run:
        say("Nothing was merged.")
    elif is_done:
        say("Your copies have all of labkit's corrections.")
    return is_done


def _show_unknown(copy: LessonCopy, say: _Say) -> None:
    for line in copy.differences():
        say(line)
    releases = ", ".join(copy.unknown_base_record.read_text("utf-8", "replace").split())
    say(f"✘ {copy.name}: {_UNKNOWN}. The difference is above.")
    say(f"    If you know the release that you copied ({releases}):")
    say(f"        labkit course merge --from RELEASE {copy.name}")
    say("    Otherwise take over by hand what you want. To get all later corrections, then run:")
    say(f"        labkit course merge --keep {copy.name}")


def _merge(copy: LessonCopy, say: _Say) -> bool:
    """Merge a copy's corrections, and return whether it had any."""
    with locked(copy.root / COURSE_FILE):
        if not copy.corrected_files():
            return False
        if not copy.is_chapter:
            upgrade_exercise_directory(copy.root / copy.name)  # raises if its notebooks disagree
        changes = copy.merged()
        notices = [] if copy.is_chapter else list(_keep_replaced_tasks(copy))
        apply_changes(copy.root, changes)
    names = [Path(c.name).name for c in changes if not is_same(c.before, c.after)]
    say(f"{copy.name}: merged{': ' if names else ''}{abbreviate(names, _MAX_NAMED)}")
    for change in changes:
        if change.before and change.after and not change.base:
            notices.append(f"labkit has removed {change.name}. It stays, because you changed it.")
    for notice in notices:
        say(f"    {notice}")
    return True


def _keep_replaced_tasks(copy: LessonCopy) -> Iterator[str]:
    """Keep a published exercise as an edition if labkit has replaced its tasks, and say so."""
    editions = Editions(copy.source / copy.name)
    if not editions.earlier:
        return
    edition = editions.of(Exercise.load(copy.root / BASE / copy.name).notebook)
    if edition and read_handouts(copy.root / "exercises", Path(copy.name).name):
        exercise = Exercise.load(copy.root / copy.name)
        if edition not in Editions(exercise.folder).earlier:
            keep_edition(exercise, edition)
        label_handouts(exercise, edition)
        yield f"It has new tasks. For students who have begun, yours is kept as edition {edition}."
