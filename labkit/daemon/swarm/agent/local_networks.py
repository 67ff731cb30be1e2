"""Swarm-scoped networks with a local driver, which a node creates while its tasks use them."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterable
from typing import TYPE_CHECKING

from labkit.base.errors import Forbidden, NotFound
from labkit.base.types import Json
from labkit.cluster.swarm.objects import Assignment

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine


class LocalNetworks:
    """The node-local networks of one node's tasks."""

    def __init__(self, engine: Engine) -> None:
        self._networks = engine.networks
        self._lock = asyncio.Lock()
        self._created = {
            network["Id"]
            for network in self._networks.list({"scope": ["swarm"]})
            if network["Driver"] != "overlay"
        }

    async def endpoints(self, task: Assignment) -> dict[str, Json]:
        """Create a task's missing networks, and return its EndpointSettings by network."""
        async with self._lock:
            for identifier, body in task.local_networks.items():
                if body and identifier not in self._created:
                    await self._networks.create({**body, "Scope": "local"}, swarm_id=identifier)
                    self._created.add(identifier)
        return {identifier: {} for identifier in task.local_networks}

    async def remove_unused(self, tasks: Iterable[Assignment]) -> None:
        """Remove the networks that none of these tasks uses."""
        if not self._created:
            return
        async with self._lock:
            for identifier in self._created.difference(*(task.local_networks for task in tasks)):
                # A container that is still attached triggers another attempt when it is removed.
                with contextlib.suppress(Forbidden):
                    with contextlib.suppress(NotFound):
                        await self._networks.remove(identifier)
                    self._created.remove(identifier)
