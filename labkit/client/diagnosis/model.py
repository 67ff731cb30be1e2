"""The question and the answer of a diagnosis."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from difflib import get_close_matches
from typing import Literal, NamedTuple
from urllib.parse import urlsplit

from labkit.base.errors import InvalidParameter
from labkit.base.network.socket_probe import Listener, authority
from labkit.base.types import Json

BROWSER = "browser"
DEFAULT_PORTS = {
    "http": 80, "https": 443, "ws": 80, "wss": 443, "redis": 6379, "postgres": 5432,
    "postgresql": 5432, "mysql": 3306, "mariadb": 3306, "mongodb": 27017, "amqp": 5672,
}  # fmt: skip
HOST_NAME = re.compile(r"(?=.{1,200}\Z)\w[\w-]{0,62}(\.[\w-]{1,63}){0,19}\.?", re.ASCII)
_LISTED_MAX = 6

Effect = Literal["lookup", "connect", "either", "response", "some"]
"""What a fault prevents: the name's lookup, the connection, either, the response, or some tries."""


class Destination(NamedTuple):
    """What a client connects to. Port 0 asks only for the name and the network."""

    host: str
    port: int
    protocol: str = "tcp"
    scheme: str = ""
    """`http` or `https` if the client speaks that."""
    path: str = "/"
    host_header: str = ""

    def __str__(self) -> str:
        if self.scheme:
            path = "" if self.path == "/" else self.path
            return f"{self.scheme}://{authority(self.host, self.port)}{path}"
        if not self.port:
            return self.host
        return authority(self.host, self.port) + "/udp" * (self.protocol == "udp")

    @property
    def url(self) -> str:
        """The URL of the HTTP request to send, or ""."""
        host = self.host_header or (f"[{self.host}]" if ":" in self.host else self.host)
        return f"{self.scheme}://{host}{self.path}" if self.scheme else ""


def parse_destination(text: str) -> Destination:
    """Parse `HOST[:PORT][/udp]` or a URL, and drop its credentials. Raises InvalidParameter."""
    error = InvalidParameter(
        f"cannot read the destination '{text.rpartition('@')[2]}'",
        hint="write a name and a port from 1 to 65535: db:5432, dns:53/udp or http://web/cart",
    )
    try:
        url = urlsplit(text if "://" in text else f"//{text}")
        host, port = url.hostname or "", url.port
    except ValueError:
        raise error from None
    scheme = url.scheme.partition("+")[0]
    if not scheme and url.path:
        scheme = url.path[1:] if url.path in ("/tcp", "/udp") else "http"
    if port is None:
        port = DEFAULT_PORTS.get(scheme or "http")
    if not port or "%" in host or not (is_address(host) or HOST_NAME.fullmatch(host)):
        raise error
    if scheme in ("http", "https"):
        return Destination(host, port, "tcp", scheme, url.path or "/")
    return Destination(host, port, "udp" if scheme == "udp" else "tcp")


def is_address(host: str) -> bool:
    """Return whether a host is written as an IP address."""
    try:
        ipaddress.ip_address(host)
    except ValueError:
        return False
    return True


def is_local(host: str) -> bool:
    """Return whether a connection to this host stays in the client's own network namespace."""
    if not is_address(host):
        return host == "localhost"
    address = ipaddress.ip_address(host)
    return address.is_loopback or address.is_unspecified


def is_public_name(host: str) -> bool:
    """Return whether a name looks like one on the internet, as redis.io does and redis.prod not."""
    return bool(re.search(r"\.([a-z]{2}|com|org|net|edu|gov|info)$", host))


class Sockets(NamedTuple):
    """What the lab observes in the network namespace of a container or Pod."""

    listeners: Sequence[Listener]
    hosts: Mapping[str, Sequence[str]] = {}
    nameservers: Sequence[str] = ()
    search: Sequence[str] = ()
    stopped_process: str = ""


Observer = Callable[[str, str], Sockets | None]
"""The Sockets for a node and a container's ID or Pod's UID, or None if they cannot be seen."""
Outbound = Callable[[str], Sequence[Json] | None]
"""The lab's record of the attempts of a container's ID or Pod's UID, or None if it has none."""


class Hop(NamedTuple):
    """One step of a connection. `command` shows the same fact on any engine or cluster."""

    name: str
    status: Literal["ok", "failed", "unknown"]
    finding: str
    command: str = ""
    effect: Effect = "connect"


@dataclass
class Diagnosis:
    """The hops of a connection in order, and what is needed to try it."""

    source: str
    destination: Destination
    hops: list[Hop] = field(default_factory=list)
    probe: Destination | None = None
    """What to try, or None if an attempt could leave the lab."""
    proxy: Literal["", "tcp", "http"] = ""
    """The kind of proxy that accepts the connection before its backend has done so."""
    targets: list[str] = field(default_factory=list)
    """The keys of the containers, services and Pods that the connection is meant to reach."""
    status: int = 0
    """The HTTP status that the attempt got."""

    @property
    def failure(self) -> Hop | None:
        """The first hop that fails."""
        return next((hop for hop in self.hops if hop.status == "failed"), None)

    @property
    def texts(self) -> list[str]:
        """Everything that it says, in which a `HelpPolicy` looks for the objects of a drill."""
        return [self.source, *(f"{hop.finding} {hop.command}" for hop in self.hops)]

    def ok(self, name: str, finding: str, command: str = "") -> None:
        self.hops.append(Hop(name, "ok", finding, command))

    def fail(self, name: str, finding: str, command: str = "", effect: Effect = "connect") -> None:
        self.hops.append(Hop(name, "failed", finding, command, effect))

    def unknown(self, name: str, finding: str, command: str = "") -> None:
        self.hops.append(Hop(name, "unknown", finding, command))

    def leave_lab(self, host: str) -> None:
        """Record that the rest of the path is outside what can be seen or tried."""
        self.unknown("destination", f"nothing here is known as {host}, so it is not examined")
        self.probe = None


def listed(items: Iterable[object], empty: str = "none") -> str:
    """Return the first few distinct items for a sentence."""
    texts = list(dict.fromkeys(map(str, items)))
    rest = f" and {len(texts) - _LISTED_MAX} more" if len(texts) > _LISTED_MAX else ""
    return ", ".join(texts[:_LISTED_MAX]) + rest if texts else empty


def mistaken_scheme(host: str) -> str:
    """Return a sentence on an unknown host that is named like a URL's scheme, or ""."""
    if host not in ("tcp", "udp", "http", "https"):
        return ""
    return (
        f"nothing is named {host}, which is how a URL begins. The program may have got "
        f"{host}://… where it expects only a host’s name"
    )


def alternatives(name: str, names: Iterable[str]) -> str:
    """Return the end of a sentence on an unknown name: a similar name, or those that exist."""
    choices = sorted(set(names) - {name})
    if similar := get_close_matches(name, choices, n=1, cutoff=0.66):
        return f": did you mean {similar[0]}?"
    return f"; the names there are {listed(choices)}" if choices else ""
