"""The lab's load runs, and the lookup of their services in its swarms, cluster and engines."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from labkit.base.errors import (
    Conflict,
    NotFound,
    Unavailable,
    Unsupported,
)
from labkit.base.files.stored_file import replace_file
from labkit.base.types import JsonDict
from labkit.daemon.common.machine import DEFAULT_NODE
from labkit.load.compose_subject import ComposeSubject, find_project
from labkit.load.kube_subject import KubeSubject
from labkit.load.names import parse_name
from labkit.load.options import LoadOptions
from labkit.load.record import Replica
from labkit.load.results import LoadSummary, LoadTimeline
from labkit.load.run import LOADS_MAX, Load, start_load
from labkit.load.subject import LabNodes, LoadSubject
from labkit.load.swarm_subject import ServiceSubject

if TYPE_CHECKING:
    from labkit.daemon.controlplane.supervisor import ControlProcesses
    from labkit.daemon.nodes.fleet import Fleet
    from labkit.daemon.nodes.kubernetes import KubernetesManager
    from labkit.daemon.nodes.node import Node
    from labkit.daemon.swarm.agent.membership import Membership
    from labkit.host.engine.engine import Engine


class Clusters(Protocol):
    """The part of a lab that gives access to its swarms and its Kubernetes cluster."""

    controls: ControlProcesses
    membership: Membership

    @property
    def engine(self) -> Engine: ...
    @property
    def has_fleet(self) -> bool: ...
    async def fleet(self) -> Fleet: ...
    async def kubernetes(self) -> KubernetesManager: ...


class StoredLoad:
    """The results of a load run from before the lab last stopped."""

    def __init__(self, summary: LoadSummary, timeline: LoadTimeline) -> None:
        self._summary, self._timeline = summary, timeline
        self.id, self.ended_at = str(self._summary["id"]), float(self._summary["ended_at"])

    async def stop(self) -> None:
        """Do nothing: the run has ended."""

    def summary(self) -> LoadSummary:
        """Return the totals and latency percentiles."""
        return self._summary

    def timeline(self) -> LoadTimeline:
        """Return the summary with the timeline."""
        return self._timeline


class Loads:
    """The eight most recent load runs of a lab.

    With `file`, their results outlast the daemon, because a lesson's checks judge them.
    """

    def __init__(self, lab: Clusters, file: Path | None = None) -> None:
        self._lab = lab
        self._file = file
        self._loads: dict[str, Load | StoredLoad] = {}
        if file:
            with suppress(OSError, ValueError, KeyError, TypeError):  # they can be run again
                records = json.loads(file.read_bytes())
                stored = [StoredLoad(record["summary"], record["timeline"]) for record in records]
                self._loads = {load.id: load for load in stored}

    def every(self) -> list[Load | StoredLoad]:
        """Return the load runs in the order in which they started."""
        return list(self._loads.values())

    def get(self, identifier: str) -> Load | StoredLoad:
        """Return a load run by id. Raises NotFound."""
        try:
            return self._loads[identifier]
        except KeyError:
            raise NotFound(f"No such load: {identifier}") from None

    def live(self, identifier: str) -> Load:
        """Return a load run of this daemon. Raises NotFound and Conflict."""
        load = self.get(identifier)
        if isinstance(load, StoredLoad):
            raise Conflict(f"load {identifier} ended when the lab stopped", hint="run it again")
        return load

    async def start(self, body: JsonDict) -> Load:
        """Start sending requests to a service. Raises NotFound, Conflict and InvalidParameter."""
        load = await start_load(body, partial(_find, self._lab))
        self._loads[load.id] = load
        load.on_end(self._save)
        while len(self._loads) > LOADS_MAX:
            oldest = self._loads.pop(next(iter(self._loads)))
            await oldest.stop()
        return load

    async def close(self) -> None:
        """Stop every load run."""
        await asyncio.gather(*(load.stop() for load in self.every()))

    def _save(self) -> None:
        if self._file:
            ended = [load for load in self.every() if load.ended_at]
            records = [{"summary": load.summary(), "timeline": load.timeline()} for load in ended]
            with suppress(OSError):  # on a full disk, they last until the lab stops
                replace_file(self._file, json.dumps(records))


_Found = tuple[LoadSubject, LabNodes | None]


async def _find(lab: Clusters, options: LoadOptions) -> _Found:
    """Resolve a name such as `web` or `deployment/web`. Raises LabkitError.

    A name that several could have is looked up in the swarm, in the cluster, and then in Compose.
    """
    named, has_cluster = parse_name(options.service), "kube" in lab.controls.all
    nodes = (await lab.fleet()).nodes.all if lab.has_fleet else {}
    if named.kind == "compose":
        return await _find_in_compose(lab, nodes, options)
    swarm = _Swarm(lab, nodes)
    errors: list[NotFound] = []
    if named.may_be_swarm and swarm.managers():
        try:
            await swarm.ask("GET", f"/services/{named.name}")
            return ServiceSubject(swarm, named.name), swarm if swarm.origins() else None
        except NotFound as error:
            errors.append(error)
    if has_cluster:
        try:
            return await _find_in_cluster(await lab.kubernetes(), nodes, options)
        except NotFound as error:
            errors.append(error)
    if not named.kind:
        with suppress(NotFound):
            return await _find_in_compose(lab, nodes, options)
    if len(errors) > 1:
        message = f"the swarm has no service {named.name}, and in the cluster: {errors[1].message}"
        raise NotFound(message, hint="docker service ls, or kubectl get all -A")
    if errors:
        raise errors[0]
    if named.may_be_swarm:
        raise NotFound(
            f"there is no service {named.name}: no swarm and no cluster is up in this lab, and no "
            "Compose project runs it",
            hint=f"docker swarm init, or labkit kube start; for another cluster, svc/{named.name}",
        )
    raise NotFound(
        f"there is no {options.service}: no Kubernetes cluster is up in this lab",
        hint="labkit kube start",
    )


async def _find_in_cluster(
    cluster: KubernetesManager, nodes: Mapping[str, Node], options: LoadOptions
) -> _Found:
    subject = KubeSubject(_Namespaces(cluster), options.namespace)
    await subject.resolve(parse_name(options.service), options.request.path, options.host)
    kube_nodes = _KubeNodes([row["name"] for row in (await cluster.status())["nodes"]], nodes)
    if not kube_nodes.origins():
        raise Unsupported("cannot send requests: every node of the cluster is hollow or down")
    return subject, kube_nodes


async def _find_in_compose(
    lab: Clusters, nodes: Mapping[str, Node], options: LoadOptions
) -> _Found:
    name, node = parse_name(options.service).name, nodes.get(options.node)
    if node is not None and node.host is not None and node.namespaces is not None:
        host = _ComposeHost(options.node, node.host.engine, node.namespaces.net, nodes)
    else:
        host = _ComposeHost(DEFAULT_NODE, lab.engine, lab.membership.namespace, nodes)
    project = await find_project(host, name, options.project)
    if not host.origins():
        raise Unsupported(
            "cannot send requests: the node is down, or the lab runs without containers"
        )
    return ComposeSubject(host, project, name, host.node, "127.0.0.1"), host


def _down(nodes: Mapping[str, Node]) -> set[str]:
    return {name for name, node in nodes.items() if node.status != "running"}


def _engines(nodes: Mapping[str, Node]) -> list[Engine]:
    return [node.host.engine for node in nodes.values() if node.host is not None]


def _throttled_periods(engines: Iterable[Engine], replica: Replica) -> int:
    for engine in engines:
        container = engine.table.by_id.get(replica.container)
        if container and container.shim and (container.host.nano_cpus or container.host.cpu_quota):
            return container.shim.stats().throttled_periods
    return 0


class _Namespaces:
    """The lab's cluster in the form that KubeSubject reads."""

    def __init__(self, cluster: KubernetesManager) -> None:
        self._cluster = cluster

    async def objects(self, resource: str, namespace: str) -> list[JsonDict]:
        objects = await self._cluster.objects(resource)
        return [obj for obj in objects if namespace in ("", obj["metadata"].get("namespace"))]


class _ComposeHost:
    """The machine on which a Compose project runs, and from which its requests are sent."""

    def __init__(
        self, node: str, engine: Engine, namespace: int | None, nodes: Mapping[str, Node]
    ) -> None:
        self.node, self._engine, self._namespace, self._nodes = node, engine, namespace, nodes

    async def inspect_all(self, label: str) -> list[JsonDict]:
        containers, details = self._engine.containers, []
        for row in await containers.list(all=True, filters={"label": [label]}):
            with suppress(NotFound):
                details.append(await containers.inspect(row["Id"]))
        return details

    def origins(self) -> dict[str, int]:
        if self._namespace is None or self.node in self.down():
            return {}
        return {self.node: self._namespace}

    def down(self) -> set[str]:
        return _down(self._nodes)

    def throttled_periods(self, replica: Replica) -> int:
        return _throttled_periods([self._engine], replica)


class _KubeNodes:
    """The cluster's nodes. Requests start there, because cluster IPs work nowhere else."""

    def __init__(self, names: list[str], nodes: Mapping[str, Node]) -> None:
        self._names, self._nodes = names, nodes

    def origins(self) -> dict[str, int]:
        origins = {}
        for name in self._names:
            node = self._nodes.get(name)
            if node is not None and node.status == "running" and node.namespaces is not None:
                origins[name] = node.namespaces.net
        return origins

    def down(self) -> set[str]:
        return _down(self._nodes)

    def throttled_periods(self, replica: Replica) -> int:
        return _throttled_periods(_engines(self._nodes), replica)


class _Swarm:
    """The swarm of the lab's first manager, through whichever of its nodes still run."""

    def __init__(self, lab: Clusters, nodes: Mapping[str, Node]) -> None:
        self._lab, self._nodes = lab, nodes
        clusters = [member.cluster for member in self._running().values() if member.manages]
        self._cluster = clusters[0] if clusters else None

    def _running(self) -> dict[str, Membership]:
        members = {DEFAULT_NODE: self._lab.membership}
        for name, node in self._nodes.items():
            if node.status == "running" and node.membership is not None:
                members[name] = node.membership
        return members

    def _members(self) -> dict[str, Membership]:
        return {
            name: item for name, item in self._running().items() if item.cluster == self._cluster
        }

    def managers(self) -> dict[str, Membership]:
        return {name: member for name, member in self._members().items() if member.manages}

    async def ask(self, method: str, path: str) -> Any:
        for manager in self.managers().values():
            return await manager.ask(method, path)
        raise Unavailable("no manager of the swarm is running", hint="labkit swarm status")

    def origins(self) -> dict[str, int]:
        members = self.managers() | self._members()
        return {
            name: item.namespace for name, item in members.items() if item.namespace is not None
        }

    def down(self) -> set[str]:
        return _down(self._nodes)

    def throttled_periods(self, replica: Replica) -> int:
        return _throttled_periods([self._lab.engine, *_engines(self._nodes)], replica)
