"""What `labkit grade` prints at the end: the counts, the marks that changed, and what is open."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path
from shlex import quote

from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.grading.review_reason import ReasonKind, has_reason
from labkit.instructor.gradebook.marks.grade import ABSENT, MARKED, Grade
from labkit.instructor.gradebook.publication import Publication
from labkit.instructor.gradebook.record.facts import Fact, UngradedFile
from labkit.lessons.checks.report import format_points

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
    lines += _changes(graded, {row.submitted_as or row.student: row for row in before})
    lines += _open_matters(publication, out)
    for line in lines:
        print(for_terminal(line))


def _changes(graded: dict[str, Grade], before: dict[str, Grade]) -> Iterator[str]:
    """Yield the lines that list each change of the checks' points, by cause."""
    lines: dict[str, list[str]] = defaultdict(list)
    for student, row in sorted(graded.items()):
        old, new = before.get(student), row.basis.replayed
        if old is None or new is None:
            continue
        if old.basis.work == row.basis.work and row.changes != old.changes:
            was, cause = row.changes[-1].old, row.changes[-1].cause
        elif old.basis.work != row.basis.work and old.basis.replayed not in (None, new):
            was, cause = old.basis.replayed or 0, "another upload counts"
        else:
            continue
        line = f"  {student}: {format_points(was)} → {format_points(new)}"
        if row.status == MARKED:
            line += f", and you gave {format_points(row.checks_score or 0)}"
        lines[cause].append(line + (", undecided until you review it" if row.is_undecided else ""))
    for cause, group in lines.items():
        yield f"{len(group)} {'mark has' if len(group) == 1 else 'marks have'} changed; {cause}:"
        yield from group


def _open_matters(publication: Publication, out: Path) -> Iterator[str]:
    grades = publication.grades
    for kind, text in (
        (ReasonKind.WITHDRAWN, "had a withdrawn variant, and need your decision"),
        (ReasonKind.OUTDATED, "have a mark from other checks; grade their download again"),
    ):
        if names := [row.student for row in grades if has_reason(row.review, kind)]:
            yield f"{len(names)} {text}: {', '.join(names)}"
    review = sum(bool(row.review) for row in grades)
    if review or publication.similar:
        yield f"{review} to review, {publication.similar} similar: {publication.review_page}"
    if unmarked := sum(row.unmarked for row in grades):
        yield f"{unmarked} written answers to mark: labkit gradebook review {quote(str(out))}"
    yield f"grades: {publication.table}"
    yield f"spreadsheet with reasons and points per check: {publication.spreadsheet}"
    if publication.exercise_report:
        yield f"class report: {publication.exercise_report}"
    if publication.edited:
        edited = ", ".join(sorted(publication.edited))
        yield f"edited by hand and not overwritten: {edited}; the new versions are next to them"
        yield "to set a mark that every table and sheet uses: labkit gradebook mark --help"
