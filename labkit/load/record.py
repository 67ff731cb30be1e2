"""The record of a load run: lost requests, answers, and each change of a replica.

All times are Unix seconds. A change has the time at which it was seen, which is up to one poll
after it happened.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Literal, NamedTuple

Stage = Literal["connect", "connect-timeout", "interrupted", "timeout", "not-http", "status"]
"""Where a request failed. In this order: its connection was refused, was never accepted, or broke;
the response did not end in time, was not HTTP, or was a server error or a refusal to write."""
Interval = tuple[float, float]
Orchestrator = Literal["kubernetes", "swarm", "compose"]
Scope = Literal["container", "replica", "node", "lasting"]
"""For how long files are kept: as long as their container (its own file system), as long as their
Pod (an emptyDir), while replicas stay on their node (a hostPath), or for good."""
_NOUNS = {"kubernetes": "Pod", "swarm": "task", "compose": "container"}


class Loss(NamedTuple):
    """A request that failed."""

    sent_at: float
    ended_at: float
    stage: Stage
    reason: str
    """The text for the user. Causes depend only on `stage`."""
    address: str = ""
    """The address to which the node forwarded it, or "" if there was none or it was not seen."""
    late_for: str = ""
    """For a late request, the name of the stopping replica to which it was sent directly."""
    status: int = 0
    """At the stage "status", the response's status."""
    is_reused: bool = False
    """Whether it went over a connection that an earlier request had opened."""

    @property
    def is_timeout(self) -> bool:
        """Whether its time ran out."""
        return self.stage in ("connect-timeout", "timeout")

    @property
    def is_unconnected(self) -> bool:
        """Whether it never had a connection."""
        return self.stage in ("connect", "connect-timeout")


class Replica(NamedTuple):
    """The state of a Pod, a task or a Compose container."""

    name: str
    """It is unique in a run: the Pod that replaces `db-0` under the same name is `db-0 #2`."""
    node: str = ""
    address: str = ""
    version: str = ""
    is_ready: bool = False
    """Whether the orchestrator wants it to get new requests."""
    is_stopping: bool = False
    is_gone: bool = False
    is_node_down: bool = False
    """Whether the lab has stopped its node, which the orchestrator learns only later."""
    crashes: int = 0
    """How often a container has exited while the replica was meant to run."""
    exit_code: int | None = None
    grace_s: float = 0.0
    port: int = 0
    """The port for late requests (see `sender.LateRequests`), or 0 if it gets none."""
    container: str = ""
    """The ID of the container that serves the requests."""
    is_backing_off: bool = False
    """Whether that container has exited once more, and the kubelet delays its restart."""
    mounts: Sequence[tuple[str, Scope]] = ()
    """The path of each volume to which that container can write."""
    cannot_start: bool = False
    """Whether one of its containers waits for something, such as an image that is not found."""

    @property
    def object_name(self) -> str:
        """The name by which the orchestrator knows it."""
        return self.name.partition(" #")[0]

    @property
    def has_volume(self) -> bool:
        """Whether it has storage that outlasts it."""
        return any(scope in ("node", "lasting") for _, scope in self.mounts)


class Change(NamedTuple):
    """A replica's new state."""

    at: float
    replica: Replica


@dataclass
class Step:
    """One thing that the client has done to the application, such as an `outage` or a `release`."""

    name: str
    workload: str
    started_at: float
    ended_at: float = math.inf
    """When its effects had ended too."""
    returned_at: float = math.inf
    """When the client began to give back the workload that it had taken away or frozen."""
    timeout_s: float = 0.0
    """For how long a request could wait meanwhile."""
    unhealthy: Sequence[str] = ()
    """The replicas that the orchestrator has killed meanwhile, because a probe failed."""


@dataclass
class LoadRecord:
    """Everything from which causes and verdicts are derived."""

    name: str = ""
    """The workload, such as `deployment/web`."""
    orchestrator: Orchestrator = "kubernetes"
    others: dict[str, LoadRecord] = field(default_factory=dict)
    """By name, the application's other workloads. Their records have replicas, but no requests."""
    losses: list[Loss] = field(default_factory=list)
    answers: dict[str, list[float]] = field(default_factory=dict)
    """By address, when answered requests were sent: in order, and up to four for each second."""
    histories: dict[str, list[Change]] = field(default_factory=dict)
    stalls: list[Interval] = field(default_factory=list)
    """When the machine kept labkit itself from sending or watching."""
    overloads: list[Interval] = field(default_factory=list)
    """When processes were waiting for a processor nearly all the time."""
    throttled: dict[str, list[Interval]] = field(default_factory=dict)
    """By replica, when its container was held at its CPU limit."""
    switched_off: list[Interval] = field(default_factory=list)
    """When the workload was scaled to zero or did not exist."""
    slow: list[Interval] = field(default_factory=list)
    """When requests took so long that a probe might have timed out."""
    data_files: Mapping[str, str] | None = None
    """The files of a replica that contained writes, each with the newest ID in it. None if they
    were not searched."""
    steps: list[Step] = field(default_factory=list)
    is_behind_gateway: bool = False
    sent_until: float = 0.0
    first_sample_at: float = 0.0
    changed_at: float = 0.0

    @property
    def has_addresses(self) -> bool:
        """Whether the sender could see to which replica a request went."""
        return bool(self.answers)

    @property
    def noun(self) -> str:
        """The orchestrator's word for a replica."""
        return _NOUNS[self.orchestrator]

    @property
    def workloads(self) -> dict[str, LoadRecord]:
        """This record and the others, by name."""
        return {self.name: self, **self.others}

    @property
    def is_store(self) -> bool:
        """Whether the workload is set up to keep data."""
        has_volume = any(history[0].replica.has_volume for history in self.histories.values())
        return has_volume or self.name.startswith("statefulset/")

    def add_sample(self, at: float, replicas: Iterable[Replica]) -> None:
        """Record the replicas that have changed, and those that are no longer listed."""
        self.first_sample_at = self.first_sample_at or at
        states = {replica.name: replica for replica in replicas}
        for replica in self.current():
            if replica.name not in states:
                states[replica.name] = replica._replace(
                    is_ready=False, is_stopping=True, is_gone=True, exit_code=_last_exit(replica)
                )
        for name, replica in states.items():
            history = self.histories.get(name)
            if history is None and replica.is_gone:
                continue
            if history is None or history[-1].replica != replica:
                self.histories.setdefault(name, []).append(Change(at, replica))
                self.changed_at = at

    def set_switched_off(self, at: float, *, is_off: bool) -> None:
        """Record whether the user wants no replica at all."""
        if is_off and not self.is_switched_off:
            self.switched_off.append((at, math.inf))
        elif self.is_switched_off and not is_off:
            self.switched_off[-1] = self.switched_off[-1][0], at

    @property
    def is_switched_off(self) -> bool:
        """Whether the user wanted no replica in the latest sample."""
        return bool(self.switched_off) and self.switched_off[-1][1] == math.inf

    def current(self) -> list[Replica]:
        """Return the replicas of the latest sample."""
        latest = [history[-1].replica for history in self.histories.values()]
        return [replica for replica in latest if not replica.is_gone]


def _last_exit(replica: Replica) -> int | None:
    return replica.exit_code if replica.is_stopping else None  # else it is an earlier crash's


def overlaps(intervals: Iterable[Interval], start: float, end: float) -> bool:
    """Return whether one of the intervals has a moment between `start` and `end`."""
    return any(first <= end and start <= last for first, last in intervals)
