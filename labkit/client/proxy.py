"""TCP connections through the HTTP, HTTPS or SOCKS5 proxy of a kubeconfig's `proxy-url`."""

from __future__ import annotations

import base64
import http.client
import socket
from urllib.parse import SplitResult, unquote, urlsplit

from labkit.base.network.http_tunnel import request_tunnel
from labkit.base.network.trust import client_context
from labkit.client.tls_tunnel import open_tls_tunnel

_DEFAULT_PORTS = {"http": 80, "https": 443, "socks5": 1080}
_SOCKS, _NO_AUTHENTICATION, _PASSWORD, _CONNECT = 5, 0, 2, 1
_IPV4, _DOMAIN, _IPV6 = 1, 3, 4


def connect_through(proxy_url: str, host: str, port: int, timeout_s: float | None) -> socket.socket:
    """Return a socket to `host`, whose name the proxy resolves. Raises OSError."""
    proxy = urlsplit(proxy_url)
    address = proxy.hostname or "", proxy.port or _DEFAULT_PORTS[proxy.scheme]
    sock = None
    try:
        sock = socket.create_connection(address, timeout_s)
        if proxy.scheme == "https":
            sock = open_tls_tunnel(sock, client_context(), address[0])
        handshake = _socks_handshake if proxy.scheme == "socks5" else _http_handshake
        handshake(sock, proxy, host, port)
    except (OSError, ValueError) as error:
        if sock is not None:
            sock.close()
        raise OSError(f"proxy {address[0]}:{address[1]}: {error}") from None
    return sock


def _read(sock: socket.socket, size: int) -> bytes:
    data = b""
    while len(data) < size:
        chunk = sock.recv(size - len(data))
        if not chunk:
            raise OSError("it closed the connection")
        data += chunk
    return data


def _credentials(proxy: SplitResult) -> tuple[bytes, bytes]:
    return unquote(proxy.username or "").encode(), unquote(proxy.password or "").encode()


def _http_handshake(sock: socket.socket, proxy: SplitResult, host: str, port: int) -> None:
    authority = f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
    headers = {"Host": authority}
    if proxy.username:
        secret = base64.b64encode(b":".join(_credentials(proxy))).decode()
        headers["Proxy-Authorization"] = f"Basic {secret}"
    try:
        status, reason = request_tunnel(sock, "CONNECT", authority, headers)
    except http.client.RemoteDisconnected:
        raise OSError("it closed the connection") from None
    except http.client.HTTPException:
        raise OSError("its response is not HTTP") from None
    if not 200 <= status < 300:
        status_line = f"{status} {reason}"
        raise OSError(f"it refused the connection: {status_line[:80]!r}")


def _socks_handshake(sock: socket.socket, proxy: SplitResult, host: str, port: int) -> None:
    """Negotiate a connection as in RFC 1928, with the passwords of RFC 1929."""
    methods = [_NO_AUTHENTICATION, _PASSWORD] if proxy.username else [_NO_AUTHENTICATION]
    sock.sendall(bytes([_SOCKS, len(methods), *methods]))
    version, method = _read(sock, 2)
    if version != _SOCKS or method not in methods:
        raise OSError("it is no SOCKS5 proxy, or requires another kind of authentication")
    if method == _PASSWORD:
        sock.sendall(b"\1" + b"".join(bytes([len(text)]) + text for text in _credentials(proxy)))
        if _read(sock, 2)[1]:
            raise OSError("it rejected the user name or password")
    name = host.encode("idna")
    sock.sendall(bytes([_SOCKS, _CONNECT, 0, _DOMAIN, len(name)]) + name + port.to_bytes(2))
    _, reply, _, address_type = _read(sock, 4)
    if reply:
        raise OSError(f"it could not connect to {host}:{port} (SOCKS5 reply {reply})")
    _read(sock, ({_IPV4: 4, _IPV6: 16}.get(address_type) or _read(sock, 1)[0]) + 2)
