"""Lab API endpoints for the data in the course's trash."""

from __future__ import annotations

import asyncio
import itertools
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound, SystemFailure
from labkit.base.types import JsonDict
from labkit.daemon.http.call import Call, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.daemon.labkitd.volume_trash import Source, VolumeTrash
from labkit.daemon.nodes.cluster_identity import cluster_identity
from labkit.host.engine.storage.volumes import check_volume_name
from labkit.records.labs.trash import TrashItem

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


_lock = asyncio.Lock()
"""Held while an item is restored or deleted."""


async def items(call: Call[Lab]) -> web.Response:
    """GET /v1/trash: list the items."""
    listed = await asyncio.to_thread(VolumeTrash(call.state.paths).items)
    return json_response([item._asdict() for item in listed])


async def save(call: Call[Lab]) -> web.Response:
    """POST /v1/trash: save the data of objects that are about to be deleted.

    The body is {"owner": "", "volumes": {NAME: NODE}, "claims": {VOLUME: CLAIM}, "nodes": [],
    "swarm": false, "cluster": false}.
    """
    body, trash = await call.body(), VolumeTrash(call.state.paths)
    sources = await _sources(call.state, trash, body)
    try:
        saved = await asyncio.to_thread(trash.save, sources, str(body.get("owner", "")))
    except OSError as error:
        raise SystemFailure(str(error.strerror)) from error
    return json_response([item._asdict() for item in saved], status=201)


async def _sources(lab: Lab, trash: VolumeTrash, body: JsonDict) -> list[Source]:
    volumes, claims, nodes = body.get("volumes", {}), body.get("claims", {}), body.get("nodes", [])
    if not (isinstance(volumes, dict) and isinstance(claims, dict) and isinstance(nodes, list)):
        raise InvalidParameter("volumes and claims must be objects, and nodes a list")
    fleet = await lab.fleet()
    sources = trash.claims(claims, every=bool(body.get("cluster")))
    for name, node in volumes.items():
        if node != "default":
            fleet.nodes.get(str(node))
        sources.append(trash.volume(node, check_volume_name(name)))
    if body.get("swarm"):
        nodes += fleet.swarm_nodes()
    if body.get("cluster"):
        nodes += cluster_identity(lab.paths)[1]
    for name in fleet.names():
        if name in nodes:
            sources += trash.node(name)
    return sources


def _find(trash: VolumeTrash, identifier: str) -> TrashItem:
    for item in trash.items():
        if item.id == identifier:
            return item
    raise NotFound(f"the trash has no item {identifier}", hint="labkit trash list")


async def files(call: Call[Lab]) -> web.Response:
    """GET /v1/trash/ID: list the files of an item."""
    trash = VolumeTrash(call.state.paths)
    item = await asyncio.to_thread(_find, trash, call.params["id"])
    return json_response({"files": await asyncio.to_thread(trash.files, item)})


async def restore(call: Call[Lab]) -> web.Response:
    """POST /v1/trash/ID/restore: move an item into a new volume of the lab host."""
    return json_response({"volume": await run_shielded(_restore(call.state, call.params["id"]))})


async def _restore(lab: Lab, identifier: str) -> str:
    trash, volumes = VolumeTrash(lab.paths), lab.engine.volumes
    async with _lock:
        item = await asyncio.to_thread(_find, trash, identifier)
        # The original name stays free, because the chapter needs it.
        name = first = f"{item.origin[:200]}-restored"
        for number in itertools.count(2):
            if name not in volumes.names() and not volumes.data_dir(name).exists():
                break
            name = f"{first}-{number}"
        await volumes.ensure(name)
        try:
            await asyncio.to_thread(trash.restore, item, volumes.data_dir(name))
        except OSError as error:
            await volumes.remove(name)
            raise SystemFailure(
                f"cannot restore {item.title}: {error.strerror}",
                hint="it is still in the trash; make room on the disk and try again",
            ) from error
    return name


async def remove(call: Call[Lab]) -> web.Response:
    """DELETE /v1/trash/ID: delete an item permanently."""
    trash = VolumeTrash(call.state.paths)
    async with _lock:
        item = await asyncio.to_thread(_find, trash, call.params["id"])
        await asyncio.to_thread(trash.delete, item)
    return json_response({})


ROUTES: tuple[Route, ...] = (
    get("/v1/trash", items),
    post("/v1/trash", save),
    get("/v1/trash/{id}", files),
    post("/v1/trash/{id}/restore", restore),
    delete("/v1/trash/{id}", remove),
)
