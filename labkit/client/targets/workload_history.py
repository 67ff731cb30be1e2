"""The data of the objects and apply views, from watches on the Kubernetes API.

The API does not say who made a change or when. Both are inferred from managedFields and conditions,
whose times are whole seconds; a change that happens while the view is open gets its arrival time.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from itertools import zip_longest

from labkit.base.errors import NotFound
from labkit.base.kubeapi.conditions import conditions_of
from labkit.base.kubeapi.gateway_api import GATEWAY_RESOURCES
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.kubeapi.workloads import WORKLOADS
from labkit.base.types import JsonDict
from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeError
from labkit.client.targets.informer import Informer, WatchEvent, revision_of
from labkit.client.targets.source import Query
from labkit.cluster.control import Update, View
from labkit.cluster.kube.apiserver.registry.related import KINDS
from labkit.cluster.kube.apiserver.registry.timeline import newest_workload, past_of
from labkit.cluster.kube.apiserver.registry.watch_history import ChangeOrigin, WatchHistory
from labkit.cluster.kube.apiserver.resources import Catalog, Resource

_FORBIDDEN, _NOT_FOUND = 403, 404
_CONTROLLER_MANAGER = "kube-controller-manager"
_SCALERS = {"kubectl-scale": "kubectl-scale", _CONTROLLER_MANAGER: "autoscaler-controller"}
"""The authors of a change to the scale subresource, for which managedFields has no time."""
_SCALING_CLIENT, _UNKNOWN = "a client", "a client or controller"
_LIVE_SKEW_S = 5.0
"""An event that arrives later than this after its timestamp was delayed by a pause in polling."""


def collection_path(resource: str, namespace: str = "") -> str:
    """Return the API path of a built-in or Gateway API resource. Raises NotFound."""
    scope = f"/namespaces/{namespace}" if namespace else ""
    if resource in GATEWAY_RESOURCES:
        plural, _, group = resource.partition(".")
        _, version = GATEWAY_RESOURCES[resource]
        return f"/apis/{group}/{version}{scope}/{plural}"
    definition = Catalog().get(resource)
    if definition is None:
        raise NotFound(f"{resource} is not a built-in resource")
    return _path_of(definition, scope)


def _path_of(definition: Resource, scope: str = "") -> str:
    root = f"/apis/{definition.group}" if definition.group else "/api"
    return f"{root}/{definition.version}{scope}/{definition.plural}"


def list_objects(
    client: KubeClient, resource: str, definition: Resource | None = None
) -> list[JsonDict]:
    """Return a resource's objects in all namespaces. Raises NotFound and CommandError.

    A custom resource needs its `definition`.
    """
    try:
        path = _path_of(definition) if definition else collection_path(resource)
        return list(client.get(path)["items"])
    except KubeError as error:
        if error.code == _NOT_FOUND:
            raise NotFound(f"the cluster does not serve {resource}") from None
        raise


class WorkloadWatcher:
    """The history of one namespace's workloads, kept in the built-in API server's data types."""

    def __init__(self, client: KubeClient) -> None:
        self._client = client
        self._view, self._history = View(), WatchHistory()
        self._informers: dict[str, Informer] = {}
        self._last_time = 0.0

    def __call__(self, query: Query) -> JsonDict:
        """Return the response of GET /v1/kube/past. Raises NotFound and CommandError."""
        key, word = query.get("key") or "", query.get("word") or ""
        namespace = key.split("/")[1] if key else query.get("namespace")
        namespace = namespace or self._client.context.namespace
        if self._informers:
            self._poll(namespace)
        else:
            self._apply(self._start(namespace), is_replay=True)
        key = key or newest_workload(self._view, self._history, Catalog(), word, namespace)
        if not key:
            name = f" '{word}'" if word else ""
            raise NotFound(
                f"no workload{name} in namespace {namespace}",
                hint="name a Deployment or another workload, and its namespace with -n",
            )
        past = past_of(self._view, self._history, key, query.get("after") or 0)
        for record in (*past["first"], *past["changes"]):
            # An object that this user may not list must not be drawn as missing.
            if uses := record["facts"].get("uses"):
                record["facts"]["uses"] = {
                    used: is_required
                    for used, is_required in uses.items()
                    if used.partition("/")[0] in self._informers
                }
        return {**past, "deeds": {}, "is_measured": False}

    def _start(self, namespace: str) -> list[tuple[str, WatchEvent]]:
        informers = {}
        for resource in (*WORKLOADS, *KINDS):
            informer = Informer(self._client, collection_path(resource, namespace))
            try:
                informer.start()
            except KubeError as error:
                if resource == "pods" or error.code not in (_FORBIDDEN, _NOT_FOUND):
                    raise
            else:
                informers[resource] = informer
        self._informers = informers
        return [
            (name, event) for name, informer in informers.items() for event in informer.replay()
        ]

    def _poll(self, namespace: str) -> None:
        events: list[tuple[str, WatchEvent]] = []
        try:
            for resource, informer in self._informers.items():
                changes = informer.changes()
                if changes is None:
                    events += self._relist(namespace, resource)
                else:
                    events += [(resource, event) for event in changes]
        finally:
            self._apply(events, is_replay=False)

    def _relist(self, namespace: str, resource: str) -> list[tuple[str, WatchEvent]]:
        """Restart an expired watch, and return the differences that it has missed."""
        informer = Informer(self._client, collection_path(resource, namespace))
        informer.start()
        latest = {event.value["metadata"]["uid"]: event for event in informer.replay()}
        self._informers[resource] = informer
        cached = {obj.value["metadata"]["uid"]: obj.value for obj in self._view.every(resource)}
        events = [
            WatchEvent("DELETED", value) for uid, value in cached.items() if uid not in latest
        ]
        events += [
            event
            for uid, event in latest.items()
            if uid not in cached or revision_of(cached[uid]) != revision_of(event.value)
        ]
        return [(resource, event) for event in events]

    def _apply(self, events: list[tuple[str, WatchEvent]], *, is_replay: bool) -> None:
        events.sort(key=lambda pair: (pair[1].type != "LISTED", revision_of(pair[1].value)))
        for (resource, event), following in zip_longest(events, events[1:]):
            value = _without_data(event.value) if resource in KINDS else event.value
            key = f"{resource}/{value['metadata']['namespace']}/{value['metadata']['name']}"
            # Each watch has its own delay, and a view asks only for later revisions.
            revision = max(revision_of(value), self._view.revision + 1)
            if is_replay and event.type != "ADDED" and self._view.get(key) is None:
                self._view.put(key, value, revision)  # its earlier state is not retained
                if event.type != "DELETED":
                    continue
            if event.type == "DELETED":
                update = self._view.delete(key, revision)
            else:
                update = self._view.put(key, value, revision)
            if update.now or update.before:
                origin = self._origin(resource, event, update, following[1] if following else event)
                self._history.add(revision, update, origin)

    def _origin(
        self, resource: str, event: WatchEvent, update: Update, following: WatchEvent
    ) -> ChangeOrigin:
        before = update.before.value if update.before else None
        by = _author(resource, event, before)
        at = _latest_timestamp(event.value)
        is_undated = by in (*_SCALERS.values(), _SCALING_CLIENT, _UNKNOWN)
        if is_undated and by != _UNKNOWN:  # a controller reacts to scaling at once
            at = max(at, _latest_timestamp(following.value))
        if event.arrived_at and (is_undated or event.arrived_at - at < _LIVE_SKEW_S):
            at = event.arrived_at
        at = self._last_time = max(min(at, time.time()), self._last_time)
        is_component = by.endswith(("-controller", "-scheduler")) or by.startswith("kubelet ")
        return ChangeOrigin(by, by != _UNKNOWN and not is_component, at, at, at)


def _without_data(value: JsonDict) -> JsonDict:
    """Drop the values of a Secret or a ConfigMap, which no view shows."""
    keys: JsonDict = {
        field: dict.fromkeys(value[field]) for field in ("data", "binaryData") if field in value
    }
    return {**value, **keys, "metadata": {**value["metadata"], "annotations": {}}}


def _author(resource: str, event: WatchEvent, before: JsonDict | None) -> str:
    """Return the component or field manager that made a change, as far as it is recorded."""
    value = event.value
    metadata, node = value["metadata"], (value.get("spec") or {}).get("nodeName")
    if event.type == "DELETED":
        return _UNKNOWN
    if resource == "pods" and before and node != before["spec"].get("nodeName"):
        return "default-scheduler"
    old_metadata = before["metadata"] if before else {}
    if metadata.get("deletionTimestamp") != old_metadata.get("deletionTimestamp"):
        return _UNKNOWN
    managers = metadata.get("managedFields") or ()
    scalers = [entry["manager"] for entry in managers if entry.get("subresource") == "scale"]
    if scalers and before and before["spec"].get("replicas") != value["spec"].get("replicas"):
        return _SCALERS.get(scalers[-1], _SCALING_CLIENT)
    is_status = before is not None and before.get("status") != value.get("status")
    manager = _newest_manager(managers, old_metadata.get("managedFields") or (), is_status)
    if manager == "kubelet":
        return f"kubelet {node}"
    return _controller_of(value, is_status) if manager == _CONTROLLER_MANAGER else manager


def _newest_manager(
    managers: Sequence[JsonDict], old_managers: Sequence[JsonDict], is_status: bool
) -> str:
    """Return the field manager that last wrote an object's status, or else the rest of it."""
    entries = [entry for entry in managers if (entry.get("subresource") == "status") == is_status]
    # A manager's entry stays the same if it writes the same fields twice within a second.
    changed = [entry for entry in entries if entry not in old_managers]
    newest: JsonDict = max(changed or entries, key=lambda entry: entry.get("time", ""), default={})
    return newest.get("manager") or _UNKNOWN


def _controller_of(value: JsonDict, is_status: bool) -> str:
    """Return the controller that writes an object's status (its own) or the rest (its owner's)."""
    owners = [
        ref for ref in value["metadata"].get("ownerReferences") or () if ref.get("controller")
    ]
    kind = owners[0]["kind"] if owners and not is_status else value.get("kind", "")
    return f"{kind.lower()}-controller"


def _latest_timestamp(value: JsonDict) -> float:
    metadata = value["metadata"]
    conditions = conditions_of(value.get("status"))
    stamps = [metadata.get("creationTimestamp")]
    stamps += [entry.get("time") for entry in metadata.get("managedFields") or ()]
    stamps += [condition.get("lastTransitionTime") for condition in conditions]
    grace_s = metadata.get("deletionGracePeriodSeconds") or 0
    return float(
        max(seconds_of(metadata.get("deletionTimestamp")) - grace_s, *map(seconds_of, stamps))
    )
