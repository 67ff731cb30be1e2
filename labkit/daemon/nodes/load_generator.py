"""The lab's load runs, and the lookup of their services in its swarms and its cluster."""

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
from labkit.load.names import parse_name
from labkit.load.record import Replica
from labkit.load.run import LOADS_MAX, LabNodes, Load, start_load
from labkit.load.subject import DeploymentSubject, LoadSubject, ServiceSubject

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

    def __init__(self, record: JsonDict) -> None:
        self._summary, self._timeline = dict(record["summary"]), dict(record["timeline"])
        self.id, self.ended_at = str(self._summary["id"]), float(self._summary["ended_at"])

    async def stop(self) -> None:
        """Do nothing: the run has ended."""

    def summary(self) -> JsonDict:
        """Return the totals and latency percentiles."""
        return self._summary

    def timeline(self) -> JsonDict:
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
                stored = map(StoredLoad, json.loads(file.read_bytes()))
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
        load = await start_load(
            body, partial(find_subject, self._lab), partial(_find_nodes, self._lab)
        )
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


async def find_subject(lab: Clusters, word: str, space: str) -> LoadSubject:
    """Resolve `web`, `service/web` or `deployment/web` to a load subject. Raises LabkitError.

    A name that both could have is looked up in the swarm first, and then in the cluster.
    """
    named, has_cluster = parse_name(word), "kube" in lab.controls.all
    swarm = _Swarm(lab, await _all_nodes(lab))
    has_swarm = named.may_be_swarm and bool(swarm.managers())
    if has_swarm:
        try:
            await swarm.ask("GET", f"/services/{named.name}")
            return ServiceSubject(swarm, named.name)
        except NotFound:
            if not has_cluster:
                raise
    if not has_cluster and named.may_be_swarm:
        raise NotFound(
            f"there is no service {named.name}: no swarm and no cluster is up in this lab",
            hint=f"docker swarm init, or labkit kube start; for another cluster, svc/{named.name}",
        )
    if not has_cluster:
        raise NotFound(
            f"there is no {word}: no Kubernetes cluster is up in this lab", hint="labkit kube start"
        )
    subject = DeploymentSubject(await lab.kubernetes(), space, named.name, None)
    try:
        await subject.resolve(named)
    except NotFound as error:
        if has_swarm:
            message = f"the swarm has no service {named.name}, and in the cluster: {error.message}"
            raise NotFound(message, hint="docker service ls, or kubectl get all -A") from None
        raise
    return subject


async def _all_nodes(lab: Clusters) -> Mapping[str, Node]:
    return (await lab.fleet()).nodes.all if lab.has_fleet else {}


async def _find_nodes(lab: Clusters, subject: LoadSubject) -> LabNodes | None:
    if isinstance(subject, ServiceSubject):
        swarm = _Swarm(lab, await _all_nodes(lab))
        return swarm if swarm.origins() else None
    status = await (await lab.kubernetes()).status()
    nodes = _KubeNodes([row["name"] for row in status["nodes"]], await _all_nodes(lab))
    if not nodes.origins():
        raise Unsupported("no node of the cluster has a network: hollow pods cannot serve requests")
    return nodes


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

    namespace: int | None = None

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
