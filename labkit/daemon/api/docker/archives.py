"""Endpoints that transfer tar archives: export, save and load.

The image layer reads and writes archives in a thread; pipes.py connects it to the event loop.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.daemon.api.docker.pipes import RequestBody, prefetch_first_chunk, stream_from_thread
from labkit.daemon.api.docker.platforms import check_images, requested_platform
from labkit.daemon.api.docker.streams import send_bytes, send_json_lines
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Route, get, post

if TYPE_CHECKING:
    from labkit.host.engine.model.container import Container
    from labkit.host.image.store.image_store import ImageStore
    from labkit.host.image.store.snapshots import Snapshotter


class _Containers(Protocol):
    async def record_event(self, reference: str, action: str) -> None: ...


class _Table(Protocol):
    def find(self, reference: str) -> Container: ...


class _Ports(Protocol):
    @property
    def images(self) -> ImageStore: ...
    @property
    def snapshots(self) -> Snapshotter: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def containers(self) -> _Containers: ...
    @property
    def table(self) -> _Table: ...
    @property
    def ports(self) -> _Ports: ...


async def export(call: Call[Host]) -> web.StreamResponse:
    """GET /containers/X/export: stream the container's file system as a tar archive."""
    from labkit.host.image.store.commit import export as write_container

    container = call.state.table.find(call.params["id"])
    snapshots = call.state.ports.snapshots
    chunks = stream_from_thread(lambda write: write_container(snapshots, container.id, write))
    response = await send_bytes(
        call.request, await prefetch_first_chunk(chunks), "application/x-tar"
    )
    await call.state.containers.record_event(container.id, "export")
    return response


async def save(call: Call[Host]) -> web.StreamResponse:
    """GET /images/get?names=…&names=… and /images/X/get: stream images as one tar archive."""
    from labkit.host.image.save_load import save as write_images

    names = [name for name in call.request.query.getall("names", []) if name]
    if "name" in call.params:
        names = [call.params["name"]]
    if not names:
        raise InvalidParameter("no images were specified")
    await check_images(call, *names)
    store = call.state.ports.images
    chunks = stream_from_thread(lambda write: write_images(store, names, write))
    return await send_bytes(call.request, await prefetch_first_chunk(chunks), "application/x-tar")


async def load(call: Call[Host]) -> web.StreamResponse:
    """POST /images/load: load the images in a tar archive and report each in a JSON line."""
    from labkit.host.image.save_load import load as read_images

    store = call.state.ports.images
    lines: Iterator[dict[str, Any]] = read_images(
        store, RequestBody(call.request), platform=requested_platform(call)
    )
    quiet = call.flag("quiet", default=True)

    async def progress_lines() -> AsyncIterator[dict[str, Any]]:
        while (line := await asyncio.to_thread(next, lines, None)) is not None:
            if not quiet or "progressDetail" not in line:
                yield line

    return await send_json_lines(call.request, progress_lines(), in_band_errors=True, at_once=True)


ROUTES: tuple[Route[Host], ...] = (
    get("/containers/{id}/export", export),
    get("/images/get", save),
    get("/images/{name:path}/get", save),
    post("/images/load", load),
)
