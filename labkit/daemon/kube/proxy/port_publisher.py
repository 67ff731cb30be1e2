"""Publication of Service ports on the machine that runs the lab, each through any node.

A port keeps its number if that is free, so `localhost:30080` is the node port 30080. `report`
returns the numbers that were used.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.daemon.kube.proxy.services import PublishedPort
from labkit.host.network.proxy import Proxy, open_proxy

if TYPE_CHECKING:
    from labkit.host.network.bridge_driver import BridgeDriver

__all__ = ["PortPublisher"]

_LOG = logging.getLogger("labkit.kubelet")
_LOOPBACK = "127.0.0.1"
_PRIVILEGED = 1024
_UNPRIVILEGED_OFFSET = 8000


class _Node(NamedTuple):
    address: str
    plumbing: BridgeDriver
    entrances: frozenset[PublishedPort]


class PortPublisher:
    """The published Service ports of one cluster."""

    def __init__(self) -> None:
        self._nodes: dict[str, _Node] = {}
        self._open: dict[PublishedPort, tuple[str, Proxy]] = {}
        """The node and the proxy that serve each published port."""
        self._lock = asyncio.Lock()

    async def set_node_ports(
        self,
        node: str,
        address: str,
        plumbing: BridgeDriver | None,
        entrances: Sequence[PublishedPort],
    ) -> None:
        """Replace the ports that a node can serve. Without `plumbing`, remove the node."""
        async with self._lock:
            self._nodes.pop(node, None)
            if plumbing is not None:
                self._nodes[node] = _Node(address, plumbing, frozenset(entrances))
            numbers: dict[PublishedPort, int] = {}
            for entrance, (via_node, proxy) in list(self._open.items()):
                if via_node not in self._nodes or entrance not in self._nodes[via_node].entrances:
                    # If another node takes over, clients keep using the same local port.
                    numbers[entrance] = proxy.port
                    del self._open[entrance]
                    await proxy.close()
            desired = {port for node_ports in self._nodes.values() for port in node_ports.entrances}
            for entrance in sorted(desired - set(self._open)):
                await self._open_one(entrance, numbers.get(entrance, entrance.port))

    async def _open_one(self, entrance: PublishedPort, preferred_port: int) -> None:
        name, node = next(
            (name, node) for name, node in self._nodes.items() if entrance in node.entrances
        )
        target = entrance.address or node.address, entrance.port
        for number in _candidate_ports(preferred_port):
            with contextlib.suppress(OSError):
                proxy = await open_proxy(
                    entrance.protocol, (_LOOPBACK, number), target, node.plumbing
                )
                self._open[entrance] = name, proxy
                return
        _LOG.warning("no port of this machine is free for %s", entrance.service)

    def report(self) -> list[dict[str, Any]]:
        """Return each published port with its address on this machine."""
        return [
            {
                "service": entrance.service,
                "protocol": entrance.protocol,
                "port": entrance.port,
                "balancer": entrance.address,
                "address": _LOOPBACK,
                "local_port": proxy.port,
            }
            for entrance, (_, proxy) in sorted(self._open.items())
        ]


def _candidate_ports(preferred: int) -> Iterator[int]:
    """Yield the ports to try: the preferred one, 8080 for a privileged 80, then any."""
    yield preferred
    if preferred < _PRIVILEGED:
        yield _UNPRIVILEGED_OFFSET + preferred
    yield 0
