"""Swarm autolock: a restarted manager waits for the unlock key.

The key is stored in the Cluster record, which is encrypted on the managers' disks. After a restart
the user must supply it with `docker swarm unlock`.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
from collections.abc import Callable, Sequence
from pathlib import Path

from aiohttp import web

from labkit.base.errors import InvalidParameter
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.controlplane.members.keys import Locked, read_key
from labkit.daemon.http.call import json_response, parse_json
from labkit.daemon.http.routing import ErrorFormat, build_app
from labkit.world.real.cipher import AesGcm

__all__ = ["key_for", "lock_of", "new_unlock_key", "wait_for_key"]

_PREFIX = "SWMKEY-1-"


def new_unlock_key() -> str:
    """Return a new unlock key in its printable form."""
    return _PREFIX + base64.b64encode(AesGcm.new_key()).decode().rstrip("=")


def lock_of(key: str) -> AesGcm | None:
    """Return the cipher for an unlock key, or None for no key. Raises InvalidParameter."""
    if not key:
        return None
    try:
        if not key.startswith(_PREFIX):
            raise ValueError
        # Like SwarmKit's, the key is printed without padding; 32 bytes need one `=`.
        return AesGcm(base64.b64decode(key[len(_PREFIX) :] + "=", validate=True))
    except (ValueError, binascii.Error, InvalidParameter):
        raise InvalidParameter("swarm could not be unlocked: invalid key provided") from None


async def key_for(context: Context, folder: Path, control: str) -> str:
    """Return the store's unlock key, waiting for it if locked; empty if there is no lock."""
    try:
        await asyncio.to_thread(read_key, folder / "key", None)
    except Locked:
        record = Members.found_in(folder)
        assert record is not None
        names = list(record["managers"].values())
        return await wait_for_key(context, folder, names, context.ready, control)
    return ""


async def wait_for_key(
    context: Context,
    folder: Path,
    managers: Sequence[str],
    on_listening: Callable[[], None] = lambda: None,
    control: str = "",
) -> str:
    """Report the swarm as locked on these managers' sockets until the key is supplied."""
    unlocked: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    async def answer(request: web.Request) -> web.StreamResponse:
        if request.path.endswith("/swarm/info"):
            return json_response({"LocalNodeState": "locked", "ControlAvailable": False})
        if not request.path.endswith("/swarm/unlock"):
            raise Locked
        body = parse_json(await request.text())
        key = str(body.get("UnlockKey") or "") if isinstance(body, dict) else ""
        await asyncio.to_thread(_check, folder / "key", key)
        if not unlocked.done():
            unlocked.set_result(key)
        return web.Response()

    async def ignore(_: web.Request) -> web.Response:
        """Ignore labkitd's manager announcements; they are reconciled once the store is open."""
        return json_response({})

    sockets = dict.fromkeys(managers, answer) | ({control: ignore} if control else {})
    try:
        for name, handler in sockets.items():
            app = build_app(None, (), errors=ErrorFormat(), otherwise=handler)
            await context.listen(name, app)
        on_listening()
        return await unlocked
    finally:
        for name in sockets:
            await context.unlisten(name)


def _check(path: Path, key: str) -> None:
    try:
        # An empty key would mean "no lock" to `lock_of`; it must fail as an invalid one.
        read_key(path, lock_of(key or "none"))
    except InvalidParameter:
        raise InvalidParameter("swarm could not be unlocked: invalid key provided") from None
