"""The part of BuildKit's gRPC API that buildx uses, and with it `docker build` and Compose.

A client upgrades two connections to HTTP/2. On `POST /grpc` it calls the engine (`control`). On
`POST /session` the roles are reversed, and the engine asks the client for files, secrets and
credentials (`session`). One `docker build .` goes like this:

    Control.Solve     names the session and the outputs, and stays open until the end
    Control.Status    streams the progress                                      (`progress`)
    LLBBridge.Solve   names the Dockerfile and the flags, and runs the build    (`solve`)
      FileSync.DiffCopy lists the context, and sends the files that we ask for  (`file_sync`)
    LLBBridge.Return  hands the result or the error back to Control.Solve

BuildKit's graph language, LLB, is not interpreted: labkit's builder runs the Dockerfile.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.daemon.http.routing import Route, post

if TYPE_CHECKING:
    from aiohttp import web

    from labkit.daemon.api.docker.buildkit.session import Session
    from labkit.daemon.api.docker.builds import Host
    from labkit.daemon.http.call import Call


def routes() -> list[Route[Host]]:
    """Return the routes of one engine. The gRPC libraries are loaded by the first request."""
    sessions: dict[str, Session] = {}

    async def grpc(call: Call[Host]) -> web.StreamResponse:
        from labkit.daemon.api.docker.buildkit.control import serve_control

        return await serve_control(call, sessions)

    async def session(call: Call[Host]) -> web.StreamResponse:
        from labkit.daemon.api.docker.buildkit.session import serve_session

        return await serve_session(call.request, sessions)

    return [post("/grpc", grpc), post("/session", session)]
