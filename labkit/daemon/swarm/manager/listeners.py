"""The TLS listeners of a swarm's managers, each in its own node's network namespace.

A manager's certificate and addresses are read from its node's disk.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from labkit.base.environment.real.addresses import UnixAddress
from labkit.base.environment.real.transport import PeerAddress
from labkit.base.errors import Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.node_host import NodeHost
from labkit.daemon.swarm.ca.connection import address_of
from labkit.daemon.swarm.ca.identity import Credentials, NodeDisk
from labkit.daemon.swarm.ca.listener import ManagerAddress, ManagerPort

Factory = Callable[[], asyncio.Protocol]


class ManagerListener(NamedTuple):
    """A running node and its manager's port."""

    host: NodeHost
    port: ManagerPort


class ManagerListeners:
    """The manager listeners of one swarm, by node name."""

    def __init__(self, paths: LabPaths, run: Path, *, hollow: bool = False) -> None:
        """Create the registry. In a hollow lab, managers use Unix sockets in `run`."""
        self._paths = paths
        self._run = run
        self._hollow = hollow
        self._sites: dict[str, ManagerListener] = {}

    def disk(self, node: str) -> NodeDisk:
        """Return a node's stored membership."""
        return NodeDisk(self._paths.host_data(node) / "swarm")

    def credentials(self, node: str) -> Credentials:
        """Return a node's credentials. Raises Unavailable if it is in no swarm."""
        stored = self.disk(node).credentials()
        if stored is None:
            raise Unavailable(f"node {node} has no certificate of a swarm")
        return stored

    def address(self, node: str) -> str:
        """Return the advertised HOST:PORT of a node's manager."""
        host, number = address_of(str(self.disk(node).record().get("address", "")))
        return f"[{host}]:{number}" if ":" in host else f"{host}:{number}"

    def site(self, node: str) -> ManagerListener | None:
        """Return a node's listener, or None in a hollow lab. Raises Unavailable if the node is
        down.
        """
        if self._hollow:
            return None
        listener = self._sites.get(node)
        if listener is None:
            node_credentials = self.credentials(node)
            listener = self._sites[node] = ManagerListener(
                NodeHost(self._paths, node), ManagerPort(node_credentials)
            )
        return listener

    def leave(self, node: str) -> None:
        """Close the listener of a stopped or demoted node."""
        listener = self._sites.pop(node, None)
        if listener is not None:
            listener.port.close()
            listener.host.close()

    def renewed(self, node: str) -> None:
        """Reload a node's certificate."""
        listener = self._sites.get(node)
        if listener is not None:
            listener.port.renew(self.credentials(node))

    def of(self, source: str, target: str) -> PeerAddress:
        """Return the address of `target` for `source`; the listen address if they are equal."""
        if self._hollow:
            return UnixAddress(self._run / f".{target}.raft")
        return _LazyAddress(self, source, target)

    def way(self, source: str, target: str) -> ManagerAddress:
        """Resolve the current address of `target`. Raises OSError if `source` is not running."""
        listens = source == target
        try:
            site = self.site(source)
            record = self.disk(target).record()
            host, number = address_of(str(record["listen" if listens else "address"]))
        except (Unavailable, KeyError) as error:
            raise OSError(str(error)) from None
        assert site is not None
        port = site.port if listens else None
        return ManagerAddress(host, site.host.socket, lambda: site.port.own, port, number)


class _LazyAddress(NamedTuple):
    """An address that is resolved on each use, because restarted nodes have new namespaces."""

    places: ManagerListeners
    source: str
    target: str

    async def listen(self, factory: Factory) -> asyncio.Server:
        return await self.places.way(self.source, self.target).listen(factory)

    async def connect(self, factory: Factory) -> Any:
        return await self.places.way(self.source, self.target).connect(factory)
