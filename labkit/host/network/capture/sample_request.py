"""One harmless request for a capture to record: an HTTP or HTTPS GET, or a ping."""

from __future__ import annotations

import asyncio
import contextlib
import re
import socket
import ssl
import struct
from ipaddress import ip_address

from labkit.base.network.socket_probe import read_listeners

_TIMEOUT_S = 2.0
_REPLY_BYTES_MAX = 16_384
# Without a Host header, which Redis would log as an attack.
_GET = b"GET / HTTP/1.0\r\n\r\n"
# Type 8, code 0, the checksum of this very message, identifier 1 and sequence number 1. It has as
# much data as `ping` sends; zeros leave the checksum as it is.
_ECHO_REQUEST = struct.pack("!BBHHH", 8, 0, 0xF7FD, 1, 1) + bytes(56)


def listening_ports(pid: int) -> list[int]:
    """Return the TCP ports that are open on every address of a process's network namespace."""
    ports = set()
    with contextlib.suppress(OSError):  # the process has exited
        for listener in read_listeners(pid):
            if listener.protocol == "tcp" and ip_address(listener.address).is_unspecified:
                ports.add(listener.port)
    return sorted(ports)


def open_socket(protocol: str, source: str = "", *, is_routed: bool = False) -> socket.socket:
    """Open a socket for `tcp`, `udp` or `icmp` in this thread's namespace. Raises OSError."""
    kind, number = {
        "tcp": (socket.SOCK_STREAM, socket.IPPROTO_TCP),
        "udp": (socket.SOCK_DGRAM, socket.IPPROTO_UDP),
        "icmp": (socket.SOCK_RAW, socket.IPPROTO_ICMP),
    }[protocol]
    handle = socket.socket(socket.AF_INET, kind | socket.SOCK_NONBLOCK, number)
    # Nodes and tasks are on a link of the sender. No request may leave the lab by a gateway.
    handle.setsockopt(socket.SOL_SOCKET, socket.SO_DONTROUTE, not is_routed)
    try:
        handle.bind((source, 0))
    except OSError:
        handle.close()
        raise
    return handle


async def connect(handle: socket.socket, address: str, port: int) -> None:
    """Connect a socket. Raises OSError, which is a TimeoutError if nothing answers."""
    if handle.proto != socket.IPPROTO_TCP:
        handle.connect((address, port))
        return
    async with asyncio.timeout(_TIMEOUT_S):
        await asyncio.get_running_loop().sock_connect(handle, (address, port))


async def send_request(handle: socket.socket, host: str = "", path: str = "/") -> None:
    """Send the request of a connected socket, and wait for a reply. The capture shows a failure."""
    loop = asyncio.get_running_loop()
    requests = {socket.IPPROTO_TCP: _GET, socket.IPPROTO_ICMP: _ECHO_REQUEST}
    if host:
        requests[socket.IPPROTO_TCP] = _get_request(host, path)
    with contextlib.suppress(OSError):
        async with asyncio.timeout(_TIMEOUT_S):
            await loop.sock_sendall(handle, requests.get(handle.proto, b"hello\n"))
            received = len(await loop.sock_recv(handle, _REPLY_BYTES_MAX))
            # Closing with an unread response would reset the connection.
            while handle.proto == socket.IPPROTO_TCP and received < _REPLY_BYTES_MAX:
                if not (data := await loop.sock_recv(handle, _REPLY_BYTES_MAX)):
                    break
                received += len(data)


async def send_https_request(handle: socket.socket, host: str, path: str) -> str:
    """Send a GET over TLS. Return the status line, which no capture can read, or "" without one."""
    # A lab's certificates are self-signed, and the request has nothing to protect.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    reply = b""
    with contextlib.suppress(OSError, ValueError):  # ValueError: TLS cannot encode the host
        async with asyncio.timeout(_TIMEOUT_S):
            reader, writer = await asyncio.open_connection(
                sock=handle.dup(), ssl=context, server_hostname=host
            )
            try:
                writer.write(_get_request(host, path))
                while data := await reader.read(_REPLY_BYTES_MAX - len(reply)):
                    reply += data
            finally:
                writer.transport.abort()
    status = re.match(rb"HTTP/[ -~]{1,95}", reply)
    return status[0].decode() if status else ""


def _get_request(host: str, path: str) -> bytes:
    return f"GET {path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n".encode()
