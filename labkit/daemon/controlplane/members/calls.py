"""Calls from one store member to another, for state that is not replicated, such as heartbeats.

They share the Raft connections, so every fault of a link affects them too.
"""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Callable
from typing import Any

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.raft.errors import BadMessage

_MARK = b"\xfe" * 8
"""A marker in place of a Raft frame's sequence number, which never gets this large."""


def is_call(frame: bytes) -> bool:
    """Return whether a frame belongs to a call."""
    return frame.startswith(_MARK)


class PeerCalls:
    """The calls of the member `number`. `post` sends a frame to a peer, and may lose it."""

    def __init__(self, number: int, post: Callable[[int, bytes], None]) -> None:
        self.handlers: dict[str, Callable[..., Any]] = {}
        """The methods that this member serves. A handler refuses by raising Unavailable."""
        self._number = number
        self._post = post
        self._ids = itertools.count(1)
        self._pending: dict[int, asyncio.Future[Any]] = {}

    async def call(self, peer: int, method: str, *args: Any) -> Any:
        """Return the result of a member's handler. Raises Unavailable if it refuses.

        The caller sets a timeout, because a lost frame is never answered.
        """
        if peer == self._number:
            return self._handle(method, *args)
        call_id = next(self._ids)
        future = self._pending[call_id] = asyncio.get_running_loop().create_future()
        try:
            self._send(peer, "call", call_id, [method, *args])
            return await future
        finally:
            del self._pending[call_id]

    def notify(self, peer: int, method: str, *args: Any) -> None:
        """Call another member without waiting for the result."""
        self._send(peer, "call", next(self._ids), [method, *args])

    def receive(self, peer: int, frame: bytes) -> None:
        """Handle a call or its response. Raises BadMessage if it is malformed."""
        try:
            kind, call_id, content = loads(frame[len(_MARK) :])
            future = self._pending.get(call_id)
            if kind == "call":
                self._respond(peer, call_id, content)
            elif future is None or future.done():
                return
            elif kind == "result":
                future.set_result(content)
            else:
                future.set_exception(Unavailable(str(content)))
        except (TypeError, ValueError, InvalidParameter) as error:
            raise BadMessage(f"cannot read a call: {error}") from None

    def _respond(self, peer: int, call_id: int, request: list[Any]) -> None:
        try:
            self._send(peer, "result", call_id, self._handle(*request))
        except Unavailable as error:
            self._send(peer, "refused", call_id, error.message)

    def _handle(self, method: str, *args: Any) -> Any:
        if method not in self.handlers:
            raise Unavailable(f"member {self._number} does not serve {method}")
        return self.handlers[method](*args)

    def _send(self, peer: int, kind: str, call_id: int, content: Any) -> None:
        self._post(peer, _MARK + dumps([kind, call_id, content]))
