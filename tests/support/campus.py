"""What a campus adds to a used home: a search domain, a proxy and a linked installation."""

import os
import re
import socket
import socketserver
import sys
import threading
import urllib.request
from contextlib import contextmanager, suppress
from functools import cache
from ipaddress import ip_address
from pathlib import Path
from urllib.parse import urlsplit

from labkit.base.linux import syscalls
from labkit.base.packages.uml_installation import is_confined
from tests.support.plugins.uplink import has_proxy, registries
from tests.support.uplink_router import copy, in_background

SEARCH_LINE = "search campus.example\n"
RESOLV_CONF = "/etc/resolv.conf"


def is_in_lab(host):
    try:
        return ip_address(host).is_private
    except ValueError:
        return "." not in host or host.endswith((".test", ".localhost", ".local", ".internal"))


class _Handler(socketserver.StreamRequestHandler):
    rbufsize = 0  # what follows the head is relayed from the socket

    def handle(self):
        with suppress(OSError, ValueError):
            method, target, version = self.rfile.readline().decode().split()
            head = b""
            while (line := self.rfile.readline()).strip():
                if not re.match(rb"(?i)(proxy-)?connection:", line):
                    head += line
            url = urlsplit(f"//{target}" if method == "CONNECT" else target)
            if url.hostname not in self.server.allowed:
                if is_in_lab(url.hostname or ""):
                    self.server.report(f"{method} {target}, at the proxy")
                self.wfile.write(b"HTTP/1.0 503 Unavailable\r\n\r\nthe proxy's page\n")
                return
            with socket.create_connection((url.hostname, url.port or 80)) as server:
                if method == "CONNECT":
                    self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                else:
                    path = url._replace(scheme="", netloc="").geturl()
                    start = f"{method} {path} {version}\r\nConnection: close\r\n"
                    server.sendall(start.encode() + head + b"\r\n")
                in_background(copy, self.request, server)
                copy(server, self.request)


class _Proxy(socketserver.ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128


@cache
def _server():
    """One for the process, because a lab may outlive the module that started it."""
    address, allowed = "127.0.0.1", set(registries())
    if "MOCK_INTERNET" in os.environ:
        from tests.support.online.internet import MACHINE_ADDRESS
        from tests.support.online.servers import HOSTS

        allowed = set(HOSTS)
        if is_confined():  # the lab's own kernel cannot reach the machine's loopback
            address = MACHINE_ADDRESS
    server = _Proxy((address, 0), _Handler)
    server.allowed = allowed
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return server


def proxy_variables(report):
    """Return the variables of a proxy that leads only to the registries, unless there is a real
    one. It calls `report` with each request for an address of the lab."""
    # The tests' own requests, as to Jupyter, stand for a browser, which bypasses it for localhost.
    urllib.request.install_opener(urllib.request.build_opener(urllib.request.ProxyHandler({})))
    if has_proxy():
        return {}
    _server().report = report
    address, port = _server().server_address
    url = f"http://{address}:{port}"
    exempt = "intranet.example"
    return {"http_proxy": url, "https_proxy": url, "no_proxy": exempt, "NO_PROXY": exempt}


@cache
def enter_mount_namespace():
    """Give this thread, and all that it starts, mounts of its own. Return whether that worked."""
    try:
        syscalls.unshare(syscalls.CLONE_NEWNS)
        syscalls.mount("none", "/", flags=syscalls.MS_REC | syscalls.MS_SLAVE)
    except OSError:
        return False
    return True


@contextmanager
def search_domain(directory):
    """Add a search domain to /etc/resolv.conf, if it has none and this process may mount."""
    settings = Path(RESOLV_CONF).read_text() if os.path.exists(RESOLV_CONF) else ""
    if not settings or re.search(r"(?m)^search \w", settings) or not enter_mount_namespace():
        yield
        return
    (directory / "resolv.conf").write_text(f"{settings}\n{SEARCH_LINE}")
    syscalls.mount(str(directory / "resolv.conf"), RESOLV_CONF, flags=syscalls.MS_BIND)
    try:
        yield
    finally:
        syscalls.umount(RESOLV_CONF, syscalls.MNT_DETACH)


def link_installation(directory, patch):
    """Let kernels and commands start through a link to the environment."""
    link = directory / "current"
    link.symlink_to(sys.prefix)
    patch.setattr(sys, "executable", str(link / "bin" / Path(sys.executable).name))
    patch.setattr(sys, "prefix", str(link))
