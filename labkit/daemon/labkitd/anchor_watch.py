"""A watchdog that restarts the lab host's anchor process if it is killed.

The daemon keeps the host's namespaces open, so their contents survive the anchor. Only the pid
through which `%%host` and boxes enter them is lost.
"""

from __future__ import annotations

import asyncio
import logging
import os
import time
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import pidfd_open
from labkit.host.isolation.outbound import open_exit_pipe

if TYPE_CHECKING:
    from labkit.host.isolation.spec import HostNamespaces


_LOG = logging.getLogger("labkit.daemon")
_MAX_RESTARTS = 5
_RESTART_WINDOW_S = 60.0
"""The window for `_MAX_RESTARTS`. More frequent kills are taken to be deliberate."""


class AnchorWatch:
    """A watchdog for the anchor process, active on the running event loop until `close`."""

    def __init__(self, paths: LabPaths, node: str, host: HostNamespaces) -> None:
        self._paths, self._node, self._host = paths, node, host
        self._loop = asyncio.get_running_loop()
        self._pidfd = -1
        self._restarts: list[float] = []
        self._restarting: asyncio.Task[None] | None = None
        self._closed = False
        self._exit_pipe = open_exit_pipe(paths, node)
        self._watch()

    def _watch(self) -> None:
        try:
            self._pidfd = pidfd_open(self._host.anchor_pid)
        except OSError:
            self._on_exit()
            return
        self._loop.add_reader(self._pidfd, self._on_exit)

    def _close_pidfd(self) -> None:
        if self._pidfd >= 0:
            self._loop.remove_reader(self._pidfd)
            os.close(self._pidfd)
            self._pidfd = -1

    def _on_exit(self) -> None:
        self._close_pidfd()
        if not self._closed:
            self._restarting = self._loop.create_task(self._restart())

    async def _restart(self) -> None:
        from labkit.host.isolation.anchor import restart_anchor

        now = time.monotonic()
        self._restarts = [at for at in self._restarts if now - at < _RESTART_WINDOW_S]
        if len(self._restarts) >= _MAX_RESTARTS:
            _LOG.error(
                "the lab host's anchor was killed %d times within a minute and will not be "
                "restarted: run `labkit down`, then `labkit up`",
                _MAX_RESTARTS,
            )
            return
        self._restarts.append(now)
        _LOG.warning("the lab host's anchor (process %d) was killed", self._host.anchor_pid)
        try:
            await asyncio.to_thread(restart_anchor, self._paths, self._node, self._host)
        except (LabkitError, OSError) as error:
            _LOG.error(
                "cannot restart the lab host's anchor: %s; containers keep running, but "
                "`%%%%host` and boxes need `labkit down` and `labkit up`",
                error,
            )
            return
        _LOG.warning("the anchor was restarted as process %d", self._host.anchor_pid)
        if not self._closed:
            self._watch()

    async def close(self) -> None:
        """Stop watching. The anchor keeps running."""
        self._closed = True
        self._close_pidfd()
        if self._restarting is not None:
            await asyncio.gather(self._restarting, return_exceptions=True)
        os.close(self._exit_pipe)
