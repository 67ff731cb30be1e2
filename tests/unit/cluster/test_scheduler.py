"""Filters, ranks and groups, with nodes made of a few numbers."""

from random import Random
from typing import NamedTuple

from labkit.cluster.scheduler import Filter, Policy, Score, evaluate_nodes, place, weighted


class Node(NamedTuple):
    free: int
    zone: str = ""
    rack: str = ""
    ready: bool = True
    held: int = 0


FILTERS = (
    Filter("ready", lambda _: True, lambda _, node: () if node.ready else ("not ready",)),
    Filter(
        "room", lambda size: size > 0, lambda size, node: () if node.free >= size else ("full",)
    ),
)


def take(size, node):
    return node._replace(free=node.free - size, held=node.held + 1)


EVEN = Policy(FILTERS, rank=lambda _, node: node.held, take=take)
SPREAD = Policy(
    FILTERS,
    rank=lambda _, node: node.held,
    take=take,
    spread=lambda _, node: ((node.zone, node.rack), node.held),
)


def test_equal_workloads_are_dealt_out_evenly():
    nodes = {name: Node(10) for name in "abc"}
    assert place(EVEN, 1, 5, nodes).nodes == ["a", "b", "c", "a", "b"]
    assert [node.held for node in nodes.values()] == [2, 2, 1]


def test_a_refusal_names_each_reason_with_its_count():
    nodes = {"a": Node(3), "b": Node(1), "c": Node(1), "d": Node(9, ready=False)}
    placed = place(EVEN, 2, 5, nodes)
    assert placed.nodes == ["a"]
    assert placed.refusal == (4, {"full": 3, "not ready": 1}, {"room": 3, "ready": 1})
    assert place(EVEN, 2, 0, nodes).refusal is None


def test_a_filter_that_does_not_apply_to_the_workload_is_skipped():
    nodes = {"a": Node(0)}
    assert place(EVEN, 0, 2, nodes).refusal is None


def test_spreading_over_zones_and_racks_precedes_node_ranking():
    nodes = {
        "a": Node(9, "east", "1"),
        "b": Node(9, "east", "1"),
        "c": Node(9, "east", "2"),
        "d": Node(9, "west", "1"),
    }
    place(SPREAD, 1, 8, nodes)
    assert {name: node.held for name, node in nodes.items()} == {"a": 1, "b": 1, "c": 2, "d": 4}


def test_a_full_zone_overflows_to_the_other_zones():
    nodes = {"a": Node(1, "east"), "b": Node(9, "west")}
    assert sorted(place(SPREAD, 1, 5, nodes).nodes) == ["a", "b", "b", "b", "b"]


def test_scores_are_weighted():
    free = Score("free", 1.0, lambda _, node: node.free)
    west = Score("west", 2.0, lambda _, node: 100 if node.zone == "west" else 0)
    nodes = {"a": Node(90), "b": Node(10, "west")}
    policy = Policy(FILTERS, weighted((free, west)), take)
    assert place(policy, 1, 1, nodes).nodes == ["b"]


def test_a_placement_updates_the_scores_of_other_nodes():
    """Each workload wants to be where most of its kind are, which no heap knows."""
    here = []
    policy = Policy(
        FILTERS,
        rank=lambda _, node: -here.count(node.zone),
        take=lambda size, node: here.append(node.zone) or take(size, node),
        anew=lambda _: True,
    )
    nodes = {"a": Node(1, "east"), "b": Node(1, "west"), "c": Node(9, "east")}
    assert place(policy, 1, 3, nodes).nodes == ["a", "c", "c"]


def test_heap_placement_equals_a_linear_scan_of_the_nodes():
    random = Random(5)
    for _ in range(50):
        nodes = {
            f"n{i}": Node(
                random.randrange(9), held=random.randrange(4), ready=random.random() < 0.9
            )
            for i in range(20)
        }
        plain, placements = dict(nodes), []
        for _ in range(30):
            fit = [
                (node.held, name) for name, node in plain.items() if node.ready and node.free >= 2
            ]
            if not fit:
                break
            placements.append(min(fit)[1])
            plain[placements[-1]] = take(2, plain[placements[-1]])
        assert place(EVEN, 2, 30, nodes).nodes == placements
        assert nodes == plain


def test_evaluate_nodes_gives_each_nodes_filter_result_and_score():
    nodes = {"a": Node(5, held=2), "b": Node(0), "c": Node(5, ready=False)}
    assert [tuple(verdict) for verdict in evaluate_nodes(EVEN, 1, nodes)] == [
        ("a", "", (), 2),
        ("b", "room", ("full",), None),
        ("c", "ready", ("not ready",), None),
    ]
