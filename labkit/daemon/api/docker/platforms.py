"""The `--platform` option of commands on local images: inspect, history, save, push and rmi.

Since API 1.48 clients send `{"os": "linux", "architecture": "arm64"}`; older ones sent text.
"""

from __future__ import annotations

import asyncio
import json
from typing import TYPE_CHECKING, Protocol

from labkit.base.errors import InvalidParameter
from labkit.daemon.http.call import Call
from labkit.host.image.platforms import require_platform

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore


class _Ports(Protocol):
    @property
    def images(self) -> ImageStore: ...


class Host(Protocol):
    """The engine interface that the platform check needs: the image store."""

    @property
    def ports(self) -> _Ports: ...


def requested_platform(call: Call[object]) -> str:
    """Return the requested platform, such as `linux/arm64`, or "" if there is none.

    Raises InvalidParameter for invalid JSON.
    """
    values = call.texts("platform") or call.texts("platforms")
    if not values:
        return ""
    if not values[0].startswith("{"):
        return values[0]
    try:
        platform = json.loads(values[0])
    except (ValueError, RecursionError):
        raise InvalidParameter("failed to parse platform: it is not JSON") from None
    components = [platform.get(key) for key in ("os", "architecture", "variant")]
    return "/".join(str(component) for component in components if component)


async def check_images(call: Call[Host], *names: str) -> None:
    """Raise NotFound if one of the images exists, but not for the requested platform."""
    requested = requested_platform(call)
    if requested:
        store = call.state.ports.images
        for name in names:
            require_platform(await asyncio.to_thread(store.get, name), name, requested)
