"""Links to published ports, where the browser needs another number than the published one."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from labkit.base.lab.paths import LabPaths
from labkit.base.lab.relayed_ports import has_relays, relayed_port

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.commands.surface import Surface


_PORTS_MAX = 5
"""A published range must not take all spare ports."""


def link_urls(surface: Surface, urls: Iterable[str], paths: LabPaths) -> None:
    """Add a note for each loopback URL that has another port in the user's browser."""
    from labkit.client.lesson_labs import spare_ports

    spares = spare_ports(paths)
    for url in map(urlsplit, urls):
        if url.port and url.scheme in ("http", "https"):
            local = spares.get(url.port, url.port)
            outside = relayed_port(local) or local
            link = f"{url.scheme}://localhost:{outside}/"
            if local != url.port:
                surface.note(f"port {url.port} is in use outside this lesson: open {link} instead")
            elif outside != url.port:
                surface.note(f"in your browser, {link} leads to port {url.port}")


def link_containers(surface: Surface, client: Client, **filters: list[str]) -> None:
    """Add such notes for the TCP ports of the running containers that match `filters`."""
    paths = client.selection.paths
    if not (has_relays() or paths.own != paths) or not client.is_local_lab:
        return
    ports = set()
    for container in client.json("GET", "/containers/json", query={"filters": filters}):
        for port in container["Ports"] or ():
            if port["Type"] == "tcp" and "PublicPort" in port:
                ports.add(port["PublicPort"])
    link_urls(surface, [f"http://localhost:{port}" for port in sorted(ports)[:_PORTS_MAX]], paths)
