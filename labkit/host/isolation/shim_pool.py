"""A pool of pre-started shims: the daemon's side of native/nursery.h.

One small process per lab host, the nursery, forks shims on request, and one or two are idle at any
time. Each has a socket to the daemon and becomes a container's shim when it receives a spec. Idle
shims exit when the daemon closes that socket or exits.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import select
import signal
import socket
import struct
from collections import deque
from collections.abc import Sequence
from dataclasses import dataclass

from labkit.base.errors import SystemFailure
from labkit.host.isolation.cgroups import CgroupDriver
from labkit.host.isolation.native import SealedExecutable, spawn
from labkit.host.isolation.spec import HostNamespaces

# struct lk_nursery_setup, lk_nursery_request and lk_nursery_reply.
_SETUP = struct.Struct("=IIII")
_REQUEST = struct.Struct("=I")
_REPLY = struct.Struct("=ii")
_PROTOCOL = 1
_CONTAINER = 1
# A shim overwrites the nursery's argv in place, so it must fit `shim` and a 12-character ID.
_ARGUMENTS = ("labkit-shim", "nursery", "--waits--")


_REFILL_S = 0.005
"""The delay before the pool is refilled. A new shim creates a network namespace and cgroups, which
on two CPUs would slow down the container that is starting (about 3 ms).
"""


class _NurseryEnded(SystemFailure):
    """The nursery process was killed before it replied."""


@dataclass(frozen=True, slots=True)
class ReadyShim:
    """An idle shim that waits for a spec on `link`. The caller owns both descriptors."""

    link: socket.socket
    pid: int
    pidfd: int

    def send_spec(self, fds: Sequence[int]) -> None:
        """Send the spec and the descriptors it refers to. Raises OSError if the shim has exited."""
        socket.send_fds(self.link, [b"s"], list(fds))

    def close(self) -> None:
        self.link.close()
        os.close(self.pidfd)


def _has_exited(pidfd: int, wait_ms: int) -> bool:
    """Return whether a process has exited.

    Uses poll(2), because the descriptor may be too high for select(2).
    """
    poll = select.poll()
    poll.register(pidfd, select.POLLIN)
    return bool(poll.poll(wait_ms))


class Nursery:
    """A pool of pre-started shims, started by the first `take` and bound to that event loop."""

    def __init__(
        self, program: SealedExecutable, host: HostNamespaces | None, cgroups: CgroupDriver
    ) -> None:
        self._program = program
        self._host = host
        self._cgroups = cgroups
        self._link: socket.socket | None = None
        self._pid = 0
        self._loop: asyncio.AbstractEventLoop | None = None
        self._ready: dict[bool, deque[ReadyShim]] = {True: deque(), False: deque()}
        # Requests in reply order: whether each is for a container shim, and its waiter.
        self._pending: deque[tuple[bool, asyncio.Future[ReadyShim] | None]] = deque()
        self._kinds_in_use: set[bool] = set()
        self._timer: asyncio.TimerHandle | None = None

    @property
    def pids(self) -> list[int]:
        """The PIDs of the nursery and its idle shims, which belong to no container."""
        idle_pids = [shim.pid for shims in self._ready.values() for shim in shims]
        return [self._pid, *idle_pids] if self._pid else []

    async def take(self, *, container: bool) -> ReadyShim:
        """Return an idle shim.

        If `container` is true, it has a network namespace and cgroups prepared. Raises
        SystemFailure if no shim can be started.
        """
        self._kinds_in_use.add(container)
        while self._ready[container]:
            shim = self._ready[container].popleft()
            if not _has_exited(shim.pidfd, 0):
                return shim
            shim.close()
        last_error: SystemFailure = _NurseryEnded("cannot start a shim")
        for _ in range(3):
            waiter: asyncio.Future[ReadyShim] = asyncio.get_running_loop().create_future()
            self._request_shim(container, waiter)
            try:
                return await waiter
            except _NurseryEnded as error:  # the nursery is stateless, so retry with a new one
                last_error = error
        raise last_error

    def warm(self) -> None:
        """Keep one idle shim of each kind from now on."""
        self._kinds_in_use.update((True, False))
        self._refill()

    def refill(self) -> None:
        """Schedule a refill of the pool with one shim of each kind used so far."""
        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(_REFILL_S, self._refill)

    def _refill(self) -> None:
        self._timer = None
        for container in self._kinds_in_use:
            is_requested = any(
                kind is container and waiter is None for kind, waiter in self._pending
            )
            if not self._ready[container] and not is_requested:
                with contextlib.suppress(SystemFailure):
                    self._request_shim(container, None)

    def _request_shim(self, container: bool, waiter: asyncio.Future[ReadyShim] | None) -> None:
        for _ in range(2):
            link = self._link or self._start()
            try:
                link.send(_REQUEST.pack(_CONTAINER if container else 0))
            except OSError:
                self._on_nursery_exit()
            else:
                self._pending.append((container, waiter))
                return
        raise SystemFailure("cannot start a shim: the nursery process exits immediately")

    def _start(self) -> socket.socket:
        self._loop = asyncio.get_running_loop()
        parent_socket, child_socket = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        with child_socket, contextlib.ExitStack() as stack:
            stack.callback(parent_socket.close)
            host_fds = [] if self._host is None else [self._host.mnt, self._host.net]
            bases = self._cgroups.open_bases(stack)
            self._pid = spawn(self._program, _ARGUMENTS, [child_socket.fileno()])
            unified = 1 if self._cgroups.version == 2 else 0
            setup = _SETUP.pack(_PROTOCOL, 1 if host_fds else 0, len(bases), unified)
            socket.send_fds(parent_socket, [setup], [*host_fds, *bases])
            parent_socket.setblocking(False)
            link = parent_socket.dup()
        link.setblocking(False)
        self._link = link
        self._loop.add_reader(link.fileno(), self._read_replies)
        return link

    def _read_replies(self) -> None:
        while self._link is not None:
            try:
                data, fds, _, _ = socket.recv_fds(self._link, _REPLY.size, 2)
            except BlockingIOError:
                return
            except OSError:
                data, fds = b"", []
            if len(data) != _REPLY.size or not self._pending:
                self._on_nursery_exit()
                return
            container, waiter = self._pending.popleft()
            status, pid = _REPLY.unpack(data)
            if status < 0 or len(fds) != 2:
                if waiter is not None and not waiter.done():
                    waiter.set_exception(
                        SystemFailure(f"cannot start a shim: {os.strerror(-status)}")
                    )
                continue
            shim = ReadyShim(socket.socket(fileno=fds[0]), pid, fds[1])
            if waiter is not None and not waiter.done():
                waiter.set_result(shim)
            else:
                self._ready[container].append(shim)

    def _on_nursery_exit(self) -> None:
        """Clean up after the nursery process. Its idle shims remain usable."""
        if self._link is not None and self._loop is not None:
            if not self._loop.is_closed():
                self._loop.remove_reader(self._link.fileno())
            self._link.close()
        self._link = None
        if self._pid:
            with contextlib.suppress(OSError):
                os.kill(self._pid, signal.SIGKILL)
            with contextlib.suppress(ChildProcessError):
                os.waitpid(self._pid, 0)
            self._pid = 0
        pending, self._pending = self._pending, deque()
        for _, waiter in pending:
            if waiter is not None and not waiter.done():
                waiter.set_exception(_NurseryEnded("cannot start a shim: the nursery has ended"))

    def close(self) -> None:
        """Stop the nursery and its idle shims, and wait until they have exited."""
        if self._timer is not None:
            self._timer.cancel()
        self._on_nursery_exit()
        for idle_shims in self._ready.values():
            while idle_shims:
                shim = idle_shims.popleft()
                shim.link.close()
                _has_exited(shim.pidfd, 1000)
                os.close(shim.pidfd)
