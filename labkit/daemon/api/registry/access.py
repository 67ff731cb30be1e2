"""Access control of the registry.

Any client may read. Without accounts only its owner may write, so a classroom's image server
serves only what the instructor pushed. Web pages may do neither, because of DNS rebinding: registry
clients send no Origin and use the registry's own host name.
"""

from __future__ import annotations

import socket
from collections.abc import Collection
from functools import cache
from ipaddress import ip_address
from urllib.parse import urlsplit

from aiohttp import web

from labkit.base.network.local_peer import is_own_connection
from labkit.daemon.api.registry.errors import RegistryError
from labkit.daemon.api.registry.htpasswd import Accounts

_READING = ("GET", "HEAD")


class Access:
    """The access policy. With `accounts`, authenticated clients have full access.

    Otherwise all clients may read, and `all_write` lets them write too. `names` are
    additional host names of this registry.
    """

    def __init__(
        self, accounts: Accounts | None, *, all_write: bool, names: Collection[str] = ()
    ) -> None:
        self._accounts = accounts
        self._all_write = all_write
        self._names = frozenset(name.lower().rstrip(".") for name in names)

    async def check(self, request: web.Request) -> None:
        """Authorize a request. Raises RegistryError if it is denied."""
        self._check_origin_and_host(request)
        if self._accounts is not None:
            if not await self._accounts.is_allowed(request.headers.get("Authorization", "")):
                challenge = {"WWW-Authenticate": self._accounts.challenge}
                raise RegistryError("UNAUTHORIZED", headers=challenge)
            return
        if request.method not in _READING and not self._all_write and not is_owner(request):
            raise RegistryError(
                "DENIED",
                message="only the user who started this registry may change it; start it with "
                "--htpasswd FILE to require a user name and password instead",
            )

    def _check_origin_and_host(self, request: web.Request) -> None:
        host = request.headers.get("Host", "").lower()
        origin = request.headers.get("Origin")
        if origin is not None and urlsplit(origin.lower()).netloc != host:
            raise RegistryError(
                "DENIED", message="cross-origin requests from web pages are not allowed"
            )
        # A DNS-rebinding page has neither a valid certificate nor a password.
        if request.secure or self._accounts is not None or self._is_allowed_host(_strip_port(host)):
            return
        raise RegistryError(
            "DENIED",
            status=421,
            message=f"this registry does not accept the host name {_strip_port(host)[:255]!r}; use "
            "its address, or start it with --name",
        )

    def _is_allowed_host(self, name: str) -> bool:
        return is_plain_name(name) or name in self._names or name in _machine_names()


def is_plain_name(name: str) -> bool:
    """Return whether a host is an IP address, dotless or under .localhost, so not in public DNS."""
    if "." not in name or name.endswith(".localhost"):
        return True
    try:
        ip_address(name)
    except ValueError:
        return False
    return True


def _strip_port(host: str) -> str:
    """Return the name in a Host header without its port: `[::1]:5000` gives `::1`."""
    if host.startswith("["):
        return host[1:].partition("]")[0]
    return host.partition(":")[0].rstrip(".")


@cache
def _machine_names() -> frozenset[str]:
    return frozenset({socket.gethostname().lower(), socket.getfqdn().lower()})


def is_owner(request: web.Request) -> bool:
    """Return whether the client is a process of the user who runs the registry, or of root."""
    connection = request.get_extra_info("socket")
    return connection is not None and is_own_connection(connection)
