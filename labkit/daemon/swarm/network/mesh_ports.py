"""Routing-mesh ports on the machine, each proxied to one running node."""

from __future__ import annotations

import asyncio
import errno
import logging
from collections.abc import Iterable
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict
from labkit.base.lab.machine_ports import MACHINE_PORTS
from labkit.host.network.proxy import check_port, is_own_port, port_holder, publish_port

if TYPE_CHECKING:
    from labkit.host.network.bridge_driver import BridgeDriver
    from labkit.host.network.proxy import Proxy


_LOG = logging.getLogger("labkit.agents")
_LOOPBACK = "127.0.0.1"
Port = tuple[str, int]
"""Protocol and number."""


class MeshPorts:
    """The proxies for published ports. Each labkitd has one instance."""

    def __init__(self) -> None:
        self._nodes: dict[str, tuple[BridgeDriver, set[Port]]] = {}
        """For each node, access to its network namespace and its published ports."""
        self._open: dict[Port, tuple[str, Proxy]] = {}
        self._refused: dict[Port, str] = {}
        """The warning for each port that could not be opened."""
        self._lock = asyncio.Lock()

    async def hold(self, node: str, plumbing: BridgeDriver | None, ports: Iterable[Port]) -> None:
        """Set the ports that a node publishes. A `plumbing` of None removes the node."""
        async with self._lock:
            self._nodes.pop(node, None)
            if plumbing is not None:
                self._nodes[node] = plumbing, set(ports)
            desired = {port for _, published in self._nodes.values() for port in published}
            self._refused = {port: text for port, text in self._refused.items() if port in desired}
            for port, (via_node, proxy) in list(self._open.items()):
                if port not in self._nodes.get(via_node, (None, set()))[1]:
                    del self._open[port]
                    await proxy.close()
            for port in desired - set(self._open):
                await self._open_proxy(port)

    def warnings(self) -> list[str]:
        """Return a warning for each published port that could not be opened on the machine."""
        return [self._refused[port] for port in sorted(self._refused)]

    async def check(self, ports: Iterable[Port]) -> list[str]:
        """Return a warning for each of a new service's ports that the machine refuses."""
        return [
            _warning(port, error, gets_spare=await MACHINE_PORTS.gets_spare(port))
            for port, error in (await self._errors(ports)).items()
        ]

    async def require_no_stranger(self, ports: Iterable[Port]) -> None:
        """Raise Conflict if a port that no service has yet would lead to another program."""
        for port, error in (await self._errors(set(ports) - set(self._refused))).items():
            is_taken = error.errno == errno.EADDRINUSE and not is_own_port(*port)
            if is_taken and not await MACHINE_PORTS.gets_spare(port):
                protocol, number = port
                raise Conflict(
                    f"cannot publish port {number}/{protocol}: "
                    f"{port_holder(*port) or 'another program'} uses it on this machine",
                    hint="publish another port, or stop that program",
                )

    async def _errors(self, ports: Iterable[Port]) -> dict[Port, OSError]:
        """Return the reason for each port that is not open, and cannot be opened now."""
        errors = {}
        async with self._lock:
            new_ports = sorted(set(ports) - set(self._open))
            await MACHINE_PORTS.request(new_ports)
            for port in new_ports:
                try:
                    check_port(*port)
                except OSError as error:
                    errors[port] = error
        return errors

    async def _open_proxy(self, port: Port) -> None:
        node, plumbing = next(
            (name, plumbing)
            for name, (plumbing, published) in self._nodes.items()
            if port in published
        )
        protocol, number = port
        try:
            proxy = await publish_port(protocol, number, (_LOOPBACK, number), plumbing)
        except OSError as error:
            # The port still works on the nodes; the next change retries.
            if port not in self._refused:
                _LOG.warning("port %d/%s of this machine: %s", number, protocol, error.strerror)
            self._refused[port] = _warning(port, error)
        else:
            self._refused.pop(port, None)
            self._open[port] = node, proxy


def _warning(port: Port, error: OSError, *, gets_spare: bool = False) -> str:
    protocol, number = port
    if error.errno == errno.EADDRINUSE and gets_spare:
        return (
            f"port {number}/{protocol} on this machine is in use outside this lesson, so the "
            "service gets another there: `%lab open SERVICE` prints the link"
        )
    if error.errno == errno.EACCES:
        cause = "is privileged, and a lab without root cannot listen on it"
        advice = f"publish a port from 1024 up, such as {8000 + number}"
    elif error.errno == errno.EADDRINUSE:
        cause = "is in use by another container or program"
        advice = "publish another port, or stop what uses this one"
    else:
        cause, advice = f"cannot be opened ({error.strerror})", "see `labkit doctor`"
    return (
        f"port {number}/{protocol} on this machine {cause}, so the service is reachable only on "
        f"the nodes: {advice}"
    )
