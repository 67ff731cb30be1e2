"""The HTTP routes and handlers of the OCI distribution specification 1.1, over one Storage."""

from __future__ import annotations

import asyncio
import errno
import json
import logging
import re
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any
from urllib.parse import urlencode

from aiohttp import web

from labkit.daemon.api.registry import blobs
from labkit.daemon.api.registry.access import Access
from labkit.daemon.api.registry.errors import RegistryError, RegistryErrorFormat
from labkit.daemon.api.registry.manifests import INDEX, MANIFEST_BYTES_MAX
from labkit.daemon.api.registry.names import check_digest, check_name
from labkit.daemon.api.registry.registry import Registry
from labkit.daemon.api.registry.storage import Storage, page
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Route, build_app

_LOG = logging.getLogger("labkit.registry")
_VERSION = {"Docker-Distribution-Api-Version": "registry/2.0"}
_PAGE = 100
_PAGE_MAX = 1000

Handler = Callable[[Call[Registry]], Awaitable[web.StreamResponse]]


def _json(
    value: Any, headers: Mapping[str, str] | None = None, content_type: str = "application/json"
) -> web.Response:
    body = json.dumps(value, separators=(",", ":")).encode() + b"\n"
    return web.Response(body=body, headers={"Content-Type": content_type, **(headers or {})})


async def _ping(_: Call[Registry]) -> web.Response:
    return _json({})


# -- lists ---------------------------------------------------------------------------------------


def _limit(request: web.Request, default: int, maximum: int) -> int:
    text = request.query.get("n")
    if text is None:
        return default
    if not re.fullmatch(r"[0-9]{1,9}", text) or int(text) > maximum:
        raise RegistryError("PAGINATION_NUMBER_INVALID", {"n": text[:32]})
    return int(text)


def _paginate(request: web.Request, names: list[str], default: int, maximum: int) -> Any:
    """Return one page of a list and the Link header for the next page (RFC 5988)."""
    limit = _limit(request, default, maximum)
    entries, more = page(names, request.query.get("last", ""), limit)
    if not (more and entries):
        return entries, {}
    query = urlencode({"n": limit, "last": entries[-1]})
    return entries, {"Link": f'<{request.rel_url.raw_path}?{query}>; rel="next"'}


async def _catalog(call: Call[Registry]) -> web.Response:
    names = await asyncio.to_thread(call.state.storage.repositories)
    entries, headers = _paginate(call.request, names, _PAGE, _PAGE_MAX)
    return _json({"repositories": entries}, headers)


async def _tags(call: Call[Registry]) -> web.Response:
    names = await asyncio.to_thread(call.state.storage.tags, call.params["name"])
    entries, headers = _paginate(call.request, names, len(names), 1 << 30)
    return _json({"name": call.params["name"], "tags": entries}, headers)


async def _referrers(call: Call[Registry]) -> web.Response:
    digest = check_digest(call.params["reference"])
    descriptors = await asyncio.to_thread(call.state.storage.referrers, call.params["name"], digest)
    headers = {}
    artifact_type = call.request.query.get("artifactType")
    if artifact_type:
        descriptors = [item for item in descriptors if item.get("artifactType") == artifact_type]
        headers["OCI-Filters-Applied"] = "artifactType"
    return _json({"schemaVersion": 2, "mediaType": INDEX, "manifests": descriptors}, headers, INDEX)


# -- manifests -----------------------------------------------------------------------------------


async def _get_manifest(call: Call[Registry]) -> web.Response:
    digest, kind, data = await asyncio.to_thread(
        call.state.storage.manifest, call.params["name"], call.params["reference"]
    )
    headers = {"Content-Type": kind, "Docker-Content-Digest": digest, "ETag": f'"{digest}"'}
    if digest in call.request.headers.get("If-None-Match", ""):
        return web.Response(status=304, headers=headers)
    return web.Response(body=data, headers=headers)


async def _put_manifest(call: Call[Registry]) -> web.Response:
    data = bytearray()
    async for chunk in call.request.content.iter_any():
        data += chunk
        if len(data) > MANIFEST_BYTES_MAX:
            raise RegistryError("MANIFEST_INVALID", "the manifest is too large", status=413)
    digest, subject = await asyncio.to_thread(
        call.state.storage.put_manifest,
        call.params["name"],
        call.params["reference"],
        bytes(data),
        call.request.headers.get("Content-Type", ""),
    )
    headers = {
        "Location": f"/v2/{call.params['name']}/manifests/{digest}",
        "Docker-Content-Digest": digest,
    }
    if subject is not None:
        headers["OCI-Subject"] = subject
    return web.Response(status=201, headers=headers)


async def _delete_manifest(call: Call[Registry]) -> web.Response:
    call.state.allow_delete()
    await asyncio.to_thread(
        call.state.storage.remove_manifest, call.params["name"], call.params["reference"]
    )
    return web.Response(status=202)


# -- routes --------------------------------------------------------------------------------------


async def _health(_: Call[Registry]) -> web.Response:
    """Answer a health check on `/`, as the reference registry does; not in the specification."""
    return web.Response(headers={"Cache-Control": "no-cache"})


def _with_access_check(handler: Handler) -> Handler:
    """Wrap a handler with the access check and repository name validation."""

    async def guarded(call: Call[Registry]) -> web.StreamResponse:
        await call.state.access.check(call.request)
        if "name" in call.params:
            check_name(call.params["name"])
        try:
            return await handler(call)
        except ConnectionError:
            raise
        except OSError as error:
            _LOG.exception("%s %s failed", call.request.method, call.request.path_qs)
            full = error.errno in (errno.ENOSPC, errno.EDQUOT)
            why = "no space left on the registry's disk" if full else str(error.strerror)
            raise RegistryError("UNKNOWN", why) from error

    return guarded


_UPLOADS = "/v2/{name:path}/blobs/uploads"
_ENDPOINTS: tuple[tuple[str, str, Handler], ...] = (
    ("GET", "/v2/", _ping),
    ("GET", "/v2", _ping),
    ("GET", "/v2/_catalog", _catalog),
    ("GET", "/v2/{name:path}/tags/list", _tags),
    ("GET", "/v2/{name:path}/referrers/{reference}", _referrers),
    ("GET", "/v2/{name:path}/manifests/{reference}", _get_manifest),
    ("PUT", "/v2/{name:path}/manifests/{reference}", _put_manifest),
    ("DELETE", "/v2/{name:path}/manifests/{reference}", _delete_manifest),
    ("POST", _UPLOADS, blobs.begin),
    ("POST", f"{_UPLOADS}/", blobs.begin),
    ("GET", f"{_UPLOADS}/{{upload}}", blobs.status),
    ("PATCH", f"{_UPLOADS}/{{upload}}", blobs.append),
    ("PUT", f"{_UPLOADS}/{{upload}}", blobs.complete),
    ("DELETE", f"{_UPLOADS}/{{upload}}", blobs.cancel),
    ("GET", "/v2/{name:path}/blobs/{reference}", blobs.download),
    ("DELETE", "/v2/{name:path}/blobs/{reference}", blobs.remove),
)


def _routes() -> Iterator[Route[Registry]]:
    yield from (Route(method, "/", _health) for method in ("GET", "HEAD"))
    for method, path, handler in _ENDPOINTS:
        yield Route(method, path, _with_access_check(handler))
        if method == "GET":  # HEAD is GET without its body, everywhere
            yield Route("HEAD", path, _with_access_check(handler))


def build_registry_app(
    storage: Storage,
    *,
    access: Access | None = None,
    can_delete: bool = True,
) -> web.Application:
    """Build the application for one registry directory."""
    access = access or Access(None, all_write=False)
    registry = Registry(storage, access=access, can_delete=can_delete)

    async def sweep(_: web.Application) -> None:
        await asyncio.to_thread(registry.uploads.sweep)

    app = build_app(
        registry, _routes(), versioned=False, headers=_VERSION, errors=RegistryErrorFormat()
    )
    app.on_startup.append(sweep)
    return app
