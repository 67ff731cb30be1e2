"""The URLs to try for a registry's name, and whether plain HTTP is acceptable there."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN
from labkit.host.image.registry.options import RegistryOptions

_HUB = "https://registry-1.docker.io"


@dataclass(frozen=True, slots=True)
class Endpoint:
    """One base URL of a registry. `verify` is whether its TLS certificate is verified."""

    url: str
    verify: bool = True
    is_mirror: bool = False
    is_local: bool = False
    """True if the registry is on this host, in which case no proxy is used."""


def _host(domain: str) -> str:
    if domain.startswith("["):
        return domain[1:].partition("]")[0]
    return domain.rpartition(":")[0] if domain.count(":") == 1 else domain


def is_loopback(domain: str) -> bool:
    """Return whether a registry's host is localhost, 127.0.0.0/8 or ::1."""
    host = _host(domain)
    if host == "localhost":
        return True
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return False


def is_insecure(domain: str, listed: Sequence[str]) -> bool:
    """Return whether plain HTTP and invalid certificates are accepted for a registry."""
    if is_loopback(domain):
        return True
    host = _host(domain)
    for entry in listed:
        if entry in (domain, host):
            return True
        try:
            if "/" in entry and ipaddress.ip_address(host) in ipaddress.ip_network(entry, False):
                return True
        except ValueError:
            continue
    return False


def _mirror(url: str, options: RegistryOptions) -> Endpoint:
    domain = url.partition("://")[2].split("/")[0]
    verify = not is_insecure(domain, options.insecure)
    return Endpoint(url.rstrip("/"), verify, is_mirror=True, is_local=is_loopback(domain))


def endpoints(domain: str, options: RegistryOptions, *, is_push: bool = False) -> list[Endpoint]:
    """Return the endpoints to try for a registry, in order. Mirrors are used only for pulls."""
    if domain == DEFAULT_DOMAIN:
        if options.course_mirror:
            return [_mirror(options.course_mirror, options)]
        mirrors = () if is_push else options.mirrors
        return [*(_mirror(url, options) for url in mirrors), Endpoint(_HUB)]
    local = is_loopback(domain)
    if is_insecure(domain, options.insecure):
        return [
            Endpoint(f"https://{domain}", verify=False, is_local=local),
            Endpoint(f"http://{domain}", verify=False, is_local=local),
        ]
    return [Endpoint(f"https://{domain}")]
