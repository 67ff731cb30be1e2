"""IP address management (IPAM): subnets for networks and addresses for containers. No I/O.

As in Docker, a network without --subnet gets the first pool of 172.17.0.0/16 … 172.31.0.0/16, then
192.168.0.0/20 …, that overlaps no other network and no host route given by the caller. The gateway
defaults to the first usable address. Addresses are allocated lowest first, so released ones are
reused.
"""

from __future__ import annotations

import ipaddress
import secrets
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from labkit.base.errors import Forbidden, InvalidParameter, SystemFailure
from labkit.base.network.address_ranges import BRIDGE_POOLS, least_routed
from labkit.host.network.netlink.sockets import Address

Subnet = ipaddress.IPv4Network | ipaddress.IPv6Network

DEFAULT_POOLS = BRIDGE_POOLS


@dataclass(slots=True)
class Pool:
    """One subnet of a network, with its allocated addresses."""

    subnet: Subnet
    gateway: Address | None
    ip_range: Subnet | None = None
    auxiliary: Mapping[str, Address] = field(default_factory=dict)
    taken: dict[Address, str] = field(default_factory=dict)
    """The owner of each allocated address."""
    is_user_chosen: bool = False
    _lowest: int = field(default=0, repr=False, compare=False)
    """The lowest address that may be free, so that each search need not start over."""

    def _reserved(self) -> set[Address]:
        reserved: set[Address] = set(self.auxiliary.values())
        if self.gateway is not None:
            reserved.add(self.gateway)
        # A /31 has no network or broadcast address (RFC 3021). In IPv6, the first address is the
        # subnet-router anycast address (RFC 4291, 2.6.1).
        if self.subnet.version == 6 or self.subnet.prefixlen < 31:
            reserved.add(self.subnet.network_address)
        if self.subnet.version == 4 and self.subnet.prefixlen < 31:
            reserved.add(self.subnet.broadcast_address)
        return reserved

    def _candidates(self) -> Iterator[Address]:
        span = self.ip_range or self.subnet
        first, last = int(span.network_address), int(span.broadcast_address)
        kind = ipaddress.IPv6Address if span.version == 6 else ipaddress.IPv4Address
        for number in range(max(first, self._lowest), last + 1):
            yield kind(number)

    def allocate(self, owner: str, wanted: Address | None = None) -> Address:
        """Allocate the address `wanted`, or else the lowest free one, to `owner`.

        Raises Forbidden with Docker's message if it is in use, InvalidParameter if it is outside
        the subnet, and SystemFailure if the pool is exhausted.
        """
        reserved = self._reserved()
        if wanted is not None:
            if wanted not in self.subnet:
                raise InvalidParameter(
                    f"invalid config for network: invalid endpoint settings:\nno configured subnet "
                    f"contains IP address {wanted}"
                )
            if wanted in reserved or wanted in self.taken:
                raise Forbidden(
                    "Address already in use",
                    hint=f"{wanted} is {self._holder(wanted)}; omit --ip to get a free address",
                )
            self.taken[wanted] = owner
            return wanted
        for candidate in self._candidates():
            if candidate not in self.taken and candidate not in reserved:
                self.taken[candidate] = owner
                self._lowest = int(candidate) + 1
                return candidate
        raise SystemFailure(
            "no available IPv4 addresses on this network's address pools: "
            f"{self.ip_range or self.subnet}"
            if self.subnet.version == 4
            else f"no available IPv6 addresses on this network's address pools: {self.subnet}",
            hint="remove containers, or create the network with a larger --subnet",
        )

    def _holder(self, address: Address) -> str:
        if address in self.taken:
            return f"held by endpoint {self.taken[address][:12]}"
        if address == self.gateway:
            return "the gateway"
        return "reserved by the network's configuration"

    def release(self, address: Address, owner: str) -> None:
        """Release an address, unless it is not allocated to `owner`."""
        if self.taken.get(address) == owner:
            del self.taken[address]
            self._lowest = min(self._lowest, int(address))

    def to_json(self) -> dict[str, Any]:
        """Return the pool as an entry of Docker's IPAM.Config."""
        config: dict[str, Any] = {"Subnet": str(self.subnet)}
        if self.ip_range is not None:
            config["IPRange"] = str(self.ip_range)
        if self.gateway is not None:
            config["Gateway"] = str(self.gateway)
        if self.auxiliary:
            config["AuxiliaryAddresses"] = {k: str(v) for k, v in self.auxiliary.items()}
        return config


def _overlaps(subnet: Subnet, others: Iterable[Subnet]) -> Subnet | None:
    for other in others:
        if other.version == subnet.version and subnet.overlaps(other):
            return other
    return None


def choose_subnet(
    used: Iterable[Subnet],
    avoid: Iterable[Subnet] = (),
    pools: Iterable[ipaddress.IPv4Network] = DEFAULT_POOLS,
    routes: Sequence[ipaddress.IPv4Network] = (),
) -> ipaddress.IPv4Network:
    """Return the first free subnet in `pools`, apart from `routes` if that is possible.

    Raises SystemFailure if all are in use.
    """
    taken = [*used, *avoid]
    subnet = least_routed((pool for pool in pools if _overlaps(pool, taken) is None), routes)
    if subnet is not None:
        return subnet
    raise SystemFailure(
        "all predefined address pools have been fully subnetted",
        hint="remove unused networks with `docker network prune`, or specify a --subnet",
    )


def is_size_only(subnet: Subnet) -> bool:
    """Return whether a requested subnet, such as 0.0.0.0/24, leaves the address to the engine."""
    return subnet.network_address.is_unspecified and subnet.prefixlen > 0


def choose_subnet_of_size(
    prefix_length: int, taken: Iterable[Subnet], pools: Iterable[Subnet]
) -> Subnet:
    """Return the first free subnet of that size in `pools`. Raises InvalidParameter."""
    used = list(taken)
    for pool in pools:
        size, start = 1 << (pool.max_prefixlen - prefix_length), int(pool.network_address)
        while start + size - 1 <= int(pool.broadcast_address) and pool.prefixlen <= prefix_length:
            candidate = type(pool)((start, prefix_length))
            other = _overlaps(candidate, used)
            if other is None:
                return candidate
            start = max(start + size, int(other.broadcast_address) + 1)
    raise InvalidParameter(
        f"invalid pool request: no predefined address pool has a free /{prefix_length}",
        hint="ask for a smaller subnet, or give its address, such as --subnet 10.10.0.0/16",
    )


def choose_subnet_v6(used: Iterable[Subnet], seed: bytes) -> ipaddress.IPv6Network:
    """Return a free /64 of the host's unique local prefix (RFC 4193); `seed` is 5 random bytes."""
    base = int.from_bytes(b"\xfd" + seed[:5] + bytes(10), "big")
    taken = list(used)
    for number in range(1 << 16):
        pool = ipaddress.IPv6Network((base | number << 64, 64))
        if _overlaps(pool, taken) is None:
            return pool
    raise SystemFailure("all predefined address pools have been fully subnetted")


def _network(text: str, what: str) -> Subnet:
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        raise InvalidParameter(
            f"invalid network config:\ninvalid {what} {text}: invalid CIDR block notation"
        ) from None


def _address(text: str, what: str, subnet: Subnet) -> Address:
    try:
        address = ipaddress.ip_address(text)
    except ValueError:
        raise InvalidParameter(
            f"invalid network config:\ninvalid {what} address {text}: invalid address"
        ) from None
    if address not in subnet:
        raise InvalidParameter(
            f"invalid network config:\ninvalid {what} {address}: parent subnet {subnet} doesn't "
            "contain this address"
        )
    return address


def parse_pools(config: Iterable[Mapping[str, Any]]) -> list[Pool]:
    """Parse and validate the IPAM.Config of a create request.

    As in Docker, settings without a subnet are rejected. An unspecified gateway stays None;
    `first_gateway` provides the default.
    """
    pools: list[Pool] = []
    for entry in config:
        text = str(entry.get("Subnet") or "")
        if not text:
            if entry.get("IPRange") or entry.get("Gateway") or entry.get("AuxiliaryAddresses"):
                raise InvalidParameter("invalid network config:\nempty subnet")
            continue
        subnet = _network(text, "subnet")
        if str(subnet) != text:
            raise InvalidParameter(
                f"invalid network config:\ninvalid subnet {text}: it should be {subnet}"
            )
        other = _overlaps(subnet, (pool.subnet for pool in pools))
        if is_size_only(subnet):
            if any(entry.get(key) for key in ("IPRange", "Gateway", "AuxiliaryAddresses")):
                raise InvalidParameter(
                    f"invalid network config:\nsubnet {text} gives only a size, so it can have no "
                    "gateway, ip-range or auxiliary address"
                )
        elif other is not None:
            raise InvalidParameter("invalid network config:\nsubnets overlap: " + text)
        ip_range = None
        if entry.get("IPRange"):
            ip_range = _network(str(entry["IPRange"]), "ip-range")
            if ip_range.version != subnet.version or not ip_range.subnet_of(subnet):  # type: ignore[arg-type]
                raise InvalidParameter(
                    f"invalid network config:\ninvalid ip-range {ip_range}: parent subnet {subnet} "
                    "doesn't contain ip-range"
                )
        gateway = (
            _address(str(entry["Gateway"]), "gateway", subnet) if entry.get("Gateway") else None
        )
        if not isinstance(entry.get("AuxiliaryAddresses") or {}, Mapping):
            raise InvalidParameter("invalid JSON: AuxiliaryAddresses must be an object")
        auxiliary = {
            str(name): _address(str(value), "auxiliary address", subnet)
            for name, value in (entry.get("AuxiliaryAddresses") or {}).items()
        }
        pools.append(Pool(subnet, gateway, ip_range, auxiliary, is_user_chosen=True))
    return pools


def first_gateway(pool: Pool) -> Address | None:
    """Return a pool's default gateway address, which is its first usable address."""
    if pool.subnet.num_addresses < 2:
        return None
    span = pool.ip_range or pool.subnet
    start = int(span.network_address)
    for offset in range(min(span.num_addresses, 1 << 16)):
        candidate = (
            ipaddress.ip_address(start + offset)
            if span.version == 4
            else (ipaddress.IPv6Address(start + offset))
        )
        if candidate not in pool._reserved():
            return candidate
    return None


def mac_for(address: Address) -> str:
    """Return the MAC address that Docker derives on an overlay: 02:42 and the four IPv4 bytes."""
    packed = address.packed[-4:]
    return ":".join(f"{byte:02x}" for byte in (0x02, 0x42, *packed))


def random_mac() -> str:
    """Return a random MAC address, as Docker gives a container on a bridge since version 28."""
    address = bytearray(secrets.token_bytes(6))
    address[0] &= ~0x01  # one interface, not a multicast group
    address[0] |= 0x02  # assigned locally, not by a manufacturer
    return address.hex(":")
