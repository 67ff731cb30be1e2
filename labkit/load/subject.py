"""What a load run watches: the workload that gets the requests, and the rest of its application.

`kube_subject`, `swarm_subject` and `compose_subject` read that from each orchestrator's API.
"""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from types import MappingProxyType
from typing import Literal, NamedTuple, Protocol

from labkit.load.exchange import Target
from labkit.load.record import Orchestrator, Replica

JobState = Literal["running", "complete", "failed"]


class Observation(NamedTuple):
    """A workload's rollout phase, and the state of each of its replicas."""

    phase: str = ""
    """The orchestrator's status of an update in progress, or "" if there is none."""
    states: Sequence[Replica] = ()
    desired: int = 0
    uid: str = ""
    generation: int = 0
    """A number that changes with the workload's specification."""
    is_switched_off: bool = False
    """Whether it is scaled to zero or was removed."""

    @property
    def replicas(self) -> Counter[str]:
        """The number of ready replicas, by version."""
        return Counter(replica.version for replica in self.states if replica.is_ready)


class LoadSubject(Protocol):
    """An application, which is a namespace, a stack or a Compose project, and its way in."""

    name: str
    """The workload that receives the requests."""
    orchestrator: Orchestrator
    route: str
    """The HTTPRoute or Ingress through which the requests go, or ""."""
    jobs: Mapping[str, JobState] = MappingProxyType({})
    """The application's Jobs at the latest `observe`."""
    moved_port: int = 0
    """The port that the engine has chosen for the requests since `target`, or 0."""

    async def target(self, port: int) -> Target:
        """Return the address for requests; `port` 0 is the first. Raises LabkitError."""

    async def observe(self) -> Mapping[str, Observation]:
        """Return each workload's state. Raises LabkitError if the orchestrator does not respond."""


class LabNodes(Protocol):
    """The true state of the lab's nodes, which the orchestrator may not know yet."""

    def origins(self) -> dict[str, int]:
        """Return the network namespace of each running node that can send the requests."""

    def down(self) -> Collection[str]:
        """Return the names of the nodes that do not run."""

    def throttled_periods(self, replica: Replica) -> int:
        """Return how often a replica's container has used up its CPU limit, or 0 if unknown."""


class Versions:
    """Short names for versions: the image, plus a number if only other settings changed."""

    def __init__(self) -> None:
        self._names: dict[str, str] = {}

    def name(self, image: str, spec: object) -> str:
        key = spec if isinstance(spec, str) else json.dumps(spec, sort_keys=True)
        if key not in self._names:
            image = image.partition("@")[0].removeprefix("docker.io/library/")
            count = sum(existing.partition(" #")[0] == image for existing in self._names.values())
            self._names[key] = f"{image} #{count + 1}" if count else image
        return self._names[key]
