"""Swarm autolock: a restarted manager waits for the unlock key.

The key is stored in the Cluster record, which is encrypted on the managers' disks. After a restart
the user must supply it with `docker swarm unlock`.
"""

from __future__ import annotations

import asyncio
import base64
import binascii
import secrets
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

from aiohttp import web
from aiohttp.typedefs import Handler

from labkit.base.environment.real.cipher import AesGcm
from labkit.base.errors import InvalidParameter
from labkit.daemon.controlplane.context import Context
from labkit.daemon.controlplane.members.group import Members
from labkit.daemon.controlplane.members.keys import Locked, read_key
from labkit.daemon.http.call import json_response, parse_json
from labkit.daemon.http.routing import ErrorFormat, build_app

_PREFIX = "SWMKEY-1-"
_INVALID_KEY = "swarm could not be unlocked: invalid key provided"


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
        raise InvalidParameter(_INVALID_KEY) from None


async def key_for(
    context: Context,
    folder: Path,
    control: str,
    on_still_locked: Callable[[list[str]], None] = lambda _: None,
) -> str:
    """Return the store's unlock key, waiting for it if locked; empty if there is no lock.

    `on_still_locked` receives the managers other than the one on which the key was entered.
    """
    try:
        await asyncio.to_thread(read_key, folder / "key", None)
    except Locked:
        record = Members.found_in(folder)
        assert record is not None
        names = list(record["managers"].values())
        return await wait_for_key(
            context, folder, names, context.ready, control, on_still_locked=on_still_locked
        )
    return ""


async def wait_for_key(
    context: Context,
    folder: Path,
    managers: Sequence[str],
    on_listening: Callable[[], None] = lambda: None,
    control: str = "",
    *,
    expected: str = "",
    on_still_locked: Callable[[list[str]], None] = lambda _: None,
) -> str:
    """Report these managers as locked until one gets the key: `expected`, or else the store's."""
    unlocked: asyncio.Future[str] = asyncio.get_running_loop().create_future()

    async def answer(manager: str, request: web.Request) -> web.StreamResponse:
        if request.path.endswith("/swarm/info"):
            return json_response({"LocalNodeState": "locked", "ControlAvailable": False})
        if not request.path.endswith("/swarm/unlock"):
            raise Locked
        body = parse_json(await request.text())
        key = str(body.get("UnlockKey") or "") if isinstance(body, dict) else ""
        if not expected:
            await asyncio.to_thread(_check, folder / "key", key)
        elif not secrets.compare_digest(key.encode(errors="replace"), expected.encode()):
            raise InvalidParameter(_INVALID_KEY)
        if not unlocked.done():
            on_still_locked([name for name in managers if name != manager])
            unlocked.set_result(key)
        return web.Response()

    async def ignore(_: web.Request) -> web.Response:
        """Ignore labkitd's manager announcements; they are reconciled once the store is open."""
        return json_response({})

    sockets: dict[str, Handler] = {name: partial(answer, name) for name in managers}
    if control:
        sockets[control] = ignore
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
        raise InvalidParameter(_INVALID_KEY) from None
