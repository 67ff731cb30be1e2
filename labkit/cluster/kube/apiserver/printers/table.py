"""The API's Table format (meta.k8s.io/v1): columns, and rows that are encoded once per revision.

Only ages change between revisions, so a row is cached as text fragments with timestamps between
them.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias

import orjson

from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.cluster.control import Object
from labkit.cluster.kube.apiserver.printers import cluster, network, storage, workloads
from labkit.cluster.kube.apiserver.printers.cells import AgeCell, age
from labkit.cluster.kube.apiserver.printers.pods import pod
from labkit.cluster.kube.apiserver.resources import Resource

Cells: TypeAlias = Callable[[Json], list[Any]]

ROWS: Mapping[str, Cells] = {
    **cluster.ROWS,
    **network.ROWS,
    **storage.ROWS,
    "pods": pod,
    "podtemplates": workloads.pod_template,
    "replicationcontrollers": workloads.replication_controller,
    "deployments.apps": workloads.deployment,
    "replicasets.apps": workloads.replica_set,
    "statefulsets.apps": workloads.stateful_set,
    "daemonsets.apps": workloads.daemon_set,
    "controllerrevisions.apps": workloads.revision,
    "jobs.batch": workloads.job,
    "cronjobs.batch": workloads.cron_job,
    "poddisruptionbudgets.policy": workloads.disruption_budget,
    "horizontalpodautoscalers.autoscaling": workloads.autoscaler,
}

_SETS = "Name, Desired#, Current#, Ready#, Age, Containers+, Images+, Selector+"
_BINDINGS = "Name, Role, Age, Users+, Groups+, ServiceAccounts+"
_CREATED = "Name, Created At"
_HOOKS = "Name, Webhooks#, Age"
# `#` marks an integer, `?` a boolean, and `+` a column of -o wide.
_COLUMNS = {
    "pods": "Name, Ready, Status, Restarts, Age, IP+, Node+, Nominated Node+, Readiness Gates+",
    "podtemplates": "Name, Containers, Images, Pod Labels",
    "replicationcontrollers": _SETS,
    "replicasets.apps": _SETS,
    "deployments.apps": "Name, Ready, Up-to-date, Available, Age, Containers+, Images+, Selector+",
    "statefulsets.apps": "Name, Ready, Age, Containers+, Images+",
    "daemonsets.apps": "Name, Desired#, Current#, Ready#, Up-to-date#, Available#, Node Selector, "
    "Age, Containers+, Images+, Selector+",
    "controllerrevisions.apps": "Name, Controller, Revision, Age",
    "jobs.batch": "Name, Status, Completions, Duration, Age, Containers+, Images+, Selector+",
    "cronjobs.batch": "Name, Schedule, Timezone, Suspend, Active#, Last Schedule, Age, "
    "Containers+, Images+, Selector+",
    "poddisruptionbudgets.policy": "Name, Min Available, Max Unavailable, Allowed Disruptions#, "
    "Age",
    "horizontalpodautoscalers.autoscaling": "Name, Reference, Targets, MinPods, MaxPods, Replicas, "
    "Age",
    "nodes": "Name, Status, Roles, Age, Version, Internal-IP+, External-IP+, OS-Image+, "
    "Kernel-Version+, Container-Runtime+",
    "events": "Last Seen, Type, Reason, Object, Subobject+, Source+, Message, First Seen+, Count+, "
    "Name+",
    "namespaces": "Name, Status, Age",
    "limitranges": _CREATED,
    "roles.rbac.authorization.k8s.io": _CREATED,
    "clusterroles.rbac.authorization.k8s.io": _CREATED,
    "customresourcedefinitions.apiextensions.k8s.io": _CREATED,
    "serviceaccounts": "Name, Age",
    "secrets": "Name, Type, Data, Age",
    "configmaps": "Name, Data, Age",
    "services": "Name, Type, Cluster-IP, External-IP, Port(s), Age, Selector+",
    "endpoints": "Name, Endpoints, Age",
    "endpointslices.discovery.k8s.io": "Name, AddressType, Ports, Endpoints, Age",
    "ingresses.networking.k8s.io": "Name, Class, Hosts, Address, Ports, Age",
    "ingressclasses.networking.k8s.io": "Name, Controller, Parameters, Age",
    "networkpolicies.networking.k8s.io": "Name, Pod-Selector, Age",
    "persistentvolumes": "Name, Capacity, Access Modes, Reclaim Policy, Status, Claim, "
    "StorageClass, VolumeAttributesClass, Reason, Age, VolumeMode+",
    "persistentvolumeclaims": "Name, Status, Volume, Capacity, Access Modes, StorageClass, "
    "VolumeAttributesClass, Age, VolumeMode+",
    "storageclasses.storage.k8s.io": "Name, Provisioner, ReclaimPolicy, VolumeBindingMode, "
    "AllowVolumeExpansion, Age",
    "rolebindings.rbac.authorization.k8s.io": _BINDINGS,
    "clusterrolebindings.rbac.authorization.k8s.io": _BINDINGS,
    "certificatesigningrequests.certificates.k8s.io": "Name, Age, SignerName, Requestor, "
    "RequestedDuration, Condition",
    "leases.coordination.k8s.io": "Name, Holder, Age",
    "resourcequotas": "Name, Request, Limit, Age",
    "priorityclasses.scheduling.k8s.io": "Name, Value#, Global-Default?, Age, PreemptionPolicy",
    "runtimeclasses.node.k8s.io": "Name, Handler, Age",
    "csidrivers.storage.k8s.io": "Name, AttachRequired?, PodInfoOnMount?, StorageCapacity?, "
    "TokenRequests, RequiresRepublish?, Modes, Age",
    "csinodes.storage.k8s.io": "Name, Drivers#, Age",
    "csistoragecapacities.storage.k8s.io": "Name, StorageClassName, Capacity",
    "volumeattachments.storage.k8s.io": "Name, Attacher, PV, Node, Attached?, Age",
    "mutatingwebhookconfigurations.admissionregistration.k8s.io": _HOOKS,
    "validatingwebhookconfigurations.admissionregistration.k8s.io": _HOOKS,
    "apiservices.apiregistration.k8s.io": "Name, Service, Available, Age",
    "nodes.metrics.k8s.io": "Name, CPU, Memory, Window",
    "pods.metrics.k8s.io": "Name, CPU, Memory, Window",
}
_DEFAULT_COLUMNS = "Name, Age"
_STEP = re.compile(r"""\.([\w-]+)|\[(\d+|\*)\]|\[\?\(@\.(\w+) *== *["']([^"']*)["']\)\]""")
_TYPES = {"#": "integer", "?": "boolean"}
_ROW_CACHE_MAX = 10_000


_NAME = {"name": "Name", "type": "string", "format": "name", "description": "", "priority": 0}


def _custom_column(column: Json) -> dict[str, Any]:
    definition = {"format": "", "description": "", "priority": 0, **column}
    return {name: field_value for name, field_value in definition.items() if name != "jsonPath"}


def _custom_cell(column: Json, value: Json) -> Any:
    """Return the first value at a column's JSONPath, which may use `[0]`, `[*]` and `==`."""
    cells: list[Any] = [value]
    for name, position, field, expected in _STEP.findall(column["jsonPath"]):
        if name:
            cells = [cell[name] for cell in cells if isinstance(cell, Mapping) and name in cell]
            continue
        cells = [
            item
            for cell in cells
            if isinstance(cell, list)
            for index, item in enumerate(cell)
            if position in ("*", str(index))
            or (field and isinstance(item, Mapping) and item.get(field) == expected)
        ]
    cell = next(iter(cells), None)
    if column.get("type") == "date" and isinstance(cell, str):
        return AgeCell(seconds_of(cell))
    return orjson.dumps(cell).decode() if isinstance(cell, Mapping | list) else cell


def columns_of(resource: Resource) -> list[dict[str, Any]]:
    """Return the column definitions of a resource."""
    if resource.custom is not None and (
        custom_columns := resource.custom.columns.get(resource.version)
    ):
        return [_NAME, *map(_custom_column, custom_columns)]
    columns = []
    for text in _COLUMNS.get(resource.name, _DEFAULT_COLUMNS).split(", "):
        name = text.rstrip("#?+")
        columns.append(
            {
                "name": name,
                "type": _TYPES.get(text[len(name) : len(name) + 1], "string"),
                "format": "name" if name == "Name" else "",
                "description": "",
                "priority": int(text.endswith("+")),
            }
        )
    return columns


def cells_of(resource: Resource, value: Json) -> list[Any]:
    """Return the cells of an object. An age is an AgeCell."""
    if resource.custom is not None and (
        custom_columns := resource.custom.columns.get(resource.version)
    ):
        return [
            value["metadata"]["name"],
            *(_custom_cell(column, value) for column in custom_columns),
        ]
    if _COLUMNS.get(resource.name) == _CREATED:
        return [value["metadata"]["name"], value["metadata"]["creationTimestamp"]]
    row = ROWS.get(resource.name)
    return row(value) if row is not None else [value["metadata"]["name"], age(value)]


class _Row(NamedTuple):
    revision: int
    pieces: tuple[bytes, ...]
    """The text fragments. A time-dependent cell goes between each pair."""
    times: tuple[AgeCell, ...]


class RowEncoder:
    """An encoder of table rows that caches those of unchanged objects."""

    def __init__(self) -> None:
        self._cache: dict[str, _Row] = {}

    def encode(self, resource: Resource, things: Sequence[Object], now: float) -> list[bytes]:
        """Encode the rows of these objects as JSON, each with the object's metadata."""
        cache, rows = self._cache, []
        for obj in things:
            row = cache.get(obj.key)
            if row is None or row.revision != obj.revision:
                row = cache[obj.key] = _row(resource, obj)
            rows.append(_text(row, now))
        if len(cache) > _ROW_CACHE_MAX:
            cache.clear()
        return rows

    def encode_one(self, resource: Resource, value: Json, now: float, include: str) -> bytes:
        """Encode one row. `include` selects the whole object, its metadata, or neither."""
        cells = [
            cell.text(now) if isinstance(cell, AgeCell) else cell
            for cell in cells_of(resource, value)
        ]
        row: dict[str, Any] = {"cells": cells}
        if include == "Object":
            row["object"] = value
        elif include != "None":
            row["object"] = _partial(value)
        return orjson.dumps(row)


def _partial(value: Json) -> dict[str, Any]:
    metadata = {
        name: field_value
        for name, field_value in value["metadata"].items()
        if name != "managedFields"
    }
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": metadata}


def _row(resource: Resource, obj: Object) -> _Row:
    pieces, times = [], []
    text = b'{"cells":['
    for position, cell in enumerate(cells_of(resource, obj.value)):
        text += b"," if position else b""
        if isinstance(cell, AgeCell):
            pieces.append(text + b'"')
            times.append(cell)
            text = b'"'
        else:
            text += orjson.dumps(cell)
    pieces.append(text + b'],"object":' + orjson.dumps(_partial(obj.value)) + b"}")
    return _Row(obj.revision, tuple(pieces), tuple(times))


def _text(row: _Row, now: float) -> bytes:
    text = row.pieces[0]
    for time, piece in zip(row.times, row.pieces[1:], strict=True):
        text += time.text(now).encode() + piece
    return text
