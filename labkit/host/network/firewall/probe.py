"""A trial of the lab's firewall rules in a temporary network namespace, for `labkit doctor`."""

from __future__ import annotations

import contextlib
from concurrent.futures import ThreadPoolExecutor
from ipaddress import IPv4Network
from types import SimpleNamespace

from labkit.host.network.firewall.network_policy import set_network_policies
from labkit.host.network.firewall.rules import BridgeRules, PortRule, Rules
from labkit.host.network.firewall.services import Backend, Frontend, Service, ServiceTable
from labkit.host.network.namespaces import enter_new
from labkit.host.network.netlink.sockets import NetlinkError

_SUBNET = IPv4Network("192.0.2.0/24")


def refused_rules() -> dict[str, str]:
    """Return the kernel's error for each rule set that it refuses. Raises OSError."""
    # The namespace and its rules end with this thread.
    with ThreadPoolExecutor(1) as executor:
        return executor.submit(_load_all).result()


def _load_all() -> dict[str, str]:
    enter_new()
    refused = {}
    for purpose, load in (
        ("container networks", _load_networks),
        ("Services and the routing mesh", _load_services),
        ("NetworkPolicies", _load_policies),
    ):
        try:
            load()
        except (NetlinkError, OSError) as error:
            refused[purpose] = str(error)
    return refused


def _load_networks() -> None:
    with contextlib.closing(Rules()) as rules:
        rules.reset([BridgeRules("probe", (_SUBNET,))], [PortRule("tcp", None, 80, _SUBNET[2], 80)])


def _load_services() -> None:
    backends = Backend(_SUBNET[2], 80), Backend(_SUBNET[3], 80)
    service = Service("probe", frozenset({Frontend(None, "tcp", 80)}), backends)
    ServiceTable("probe").replace([service])


def _load_policies() -> None:
    port = SimpleNamespace(protocol="tcp", first=80, last=81)
    rules = [SimpleNamespace(networks=[str(_SUBNET)], ports=[port])]
    set_network_policies([SimpleNamespace(pods=[str(_SUBNET[2])], ingress=rules, egress=rules)])
