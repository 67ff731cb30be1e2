"""The disturbances of a workload, as far as the orchestrators have them in common."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing
from typing import Any, NamedTuple

from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client import Client, LabClient
from labkit.client.targets.disturbances.journal import DisturbanceJournal
from labkit.client.targets.disturbances.versions import Version
from labkit.load.record import Replica

BLOCKED_S = 60.0
"""How long nothing may change before a workload counts as not recovering."""
RESTORE_S = 120.0
MIGRATION_S = 600.0
_POWER_CUT_S = 5.0


class NotApplicable(Exception):
    """The reason why a disturbance cannot be tried on this workload."""


class Plan(NamedTuple):
    """One disturbance, ready to begin."""

    action: str
    perform: Callable[[], str | None]
    """Makes the change. It returns why it could not finish, if the workload prevented that."""
    victim: str = ""
    unhealthy: Callable[[], list[str]] = list
    """Returns afterwards which replicas the orchestrator has killed because a probe failed."""
    check: Callable[[], str] = str
    """Returns afterwards why the change has not lasted, or ""."""


class Release(NamedTuple):
    """The steps that bring an application to a version."""

    migrations: list[Plan]
    changed: list[str]
    """The names of the objects that `perform` changes."""
    perform: Callable[[], None]
    check: Callable[[], str] = str


def require_images(version: Version, orchestrator: str) -> None:
    """Raise InvalidParameter if a version has manifests."""
    if version.objects:
        raise InvalidParameter(
            f"cannot release {version.label}: those are manifests, and this is {orchestrator}",
            hint="name two images, as in --release shop:1,shop:2",
        )


def field_of(value: Any, field: Sequence[str]) -> Any:
    """Return the value at a path of keys, or None."""
    for key in field:
        value = (value or {}).get(key)
    return value


def node_engine(lab: LabClient, node: str) -> Client:
    """Return a client of a lab node's engine. Any other name is the lab host's."""
    sockets = {row["name"]: row["docker_socket"] for row in lab.json("GET", "/v1/nodes")}
    return Client(
        lab.selection, f"unix://{sockets[node]}" if node in sockets else None, timeout_s=BLOCKED_S
    )


class Workload(ABC):
    """One part of an application. The `plan_` methods take its ready replicas."""

    def __init__(self, cluster: str, lab: LabClient | None, sender: str, paths: LabPaths) -> None:
        """`lab` is None for a cluster outside the lab. The requests start on the node `sender`."""
        self.journal = DisturbanceJournal(cluster, paths)
        self._lab, self._sender = lab, sender

    @abstractmethod
    def plan_crash(self, replicas: Sequence[Replica]) -> Plan: ...

    @abstractmethod
    def plan_delete(self, replicas: Sequence[Replica]) -> Plan: ...

    @abstractmethod
    def plan_scale(self, replicas: Sequence[Replica]) -> Plan: ...

    @abstractmethod
    def plan_node(self, replicas: Sequence[Replica], store_nodes: Collection[str]) -> Plan: ...

    @abstractmethod
    def plan_drain(self, replicas: Sequence[Replica]) -> Plan: ...

    @abstractmethod
    def plan_rollout(self, replicas: Sequence[Replica]) -> Plan: ...

    @abstractmethod
    def plan_stop(self, replicas: Sequence[Replica]) -> Callable[[], None]:
        """Return the function that stops every replica until `restore`."""

    @abstractmethod
    def plan_replace(self, replicas: Sequence[Replica]) -> Callable[[], object]:
        """Return the function that gives every replica a new process, as quickly as is safe."""

    @abstractmethod
    def plan_release(self, version: Version, workloads: Mapping[str, Sequence[Replica]]) -> Release:
        """Return the steps for the whole application. Raises LabkitError."""

    @abstractmethod
    def tolerance_s(self, replicas: Sequence[Replica]) -> float:
        """Return for how long its probes may fail before the orchestrator acts, or 0 if never."""

    @abstractmethod
    def probe_kills(self) -> Counter[str]:
        """Return how often a failed probe has had each replica killed, as far as that is known."""

    def plan_freeze(self, replicas: Sequence[Replica]) -> Callable[[], None]:
        """Return the function that pauses every replica's container until `restore`."""
        engines = [(replica, self.engine_of(replica)) for replica in replicas]
        if not all(engine for _, engine in engines):
            raise NotApplicable("labkit can freeze a container only in the lab")

        def freeze() -> None:
            for replica, engine in engines:
                assert engine is not None
                what = f"the paused container of {replica.object_name}"
                self.journal.add("paused", what, node=replica.node, id=replica.container)
                with closing(engine):
                    engine.request("POST", f"/containers/{replica.container}/pause")

        return freeze

    def _unpause(self, entry: JsonDict) -> None:
        """Resume a container, unless it is gone, or runs since its node has restarted."""
        engine = self.engine_of(Replica("", entry["node"]))
        assert engine is not None
        with closing(engine):
            response = engine.request("GET", f"/containers/{entry['id']}/json", check=False)
            if response.status != 404 and response.json()["State"]["Paused"]:
                engine.request("POST", f"/containers/{entry['id']}/unpause")

    def engine_of(self, replica: Replica) -> Client | None:
        """Return a new client of the engine that runs a replica, if labkit can reach that."""
        return node_engine(self._lab, replica.node) if self._lab else None

    def restore(self, keep: int = 0) -> None:
        """Undo the changes after the first `keep`, unless overwritten since. Raises Conflict."""

        def undo(entry: JsonDict) -> None:
            (self._unpause if entry["kind"] == "paused" else self._undo_entry)(entry)

        self.journal.restore(undo, keep)

    @abstractmethod
    def close(self) -> None:
        """Close the connection to the orchestrator."""

    @abstractmethod
    def _undo_entry(self, entry: JsonDict) -> None: ...


class ClusterWorkload(Workload):
    """A workload whose replicas are spread over the nodes of a cluster or a swarm."""

    def plan_crash(self, replicas: Sequence[Replica]) -> Plan:
        lab = self._require_lab("kill a container")
        victim = min(replicas, key=lambda replica: replica.crashes)  # the shortest back-off

        def kill() -> None:
            with closing(node_engine(lab, victim.node)) as engine:
                engine.request("POST", f"/containers/{victim.container}/kill")

        return Plan(f"kill the container of {victim.object_name}", kill, victim.name)

    def plan_scale(self, replicas: Sequence[Replica]) -> Plan:
        count = len(replicas)
        if count < 2:
            raise NotApplicable("there is only one replica")
        return Plan(f"scale from {count} to {count - 1}", lambda: self._scale(count - 1))

    def plan_node(self, replicas: Sequence[Replica], store_nodes: Collection[str]) -> Plan:
        """Plan a node's failure. One of the `store_nodes` returns soon: its store cannot move."""
        lab = self._require_lab("cut a node's power")
        node = self._busiest_node(replicas, {self._sender: "sends the requests"} | self._vital())

        def kill() -> None:
            self.journal.add("node", f"the power of {node}", node=node)
            lab.json("POST", "/v1/chaos", {"action": "kill", "nodes": [node]})
            if node in store_nodes:
                time.sleep(_POWER_CUT_S)
                self.restore()

        duration = f" for {_POWER_CUT_S:g} s" if node in store_nodes else ""
        return Plan(f"cut the power of {node}{duration}", kill)

    def _undo_entry(self, entry: JsonDict) -> None:
        if entry["kind"] != "node":
            self._undo(entry)
            return
        lab = self._require_lab("start a node")
        for node in lab.json("GET", "/v1/nodes"):
            if (node["name"], node["status"]) == (entry["node"], "dead"):
                lab.json("POST", "/v1/chaos", {"action": "restart", "nodes": [node["name"]]})
                wait_until(lambda: self._is_node_ready(entry["node"]), RESTORE_S, every_s=0.3)

    @abstractmethod
    def _undo(self, entry: JsonDict) -> None: ...

    @abstractmethod
    def _scale(self, count: int) -> None: ...

    @abstractmethod
    def _is_node_ready(self, name: str) -> bool: ...

    @abstractmethod
    def _vital(self) -> dict[str, str]:
        """Return the nodes that must not fail, each with the reason."""

    def _require_lab(self, operation: str) -> LabClient:
        if self._lab is None:
            raise NotApplicable(f"labkit can {operation} only in the lab")
        return self._lab

    def _busiest_node(self, replicas: Sequence[Replica], spared: Mapping[str, str]) -> str:
        counts = Counter(replica.node for replica in replicas)
        for node in sorted(counts, key=lambda name: (-counts[name], name)):
            if node not in spared:
                return node
        reasons = [f"{node}, which {spared[node]}" for node in sorted(counts)]
        raise NotApplicable(f"the replicas run only on {', and '.join(reasons)}")
