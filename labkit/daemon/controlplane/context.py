"""The services that the control process provides to the cluster it runs."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict
from labkit.base.lab.changes import CHANGES
from labkit.base.lab.paths import LabPaths
from labkit.base.tasks import TaskFailure, failing_tasks, supervise
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.directory import ClusterDirectory

if TYPE_CHECKING:
    from aiohttp import web


_SHUTDOWN_TIMEOUT_S = 0.5
PULSE_S = 0.4
"""The interval of labkitd's heartbeat."""
_LATE_S = 3 * PULSE_S
_BETWEEN_REPORTS_S = 0.02
_FAILURES_MAX = 20
"""The number of failing tasks that labkitd is sent, for `labkit status`."""


async def _report_changes(writer: asyncio.StreamWriter) -> None:
    """Send labkitd a line after each change in this process. It lists the failing tasks."""
    seen = -1
    with contextlib.suppress(ConnectionError):
        while True:
            seen = await CHANGES.wait(seen)
            writer.write(json.dumps(failing_tasks()[:_FAILURES_MAX]).encode() + b"\n")
            await writer.drain()
            await asyncio.sleep(_BETWEEN_REPORTS_S)


class Context:
    """The argument of `serve(context)`, which sets up a cluster, calls `ready` and runs forever.

    `serve` is cancelled to stop the cluster; sockets opened here are closed afterwards.
    """

    def __init__(
        self, folder: ClusterDirectory, options: JsonDict, ready: Callable[[], None]
    ) -> None:
        self.name = folder.name
        self.options = options
        """The options passed to `ControlProcesses.start`."""
        self._folder = folder
        self._ready = ready
        self._sites: dict[str, web.AppRunner] = {}
        self._connections = 0
        self._away_since = time.monotonic()
        self._here_since = self._heard_at = self._away_since

    @property
    def paths(self) -> LabPaths:
        """The lab's directories."""
        return self._folder.paths

    @property
    def home(self) -> Path:
        """The cluster's state directory."""
        return self._folder.home

    @property
    def run(self) -> Path:
        """The cluster's socket directory."""
        return self._folder.run

    def ready(self) -> None:
        """Signal to labkitd that the cluster is ready."""
        self._ready()

    # -- labkitd --------------------------------------------------

    async def listen(self, manager: str, app: web.Application) -> None:
        """Serve an API to labkitd on the socket of one manager. Raises Conflict, SystemFailure."""
        from aiohttp import web

        from labkit.daemon.common.sockets import listen_unix
        from labkit.daemon.http.routing import make_runner

        if manager in self._sites:
            raise Conflict(f"manager {manager} of {self.name} is served already")
        runner = make_runner(app, farewell_s=_SHUTDOWN_TIMEOUT_S)
        self._sites[manager] = runner
        await runner.setup()
        await web.SockSite(runner, listen_unix(self._folder.socket(manager))).start()

    async def unlisten(self, manager: str) -> None:
        """Close a manager's socket."""
        runner = self._sites.pop(manager, None)
        if runner is not None:
            with contextlib.suppress(OSError):
                self._folder.socket(manager).unlink()
            await runner.cleanup()

    def away_s(self) -> float:
        """Return how long labkitd has been disconnected, or 0 while it is connected.

        Agents run in labkitd, so missed node heartbeats mean nothing during that time.
        """
        return 0.0 if self._connections else time.monotonic() - self._away_since

    def here_s(self) -> float:
        """Return how long labkitd has been responsive, or 0 while it is disconnected or stalled.

        A node's heartbeat may be older than this only because labkitd, or this process, was
        stalled.
        """
        now = time.monotonic()
        is_quick = self._connections and now - self._heard_at < _LATE_S
        return now - self._here_since if is_quick else 0.0

    async def open(self) -> None:
        """Listen for labkitd's heartbeat connection."""
        path = self._folder.presence
        with contextlib.suppress(FileNotFoundError):
            path.unlink()
        self._presence = await asyncio.start_unix_server(self._handle_heartbeats, path)
        path.chmod(0o600)

    async def _handle_heartbeats(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter
    ) -> None:
        if not self._connections:
            self._here_since = self._heard_at = time.monotonic()
        self._connections += 1
        last_failures: list[TaskFailure] = []
        reporter = supervise("report changes to labkitd", lambda: _report_changes(writer))
        try:
            while await reader.read(100):
                now = time.monotonic()
                if now - self._heard_at >= _LATE_S:
                    self._here_since = now
                self._heard_at = now
                if (failures := failing_tasks()[:_FAILURES_MAX]) != last_failures:
                    last_failures = failures
                    CHANGES.notify()
        except (ConnectionError, asyncio.CancelledError):
            pass  # Python 3.11's streams log a cancelled handler as an error
        finally:
            reporter.cancel()
            self._connections -= 1
            self._away_since = time.monotonic()
            writer.close()

    async def close(self) -> None:
        """Close every socket."""
        self._presence.close()
        for manager in list(self._sites):
            await self.unlisten(manager)
