"""Blob endpoints: fetching with ranges, and the three ways of pushing (spec, "Pushing blobs")."""

from __future__ import annotations

import asyncio
import re
from typing import TYPE_CHECKING

from aiohttp import web

from labkit.daemon.api.registry.errors import RegistryError
from labkit.daemon.api.registry.names import check_digest, check_name
from labkit.daemon.api.registry.uploads import Upload
from labkit.daemon.http.call import Call

if TYPE_CHECKING:
    from labkit.daemon.api.registry.registry import Registry


_CONTENT_RANGE = re.compile(r"(?:bytes[ =])?([0-9]{1,19})-([0-9]{1,19})(?:/.*)?\Z")


def _created(name: str, digest: str) -> web.Response:
    headers = {"Location": f"/v2/{name}/blobs/{digest}", "Docker-Content-Digest": digest}
    return web.Response(status=201, headers=headers)


def _upload_headers(upload: Upload) -> dict[str, str]:
    return {
        "Location": f"/v2/{upload.name}/blobs/uploads/{upload.id}",
        "Range": upload.range,
        "Docker-Upload-UUID": upload.id,
    }


async def download(call: Call[Registry]) -> web.StreamResponse:
    """Handle GET and HEAD /v2/NAME/blobs/DIGEST, including range requests (RFC 9110, 14)."""
    digest = check_digest(call.params["reference"])
    path = await asyncio.to_thread(call.state.storage.blob, call.params["name"], digest)
    headers = {
        "Content-Type": "application/octet-stream",
        "Docker-Content-Digest": digest,
        # A year: the content of a digest never changes.
        "Cache-Control": "max-age=31536000",
        "Accept-Ranges": "bytes",
    }
    return web.FileResponse(path, headers=headers)


async def remove(call: Call[Registry]) -> web.Response:
    """Handle DELETE /v2/NAME/blobs/DIGEST: remove a blob from the repository."""
    call.state.allow_delete()
    digest = check_digest(call.params["reference"])
    await asyncio.to_thread(call.state.storage.remove_blob, call.params["name"], digest)
    return web.Response(status=202, headers={"Docker-Content-Digest": digest})


async def begin(call: Call[Registry]) -> web.Response:
    """Handle POST /v2/NAME/blobs/uploads/: start an upload, mount a blob or store a whole blob."""
    registry, name, query = call.state, call.params["name"], call.request.query
    mount, source = query.get("mount"), query.get("from")
    if mount and source:
        mount_digest, source_name = check_digest(mount), check_name(source)
        # If the blob cannot be mounted, the specification asks for an ordinary upload instead.
        if await asyncio.to_thread(registry.storage.mount, name, mount_digest, source_name):
            return _created(name, mount_digest)
    digest = check_digest(query["digest"]) if "digest" in query else ""
    upload = await asyncio.to_thread(registry.uploads.begin, name)
    if not digest:
        return web.Response(status=202, headers=_upload_headers(upload))
    async with registry.uploads.locked(name, upload.id):
        return await _finish_upload(call, upload, digest)


async def _finish_upload(call: Call[Registry], upload: Upload, digest: str) -> web.Response:
    await upload.append(call.request.content.iter_any())
    await call.state.uploads.seal(upload, digest)
    return _created(upload.name, digest)


def _check_range(request: web.Request, upload: Upload) -> None:
    """Check that a chunk continues the upload. Raises RegistryError RANGE_INVALID, SIZE_INVALID."""
    header = request.headers.get("Content-Range")
    if header is None:
        return
    match = _CONTENT_RANGE.match(header.strip())
    first, last = (int(match[1]), int(match[2])) if match else (-1, -1)
    if first != upload.size or last < first:
        raise RegistryError("RANGE_INVALID", header[:64], headers=_upload_headers(upload))
    length = request.content_length
    if length is not None and length != last - first + 1:
        raise RegistryError("SIZE_INVALID", header[:64], headers=_upload_headers(upload))


async def append(call: Call[Registry]) -> web.Response:
    """Handle PATCH /v2/NAME/blobs/uploads/ID: append a chunk or a stream of any length."""
    async with call.state.uploads.locked(call.params["name"], call.params["upload"]) as upload:
        _check_range(call.request, upload)
        await upload.append(call.request.content.iter_any())
        return web.Response(status=202, headers=_upload_headers(upload))


async def complete(call: Call[Registry]) -> web.Response:
    """Handle PUT /v2/NAME/blobs/uploads/ID?digest=: append any body and complete the upload."""
    if "digest" not in call.request.query:
        raise RegistryError("DIGEST_INVALID", message="digest parameter missing")
    digest = check_digest(call.request.query["digest"])
    async with call.state.uploads.locked(call.params["name"], call.params["upload"]) as upload:
        _check_range(call.request, upload)
        return await _finish_upload(call, upload, digest)


async def status(call: Call[Registry]) -> web.Response:
    """Handle GET /v2/NAME/blobs/uploads/ID: return the upload's progress."""
    async with call.state.uploads.locked(call.params["name"], call.params["upload"]) as upload:
        return web.Response(status=204, headers=_upload_headers(upload))


async def cancel(call: Call[Registry]) -> web.Response:
    """Handle DELETE /v2/NAME/blobs/uploads/ID: cancel the upload."""
    async with call.state.uploads.locked(call.params["name"], call.params["upload"]) as upload:
        await asyncio.to_thread(call.state.uploads.cancel, upload)
        return web.Response(status=204)
