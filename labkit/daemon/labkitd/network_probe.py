"""Observations and connection attempts in a container's network namespace.

The daemon opens the sockets, so the image needs no program. Neither a query nor a packet is sent to
an address that would be routed out of the lab.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import os
import socket
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, LabkitError, Unavailable
from labkit.base.network.socket_probe import (
    TIMEOUT_S,
    Attempt,
    Listener,
    Outcome,
    read_listeners,
    socket_kind,
    try_connection,
)
from labkit.base.types import JsonDict
from labkit.host.engine.networks.dns import ContainerNames
from labkit.host.image.confined_fs import ConfinedRoot
from labkit.host.network.dns import wire
from labkit.host.network.namespaces import open_namespace
from labkit.host.network.overlay.underlay import SUBNET

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine
    from labkit.host.engine.model.container import Container

_EMBEDDED_DNS = "127.0.0.11"
_FILE_BYTES_MAX = 1 << 16
_SEARCH_MAX = 8
_PROCESSES_MAX = 200


class NetworkProbe:
    """The network namespace of one running container."""

    def __init__(self, engine: Engine, container: Container, *, is_pod: bool) -> None:
        if engine.plumbing is None or container.shim is None:
            raise Unavailable("this lab has no networks", hint="labkit doctor")
        self._engine, self._plumbing = engine, engine.plumbing
        self._pid, self._is_pod = container.shim.init_pid, is_pod
        mode, _, owner = container.host.network_mode.partition(":")
        self._owner = engine.table.find(owner) if mode == "container" else container

    async def observe(self) -> JsonDict:
        """Return the fields of `labkit.client.diagnosis.model.Sockets`. Raises Unavailable."""
        try:
            listeners = [
                listener._replace(is_v6_only=await self._is_v6_only(listener))
                for listener in await asyncio.to_thread(read_listeners, self._pid)
                if listener.address != _EMBEDDED_DNS
            ]
        except OSError as error:
            raise Unavailable(f"cannot read the sockets of {self._owner.name}: {error}") from error
        return {
            "listeners": [list(listener) for listener in listeners],
            "stopped_process": await asyncio.to_thread(self._stopped_process),
            **await asyncio.to_thread(self._resolver_settings),
        }

    async def attempt(self, host: str, port: int, protocol: str, url: str) -> Attempt:
        """Resolve a name as the container would, and connect to it."""
        addresses = await self._resolve(host)
        if isinstance(addresses, str):
            return Attempt(addresses)
        result = None
        for address in sorted(addresses, key=lambda text: ":" in text)[:2]:
            if not self._stays_in_lab(address):
                break
            with contextlib.suppress(OSError), await self._socket(address, protocol) as sock:
                self._mark_as_probe(sock, port)
                latest = await asyncio.to_thread(try_connection, sock, address, port, url)
                if latest.outcome not in ("refused", "unreachable"):
                    return latest
                result = result or latest
        return result or Attempt("outside", addresses[0])

    async def connect(self, address: str, port: int) -> socket.socket:
        """Return a TCP connection to an IP address in the lab. Raises LabkitError."""
        try:
            if not self._stays_in_lab(address):
                raise ValueError
        except ValueError:
            raise InvalidParameter(f"{address!r} is no IP address in the lab") from None
        try:
            with contextlib.ExitStack() as stack:
                sock = stack.enter_context(await self._socket(address, "tcp"))
                self._mark_as_probe(sock, port)
                sock.setblocking(False)
                async with asyncio.timeout(TIMEOUT_S):
                    await asyncio.get_running_loop().sock_connect(sock, (address, port))
                stack.pop_all()
        except OSError as error:
            raise Unavailable(f"cannot connect to {address}, port {port}: {error}") from error
        return sock

    def _mark_as_probe(self, sock: socket.socket, port: int) -> None:
        """Keep a socket's connection from being taken for the application's."""
        sock.bind(("", 0))
        ports = sock.getsockname()[1], port
        self._engine.connections.probes.append(ports)
        if self._owner.outbound is not None:
            self._owner.outbound.probes.append(ports)

    async def _socket(self, address: str, protocol: str) -> socket.socket:
        namespace = open_namespace(self._pid)
        try:
            return await self._plumbing.socket(namespace, *socket_kind(address, protocol))
        finally:
            os.close(namespace)

    async def _is_v6_only(self, listener: Listener) -> bool:
        """Return whether a listener on [::] leaves IPv4's port free. /proc does not show that."""
        if listener.address != "::":
            return False
        address = "127.0.0.254"
        with await self._socket(address, listener.protocol) as sock, contextlib.suppress(OSError):
            sock.bind((address, listener.port))
            return True
        return False

    def _stopped_process(self) -> str:
        """Return the name of a process that holds a socket and was stopped by a signal, or ""."""
        pids = [str(self._pid)]
        for pid in pids:
            process = Path("/proc", pid)
            with contextlib.suppress(OSError):
                head, _, tail = (process / "stat").read_text(errors="replace").rpartition(") ")
                files = (process / "fd").iterdir() if tail.startswith("T") else ()
                if any(os.readlink(file).startswith("socket:") for file in files):
                    return head.partition("(")[2]
                children = (process / "task" / pid / "children").read_text().split()
                pids.extend(children[: _PROCESSES_MAX - len(pids)])
        return ""

    def _rows(self, path: str) -> list[list[str]]:
        """Return the fields of each line of a configuration file in the container."""
        try:
            with ConfinedRoot(f"/proc/{self._pid}/root").open_file(path) as file:
                lines = file.read(_FILE_BYTES_MAX).decode(errors="replace").lower().splitlines()
        except (OSError, LabkitError) as error:
            raise Unavailable(f"cannot read {path} of {self._owner.name}: {error}") from error
        rows = [line.partition("#")[0].split() for line in lines]
        return [row for row in rows if len(row) > 1]

    def _resolver_settings(self) -> JsonDict:
        hosts: dict[str, list[str]] = {}
        for text, *names in self._rows("/etc/hosts"):
            with contextlib.suppress(ValueError):
                address = str(ipaddress.ip_address(text))
                for name in names:
                    hosts.setdefault(name, []).append(address)
        servers, search = [], []
        for keyword, *values in self._rows("/etc/resolv.conf"):
            if keyword == "nameserver":
                servers.append(values[0])
            elif keyword == "search":
                search = values[:_SEARCH_MAX]
        return {"hosts": hosts, "nameservers": servers, "search": search}

    async def _resolve(self, host: str) -> list[str] | Outcome:
        with contextlib.suppress(ValueError):
            return [str(ipaddress.ip_address(host))]
        settings = await asyncio.to_thread(self._resolver_settings)
        if host in settings["hosts"]:
            return list(settings["hosts"][host])
        candidates = [f"{host}.{domain}" for domain in settings["search"] if host[-1] != "."]
        candidates.append(host.rstrip("."))
        if self._is_pod:
            return await self._query_cluster_dns(candidates, settings["nameservers"])
        if _EMBEDDED_DNS not in settings["nameservers"]:
            return "outside"
        # The server would forward a name that it lacks, so its records are read directly.
        engine = self._engine
        records = ContainerNames(self._owner, engine.network_table, None, engine.way_out)
        for name in candidates:
            if addresses := records.addresses(name):
                return [str(address) for address in addresses]
        return "unresolved"

    async def _query_cluster_dns(self, names: list[str], servers: list[str]) -> list[str] | Outcome:
        from labkit.cluster.kube.system_pods import CLUSTER_DNS_IP
        from labkit.daemon.kube.proxy.cluster_dns import is_cluster_name

        if CLUSTER_DNS_IP not in servers:
            return "outside"
        loop = asyncio.get_running_loop()
        try:
            with await self._socket(CLUSTER_DNS_IP, "udp") as sock:
                self._mark_as_probe(sock, 53)
                sock.connect((CLUSTER_DNS_IP, 53))
                for number, name in enumerate(filter(is_cluster_name, names)):
                    sock.send(wire.query(number, name))
                    response = await asyncio.wait_for(loop.sock_recv(sock, 4096), TIMEOUT_S)
                    answers = wire.decode(response).answers
                    if addresses := [record.text for record in answers if record.kind == wire.A]:
                        return addresses
        except OSError:
            return "no-dns"
        except wire.DnsError:
            pass
        return "unresolved"

    def _stays_in_lab(self, text: str) -> bool:
        address = ipaddress.ip_address(text)
        if address.is_loopback or address.is_unspecified:
            return True
        table = self._engine.network_table
        attached = {endpoint.network_id for endpoint in table.endpoints_of(self._owner.id).values()}
        for network in table.by_id.values():
            is_joined_overlay = network.driver == "overlay" and network.id in attached
            if (network.driver == "bridge" or is_joined_overlay) and network.pool_of(address):
                return True
        if address in SUBNET or not self._is_pod:
            return address in SUBNET
        from labkit.cluster.kube.apiserver.admission.services import SERVICE_CIDR
        from labkit.daemon.kube.controlplane.kubelet_endpoints import CLUSTER_CIDR

        return address in SERVICE_CIDR or address in CLUSTER_CIDR
