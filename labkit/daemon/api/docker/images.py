"""Image endpoints: list, inspect, history, tag, remove, pull, push, search and prune."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from typing import Any, Protocol

from aiohttp import web

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter
from labkit.base.types import JsonDict
from labkit.daemon.api.docker.commits import Host as CommitHost
from labkit.daemon.api.docker.commits import import_tar
from labkit.daemon.api.docker.platforms import Host as PlatformHost
from labkit.daemon.api.docker.platforms import check_images
from labkit.daemon.api.docker.streams import send_json_lines
from labkit.daemon.api.docker.versions import adapt_image
from labkit.daemon.http.call import Call, Filters, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post
from labkit.host.image.platforms import check_platform

Rows = list[JsonDict]


class _Images(Protocol):
    async def list(
        self,
        *,
        all: bool,  # noqa: A002 - the API's parameter name
        filters: Filters,
        shared_size: bool,
        manifests: bool,
    ) -> Rows: ...
    async def inspect(self, reference: str) -> JsonDict: ...
    async def history(self, reference: str) -> Rows: ...
    async def tag(self, source: str, repository: str, tag_name: str) -> None: ...
    async def remove(self, reference: str, *, force: bool, noprune: bool) -> Rows: ...
    async def prune(self, filters: Filters) -> JsonDict: ...
    def pull(
        self, reference: str, *, platform: str, auth: Mapping[str, Any], all_tags: bool = False
    ) -> AsyncIterator[JsonDict]: ...


class _Distribution(Protocol):
    def push(self, name: str, tag: str, *, auth: Mapping[str, Any]) -> AsyncIterator[JsonDict]: ...
    async def inspect(self, reference: str, *, auth: Mapping[str, Any]) -> JsonDict: ...


class Host(CommitHost, PlatformHost, Protocol):
    """The engine interface that these endpoints need."""

    @property
    def images(self) -> _Images: ...
    @property
    def distribution(self) -> _Distribution: ...


async def list_all(call: Call[Host]) -> web.Response:
    """GET /images/json?all=&shared-size=&manifests=: list images."""
    rows = await call.state.images.list(
        all=call.flag("all"),
        filters=call.filters(),
        shared_size=call.flag("shared-size"),
        manifests=call.flag("manifests"),
    )
    return json_response([adapt_image(row, call.version) for row in rows])


async def inspect(call: Call[Host]) -> web.Response:
    """GET /images/X/json: inspect an image."""
    await check_images(call, call.params["name"])
    image = adapt_image(await call.state.images.inspect(call.params["name"]), call.version)
    if call.request.headers.get("User-Agent", "").startswith("docker-compose/1."):
        # Compose v1 requests the newest API version but reads a field removed in 1.45, to find the
        # volumes that a recreated container inherits.
        image["ContainerConfig"] = image.get("Config")
    return json_response(image)


async def history(call: Call[Host]) -> web.Response:
    """GET /images/X/history: list the steps that created an image."""
    await check_images(call, call.params["name"])
    return json_response(await call.state.images.history(call.params["name"]))


async def tag(call: Call[Host]) -> web.Response:
    """POST /images/X/tag?repo=&tag=: tag an image."""
    repository = call.text("repo")
    if repository is None:
        raise InvalidParameter("repository name must have at least one component")
    await run_shielded(
        call.state.images.tag(call.params["name"], repository, call.text("tag") or "")
    )
    return web.Response(status=201)


async def remove(call: Call[Host]) -> web.Response:
    """DELETE /images/X?force=&noprune=: untag or remove an image."""
    await check_images(call, call.params["name"])
    return json_response(
        await run_shielded(
            call.state.images.remove(
                call.params["name"], force=call.flag("force"), noprune=call.flag("noprune")
            )
        )
    )


async def create(call: Call[Host]) -> web.StreamResponse:
    """POST /images/create?fromImage=&tag=: pull an image and stream the progress."""
    name, tag_or_digest = call.text("fromImage"), call.text("tag") or ""
    if name is None:
        if call.text("fromSrc") is not None:
            return await import_tar(call)
        raise InvalidParameter("invalid reference format")
    if tag_or_digest:
        name += ("@" if ":" in tag_or_digest else ":") + tag_or_digest
    platform = check_platform(call.text("platform") or "")
    auth = call.registry_login() or {}
    lines: AsyncIterator[dict[str, Any]]
    # In the API, a name without a tag means all tags; it is the client that adds `latest`.
    if tag_or_digest or str(parse(name)) != parse(name).name:
        lines = call.state.images.pull(name, platform=platform, auth=auth)
    else:
        lines = call.state.images.pull(name, platform=platform, auth=auth, all_tags=True)
    return await send_json_lines(call.request, lines, in_band_errors=True)


async def push(call: Call[Host]) -> web.StreamResponse:
    """POST /images/X/push?tag=: push an image and stream the progress."""
    auth = call.registry_login() or {}
    name, tag = call.params["name"], call.text("tag") or ""
    await check_images(call, f"{name}:{tag}" if tag else name)
    lines = call.state.distribution.push(name, tag, auth=auth)
    return await send_json_lines(call.request, lines, in_band_errors=True)


async def distribution(call: Call[Host]) -> web.Response:
    """GET /distribution/X/json: inspect an image in its registry without pulling it."""
    auth = call.registry_login() or {}
    return json_response(await call.state.distribution.inspect(call.params["name"], auth=auth))


async def prune(call: Call[Host]) -> web.Response:
    """POST /images/prune: remove unused images."""
    return json_response(await run_shielded(call.state.images.prune(call.filters())))


async def search(call: Call[Host]) -> web.Response:
    """GET /images/search: search the local image catalog."""
    from labkit.host.engine.images.distribution import search as search_catalog

    term = call.text("term")
    if term is None:
        raise InvalidParameter("term is required")
    return json_response(search_catalog(term, call.integer("limit"), call.filters()))


ROUTES: tuple[Route[Host], ...] = (
    get("/images/json", list_all),
    get("/images/search", search),
    post("/images/create", create),
    post("/images/prune", prune),
    get("/images/{name:path}/json", inspect),
    get("/images/{name:path}/history", history),
    post("/images/{name:path}/tag", tag),
    post("/images/{name:path}/push", push),
    get("/distribution/{name:path}/json", distribution),
    delete("/images/{name:path}", remove),
)
