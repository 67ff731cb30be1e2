"""`docker network create`, `connect`, `disconnect`, `ls` and `rm`."""

from __future__ import annotations

import ipaddress
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.sanitize import for_terminal
from labkit.commands.docker.formatter.rows import (
    NETWORKS,
    listing_template,
    natural_sort_key,
    network_row,
)
from labkit.commands.docker.options.container import parse_key_values
from labkit.commands.docker.options.networks import EMPTY_ENDPOINT_STATE
from labkit.commands.docker.swarm.routing import note_swarm_networks
from labkit.commands.grammar.formatting import filters_of, show
from labkit.commands.grammar.tree import Call

if TYPE_CHECKING:
    from collections.abc import Sequence


def list_networks(call: Call) -> None:
    """List networks."""
    query = {"filters": filters_of(call.flags["filter"])}
    summaries = call.client.request("GET", "/networks", query=query).json() or []
    summaries.sort(key=lambda network: natural_sort_key(network["Name"]))
    rows = [network_row(row, truncate=not call.flags["no-trunc"]) for row in summaries]
    template = listing_template(call, "networksFormat")
    show(call.surface, NETWORKS, rows, template, quiet=call.flags["quiet"])
    if not call.flags["quiet"] and not call.flags["format"]:
        note_swarm_networks(call.client, call.surface)


def _network(text: str) -> ipaddress.IPv4Network | ipaddress.IPv6Network:
    try:
        return ipaddress.ip_network(text, strict=False)
    except ValueError:
        raise CommandError(f"invalid CIDR address: {text}") from None


def _containing_subnet(subnets: Sequence[str], text: str, flag: str) -> str:
    """Return the subnet that contains an address or range."""
    try:
        first = ipaddress.ip_address(text.partition("/")[0])
    except ValueError:
        raise CommandError(f"invalid {flag}: {text}") from None
    for subnet in subnets:
        if first in _network(subnet):
            return subnet
    raise CommandError(f"no matching subnet for {flag} {text}")


def _ipam(call: Call) -> list[dict[str, Any]]:
    flags = call.flags
    subnets = flags["subnet"]
    if len(subnets) < len(flags["ip-range"]) or len(subnets) < len(flags["gateway"]):
        raise CommandError("every ip-range or gateway must have a corresponding subnet")
    pools: dict[str, dict[str, Any]] = {}
    for text in subnets:
        for other in pools:
            subnet, other_subnet = _network(text), _network(other)
            if subnet.version == other_subnet.version and subnet.overlaps(other_subnet):
                raise CommandError("multiple overlapping subnet configuration is not supported")
        pools[text] = {"Subnet": text}
    for text in flags["ip-range"]:
        pools[_containing_subnet(subnets, text, "ip-range")]["IPRange"] = text
    for text in flags["gateway"]:
        pools[_containing_subnet(subnets, text, "gateway")]["Gateway"] = text
    for name, text in parse_key_values(flags["aux-address"]).items():
        pool = pools[_containing_subnet(subnets, text, "aux-address")]
        pool.setdefault("AuxiliaryAddresses", {})[name] = text
    return list(pools.values())


def create(call: Call) -> None:
    """Create a network and print its id."""
    flags = call.flags
    body: dict[str, Any] = {
        "Name": call.args[0],
        "Driver": flags["driver"],
        "Scope": flags["scope"],
        "IPAM": {
            "Driver": flags["ipam-driver"],
            "Options": parse_key_values(flags["ipam-opt"]),
            "Config": _ipam(call),
        },
        "Internal": flags["internal"],
        "Attachable": flags["attachable"],
        "Ingress": flags["ingress"],
        "ConfigOnly": flags["config-only"],
        "ConfigFrom": {"Network": flags["config-from"]} if flags["config-from"] else None,
        "Options": parse_key_values(flags["opt"]),
        "Labels": parse_key_values(flags["label"]),
    }
    for flag, field in (("ipv4", "EnableIPv4"), ("ipv6", "EnableIPv6")):
        if flags.given(flag):
            body[field] = flags[flag]
    if call.client.is_older_than("1.44"):  # such an engine allows duplicate names by default
        body["CheckDuplicate"] = True
    response = call.client.request("POST", "/networks/create", json=body).json()
    call.surface.out(f"{response['Id']}\n")
    if response.get("Warning"):
        call.surface.hint(for_terminal(response["Warning"]))


def connect(call: Call) -> None:
    """Connect a container to a network."""
    flags = call.flags
    addresses = {
        "IPv4Address": flags["ip"],
        "IPv6Address": flags["ip6"],
        "LinkLocalIPs": flags["link-local-ip"],
    }
    endpoint = {
        **EMPTY_ENDPOINT_STATE,
        "MacAddress": "",
        "IPAMConfig": {key: value for key, value in addresses.items() if value},
        "Links": flags["link"] or None,
        "Aliases": flags["alias"],
        "DriverOpts": parse_key_values(flags["driver-opt"]),
        "GwPriority": flags["gw-priority"],
    }
    call.client.request(
        "POST",
        f"/networks/{call.args[0]}/connect",
        json={"Container": call.args[1], "EndpointConfig": endpoint},
    )


def disconnect(call: Call) -> None:
    """Disconnect a container from a network."""
    call.client.request(
        "POST",
        f"/networks/{call.args[0]}/disconnect",
        json={"Container": call.args[1], "Force": call.flags["force"]},
    )


def remove(call: Call) -> int:
    """Remove networks."""
    failed = 0
    for name in call.args:
        try:
            call.client.request("DELETE", f"/networks/{name}")
        except LabkitError as error:
            if call.flags["force"] and getattr(error, "status", 0) == 404:
                continue
            call.surface.err(getattr(error, "sentence", error.message) + "\n")
            failed = 1
            continue
        call.surface.out(f"{name}\n")
    if failed:
        raise CommandError("exit status 1")
    return failed
