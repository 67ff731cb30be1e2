"""The peer transport of the store's members: each listens on its own node, on port 2380.

As in etcd, peers have their own CA, so no certificate issued to a user or a pod is accepted here.
All members run in this process, so the CA is not stored.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from labkit.base.environment.real.addresses import TcpAddress
from labkit.base.environment.real.transport import PeerAddress
from labkit.base.errors import Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.node_host import NodeHost
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject, tls_context

PORT = 2380
_NAME = "etcd-peer"
_LIFETIME = timedelta(days=3650)
Factory = Callable[[], asyncio.Protocol]


class Peers:
    """The store peers of one cluster. `addresses` maps node names to underlay addresses."""

    def __init__(self, paths: LabPaths, addresses: Mapping[str, str]) -> None:
        self.addresses = addresses
        self._paths = paths
        self._hosts: dict[str, NodeHost] = {}
        now = datetime.now(UTC)
        authority = Authority.create("etcd-ca", now)
        issued = authority.issue(Subject(_NAME), now, _LIFETIME, names=(_NAME,))
        self._server = tls_context(issued, authority.certificate, server=True)
        self._client = tls_context(issued, authority.certificate)

    def host(self, node: str) -> NodeHost:
        """Return a running node's host. Raises Unavailable."""
        node_host = self._hosts.get(node)
        if node_host is None:
            node_host = self._hosts[node] = NodeHost(self._paths, node)
        return node_host

    def leave(self, node: str) -> None:
        """Release the host of a node that has stopped."""
        node_host = self._hosts.pop(node, None)
        if node_host is not None:
            node_host.close()

    def close(self) -> None:
        """Release the hosts of all nodes."""
        for node in list(self._hosts):
            self.leave(node)

    def of(self, source: str, target: str) -> PeerAddress:
        """Return the address at which `source` reaches `target`, or listens if both are equal."""
        return _LazyPeerAddress(self, source, target)

    def place(self, source: str, target: str) -> TcpAddress:
        """Resolve the current TCP endpoint. Raises OSError if the source node is down."""
        try:
            make_socket = self.host(source).socket
        except Unavailable as error:
            raise OSError(str(error)) from None
        tls = self._server if source == target else self._client
        return TcpAddress(self.addresses[target], PORT, make_socket, make_socket, tls, _NAME)


class _LazyPeerAddress(NamedTuple):
    """A peer address that is resolved on each use: a restarted node has a new network namespace."""

    peers: Peers
    source: str
    target: str

    async def listen(self, factory: Factory) -> asyncio.Server:
        return await self.peers.place(self.source, self.target).listen(factory)

    async def connect(self, factory: Factory) -> Any:
        return await self.peers.place(self.source, self.target).connect(factory)
