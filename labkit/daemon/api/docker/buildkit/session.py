"""A client's session: the services through which it provides files, secrets and credentials."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator, Iterable, Mapping
from contextlib import asynccontextmanager, closing, suppress
from typing import Any
from urllib.parse import quote_plus

from aiohttp import web
from google.protobuf.message import DecodeError
from grpclib.client import Stream
from grpclib.const import Cardinality, Status
from grpclib.exceptions import GRPCError, StreamTerminatedError
from grpclib.server import Stream as ServerStream

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN
from labkit.base.errors import InvalidParameter, NotFound, Unavailable
from labkit.daemon.api.docker.buildkit import messages
from labkit.daemon.api.docker.buildkit.messages import Message
from labkit.daemon.api.docker.buildkit.transport import ConnectedChannel
from labkit.daemon.http.call import run_shielded
from labkit.daemon.http.hijack import Tunnel, hijack

MessageStream = Stream[Message, bytes]
"""It receives messages unparsed, so that a known one need not be parsed."""

_HEADER = "x-docker-expose-session-"
_CHUNK = 1 << 16
_DOCKER_HUB_HOST = "registry-1.docker.io"
_CONNECT_TIMEOUT_S = 10
_POLL_S = 0.002


class Session:
    """The engine's side of one session.

    `shared_key` is the same for every build of one directory: its base name, and the client's ID.
    """

    def __init__(self, channel: ConnectedChannel, shared_key: str) -> None:
        self._channel = channel
        self.shared_key = shared_key

    @asynccontextmanager
    async def stream(
        self,
        method: str,
        metadata: Iterable[tuple[str, str]],
        *,
        only_receives: bool = False,
    ) -> AsyncIterator[MessageStream]:
        """Call a method that streams messages both ways. Raises LabkitError.

        The caller ends its side with its last message, or the client would reset the stream.
        """
        cardinality = Cardinality.STREAM_STREAM
        call = self._channel.request(method, cardinality, object, bytes, metadata=list(metadata))
        async with _client_errors(), call as stream:
            await stream.send_request(end=only_receives)
            yield stream

    async def _lookup(self, method: str, key: str, kind: Any) -> Message | None:
        """Return the client's answer, or None if it has none. Raises LabkitError."""
        call = self._channel.request(method, Cardinality.UNARY_UNARY, messages.Text, kind)
        try:
            async with _client_errors(), call as stream:
                await stream.send_message(messages.Text(text=key))
                return await stream.recv_message()
        except NotFound:
            return None

    async def secret(self, name: str) -> bytes | None:
        """Return a secret of `--secret`, or None if the client has none of that name."""
        method = "/moby.buildkit.secrets.v1.Secrets/GetSecret"
        response = await self._lookup(method, name, messages.Data)
        return None if response is None else bytes(response.data)

    async def credentials(self, domain: str) -> dict[str, str]:
        """Return the client's login to a registry, with the keys of X-Registry-Auth."""
        host = _DOCKER_HUB_HOST if domain == DEFAULT_DOMAIN else domain
        login = await self._lookup("/moby.filesync.v1.Auth/Credentials", host, messages.Credentials)
        if login is None or not login.secret:
            return {}
        if not login.username:
            return {"identitytoken": login.secret}
        return {"username": login.username, "password": login.secret}

    async def has_ssh_agent(self, name: str) -> bool:
        """Return whether the client was given `--ssh NAME`."""
        try:
            response = await self._lookup(
                "/moby.sshforward.v1.SSH/CheckAgent", name, messages.Empty
            )
        except InvalidParameter:  # its error for an unknown name has no code
            return False
        return response is not None


@asynccontextmanager
async def _client_errors() -> AsyncIterator[None]:
    try:
        yield
    except GRPCError as error:
        is_missing = error.status in (Status.NOT_FOUND, Status.UNIMPLEMENTED)
        raise (NotFound if is_missing else InvalidParameter)(
            error.message or error.status.name
        ) from None
    except (StreamTerminatedError, ConnectionResetError):
        raise Unavailable("the client has closed its session") from None
    except DecodeError:
        raise InvalidParameter("the client sent a malformed message") from None


def encode_metadata(name: str, values: Iterable[str]) -> list[tuple[str, str]]:
    """Return the gRPC metadata for a list of paths, which may contain any bytes."""
    pairs = [(name, quote_plus(value, errors="surrogateescape")) for value in values]
    return [*pairs, (f"{name}-encoded", "1")] if pairs else []


async def find_session(sessions: dict[str, Session], session_id: str) -> Session:
    """Return a session, which the client may still be opening. Raises NotFound."""
    deadline = asyncio.get_running_loop().time() + _CONNECT_TIMEOUT_S
    while session_id not in sessions:
        if asyncio.get_running_loop().time() > deadline:
            raise NotFound(f"no active session for {session_id[:64]}")
        await asyncio.sleep(_POLL_S)
    return sessions[session_id]


async def _hold(
    sessions: dict[str, Session], headers: Mapping[str, Any], channel: ConnectedChannel
) -> None:
    """Keep a session in `sessions` until the client closes it. Its ID is a random secret."""
    session_id = str(headers.get(f"{_HEADER}uuid", ""))
    session = Session(channel, str(headers.get(f"{_HEADER}sharedkey", "")))
    is_new = sessions.setdefault(session_id, session) is session
    try:
        await channel.run()
    finally:
        if is_new:
            del sessions[session_id]


async def serve_session(request: web.Request, sessions: dict[str, Session]) -> web.StreamResponse:
    """POST /session: use the connection as a session."""
    async with upgraded(request) as tunnel:
        await _hold(sessions, request.headers, ConnectedChannel(tunnel.reader, tunnel.writer))
    return tunnel.response


async def serve_nested_session(
    stream: ServerStream[Any, Any], sessions: dict[str, Session]
) -> None:
    """Control.Session: use the bytes of a call's messages as a session's connection.

    `buildx bake`, and so Compose, opens such a session for a directory that several builds share.
    """
    outer, inner = socket.socketpair()
    reader, writer = await asyncio.open_connection(sock=outer)
    channel = ConnectedChannel(*await asyncio.open_connection(sock=inner))

    async def send() -> None:
        with suppress(ConnectionError, StreamTerminatedError):
            while data := await reader.read(_CHUNK):
                await stream.send_message(messages.Data(data=data))

    assert stream.metadata is not None
    tasks = asyncio.gather(send(), _hold(sessions, stream.metadata, channel))
    try:
        with suppress(ConnectionError), closing(writer):
            async for message in stream:
                writer.write(message.data)
                await writer.drain()
    finally:
        await run_shielded(tasks)  # both end now that the socket is closed


@asynccontextmanager
async def upgraded(request: web.Request) -> AsyncIterator[Tunnel]:
    """Switch a request's connection to HTTP/2, and close it afterwards. Raises InvalidParameter."""
    if request.headers.get("Upgrade") != "h2c":
        raise InvalidParameter("BuildKit's API needs the header Upgrade: h2c")
    tunnel = hijack(request, "", upgrade="h2c")
    try:
        yield tunnel
    finally:
        await tunnel.close()
