"""The relay from the index in a grader's sandbox, which has no network, to an index outside it."""

from __future__ import annotations

import aiohttp
from aiohttp import web
from yarl import URL

from labkit.base.errors import Unavailable

_SILENCE_S = 300.0


async def relay(request: web.Request, socket_path: str) -> web.StreamResponse:
    """Pass a request on, and stream the response back. Raises Unavailable."""
    url = URL(f"http://index{request.rel_url.raw_path}", encoded=True)
    headers = {"Host": request.host, "Accept": request.headers.get("Accept", "*/*")}
    timeout = aiohttp.ClientTimeout(sock_read=_SILENCE_S)
    response = web.StreamResponse()
    try:
        async with (
            aiohttp.ClientSession(
                connector=aiohttp.UnixConnector(socket_path), timeout=timeout
            ) as session,
            session.request(request.method, url, headers=headers) as upstream,
        ):
            response.set_status(upstream.status, upstream.reason)
            response.content_type = upstream.content_type
            response.content_length = upstream.content_length
            await response.prepare(request)
            async for data in upstream.content.iter_any():
                await response.write(data)
    except aiohttp.ClientError as error:
        if not response.prepared:
            raise Unavailable(f"the grader's package index does not answer: {error}") from error
        if request.transport is not None:
            request.transport.abort()  # the client must not mistake this for a complete file
    return response
