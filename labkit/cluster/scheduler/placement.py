"""Placement of groups of identical workloads.

Workloads of one template differ in nothing that a filter or a rank looks at. So each node is
filtered and ranked once for the group and stands in a heap; a placement takes the best node, and
only that one is looked at again. That is what makes a thousand nodes cost little more than ten.
"""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Iterator, Mapping, MutableMapping
from dataclasses import dataclass, field
from typing import Any, Generic, NamedTuple, TypeVar

from labkit.cluster.scheduler.policy import Filter, Policy

W = TypeVar("W")
N = TypeVar("N")


class FitError(NamedTuple):
    """The reasons why no node fits, with node counts, like kube-scheduler's FitError."""

    nodes: int
    """The total number of nodes."""
    reasons: Mapping[str, int]
    """The node count of each reason, most frequent first."""
    filters: Mapping[str, int]
    """The number of nodes that each filter rejected."""


class Placed(NamedTuple):
    """A placement result: each workload's node, in order; `refusal` says why any are unplaced."""

    nodes: list[str]
    refusal: FitError | None


class NodeEvaluation(NamedTuple):
    """The result for one node: the filter that rejected it with its reasons, or its rank."""

    node: str
    filter: str
    reasons: tuple[str, ...]
    rank: Any


@dataclass
class _Branch:
    """Part of the tree that workloads are spread over; a leaf has nodes."""

    held: int = 0
    branches: dict[str, _Branch] = field(default_factory=dict)
    heap: list[tuple[Any, str]] = field(default_factory=list)


class _Group(Generic[W, N]):
    """One group while it is being placed."""

    def __init__(self, policy: Policy[W, N], workload: W, nodes: MutableMapping[str, N]) -> None:
        self._policy = policy
        self._workload = workload
        self._nodes = nodes
        self._filters = [
            node_filter for node_filter in policy.filters if node_filter.concerns(workload)
        ]
        self._refused: dict[str, tuple[str, tuple[str, ...]]] = {}
        self._root = self._rank_all()

    def _rank_all(self) -> _Branch:
        root = _Branch()
        self._refused.clear()
        rank, spread, workload = self._policy.rank, self._policy.spread, self._workload
        for name, node in self._nodes.items():
            path, count = spread(workload, node)
            branch = root
            branch.held += count
            for label in path:
                branch = branch.branches.setdefault(label, _Branch())
                branch.held += count
            if self._fits(name, node):
                heapq.heappush(branch.heap, (rank(workload, node), name))
        return root

    def _fits(self, name: str, node: N) -> bool:
        rejection = _refusal(self._filters, self._workload, node)
        if rejection is not None:
            self._refused[name] = rejection
        return rejection is None

    def next(self) -> str | None:
        """Take the best node for one more workload; None when there is none."""
        name = self._descend(self._root)
        if name is not None and self._policy.anew(self._workload):
            self._root = self._rank_all()
        return name

    def _descend(self, branch: _Branch) -> str | None:
        while branch.branches:
            label = min(branch.branches, key=lambda name: (branch.branches[name].held, name))
            name = self._descend(branch.branches[label])
            if name is not None:
                branch.held += 1
                return name
            del branch.branches[label]  # the branch is full
        return self._pop(branch)

    def _pop(self, branch: _Branch) -> str | None:
        if not branch.heap:
            return None
        name = branch.heap[0][1]
        node = self._nodes[name] = self._policy.take(self._workload, self._nodes[name])
        branch.held += 1
        if self._fits(name, node):
            heapq.heapreplace(branch.heap, (self._policy.rank(self._workload, node), name))
        else:
            heapq.heappop(branch.heap)
        return name

    def refusal(self) -> FitError:
        reasons: Counter[str] = Counter()
        filters: Counter[str] = Counter()
        for which, why in self._refused.values():
            filters[which] += 1
            reasons.update(why)
        return FitError(len(self._nodes), dict(reasons.most_common()), dict(filters.most_common()))


def _refusal(
    filters: list[Filter[W, N]], workload: W, node: N
) -> tuple[str, tuple[str, ...]] | None:
    """Return the first filter that rejects a node, with its reasons, or None if the node fits."""
    for node_filter in filters:
        reasons = node_filter.refuses(workload, node)
        if reasons:
            return node_filter.name, tuple(reasons)
    return None


def place(policy: Policy[W, N], workload: W, count: int, nodes: MutableMapping[str, N]) -> Placed:
    """Find nodes for `count` identical workloads, and update `nodes` to include them."""
    group = _Group(policy, workload, nodes)
    node_names: list[str] = []
    while len(node_names) < count:
        name = group.next()
        if name is None:
            return Placed(node_names, group.refusal())
        node_names.append(name)
    return Placed(node_names, None)


def evaluate_nodes(
    policy: Policy[W, N], workload: W, nodes: Mapping[str, N]
) -> Iterator[NodeEvaluation]:
    """Yield the filter result or rank of each node, to explain a scheduling decision."""
    filters = [node_filter for node_filter in policy.filters if node_filter.concerns(workload)]
    for name, node in nodes.items():
        rejection = _refusal(filters, workload, node)
        if rejection is None:
            yield NodeEvaluation(name, "", (), policy.rank(workload, node))
        else:
            yield NodeEvaluation(name, *rejection, None)
