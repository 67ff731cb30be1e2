"""The timeline of a workload and of everything that it owns, which notebook views replay.

key = newest_workload(view, history, "web")      "deployments.apps/default/web"
past = past_of(view, history, key)               its state at first, and every change since
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from labkit.base.kubeapi.conditions import condition, is_condition_true
from labkit.base.kubeapi.label_selector import matches
from labkit.base.kubeapi.metadata import annotations_of, controller_uid_of, owners_of
from labkit.base.kubeapi.pods import is_ready, is_terminating, node_of, phase
from labkit.base.kubeapi.workloads import WORKLOADS
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Object, View
from labkit.cluster.control.view import kind_of
from labkit.cluster.kube.apiserver.registry.related import (
    KINDS,
    RelatedObjects,
    changes_after,
    facts_of,
    is_deployment_pod,
    pod_labels_of,
    related_objects,
    used_by,
)
from labkit.cluster.kube.apiserver.registry.watch_history import (
    UNKNOWN,
    ChangeOrigin,
    HistoryEntry,
    WatchHistory,
)
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.manual_control import BUSY_DAY, LEASE

_CHANGES_MAX = 3_000
_NODES_MAX = 12
"""A view has no room for more nodes, and a simulated cluster has thousands."""
_LEASES = LEASE.partition("/")[0]


# -- selecting a workload --------------------------------------------------------------------------


def newest_workload(
    view: View, history: WatchHistory, catalog: Catalog, word: str = "", namespace: str = ""
) -> str:
    """Return the key of the most recently requested workload that matches, or "".

    `word` is a name such as `web` or `deploy/web`, or "" for any workload.
    """
    kind, _, name = word.rpartition("/")
    best, best_at = "", -1
    for resource in WORKLOADS:
        definition = catalog.get(resource)
        if definition is None or (kind and kind.lower() not in _names(definition)):
            continue
        for key, revision in _last_requests(view, history, resource):
            _, object_namespace, object_name = key.split("/")
            is_match = (not name or object_name == name) and (
                not namespace or object_namespace == namespace
            )
            if is_match and revision > best_at:
                best, best_at = key, revision
    return best


def _names(resource: Any) -> set[str]:
    full = f"{resource.plural}.{resource.group}" if resource.group else resource.plural
    return {resource.plural, resource.singular, full, *resource.short}


def _last_requests(view: View, history: WatchHistory, resource: str) -> Iterator[tuple[str, int]]:
    """Yield the top-level workloads, with the revision of the last request for each."""
    revisions = {obj.key: obj.created for obj in view.every(resource) if _is_top_level(obj)}
    for entry in history.after(resource, history.first(resource), 1 << 60) or ():
        changed = entry.update.now or entry.update.before
        if entry.origin.is_request and changed is not None and _is_top_level(changed):
            revisions[changed.key] = entry.revision
    yield from revisions.items()


def _is_top_level(obj: Object) -> bool:
    """Return whether an object has no controller, or a custom resource as its controller."""
    owners = owners_of(obj.value)
    # The API group of a custom resource has a dot; those of the built-in controllers have none.
    return all("." in ref.get("apiVersion", "") for ref in owners if ref.get("controller"))


# -- the timeline ----------------------------------------------------------------------------------


def past_of(view: View, history: WatchHistory, key: str, after: int = 0) -> JsonDict:
    """Return the changes to a workload and its dependents after a revision, oldest first.

    If `after` is 0, `first` holds the objects as they were at the start. `around` holds the same
    for the Services that select the pods and the objects that the pods use, and lists their `keys`.
    It also has the nodes, and the Lease of manual control.
    """
    entries, current, departures = _ownership_tree(view, history, key, after)
    selectors = {
        obj.value["metadata"]["uid"]: obj.value["spec"].get("selector")
        for obj in current
        if kind_of(obj.key) == "replicasets.apps"
    }
    first: list[JsonDict] = []
    if not after:
        entries = entries[-_CHANGES_MAX:]
        initial: dict[str, Object | None] = {}
        for entry in entries:
            initial.setdefault(entry.update.key, entry.update.before)
        for obj in current:
            initial.setdefault(obj.key, obj)
        existing = [obj for obj in initial.values() if obj is not None]
        for obj in existing:
            first.append(_record(obj, UNKNOWN, obj.revision, ""))
            first[-1]["facts"] |= _stray_labels(obj, selectors)
    changed = [entry.update.now or entry.update.before for entry in entries]
    family = (obj.value for obj in (*changed, *current) if obj is not None)
    related = related_objects(view, history, key, family, after)
    cluster = _cluster_objects(view, history, after)
    around: JsonDict = {
        "keys": sorted(related.keys),
        "first": [_record(obj, UNKNOWN, obj.revision, "") for obj in related.first + cluster.first],
        "changes": [
            _change(*change) for change in related.entries[-_CHANGES_MAX:] + cluster.entries
        ],
    }
    changes = []
    for entry in entries:
        change = _change(entry, "left" if (entry.revision, entry.update.key) in departures else "")
        if entry.update.now is not None:
            change["facts"] |= _stray_labels(entry.update.now, selectors)
        changes.append(change)
    return {
        "key": key, "revision": view.revision, "first": first, "changes": changes, "around": around,
        "node_count": view.count("nodes"),
    }  # fmt: skip


def _stray_labels(obj: Object, selectors: Mapping[str, Any]) -> JsonDict:
    """Return the labels of a pod that its ReplicaSet still owns, but no longer selects."""
    selector, labels = (
        selectors.get(controller_uid_of(obj.value)),
        obj.value["metadata"].get("labels"),
    )
    return {} if not selector or matches(selector, labels) else {"stray_labels": labels or {}}


def _change(entry: HistoryEntry, verb: str = "") -> JsonDict:
    now, before = entry.update.now, entry.update.before
    obj = now or before
    assert obj is not None
    verb = verb or ("deleted" if now is None else "changed" if before else "created")
    return _record(obj, entry.origin, entry.revision, verb)


def _ownership_tree(
    view: View, history: WatchHistory, root: str, after: int
) -> tuple[list[HistoryEntry], list[Object], set[tuple[int, str]]]:
    """Return the changes after a revision and the current objects of `root` and its dependents.

    A released pod still runs, so it stays among them until another owner adopts it. The third
    value has the revision and the key of each change by which an object has left them.
    """
    departures: set[tuple[int, str]] = set()
    uids: set[str] = set()
    entries: list[HistoryEntry] = []
    current: list[Object] = []

    def belongs(obj: Object | None) -> bool:
        if obj is None:
            return False
        owner = controller_uid_of(obj.value)
        is_released = not owner and obj.value["metadata"]["uid"] in uids
        return obj.key == root or owner in uids or (is_released and kind_of(obj.key) == "pods")

    for resource in WORKLOADS[WORKLOADS.index(kind_of(root)) :]:
        for entry in _entries_to_read(history, resource, after):
            obj = entry.update.now or entry.update.before
            if obj is not None and (belongs(obj) or belongs(entry.update.before)):
                uids.add(obj.value["metadata"]["uid"])
                if not belongs(obj):
                    departures.add((entry.revision, obj.key))
                if entry.revision > after:
                    entries.append(entry)
        for live in view.every(resource):
            if belongs(live):
                uids.add(live.value["metadata"]["uid"])
                current.append(live)
    entries.sort(key=lambda entry: entry.revision)
    return entries, current, departures


def _entries_to_read(history: WatchHistory, resource: str, after: int) -> Sequence[HistoryEntry]:
    """Return as much of a history as it takes to tell whose the changes after a revision are.

    A pod's owner may be long gone, so owners need all of it. So does a pod without an owner.
    """
    since = history.position(resource, after) if resource == "pods" and after else None
    if since is not None:
        recent = history.after(resource, since, 1 << 60) or ()
        earlier_states = [entry.update.before for entry in recent]
        if all(pod is None or controller_uid_of(pod.value) for pod in earlier_states):
            return recent
    return history.after(resource, history.first(resource), 1 << 60) or ()


def _record(obj: Object, origin: ChangeOrigin, revision: int, verb: str) -> JsonDict:
    metadata = obj.value["metadata"]
    return {
        "revision": revision,
        "verb": verb,
        "by": origin.by,
        "is_request": origin.is_request,
        "asked_at": origin.asked_at,
        "decided_at": origin.decided_at,
        "stored_at": origin.stored_at,
        "key": obj.key,
        "uid": metadata["uid"],
        "owner": controller_uid_of(obj.value),
        "is_ending": is_terminating(obj.value),
        "facts": _facts(obj),
    }


def _facts(obj: Object) -> JsonDict:
    kind, namespace = obj.key.split("/")[:2]
    if obj.key == LEASE:
        return {}
    if kind == "nodes":
        return _node_facts(obj.value)
    if kind in KINDS:
        return facts_of(kind, obj.value)
    facts = _pod(obj.value) if kind == "pods" else _workload(obj.value)
    if is_deployment_pod(obj.value) and controller_uid_of(obj.value):
        return facts
    return {**facts, "labels": pod_labels_of(obj.value), "uses": used_by(obj.value, namespace)}


def _workload(value: Mapping[str, Any]) -> JsonDict:
    """Return the facts that a view shows about an object that owns pods."""
    spec, status = value.get("spec") or {}, value.get("status") or {}
    template = (spec.get("template") or {}).get("spec") or {}
    annotations = annotations_of(value)
    desired = spec.get("replicas", status.get("desiredNumberScheduled", spec.get("parallelism", 1)))
    current = status.get("replicas", status.get("currentNumberScheduled", status.get("active", 0)))
    return {
        "wanted": desired,
        "there": current or 0,
        "ready": status.get("readyReplicas", status.get("numberReady", status.get("ready", 0))),
        "updated": status.get("updatedReplicas", status.get("updatedNumberScheduled", 0)),
        "generation": value["metadata"].get("generation", 0),
        "images": [container.get("image", "") for container in template.get("containers") or ()],
        "rollout": annotations.get("deployment.kubernetes.io/revision", ""),
        "is_paused": bool(spec.get("paused")),
        "busy_day": annotations.get(BUSY_DAY, ""),
    }


def _pod(value: Mapping[str, Any]) -> JsonDict:
    status = value.get("status") or {}
    states = {
        container_status["name"]: container_status
        for field in ("initContainerStatuses", "containerStatuses")
        for container_status in status.get(field) or ()
    }
    return {
        "phase": phase(value),
        "node": node_of(value),
        "is_unschedulable": (condition(status, "PodScheduled") or {}).get("status") == "False",
        "ready": is_ready(value),
        "address": status.get("podIP", ""),
        "why": status.get("reason", ""),
        "containers": [
            _container(container, states.get(container["name"]) or {})
            for container in value["spec"].get("containers") or ()
        ],
    }


def _container(container: Mapping[str, Any], status: Mapping[str, Any]) -> JsonDict:
    state = status.get("state") or {}
    state_name = next(iter(state), "waiting")
    return {
        "name": container["name"],
        "image": container.get("image", ""),
        "state": state_name,
        "why": (state.get(state_name) or {}).get("reason", ""),
        "ready": bool(status.get("ready")),
        "restarts": status.get("restartCount", 0),
    }


# -- the nodes, and times of manual control --------------------------------------------------------


def _node_facts(node: Json) -> JsonDict:
    """Return whether a node is ready, and the keys of the taints that keep pods away."""
    taints = (node.get("spec") or {}).get("taints") or ()
    return {
        "ready": is_condition_true(node.get("status"), "Ready"),
        "taints": sorted({t["key"] for t in taints if t.get("effect") != "PreferNoSchedule"}),
    }


def _cluster_objects(view: View, history: WatchHistory, after: int) -> RelatedObjects:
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
        if now is None or before is None or _node_facts(now.value) != _node_facts(before.value):
            yield entry
