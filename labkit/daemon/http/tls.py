"""Certificate data types and TLS contexts, without signing or parsing.

This is separate from certificates.py because the cryptography library takes 12 MB, and most labs
never need it.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import NamedTuple

from labkit.base.linux.syscalls import memfd_create

_NO_CHECK_TIME = 0x200000
"""X509_V_FLAG_NO_CHECK_TIME, for which the ssl module has no name."""


class Subject(NamedTuple):
    """The subject of a certificate. Kubernetes reads the organizations as groups."""

    common_name: str
    organizations: tuple[str, ...] = ()
    units: tuple[str, ...] = ()


class KeyPair(NamedTuple):
    """A certificate, or a request for one, with its private key; both are PEM."""

    certificate: bytes
    key: bytes


class Certificate(NamedTuple):
    """The fields of a certificate or of a signing request, which has no issuer and no validity."""

    subject: Subject
    names: tuple[str, ...]
    """Host names and addresses, as text."""
    issuer: str = ""
    begins: datetime = datetime.min.replace(tzinfo=UTC)
    ends: datetime = datetime.min.replace(tzinfo=UTC)
    serial: int = 0


def tls_context(
    own: KeyPair | None, roots: bytes, *, server: bool = False, ended: bool = False
) -> ssl.SSLContext:
    """Return a context for TLS 1.2 or later that presents the chain `own` and trusts `roots`.

    A client verifies the server's name; a server requires a client certificate if there are roots.
    With `ended`, expired certificates are accepted.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if server else ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    if roots:
        context.load_verify_locations(cadata=roots.decode("ascii"))
        context.verify_mode = ssl.CERT_REQUIRED
    if ended:
        context.verify_flags = ssl.VerifyFlags(context.verify_flags | _NO_CHECK_TIME)
    if own is not None:
        # The ssl module reads keys only from files, and this key must not reach a disk.
        pem_fd = memfd_create("certificate")
        try:
            os.write(pem_fd, own.certificate.rstrip() + b"\n" + own.key)
            context.load_cert_chain(f"/proc/self/fd/{pem_fd}")
        finally:
            os.close(pem_fd)
    return context


def chain(parts: Sequence[bytes]) -> bytes:
    """Concatenate PEM texts: a certificate and its intermediates, or several roots."""
    return b"".join(part.rstrip() + b"\n" for part in parts if part)
