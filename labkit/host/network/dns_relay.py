"""The name server of a lab host, for containers that cannot ask the machine's themselves."""

from __future__ import annotations

from functools import partial
from ipaddress import ip_address

from labkit.host.network.bridge_driver import BridgeDriver
from labkit.host.network.dns import wire
from labkit.host.network.dns.server import PORT, DnsServer, DnsSockets, Forwarder, make_sockets
from labkit.host.network.firewall.rules import PortRule
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import Address, NetlinkSocket

_RELAY_PORT = 3144
"""Port 53 is redirected here, so that a container on the host's network can still bind it."""
_TTL_S = 5


class _NoNames:
    def addresses(self, name: str) -> None:
        del name

    def name_of(self, address: Address) -> None:
        del address


def _bind(address: str) -> DnsSockets:
    with NetlinkSocket() as handle:
        handle.send([rtnetlink.add_address(rtnetlink.index_of("lo"), f"{address}/32")])
    return make_sockets(address, _RELAY_PORT)


async def start_relay(plumbing: BridgeDriver, address: str, forward: Forwarder) -> DnsServer:
    """Pass the queries for port 53 of `address` to `forward`. Raises LabkitError or OSError."""
    host = ip_address(address)
    await plumbing.add_ports(
        [PortRule(protocol, host, PORT, host, _RELAY_PORT) for protocol in ("tcp", "udp")]
    )
    sockets = await plumbing.worker.run(plumbing.namespace, partial(_bind, address))
    return DnsServer(sockets, _NoNames(), forward)


def address_response(question: wire.Question, address: str) -> bytes:
    """Return a short-lived response for a name that has only this IPv4 address."""
    records = [wire.address_record(ip_address(address), _TTL_S)] if question.kind == wire.A else []
    return wire.answer(question, wire.NOERROR, records)
