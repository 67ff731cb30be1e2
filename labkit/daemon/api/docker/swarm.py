"""The engine's swarm endpoints: membership, and requests forwarded to the local manager.

Only managers serve services, tasks, nodes, secrets and configs. Other nodes respond with Docker's
"not a swarm manager" error.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Protocol

from aiohttp import web

from labkit.base.errors import Unavailable, Unsupported
from labkit.base.types import JsonDict
from labkit.daemon.api.docker.versions import adapt_info
from labkit.daemon.http.call import Call, Filters, json_response, run_shielded
from labkit.daemon.http.routing import Route, delete, get, post


class Member(Protocol):
    """A host's swarm membership."""

    async def init(self, body: JsonDict) -> str:
        """Initialise a swarm and return the node's id."""

    async def join(self, body: JsonDict) -> None:
        """Join another host's swarm."""

    async def leave(self, *, force: bool) -> None:
        """Leave the swarm."""

    async def info(self) -> JsonDict:
        """Return the `Swarm` section of GET /info."""

    async def forward(self, request: web.Request) -> web.StreamResponse:
        """Forward a request to the manager on this host."""

    async def overlays(self, query: str) -> list[JsonDict]:
        """Return the result of GET /networks on this host's manager, or [] without a manager."""

    def worker_ingress(self, filters: Filters) -> list[JsonDict]:
        """Return the ingress network if this host is a worker and the filters match it."""

    async def prune_overlays(self, query: str) -> list[str]:
        """Remove the swarm's unused networks if this host is a manager; return their names."""

    def overlay_details(self, identifier: str, *, verbose: bool) -> JsonDict:
        """Return the extra fields of GET /networks/X for an overlay that is active on this host."""

    async def attached(self, body: JsonDict, name: str) -> JsonDict:
        """Allocate addresses on the overlays in a /containers/create body; return the new body."""

    async def detached(self, body: JsonDict) -> None:
        """Release the addresses allocated for a container that was not created."""

    async def connect(self, network: str, body: JsonDict) -> bool:
        """Connect a container to a swarm network. Return False if there is no such network."""

    async def disconnect(self, network: str, body: JsonDict) -> bool:
        """Disconnect a container from a swarm network. Return False if there is no such network."""


INACTIVE: Mapping[str, Any] = {
    "NodeID": "",
    "NodeAddr": "",
    "LocalNodeState": "inactive",
    "ControlAvailable": False,
    "Error": "",
    "RemoteManagers": None,
}
"""The `Swarm` section of GET /info on a host that is not in a swarm."""


def no_manager() -> Unavailable:
    """Return Docker's error for a node that is not a swarm manager."""
    return Unavailable(
        'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to '
        "connect this node to swarm and try again."
    )


class NoSwarmMember:
    """The `Member` implementation for a host that does not support swarm mode."""

    async def init(self, _body: JsonDict) -> str:

        raise Unsupported("this host does not support swarm mode; use the lab's default host")

    async def join(self, _body: JsonDict) -> None:

        await self.init({})

    async def leave(self, *, force: bool) -> None:  # noqa: ARG002

        raise Unavailable("This node is not part of a swarm")

    async def info(self) -> JsonDict:

        return dict(INACTIVE)

    async def forward(self, _request: web.Request) -> web.StreamResponse:

        raise no_manager()

    async def overlays(self, _query: str) -> list[JsonDict]:

        return []

    def worker_ingress(self, _filters: Filters) -> list[JsonDict]:

        return []

    async def prune_overlays(self, _query: str) -> list[str]:

        return []

    def overlay_details(self, _identifier: str, *, verbose: bool) -> JsonDict:  # noqa: ARG002

        return {}

    async def attached(self, body: JsonDict, _name: str) -> JsonDict:

        return body

    async def detached(self, _body: JsonDict) -> None:
        """Do nothing: no addresses were allocated."""

    async def connect(self, _network: str, _body: JsonDict) -> bool:

        return False

    async def disconnect(self, _network: str, _body: JsonDict) -> bool:

        return False


class _System(Protocol):
    async def info(self) -> JsonDict: ...


class Host(Protocol):
    """The engine interface that these endpoints need."""

    @property
    def system(self) -> _System: ...


def routes(member: Member) -> tuple[Route[Host], ...]:
    """Return the swarm routes of one host."""

    async def info(call: Call[Host]) -> web.Response:
        system_info = await call.state.system.info()
        system_info["Swarm"] = await member.info()
        return json_response(adapt_info(system_info, call.version))

    async def init(call: Call[object]) -> web.Response:
        return json_response(await run_shielded(member.init(await call.body())))

    async def join(call: Call[object]) -> web.Response:
        await run_shielded(member.join(await call.body()))
        return web.Response()

    async def leave(call: Call[object]) -> web.Response:
        await run_shielded(member.leave(force=call.flag("force")))
        return web.Response()

    async def forward(call: Call[object]) -> web.StreamResponse:
        return await member.forward(call.request)

    return (
        get("/info", info),
        post("/swarm/init", init),
        post("/swarm/join", join),
        post("/swarm/leave", leave),
        *_manager_routes(forward),
    )


def _manager_routes(
    handler: Callable[[Call[object]], Awaitable[web.StreamResponse]],
) -> tuple[Route[object], ...]:
    """Return the routes that only managers serve."""
    return (
        get("/swarm", handler),
        get("/swarm/unlockkey", handler),
        post("/swarm/unlock", handler),
        post("/swarm/update", handler),
        *(
            method(path, handler)
            for kind in ("nodes", "services", "tasks", "secrets", "configs")
            for method in (get, post, delete)
            for path in (f"/{kind}", f"/{kind}/{{rest:path}}")
        ),
    )
