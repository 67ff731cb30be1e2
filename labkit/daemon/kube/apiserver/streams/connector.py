"""The interfaces through which the API server opens streams to pods."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol

from labkit.cluster.control.executor import Logs, Request, Stream


class PodStream(Stream, Protocol):
    """A bidirectional stream to a container. `write(b"")` closes its input."""

    @property
    def exit_code(self) -> int | None:
        """The process's exit code once `read` has returned None, or None without a process."""

    async def resize(self, rows: int, columns: int) -> None:
        """Resize the process's terminal."""


class PodConnector(Protocol):
    """A connector that opens streams to pods."""

    async def open(self, pod: Mapping[str, Any], request: Logs | Request) -> PodStream:
        """Open a log, exec, attach or port stream to a pod. Raises NotFound and Unavailable."""
