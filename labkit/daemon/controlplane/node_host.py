"""The control process's handle on a node: its network namespace and its exit."""

from __future__ import annotations

import asyncio
import contextlib
import os
import socket
from typing import Self

from labkit.base.errors import Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import pidfd_open
from labkit.daemon.controlplane.pidfd import wait_for_exit
from labkit.host.isolation.anchor import find_anchor, should_be_running
from labkit.host.network.namespaces import NamespaceWorker

_GRACE_S = 1.0
"""An anchor that is killed alone is restarted; the node is still running."""
_PAUSE_S = 0.005


class NodeHost:
    """The namespaces of a running node. The caller must close it."""

    def __init__(self, paths: LabPaths, node: str) -> None:
        """Open the node's network namespace. Raises Unavailable if the node is not running."""
        self.node = node
        self._paths = paths
        anchor = self._find()
        if anchor is None:
            raise Unavailable(f"node {node} does not run", hint=f"labkit nodes start {node}")
        self._pid, self.net = anchor
        self._inode = os.fstat(self.net).st_ino

    def _find(self) -> tuple[int, int] | None:
        host = find_anchor(self._paths, self.node)
        if host is None:
            return None
        for descriptor in (host.mnt, host.user):
            if descriptor is not None:
                os.close(descriptor)
        return host.anchor_pid, host.net

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the namespace descriptor."""
        if self.net >= 0:
            os.close(self.net)
            self.net = -1

    def socket(self, family: int = socket.AF_INET, kind: int = socket.SOCK_STREAM) -> socket.socket:
        """Create a socket in the node's network namespace. Raises OSError."""
        if self.net < 0:
            raise OSError(f"node {self.node} does not run")
        return NamespaceWorker.run_nowait(self.net, lambda: socket.socket(family, kind))

    async def ended(self) -> None:
        """Wait until the node is stopped or killed."""
        while True:
            with contextlib.suppress(ProcessLookupError):  # it has already exited
                handle = pidfd_open(self._pid)
                try:
                    await wait_for_exit(handle)
                finally:
                    os.close(handle)
            if not await self._is_anchor_restarted():
                return

    async def _is_anchor_restarted(self) -> bool:
        loop = asyncio.get_running_loop()
        deadline = loop.time() + _GRACE_S
        while loop.time() < deadline and should_be_running(self._paths, self.node):
            anchor = self._find()
            if anchor is not None:
                pid, net = anchor
                # Another network namespace means that the node itself was restarted.
                same = os.fstat(net).st_ino == self._inode
                os.close(net)
                self._pid = pid
                return same
            await asyncio.sleep(_PAUSE_S)
        return False
