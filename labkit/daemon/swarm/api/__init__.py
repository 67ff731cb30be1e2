"""The Swarm endpoints of the Docker Engine API, served by each manager.

labkitd forwards the requests that reach the Docker socket of a manager node.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.daemon.http.routing import Handler, Route, build_app
from labkit.daemon.swarm.api import (
    agents,
    clusters,
    logs,
    networks,
    nodes,
    secrets_configs,
    services,
    tasks,
)

if TYPE_CHECKING:
    from aiohttp import web

    from labkit.daemon.http.call import Call
    from labkit.daemon.swarm.api.manager import Manager


_MODULES = (clusters, nodes, logs, services, tasks, secrets_configs, networks)


def build_swarm_app(manager: Manager) -> web.Application:
    """Return the HTTP application of one manager."""
    # The agents' handlers call the barrier themselves, where they need it.
    routes = [_with_read_barrier(route) for module in _MODULES for route in module.ROUTES]
    return build_app(manager, [*routes, *agents.ROUTES], versioned=True, headers={})


def _with_read_barrier(route: Route) -> Route:
    """Wrap a route in a read barrier, so that it never serves stale state."""
    handler: Handler = route.handler

    async def linearizable(call: Call[Manager]) -> Any:
        await call.state.peers.agree()
        return await handler(call)

    return replace(route, handler=linearizable)
