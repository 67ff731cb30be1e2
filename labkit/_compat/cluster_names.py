"""Released names of `labkit.cluster` that labkit itself no longer uses."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Any, Protocol, TypeAlias, TypeVar

from labkit.base.types import Json
from labkit.cluster.control import View
from labkit.cluster.control.executor import Logs, R, Request, SetVersion, Stream
from labkit.cluster.kube.kubelet.volume_files import token_audiences
from labkit.cluster.raft.encoding import encode_body, encode_numbered
from labkit.cluster.raft.types import Message
from labkit.cluster.store.keyspace import Keyspace
from labkit.cluster.swarm.objects import Assignment, TaskStatus
from labkit.cluster.swarm.overlay_config import OverlaySets


def mounts_token(pod: Json) -> bool:
    """Return whether a pod has a projected service account token."""
    return bool(token_audiences(pod))


def encode(number: int, message: Message) -> bytes:
    """Encode a transport frame: the sender's sequence number and the message."""
    return encode_numbered(number, encode_body(message))


def compact_history(self: Keyspace, revision: int, most: int = 1000) -> bool:
    """Compact up to `most` changes at or below a revision. Return False if more remain."""
    while self._history and self._history[0].revision <= revision:
        if len(self._history) <= self._history_least:
            break
        if most <= 0:
            return False
        self._drop_oldest()
        most -= 1
    return True


def overlays_of(view: View, node_id: str, now: float = 0.0) -> dict[str, Any]:
    """Return the overlay configuration of one node."""
    return OverlaySets(view).of(node_id, now)


W = TypeVar("W", contravariant=True)


class Executor(Protocol[W, R]):
    """The interface through which an orchestrator runs workloads on nodes."""

    def assign(self, node: str, version: SetVersion, workloads: Mapping[str, W]) -> None:
        """Set the full desired set of workloads of a node, by ID."""

    def provide(self, node: str, version: SetVersion, secrets: Mapping[str, bytes]) -> None:
        """Supply the secrets and configs, by ID, that this version of the set uses. Call before
        `assign`.
        """

    def reports(self, node: str) -> AsyncIterator[Mapping[str, R]]:
        """Yield status changes by workload ID, coalesced to the latest status of each."""

    async def open(self, node: str, workload: str, request: Logs | Request) -> Stream:
        """Open a log, exec, attach or port stream to a workload. Raises NotFound, Unavailable."""


TaskExecutor: TypeAlias = Executor[Assignment, TaskStatus]
