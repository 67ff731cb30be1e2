"""The connections of a load run. Most requests get a new one, and some reuse one that is open."""

from __future__ import annotations

import asyncio
import socket
import time
from collections import deque

from labkit.load.backends import BackendTracker
from labkit.load.exchange import Exchange, Target, open_socket
from labkit.load.request import Request

_IDLE_MAX = 4
_LIFETIME_S = 5.0
"""A server that finishes its connections on SIGTERM must see them end within its grace period."""
_CROSSING_S = 0.25
"""A server may close an idle connection at any time, even while a request is on its way. Browsers
then send it again. If the connection ends later than this, the server had begun to work on it."""


class Connections:
    """A sender of requests. With `keeps_open`, it reuses its connections as a browser does."""

    def __init__(self, tracker: BackendTracker | None = None, *, keeps_open: bool = False) -> None:
        self._tracker, self._keeps_open = tracker, keeps_open
        self._idle: deque[tuple[socket.socket, str, float]] = deque()
        """The open connections, each with the address of its replica, and when it was opened."""

    async def send(
        self, target: Target, request: Request, identifier: str, body_max: int
    ) -> Exchange:
        """Send a request, with the arguments of `Exchange`. The result has any `failure`."""
        started = time.monotonic()
        if self._idle:
            exchange = Exchange(target, request, identifier, body_max)
            sock, exchange.address, opened_at = self._idle.popleft()
            exchange.is_reused = True
            await self._run(exchange, sock, target.timeout_s, opened_at)
            is_closed = isinstance(exchange.failure, EOFError | ConnectionError)
            if exchange.has_received or not is_closed or time.monotonic() - started > _CROSSING_S:
                return exchange
        exchange = Exchange(target, request, identifier, body_max)
        try:
            sock = open_socket(target)
        except OSError as error:
            exchange.failure = error
        else:
            await self._run(exchange, sock, target.timeout_s, started)
        return exchange

    async def _run(
        self, exchange: Exchange, sock: socket.socket, timeout_s: float, opened_at: float
    ) -> None:
        try:
            async with asyncio.timeout(timeout_s):
                await exchange.run(sock, keeps_open=self._keeps_open)
        except (OSError, EOFError) as error:
            exchange.failure = error
        finally:
            port = sock.getsockname()[1] if self._tracker else 0
            is_kept = self._keeps_open and exchange.is_reusable and len(self._idle) < _IDLE_MAX
            is_kept = is_kept and time.monotonic() < opened_at + _LIFETIME_S
            if not is_kept:
                sock.close()
        if self._tracker and not exchange.is_reused:
            exchange.address = self._tracker.pop(port, is_unanswered=not exchange.is_connected)
        if is_kept:
            self._idle.append((sock, exchange.address, opened_at))

    def close_idle(self) -> None:
        while self._idle:
            self._idle.pop()[0].close()
