"""A layered layout of a directed graph (Sugiyama, Tagawa and Toda, 1981).

Positions are given across the direction of flow; the caller decides whether layers are columns or
rows. An edge that skips a layer gets a waypoint in it, so that no edge runs through a node.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Mapping
from dataclasses import dataclass
from itertools import pairwise
from statistics import fmean

_SWEEPS = 4

Node = Hashable


@dataclass(slots=True)
class Layout:
    """The centre of each node, and each edge's layers and positions from its source on."""

    centres: dict[Node, float]
    routes: dict[tuple[Node, Node], list[tuple[int, float]]]
    extent: float


def lay_out(
    layers: Mapping[Node, int],
    sizes: Mapping[Node, float],
    edges: Iterable[tuple[Node, Node]],
    gap: float,
) -> Layout:
    """Order each layer to reduce crossings, and place each node near its neighbours."""
    layer_of = dict(layers)
    chains: dict[tuple[Node, Node], list[Node]] = {}
    for source, target in edges:
        direction = 1 if layers[target] > layers[source] else -1
        skipped = range(layers[source] + direction, layers[target], direction)
        waypoints: dict[Node, int] = {(source, target, layer): layer for layer in skipped}
        layer_of |= waypoints
        chains[source, target] = [source, *waypoints, target]
    neighbours: dict[Node, list[Node]] = {node: [] for node in layer_of}
    for chain in chains.values():
        for first, second in pairwise(chain):
            neighbours[first].append(second)
            neighbours[second].append(first)
    rows: dict[int, list[Node]] = {}
    for node in sorted(layer_of, key=layer_of.__getitem__):
        rows.setdefault(layer_of[node], []).append(node)

    def length(nodes: list[Node]) -> float:
        return sum(sizes.get(node, 0) + gap for node in nodes) - gap

    extent = max(map(length, rows.values()), default=0)
    centres: dict[Node, float] = {}

    def place(layer: int, reference: int) -> None:
        """Sort a layer by the barycentres of its neighbours in the layer `reference`."""
        row, desired = rows[layer], {}
        for node in row:
            near = [centres[other] for other in neighbours[node] if layer_of[other] == reference]
            desired[node] = fmean(near) if near else centres.get(node, extent / 2)
        row.sort(key=desired.__getitem__)
        edge = 0.0
        for number, node in enumerate(row):
            rivals = [other for other in row[number:] if desired[other] == desired[node]]
            start = min(
                max(edge, desired[node] - length(rivals) / 2), extent - length(row[number:])
            )
            centres[node] = start + sizes.get(node, 0) / 2
            edge = start + sizes.get(node, 0) + gap

    for _ in range(_SWEEPS):
        for layer in rows:
            place(layer, layer - 1)
        for layer in reversed(rows):
            place(layer, layer + 1)
    routes = {
        edge: [(layer_of[node], centres[node]) for node in chain] for edge, chain in chains.items()
    }
    return Layout(centres, routes, extent)
