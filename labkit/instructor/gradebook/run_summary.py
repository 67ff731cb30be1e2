"""What `labkit grade` prints at the end: the counts, the marks that changed, and what is open."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path
from shlex import quote

from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.grading.review_reason import ReasonKind, has_reason
from labkit.instructor.gradebook.marks.difference import Change, changes_between
from labkit.instructor.gradebook.marks.grade import ABSENT, Grade
from labkit.instructor.gradebook.publication import Publication
from labkit.instructor.gradebook.record.facts import Fact, UngradedFile

_MAX_NAMED = 8


def print_summary(
    publication: Publication,
    before: Sequence[Grade],
    added: Sequence[Fact],
    *,
    total: int,
    seconds: float,
    out: Path,
) -> None:
    """Print the outcome of a run for `total` students, which has `added` facts to the record."""
    grades = publication.grades
    graded = {row.submitted_as or row.student: row for row in grades if row.fingerprint}
    counts = Counter(row.status for row in graded.values())
    breakdown = ", ".join(f"{count} {status}" for status, count in sorted(counts.items()))
    lines = [f"{len(graded)} of {total} graded in {seconds:.1f} s: {breakdown or 'nothing'}"]
    if absent := sum(row.reason == ABSENT for row in grades):
        lines.append(f"{absent} on the roster handed in nothing")
    if earlier := sorted(name for name, row in graded.items() if row.edition):
        names = abbreviate(earlier, _MAX_NAMED)
        lines.append(
            f"{len(earlier)} handed in an earlier edition, graded by its own checks: {names}"
        )
    if files := [fact.path for fact in added if isinstance(fact, UngradedFile)]:
        lines.append(f"not graded, as the review page explains: {abbreviate(files, _MAX_NAMED)}")
    lines += describe_changes(changes_between(before, grades))
    lines += publication.notes
    lines += _open_matters(publication, out)
    for line in lines:
        print(for_terminal(line))


def describe_changes(changes: Sequence[Change]) -> Iterator[str]:
    """Yield the lines that list the marks that have changed, by cause."""
    groups = defaultdict(list)
    for change in changes:
        groups[change.cause].append(change)
    for cause, group in groups.items():
        marks = "mark has" if len(group) == 1 else "marks have"
        yield f"{len(group)} {marks} changed{cause and f'; {cause}'}:"
        yield from (f"  {change}" for change in group)


def _open_matters(publication: Publication, out: Path) -> Iterator[str]:
    grades = publication.grades
    for kind, text in (
        (ReasonKind.WITHDRAWN, "had a withdrawn variant, and need your decision"),
        (ReasonKind.UNSEEN, "have work on Moodle that no download has had; download again"),
        (ReasonKind.OUTDATED, "have a mark from other checks; grade their download again"),
    ):
        if names := [row.student for row in grades if has_reason(row.review, kind)]:
            yield f"{len(names)} {text}: {', '.join(names)}"
    review = sum(bool(row.review) for row in grades)
    command = f"labkit gradebook review {quote(str(out))}"
    if review or publication.similar:
        yield f"{review} to review, {publication.similar} similar: {command}"
    if unmarked := sum(row.unmarked for row in grades):
        yield f"{unmarked} written answers to mark: {command}"
    yield f"grades: {publication.table}"
    yield f"spreadsheet with reasons and points per check: {publication.spreadsheet}"
    if publication.exercise_report:
        yield f"class report: {publication.exercise_report}"
    if publication.edited:
        edited = ", ".join(sorted(publication.edited))
        yield f"edited by hand and not overwritten: {edited}; the new versions are next to them"
        yield "to set a mark that every table and sheet uses: labkit gradebook mark --help"
