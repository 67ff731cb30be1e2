"""The responses that the package indexes share."""

from __future__ import annotations

import logging
import threading
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from aiohttp import web

from labkit.base.errors import LabkitError, NotFound
from labkit.daemon.api.packages.thread_pool import in_thread

if TYPE_CHECKING:
    from labkit.host.offline.package_index.cache import Download


_T = TypeVar("_T")
_LOG = logging.getLogger("labkit.packages")


async def lookup(query: Callable[[], _T]) -> _T:
    """Run `query` in a thread, and raise any LabkitError as NotFound."""
    try:
        return await in_thread(query)
    except LabkitError as error:
        # Clients of a package index only distinguish present from absent.
        raise NotFound(error.message) from error


class _Reader:
    """A download that threads read and close. A read goes on after its handler is cancelled."""

    def __init__(self, download: Download) -> None:
        self._download = download
        self._received = 0
        self._lock = threading.Lock()

    def read(self) -> bytes:
        with self._lock:
            data = next(self._download.pieces, b"")
            self._received += len(data)
            if self._received == self._download.size:
                # Verify and cache the file now: the client may hang up after the last byte.
                next(self._download.pieces, None)
            return data

    def close(self) -> None:
        with self._lock:
            self._download.pieces.close()


async def send_file(
    request: web.Request, find: Callable[[], Path | Download]
) -> web.StreamResponse:
    """Send a local file, or stream one while it is downloaded."""
    download = await lookup(find)
    if isinstance(download, Path):
        return web.FileResponse(download, headers={"Content-Type": "application/octet-stream"})
    response = web.StreamResponse(headers={"Content-Type": "application/octet-stream"})
    response.content_length = download.size
    if download.size is None:
        response.enable_chunked_encoding()
    await response.prepare(request)
    reader = _Reader(download)
    try:
        while data := await in_thread(reader.read):
            await response.write(data)
    except LabkitError as error:
        _LOG.warning("packages: %s", error)
        # The client must not mistake this for a complete file.
        if request.transport is not None:
            request.transport.abort()
        return response
    finally:
        await in_thread(reader.close)
    await response.write_eof()
    return response
