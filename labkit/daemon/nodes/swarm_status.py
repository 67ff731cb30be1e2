"""The swarm as the lab sees it, with every fault, and where its leader believes otherwise."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from itertools import combinations

from labkit.base.types import Json, JsonDict


def _count_tolerated(reach: Mapping[str, set[str]], quorum: int) -> int:
    """Return how many managers may fail, whichever they are, so that one still reaches a quorum."""
    for count in range(1, len(reach) + 1):
        for failed in map(set, combinations(reach, count)):
            if all(len(reach[name] - failed) < quorum for name in reach.keys() - failed):
                return count - 1
    return 0


def with_faults(status: Json, links: Iterable[Json], states: Mapping[str, str]) -> JsonDict:
    """Complete the body of GET /v1/swarm with the effect of the faulty `links`.

    `connected` counts the managers that the leader reaches, or the best successor if those are no
    majority. Each node gets its `fault`, and its `state` from the leader's `states`.
    """
    cuts = {(link["from"], link["to"]) for link in links if link["cut"] or link["loss"] == 1}
    managers = [node["name"] for node in status["nodes"] if node.get("up")]

    def reached_by(name: str) -> list[str]:
        return [manager for manager in managers if (name, manager) not in cuts]

    connected = reached_by(status["leader"]) if status["leader"] else []
    if len(connected) < status["quorum"]:
        connected = max(map(reached_by, managers), key=len, default=[])
    nodes = []
    for node in status["nodes"]:
        reached = reached_by(node["name"])
        if node["role"] == "manager":
            is_connected = node["name"] in connected and len(connected) >= status["quorum"]
        else:
            is_connected = not set(reached).isdisjoint(connected)
        fault = "" if node["status"] == "running" else node["status"]
        if not fault and not is_connected and reached != managers:
            fault = "cut off from " + ", ".join(name for name in managers if name not in reached)
        row = {**node, "fault": fault, "state": states.get(node["name"], "")}
        if fault and node["manager"] and not status["leader"]:  # no leader can judge it
            row["manager"] = "Unreachable"
        nodes.append(row)
    may_fail = _count_tolerated(
        {name: set(reached_by(name)) for name in managers}, status["quorum"]
    )
    return {**status, "nodes": nodes, "connected": len(connected), "may_fail": may_fail}
