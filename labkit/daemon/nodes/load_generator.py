"""The lab's load runs, and the lookup of their services in its swarms and its cluster."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from labkit.base.errors import InvalidParameter, LabkitError, NotFound, Unsupported
from labkit.base.stored_file import replace_file
from labkit.base.types import JsonDict
from labkit.load.run import LOADS_MAX, Load, start_load
from labkit.load.subject import DeploymentSubject, LoadSubject, ServiceSubject

if TYPE_CHECKING:
    from labkit.daemon.controlplane.supervisor import ControlProcesses
    from labkit.daemon.nodes.fleet import Fleet
    from labkit.daemon.nodes.kubernetes import KubernetesManager
    from labkit.daemon.swarm.agent.membership import Membership

__all__ = ["Clusters", "Loads", "find_subject"]


class Clusters(Protocol):
    """The part of a lab that gives access to its swarms and its Kubernetes cluster."""

    controls: ControlProcesses
    membership: Membership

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

    async def start(self, body: JsonDict) -> Load:
        """Start sending requests to a service. Raises NotFound, Conflict and InvalidParameter."""
        load = await start_load(body, partial(find_subject, self._lab))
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
    """Resolve `service/web` (Swarm) or `deployment/web` (Kubernetes) to a load subject.

    A bare name is looked up in both. Raises NotFound.
    """
    kind, slash, name = word.rpartition("/")
    if slash and kind not in ("service", "deployment", "deploy", "deployments"):
        raise InvalidParameter(f"cannot send requests to a {kind}", hint="try deployment/web")
    if not name:
        raise InvalidParameter("no service was given to send requests to", hint="%lab load web")
    problem: LabkitError = NotFound(
        f"there is no service {name}: no swarm and no cluster is up in this lab",
        hint="docker swarm init, or labkit kube start",
    )
    if not kind.startswith("deploy"):
        try:
            for member in await _managers(lab):
                await member.ask("GET", f"/services/{name}")
                return ServiceSubject(member, name)
        except NotFound as error:
            problem = error
        if slash:
            raise problem
    if "kube" not in lab.controls.all:
        raise problem
    cluster = await lab.kubernetes()
    subject = DeploymentSubject(cluster, space, name, await _kube_node(lab, cluster))
    await subject.sample()
    return subject


async def _managers(lab: Clusters) -> Sequence[Membership]:
    members = [lab.membership]
    if lab.has_fleet:
        nodes = (await lab.fleet()).nodes.all.values()
        members += [node.membership for node in nodes if node.membership is not None]
    return [member for member in members if member.manages]


async def _kube_node(lab: Clusters, cluster: KubernetesManager) -> int | None:
    """Return the network namespace of a running node: cluster IPs work only on nodes."""
    nodes = (await lab.fleet()).nodes.all
    for row in (await cluster.status())["nodes"]:
        node = nodes.get(row["name"] if isinstance(row, dict) else row)
        if node is not None and node.namespaces is not None:
            return node.namespaces.net
    raise Unsupported("no node of the cluster has a network: hollow pods cannot serve requests")
