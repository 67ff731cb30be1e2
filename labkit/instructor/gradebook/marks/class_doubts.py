"""The reasons for review that come from comparing the whole class. None changes a mark."""

from __future__ import annotations

import hashlib
from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import cached_property

from labkit.base.output.listing import abbreviate
from labkit.grading.reports.result import Result
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.instructor.gradebook.incident_answers import answer_doubts
from labkit.instructor.gradebook.record.facts import Checks, Replay
from labkit.instructor.gradebook.resemblance import Pair, group_pairs, similar_pairs, solution_pairs

_MAX_NAMED = 10


class Comparison:
    """The doubts about each student, and the submissions to show side by side."""

    def __init__(self, replays: Sequence[Replay], checks: Checks) -> None:
        self.results, self._checks = [replay.result for replay in replays], checks
        # A fact that is only previewed has no time, and its number goes to another.
        facts = [(fact.number, fact.at) for fact in (checks, *replays)]
        self.key = hashlib.sha256(repr(facts).encode()).hexdigest()
        """It is the same for two comparisons of the same facts."""

    @cached_property
    def _solution(self) -> list[Pair]:
        return solution_pairs(self.results, self._checks.solution_code, self._checks.given_code)

    @cached_property
    def _groups(self) -> list[list[Pair]]:
        return group_pairs(self.results, self._checks.solution_code, self._checks.given_code)

    @cached_property
    def pairs(self) -> list[Pair]:
        similar = similar_pairs(self.results, self._checks.given_code)
        return _shown(self._solution, similar, self._groups)

    @cached_property
    def doubts(self) -> dict[str, list[ReviewReason]]:
        doubts = defaultdict(list)
        for result, reason in (
            *_solution_doubts(self._solution),
            *_group_doubts(self._groups),
            *_edition_doubts(self.results, self._checks),
            *answer_doubts(self.results),
        ):
            doubts[result.student].append(reason)
        return doubts


def _shown(solution: list[Pair], similar: list[Pair], groups: list[list[Pair]]) -> list[Pair]:
    explained = {pair.results[0].student for pair in solution}
    pairs = solution + [p for p in similar if not explained.issuperset(_students(p))]
    shown = {student for pair in pairs for student in _students(pair)}
    pairs += [pair for group in groups for pair in group if pair.results[1].student not in shown]
    return sorted(pairs, key=lambda pair: -pair.share * len(pair.lines[0]))


def _students(pair: Pair) -> list[str]:
    return [result.student for result in pair.results]


def _solution_doubts(pairs: Sequence[Pair]) -> Iterator[tuple[Result, ReviewReason]]:
    for pair in pairs:
        if not has_reason(pair.results[0].review, ReasonKind.SOLUTION):
            text = (
                "the code overlaps with the reference solution; "
                f"it has {pair.share:.0%} of its unusual code"
            )
            yield pair.results[0], ReviewReason(ReasonKind.SOLUTION, text)


def _group_doubts(groups: Sequence[Sequence[Pair]]) -> Iterator[tuple[Result, ReviewReason]]:
    """List each student of a group that shares a long, unusual answer."""
    results: dict[str, Result] = {}
    partners: dict[str, set[str]] = defaultdict(set)
    for pairs in groups:
        members = {result.student: result for pair in pairs for result in pair.results}
        results |= members
        for student in members:
            partners[student] |= members.keys() - {student}
    for student, result in results.items():
        if not has_reason(result.review, ReasonKind.SAME_CODE):
            others = sorted(partners[student])
            text = f"shares a long, unusual answer with: {abbreviate(others, _MAX_NAMED)}"
            yield result, ReviewReason(ReasonKind.COPYING, text, group=others[:_MAX_NAMED])


def _edition_doubts(
    results: Sequence[Result], checks: Checks
) -> Iterator[tuple[Result, ReviewReason]]:
    """List an earlier edition in a class that has the current one: it may be easier."""
    latest = [row for row in results if row.report and row.conditions == checks.conditions]
    if not all(row.edition for row in latest):
        for row in filter(lambda row: row.edition, results):
            text = f"handed in the earlier edition {row.edition}, and others the current one"
            yield row, ReviewReason(ReasonKind.EDITION, text, edition=row.edition)
