"""The disturbances of a workload, as far as the orchestrators have them in common."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import closing
from typing import Any, NamedTuple

from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.base.types import JsonDict
from labkit.client import Client, LabClient
from labkit.client.targets.disturbances.journal import DisturbanceJournal
from labkit.load.record import Replica

BLOCKED_S = 60.0
"""How long nothing may change before a workload counts as not recovering."""
RESTORE_S = 120.0
_POWER_CUT_S = 5.0


class NotApplicable(Exception):
    """The reason why a disturbance cannot be tried on this workload."""


class Plan(NamedTuple):
    """One disturbance, ready to begin."""

    action: str
    perform: Callable[[], str | None]
    """Makes the change. It returns why it could not finish, if the workload prevented that."""
    victim: str = ""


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

    def engine_of(self, replica: Replica) -> Client | None:
        """Return a new client of the engine that runs a replica, if labkit can reach that."""
        return node_engine(self._lab, replica.node) if self._lab else None

    def restore(self) -> None:
        """Undo the journal's changes, unless they were overwritten since. Raises Conflict."""
        self.journal.restore(self._undo_entry)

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
