"""The list of the lessons' labs, and their locations.

Each is an ordinary lab whose home is below the learner's, with a record that says whose it is.
Nothing here starts a lab; `client/lesson_labs.py` does.
"""

from __future__ import annotations

import itertools
import json
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.files.disk_space import WAY_OUT, has_room
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.lab.paths import LESSON_RECORD, LabPaths
from labkit.records.course.course_copy import STATE, copy_around, last_copy
from labkit.records.grader_mode import is_grading

PRACTICE = "practice"
"""The owner and the name of the lab that all drills share."""
CHAPTER_LABEL = "labkit.chapter"
"""The label of what a chapter has created, also in a lab that is not its own."""
SETTING = "LABKIT_LESSON_LABS"


@dataclass(frozen=True)
class LessonLab:
    """The lab of a chapter, of an exercise or of practice."""

    owner: str
    paths: LabPaths
    own: LabPaths
    """The learner's lab."""
    directory: Path
    """The directory of the lesson's notebook."""
    copy: str = ""
    """The path of the course copy, or of `directory` outside any copy."""
    copy_id: str = ""
    is_temporary: bool = False

    @property
    def name(self) -> str:
        """A name such as `chapter-05`, or `chapter-05.2` for a second course copy."""
        return self.paths.home.name

    def environment(self) -> dict[str, str]:
        """Return the variables that select this lab."""
        return {"LABKIT_HOME": str(self.paths.home), "LABKIT_RUN": str(self.paths.run)}

    def used_at(self) -> float:
        """Return when a cell or a command last ran in this lab, or 0."""
        try:
            return (self.paths.home / "last-used").stat().st_mtime
        except OSError:
            return 0.0

    def mark_used(self) -> None:
        """Make this the lesson in use."""
        mark, now = self.paths.home / "last-used", time.time()
        with suppress(OSError):  # a lab on a full disk must still start
            mark.touch()
            os.utime(mark, (now, now))  # the file system's clock is too coarse to order two uses

    def is_finished(self) -> bool:
        """Return whether this is a chapter's lab in which the tutor has recorded no open part."""
        journal = self.paths.home / "owners" / f"{self.owner}.journal"
        with suppress(OSError, ValueError, TypeError, KeyError):
            return json.loads(journal.read_bytes())["can_stop"] is True
        return False

    def save(self) -> None:
        """Create the lab's directories, and write its record. Raises OSError, LabkitError."""
        self.own.prepare_for_lessons()
        self.paths.prepare()
        record = {
            "owner": self.owner,
            "own_run": str(self.own.run),
            "directory": str(self.directory),
            "copy": self.copy,
            "copy_id": self.copy_id,
            "is_temporary": self.is_temporary,
        }
        replace_file(self.paths.home / LESSON_RECORD, json.dumps(record))


@contextmanager
def exclusive(lab: LessonLab) -> Iterator[None]:
    """Keep other processes from resuming or replacing a lab. Turns OSError into SystemFailure."""
    lab.own.prepare_for_lessons()
    try:
        with locked(lab.own.run / f"lesson-{lab.paths.instance}"):
            yield
    except OSError as error:
        raise SystemFailure(
            f"cannot change the lab {lab.name}: {error.strerror or error}",
            hint=f"check the free space and the permissions in {lab.own.lessons}",
        ) from error


def is_enabled() -> bool:
    """Return whether lessons get labs of their own. Raises InvalidParameter."""
    value = os.getenv(SETTING) or "on"
    if value not in ("on", "off"):
        raise InvalidParameter(f"invalid {SETTING}: {value!r}", hint="set it to on or off")
    return value == "on" and not is_grading()


def lab_at(paths: LabPaths) -> LessonLab | None:
    """Return the lesson's lab with these directories, or None for any other lab."""
    own = paths.own
    if own == paths:
        return None
    try:
        record = json.loads((paths.home / LESSON_RECORD).read_bytes())
        owner, copy, copy_id = (str(record[key]) for key in ("owner", "copy", "copy_id"))
        directory = Path(record["directory"])
        return LessonLab(owner, paths, own, directory, copy, copy_id, bool(record["is_temporary"]))
    except (OSError, ValueError, KeyError, TypeError):
        # The lesson of that name adopts it.
        return LessonLab("", paths, own, paths.home)


def all_labs(paths: LabPaths) -> list[LessonLab]:
    """Return the labs of all lessons of the learner who has the lab `paths`, by name."""
    own = paths.own
    records = sorted(own.lessons.glob(f"*/{LESSON_RECORD}"))
    return [lab for record in records if (lab := lab_at(own.lesson(record.parent.name)))]


def lab_name(owner: str) -> str:
    """Return the name that an owner's lab gets if it is free."""
    return "".join(c if c.isascii() and c.isalnum() else "-" for c in owner)[:64]


def lab_of(owner: str, notebook_directory: Path, paths: LabPaths) -> LessonLab:
    """Return the lab of an owner such as `chapter:05`, and record it on first use.

    If `paths` is a temporary lab for this owner, that is the result. Raises LabkitError.
    """
    owner = PRACTICE if owner.startswith("drill:") else owner
    selected = lab_at(paths)
    if selected and selected.is_temporary and selected.owner == owner:
        return selected
    own = paths.own
    try:
        own.prepare_for_lessons()
        with locked(own.lessons / "names"):
            return _find_or_create(own, owner, notebook_directory.resolve())
    except OSError as error:
        hint = "check the free space and the permissions there and in the course's directory"
        raise SystemFailure(
            f"cannot create the lab {lab_name(owner)} in {own.lessons}: {error.strerror}",
            hint=hint if has_room(own.home) else WAY_OUT,
        ) from error


def _find_or_create(own: LabPaths, owner: str, directory: Path) -> LessonLab:
    copy = copy_around(directory) or (last_copy() if owner == PRACTICE else None)
    if copy:
        location, copy_id = str(copy.resolve()), _read_copy_id(copy) or _create_copy_id(copy)
    else:  # drills run from any directory
        location, copy_id = "" if owner == PRACTICE else str(directory), ""
    labs = [
        lab
        for lab in all_labs(own)
        if (lab.owner, lab.copy_id) == (owner, copy_id) and not lab.is_temporary
    ]
    matches = [lab for lab in labs if lab.copy == location]
    # A duplicate has the same ID as a renamed copy, but its original is still there.
    matches += [lab for lab in labs if copy_id and _read_copy_id(Path(lab.copy)) != copy_id]
    if matches:
        lab = replace(matches[0], own=own, directory=directory, copy=location)
    else:
        base, taken = lab_name(owner), {lab.name for lab in all_labs(own) if lab.owner}
        names = itertools.chain([base], (f"{base}.{number}" for number in itertools.count(2)))
        name = next(name for name in names if name not in taken)
        lab = LessonLab(owner, own.lesson(name), own, directory, location, copy_id)
    if lab not in matches:
        lab.save()
    return lab


def _read_copy_id(copy: Path) -> str:
    try:
        return (copy / STATE / "local" / "id").read_text(errors="replace")
    except OSError:
        return ""


def _create_copy_id(copy: Path) -> str:
    """Give a copy an ID that git ignores, because labs stay on one computer."""
    directory, copy_id = copy / STATE / "local", os.urandom(16).hex()
    directory.mkdir(parents=True, exist_ok=True)
    replace_file(directory / ".gitignore", "*\n", mode=0o644)
    replace_file(directory / "id", copy_id, mode=0o644)
    return copy_id
