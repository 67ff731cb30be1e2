"""The EndpointSlice controller and the controller that mirrors users' Endpoints to slices.

Both follow kube-controller-manager's, without zones and topology hints. Each changes only the
slices that carry its own `managed-by` label.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import ClassVar, NamedTuple

from labkit.base.kubeapi.endpoint_slices import SERVICE_NAME_LABEL, SLICES, service_of
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.pods import is_ready, is_terminating
from labkit.base.types import Json, JsonDict
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW
from labkit.cluster.control.view import IndexOf, kind_of
from labkit.cluster.kube.apiserver.endpoint_reconciler import SKIP_MIRROR_LABEL
from labkit.cluster.kube.controllers.owners import child_names, controller_reference
from labkit.cluster.kube.service_pods import (
    endpoint_identity,
    endpoint_labels,
    endpoint_ports,
    has_managed_endpoints,
    is_ready_endpoint,
    selected_pods,
    services_affected_by,
    slice_objects_of,
)

MANAGED_BY_LABEL = "endpointslice.kubernetes.io/managed-by"
SLICE_CONTROLLER = "endpointslice-controller.k8s.io"
_MIRROR = "endpointslicemirroring-controller.k8s.io"
_ENDPOINTS_MAX = 100
_PREFIX_MAX = 58
"""The length to which the API server cuts `generateName`."""


class SliceEntry(NamedTuple):
    """An endpoint with its ports. Entries with the same ports and address type share a slice."""

    endpoint: JsonDict
    ports: Sequence[Json]


class EndpointSliceController:
    """The controller that lists the pods of each Service with a selector in EndpointSlices."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:
        kind = kind_of(update.key)
        if kind == "pods":
            return services_affected_by(view, update)
        return (update.key,) if kind == "services" else _services_of_slice(update)

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        service = view.get(key)
        if service is None or not has_managed_endpoints(service.value):
            return Outcome()  # the garbage collector deletes the slices of a deleted Service
        entries = [_pod_entry(service.value, pod) for pod in selected_pods(view, service.value)]
        labels = endpoint_labels(service.value)
        return Outcome(slice_writes(view, service, SLICE_CONTROLLER, labels, entries))


class EndpointSliceMirroringController:
    """The controller that copies the Endpoints of a Service without a selector to slices."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {}

    def keys(self, view: View, update: Update) -> Iterable[str]:  # noqa: ARG002
        kind, _, name = update.key.partition("/")
        is_source = kind in ("services", "endpoints")
        return (f"services/{name}",) if is_source else _services_of_slice(update)

    def reconcile(self, view: View, key: str, now: float) -> Outcome:  # noqa: ARG002
        if not key:
            return Outcome()
        name = key.partition("/")[2]
        service, endpoints = view.value(key), view.get(f"endpoints/{name}")
        if service is not None and not service["spec"].get("selector") and endpoints is not None:
            labels = labels_of(endpoints.value)
            entries = _mirrored_entries(endpoints.value)
            if entries and labels.get(SKIP_MIRROR_LABEL) != "true":
                return Outcome(slice_writes(view, endpoints, _MIRROR, labels, entries))
        stale = _managed_slices(view, name, _MIRROR)
        return Outcome([Write(obj.key, None, obj.revision) for obj in stale])


def _services_of_slice(update: Update) -> list[str]:
    if kind_of(update.key) != SLICES:
        return []
    names = (service_of(obj.value) for obj in (update.before, update.now) if obj is not None)
    return [f"services/{name}" for name in names if name]


def _pod_entry(service: Json, pod: Json) -> SliceEntry:
    endpoint = {
        "addresses": [pod["status"]["podIP"]],
        "conditions": {
            "ready": is_ready_endpoint(service, pod),
            "serving": is_ready(pod),
            "terminating": is_terminating(pod),
        },
        **endpoint_identity(service, pod),
    }
    return SliceEntry(endpoint, list(endpoint_ports(service, pod)))


def _mirrored_entries(endpoints: Json) -> list[SliceEntry]:
    entries = []
    for subset in endpoints.get("subsets") or ():
        ports = [{"name": "", "protocol": "TCP", **port} for port in subset.get("ports") or ()]
        for field in ("addresses", "notReadyAddresses"):
            for address in subset.get(field) or ():
                conditions = {"ready": field == "addresses"}
                endpoint = {"addresses": [address["ip"]], "conditions": conditions}
                copied = {
                    k: address[k] for k in ("hostname", "nodeName", "targetRef") if k in address
                }
                entries.append(SliceEntry(endpoint | copied, ports))
    return entries


def _managed_slices(view: View, service: str, manager: str) -> list[Object]:
    return [
        obj
        for obj in slice_objects_of(view, service)
        if labels_of(obj.value).get(MANAGED_BY_LABEL) == manager
        and "deletionTimestamp" not in obj.value["metadata"]
    ]


def slice_writes(
    view: View, owner: Object, manager: str, labels: Json, entries: Iterable[SliceEntry]
) -> list[Write]:
    """Return the writes after which the manager's slices for `owner` hold exactly these entries.

    `owner` is a Service or its Endpoints. Without entries, one empty slice remains. Deletions come
    last, so that no endpoint is missing in between.
    """
    service = owner.key.partition("/")[2]
    namespace, name = service.split("/")
    metadata = {
        "namespace": namespace,
        "generateName": f"{name}-",
        "labels": {**labels, SERVICE_NAME_LABEL: name, MANAGED_BY_LABEL: manager},
        "ownerReferences": [controller_reference(owner.value)],
    }
    existing = _managed_slices(view, service, manager)
    reusable = [
        obj
        for obj in existing
        if obj.value["metadata"].get("ownerReferences") == metadata["ownerReferences"]
    ]
    names = child_names(owner, existing, f"{name}-"[:_PREFIX_MAX])
    new_keys = (key for name in names if view.get(key := f"{SLICES}/{namespace}/{name}") is None)
    writes, kept = [], set()
    for current, content in _distribute(entries, reusable):
        if current is None:
            # A deletion in the foreground would never see its owner without slices.
            if "deletionTimestamp" not in owner.value["metadata"]:
                writes.append(Write(next(new_keys), {"metadata": metadata, **content}, NEW))
            continue
        kept.add(current.key)
        value = {**current.value, **content, "metadata": current.value["metadata"] | metadata}
        if value != current.value:
            writes.append(Write(current.key, value, current.revision))
    return writes + [Write(obj.key, None, obj.revision) for obj in existing if obj.key not in kept]


def _distribute(
    entries: Iterable[SliceEntry], existing: Sequence[Object]
) -> Iterator[tuple[Object | None, JsonDict]]:
    """Yield the content of each slice, with the existing slice that takes it, if any.

    An endpoint stays in its slice, so that a change of one pod rewrites one slice.
    """
    groups: dict[str, tuple[JsonDict, dict[str, JsonDict]]] = {}
    for endpoint, ports in entries:
        address_type = "IPv6" if ":" in endpoint["addresses"][0] else "IPv4"
        shape = {"addressType": address_type, "ports": list(ports)}
        groups.setdefault(_shape_id(shape), (shape, {}))[1][_endpoint_id(endpoint)] = endpoint
    unused = {obj.key: obj for obj in existing}
    unplaced: list[JsonDict] = (
        [] if groups else [{"addressType": "IPv4", "ports": [], "endpoints": []}]
    )
    for shape_id, (shape, pending) in groups.items():
        members = {}
        for obj in existing:
            if _shape_id(obj.value) == shape_id:
                ids = map(_endpoint_id, obj.value.get("endpoints") or ())
                members[obj.key] = [pending.pop(key) for key in ids if key in pending]
        remaining = iter(pending.values())
        for key, endpoints in members.items():
            endpoints.extend(islice(remaining, max(0, _ENDPOINTS_MAX - len(endpoints))))
            if endpoints:
                yield unused.pop(key), {**shape, "endpoints": endpoints}
        while endpoints := list(islice(remaining, _ENDPOINTS_MAX)):
            unplaced.append({**shape, "endpoints": endpoints})
    for content in unplaced:
        same_type = (
            k for k, obj in unused.items() if obj.value["addressType"] == content["addressType"]
        )
        yield unused.pop(next(same_type, ""), None), content


def _shape_id(endpoint_slice: Json) -> str:
    ports = [sorted(port.items()) for port in endpoint_slice.get("ports") or ()]
    return f"{endpoint_slice['addressType']} {ports}"


def _endpoint_id(endpoint: Json) -> str:
    return f"{endpoint.get('addresses')} {(endpoint.get('targetRef') or {}).get('name')}"
