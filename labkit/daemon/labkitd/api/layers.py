"""The layers of images and containers, for the layers view and for exercise checks."""

from __future__ import annotations

import asyncio
from functools import cache, partial
from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from aiohttp import web

from labkit.base.dockerapi.mount_rows import container_title, mount_facts
from labkit.base.errors import InvalidParameter, NotFound
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get
from labkit.daemon.labkitd.api.views import engine_with

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.engine.engine import Engine
    from labkit.host.image.store.layer_views import LayerViews


_DIRECTORIES_MAX = 200
_views: WeakKeyDictionary[Any, LayerViews] = WeakKeyDictionary()


def _layer_views(engine: Engine) -> LayerViews:
    from labkit.host.image.store.layer_views import LayerViews

    views = _views.get(engine)
    if views is None:
        views = _views[engine] = LayerViews(engine.ports.images, engine.ports.snapshots)
    return views


async def layers(call: Call[Lab]) -> web.Response:
    """GET /v1/views/layers?of=X&path=/etc&other=Y: return the layers of a container or an image.

    Each `path` is a directory to list. `other` is an image, or else a container, to compare with X.
    As in `docker inspect`, a container name takes precedence over an image
    name. `filter` adds the files whose paths match it. A full ID also finds a node's container.
    """
    reference = call.text("of")
    if reference is None:
        raise InvalidParameter(
            "no image or container was specified", hint="name one, for example busybox"
        )
    paths = list(dict.fromkeys(call.texts("path")))[:_DIRECTORIES_MAX]
    engine = engine_with(call.state, reference)
    views, pattern = _layer_views(engine), call.text("filter") or ""
    try:
        container = engine.table.find(reference)
    except NotFound:
        container = None
    if container is None:
        view = await asyncio.to_thread(views.of_image, reference, paths, pattern)
        image_reference = reference
    else:
        image_reference = container.definition.image_id
        details = await engine.containers.inspect(container.id)
        title = container_title(container.name, container.config.labels or {})
        view = await asyncio.to_thread(
            views.of_container, container.id, title, image_reference, paths, pattern
        )
        entries_of = cache(partial(views.entries, image_reference))
        view |= await asyncio.to_thread(mount_facts, details, entries_of)
        view["state"] = container.state.status
        if title == container.name:  # a Pod's or a task's container belongs to its orchestrator
            view["context"] = engine.paths.node
    other = call.text("other")
    if other is not None:
        view["other"] = await _comparison(engine, image_reference, other)
    return json_response(view)


async def _comparison(engine: Engine, image_reference: str, other: str) -> dict[str, Any]:
    """Compare an image with another one, or with a container's, whose writable layer is added."""
    views = _layer_views(engine)
    try:
        return await asyncio.to_thread(views.compare, image_reference, other)
    except NotFound as no_image:
        try:
            container = engine.table.find(other)
        except NotFound:
            raise no_image from None
    image_id = container.definition.image_id
    title = container_title(container.name, container.config.labels or {})
    comparison = await asyncio.to_thread(views.compare, image_reference, image_id)
    own = await asyncio.to_thread(views.of_container, container.id, title, image_id, [], "")
    return comparison | {"name": title, "writable": own["layers"][-1]}


ROUTES: tuple[Route, ...] = (get("/v1/views/layers", layers),)
