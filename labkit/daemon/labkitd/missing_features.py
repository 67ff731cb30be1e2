"""A lab without containers or nftables: whether its work needed them, and their late arrival.

Debian's User-Mode Linux gains nftables when `make lab` has built its modules.
"""

from __future__ import annotations

import asyncio
import logging
import re
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.dockerapi.firewall_routes import needs_firewall
from labkit.base.packages import uml_modules
from labkit.base.packages.uml_installation import lacks_modules
from labkit.base.tasks import supervise
from labkit.daemon.uml.kernel_selection import inside

if TYPE_CHECKING:
    from collections.abc import Callable

    from aiohttp.typedefs import Handler

    from labkit.host.engine.engine import Engine

_LOG = logging.getLogger("labkit.daemon")
_POLL_S = 2.0
_REPORTS_FIREWALL = ("/v1/status", "/v1/doctor")
_STARTS_PROCESS = re.compile(r"/(containers/create|boxes|programs)\Z")


class MissingFeatures:
    """The requests that met a missing feature. `on_firewall` is called when nftables arrives."""

    def __init__(self, engine: Engine, on_firewall: Callable[[], None]) -> None:
        self._engine = engine
        self._on_firewall = on_firewall
        self._lock = asyncio.Lock()
        self.were_needed = False
        self._awaits_modules = self.lacks_any and inside() is not None
        self._watcher: asyncio.Task[None] | None = None

    @property
    def lacks_any(self) -> bool:
        """Whether the lab has no containers, or no nftables."""
        return self._engine.plumbing is None or bool(self._engine.plumbing.rules_error)

    def attach(self, app: web.Application) -> None:
        """Follow the requests of `app`, and hold those back that a running build will serve.

        Loading the modules takes half a minute on a busy machine, which is longer than many
        clients wait. So only a request whose result depends on them waits for that.
        """

        @web.middleware
        async def follow(request: web.Request, handler: Handler) -> web.StreamResponse:
            if needs_firewall(request.method, request.path):
                await self._wait_for_build()
                await asyncio.shield(self._use_modules())
                self.were_needed = True
            elif request.path in _REPORTS_FIREWALL:
                await asyncio.shield(self._use_modules())
            elif self._engine.plumbing is None and request.method == "POST":
                self.were_needed |= bool(_STARTS_PROCESS.search(request.path))
            return await handler(request)

        if self.lacks_any:
            app.middlewares.append(follow)
        if self._awaits_modules and self._watcher is None:
            self._watcher = supervise("watch for the kernel's modules", self._watch)

    def close(self) -> None:
        if self._watcher is not None:
            self._watcher.cancel()

    async def _wait_for_build(self) -> None:
        while self._awaits_modules and uml_modules.build_percent() is not None:  # noqa: ASYNC110
            await asyncio.sleep(_POLL_S)

    async def _watch(self) -> None:
        while self._awaits_modules:
            await asyncio.sleep(_POLL_S)
            await self._use_modules()

    async def _use_modules(self) -> None:
        async with self._lock:
            if not self._awaits_modules or lacks_modules():
                return
            self._awaits_modules = False
            plumbing = self._engine.plumbing
            if plumbing is not None and await plumbing.retry_rules():
                await self._engine.way_out.reconnect()
                _LOG.info("the kernel has gained nftables")
                self._on_firewall()
