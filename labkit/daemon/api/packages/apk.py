"""An index for apk, with Alpine packages built from Debian's.

GET /apk/index          a line `NAME VERSION` for each package
GET /apk/NAME.info      `ok` with version, origin and size; `unknown`; `unavailable` with a reason
GET /apk/NAME.tar.gz    the files, to be unpacked at /
"""

from __future__ import annotations

import logging

from aiohttp import web

from labkit.base.errors import LabkitError, NotFound, Unavailable
from labkit.daemon.api.packages.thread_pool import in_thread
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Route, get

_LOG = logging.getLogger("labkit.packages")


async def _index(_: Call[None]) -> web.Response:
    from labkit.host.offline.standins.apk_packages import available

    versions = await in_thread(available)
    lines = (f"{name} {version}".rstrip() for name, version in versions.items())
    return web.Response(text="\n".join(lines) + "\n")


async def _info(call: Call[None]) -> web.Response:
    from labkit.host.offline.standins.apk_packages import PACKAGES, pack

    name = call.params["name"]
    if name not in PACKAGES:
        return web.Response(text="unknown\n")
    try:
        packed = await in_thread(lambda: pack(name))
    except LabkitError as error:
        _LOG.warning("apk add %s: %s", name, error)
        return web.Response(text=f"unavailable\nwhy {error.message}\n")
    lines = ("ok", f"version {packed.version}", f"origin {packed.origin}", f"size {packed.size}")
    return web.Response(text="\n".join(lines) + "\n")


async def _archive(call: Call[None]) -> web.StreamResponse:
    from labkit.host.offline.standins.apk_packages import PACKAGES, pack

    name = call.params["name"]
    if name not in PACKAGES:
        raise NotFound(f"there is no package {name}")
    try:
        packed = await in_thread(lambda: pack(name))
    except LabkitError as error:
        raise Unavailable("the package is not available here") from error
    return web.FileResponse(packed.file, headers={"Content-Type": "application/gzip"})


APK_ROUTES: list[Route[None]] = [
    get("/apk/index", _index),
    get("/apk/{name}.info", _info),
    get("/apk/{name}.tar.gz", _archive),
]
