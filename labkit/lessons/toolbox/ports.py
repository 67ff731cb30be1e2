"""Host ports for the course, chosen so that several labs can share one machine."""

from __future__ import annotations

import random
import socket

from labkit.base.errors import Conflict, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client import Client
from labkit.client.selection import Selection

# Above the ports of common servers and those that browsers block; below Kubernetes' node ports
# and the kernel's ephemeral ports.
_RANGE = range(11000, 30000)
_CANDIDATES = 50


def free_port(name: str, *, preferred: int | None = None) -> int:
    """Return a TCP port of this machine on which this lab can publish the server `name`.

    The candidates depend on the lab's home and on `name`. A cell that runs again therefore gets
    the same port, and another lab does not pick it while the server is being replaced.
    `preferred` is tried first. Raises Conflict when every candidate is in use.
    """
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    candidates = random.Random(f"{paths.home}:{name}").sample(_RANGE, _CANDIDATES)  # noqa: S311
    if preferred is not None:
        candidates.insert(0, preferred)
    published = _published_ports(paths)
    for is_usable in (published.__contains__, _is_free):
        for port in candidates:
            if is_usable(port):
                return port
    raise Conflict(
        f"cannot choose a port for {name}: all {len(candidates)} candidates are in use",
        hint="`ss -ltnp` lists the programs that listen on this machine",
    )


def _published_ports(paths: LabPaths) -> set[int]:
    """Return the host ports of this lab's running containers."""
    client = Client.of_lab(Selection(paths))
    try:
        containers = client.json("GET", "/containers/json")
    except LabkitError:
        return set()  # a lab that is not running publishes nothing
    finally:
        client.close()
    bindings = (binding for container in containers for binding in container["Ports"] or ())
    return {binding["PublicPort"] for binding in bindings if "PublicPort" in binding}


def _is_free(port: int) -> bool:
    # macOS lets a wildcard bind succeed beside a listener on loopback, so both are tried.
    for address in ("127.0.0.1", ""):
        with socket.socket() as probe:
            probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)  # TIME_WAIT is not in use
            try:
                probe.bind((address, port))
            except OSError:
                return False
    return True
