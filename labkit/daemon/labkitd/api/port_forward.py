"""On-demand forwarding of a loopback port to a container's unpublished port.

`%lab open web:80` uses this. The kernel chooses the port, and only the lab's user can connect.
A forward is tied to one container, whose address is looked up for each connection. It therefore
survives restarts and network changes, and never reaches another container that reuses the address.
It closes when the container is removed or the daemon exits. It is not stored in the container's
record, because it is not part of the container's configuration.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from weakref import WeakKeyDictionary

from aiohttp import web

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, Unsupported
from labkit.daemon.http.call import Call, json_response
from labkit.daemon.http.routing import Route, post

if TYPE_CHECKING:
    from labkit.daemon.labkitd.lab import Lab
    from labkit.host.engine.engine import Engine
    from labkit.host.network.proxy import TcpProxy


_LOOPBACK = "127.0.0.1"
_FORWARDS_MAX = 200


class _Forwards:
    """The port forwards of one lab, keyed by container ID and container port."""

    def __init__(self, lab: Lab) -> None:
        self._engine = lab.engine
        self._proxies: dict[tuple[str, int], TcpProxy] = {}
        lab.engine.events.subscribe(self._on_event)

    def open(self, identifier: str, port: int) -> int:
        """Return the local port that forwards to a container port, opening it if necessary."""
        from labkit.host.network.proxy import open_private_proxy

        plumbing = self._engine.plumbing
        if plumbing is None:
            raise Unsupported("this lab has no networks", hint="`%lab doctor` shows the reason")
        key = (identifier, port)
        if key not in self._proxies:
            if len(self._proxies) >= _FORWARDS_MAX:
                raise Conflict(
                    f"cannot forward another port: {_FORWARDS_MAX} ports are open already",
                    hint="a forwarded port closes when its container is removed",
                )

            async def find() -> tuple[str, int] | None:
                try:
                    return await _target(self._engine, identifier, port)
                except LabkitError:
                    return None

            self._proxies[key] = open_private_proxy((_LOOPBACK, 0), find, plumbing)
        return self._proxies[key].port

    def _on_event(self, event: dict[str, Any]) -> None:
        if event["Type"] == "container" and event["Action"] == "destroy":
            for key in [key for key in self._proxies if key[0] == event["Actor"]["ID"]]:
                self._engine.tasks.spawn(self._proxies.pop(key).close(), "close a forward")


_forwards: WeakKeyDictionary[Lab, _Forwards] = WeakKeyDictionary()


async def _target(engine: Engine, reference: str, port: int) -> tuple[str, int]:
    """Return a container port's address on the lab host. Raises Conflict or Unsupported."""
    container = await engine.containers.inspect(reference)
    name = str(container["Name"]).removeprefix("/")
    if not container["State"]["Running"]:
        raise Conflict(
            f"container {name} is not running", hint=f"start it first: `%docker start {name}`"
        )
    if container["HostConfig"]["NetworkMode"] == "host":
        return _LOOPBACK, port
    for endpoint in (container["NetworkSettings"].get("Networks") or {}).values():
        if endpoint.get("IPAddress"):
            return str(endpoint["IPAddress"]), port
    raise Unsupported(
        f"container {name} has no address, so its port {port} is unreachable",
        hint="run it on a network, or publish the port: `%docker run -p 8080:80 …`",
    )


async def forward(call: Call[Lab]) -> web.Response:
    """POST /v1/containers/X/forward {"port": N}: forward a local port and return its address."""
    port = (await call.body()).get("port")
    if not isinstance(port, int) or not 0 < port < 65536:
        raise InvalidParameter("'port' must be a number from 1 to 65535")
    lab = call.state
    container = lab.engine.table.find(call.params["id"])
    target = await _target(lab.engine, container.id, port)
    if lab not in _forwards:
        _forwards[lab] = _Forwards(lab)
    local_port = _forwards[lab].open(container.id, port)
    return json_response({"address": _LOOPBACK, "port": local_port, "target": list(target)})


ROUTES: tuple[Route, ...] = (post("/v1/containers/{id}/forward", forward),)
