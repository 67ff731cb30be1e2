"""A simulated internet for offline labs: a namespace that serves a few well-known addresses.

It is attached like a real uplink, so packets are routed, masqueraded and can be captured. Its
responses state that it is simulated. Each daemon recreates it.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import ipaddress
import os
import re
import socket
from collections.abc import Sequence
from email.utils import formatdate
from functools import partial
from http import HTTPStatus

from labkit.base.lab.package_index import ADDRESS, PUBLIC_SERVERS
from labkit.base.network.address_ranges import SIMULATED_INTERNET
from labkit.host.network.bridge_driver import BridgeDriver
from labkit.host.network.dns import wire
from labkit.host.network.dns.server import DnsServer, make_sockets
from labkit.host.network.namespaces import CLONE_NEWNET, entered
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import Address, NetlinkSocket

NAMES: dict[str, str] = {
    "dns.google": "8.8.8.8",
    "one.one.one.one": "1.1.1.1",
    "google.com": "142.250.74.46",
    "www.google.com": "142.250.74.46",
    "example.com": "93.184.215.14",
    "www.example.com": "93.184.215.14",
    "example.org": "93.184.215.14",
}
"""The simulated host names, with addresses that they once really had."""

_RESOLVERS = ("8.8.8.8", "8.8.4.4", "1.1.1.1", "1.0.0.1")
_HOST_ADDRESS, _GATEWAY = f"{SIMULATED_INTERNET[2]}/30", str(SIMULATED_INTERNET[1])
_READ_BYTES = 1 << 14
_PAGE = """<!doctype html><title>{name} (simulated)</title>
<h1>{name}</h1><p>This is not the real {name}: labkit simulates an outside here, because this lab
has no network (or was started with --offline).</p>
"""


class _Zone:
    """The DNS zone of the simulated host names."""

    def addresses(self, name: str) -> Sequence[Address] | None:
        address = ADDRESS if name in PUBLIC_SERVERS else NAMES.get(name)
        return None if address is None else [ipaddress.ip_address(address)]

    def name_of(self, address: Address) -> str | None:
        return next((name for name, text in NAMES.items() if text == str(address)), None)


class SimulatedInternet:
    """The simulated internet of one lab host."""

    resolver = "8.8.8.8"
    """The DNS server of containers that do not use the embedded one."""
    host_address = ipaddress.IPv4Interface(_HOST_ADDRESS).ip
    """The lab host's address on the link to the simulated internet."""

    def __init__(self, plumbing: BridgeDriver) -> None:
        self._plumbing = plumbing
        self._namespace = -1
        self._dns: list[DnsServer] = []
        self._http: asyncio.Server | None = None

    async def open(self) -> None:
        """Create the namespace, connect it to the lab host and start servers. Raises
        LabkitError.
        """
        worker = self._plumbing.worker
        # Start from the lab host: a rootless daemon could not return to the machine's namespace.
        self._namespace = await worker.run(self._plumbing.namespace, new_namespace)
        await worker.run(self._plumbing.namespace, self._connect)
        # One socket per address, because a response must come from the address that was queried.
        for text in _RESOLVERS:
            sockets = await worker.run(self._namespace, partial(make_sockets, text))
            self._dns.append(DnsServer(sockets, _Zone(), self._nxdomain))
        handle = await worker.run(self._namespace, _listen)
        self._http = await asyncio.start_server(_serve, sock=handle)

    def _connect(self) -> None:
        with NetlinkSocket() as handle:
            old = rtnetlink.index_of("eth0")
            if old:
                handle.send([rtnetlink.delete_link(old)])
            handle.send([rtnetlink.add_veth("eth0", "eth0", peer_namespace=self._namespace)])
            index = rtnetlink.index_of("eth0")
            handle.send(
                [
                    rtnetlink.add_address(index, _HOST_ADDRESS),
                    rtnetlink.add_route("0.0.0.0/0", gateway=ipaddress.ip_address(_GATEWAY)),
                ]
            )
            with entered(self._namespace), NetlinkSocket() as inside:
                uplink, loopback = rtnetlink.index_of("eth0"), rtnetlink.index_of("lo")
                addresses = sorted({*NAMES.values(), *_RESOLVERS})
                inside.send(
                    [
                        rtnetlink.set_link(loopback, up=True),
                        rtnetlink.set_link(uplink, up=True),
                        rtnetlink.add_address(uplink, f"{_GATEWAY}/30"),
                        *(rtnetlink.add_address(loopback, f"{text}/32") for text in addresses),
                    ]
                )

    @staticmethod
    async def _nxdomain(data: bytes) -> bytes | None:
        return wire.answer(wire.read_question(data), wire.NXDOMAIN)

    async def resolve(self, data: bytes) -> bytes | None:
        """Return the simulated DNS server's response to a query."""
        with contextlib.suppress(wire.DnsError):
            question = wire.read_question(data)
            return self._dns[0].answer(question, question.udp_bytes) or await self._nxdomain(data)
        return None

    async def close(self) -> None:
        """Stop the servers and release the namespace."""
        for server in self._dns:
            server.close()
        if self._http is not None:
            self._http.close()
        if self._namespace >= 0:
            os.close(self._namespace)
            self._namespace = -1


def new_namespace() -> int:
    """Create an empty network namespace and return the descriptor that keeps it alive."""
    libc = ctypes.CDLL(None, use_errno=True)
    original = os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    try:
        if libc.unshare(CLONE_NEWNET) < 0:
            code = ctypes.get_errno()
            raise OSError(code, f"cannot create a network namespace: {os.strerror(code)}")
        try:
            return os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC)
        finally:
            if libc.setns(original, CLONE_NEWNET) < 0:
                code = ctypes.get_errno()
                raise OSError(code, "cannot return to the original network namespace")
    finally:
        os.close(original)


def _listen() -> socket.socket:
    handle = socket.socket(socket.AF_INET, socket.SOCK_STREAM | socket.SOCK_NONBLOCK)
    handle.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    handle.bind(("0.0.0.0", 80))  # noqa: S104 - inside the simulated outside
    handle.listen(64)
    return handle


def _page(host: bytes) -> bytes:
    name = re.sub(rb"[^\w.:\[\]-]", b"", host[:80]).decode()
    return _PAGE.format(name=name or "this address").encode()


async def _serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Serve one HTTP request (RFC 9112) with a page stating that the site is simulated."""
    import h11  # an idle daemon does without it

    connection = h11.Connection(h11.SERVER)
    try:
        try:
            async with asyncio.timeout(10):
                while (request := connection.next_event()) is h11.NEED_DATA:
                    connection.receive_data(await reader.read(_READ_BYTES))
        except h11.RemoteProtocolError as error:
            status, body, is_head = HTTPStatus.BAD_REQUEST, f"{error}\n".encode(), False
        else:
            if not isinstance(request, h11.Request):  # the client has closed the connection
                return
            host = dict(request.headers).get(b"host", b"")
            status, body, is_head = HTTPStatus.OK, _page(host), request.method == b"HEAD"
        headers = [
            ("Server", "labkit simulated outside"),
            ("Date", formatdate(usegmt=True)),
            ("Content-Type", "text/html" if status is HTTPStatus.OK else "text/plain"),
            ("Content-Length", str(len(body))),
            ("Connection", "close"),
        ]
        response = h11.Response(status_code=status, reason=status.phrase, headers=headers)
        writer.write(connection.send(response) + (b"" if is_head else body))
        await writer.drain()
    except OSError:
        pass
    finally:
        writer.close()
        with contextlib.suppress(OSError):
            await writer.wait_closed()
