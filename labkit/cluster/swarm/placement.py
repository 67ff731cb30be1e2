"""Swarm's scheduling policy: node accounting, filters and ranking, as in SwarmKit's scheduler."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Any, NamedTuple

from labkit.base.types import Json
from labkit.cluster.control import Object
from labkit.cluster.scheduler import Filter, FitError, Policy
from labkit.cluster.swarm.constraints import Constraint, fits, parse
from labkit.cluster.swarm.objects import EMPTY, Node, Task
from labkit.cluster.swarm.ports import host_ports
from labkit.cluster.swarm.specs import constraints_of
from labkit.cluster.swarm.states import TaskState

_RECENT_S = 300.0
_FAILURES_MAX = 5
"""A node ranks lower for a service after this many task failures in five minutes."""


class NodeInfo(NamedTuple):
    """A node with its available resources and task counts."""

    node: Node
    cpus: int
    """NanoCPUs"""
    memory: int
    generic: Mapping[str, int]
    tasks: int
    by_service: Mapping[str, int]
    ports: frozenset[tuple[str, int]]
    failures: Mapping[tuple[str, int], int]
    """Recent task failures, by service and spec version."""


class TaskRequirements(NamedTuple):
    """The scheduling requirements that identical tasks of a service share."""

    service_id: str
    spec_version: int
    cpus: int
    memory: int
    generic: Mapping[str, int]
    constraints: tuple[Constraint, ...]
    platforms: tuple[tuple[str, str], ...]
    plugins: tuple[tuple[str, str], ...]
    ports: frozenset[tuple[str, int]]
    replicas_max: int
    """The maximum number of replicas on one node; 0 means no limit."""
    spread: tuple[str, ...]
    """The spread preferences, such as `node.labels.rack`, the coarsest first."""


def _generic(resources: Iterable[Json] | None) -> dict[str, int]:
    """Return the amount of each generic resource; named resources are counted."""
    counts: dict[str, int] = {}
    for resource in resources or ():
        for kind, count in (("DiscreteResourceSpec", None), ("NamedResourceSpec", 1)):
            spec = resource.get(kind)
            if spec:
                counts[spec["Kind"]] = counts.get(spec["Kind"], 0) + (count or int(spec["Value"]))
    return counts


def _reserved(task: Task) -> Json:
    reserved: Json = (task.spec.get("Resources") or EMPTY).get("Reservations") or EMPTY
    return reserved


def _published(task: Task) -> frozenset[tuple[str, int]]:
    return frozenset(
        (port.get("Protocol") or "tcp", port["PublishedPort"])
        for port in host_ports(task.endpoint)
        if port.get("PublishedPort")
    )


def requirements_of(task: Task) -> TaskRequirements:
    """Return the scheduling requirements of a task."""
    reserved, placement = _reserved(task), task.spec.get("Placement") or EMPTY
    container = task.spec.get("ContainerSpec") or EMPTY
    drivers = [
        ((mount.get("VolumeOptions") or EMPTY).get("DriverConfig") or EMPTY).get("Name")
        for mount in container.get("Mounts") or ()
        if mount.get("Type") == "volume"
    ]
    log = (task.log_driver or EMPTY).get("Name")
    return TaskRequirements(
        task.service_id,
        task.spec_version,
        reserved.get("NanoCPUs") or 0,
        reserved.get("MemoryBytes") or 0,
        _generic(reserved.get("GenericResources")),
        parse(constraints_of(task.spec)),
        tuple(
            (_architecture(platform.get("Architecture")), platform.get("OS") or "")
            for platform in placement.get("Platforms") or ()
        ),
        (
            *(("Volume", name) for name in drivers if name and name != "local"),
            *((("Log", log),) if log and log != "none" else ()),
        ),
        _published(task),
        placement.get("MaxReplicas") or 0,
        tuple(
            preference["Spread"]["SpreadDescriptor"]
            for preference in placement.get("Preferences") or ()
            if preference.get("Spread")
        ),
    )


def _architecture(name: str | None) -> str:
    return {"x86_64": "amd64", "aarch64": "arm64"}.get(name or "", name or "")


def node_info_of(node: Node, tasks: Iterable[Object], now: float) -> NodeInfo:
    """Return a node's NodeInfo after accounting for its tasks."""
    resources = node.description.get("Resources") or EMPTY
    info = NodeInfo(
        node,
        resources.get("NanoCPUs") or 0,
        resources.get("MemoryBytes") or 0,
        _generic(resources.get("GenericResources")),
        0,
        {},
        frozenset(),
        {},
    )
    failures: dict[tuple[str, int], int] = {}
    for stored in tasks:
        task: Task = stored.value
        state = task.status.state
        if TaskState.ASSIGNED <= state <= TaskState.RUNNING:
            info = _add_task(requirements_of(task), info, counts=task.desired <= TaskState.COMPLETE)
        elif state in (TaskState.FAILED, TaskState.REJECTED) and task.status.at > now - _RECENT_S:
            key = task.service_id, task.spec_version
            failures[key] = failures.get(key, 0) + 1
    return info._replace(failures=failures)


def _add_task(requirements: TaskRequirements, info: NodeInfo, *, counts: bool = True) -> NodeInfo:
    """Return the NodeInfo with one more task. A stopping task uses resources but is not counted."""
    by_service = info.by_service
    if counts:
        by_service = {
            **by_service,
            requirements.service_id: by_service.get(requirements.service_id, 0) + 1,
        }
    generic = info.generic
    if requirements.generic:
        generic = {
            kind: count - requirements.generic.get(kind, 0) for kind, count in generic.items()
        }
    return info._replace(
        cpus=info.cpus - requirements.cpus,
        memory=info.memory - requirements.memory,
        generic=generic,
        tasks=info.tasks + counts,
        by_service=by_service,
        ports=info.ports | requirements.ports if requirements.ports else info.ports,
    )


# -- the filters, with the words of a refusal on one node and on several ------------------------


def _is_ready(_want: TaskRequirements, room: NodeInfo) -> bool:
    return room.node.state == "ready" and room.node.availability == "active"


def _has_resources(want: TaskRequirements, room: NodeInfo) -> bool:
    return (
        want.cpus <= room.cpus
        and want.memory <= room.memory
        and all(room.generic.get(kind, 0) >= count for kind, count in want.generic.items())
    )


def _has_plugins(want: TaskRequirements, room: NodeInfo) -> bool:
    engine = room.node.description.get("Engine") or EMPTY
    installed = {
        (entry.get("Type"), entry.get("Name", "").removesuffix(":latest"))
        for entry in engine.get("Plugins") or ()
    }
    kinds = {kind for kind, _ in installed}
    return all(
        plugin in installed or (plugin[0] == "Log" and "Log" not in kinds)
        for plugin in want.plugins
    )


def _has_platform(want: TaskRequirements, room: NodeInfo) -> bool:
    platform = room.node.description.get("Platform") or EMPTY
    here = _architecture(platform.get("Architecture")), platform.get("OS") or ""
    return any(
        architecture in ("", here[0]) and system in ("", here[1])
        for architecture, system in want.platforms
    )


_FILTERS: tuple[
    tuple[
        str,
        Callable[[TaskRequirements], Any],
        Callable[[TaskRequirements, NodeInfo], bool],
        str,
        str,
    ],
    ...,
] = (
    (
        "ready",
        lambda _: True,
        _is_ready,
        "1 node not available for new tasks",
        "{} nodes not available for new tasks",
    ),
    (
        "resources",
        lambda want: want.cpus or want.memory or want.generic,
        _has_resources,
        "insufficient resources on 1 node",
        "insufficient resources on {} nodes",
    ),
    (
        "plugin",
        lambda want: want.plugins,
        _has_plugins,
        "missing plugin on 1 node",
        "missing plugin on {} nodes",
    ),
    (
        "constraint",
        lambda want: want.constraints,
        lambda want, room: fits(want.constraints, room.node),
        "scheduling constraints not satisfied on 1 node",
        "scheduling constraints not satisfied on {} nodes",
    ),
    (
        "platform",
        lambda want: want.platforms,
        _has_platform,
        "unsupported platform on 1 node",
        "unsupported platform on {} nodes",
    ),
    (
        "host port",
        lambda want: want.ports,
        lambda want, room: not want.ports & room.ports,
        "host-mode port already in use on 1 node",
        "host-mode port already in use on {} nodes",
    ),
    (
        "max replicas",
        lambda want: want.replicas_max,
        lambda want, room: room.by_service.get(want.service_id, 0) < want.replicas_max,
        "max replicas per node limit exceed",
        "max replicas per node limit exceed",
    ),
)
_MESSAGES = {name: (singular, plural) for name, _, _, singular, plural in _FILTERS}


def _filter(
    name: str,
    concerns: Callable[[TaskRequirements], Any],
    fits_in: Callable[[TaskRequirements, NodeInfo], bool],
) -> Filter[TaskRequirements, NodeInfo]:
    refused = (name,)
    return Filter(
        name,
        lambda want: bool(concerns(want)),
        lambda want, room: () if fits_in(want, room) else refused,
    )


def explain(refusal: FitError) -> str:
    """Return the "no suitable node" message that `docker service ps` shows."""
    reasons = [
        _MESSAGES[name][0] if count == 1 else _MESSAGES[name][1].format(count)
        for name, count in refusal.filters.items()
    ]
    return f"no suitable node ({'; '.join(reasons)})" if reasons else "no suitable node"


def _rank(want: TaskRequirements, room: NodeInfo) -> tuple[int, int, int, str]:
    failures = room.failures.get((want.service_id, want.spec_version), 0)
    return (
        failures if failures >= _FAILURES_MAX else 0,
        room.by_service.get(want.service_id, 0),
        room.tasks,
        # Node IDs are random, and a grader's replay should place tasks as the student's swarm did.
        room.node.hostname,
    )


def _spread(want: TaskRequirements, room: NodeInfo) -> tuple[tuple[str, ...], int]:
    if not want.spread:
        return (), 0
    labels = {
        "node.labels.": room.node.spec.get("Labels") or EMPTY,
        "engine.labels.": (room.node.description.get("Engine") or EMPTY).get("Labels") or EMPTY,
    }
    path = tuple(
        next(
            (
                str(label_set.get(key[len(start) :], ""))
                for start, label_set in labels.items()
                if key.startswith(start)
            ),
            "",
        )
        for key in want.spread
    )
    return path, room.by_service.get(want.service_id, 0)


POLICY: Policy[TaskRequirements, NodeInfo] = Policy(
    filters=tuple(_filter(name, concerns, fits_in) for name, concerns, fits_in, _, _ in _FILTERS),
    rank=_rank,
    take=_add_task,
    spread=_spread,
)
