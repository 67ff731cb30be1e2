"""The proxy through which the user uses the application once. It keeps what passes, in memory."""

from __future__ import annotations

import re
import socket
from collections import Counter

import aiohttp
from aiohttp import web
from yarl import URL

from labkit.base.network.local_peer import is_own_connection
from labkit.load.exchange import Target
from labkit.load.request import BODY_MAX, Request
from labkit.practice.project.start.recording import Recorded

EXCHANGES_MAX = 500
_UPLOAD_MAX = 64 << 20
_HOP_BY_HOP = {"connection", "keep-alive", "transfer-encoding", "content-length", "te", "upgrade"}
_NOT_SENT = {*_HOP_BY_HOP, "expect", "accept-encoding", "if-none-match", "if-modified-since"}
"""Without these, a response has its body, and that is not compressed."""
_NOT_RETURNED = {*_HOP_BY_HOP, "content-encoding", "cache-control", "strict-transport-security"}
_ASSET = re.compile(r"image/|font/|audio/|video/|javascript|text/css|event-stream|wasm")
_STREAM_PATH = re.compile(r"/(socket\.io|sockjs|__webpack|_next/webpack)")
_WITHOUT_PORT = re.compile(r"^http://(localhost|127\.0\.0\.1)(?=/|$)")


class Recorder:
    """A reverse proxy on loopback for one port of the application, which admits only this user."""

    def __init__(self, target: Target, preferred_port: int) -> None:
        """A page may have its API's published port built in, so that one is taken if it is free."""
        self._target = target
        self.recording: list[Recorded] = []
        try:
            self._listener = socket.create_server(("127.0.0.1", preferred_port))
        except OSError:
            self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]

    async def start(self) -> None:
        self._client = aiohttp.ClientSession(
            connector=aiohttp.TCPConnector(force_close=True),
            cookie_jar=aiohttp.DummyCookieJar(),
            skip_auto_headers=("Accept", "Accept-Encoding", "Content-Type", "User-Agent"),
            timeout=aiohttp.ClientTimeout(),
            max_field_size=1 << 16,
        )
        application = web.Application(client_max_size=_UPLOAD_MAX)
        application.router.add_route("*", "/{path:.*}", self._handle)
        self._runner = web.AppRunner(
            application, access_log=None, shutdown_timeout=0.1, max_field_size=1 << 16
        )
        await self._runner.setup()
        await web.SockSite(self._runner, self._listener).start()

    async def stop(self) -> None:
        await self._runner.cleanup()
        await self._client.close()

    async def _handle(self, request: web.Request) -> web.StreamResponse:
        if not is_own_connection(request.get_extra_info("socket")):
            return web.Response(status=403, text="This copy is another user's.\n")
        body, reply = await request.read(), web.StreamResponse()
        headers = [item for item in request.headers.items() if item[0].lower() not in _NOT_SENT]
        path = request.rel_url.raw_path_qs
        url = URL(f"http://{self._target.host}:{self._target.port}{path}", encoded=True)
        try:
            async with self._client.request(
                request.method, url, headers=headers, data=body or None, allow_redirects=False
            ) as response:
                content = await self._pass_on(response, request, reply)
        except (aiohttp.ClientError, OSError, ValueError) as error:
            if reply.prepared:
                if request.transport:
                    request.transport.abort()
                return reply
            text = f"The copy of the application did not answer: {type(error).__name__}\n"
            return web.Response(status=502, text=text)
        is_asset = request.method == "GET" and _ASSET.search(response.content_type)
        is_noise = is_asset or request.method in ("HEAD", "OPTIONS") or _STREAM_PATH.search(path)
        if not is_noise and len(body) <= BODY_MAX:
            typed = body.decode(errors="replace") if body else None
            sent = Request(request.method, path, tuple(headers), typed)
            self._keep(Recorded(sent, response.status, response.headers.items(), content))
        return reply

    async def _pass_on(
        self, response: aiohttp.ClientResponse, request: web.Request, reply: web.StreamResponse
    ) -> bytes:
        """Send a response on as it arrives, and return the start of its body."""
        reply.set_status(response.status)
        for name, value in response.headers.items():
            if name.lower() == "location":  # a proxy in the copy may drop the port of the host
                reply.headers.add(name, _WITHOUT_PORT.sub(f"http://{request.host}", value))
            elif name.lower() not in _NOT_RETURNED:
                reply.headers.add(name, value)
        # The address may be that of the user's own copy at other times.
        reply.headers["Cache-Control"] = "no-store"
        await reply.prepare(request)
        content = b""
        async for chunk in response.content.iter_any():
            content += chunk[: BODY_MAX - len(content)]
            await reply.write(chunk)
        return content

    def _keep(self, exchange: Recorded) -> None:
        """Add an exchange. A page that polls must not push the login out of a full recording."""
        if len(self.recording) >= EXCHANGES_MAX:
            pages = [item for item in self.recording if not item.request.changes_data]
            counts = Counter(item.operation for item in pages)
            if not pages:
                return
            self.recording.remove(max(pages, key=lambda item: counts[item.operation]))
        self.recording.append(exchange)
