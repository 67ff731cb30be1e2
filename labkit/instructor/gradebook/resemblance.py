"""Submissions that share unusual code with each other or with the solution, whatever its names.

Code is compared by its runs of tokens. A run that was given, or that many students have, is
ignored, which also keeps the comparison linear in the size of the class. Overlap is measured
against the smaller side, so added lines hide nothing.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import cache
from itertools import combinations

from labkit.grading.reports.result import Result
from labkit.lessons.checks.similarity import anonymous_tokens, max_unusual_holders

_RUN_TOKENS = 8
_MIN_RUNS = 24
_MIN_SHARE = 0.75
_MIN_GROUP = 3
_MIN_GROUP_RUNS = 48


@dataclass(frozen=True)
class Pair:
    """Two results, the share of one's unusual code that the other has, and the lines with it."""

    results: tuple[Result, Result]
    share: float
    lines: tuple[set[int], set[int]]


def similar_pairs(results: Sequence[Result], given: str = "") -> list[Pair]:
    """Return the students who resemble each other, those with the most in common first.

    Each is paired with the closest other, so that a group of 20 makes at most 19 pairs.
    """
    results = [result for result in results if result.code]
    holders = _holders(results, given)
    limit = max_unusual_holders(len(results))
    groups = Counter(tuple(indices) for indices in holders.values() if len(indices) <= limit)
    unusual, shared = Counter[int](), Counter[tuple[int, int]]()
    for indices, count in groups.items():
        unusual.update(dict.fromkeys(indices, count))
        shared.update(dict.fromkeys(combinations(indices, 2), count))
    pairs, paired = [], set[int]()
    for (left, right), count in sorted(shared.items(), key=lambda item: (-item[1], item[0])):
        share = count / min(unusual[left], unusual[right])
        if count < _MIN_RUNS or share < _MIN_SHARE or {left, right} <= paired:
            continue
        paired.update((left, right))
        first, second = results[left], results[right]
        common = _own_runs(first.code, given) & _own_runs(second.code, given)
        rare = {run for run in common if len(holders[run]) <= limit}
        pairs.append(_pair(first, second, share, rare, given))
    return pairs


def group_pairs(
    results: Sequence[Result], solutions: Sequence[str], given: str
) -> list[list[Pair]]:
    """Return each group that shares a long answer, as its first member paired with each other one.

    `similar_pairs` ignores code that many students have, so it misses a large group. But if twelve
    students write similar code on their own, each run of tokens occurs in a different subset of
    them. If they copied, many runs occur in exactly the same twelve.
    """
    results = [result for result in results if result.code]
    natural = {run for solution in solutions for run in _own_runs(solution, given)}
    groups: dict[tuple[int, ...], set[int]] = defaultdict(set)
    for run, indices in _holders(results, given).items():
        if _MIN_GROUP <= len(indices) <= len(results) // 2 and run not in natural:
            groups[tuple(indices)].add(run)
    pairs = []
    for members, runs in sorted(groups.items()):
        if len(runs) >= _MIN_GROUP_RUNS:
            first, *others = (results[index] for index in members)
            share = len(runs) / len(_own_runs(first.code, given))
            pairs.append([_pair(first, other, share, runs, given) for other in others])
    return pairs


def _holders(results: Sequence[Result], given: str) -> dict[int, list[int]]:
    """Return for each run the indices of the results that have it."""
    holders = defaultdict(list)
    for index, result in enumerate(results):
        for run in _own_runs(result.code, given):
            holders[run].append(index)
    return holders


def solution_pairs(results: Sequence[Result], solutions: Sequence[str], given: str) -> list[Pair]:
    """Return each student who has most of a solution's unusual code, beside that solution."""
    results = [result for result in results if result.code]
    majority = max(len(results) // 2, 2)
    pairs: dict[str, Pair] = {}
    for solution in solutions:
        runs = _own_runs(solution, given)
        overlaps = [runs & _own_runs(result.code, given) for result in results]
        holders = Counter(run for overlap in overlaps for run in overlap)
        unusual = {run for run in runs if holders[run] <= majority}
        for result, overlap in zip(results, overlaps, strict=True):
            common = unusual & overlap
            if len(common) >= max(_MIN_RUNS, _MIN_SHARE * len(unusual)):
                reference = replace(result, student="The reference solution", code=solution)
                share = len(common) / len(unusual)
                pairs[result.student] = _pair(result, reference, share, common, given)
    return list(pairs.values())


def _pair(first: Result, second: Result, share: float, common: set[int], given: str) -> Pair:
    lines = _covered_lines(first.code, common, given), _covered_lines(second.code, common, given)
    return Pair((first, second), share, lines)


@cache  # each comparison needs them, and a long run compares the class many times
def _own_runs(code: str, given: str) -> frozenset[int]:
    runs = frozenset(_runs(_tokens(code, given)))
    return runs - _own_runs(given, "") if given else runs


def _tokens(code: str, given: str) -> list[tuple[int, str]]:
    """Return (line index, token) pairs for the lines that were not given."""
    given_lines = set(map(str.strip, given.split("\n")))
    is_own = [line.strip() not in given_lines for line in code.split("\n")]
    return [(index, token) for index, token in anonymous_tokens(code) if is_own[index]]


def _runs(tokens: Sequence[tuple[int, str]]) -> list[int]:
    """Return the hash of the run that starts at each token."""
    texts = [text for _, text in tokens]
    return list(map(hash, zip(*(texts[start:] for start in range(_RUN_TOKENS)), strict=False)))


def _covered_lines(code: str, common: set[int], given: str) -> set[int]:
    """Return the lines most of whose tokens are in the `common` runs.

    A line that is as long as a run must also contain a whole one. Otherwise a line that everybody
    wrote would be highlighted, only because runs reach into it from a copied line next to it.
    """
    tokens = _tokens(code, given)
    covered, with_own_run = set[int](), set[int]()
    for start, run in enumerate(_runs(tokens)):
        if run in common:
            covered.update(range(start, start + _RUN_TOKENS))
            if tokens[start][0] == tokens[start + _RUN_TOKENS - 1][0]:
                with_own_run.add(tokens[start][0])
    lengths = Counter(line for line, _ in tokens)
    matches = Counter(tokens[index][0] for index in covered)
    lines = {line for line, count in matches.items() if 2 * count > lengths[line]}
    return {line for line in lines if line in with_own_run or lengths[line] < _RUN_TOKENS}
