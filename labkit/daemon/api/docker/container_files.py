"""Endpoints of `docker cp`, which copy files into and out of a container."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from typing import TYPE_CHECKING, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.daemon.api.docker.pipes import RequestBody, prefetch_first_chunk, stream_from_thread
from labkit.daemon.api.docker.streams import send_bytes
from labkit.daemon.http.call import Call, run_shielded
from labkit.daemon.http.routing import Route, get

if TYPE_CHECKING:
    from labkit.host.engine.files.archives import ReadableArchive
    from labkit.host.image.tar.reader import ByteSource


_TAR = "application/x-tar"
_HEADER = "X-Docker-Container-Path-Stat"


class _Archives(Protocol):
    async def stat(self, reference: str, path: str) -> str: ...
    def read(self, reference: str, path: str) -> AbstractAsyncContextManager[ReadableArchive]: ...
    async def write(
        self, reference: str, path: str, source: ByteSource, *, keep_kinds: bool, copy_owner: bool
    ) -> None: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def archives(self) -> _Archives: ...


def _path(call: Call[Host]) -> str:
    path = call.text("path")
    if path is None:
        raise InvalidParameter("bad parameter: path cannot be empty")
    return path


async def stat(call: Call[Host]) -> web.Response:
    """HEAD /containers/X/archive?path=: return the path's file information in a header."""
    header = await call.state.archives.stat(call.params["id"], _path(call))
    return web.Response(headers={_HEADER: header})


async def read(call: Call[Host]) -> web.StreamResponse:
    """GET /containers/X/archive?path=: stream the path as a tar archive."""
    async with call.state.archives.read(call.params["id"], _path(call)) as archive:
        chunks = await prefetch_first_chunk(stream_from_thread(archive.write))
        return await send_bytes(call.request, chunks, _TAR, headers={_HEADER: archive.header})


async def write(call: Call[Host]) -> web.Response:
    """PUT /containers/X/archive?path=&noOverwriteDirNonDir=&copyUIDGID=: extract a tar archive."""
    await run_shielded(
        call.state.archives.write(
            call.params["id"],
            _path(call),
            RequestBody(call.request),
            keep_kinds=call.flag("noOverwriteDirNonDir"),
            copy_owner=call.flag("copyUIDGID"),
        )
    )
    return web.Response(status=200)


ROUTES: tuple[Route[Host], ...] = (
    Route("HEAD", "/containers/{id}/archive", stat),
    get("/containers/{id}/archive", read),
    Route("PUT", "/containers/{id}/archive", write),
)
