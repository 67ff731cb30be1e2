"""Scheduling policies: the filters and scores of an orchestrator, as pure functions.

`W` is a workload, or whatever was worked out about a group of equal ones beforehand; `N` is a node
with what it holds. Neither is changed: `Policy.take` makes the node that holds one more.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Any, Generic, NamedTuple, TypeVar

W = TypeVar("W")
N = TypeVar("N")


class Filter(NamedTuple, Generic[W, N]):
    """A predicate that can exclude a node."""

    name: str
    concerns: Callable[[W], bool]
    """True if the filter applies to this workload; if not, it is skipped."""
    refuses: Callable[[W, N], Sequence[str]]
    """Return the reasons why the node does not fit, worded alike for all nodes; empty if
    it fits.
    """


class Score(NamedTuple, Generic[W, N]):
    """A weighted scoring function that rates a node from 0 to 100."""

    name: str
    weight: float
    of: Callable[[W, N], float]


def weighted(scores: Sequence[Score[W, N]]) -> Callable[[W, N], float]:
    """Return a rank function under which the node with the highest weighted score wins."""

    def rank(workload: W, node: N) -> float:
        # The lowest rank wins, so the sum is negated.
        return -sum(score.weight * score.of(workload, node) for score in scores)

    return rank


def _nowhere(_workload: Any, _node: Any) -> tuple[tuple[str, ...], int]:
    return (), 0


def _never(_workload: Any) -> bool:
    return False


@dataclass(frozen=True)
class Policy(Generic[W, N]):
    """The filters, ranking and accounting that placement uses."""

    filters: Sequence[Filter[W, N]]
    """The filters, in order; the first that rejects a node is reported."""
    rank: Callable[[W, N], Any]
    """The sort key of a node: the lowest wins, and ties go by name."""
    take: Callable[[W, N], N]
    """Return the node as it is with this workload added."""
    spread: Callable[[W, N], tuple[tuple[str, ...], int]] = _nowhere
    """The node's place in a tree, such as (building, rack), and how many workloads to be spread it
    holds. Branches are filled evenly at each level before nodes are ranked."""
    anew: Callable[[W], bool] = _never
    """True if placing one workload can change the rank of *another* node, as affinities do. All
    nodes are then ranked again for each workload.
    """
