"""What a workload's timeline shows of the cluster: its nodes, and times of manual control."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Object, View
from labkit.cluster.kube.apiserver.registry.related import RelatedObjects, changes_after
from labkit.cluster.kube.apiserver.registry.watch_history import HistoryEntry, WatchHistory
from labkit.cluster.kube.conditions import is_condition_true
from labkit.cluster.kube.manual_control import LEASE

_NODES_MAX = 4
"""A view has no room for more nodes, and a simulated cluster has thousands."""
_LEASES = LEASE.partition("/")[0]


def node_facts(node: Json) -> JsonDict:
    """Return whether a node is ready, and the keys of the taints that keep pods away."""
    taints = (node.get("spec") or {}).get("taints") or ()
    return {
        "ready": is_condition_true(node.get("status"), "Ready"),
        "taints": sorted({t["key"] for t in taints if t.get("effect") != "PreferNoSchedule"}),
    }


def cluster_objects(view: View, history: WatchHistory, after: int) -> RelatedObjects:
    """Return the nodes and the Lease of manual control, with their visible changes."""
    entries = list(_lease_changes(history, after))
    current = [view.get(LEASE)]
    if view.count("nodes") <= _NODES_MAX:
        entries += _node_changes(history, after)
        current += view.every("nodes")
    initial: dict[str, Object | None] = {}
    for entry in entries:
        initial.setdefault(entry.update.key, entry.update.before)
    for obj in filter(None, current):
        initial.setdefault(obj.key, obj)
    first = [] if after else list(filter(None, initial.values()))
    return RelatedObjects(first, [(entry, "") for entry in entries], set())


def _lease_changes(history: WatchHistory, after: int) -> Iterator[HistoryEntry]:
    for entry in changes_after(history, _LEASES, after):
        key, now, before = entry.update
        if key == LEASE and (now is None or before is None):
            yield entry


def _node_changes(history: WatchHistory, after: int) -> Iterator[HistoryEntry]:
    for entry in changes_after(history, "nodes", after):
        _, now, before = entry.update
        if now is None or before is None or node_facts(now.value) != node_facts(before.value):
            yield entry
