"""Overlay encryption on a node: kernel IPsec where available, otherwise a user-space process."""

from __future__ import annotations

import asyncio
import base64
import contextlib
import json
import logging
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import partial
from ipaddress import IPv4Address
from typing import IO, TYPE_CHECKING, Any, NamedTuple, TypeVar

from labkit.base.errors import LabkitError, Unsupported
from labkit.base.linux.syscalls import pidfd_open
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.overlay import ipsec
from labkit.host.network.overlay.esp import drop_unencrypted, remove

if TYPE_CHECKING:
    from labkit.host.isolation.spec import HostNamespaces


T = TypeVar("T")

_LOG = logging.getLogger("labkit.agents")
_MODULE = "labkit.host.network.overlay.esp"

Keys = Mapping[int, Mapping[str, str]]
"""Base64-encoded keys by VNI and epoch."""
Hosts = Mapping[int, Collection[IPv4Address]]
"""The other nodes on each network, by VNI."""


class OverlayEncryptor:
    """The overlay encryption of one node. `ended` is called if its process dies unexpectedly."""

    def __init__(
        self, host: HostNamespaces | None, address: str, ended: Callable[[], object]
    ) -> None:
        self._host = host
        self._address = address
        self._ended = ended
        self._keys: Keys = {}
        self._hosts: Hosts = {}
        self._is_by_kernel: bool | None = None
        self._process: _Process | None = None
        self._watching: asyncio.Task[None] | None = None
        self._was_used = False
        """True if encryption has left any state on this host."""

    async def hold(self, keys: Keys, hosts: Hosts) -> None:
        """Set the keys and peers. Raises Unsupported if this machine cannot encrypt."""
        if self._host is None or not (keys or self._keys):
            return
        if self._is_by_kernel is None:
            self._is_by_kernel = await self._try_kernel_ipsec(set(keys))
        if self._is_by_kernel:
            await self._sync_kernel(keys, hosts)
        else:
            await self._sync_process(self._host.net, keys)
        self._keys, self._hosts = keys, hosts

    async def _try_kernel_ipsec(self, numbers: set[int]) -> bool:
        """Mark these VNIs for kernel IPsec; return False if a process must be used instead."""
        try:
            if not await self._in_namespace(ipsec.is_supported):
                return False
            await self._in_namespace(partial(ipsec.mark, numbers))
        except (LabkitError, OSError) as error:
            _LOG.warning("cannot use kernel IPsec for overlays: %s", error)
            return False
        return True

    async def _in_namespace(self, work: Callable[[], T]) -> T:
        assert self._host is not None
        return await asyncio.to_thread(NamespaceWorker.run_nowait, self._host.net, work)

    async def _sync_kernel(self, keys: Keys, hosts: Hosts) -> None:
        self._was_used = True
        if set(keys) != set(self._keys):
            await self._in_namespace(partial(ipsec.mark, set(keys)))
        if (keys, hosts) != (self._keys, self._hosts):
            plain = {
                vni: {int(epoch): base64.b64decode(key) for epoch, key in epochs.items()}
                for vni, epochs in keys.items()
            }
            await self._in_namespace(
                partial(ipsec.sync_encryption, IPv4Address(self._address), plain, hosts)
            )

    async def _sync_process(self, namespace: int, keys: Keys) -> None:
        if keys == self._keys and (self._process or not keys):
            return
        if set(keys) != set(self._keys):
            # First, so that these networks accept no plain frames while the process starts.
            await self._in_namespace(partial(drop_unencrypted, set(keys)))
        if not keys:
            await self._kill_process()
            return
        if self._process is None:
            self._process = await self._start(namespace, keys)
            self._watching = asyncio.create_task(self._watch(self._process), name="sealer")
        else:
            self._process.tell(keys)

    async def forget(self) -> None:
        """Remove all encryption state from this host."""
        if not self._was_used:
            return
        await self._kill_process()
        if self._is_by_kernel:
            await self._in_namespace(ipsec.remove)
        await self._in_namespace(remove)

    async def _start(self, namespace: int, keys: Keys) -> _Process:
        """Start the encryption process.

        Like a container it outlives labkitd, until the next labkitd replaces it or the host stops.
        """
        with self._anchor_pidfd() as host:
            process = await asyncio.to_thread(
                _spawn, (namespace, *([] if host is None else [host]))
            )
        self._was_used = True
        options = {"namespace": namespace, "address": self._address, "keys": keys, "host": host}
        process.tell(options)
        if await asyncio.to_thread(process.stdout.readline) != b"ready\n":
            _, stderr = await asyncio.to_thread(process.wait)
            raise Unsupported(
                f"overlays cannot be encrypted on this machine: {stderr.rpartition(chr(10))[2]}",
                hint="encryption needs /dev/net/tun; omit --opt encrypted to send "
                "traffic unencrypted",
            )
        return process

    @contextlib.contextmanager
    def _anchor_pidfd(self) -> Iterator[int | None]:
        """Yield a pidfd that signals this host's exit, or None if it cannot be opened."""
        assert self._host is not None
        try:
            pidfd = pidfd_open(self._host.anchor_pid)
        except OSError:
            yield None
            return
        try:
            yield pidfd
        finally:
            os.close(pidfd)

    async def _watch(self, process: _Process) -> None:
        has_ended, loop = asyncio.Event(), asyncio.get_running_loop()
        handle = pidfd_open(process.pid)
        loop.add_reader(handle, has_ended.set)
        try:
            await has_ended.wait()
        finally:
            loop.remove_reader(handle)
            os.close(handle)
        code, stderr = process.wait()
        _LOG.warning(
            "the encryption process exited with status %d, restarting it: %s", code, stderr[-300:]
        )
        self._process = None
        self._ended()

    async def close(self) -> None:
        """Stop watching the process, which keeps running for the containers."""
        if self._watching is not None:
            self._watching.cancel()
            await asyncio.gather(self._watching, return_exceptions=True)

    async def _kill_process(self) -> None:
        """Kill the process. Its device remains and drops all packets."""
        await self.close()
        process, self._process = self._process, None
        if process is not None:
            os.kill(process.pid, signal.SIGKILL)
            await asyncio.to_thread(process.wait)


class _Process(NamedTuple):
    """A child process that may outlive the daemon."""

    pid: int
    stdin: IO[bytes]
    stdout: IO[bytes]
    stderr: IO[bytes]

    def tell(self, what: Any) -> None:
        """Send a line of JSON. If the process has exited, its watcher handles that."""
        with contextlib.suppress(BrokenPipeError):
            self.stdin.write(json.dumps(what).encode() + b"\n")

    def wait(self) -> tuple[int, str]:
        """Wait for the process and return its exit code and stderr."""
        stderr = self.stderr.read().decode(errors="replace").strip()
        _, status = os.waitpid(self.pid, 0)
        for pipe in self[1:]:
            pipe.close()
        return os.waitstatus_to_exitcode(status), stderr


def _spawn(handles: Sequence[int]) -> _Process:
    pipe = subprocess.PIPE
    process = subprocess.Popen(
        [sys.executable, "-m", _MODULE], stdin=pipe, stdout=pipe, stderr=pipe, bufsize=0,
        pass_fds=handles, start_new_session=True,
    )  # fmt: skip
    process.returncode = 0  # suppress Popen's warning about a running child
    assert process.stdin is not None
    assert process.stdout is not None
    assert process.stderr is not None
    return _Process(process.pid, process.stdin, process.stdout, process.stderr)
