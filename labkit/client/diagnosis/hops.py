"""The hops that all platforms share: the link between nodes, replicas and the listening socket."""

from __future__ import annotations

import ipaddress
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple, TypeVar

from labkit.base.network.socket_probe import Listener
from labkit.base.types import Json
from labkit.client.diagnosis.model import (
    Destination,
    Diagnosis,
    Sockets,
    is_address,
    is_local,
    listed,
)

T = TypeVar("T")
_BACKENDS_MAX = 12


class Nodes(NamedTuple):
    """The lab's nodes by name, and the links between them into which a fault was injected."""

    rows: Mapping[str, Json] = {}
    links: Sequence[Json] = ()

    def status(self, name: str) -> str:
        return str(self.rows.get(name, {}).get("status", "running"))


class Server(NamedTuple):
    """A container or Pod that should accept a connection. `shell` precedes a command in it."""

    name: str
    shell: str
    sockets: Sockets | None


def check_nodes(result: Diagnosis, nodes: Nodes, source: str, target: str, command: str) -> bool:
    """Record a fault of the target's node or of the link to it. Return whether packets pass."""
    status = nodes.status(target)
    if status != "running":
        finding = f"the destination is on node {target}, which is {status}"
        result.fail("node", finding, command, "response" if status == "paused" else "either")
        return False
    for link in nodes.links:
        if {link["from"], link["to"]} != {source, target}:
            continue
        subject = f"the link between the nodes {source} and {target}"
        if link["cut"] or link["loss"] >= 1:
            fault = "is cut by a partition" if link["cut"] else "loses every packet"
            result.fail("node", f"{subject} {fault}", command, "either")
            return False
        faults = f"loses {link['loss']:.0%} of its packets and adds {link['delay_ms']:g} ms"
        result.unknown("node", f"{subject} {faults}", command)
        break
    return True


def check_backends(
    result: Diagnosis, backends: Sequence[T], noun: str, walk: Callable[[Diagnosis, T], None]
) -> None:
    """Walk to each backend, and record the path to one that fails, or else to the first."""
    branches = []
    for backend in backends[:_BACKENDS_MAX]:
        branches.append(Diagnosis(result.source, result.destination, [], result.probe))
        walk(branches[-1], backend)
        result.targets += branches[-1].targets
    failing = [branch for branch in branches if branch.failure]
    chosen = (failing or branches)[0]
    for hop in chosen.hops:
        if hop.status == "failed" and len(failing) < len(branches):
            finding = f"{hop.finding} ({len(failing)} of {len(branches)} {noun} fail)"
            result.fail(hop.name, finding, hop.command, "some")
        else:
            result.hops.append(hop)
    result.proxy = chosen.proxy or result.proxy
    result.probe = chosen.probe if all(branch.probe for branch in branches) else None
    if len(backends) > len(branches):
        result.unknown(noun, f"only {len(branches)} of {len(backends)} {noun} were examined")


def fixed_addresses(result: Diagnosis, client: Server, host: str) -> Sequence[str]:
    """Return the addresses of a host that needs no DNS, and record a line of /etc/hosts."""
    if is_address(host):
        return [str(ipaddress.ip_address(host))]
    if host == "localhost":
        return ["127.0.0.1", "::1"]
    addresses = client.sockets.hosts.get(host, ()) if client.sockets else ()
    if addresses:
        finding = f"/etc/hosts maps {host} to {listed(addresses)}, so DNS is not asked"
        result.ok("name", finding, f"{client.shell} cat /etc/hosts")
    return addresses


def _accepts(listener: Listener, address: str) -> bool:
    if listener.address == "::":
        return ":" in address or not listener.is_v6_only
    if ipaddress.ip_address(listener.address).is_unspecified:
        return ":" not in address
    if ipaddress.ip_address(address).is_unspecified:
        return is_local(listener.address)
    return listener.address == address


def listener_for(
    sockets: Sockets | None, addresses: Sequence[str], to: Destination
) -> Listener | None:
    """Return the socket that gets a connection to one of these addresses."""
    for listener in sockets.listeners if sockets else ():
        is_at_port = (listener.port, listener.protocol) == (to.port, to.protocol)
        if is_at_port and any(_accepts(listener, address) for address in addresses):
            return listener
    return None


def check_listener(
    result: Diagnosis, server: Server, addresses: Sequence[str], to: Destination, lead: str = ""
) -> None:
    """Record whether a socket accepts the connection. `lead` says how it got to this port."""
    name, sockets, command = server.name, server.sockets, f"{server.shell} netstat -ltun".strip()
    if not to.port:
        return
    if sockets is None:
        result.unknown("listener", f"the sockets of {name} cannot be seen from here", command)
    elif (listener := listener_for(sockets, addresses, to)) is None:
        result.fail("listener", lead + _mismatch(name, sockets.listeners, addresses, to), command)
    else:
        result.ok("listener", f"{name} listens on {listener}", command)
        if sockets.stopped_process:
            finding = f"a signal has stopped the process {sockets.stopped_process} in {name}"
            result.fail("process", finding, f"{server.shell} ps -o pid,stat,comm", "response")


def _mismatch(
    name: str, listeners: Sequence[Listener], addresses: Sequence[str], to: Destination
) -> str:
    at_port = [listener for listener in listeners if listener.port == to.port]
    bound = [listener for listener in at_port if listener.protocol == to.protocol]
    if any(listener.is_v6_only for listener in bound):
        return f"{name} listens on [::]:{to.port} for IPv6 only, and the connection uses IPv4"
    is_loopback = all(ipaddress.ip_address(item.address).is_loopback for item in bound or listeners)
    is_unreachable = is_loopback and not any(map(is_local, addresses))
    advice = "listen on 0.0.0.0, because a loopback address accepts no connections from outside"
    if bound and is_unreachable:
        return f"the server in {name} listens on {listed(bound)}: make it {advice}"
    if bound:
        return f"{name} listens only on {listed(bound)}, and the connection is to {addresses[0]}"
    if at_port:
        protocols = f"{at_port[0].protocol.upper()}, and the connection uses {to.protocol.upper()}"
        return f"{name} listens on port {to.port} for {protocols}"
    if listeners:
        finding = f"{name} listens on {listed(listeners)}, not on port {to.port}"
        return f"{finding}. The server must also {advice}" if is_unreachable else finding
    return f"no process in {name} listens on port {to.port}, or on any other"
