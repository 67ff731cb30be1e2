"""A Debian repository for apt: the packages of this machine's apt, or else the cached ones.

    GET /apt/dists/lab/Release                                     names the list by its hash
    GET /apt/dists/lab/main/binary-ARCH/by-hash/SHA256/DIGEST      the list of packages
    GET /apt/pool/ARCHIVE/SHA256/WHERE                             a package

There is no InRelease and no signature: the machine's own apt has checked Debian's, and the source
of packages in stand-ins says `Trusted: yes`.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from aiohttp import web

from labkit.base.errors import LabkitError, NotFound, Unavailable
from labkit.daemon.api.packages.thread_pool import in_thread
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Route, get

if TYPE_CHECKING:
    from labkit.host.offline.package_index.debian import DebianIndex


_T = TypeVar("_T")


@cache
def _index() -> DebianIndex:
    """Return the index shared by all hosts of the lab, creating it on the first request."""
    from labkit.host.offline.package_index.debian import DebianIndex

    return DebianIndex()


async def _lookup(query: Callable[[], _T]) -> _T:
    """Run `query` in a thread. Errors other than Unavailable become NotFound."""
    try:
        return await in_thread(query)
    except Unavailable:
        raise
    except LabkitError as error:
        raise NotFound(error.message) from error


async def _release(_: Call[None]) -> web.Response:
    return web.Response(body=await _lookup(lambda: _index().release()))


async def _list(call: Call[None]) -> web.FileResponse:
    digest = call.params["digest"]
    return _file(await _lookup(lambda: _index().package_list(digest)))


async def _package(call: Call[None]) -> web.FileResponse:
    params = call.params
    return _file(
        await _lookup(
            lambda: _index().package(params["archive"], params["sha256"], params["where"])
        )
    )


def _file(path: Path) -> web.FileResponse:
    return web.FileResponse(path, headers={"Content-Type": "application/octet-stream"})


DEBIAN_ROUTES: list[Route[None]] = [
    get("/apt/dists/lab/Release", _release),
    get("/apt/dists/lab/main/{architecture}/by-hash/SHA256/{digest}", _list),
    get("/apt/pool/{archive}/{sha256}/{where:path}", _package),
]
