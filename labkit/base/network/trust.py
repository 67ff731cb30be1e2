"""Whom TLS trusts: the same authorities for every connection, on every Python."""

from __future__ import annotations

import os
import ssl
from contextlib import suppress
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from urllib.request import Request


_SYSTEM_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",  # Debian, Ubuntu, Arch, Alpine
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",  # Fedora, RHEL
    "/etc/pki/tls/certs/ca-bundle.crt",  # their earlier name for it
    "/etc/ssl/ca-bundle.pem",  # openSUSE
    "/etc/ssl/cert.pem",  # macOS
)


def machine_ca_files() -> list[str]:
    """Return the system's bundle, and SSL_CERT_FILE or else Python's own.

    conda's Python has a bundle of its own, which lacks what an administrator has installed.
    """
    system = next(filter(os.path.isfile, _SYSTEM_BUNDLES), None)
    paths = filter(None, (system, ssl.get_default_verify_paths().cafile))
    return list(dict.fromkeys(map(os.path.realpath, paths)))


def client_context(
    *, cafile: str | os.PathLike[str] | None = None, cadata: str | None = None
) -> ssl.SSLContext:
    """Return a verifying context for the given authorities, or else for the machine's.

    Raises OSError if the given ones cannot be loaded.
    """
    # Not create_default_context: from Python 3.13 on, it refuses a CA without keyUsage or critical
    # Basic Constraints. Many companies have such a CA, and Docker, kubectl and curl accept it.
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN  # like them, trust a listed intermediate
    if cafile or cadata:
        context.load_verify_locations(cafile or None, cadata=cadata or None)
        return context
    context.load_default_certs()
    loaded = os.path.realpath(ssl.get_default_verify_paths().cafile or os.devnull)
    for path in set(machine_ca_files()) - {loaded}:
        with suppress(OSError):  # as in OpenSSL, a damaged bundle leaves the others usable
            context.load_verify_locations(path)
    return context


def open_url(url: str | Request, timeout_s: float) -> Any:
    """Return the response of `urlopen` with the machine's authorities. Callers check the scheme."""
    import urllib.request

    return urllib.request.urlopen(url, timeout=timeout_s, context=client_context())  # noqa: S310
