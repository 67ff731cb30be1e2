"""A node's connection to the managers, with failover (SwarmKit's connection broker).

Connections use TLS from the node's network namespace. A hollow lab has no networks and uses the
local manager's socket instead.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

import aiohttp

from labkit.base.errors import Unavailable
from labkit.daemon.http.tls import tls_context
from labkit.daemon.swarm import protocol
from labkit.daemon.swarm.ca.client import Joined, renew
from labkit.daemon.swarm.ca.connection import (
    SocketOf,
    dial_failure,
    manager_session,
    request_manager,
)

if TYPE_CHECKING:
    from labkit.daemon.swarm.ca.identity import Credentials


T = TypeVar("T")
_CLOSE_TIMEOUT = aiohttp.ClientWSTimeout(ws_close=0.5)
"""A dead manager never completes the closing handshake."""
_DIAL_STAGGER_S = 0.5
"""The delay before the next manager is dialled in parallel."""
_NO_MANAGERS = "this node knows no manager of its swarm"


class ManagerConnection(NamedTuple):
    """An open WebSocket and its HTTP session."""

    session: aiohttp.ClientSession
    conversation: aiohttp.ClientWebSocketResponse


class Uplink:
    """A node's manager client. `managers()` lists addresses, best first; `own()` the
    credentials.
    """

    def __init__(
        self,
        socket_of: SocketOf,
        own: Callable[[], Credentials],
        managers: Callable[[], Sequence[str]],
    ) -> None:
        self._socket_of = socket_of
        self._credentials = own
        self._managers = managers
        self._session: aiohttp.ClientSession | None = None
        self.address = ""
        """The address of the manager that was reached last."""

    async def connect(self, path: str) -> aiohttp.ClientWebSocketResponse:
        """Open a WebSocket: the agent session to any manager, other paths to the current one.

        Raises OSError, aiohttp.ClientError or LabkitError if no manager accepts the node.
        """
        if path != protocol.AGENT_PATH:
            if self._session is None:
                raise Unavailable("no manager is connected")
            # The session's own TLS context may predate a renewal or a new root.
            credentials = self._credentials()
            context = tls_context(credentials.issued, credentials.root)
            return await self._session.ws_connect(
                path, max_msg_size=protocol.MESSAGE_BYTES_MAX, ssl=context
            )
        return await self.open_session(self._managers())

    async def open_session(self, managers: Sequence[str]) -> aiohttp.ClientWebSocketResponse:
        """Open the agent session to one of these managers. Raises like `connect`."""
        await self.close()
        # The previous manager just failed, so try it last.
        self._session, websocket = await self._dial_any(managers, self.address)
        return websocket

    async def _dial(self, address: str) -> ManagerConnection:
        credentials = self._credentials()
        context = tls_context(credentials.issued, credentials.root)
        session = manager_session(address, self._socket_of, context)
        try:
            return ManagerConnection(
                session,
                await session.ws_connect(
                    protocol.AGENT_PATH,
                    max_msg_size=protocol.MESSAGE_BYTES_MAX,
                    timeout=_CLOSE_TIMEOUT,
                ),
            )
        except BaseException:
            await session.close()
            raise

    async def _dial_any(self, managers: Sequence[str], lost: str) -> ManagerConnection:
        """Dial the managers at staggered times and return the first connection."""
        addresses = sorted(managers, key=lambda address: address == lost)
        calls: dict[asyncio.Task[ManagerConnection], str] = {}
        failure: Exception = Unavailable(_NO_MANAGERS)
        try:
            while addresses or calls:
                if addresses:
                    address = addresses.pop(0)
                    calls[asyncio.create_task(self._dial(address))] = address
                done, _ = await asyncio.wait(
                    calls,
                    timeout=_DIAL_STAGGER_S if addresses else None,
                    return_when=asyncio.FIRST_COMPLETED,
                )
                for call in done:
                    error = call.exception()
                    if error is None:
                        self.address = calls.pop(call)
                        return call.result()
                    failure = _failure(calls.pop(call), error)
        finally:
            for call in calls:
                call.cancel()
            # Another dial may have succeeded before it was cancelled.
            for late in await asyncio.gather(*calls, return_exceptions=True):
                if isinstance(late, ManagerConnection):
                    await late.session.close()
        raise failure

    async def ask(self, method: str, path: str, body: Any = None) -> Any:
        """Send a request to any responding manager. Raises its error, or Unavailable."""

        async def once(address: str) -> Any:
            credentials = self._credentials()
            context = tls_context(credentials.issued, credentials.root)
            async with manager_session(address, self._socket_of, context) as session:
                return await request_manager(session, address, method, path, body)

        return await self._try_each_manager(once)

    async def renew(self) -> Joined:
        """Request a new certificate from any manager. Raises NotFound or Unavailable."""
        return await self._try_each_manager(
            lambda address: renew(self._credentials(), address, self._socket_of)
        )

    async def _try_each_manager(self, ask: Callable[[str], Awaitable[T]]) -> T:
        failure: Exception = Unavailable(_NO_MANAGERS)
        # Try the connected manager first.
        for address in sorted(self._managers(), key=lambda address: address != self.address):
            try:
                return await ask(address)
            except Exception as error:  # noqa: BLE001  sorted out below
                failure = _failure(address, error)
        raise failure

    async def close(self) -> None:
        """Close the current connection."""
        session, self._session = self._session, None
        if session is not None:
            with contextlib.suppress(OSError):
                await session.close()


def _failure(address: str, error: BaseException) -> Exception:
    """Return why a manager is unusable. Re-raise an error that any manager would return."""
    if isinstance(error, OSError | TimeoutError):
        return Unavailable(dial_failure(address, error))
    if isinstance(error, aiohttp.ClientError):
        return Unavailable(
            f"lost the connection to the manager at {address}: {error or type(error).__name__}"
        )
    if isinstance(error, Unavailable):
        return error
    raise error
