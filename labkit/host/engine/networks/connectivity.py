"""The lab host's external connectivity: an uplink to the machine, or a simulated internet.

A laptop's connection changes while the lab runs. A network that arrives replaces the simulated
internet. When it is lost the uplink stays, so that connections survive a short break. Whenever
containers cannot connect directly, DNS leads the public package servers' names to the lab's index.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
import socket
import time
from collections.abc import Callable
from ipaddress import ip_address
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.lab.package_index import ADDRESS, PUBLIC_SERVERS, PYPI_SERVERS
from labkit.base.network.address_ranges import BRIDGE_POOLS, OVERLAY_POOL, RESERVED
from labkit.base.tasks import supervise
from labkit.host.engine.networks.dns import (
    machine_resolvers,
    query_machine_resolvers,
    reachable_resolvers,
)
from labkit.host.image.registry.availability import offline_mode
from labkit.host.network.dns import wire
from labkit.host.network.dns_relay import address_response, start_relay
from labkit.host.network.machine_routes import machine_routes
from labkit.host.network.netlink.sockets import NetlinkError
from labkit.host.network.proxy import MachineListener
from labkit.host.network.uplink import Uplink, address_of_machine, has_default_route

if TYPE_CHECKING:
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.isolation.findings import Finding
    from labkit.host.isolation.spec import HostNamespaces
    from labkit.host.network.bridge_driver import BridgeDriver
    from labkit.host.network.dns.server import DnsServer
    from labkit.host.network.simulated_internet import SimulatedInternet


_LOG = logging.getLogger("labkit.engine")
_POLL_S = 2.0
_PROBE_TIMEOUT_S = 2.0
_PROBE_TTL_S = 15.0
_FIRST_BRIDGES = BRIDGE_POOLS[0].supernet(new_prefix=12)
_FIRST_OVERLAYS = next(OVERLAY_POOL.subnets(new_prefix=16))
_LAB_RANGES = (_FIRST_BRIDGES, _FIRST_OVERLAYS, *RESERVED)
"""The ranges in which a network of the lab may come to hide a server of the machine's network."""


def _is_hidden(resolver: str) -> bool:
    """Return whether a container cannot reach one of the machine's name servers."""
    try:
        address = ip_address(resolver)
    except ValueError:
        return False
    return address.is_loopback or any(address in subnet for subnet in _LAB_RANGES)


def _userspace_warning(route: str, reason: str) -> str:
    return f"the lab reaches the outside {route} (slower, in user space): {reason}"


class ExternalConnectivity:
    """A host's connection to the outside: through the machine, simulated, or none."""

    def __init__(
        self,
        paths: HostPaths,
        host: HostNamespaces | None,
        plumbing: BridgeDriver | None,
    ) -> None:
        self._paths = paths
        self._host = host
        self._plumbing = plumbing
        self.uplink: Uplink | None = None
        self.outside: SimulatedInternet | None = None
        self._listener: MachineListener | None = None
        self.problem = ""
        """The reason why containers cannot reach the outside, or "" if they can."""
        self.machine_problem = ""
        """The reason why `host.docker.internal` does not lead to the machine; empty if it does."""
        self.outbound: Finding | None = None
        """The outcome of starting pasta or slirp4netns, if a rootless lab's network came late."""
        self.on_new_resolvers: Callable[[tuple[str, ...], tuple[str, ...]], None] | None = None
        """Called with the old and the new result of `update_resolvers`."""
        self._lab = self
        self._nodes: list[ExternalConnectivity] = []
        self._instance = ""
        self._awaits_network = False
        self._has_route = True
        self._is_blocked = False
        self._probe_failure = ""
        self._probed_at = 0.0
        self._given_resolvers = reachable_resolvers()
        self._relay: DnsServer | None = None
        self._watcher: asyncio.Task[None] | None = None
        self._lock = asyncio.Lock()

    async def open(self, *, instance: str, offline: bool) -> None:
        """Connect through the machine if it has a default route, else to a simulated internet.

        `instance` names this lab's interface on the machine. Without it (a rootless lab), the
        uplink is set up elsewhere, and the simulated internet is used if that failed.
        """
        if self._plumbing is None or self._plumbing.worker is None:
            return
        self._instance = instance
        await self._connect(offline=offline)
        await self._start_relay()
        self._watcher = supervise("watch the machine's connection", self._watch)

    async def reconnect(self) -> None:
        """Set up what needs nftables, which the kernel has just gained."""
        async with self._lock:
            self.machine_problem = ""
            if self.outside is None:
                await self._connect(offline=False)
            else:
                await self._route_to_machine()
            await self._start_relay()

    async def follow(self, lab: ExternalConnectivity) -> None:
        """Make this the connection of a node, which reaches the outside through the lab host."""
        self._lab = lab
        lab._nodes.append(self)
        await self._start_relay()

    async def _start_relay(self) -> None:
        async def forward(query: bytes) -> bytes | None:
            return await self.resolve(query) or await query_machine_resolvers(query)

        if self._plumbing is None or self._plumbing.rules_error:
            return
        try:
            self._relay = await start_relay(self._plumbing, ADDRESS, forward)
        except (LabkitError, OSError) as error:
            _LOG.warning("no name server at %s: %s", ADDRESS, error)
        self.update_resolvers()

    async def _watch(self) -> None:
        while True:
            await asyncio.sleep(_POLL_S)
            await self.refresh(probe=False)

    async def refresh(self, *, probe: bool, afresh: bool = False) -> None:
        """Adapt the lab to the machine's current connection.

        With `probe`, also try it: a virtual machine keeps its route when its host is offline.
        A recent result is reused unless `afresh`.
        """
        lab = self._lab
        async with lab._lock:
            if lab._watcher is None:
                return
            if has_default_route() != lab._has_route:
                lab._has_route = not lab._has_route
                lab._probe_failure, lab._probed_at = "", 0.0
            if lab._awaits_network and lab._has_route:
                await lab._leave_simulation()
            is_stale = abs(time.time() - lab._probed_at) > _PROBE_TTL_S
            if probe and (afresh or is_stale):
                lab._probe_failure = await lab._probe()
                lab._probed_at = time.time()
            for host in (lab, *lab._nodes):
                host.update_resolvers()

    async def _probe(self) -> str:
        """Open a connection from the lab host to PyPI; return why that fails, or ""."""
        if offline_mode() or self._known_obstacle():
            return ""
        assert self._plumbing is not None
        loop, server = asyncio.get_running_loop(), PYPI_SERVERS[0]
        with await self._plumbing.socket(None, socket.AF_INET, socket.SOCK_STREAM) as sock:
            try:
                await asyncio.wait_for(loop.sock_connect(sock, (server, 443)), _PROBE_TIMEOUT_S)
            except OSError:
                return f"{server} cannot be reached directly"
        return ""

    def _known_obstacle(self) -> str:
        if not self._has_route:
            return "this machine has no network"
        if self.outside is not None or self._is_blocked:
            return "the lab has no external connectivity"
        if os.getenv("https_proxy") or os.getenv("HTTPS_PROXY"):
            return "this machine uses a proxy"
        return ""

    @property
    def obstacle(self) -> str:
        """The reason why containers get packages from the lab's index; "" if they go directly."""
        return self._lab._known_obstacle() or self._lab._probe_failure

    @property
    def can_redirect(self) -> bool:
        """Whether the public package servers' names can lead to the index; that needs nftables."""
        return self._plumbing is None or not self._plumbing.rules_error

    @property
    def has_network(self) -> bool:
        """Whether containers have a route to the machine's network."""
        return self._lab._has_route and self._lab.outside is None

    async def _leave_simulation(self) -> None:
        from labkit.host.isolation.outbound import start_outbound, stop_outbound

        assert self._plumbing is not None
        assert self._host is not None
        await self._close_simulation()
        await self._plumbing.detach(["eth0"])
        if not self._instance:
            # The simulated internet took the route of a program that started without a network.
            lab_and_node = self._paths.lab, self._paths.node
            await asyncio.to_thread(stop_outbound, *lab_and_node)
            self.outbound = await asyncio.to_thread(
                start_outbound, *lab_and_node, self._host.anchor_pid, machine_routes()
            )
        await self._connect(offline=False)

    async def _connect(self, *, offline: bool) -> None:
        from labkit.host.network.simulated_internet import SimulatedInternet

        assert self._plumbing is not None
        host, instance = self._plumbing.namespace, self._instance
        self.problem, self._is_blocked, self._probed_at = "", False, 0.0
        self._has_route = has_default_route()
        is_offline = not self._has_route
        self._awaits_network = is_offline and not offline
        try:
            if not instance and not is_offline:
                # pasta or slirp4netns may already provide an uplink.
                is_offline = not await self._plumbing.worker.run(host, has_default_route)
                if is_offline:
                    self.problem = (
                        "the lab has no external connectivity: run `labkit doctor` for the reason"
                    )
            if instance:
                self.uplink = Uplink(self._plumbing, instance)
            if offline or is_offline:
                self.outside = SimulatedInternet(self._plumbing)
                await self.outside.open()
                if self.uplink is not None:
                    await self.uplink.open(is_way_out=False)
            elif self.uplink is not None:
                if await self._reuse_userspace_uplink(self.uplink):
                    await self.uplink.open(is_way_out=False)
                # Check first: a link that appears and disappears makes the browser that is starting
                # the lab abort its pending requests (ERR_NETWORK_CHANGED).
                elif await self.uplink.check_forwarding():
                    await self._start_userspace_uplink(self.uplink)
                else:
                    await self.uplink.open()
        except (LabkitError, OSError) as error:
            self.problem = f"the lab has no external connectivity: {error}"
            self._is_blocked = True
        await self._route_to_machine()

    async def _route_to_machine(self) -> None:
        """Forward `host.docker.internal` to the machine for ports not used on the lab host.

        Servers that listen only on the machine's loopback address are not reachable this way.
        """
        assert self._plumbing is not None
        port = None
        if self.uplink is not None:
            address = self.uplink.machine_address
        else:
            address = await asyncio.to_thread(address_of_machine)
        if address is not None:
            try:
                if self.uplink is None and self.outside is not None:
                    self._listener = await MachineListener.open(
                        str(self.outside.host_address), str(address), self._plumbing
                    )
                    address, port = self.outside.host_address, self._listener.port
                await self._plumbing.forward_to_machine(address, port)
            except (LabkitError, OSError) as error:
                # nftables returns ENOENT for an expression that the kernel does not support.
                is_missing = isinstance(error, NetlinkError) and error.code == errno.ENOENT
                reason = "this kernel lacks CONFIG_NFT_SOCKET" if is_missing else error
                self.machine_problem = (
                    "host.docker.internal reaches published ports but not the machine's own "
                    f"servers: {reason}"
                )
                if port is None:
                    self.machine_problem += f"; containers can use {address} instead"
                _LOG.warning("%s", self.machine_problem)

    async def _reuse_userspace_uplink(self, uplink: Uplink) -> bool:
        """Return whether an earlier daemon's user-space uplink is running and still needed.

        Reusing it keeps connections open. Otherwise it is stopped, since it would hold the device.
        """
        from labkit.host.isolation.outbound import running_outbound, stop_outbound

        host = self._host
        assert host is not None
        lab_and_node = self._paths.lab, self._paths.node
        tool = await asyncio.to_thread(running_outbound, *lab_and_node, host.anchor_pid)
        if tool and await uplink.check_forwarding():
            self.problem = _userspace_warning(f"through {tool}", uplink.problem)
            return True
        await asyncio.to_thread(stop_outbound, *lab_and_node)
        return False

    async def _start_userspace_uplink(self, uplink: Uplink) -> None:
        """Start a user-space uplink, for a machine that does not forward the lab's packets."""
        from labkit.host.isolation.outbound import start_outbound

        host = self._host
        assert host is not None
        reason = uplink.problem
        await uplink.remove()
        outcome = await asyncio.to_thread(
            start_outbound, self._paths.lab, self._paths.node, host.anchor_pid, machine_routes()
        )
        if outcome.ok:
            await uplink.open(is_way_out=False)
            self.problem = _userspace_warning(outcome.found, reason)
            return
        await uplink.open()  # the machine itself can still be reached
        self.problem = f"the lab has no external connectivity: {reason}"
        self._is_blocked = True

    @property
    def resolvers(self) -> tuple[str, ...]:
        """Name servers to use instead of the machine's; empty if the machine's are reachable."""
        if self.outside is not None:
            return (self.outside.resolver,)
        if self._relay is not None and (self.obstacle or any(map(_is_hidden, machine_resolvers()))):
            return (ADDRESS,)
        return ()

    def update_resolvers(self) -> tuple[str, ...]:
        """Return the name servers for the default bridge, and pass a change to its containers."""
        old, new = self._given_resolvers, self.resolvers or reachable_resolvers()
        self._given_resolvers = new
        if new != old and self.on_new_resolvers is not None:
            self.on_new_resolvers(old, new)
        return new

    async def resolve(self, query: bytes) -> bytes | None:
        """Return the lab's own response to a DNS query, or None to ask the machine's servers."""
        if self._lab.outside is not None:
            return await self._lab.outside.resolve(query)
        with contextlib.suppress(wire.DnsError):
            question = wire.read_question(query)
            if question.name in PUBLIC_SERVERS and self.obstacle:
                return address_response(question, ADDRESS)
        return None

    async def teardown(self) -> None:
        """Remove this host's veth pair and nftables table from the machine."""
        await self._stop_watching()
        if self.uplink is not None:
            await self.uplink.remove()

    async def close(self) -> None:
        """Stop the servers. The link to the machine stays."""
        await self._stop_watching()
        if self in self._lab._nodes:
            self._lab._nodes.remove(self)
        if self._relay is not None:
            self._relay.close()
            self._relay = None
        await self._close_simulation()

    async def _stop_watching(self) -> None:
        async with self._lock:  # not in the middle of a change, which would leave a link behind
            if self._watcher is not None:
                self._watcher.cancel()
                await asyncio.wait([self._watcher])
                self._watcher = None

    async def _close_simulation(self) -> None:
        if self._listener is not None:
            await self._listener.close()
        if self.outside is not None:
            await self.outside.close()
        self._listener = self.outside = None
