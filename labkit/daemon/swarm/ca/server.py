"""The CA endpoints on a manager's port 2377.

GET /ca returns the root certificate without authentication. POST /join exchanges a token for a
first certificate. POST /renew exchanges a certificate for a new one.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from aiohttp import web

from labkit.base.errors import Unauthorized
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, build_app, get, post
from labkit.daemon.swarm.ca.certificates import NodeIdentity, member_in
from labkit.daemon.swarm.ca.signer import Signer


def peer_identity(request: web.Request) -> NodeIdentity | None:
    """Return the calling node's identity from its verified certificate, or None."""
    transport = request.transport
    peer = transport.get_extra_info("peercert") if transport is not None else None
    return member_in(peer)


def build_join_app(signer: Signer, state: Any, further: Iterable[Route] = ()) -> web.Application:
    """Return the application for port 2377; `further` are the agent routes, served with `state`."""

    async def root(_: Call[Any]) -> web.Response:
        return json_response(signer.root())

    async def join(call: Call[Any]) -> web.Response:
        return json_response(await signer.join(await call.body(), call.request.remote or ""))

    async def renew(call: Call[Any]) -> web.Response:
        member = peer_identity(call.request)
        if member is None:
            raise Unauthorized("only a node with a certificate of this swarm can renew it")
        return json_response(await signer.renew(member, await call.body()))

    routes = [get("/ca", root), post("/join", join), post("/renew", renew), *further]
    return build_app(state, routes)
