"""Publication of Service ports on the machine that runs the lab, each through any node.

A port keeps its number if that is free, so `localhost:30080` is the node port 30080. `report`
returns the numbers that were used. They are stored, so a Service keeps its URL after a restart.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import logging
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.base.errors import SystemFailure
from labkit.base.lab.machine_ports import MACHINE_PORTS
from labkit.base.lab.publish_on import publish_addresses
from labkit.daemon.controlplane.json_file import write_json
from labkit.daemon.kube.proxy.services import PublishedPort
from labkit.host.network.proxy import Proxy, publish_port

if TYPE_CHECKING:
    from labkit.host.network.bridge_driver import BridgeDriver


_LOG = logging.getLogger("labkit.kubelet")
_LOOPBACK = "127.0.0.1"
_PRIVILEGED = 1024
_UNPRIVILEGED_OFFSET = 8000


class _Node(NamedTuple):
    address: str
    plumbing: BridgeDriver
    entrances: frozenset[PublishedPort]


class PortPublisher:
    """The published Service ports of one cluster. `file` stores their local numbers."""

    def __init__(self, file: Path | None = None) -> None:
        self._file = file
        self._numbers: dict[str, int] = {}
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
            if not self._nodes:  # the cluster starts, and may be a new one
                self._numbers = await asyncio.to_thread(self._load)
            stored = dict(self._numbers)
            self._nodes.pop(node, None)
            if plumbing is not None:
                self._nodes[node] = _Node(address, plumbing, frozenset(entrances))
            desired = {port for node_ports in self._nodes.values() for port in node_ports.entrances}
            desired_keys = set(map(_key, desired))
            for entrance, (via_node, proxy) in list(self._open.items()):
                if via_node not in self._nodes or entrance not in self._nodes[via_node].entrances:
                    del self._open[entrance]
                    await proxy.close()
                    if plumbing is not None and _key(entrance) not in desired_keys:
                        self._numbers.pop(_key(entrance), None)  # the Service has lost this port
            # Ports that had a number come first, so that no new one takes it.
            missing = sorted(desired - set(self._open))
            for entrance in sorted(missing, key=lambda port: _key(port) not in stored):
                await self._open_one(entrance)
            if self._numbers != stored:
                await asyncio.to_thread(self._save)

    def _load(self) -> dict[str, int]:
        if self._file is None:
            return {}
        try:
            numbers = dict(json.loads(self._file.read_text()))
        except (OSError, ValueError, TypeError):  # the numbers are chosen again
            return {}
        return {key: int(number) for key, number in numbers.items() if number in range(1, 65536)}

    def _save(self) -> None:
        try:
            if self._file is not None:
                write_json(self._file, self._numbers)
        except SystemFailure as error:
            _LOG.warning("Services may get other local ports after a restart: %s", error)

    async def _open_one(self, entrance: PublishedPort) -> None:
        name, node = next(
            (name, node) for name, node in self._nodes.items() if entrance in node.entrances
        )
        target = entrance.address or node.address, entrance.port
        previous = self._numbers.get(_key(entrance), entrance.port)
        for number in dict.fromkeys((previous, *_candidate_ports(entrance.port))):
            with contextlib.suppress(OSError):
                proxy = await publish_port(entrance.protocol, number, target, node.plumbing)
                self._open[entrance] = name, proxy
                self._numbers[_key(entrance)] = proxy.port
                return
        _LOG.warning("no port of this machine is free for %s", entrance.service)

    def report(self) -> list[dict[str, Any]]:
        """Return each published port with its address on this machine."""
        if not publish_addresses():
            return []
        return [
            {
                "service": entrance.service,
                "protocol": entrance.protocol,
                "port": entrance.port,
                "service_port": entrance.service_port or entrance.port,
                "balancer": entrance.address,
                "address": _LOOPBACK,
                "local_port": MACHINE_PORTS.local((entrance.protocol, proxy.port)),
            }
            for entrance, (_, proxy) in sorted(self._open.items())
        ]


def _key(entrance: PublishedPort) -> str:
    kind = "port" if entrance.address else "nodePort"
    return f"{entrance.service} {kind} {entrance.port}/{entrance.protocol}"


def _candidate_ports(preferred: int) -> Iterator[int]:
    """Yield the ports to try: the preferred one, 8080 for a privileged 80, then any."""
    yield preferred
    if preferred < _PRIVILEGED:
        yield _UNPRIVILEGED_OFFSET + preferred
    yield 0
