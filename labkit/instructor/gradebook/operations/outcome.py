"""The one way in which an operation writes to the record, and how that is taken back."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field

from labkit.base.errors import Conflict
from labkit.instructor.gradebook.exports.stale import withdraw_stale_exports
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.marks.difference import Change, changes_between
from labkit.instructor.gradebook.record.facts import REVERSIBLE, Fact, Reversal


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """What an operation has done, or what it would do."""

    changes: list[Change] = field(default_factory=list)
    refused: dict[str, str] = field(default_factory=dict)
    """The students whom an action on many has left out, each with the reason."""
    undo: tuple[int, ...] = ()
    """The numbers of the facts that `undo` can take back."""
    notes: list[str] = field(default_factory=list)
    """Sentences for the instructor."""


def write(
    directory: GradeDirectory, make: Callable[[], Sequence[Fact]], *, preview: bool = False
) -> Outcome:
    """Record the facts that `make` returns, all or none. Raises LabkitError and OSError."""
    if preview:
        with directory.reading():
            before, facts = directory.grades(), make()
            return Outcome(changes=changes_between(before, directory.grades_with(facts)))
    before, added, after = directory.change(make)
    return Outcome(
        changes=changes_between(before, after),
        undo=tuple(fact.number for fact in added if isinstance(fact, REVERSIBLE)),
        notes=withdraw_stale_exports(directory),
    )


def undo(directory: GradeDirectory, numbers: Iterable[int]) -> Outcome:
    """Take back the instructor's facts with these numbers. They stay in the history."""

    def reversals() -> list[Reversal]:
        record = directory.record
        known = (n for n in sorted(set(numbers)) if 0 < n <= len(record.facts))
        facts = [record.facts[n - 1] for n in known if n not in record.reversed]
        facts = [fact for fact in facts if isinstance(fact, REVERSIBLE)]
        if not facts:
            raise Conflict("cannot undo this: it is no decision, or was taken back already")
        return [Reversal(getattr(fact, "student", ""), fact.number) for fact in facts]

    return write(directory, reversals)
