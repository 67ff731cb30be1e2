"""Supervision of a lab's control processes by labkitd.

A control process outlives labkitd, like a container, and the next labkitd finds it through its lock
file. One that exits or is killed is restarted, up to five times a minute.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import json
import logging
import os
import shutil
import time
from typing import IO, TYPE_CHECKING, Any

from labkit.base.errors import (
    Conflict,
    LabkitError,
    NotFound,
    SystemFailure,
    Unavailable,
    Unsupported,
)
from labkit.base.lab.changes import CHANGES
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import pidfd_open
from labkit.base.packages.uml_installation import OTHER_MACHINE
from labkit.base.source_identity import lab_identity
from labkit.base.tasks import TaskFailure, supervise
from labkit.base.types import JsonDict
from labkit.daemon.controlplane.client import ask
from labkit.daemon.controlplane.context import PULSE_S
from labkit.daemon.controlplane.directory import ClusterDirectory
from labkit.daemon.controlplane.pidfd import wait_for_exit
from labkit.daemon.controlplane.spawn import (
    START_S,
    PreloadedProcess,
    await_end,
    end_process,
    read_startup_result,
    reap,
    shares_user_namespace,
    spawn,
    spawn_warm,
)

if TYPE_CHECKING:
    import aiohttp


_LOG = logging.getLogger("labkit.control")

_RETRY_DELAY_S = 0.1
_MAX_RESTARTS = 5
_RESTART_WINDOW_S = 60.0
"""A process that crashes more often than this is not restarted again."""


class ControlProcess:
    """One cluster's control process, restarted as needed until it is stopped or detached."""

    def __init__(self, folder: ClusterDirectory, settled: asyncio.Event) -> None:
        """Create the handle; `settled` is set once the node agents are running."""
        self.folder = folder
        self._settled = settled
        self.name = folder.name
        self.pid = 0
        """The process ID; 0 while none runs."""
        self.failure = ""
        """The reason why the process is down; empty otherwise."""
        self.failing_tasks: list[TaskFailure] = []
        """The supervised tasks that the process reports as failing."""
        self._pidfd = -1
        self._tasks: list[asyncio.Task[None]] = []
        self._starts: list[float] = []
        self._sessions: dict[str, aiohttp.ClientSession] = {}

    @property
    def options(self) -> JsonDict:
        """The cluster's start options. Raises Conflict if they cannot be read."""
        options: JsonDict = self.folder.record()["options"]
        return options

    # -- requests --------------------------------------------------

    async def ask(self, manager: str, method: str, path: str, body: Any = None) -> Any:
        """Send a request to a manager and return its JSON. Raises its error, or Unavailable."""
        return await ask(self.session(manager), self.name, method, path, body)

    def session(self, manager: str) -> aiohttp.ClientSession:
        """Return the HTTP session for a manager's socket, for streams and upgrades."""
        import aiohttp

        session = self._sessions.get(manager)
        if session is None or session.closed:
            connector = aiohttp.UnixConnector(str(self.folder.socket(manager)), limit=0)
            session = aiohttp.ClientSession("http://manager", connector=connector)
            self._sessions[manager] = session
        return session

    # -- lifecycle --------------------------------------------------

    async def start(self, warm: PreloadedProcess | None = None) -> None:
        """Adopt the process of an earlier labkitd or start one, and wait until it is ready.

        A process that runs other code is replaced, so both ends of the control socket always speak
        the same protocol. Raises its startup error.
        """
        _require_pidfd()
        await asyncio.to_thread(self.folder.prepare)
        holder = await asyncio.to_thread(self.folder.holder)
        if holder is not None and (
            holder.version != await asyncio.to_thread(lab_identity)
            or not shares_user_namespace(holder.pid)
        ):
            _LOG.info("%s: process %d is of another lab, or runs other code", self.name, holder.pid)
            await asyncio.to_thread(end_process, self.folder)
            holder = None
        if warm is not None:
            self._watch(warm.pid)
            with contextlib.suppress(OSError), warm.begin:
                warm.begin.write(b"\n")
            await self._wait_ready(warm.said)
        elif holder is not None:
            self._watch(holder.pid)
            _LOG.info("%s: found its control process %d", self.name, holder.pid)
        else:
            pid, status_pipe = await asyncio.to_thread(spawn, self.folder)
            self._watch(pid)
            await self._wait_ready(status_pipe)
        self.failure = ""
        self.persist()

    def persist(self) -> None:
        """Restart the process from now on whenever it exits."""
        if not self._tasks:
            self._tasks = [
                supervise(f"{self.name} process watch", self._restart_loop),
                supervise(f"{self.name} heartbeat", self._heartbeat_loop),
            ]

    def _watch(self, pid: int) -> None:
        with contextlib.suppress(ProcessLookupError):
            self._pidfd = pidfd_open(pid)
        self.pid = pid

    async def _wait_ready(self, status_pipe: IO[bytes]) -> None:
        """Wait for the startup result: null, or the reason for failure."""
        with status_pipe:
            text = await asyncio.to_thread(read_startup_result, status_pipe)
        if text is None:
            await asyncio.to_thread(end_process, self.folder)
            self._release_process()
            raise SystemFailure(
                f"{self.name} was not ready within {START_S:.0f} s", hint=f"see {self.folder.log}"
            )
        error = json.loads(text) if text else ["its control process died", f"see {self.folder.log}"]
        if error is not None:
            await self._wait_for_exit()
            raise Unavailable(f"cannot start {self.name}: {error[0]}", hint=error[1])

    async def _heartbeat_loop(self) -> None:
        """Send heartbeats to the process, which marks nodes down only while they arrive."""
        await self._settled.wait()
        while True:
            with contextlib.suppress(OSError):
                reader, writer = await asyncio.open_unix_connection(self.folder.presence)
                try:
                    while not reader.at_eof():
                        writer.write(b".")
                        await writer.drain()
                        await self._receive_reports(reader)
                finally:
                    self.failing_tasks = []
                    writer.close()
            await asyncio.sleep(_RETRY_DELAY_S)

    async def _receive_reports(self, reader: asyncio.StreamReader) -> None:
        """Read the reports of changes and failing tasks until the next heartbeat is due."""
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(PULSE_S):
                while line := await reader.readline():
                    self.failing_tasks = [TaskFailure(*fields) for fields in json.loads(line)]
                    CHANGES.notify()

    async def _restart_loop(self) -> None:
        while True:
            await self._wait_for_exit()
            if not self.folder.home.is_dir():  # a restart would create an empty one
                self.failure = f"{self.folder.home} was removed or moved"
                _LOG.error("%s stays down: %s", self.name, self.failure)
                return
            now = time.monotonic()
            self._starts = [at for at in self._starts if now - at < _RESTART_WINDOW_S]
            if len(self._starts) >= _MAX_RESTARTS:
                self.failure = f"its control process ended {_MAX_RESTARTS} times within a minute"
                _LOG.error("%s stays down: %s", self.name, self.failure)
                return
            await asyncio.sleep(_RETRY_DELAY_S * len(self._starts))
            self._starts.append(now)
            _LOG.warning("%s: the control process exited, restarting it", self.name)
            try:
                await self.start()
            except LabkitError as error:
                self.failure = error.message
                _LOG.error("%s: %s", self.name, error)

    async def _wait_for_exit(self) -> None:
        """Wait until the process has exited."""
        if self._pidfd >= 0:
            await wait_for_exit(self._pidfd)
        self._release_process()

    def _release_process(self) -> None:
        if self._pidfd >= 0:
            os.close(self._pidfd)
            self._pidfd = -1
        pid, self.pid = self.pid, 0
        if pid:
            reap(pid)

    async def detach(self) -> None:
        """Stop supervising the process and leave it running."""
        tasks, self._tasks = self._tasks, []
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        for session in self._sessions.values():
            await session.close()
        self._sessions.clear()
        self._release_process()

    async def stop(self) -> None:
        """Stop the process. Raises SystemFailure if it does not exit."""
        pid = self.pid
        await self.detach()
        await asyncio.to_thread(end_process, self.folder)
        if pid:
            reap(pid)


class ControlProcesses:
    """All control processes of a lab, by the names of their clusters."""

    def __init__(self, paths: LabPaths) -> None:
        self._paths = paths
        self._lock = asyncio.Lock()
        self._settled = asyncio.Event()
        self._warm: dict[str, PreloadedProcess] = {}
        self.all: dict[str, ControlProcess] = {}

    async def open(self) -> None:
        """Adopt or start the lab's control processes. Log and record those that fail."""
        for name in await asyncio.to_thread(ClusterDirectory.known, self._paths):
            control = self.all[name] = ControlProcess(
                ClusterDirectory(self._paths, name), self._settled
            )
            try:
                await control.start()
            except LabkitError as error:
                control.failure = error.message
                _LOG.error("%s", error)
                control.persist()  # it may succeed once its nodes are up

    def settle(self) -> None:
        """Signal that the nodes and their agents are back up, so missed heartbeats count."""
        self._settled.set()

    def get(self, name: str) -> ControlProcess:
        """Return a cluster's control process. Raises NotFound."""
        if name not in self.all:
            raise NotFound(f"this lab has no {name} cluster")
        return self.all[name]

    async def warm_up(self, name: str, serve: str) -> None:
        """Preload the control process for a cluster that is about to start."""
        async with self._lock:
            if name not in self.all and name not in self._warm:
                folder = ClusterDirectory(self._paths, name)
                await asyncio.to_thread(folder.prepare)
                self._warm[name] = await asyncio.to_thread(spawn_warm, folder, serve)

    async def start(self, name: str, serve: str, options: JsonDict | None = None) -> ControlProcess:
        """Create a cluster or resume a stopped one.

        Its process imports `serve` ("package.module:function") and awaits `serve(context)`. Raises
        Conflict if the cluster exists, or the startup error; previously stored state is then kept.
        """
        async with self._lock:
            if name in self.all:
                raise Conflict(f"this lab has a {name} cluster already")
            folder = ClusterDirectory(self._paths, name)
            is_new = name in self._warm or not folder.home.exists()
            await asyncio.to_thread(folder.prepare)
            await asyncio.to_thread(folder.remember, serve, options or {})
            control = self.all[name] = ControlProcess(folder, self._settled)
            try:
                await control.start(self._warm.pop(name, None))
            except BaseException:
                await (self._remove(name) if is_new else self.end(name))
                raise
            return control

    async def end(self, name: str) -> None:
        """Stop a cluster's process and keep its state for the next `start`."""
        control = self.all.pop(name)
        await control.stop()
        await asyncio.to_thread(control.folder.forget)

    async def remove(self, name: str) -> None:
        """Stop a cluster and delete all its state."""
        async with self._lock:
            await self._remove(name)

    async def _remove(self, name: str) -> None:
        control = self.all.pop(name, None)
        if control is not None:
            await control.stop()
            for folder in (control.folder.home, control.folder.run):
                await asyncio.to_thread(shutil.rmtree, folder, ignore_errors=True)

    def warnings(self) -> list[str]:
        """Return a line for each cluster that is down and for each of their failing tasks."""
        controls = self.all.values()
        down = [
            f"{control.name}: {control.failure} (if a file is damaged, run `labkit repair`)"
            for control in controls
            if control.failure
        ]
        return down + [
            f"{control.name}: {failure} (see {control.folder.log})"
            for control in controls
            for failure in control.failing_tasks
        ]

    async def cool_down(self, name: str) -> None:
        """Stop a preloaded process that was not needed."""
        async with self._lock:
            warm = self._warm.pop(name, None)
            if warm is not None:
                warm.begin.close()
                await asyncio.to_thread(await_end, warm)
                await asyncio.to_thread(shutil.rmtree, self._paths.home / name, ignore_errors=True)

    async def stop(self) -> None:
        """Stop all control processes; the next `open` starts them again."""
        await asyncio.gather(*(control.stop() for control in self.all.values()))
        self.all.clear()

    async def close(self) -> None:
        """Detach from all control processes and leave them running."""
        for name in list(self._warm):
            await self.cool_down(name)
        for control in self.all.values():
            await control.detach()


def _require_pidfd() -> None:
    """Raise Unsupported on a kernel such as gVisor, which could not report the process's end."""
    try:
        os.close(pidfd_open(os.getpid()))
    except OSError as error:
        if error.errno != errno.ENOSYS:
            raise
        raise Unsupported(
            "cannot start a cluster: this kernel lacks pidfd_open(2)", hint=OTHER_MACHINE
        ) from error
