"""Every IPv4 range that a lab uses, in any mode, and the choice of a subnet among them. No I/O.

The lab host has one routing table for all of them, so an overlap silently loses packets. The pools
are those of Docker and kubeadm. The lab's own links are in the range for benchmarks (RFC 2544),
which neither the internet nor a tutorial uses. Some VPN clients route it, so the uplinks have a
second range in the shared address space (RFC 6598).
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from ipaddress import IPv4Network

BRIDGE_POOLS = (
    *(IPv4Network(f"172.{second}.0.0/16") for second in range(17, 32)),
    *IPv4Network("192.168.0.0/16").subnets(new_prefix=20),
)
"""Docker's predefined pools, in the order in which they are tried."""
OVERLAY_POOL = IPv4Network("10.0.0.0/8")

SERVICES = IPv4Network("10.96.0.0/12")
HOLLOW_PODS = IPv4Network("10.128.0.0/12")
PODS = IPv4Network("10.244.0.0/16")

NODES = IPv4Network("192.168.96.0/20")
"""Room for about 4,000 nodes. Stored clusters and their certificates contain these addresses."""
FIRST_NODES = IPv4Network("192.168.99.0/24")
"""The part of NODES with the lab host and 154 nodes, which was docker-machine's network too."""
LOAD_BALANCERS = IPv4Network("192.168.111.0/24")
"""The part of NODES for Services of type LoadBalancer."""

TUNNELS = IPv4Network("198.18.0.0/16")
MACHINE_LINKS = (IPv4Network("198.19.0.0/17"), IPv4Network("100.127.0.0/17"))
USERSPACE_UPLINKS = (IPv4Network("198.19.128.0/18"), IPv4Network("100.127.128.0/18"))
SIMULATED_INTERNET = IPv4Network("198.19.255.0/30")
PACKAGE_INDEX = IPv4Network("198.19.255.31/32")

RESERVED = {
    SERVICES: "Kubernetes Services",
    HOLLOW_PODS: "the Pods of hollow nodes",
    PODS: "Pods",
    NODES: "nodes and load balancers",
    TUNNELS: "the tunnels of encrypted overlay networks",
    **dict.fromkeys(MACHINE_LINKS, "a rootful lab's link to the machine"),
    **dict.fromkeys(USERSPACE_UPLINKS, "the uplink through pasta or slirp4netns"),
    SIMULATED_INTERNET: "the link to the simulated internet",
    PACKAGE_INDEX: "the package index and the DNS relay",
}
"""The use of each range that networks avoid when they get a subnet from a pool."""

_LINKS_TO_TRY = 1024


def least_routed(
    candidates: Iterable[IPv4Network], routes: Sequence[IPv4Network]
) -> IPv4Network | None:
    """Return the first candidate that overlaps no route, or None if there are no candidates.

    A VPN may route every private range. The result is then the first candidate that overlaps only
    the widest routes, so that the local network stays reachable.
    """
    best, best_length = None, 33
    for subnet in candidates:
        lengths = [route.prefixlen for route in routes if route.overlaps(subnet)]
        if not lengths:
            return subnet
        if max(lengths) < best_length:
            best, best_length = subnet, max(lengths)
    return best


def machine_link(routes: Sequence[IPv4Network], start: int) -> IPv4Network:
    """Return a /30 for the link to the machine, trying each range from its subnet `start` on."""
    candidates = (
        IPv4Network((pool[number * 4 % pool.num_addresses], 30))
        for pool in MACHINE_LINKS
        for number in range(start, start + _LINKS_TO_TRY)
    )
    subnet = least_routed(candidates, routes)
    assert subnet is not None
    return subnet


def userspace_subnet(routes: Sequence[IPv4Network] = ()) -> IPv4Network:
    """Return a /24 for pasta or for slirp4netns, whose own default is in OVERLAY_POOL."""
    candidates = (subnet for pool in USERSPACE_UPLINKS for subnet in pool.subnets(new_prefix=24))
    subnet = least_routed(candidates, routes)
    assert subnet is not None
    return subnet
