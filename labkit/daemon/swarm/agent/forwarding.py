"""Forwarding of Docker API requests from a manager node to the control process."""

from __future__ import annotations

import logging
from collections.abc import Mapping

import aiohttp
from aiohttp import web
from yarl import URL

from labkit.base.errors import Unavailable
from labkit.daemon.swarm.manager.peers import NO_LEADER

_LOG = logging.getLogger("labkit.agents")
_CONNECT_TIMEOUT_S = 10.0


async def forward(
    request: web.Request, session: aiohttp.ClientSession, node: str
) -> web.StreamResponse:
    """Forward a request to the manager and stream its response. Raises Unavailable without one."""
    body = await request.read()
    # `encoded` keeps yarl from requoting the client's path and query.
    url = URL(request.raw_path, encoded=True)
    headers = dict(_forwarded_headers(request.headers))
    try:
        async with session.request(
            request.method,
            url,
            data=body or None,
            headers=headers,
            timeout=aiohttp.ClientTimeout(total=None, sock_connect=_CONNECT_TIMEOUT_S),
        ) as upstream:
            if upstream.content_length is not None:
                return web.Response(
                    body=await upstream.read(),
                    status=upstream.status,
                    headers=dict(_forwarded_headers(upstream.headers)),
                )
            return await _stream(request, upstream)
    except (aiohttp.ClientConnectionError, TimeoutError) as error:
        _LOG.warning("the manager on %s is not responding: %s", node, error)
        raise Unavailable(NO_LEADER) from None


def _forwarded_headers(headers: Mapping[str, str]) -> list[tuple[str, str]]:
    names = ("content-type", "x-registry-auth")
    return [(name, value) for name, value in headers.items() if name.lower() in names]


async def _stream(request: web.Request, upstream: aiohttp.ClientResponse) -> web.StreamResponse:
    response = web.StreamResponse(
        status=upstream.status, headers=dict(_forwarded_headers(upstream.headers))
    )
    response.enable_chunked_encoding()
    await response.prepare(request)
    async for chunk in upstream.content.iter_any():
        await response.write(chunk)
    await response.write_eof()
    return response
