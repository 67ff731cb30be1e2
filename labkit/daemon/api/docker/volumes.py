"""Volume endpoints. The only driver is `local`."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, Protocol

from aiohttp import web

from labkit.base.errors import InvalidParameter, NotFound, Unsupported
from labkit.daemon.http.call import Call, Filters, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.host.engine.model.filters import (
    check_names,
    matches_boolean,
    matches_labels,
    matches_pattern,
)
from labkit.host.engine.system import volume_json

if TYPE_CHECKING:
    from labkit.host.engine.storage.volumes import Volume


_LIST_FILTERS = frozenset({"dangling", "driver", "label", "name"})
_PRUNE_FILTERS = frozenset({"all", "label", "label!"})


class _Volumes(Protocol):
    def names(self) -> list[str]: ...
    def get(self, name: str) -> Volume: ...
    def users_of(self, name: str) -> list[str]: ...
    def size(self, name: str) -> int: ...
    async def ensure(
        self, name: str, labels: Mapping[str, str], options: Mapping[str, str], driver: str
    ) -> Volume: ...
    async def remove(self, name: str) -> None: ...


class _Events(Protocol):
    async def emit(
        self, kind: str, action: str, identifier: str, attributes: Mapping[str, str]
    ) -> None: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def volumes(self) -> _Volumes: ...
    @property
    def events(self) -> _Events: ...


def _inspect_volume(volumes: _Volumes, name: str) -> dict[str, Any]:
    """Return a volume's JSON without `UsageData`, which only /system/df reports."""
    volume = volume_json(volumes, name)
    volume.pop("UsageData", None)
    return volume


async def list_all(call: Call[Host]) -> web.Response:
    """GET /volumes: list volumes."""
    filters = call.filters()
    check_names(filters, _LIST_FILTERS)
    volumes = call.state.volumes
    rows = []
    for name in volumes.names():
        in_use = bool(volumes.users_of(name))
        if (
            matches_boolean(filters, "dangling", default=not in_use) != (not in_use)
            or not matches_labels(filters.get("label", []), volumes.get(name).labels)
            or (filters.get("driver") and "local" not in filters["driver"])
            or not matches_pattern(filters.get("name", []), [name])
        ):
            continue
        rows.append(_inspect_volume(volumes, name))
    return json_response({"Volumes": rows, "Warnings": None})


async def inspect(call: Call[Host]) -> web.Response:
    """GET /volumes/X: inspect a volume."""
    return json_response(_inspect_volume(call.state.volumes, call.params["name"]))


def _string_map(body: dict[str, Any], key: str) -> dict[str, str]:
    mapping = body.get(key) or {}
    if not isinstance(mapping, dict) or not all(isinstance(v, str) for v in mapping.values()):
        raise InvalidParameter(f"invalid JSON: {key} must be an object of strings")
    return mapping


async def create(call: Call[Host]) -> web.Response:
    """POST /volumes/create: create a volume, or return the existing one unchanged."""
    body = await call.optional_body()
    name, driver = body.get("Name") or "", body.get("Driver") or "local"
    if not isinstance(name, str) or not isinstance(driver, str):
        raise InvalidParameter("invalid JSON: Name and Driver must be strings")
    if body.get("ClusterVolumeSpec"):
        raise Unsupported(
            "cluster volumes require a swarm storage plugin (CSI), which the lab does not have",
            hint="omit the cluster volume options to create a local volume on this host",
        )
    options = _string_map(body, "DriverOpts")
    volumes = call.state.volumes
    volume = await run_shielded(
        volumes.ensure(name, _string_map(body, "Labels"), options, driver=driver)
    )
    return json_response(_inspect_volume(volumes, volume.name), status=201)


async def update(call: Call[Host]) -> web.Response:
    """PUT /volumes/X?version=: reject the update, which applies only to cluster (CSI) volumes."""
    call.state.volumes.get(call.params["name"])
    raise Unsupported(
        "only cluster volumes can be updated, and the lab has no swarm storage plugin (CSI)"
    )


async def remove(call: Call[Host]) -> web.Response:
    """DELETE /volumes/X?force=: remove a volume. With `force`, a missing volume is not an error."""
    try:
        await run_shielded(call.state.volumes.remove(call.params["name"]))
    except NotFound:
        if not call.flag("force"):
            raise
    return web.Response(status=204)


async def prune(call: Call[Host]) -> web.Response:
    """POST /volumes/prune: remove unused anonymous volumes; with `all`, named ones too."""
    filters = call.filters()
    check_names(filters, _PRUNE_FILTERS)
    return json_response(await run_shielded(_prune(call.state, filters)))


async def _prune(engine: Host, filters: Filters) -> dict[str, Any]:
    volumes = engine.volumes
    include_named = matches_boolean(filters, "all", default=False)
    excluded_labels = filters.get("label!", [])
    removed, reclaimed = [], 0
    for name in volumes.names():
        volume = volumes.get(name)
        if (
            volumes.users_of(name)
            or not (include_named or volume.is_anonymous)
            or not matches_labels(filters.get("label", []), volume.labels)
            or any(matches_labels([label], volume.labels) for label in excluded_labels)
        ):
            continue
        reclaimed += await asyncio.to_thread(volumes.size, name)
        await volumes.remove(name)
        removed.append(name)
    await engine.events.emit("volume", "prune", "", {"reclaimed": str(reclaimed)})
    return {"VolumesDeleted": removed, "SpaceReclaimed": reclaimed}


ROUTES: tuple[Route[Host], ...] = (
    get("/volumes", list_all),
    post("/volumes/create", create),
    post("/volumes/prune", prune),
    get("/volumes/{name}", inspect),
    Route("PUT", "/volumes/{name}", update),
    delete("/volumes/{name}", remove),
)
