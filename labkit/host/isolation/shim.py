"""The engine's handle on a running container or exec: its shim, init process and cgroup."""

from __future__ import annotations

import asyncio
import contextlib
import os
import signal
import socket
import time
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure, Unavailable
from labkit.base.linux.syscalls import pidfd_send_signal
from labkit.base.network.stdio_connection import open_stdio_connection
from labkit.host.isolation.cgroups import Cgroup
from labkit.host.isolation.cgroups.limits import without_memory_warnings
from labkit.host.isolation.cgroups.processes import ProcessTable, process_rlimit, read_status
from labkit.host.isolation.memory_watcher import MemoryWatch, MemoryWatcher
from labkit.host.isolation.protocol import Connection, Message
from labkit.host.isolation.shim_pool import ReadyShim
from labkit.host.isolation.spec import ResourceLimits, Step, Streams
from labkit.host.isolation.start_errors import failure_from
from labkit.host.isolation.timeline import decode_steps, read_steps
from labkit.host.isolation.wirenumbers import Kind

if TYPE_CHECKING:
    from labkit.host.isolation.cgroups.stats import CgroupStats
from labkit.host.isolation.exit_status import SHIM_FILES, ExitStatus, read_exit

_SHIM_DIED = 128 + signal.SIGKILL


def _untranslated(lines: list[str]) -> tuple[list[str], list[str]]:
    return [], lines


_RELEASE_TIMEOUT_S = 60.0
"""The timeout for a release. It takes milliseconds, or seconds on a loaded, emulated machine."""
_QUIT_TIMEOUT_S = 5.0


class Shim:
    """The daemon's handle on a shim, which supervises one container or exec like a containerd shim.

    Runtime creates it. All methods must be called on the event loop that it was created on.
    """

    def __init__(self, directory: Path, group: Cgroup, *, is_exec: bool, tty: bool) -> None:
        self.directory = directory
        self.pid = 0
        self.init_pid = 0
        self.started_at_ns = 0
        self.tty = tty
        self.is_exec = is_exec
        self.is_held = False
        self.warnings: tuple[str, ...] = ()
        self.translate: Callable[[list[str]], tuple[list[str], list[str]]] = _untranslated
        """A function that turns the shim's cgroup reports into warnings for the user."""
        self.group = group
        self.started: asyncio.Future[Message] = asyncio.get_running_loop().create_future()
        """The shim's HELD, STARTED or FAILED event, which Runtime awaits."""
        self._exit: ExitStatus | None = None
        self._waiters: list[asyncio.Future[ExitStatus]] = []
        self._connection: Connection | None = None
        self._pidfd = -1
        self._shim_pidfd = -1
        self._shim_exited = asyncio.Event()
        self.also_clean: Callable[[], None] | None = None
        """An extra cleanup step that cleanup() runs in a thread, for other OCI runtimes
        (foreign/).
        """
        self._steps: tuple[Step, ...] | None = None
        self._network: int | None = -1
        """The pre-created network namespace's descriptor, or -1; None after take_network()."""
        self._releasing: asyncio.Future[None] | None = None
        self.first_client: tuple[Streams, socket.socket] | None = None
        """The daemon's end of the connection requested by IoSpec.client, until attach()
        returns it.
        """
        self.memory_watch: MemoryWatch | None = None
        """The container's watch, which its execs share; None if its cgroup limits memory."""
        self._memory_watcher: MemoryWatcher | None = None
        self.process_table: ProcessTable | None = None
        """The source of the container's process count; None if its cgroup counts them."""

    def __repr__(self) -> str:
        return f"<Shim {self.directory.name} pid={self.pid} init={self.init_pid}>"

    # Setup and teardown, used by Runtime ------------------------------------------------------

    def adopt(self, link: socket.socket) -> Connection:
        """Use `link` as the connection to the shim."""
        self._connection = Connection(link, self._handle_event, self._on_disconnect)
        return self._connection

    def adopt_shim(self, ready: ReadyShim) -> None:
        """Take ownership of a shim from the pool and watch for its exit."""
        self.adopt(ready.link)
        self.pid, self._shim_pidfd = ready.pid, ready.pidfd
        asyncio.get_running_loop().add_reader(self._shim_pidfd, self._close_shim_pidfd)

    def _close_shim_pidfd(self) -> None:
        if self._shim_pidfd < 0:
            return
        asyncio.get_running_loop().remove_reader(self._shim_pidfd)
        os.close(self._shim_pidfd)
        self._shim_pidfd = -1
        self._shim_exited.set()

    def adopt_process(self, message: Message) -> None:
        """Record the init process's PID and pidfd from a HELD or STARTED event or a HELLO reply."""
        self.init_pid = message.a
        self.group.leader = message.a if not self.is_exec else self.group.leader
        if message.fd >= 0:
            if self._pidfd >= 0:
                os.close(self._pidfd)
            self._pidfd = message.fd

    def watch_memory(self, watcher: MemoryWatcher, watch: MemoryWatch) -> None:
        """Count the process towards a limit that `watcher` enforces, until it exits."""
        if self._exit is None:
            self.memory_watch, self._memory_watcher = watch, watcher
            watch.roots.add(self.init_pid)
            watcher.watch(watch)

    def _stop_watching(self) -> None:
        watcher, self._memory_watcher = self._memory_watcher, None
        if watcher is not None and self.memory_watch is not None:
            self.memory_watch.roots.discard(self.init_pid)
            if not self.is_exec:
                watcher.forget(self.memory_watch)

    def _handle_event(self, message: Message) -> None:
        if message.kind in (Kind.HELD, Kind.STARTED):
            self.adopt_process(message)
            self.is_held = message.kind == Kind.HELD
            self._add_warnings(message.text)
            if message.kind == Kind.STARTED:
                self.started_at_ns = message.b
        elif message.kind == Kind.EXITED:
            self._record_exit(int(message.a), int(message.b))
            return
        elif message.kind == Kind.NETWORK:
            if self._network is None:
                os.close(message.fd)
            else:
                self._network = message.fd
            return
        if not self.started.done():
            self.started.set_result(message)
        elif message.fd >= 0 and message.fd != self._pidfd:
            os.close(message.fd)

    def take_network(self) -> int:
        """Return the pre-created network namespace's descriptor, or -1. The caller closes it.

        The container uses this namespace if it needs a new one and runs in the lab's user
        namespace.
        """
        if self._connection is not None:
            self._connection.read_available()
        namespace_fd, self._network = self._network, None
        return -1 if namespace_fd is None else namespace_fd

    def _add_warnings(self, text: bytes) -> None:
        """Add the shim's warnings, skipping those that it repeats after a hold."""
        if not text:
            return
        cgroup_warnings, other_warnings = self.translate(
            text.decode("utf-8", "replace").splitlines()
        )
        new_warnings = [
            warning
            for warning in (*cgroup_warnings, *other_warnings)
            if warning not in self.warnings
        ]
        self.warnings = (*self.warnings, *new_warnings)

    def _record_exit(self, code: int, finished_at_ns: int, error: str = "") -> None:
        if self._exit is not None:
            return
        # OOM kills are counted per cgroup, so they apply to an exec only if it died of SIGKILL.
        oom_killed = (not self.is_exec or code == _SHIM_DIED) and self.oom_kills() > 0
        is_watched = self.memory_watch is not None and self.memory_watch.kills > 0
        is_shared = oom_killed and not (is_watched or self.group.has_reached_memory_limit())
        self._exit = ExitStatus(code, finished_at_ns, oom_killed, error, is_shared)
        self._stop_watching()
        for waiter in self._waiters:
            if not waiter.done():
                waiter.set_result(self._exit)
        self._waiters.clear()
        # Acknowledge after the waiters have run, because the shim's teardown would use this CPU. An
        # exec's client requests the exit code next, so its shim tears down only on QUIT.
        if self._connection is not None and not self.is_exec:
            asyncio.get_running_loop().call_soon(self._connection.notify, Kind.ACKNOWLEDGE)

    def _on_disconnect(self) -> None:
        """Handle the shim's disconnection, which is normal if the exit status is already known."""
        if not self.started.done():
            self.started.set_exception(SystemFailure("the shim ended before the process ran"))
            self.started.exception()  # mark it as retrieved, in case there is no waiter
        if self._exit is not None:
            return
        recorded = read_exit(self.directory)
        if recorded is not None:
            self._record_exit(recorded.code, recorded.finished_at_ns)
            return
        # The shim's children die with it, and no parent remains to report the exit status.
        with contextlib.suppress(OSError):
            self.signal_now(signal.SIGKILL)
        self._record_exit(_SHIM_DIED, time.time_ns(), "shim died")

    # The engine's interface -------------------------------------------------------------------

    @property
    def steps(self) -> tuple[Step, ...]:
        """The timed steps of the process's start; complete once it is running."""
        if self._steps is None or not self._steps:
            steps = read_steps(self.directory / "timeline.bin")
            if self.is_held or not self.started_at_ns:
                return steps
            self._steps = steps
        return self._steps

    def lazy_steps(self) -> Callable[[], tuple[Step, ...]]:
        """Read the start timeline now and return a function that decodes it on demand."""
        try:
            return partial(decode_steps, (self.directory / "timeline.bin").read_bytes())
        except OSError:
            return tuple

    @property
    def has_exited(self) -> bool:
        return self._exit is not None

    def poll_exit(self) -> ExitStatus | None:
        """Return the exit status if the shim has sent it, even if the event loop has not read it
        yet.

        The shim sends it before closing a directly attached client, which may request it next.
        """
        if self._exit is None and self._connection is not None:
            self._connection.read_available()
        return self._exit

    async def wait(self) -> ExitStatus:
        """Wait for the init process to exit and return its status. Concurrent waiters are
        allowed.
        """
        if self._exit is not None:
            return self._exit
        waiter: asyncio.Future[ExitStatus] = asyncio.get_running_loop().create_future()
        self._waiters.append(waiter)
        try:
            return await waiter
        except asyncio.CancelledError:
            self._waiters = [pending for pending in self._waiters if pending is not waiter]
            raise

    def _require_connection(self) -> Connection:
        if self._connection is None or not self._connection.is_open:
            raise Unavailable("the container's shim is gone")
        return self._connection

    async def attach(
        self, *, stdin: bool, stdout: bool, stderr: bool
    ) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
        """Attach to the process; return a reader of Docker's frames (raw with a TTY) and a stdin
        writer.

        No output written after this method returns is lost. `writer.write_eof()` closes the
        process's stdin if it was opened with `stdin_once`.
        """
        streams = Streams.of(stdin=stdin, stdout=stdout, stderr=stderr)
        if self.first_client is not None and self.first_client[0] == streams:
            daemon_socket, self.first_client = self.first_client[1], None
            return await open_stdio_connection(sock=daemon_socket)
        daemon_socket, shim_socket = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
        with shim_socket:
            try:
                reply = await self._require_connection().request(
                    Kind.ATTACH, streams, fd=shim_socket.fileno()
                )
                if reply.status < 0:
                    raise Conflict(f"cannot attach: {os.strerror(-reply.status).lower()}")
                return await open_stdio_connection(sock=daemon_socket)
            except BaseException:
                daemon_socket.close()
                raise

    async def release(self) -> None:
        """Let a held process exec its program. Does nothing if it is already running.

        Raises StartFailure if the program cannot be executed. Everything is then cleaned up, and
        wait() returns 137, `never started`.
        """
        if self._releasing is None:
            self._releasing = asyncio.ensure_future(self._release())
        await asyncio.shield(self._releasing)

    async def _release(self) -> None:
        if self.started_at_ns:
            return  # already started; the shim may even have exited
        try:
            reply = await asyncio.wait_for(
                self._require_connection().request(Kind.RELEASE), _RELEASE_TIMEOUT_S
            )
        except TimeoutError:
            raise Unavailable(
                f"the container's shim (pid {self.pid}) timed out starting its process",
                hint="force-remove the container and start it again",
            ) from None
        except Unavailable:
            if read_exit(self.directory) is None:
                raise
            return
        if reply.status < 0:
            failure = failure_from(reply.status, reply.text, self.steps, is_exec=self.is_exec)
            self._record_exit(_SHIM_DIED, time.time_ns(), "never started")
            await self.cleanup()
            raise failure
        self.is_held = False
        self.started_at_ns = self.started_at_ns or reply.b
        self._add_warnings(reply.text)

    def signal_now(self, number: int) -> None:
        """Send a signal through the process's pidfd, which is safe against PID reuse."""
        if self._pidfd < 0:
            raise ProcessLookupError
        pidfd_send_signal(self._pidfd, number)

    async def signal(self, number: int) -> None:
        """Send a signal to the process. Raises Conflict if it has exited."""
        try:
            self.signal_now(number)
        except ProcessLookupError:
            raise Conflict("the process is not running") from None
        except OSError as error:
            raise InvalidParameter(f"invalid signal: {number}: {error.strerror}") from error

    async def resize(self, rows: int, columns: int) -> None:
        reply = await self._require_connection().request(Kind.RESIZE, rows, columns)
        if reply.status < 0:
            raise Conflict(f"cannot resize: {os.strerror(-reply.status).lower()}")

    async def close_stdin(self) -> None:
        """Close the process's stdin, regardless of attached clients."""
        await self._require_connection().request(Kind.CLOSE_STDIN)

    async def pause(self) -> None:
        await asyncio.to_thread(self.group.freeze)

    async def resume(self) -> None:
        await asyncio.to_thread(self.group.thaw)

    def pids(self) -> list[int]:
        """Return the host PIDs of all processes in the container's cgroup."""
        return self.group.pids()

    def stats(self) -> CgroupStats:
        stats = self.group.stats()
        if self.process_table is None:
            return stats
        roots = tuple(self.memory_watch.roots) if self.memory_watch else (self.init_pid,)
        pids = self.process_table.trees({self: roots})[self]
        threads = sum(read_status(pid).get("Threads", 0) for pid in pids)
        return replace(stats, pids_current=threads, pids_limit=process_rlimit(self.init_pid))

    def oom_kills(self) -> int:
        """Return how many of the container's processes were killed for lack of memory."""
        return self.group.oom_kills() if self.memory_watch is None else self.memory_watch.kills

    async def update(self, limits: ResourceLimits) -> list[str]:
        """Update the running container's limits; return a warning for each that cannot be
        enforced.
        """
        warnings = await asyncio.to_thread(self.group.update, limits)
        if self._memory_watcher is None or self.memory_watch is None:
            return warnings
        self.memory_watch.limit_bytes = limits.memory_bytes
        self.memory_watch.save()
        self._memory_watcher.watch(self.memory_watch)
        return without_memory_warnings(warnings)

    def detach(self) -> None:
        """Close all handles to the shim and leave it running, as on daemon shutdown."""
        self._stop_watching()
        if self._connection is not None:
            self._connection.close()
        if self.first_client is not None:
            self.first_client[1].close()
            self.first_client = None
        if self._shim_pidfd >= 0:
            self._close_shim_pidfd()
        if self._pidfd >= 0:
            os.close(self._pidfd)
            self._pidfd = -1
        if self._network is not None and self._network >= 0:
            os.close(self._network)
        self._network = None

    def duplicate_pidfd(self, stack: contextlib.ExitStack) -> int:
        """Return a duplicate of the process's pidfd, which `stack` closes."""
        if self._pidfd < 0:
            raise Conflict("container is not running")
        copy = os.dup(self._pidfd)
        stack.callback(os.close, copy)
        return copy

    async def discard(self) -> None:
        """Release the shim, descriptors and files of a process that has exited or never started."""
        if self._connection is not None:
            self._connection.notify(Kind.QUIT)
        await self.wait_unmounted()
        self._resolve_waiters()
        self._remove_files()

    def _resolve_waiters(self) -> None:
        if self.started.done() and not self.started.cancelled():
            self.started.exception()
        if self._exit is None:
            self._record_exit(_SHIM_DIED, time.time_ns(), "never started")

    def _remove_files(self) -> None:
        for name in SHIM_FILES:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self.directory / name)

    async def cleanup(self) -> None:
        """Remove a container's processes, cgroup, socket and mounts. exit.json is kept."""
        await self.clear()
        await self.wait_unmounted()
        self._remove_files()

    async def clear(self) -> None:
        """Remove only the processes and the cgroup. The caller removes the directory.

        The mounts are removed asynchronously; `wait_unmounted` waits for them. On the last unmount
        the kernel syncs the whole underlying file system (overlayfs, ovl_sync_fs), including other
        programs' data, which may take a second.
        """
        if self._exit is None:
            with contextlib.suppress(OSError):
                self.signal_now(signal.SIGKILL)
            if self._connection is not None and self._connection.is_open and not self.is_held:
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self.wait(), 5)
        if self._connection is not None:
            self._connection.notify(Kind.QUIT)
        if self._exit is None:  # the shim cannot report an exit status
            await self.wait_unmounted()
        if self.also_clean is not None:
            await asyncio.to_thread(self.also_clean)
        if not self.is_exec and not self.group.remove_nowait():
            await asyncio.to_thread(self.group.remove)
        self._resolve_waiters()

    async def wait_unmounted(self) -> None:
        """Wait until the shim has exited after QUIT, which removes its mounts.

        The container's root must not be mounted again before then.
        """
        try:
            if self._shim_pidfd >= 0:
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(self._shim_exited.wait(), _QUIT_TIMEOUT_S)
        finally:
            self.detach()
