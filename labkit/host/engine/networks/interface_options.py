"""Per-endpoint interface options: the interface name, sysctls and link-local addresses."""

from __future__ import annotations

import ipaddress
import re
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter

if TYPE_CHECKING:
    from labkit.host.engine.model.host_config import EndpointConfig


_NAME = "com.docker.network.endpoint.ifname"
_SYSCTLS = "com.docker.network.endpoint.sysctls"
OPTIONS = frozenset({_NAME, _SYSCTLS})
"""The supported driver options of an endpoint."""

_SYSCTL = re.compile(r"(?i)net\.(ipv4|ipv6|mpls)\.([a-z_]+)\.ifname\.([a-z0-9_]+)=(-?[0-9]+)")
_PREFIX = {4: 16, 6: 64}
"""The prefix lengths of link-local addresses (RFC 3927, RFC 4291)."""


def check_interface(settings: EndpointConfig) -> None:
    """Raise InvalidParameter if an interface option is invalid."""
    interface_name(settings)
    interface_sysctls(settings, "")
    link_addresses(settings)


def interface_name(settings: EndpointConfig) -> str:
    """Return the requested interface name in the container, or "" for the next ethN.

    Raises InvalidParameter for a name that the kernel rejects (dev_valid_name).
    """
    name = (settings.driver_opts or {}).get(_NAME, "")
    if len(name.encode()) > 15 or name in (".", "..") or re.search(r"[/:\s]", name):
        raise InvalidParameter(
            f"invalid interface name {name!r}",
            hint="use at most 15 characters, with no space, colon or slash",
        )
    return name


def interface_sysctls(settings: EndpointConfig, interface: str) -> tuple[tuple[str, str], ...]:
    """Return the interface's sysctls as paths below /proc/sys, with their values.

    Matching ignores case, because the docker CLI lowercases everything, including IFNAME.
    """
    sysctls = []
    for setting in filter(None, (settings.driver_opts or {}).get(_SYSCTLS, "").split(",")):
        match = _SYSCTL.fullmatch(setting.strip())
        if match is None:
            raise InvalidParameter(
                f"unrecognised network interface sysctl '{setting}'; "
                "represent 'net.X.Y.ethN.Z=V' as 'net.X.Y.IFNAME.Z=V', 'X' must be 'ipv4', 'ipv6' "
                "or 'mpls'"
            )
        family, group, name, value = map(str.lower, match.groups())
        sysctls.append((f"net/{family}/{group}/{interface}/{name}", value))
    return tuple(sysctls)


def link_addresses(settings: EndpointConfig) -> tuple[str, ...]:
    """Return the `--link-local-ip` addresses, with their prefix lengths."""
    addresses = []
    for text in (settings.ipam_config or {}).get("LinkLocalIPs") or ():
        try:
            address = ipaddress.ip_address(text)
        except ValueError:
            address = None
        if address is None or address.is_unspecified:
            raise InvalidParameter(f"invalid link-local IP address: {text}")
        addresses.append(f"{address}/{_PREFIX[address.version]}")
    return tuple(addresses)
