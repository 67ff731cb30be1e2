"""Service load balancing in nftables, like kube-proxy's nftables mode.

One table for each cluster on each node, `inet labkit-swarm` or `inet labkit-kube`:

    prerouting, output   three lookups, however many services there are
      @frontends         address . protocol . port → the service's chain
      @addresses         address → its chain, for every port
      @ports             protocol . port at any address of the node → its chain
    a chain per service  chooses a backend and rewrites the destination

A change replaces the chains that differ, in one transaction. Existing connections keep their
backend: conntrack stores it, and only new connections are matched against these rules. A
frontend without backends is a node address without a listener, so connections to it are
refused at once.
"""

from __future__ import annotations

import errno
import hashlib
import ipaddress
import struct
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from labkit.base.lab.package_index import ADDRESS
from labkit.host.network.firewall.conntrack import delete_udp_flows
from labkit.host.network.firewall.matches import LOCAL_DESTINATION, prepare_match
from labkit.host.network.firewall.nft import (
    DROP,
    IFNAME,
    IPV4,
    PORT,
    PROTOCOL,
    VERDICT,
    Element,
    add_chain,
    add_elements,
    add_rule,
    add_set,
    add_table,
    commit,
    delete_chain,
    delete_elements,
    delete_set,
    delete_table,
    expr,
    interval,
    key,
    open_socket,
)
from labkit.host.network.firewall.rules import PROTOCOLS
from labkit.host.network.netlink.sockets import Message, NetlinkError

Address = ipaddress.IPv4Address
_FAMILY = "inet"
_INTEGER = (4, 4)
_V4 = b"\x02"
_ICMP = b"\x01"
_ECHO_REQUEST = b"\x08"
# IPS_DST_NAT (linux/netfilter/nf_conntrack_common.h).
_DNAT = struct.pack("=I", 1 << 5)
_CLIENTS = 256
_ELEMENTS_PER_MESSAGE = 1000
"""A netlink attribute holds at most 64 KiB."""
_FRONTENDS = {
    "frontends": [IPV4, PROTOCOL, PORT],
    "addresses": [IPV4],
    "ports": [PROTOCOL, PORT],
}
"""The maps that select a packet's service, with their key types."""


class Frontend(NamedTuple):
    """The address that clients connect to. No address means every local address; no port means
    every port, left unchanged.
    """

    address: Address | None
    protocol: str = ""
    port: int = 0


class Backend(NamedTuple):
    """A service endpoint. Its port is used only if the frontend has a port."""

    address: Address
    port: int = 0


class Service(NamedTuple):
    """A service whose new connections go to a random backend.

    With `affinity`, a client keeps its backend for as long as that backend exists.
    """

    name: str
    frontends: frozenset[Frontend]
    backends: tuple[Backend, ...]
    affinity: bool = False


class _Chain(NamedTuple):
    """A chain that selects a service's backend. Equivalent chains have the same name."""

    backends: tuple[Backend, ...]
    affinity: bool
    has_port: bool

    @property
    def name(self) -> str:
        return f"to-{hashlib.blake2s(repr(tuple(self)).encode()).hexdigest()[:12]}"


class _TableState(NamedTuple):
    """The table's contents: chains by name, and the chain of each frontend key."""

    chains: Mapping[str, _Chain]
    leading: Mapping[tuple[str, bytes], str]
    bridges: frozenset[str]


_EMPTY_STATE = _TableState({}, {}, frozenset())


class ServiceTable:
    """The service table of one cluster on one node. Use it in the node's network namespace."""

    def __init__(self, cluster: str, virtual: Sequence[ipaddress.IPv4Network] = ()) -> None:
        """`virtual` are the ranges of service addresses, at which the node's ports are not open."""
        # A service on port 53, 80 or 443 must not receive the requests for the package index.
        self._virtual = (*virtual, ipaddress.IPv4Network(ADDRESS))
        self._service_ranges = virtual
        self._table = _FAMILY, f"labkit-{cluster}"
        self._desired_state: _TableState | None = None
        """None means unknown: an earlier process may have left any contents."""

    def replace(self, services: Iterable[Service], bridges: Sequence[str] = ()) -> None:
        """Replace all services. Raises NetlinkError.

        Traffic to backends on `bridges` is masqueraded, so that replies return the same way.
        """
        table, before = self._table, self._desired_state
        desired = _desired_state([service for service in services if service.backends], bridges)
        if not desired.chains:
            desired = _EMPTY_STATE  # the table is deleted
        messages: list[Message] = []
        if before is None or not desired.chains:
            messages += [add_table(*table), delete_table(*table)]
        if desired.chains:
            if before is None or not before.chains:
                messages += self._base_messages(prepare_match(LOCAL_DESTINATION))
            messages += self._diff_messages(before or _EMPTY_STATE, desired)
        self._desired_state = None  # unknown until the commit succeeds
        try:
            with open_socket() as handle:
                commit(handle, messages)
        except NetlinkError as error:
            # A kernel that cannot create the table has none to delete.
            if desired.chains or error.code != errno.EOPNOTSUPP:
                raise
        self._desired_state = desired
        removed_backends = _addresses(before) - _addresses(desired) if before is not None else set()
        if removed_backends:
            delete_udp_flows(removed_backends)

    def _base_messages(self, is_local: Sequence[bytes]) -> list[Message]:
        """Build the requests that create the table with its fixed chains, sets and rules."""
        table = self._table
        messages = [add_table(*table), add_set(*table, "bridges", [IFNAME], identifier=1)]
        for number, (name, keys) in enumerate(_FRONTENDS.items(), 2):
            messages.append(add_set(*table, name, keys, [VERDICT], identifier=number))
        for hook in ("prerouting", "output"):
            # Just before the chains of rules.py (-100): the first DNAT rule to match wins.
            messages.append(add_chain(*table, hook, kind="nat", hook=hook, priority=-101))
            messages += [add_rule(*table, hook, rule) for rule in _lookups(self._virtual, is_local)]
        messages.append(
            add_chain(*table, "postrouting", kind="nat", hook="postrouting", priority=99)
        )
        messages.append(add_rule(*table, "postrouting", _masquerade()))
        if self._service_ranges:
            messages.append(add_chain(*table, "input", kind="filter", hook="input", priority=0))
            messages += [add_rule(*table, "input", _drop_ping(net)) for net in self._service_ranges]
        return messages

    def _diff_messages(self, before: _TableState, desired: _TableState) -> list[Message]:
        table = self._table
        messages: list[Message] = []
        new_chains = [name for name in desired.chains if name not in before.chains]
        for number, name in enumerate(new_chains, 2 + len(_FRONTENDS)):
            messages += self._chain(name, desired.chains[name], number)
        for map_name in _FRONTENDS:
            old, new = _map_entries(map_name, before), _map_entries(map_name, desired)
            changed = [map_key for map_key, chain in old.items() if new.get(map_key) != chain]
            added = [Element(map_key, chain=chain) for map_key, chain in new.items()
                     if old.get(map_key) != chain]  # fmt: skip
            if changed:
                messages.append(delete_elements(*table, map_name, map(Element, changed)))
            if added:
                messages.append(add_elements(*table, map_name, added))
        for change, bridges in (
            (delete_elements, before.bridges - desired.bridges),
            (add_elements, desired.bridges - before.bridges),
        ):
            if bridges:
                elements = [Element(key(bridge)) for bridge in sorted(bridges)]
                messages.append(change(*table, "bridges", elements))
        for name in before.chains:
            if name not in desired.chains:
                messages += [*delete_chain(*table, name), delete_set(*table, name)]
        return messages

    def _chain(self, name: str, chain: _Chain, identifier: int) -> list[Message]:
        """Build the requests for a chain and for its backend map, which has the same name."""
        table, has_port = self._table, chain.has_port
        kinds = [IPV4, PORT] if has_port else [IPV4]
        elements = list(_client_slots(chain) if chain.affinity else _random_intervals(chain))
        starts = range(0, len(elements), _ELEMENTS_PER_MESSAGE)
        rule = [
            # Take a random number, or with session affinity one from the client's address.
            _load_client_slot() if chain.affinity else expr.meta("random"),
            # Look up its backend, and make that the destination. Only the first packet of a
            # connection comes here: connection tracking translates the others.
            expr.lookup(name, register=1, into=1),
            expr.dnat(2, 1, 9 if has_port else None),
        ]
        return [
            add_set(
                *table,
                name,
                [_INTEGER],
                kinds,
                is_interval=not chain.affinity,
                identifier=identifier,
            ),
            *(add_elements(*table, name, elements[n : n + _ELEMENTS_PER_MESSAGE]) for n in starts),
            add_chain(*table, name),
            add_rule(*table, name, rule),
        ]


def _desired_state(services: Iterable[Service], bridges: Iterable[str]) -> _TableState:
    chains: dict[str, _Chain] = {}
    chain_by_frontend: dict[tuple[str, bytes], str] = {}
    for service in services:
        for frontend in sorted(service.frontends, key=str):
            chain = _Chain(service.backends, service.affinity, bool(frontend.port))
            name = chain.name
            chains[name] = chain
            # If two services share a frontend, the first one wins.
            chain_by_frontend.setdefault(_key(frontend), name)
    used = set(chain_by_frontend.values())
    used_chains = {name: chain for name, chain in chains.items() if name in used}
    return _TableState(used_chains, chain_by_frontend, frozenset(bridges))


def _key(frontend: Frontend) -> tuple[str, bytes]:
    """Return the name of a frontend's map and its key in that map."""
    if not frontend.port:
        assert frontend.address is not None, "a service needs an address or a port"
        return "addresses", key(frontend.address.packed)
    port = PROTOCOLS[frontend.protocol], struct.pack("!H", frontend.port)
    if frontend.address is None:
        return "ports", key(*port)
    return "frontends", key(frontend.address.packed, *port)


def _map_entries(name: str, state: _TableState) -> dict[bytes, str]:
    return {
        map_key: chain for (map_name, map_key), chain in state.leading.items() if map_name == name
    }


def _addresses(state: _TableState) -> set[Address]:
    return {backend.address for chain in state.chains.values() for backend in chain.backends}


def _data(backend: Backend, *, has_port: bool) -> bytes:
    address = backend.address.packed
    return key(address, struct.pack("!H", backend.port)) if has_port else key(address)


def _random_intervals(chain: _Chain) -> Iterator[Element]:
    """Yield an equal share of the 32-bit numbers for each backend.

    Each new connection draws one such number at random. kube-proxy uses `numgen random mod N`
    instead, which LinuxKit's kernels lack.
    """
    count = len(chain.backends)
    for index, backend in enumerate(chain.backends):
        first, after = (index << 32) // count, ((index + 1) << 32) // count
        start, *end = interval(struct.pack("!I", first), struct.pack("!I", after - 1))
        yield Element(start.key, _data(backend, has_port=chain.has_port))
        yield from end


def _client_slots(chain: _Chain) -> Iterator[Element]:
    """Yield a backend for each last byte of a client address."""
    for slot in range(_CLIENTS):
        # Rendezvous hashing: removing a backend moves only its own clients.
        backend = max(
            chain.backends,
            key=lambda candidate: hashlib.blake2s(
                b"%d %s" % (slot, _data(candidate, has_port=True))
            ).digest(),
        )
        yield Element(bytes([slot, 0, 0, 0]), _data(backend, has_port=chain.has_port))


def _load_client_slot() -> bytes:
    """Load the last byte of the client address into register 1, so adjacent addresses differ."""
    return expr.payload("network", 15, 1)


def _lookups(
    virtual: Sequence[ipaddress.IPv4Network], is_local: Sequence[bytes]
) -> Iterator[list[bytes]]:
    """Yield the lookup rules, most specific first. Register 0 is the verdict register."""
    v4 = [expr.meta("nfproto"), expr.cmp(_V4)]
    address = expr.payload("network", 16, 4)
    yield [
        *v4, address, expr.meta("l4proto", 9), expr.payload("transport", 2, 2, 10),
        expr.lookup("frontends", into=0),
    ]  # fmt: skip
    yield [*v4, address, expr.lookup("addresses", into=0)]
    outside_virtual = [
        expression
        for network in virtual
        for expression in (
            address,
            expr.bits(network.netmask.packed),
            expr.cmp(network.network_address.packed, differs=True),
        )
    ]
    yield [
        *v4, *outside_virtual, *is_local, expr.meta("l4proto"),
        expr.payload("transport", 2, 2, 9), expr.lookup("ports", into=0),
    ]  # fmt: skip


def _drop_ping(network: ipaddress.IPv4Network) -> list[bytes]:
    """Only a Service's ports exist. Its range is routed locally, so the node would answer."""
    return [
        expr.meta("nfproto"), expr.cmp(_V4),
        expr.meta("l4proto"), expr.cmp(_ICMP),
        expr.payload("transport", 0, 1), expr.cmp(_ECHO_REQUEST),
        expr.payload("network", 16, 4), expr.bits(network.netmask.packed),
        expr.cmp(network.network_address.packed),
        expr.verdict(DROP),
    ]  # fmt: skip


def _masquerade() -> list[bytes]:
    return [
        expr.meta("oifname"),
        expr.lookup("bridges"),
        expr.ct("status"),
        expr.bits(_DNAT),
        expr.cmp(bytes(4), differs=True),
        expr.masquerade(),
    ]
