"""Image endpoints of the lab API: the catalog, blob verification, manifests and offline bundles."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from aiohttp import web

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, parse
from labkit.base.errors import InvalidParameter, Unavailable
from labkit.daemon.api.docker.pipes import RequestBody, prefetch_first_chunk, stream_from_thread
from labkit.daemon.api.docker.streams import send_bytes, send_json_lines
from labkit.daemon.docker_host.image_cache import open_cache
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, get, post
from labkit.host.image.registry.cached_pull import restore_cached

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab


_LOADED = "Loaded image: "


async def catalog(_: Call[Lab]) -> web.Response:
    """GET /v1/images/catalog: list the course's images and their offline availability."""
    from labkit.host.offline.bundles import cached_image_names
    from labkit.host.offline.course import course_images, default_bundle_images

    return json_response(
        {
            "images": [asdict(image) for image in course_images()],
            "bundle": default_bundle_images(),
            "kept": await asyncio.to_thread(cached_image_names),
        }
    )


def _names(body: dict[str, Any]) -> list[str]:
    names = body.get("images") or []
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise InvalidParameter("images must be a list of names")
    return names


async def verify(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/images/verify {"images"}: re-read all blobs and stream one result per image.

    Without names, all images are verified. `wrong` contains one message for each problem.
    """
    names = _names(await call.optional_body())
    store = call.state.images
    if not names:
        names = [image.id for image in await asyncio.to_thread(store.images, all=True)]

    async def results() -> AsyncIterator[dict[str, Any]]:
        for name in names:
            image = await asyncio.to_thread(store.get, name)
            problems = await asyncio.to_thread(store.verify, name)
            yield {"image": name, "id": image.id, "tags": list(image.repo_tags), "wrong": problems}

    return await send_json_lines(call.request, results(), in_band_errors=True)


async def unpack(call: Call[Lab]) -> web.Response:
    """POST /v1/images/unpack {"images"}: unpack the layers of which only archives are left."""
    store = call.state.images
    for name in _names(await call.body()):
        await asyncio.to_thread(store.layer_paths, store.get(name))
    return json_response({})


async def bundle(call: Call[Lab]) -> web.StreamResponse:
    """GET /v1/images/bundle?names=…&packages=: stream local images as a tar of an OCI layout.

    With `packages`, the bundle includes the packages that apk, apt, npm and pip installed.
    """
    from labkit.host.image.save_load import save
    from labkit.host.offline.package_index import bundle as package_bundle

    names = [name for name in call.request.query.getall("names", []) if name]
    if not names:
        raise InvalidParameter("no images were specified")
    store = call.state.images
    has_packages = (
        call.flag("packages")
        and await asyncio.to_thread(package_bundle.export_package_cache, store) > 0
    )
    if has_packages:
        names.append(package_bundle.NAME)
    try:
        chunks = stream_from_thread(lambda write: save(store, names, write))
        return await send_bytes(
            call.request, await prefetch_first_chunk(chunks), "application/x-tar"
        )
    finally:
        if has_packages:
            await asyncio.to_thread(store.remove, package_bundle.NAME)


async def load_bundle(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/images/load-bundle: load a bundle's images into the store and the catalog."""
    from labkit.host.image.save_load import load
    from labkit.host.offline.bundles import cache_image
    from labkit.host.offline.package_index import bundle as package_bundle

    store = call.state.images
    lines: Iterator[dict[str, Any]] = load(store, RequestBody(call.request))

    async def results() -> AsyncIterator[dict[str, Any]]:
        while (line := await asyncio.to_thread(next, lines, None)) is not None:
            message = str(line.get("stream", "")).strip()
            if not message.startswith(_LOADED):
                if "progressDetail" not in line:
                    yield line
                continue
            name = message.removeprefix(_LOADED)
            if name == package_bundle.NAME:
                yield {
                    "packages": await asyncio.to_thread(package_bundle.import_package_cache, store)
                }
                continue
            digest = await asyncio.to_thread(cache_image, store, name)
            await asyncio.to_thread(open_cache(call.state.paths).add, store, parse(name))
            yield {"image": name, "digest": digest}

    return await send_json_lines(call.request, results(), in_band_errors=True)


async def pull_mirrored(call: Call[Lab]) -> web.StreamResponse:
    """POST /v1/images/pull-mirrored?name=X@DIGEST&mirror=URL: pull from there, without a login."""
    from labkit.host.engine.images.images import disk_errors
    from labkit.host.image.registry.options import RegistryOptions
    from labkit.host.image.registry.pull import download
    from labkit.records.course.image_sources import url_problem

    name, mirror = parse(call.text("name") or ""), call.text("mirror") or ""
    if not name.digest or name.domain != DEFAULT_DOMAIN:
        raise InvalidParameter(f"cannot pull {name.familiar}: it needs a digest of docker.io")
    if problem := url_problem(mirror):
        raise InvalidParameter(f"cannot pull {name.familiar}: the mirror {problem}")
    options = RegistryOptions(course_mirror=mirror)

    async def lines() -> AsyncIterator[dict[str, Any]]:
        with disk_errors(f"pull {name.familiar}"):
            async for line in download(call.state.images, name, options):
                yield line

    return await send_json_lines(call.request, lines(), in_band_errors=True)


async def add_to_cache(call: Call[Lab]) -> web.Response:
    """POST /v1/images/cache/add?name=X: keep a pulled image for the learner's other labs."""
    name = parse(call.text("name") or "")
    await asyncio.to_thread(open_cache(call.state.paths).add, call.state.images, name)
    return json_response({})


async def find_in_cache(call: Call[Lab]) -> web.Response:
    """GET /v1/images/cache?name=X: say whether the cache has an image."""
    name = parse(call.text("name") or "").with_default_tag()
    image = await asyncio.to_thread(open_cache(call.state.paths).find, name)
    return json_response({"is_cached": image is not None})


async def restore_from_cache(call: Call[Lab]) -> web.Response:
    """POST /v1/images/cache/restore?name=X: take an image from the cache, without a request."""
    name = parse(call.text("name") or "").with_default_tag()
    store = call.state.images
    lines = await asyncio.to_thread(restore_cached, store.cache, store, name)
    return json_response({"restored": lines is not None})


async def prune_cache(call: Call[Lab]) -> web.Response:
    """POST /v1/images/cache/prune: remove the cached images that no lab has."""
    freed_bytes = await asyncio.to_thread(open_cache(call.state.paths).prune, call.state.images)
    return json_response({"freed_bytes": freed_bytes})


async def manifest(call: Call[Lab]) -> web.Response:
    """GET /v1/images/manifest?of=X&insecure=&config=: fetch a manifest or its image configuration.

    The body is byte for byte what the registry stores, and Content-Type is its media type.
    Credentials are passed in X-Registry-Auth, as in Docker's API.
    """
    from labkit.host.engine.images.distribution import manifest as fetch

    reference = call.text("of")
    if reference is None:
        raise InvalidParameter("no image was specified", hint="of=localhost:5000/web:1")
    auth = call.registry_login() or {}
    insecure, config = call.flag("insecure"), call.flag("config")
    media_type, data = await fetch(
        call.state.images, reference, auth=auth, insecure=insecure, config=config
    )
    return web.Response(body=data, content_type=media_type)


async def release(call: Call[Lab]) -> web.Response:
    """GET /v1/images/release?of=X: resolve a tag to its version, digest and size, for a lock."""
    from labkit.host.image.registry.availability import offline_mode
    from labkit.host.image.registry.credentials import options_from_auth
    from labkit.host.image.registry.releases import resolve_release

    reference = parse(call.text("of") or "").with_default_tag()
    if reference.digest:
        raise InvalidParameter(f"cannot lock {reference.familiar}: it already names a digest")
    if offline_mode():
        raise Unavailable(
            f"cannot lock {reference.familiar}: this lab asks no registry",
            hint="restart it without --offline and LABKIT_OFFLINE",
        )
    return json_response(await resolve_release(reference, options_from_auth(call.registry_login())))


ROUTES: tuple[Route, ...] = (
    get("/v1/images/catalog", catalog),
    get("/v1/images/bundle", bundle),
    get("/v1/images/cache", find_in_cache),
    get("/v1/images/manifest", manifest),
    get("/v1/images/release", release),
    post("/v1/images/cache/add", add_to_cache),
    post("/v1/images/cache/prune", prune_cache),
    post("/v1/images/cache/restore", restore_from_cache),
    post("/v1/images/pull-mirrored", pull_mirrored),
    post("/v1/images/unpack", unpack),
    post("/v1/images/verify", verify),
    post("/v1/images/load-bundle", load_bundle),
)
