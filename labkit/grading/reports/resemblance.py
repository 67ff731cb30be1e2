"""Pairs of submissions that share unusual code, whatever the names in it.

Code is compared by its runs of tokens. A run that many students have is the natural solution and
is ignored, which also keeps the comparison linear in the size of the class.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import combinations

from labkit.grading.reports.result import Result
from labkit.judging.similarity import anonymous_tokens

__all__ = ["Pair", "similar_pairs"]

_RUN_TOKENS = 8
_MIN_RUNS = 16
_MIN_SHARE = 0.6
_HOLDERS = (4, 12)
"""The bounds on the number of students who may have an unusual run: a tenth of the class."""


@dataclass(frozen=True)
class Pair:
    """Two results, the share of their unusual code that both have, and the lines with it."""

    results: tuple[Result, Result]
    share: float
    lines: tuple[set[int], set[int]]


def similar_pairs(results: Sequence[Result]) -> list[Pair]:
    """Return the pairs that resemble each other, those with the most in common first."""
    holders: dict[int, list[int]] = defaultdict(list)
    for index, result in enumerate(results):
        for run in _runs(result.code):
            holders[run].append(index)
    limit = min(max(len(results) // 10, _HOLDERS[0]), _HOLDERS[1])
    unusual, shared = Counter[int](), Counter[tuple[int, int]]()
    for indices in holders.values():
        if len(indices) <= limit:
            unusual.update(indices)
            shared.update(combinations(indices, 2))
    pairs = []
    for (left, right), count in shared.items():
        share = count / max(unusual[left], unusual[right])
        if count >= _MIN_RUNS and share >= _MIN_SHARE:
            first, second = results[left], results[right]
            common = _runs(first.code).keys() & _runs(second.code).keys()
            common = {run for run in common if len(holders[run]) <= limit}
            lines = _covered_lines(first.code, common), _covered_lines(second.code, common)
            pairs.append(Pair((first, second), share, lines))
    return sorted(
        pairs, key=lambda pair: (-pair.share * len(pair.lines[0]), pair.results[0].student)
    )


def _runs(code: str) -> dict[int, list[int]]:
    """Return the hash of each run of tokens, with the indices at which it starts."""
    tokens = [token for _, token in anonymous_tokens(code)]
    runs: dict[int, list[int]] = defaultdict(list)
    for start in range(len(tokens) - _RUN_TOKENS + 1):
        runs[hash(tuple(tokens[start : start + _RUN_TOKENS]))].append(start)
    return runs


def _covered_lines(code: str, common: set[int]) -> set[int]:
    """Return the lines all of whose tokens are in the `common` runs."""
    starts = [start for run, indices in _runs(code).items() if run in common for start in indices]
    covered = {start + offset for start in starts for offset in range(_RUN_TOKENS)}
    lines = [line for line, _ in anonymous_tokens(code)]
    return set(lines) - {line for index, line in enumerate(lines) if index not in covered}
