"""Published ports (`-p`, `-P`): parsing the bindings, allocating host ports and proxying.

A port is published twice. In the lab host's namespace, nftables rules forward it to the container,
as Docker's do. On the machine, where the user's browser runs, the daemon listens on the loopback
address (others only with `labkit up --publish-on`) and proxies connections from inside the lab
host's namespace, like docker-proxy. The machine's own network is not changed.
"""

from __future__ import annotations

import errno
import ipaddress
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from labkit.base.dockerapi.port_limit import FEWER_PORTS, PUBLISHED_PORTS_MAX, TOO_MANY_PORTS
from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure
from labkit.base.types import JsonDict
from labkit.host.engine.model.config import ContainerConfig
from labkit.host.engine.model.host_config import HostConfig
from labkit.host.engine.networks.model import Endpoint, Network

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.model.container import Container
    from labkit.host.network.bridge_driver import BridgeDriver
    from labkit.host.network.firewall.rules import PortRule
    from labkit.host.network.proxy import Proxy


_PROTOCOLS = ("tcp", "udp", "sctp")
EPHEMERAL = range(32768, 61000)
"""The range from which Docker picks a host port when none is given (ip_local_port_range)."""


@dataclass(frozen=True, slots=True)
class PortRequest:
    """A requested port binding. `first` 0 means any free port; an empty `host`, all addresses."""

    port: int
    protocol: str
    host: str = ""
    first: int = 0
    last: int = 0


def _parse_port_range(text: str, subject: str) -> tuple[int, int]:
    first, dash, last = text.partition("-")
    if not first.isdecimal() or (dash and not last.isdecimal()):
        raise InvalidParameter(f"invalid {subject}: {text}")
    low, high = int(first), int(last or first)
    if not 0 <= low <= high <= 65535:
        raise InvalidParameter(f"invalid {subject}: {text}")
    return low, high


def _container_port(text: str) -> tuple[int, str]:
    number, _, protocol = text.partition("/")
    low, high = _parse_port_range(number, "port specification")
    if low != high or not low or (protocol or "tcp") not in _PROTOCOLS:
        raise InvalidParameter(f"invalid port specification: {text}")
    return low, protocol or "tcp"


def exposed_ports(texts: Iterable[str] | None) -> list[tuple[int, str]]:
    """Return the individual ports of ExposedPorts, expanding ranges such as `3002-3003/tcp`.

    As in Docker, entries that are not ports are skipped.
    """
    ports: dict[tuple[int, str], None] = {}
    for text in texts or ():
        port_range, _, protocol = text.partition("/")
        try:
            low, high = _parse_port_range(port_range, "port specification")
        except InvalidParameter:
            continue
        if low and (protocol or "tcp") in _PROTOCOLS:
            ports.update(dict.fromkeys((port, protocol or "tcp") for port in range(low, high + 1)))
    return list(ports)


def port_requests(host: HostConfig, config: ContainerConfig) -> list[PortRequest]:
    """Return the bindings of -p and, with -P, of all exposed ports. Raises InvalidParameter."""
    requests = []
    bindings = host.port_bindings or {}
    for text, rows in bindings.items():
        port, protocol = _container_port(text)
        for row in rows or ():
            if row.host_ip:
                try:
                    ipaddress.ip_address(row.host_ip)
                except ValueError:
                    raise InvalidParameter(f"invalid IP address: {row.host_ip}") from None
            first, last = (
                _parse_port_range(row.host_port, "port specification") if row.host_port else (0, 0)
            )
            requests.append(PortRequest(port, protocol, row.host_ip, first, last))
        if rows is not None and not rows:
            requests.append(PortRequest(port, protocol))
    if host.publish_all_ports:
        bound = {(request.port, request.protocol) for request in requests}
        for port, protocol in sorted(exposed_ports(config.exposed_ports)):
            if (port, protocol) not in bound:
                requests.append(PortRequest(port, protocol))
    if len(requests) > PUBLISHED_PORTS_MAX:
        raise InvalidParameter(TOO_MANY_PORTS, hint=FEWER_PORTS)
    # Fixed host ports first, so that an automatic choice cannot take one of them.
    return sorted(
        requests, key=lambda item: (item.first == 0, item.port, item.protocol, item.first)
    )


def recorded_rules(endpoint: Endpoint) -> list[PortRule]:
    """Return the nftables port rules for an endpoint's published ports."""
    from labkit.host.network.firewall.rules import PortRule

    live = endpoint.live
    if live is None:
        return []
    rules = []
    for row in endpoint.ports:
        host = ipaddress.ip_address(row["host"])
        address = live.v4 if host.version == 4 else live.v6
        if address is not None and row["protocol"] != "sctp":
            host_address = None if host.is_unspecified else host
            rules.append(
                PortRule(row["protocol"], host_address, row["host_port"], address, row["port"])
            )
    return rules


def ports_json(
    config: ContainerConfig, host: HostConfig, endpoints: Iterable[Endpoint]
) -> JsonDict:
    """Return NetworkSettings.Ports of a running container."""
    ports: JsonDict = {}
    for port, protocol in exposed_ports(config.exposed_ports):
        ports[f"{port}/{protocol}"] = None
    for text in host.port_bindings or ():
        ports.setdefault(text if "/" in text else f"{text}/tcp", None)
    for endpoint in endpoints:
        for row in endpoint.ports:
            key = f"{row['port']}/{row['protocol']}"
            if ports.get(key) is None:
                ports[key] = []
            ports[key].append({"HostIp": row["host"], "HostPort": str(row["host_port"])})
    return ports


class Publisher:
    """The allocator of one lab host's ports, which also runs their proxies on the machine."""

    def __init__(
        self,
        containers: ContainerTable,
        plumbing: BridgeDriver,
        publish_on: Sequence[str],
    ) -> None:
        self._containers = containers
        self._plumbing = plumbing
        self._publish_on = publish_on
        self._plumbing = plumbing
        self._allocated: dict[tuple[str, int], dict[str, str]] = {}
        """Container IDs by (protocol, port) and then by address."""
        self._proxies: dict[str, list[Proxy]] = {}
        self._next = EPHEMERAL.start

    async def close(self) -> None:
        """Stop listening."""
        for identifier in tuple(self._proxies):
            await self._close_proxies(identifier)

    # -- allocation ----------------------------------------------------

    def _holder(self, protocol: str, port: int, host: str) -> str | None:
        """Return the container that has this port on an address that conflicts with `host`."""
        for address, holder in self._allocated.get((protocol, port), {}).items():
            requested, allocated = ipaddress.ip_address(host), ipaddress.ip_address(address)
            if requested.version == allocated.version and (
                requested == allocated or requested.is_unspecified or allocated.is_unspecified
            ):
                return holder
        return None

    def _candidates(self, request: PortRequest) -> Iterator[int]:
        if request.first:
            yield from range(request.first, request.last + 1)
            return
        start = self._next
        for offset in range(len(EPHEMERAL)):
            port = EPHEMERAL.start + (start - EPHEMERAL.start + offset) % len(EPHEMERAL)
            self._next = port + 1 if port + 1 in EPHEMERAL else EPHEMERAL.start
            yield port

    async def publish(
        self, container: Container, endpoint: Endpoint, network: Network
    ) -> tuple[JsonDict, ...]:
        """Allocate the container's requested ports and listen on them, either all or none.

        Raises SystemFailure with Docker's message if a port is already allocated.
        """
        requests = port_requests(container.host, container.config)
        rows: list[JsonDict] = []
        try:
            for request in requests:
                rows += await self._publish_one(container, endpoint, network, request)
        except BaseException as error:
            await self.release(container.id)
            if isinstance(error, LabkitError):
                assert endpoint.live is not None
                raise SystemFailure(
                    "driver failed programming external connectivity on endpoint "
                    f"{container.name} ({endpoint.live.endpoint_id}): {error.message}",
                    hint=error.hint,
                ) from error
            raise
        return tuple(rows)

    async def _publish_one(
        self, container: Container, endpoint: Endpoint, network: Network, request: PortRequest
    ) -> list[JsonDict]:
        default = network.options.get("com.docker.network.bridge.host_binding_ipv4", "")
        hosts = [request.host] if request.host else [default or "0.0.0.0"]  # noqa: S104
        if hosts == ["0.0.0.0"] and not request.host:  # noqa: S104
            hosts.append("::")
        is_choice = request.first != request.last or not request.first
        last_error: SystemFailure | None = None
        for port in self._candidates(request):
            busy = next(
                (h for h in hosts if self._holder(request.protocol, port, h) is not None), None
            )
            if busy is not None:
                holder = self._holder(request.protocol, port, busy) or ""
                last_error = self._allocated_error(busy, port, holder)
            else:
                rows = [
                    {"port": request.port, "protocol": request.protocol, "host": host,
                     "host_port": port}
                    for host in hosts
                ]  # fmt: skip
                try:
                    await self._listen(container.id, endpoint, rows, is_choice=is_choice)
                except SystemFailure as error:
                    last_error = error
                else:
                    for row in rows:
                        self._reserve(container.id, row)
                    return rows
            if not is_choice:
                break
        raise last_error or SystemFailure("all ports are allocated")

    def _reserve(self, identifier: str, row: JsonDict) -> None:
        holders = self._allocated.setdefault((row["protocol"], row["host_port"]), {})
        holders[row["host"]] = identifier

    def _allocated_error(self, host: str, port: int, holder: str) -> SystemFailure:
        display_host = f"[{host}]" if ":" in host else host
        container = self._containers.by_id.get(holder)
        name = container.name if container is not None else holder[:12]
        return SystemFailure(
            f"Bind for {display_host}:{port} failed: port is already allocated",
            hint=f"container {name} uses this port: run `docker stop {name}`, or publish "
            "another port",
        )

    async def release(self, identifier: str) -> None:
        """Release all ports that a container published."""
        for key in tuple(self._allocated):
            holders = self._allocated[key]
            for host in [host for host, holder in holders.items() if holder == identifier]:
                del holders[host]
            if not holders:
                del self._allocated[key]
        await self._close_proxies(identifier)

    async def _close_proxies(self, identifier: str) -> None:
        for proxy in self._proxies.pop(identifier, ()):
            await proxy.close()

    async def resume(self, identifier: str, endpoint: Endpoint) -> list[str]:
        """Listen again on an endpoint's ports after a daemon restart; return any error messages."""
        problems = []
        for row in endpoint.ports:
            self._reserve(identifier, row)
            try:
                await self._listen(identifier, endpoint, [row])
            except SystemFailure as error:
                problems.append(error.message)
        return problems

    # -- listening on the machine ----------------------------------------------------

    def _machine_addresses(self, host: str) -> list[str]:
        """Return the machine's addresses to listen on for a port published on `host`."""
        allowed = self._publish_on
        requested = ipaddress.ip_address(host)
        return [
            text
            for text in allowed
            if (address := ipaddress.ip_address(text)).version == requested.version
            and (requested.is_unspecified or address.is_unspecified or requested == address)
        ]

    async def _listen(
        self, identifier: str, endpoint: Endpoint, rows: list[JsonDict], *, is_choice: bool = False
    ) -> None:
        from labkit.host.network.proxy import open_proxy, port_holder

        live = endpoint.live
        assert live is not None
        opened: list[Proxy] = []
        try:
            for row in rows:
                address = live.v6 if ":" in row["host"] and live.v6 else live.v4 or live.v6
                assert address is not None
                for text in self._machine_addresses(row["host"]):
                    target = (str(address), row["port"])
                    try:
                        opened.append(
                            await open_proxy(
                                row["protocol"],
                                (text, row["host_port"]),
                                target,
                                self._plumbing,
                                is_choice=is_choice,
                            )
                        )
                    except OSError as error:
                        if error.errno in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                            continue  # this machine has no IPv6
                        raise self._bind_error(row, target, error, port_holder(
                            row["protocol"], row["host_port"]
                        )) from error  # fmt: skip
        except BaseException:
            for proxy in opened:
                await proxy.close()
            raise
        self._proxies.setdefault(identifier, []).extend(opened)

    @staticmethod
    def _bind_error(
        row: JsonDict, target: tuple[str, int], error: OSError, holder: str
    ) -> SystemFailure:
        display_host = f"[{row['host']}]" if ":" in row["host"] else row["host"]
        if error.errno == errno.EACCES:
            return SystemFailure(
                f"cannot expose privileged port {row['host_port']}: a rootless lab can only "
                "listen on ports 1024 and above",
                hint="publish a higher port, for example -p 8080:80",
            )
        if error.errno == errno.EMFILE:
            return SystemFailure(
                f"cannot publish port {row['host_port']}: the lab has too many open files",
                hint="publish fewer ports, or raise `ulimit -Hn` and start the lab again",
            )
        reason = (error.strerror or str(error)).lower()
        return SystemFailure(
            "failed to bind host port for "
            f"{display_host}:{row['host_port']}:{target[0]}:{target[1]}/"
            f"{row['protocol']}: {reason}",
            hint=f"{holder} uses that port on this machine: publish another one"
            if holder
            else "another program on this machine uses that port: publish another one",
        )
