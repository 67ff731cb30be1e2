"""TLS trust for registries: the system's certificate authorities and `certs.d/HOST:PORT`.

The rules are Docker's ("Verify repository client with certificates"): each `*.crt` is an authority,
and `NAME.cert` with `NAME.key` is a client certificate. One of the pair without the other is an
error.
"""

from __future__ import annotations

import os
import ssl
from collections.abc import Sequence
from functools import cache
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.network.trust import client_context


def context_for(
    domain: str, folders: Sequence[Path], *, verify: bool, token_server: str = ""
) -> ssl.SSLContext | bool:
    """Return aiohttp's `ssl` argument for a registry; False checks nothing. Blocking.

    For the registry's `token_server`, the `certs.d` directories of both hosts apply.
    Raises InvalidParameter naming the file that cannot be used.
    """
    paths: list[Path] = []
    for host in filter(None, dict.fromkeys((domain, token_server))):
        # Path.is_dir raises if a Docker installation has left /etc/docker closed to users.
        host_dir = next(filter(os.path.isdir, (base / host for base in folders)), None)
        paths += sorted(host_dir.iterdir()) if host_dir else ()
    if not paths:
        return _system_context() if verify else False
    context = client_context()
    if not verify:
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
    for path in paths:
        try:
            if path.suffix == ".crt":
                context.load_verify_locations(path)
            elif path.suffix == ".cert":
                context.load_cert_chain(path, _require_pair_file(path, ".key"))
            elif path.suffix == ".key":
                _require_pair_file(path, ".cert")
        except (OSError, ssl.SSLError) as error:
            raise InvalidParameter(f"cannot use certificate {path}: {error}") from error
    return context


@cache
def _system_context() -> ssl.SSLContext:
    """Return the shared default context.

    aiohttp's own is unusable: the lab's processes import it without authorities, to start faster.
    """
    return client_context()


def _require_pair_file(path: Path, suffix: str) -> Path:
    other = path.with_suffix(suffix)
    if not other.exists():
        raise InvalidParameter(
            f"missing {other.name} for {path.name} in {path.parent}",
            hint="a client certificate (.cert) and its key (.key) must be in the same directory; "
            "CA certificates end in .crt",
        )
    return other


def describe_verify_error(error: ssl.SSLCertVerificationError) -> str:
    """Return the message of Go's x509 verifier for an error, so that students can search for it."""
    code = error.verify_code
    if code in (18, 19, 20, 21):  # self-signed, unknown issuer (X509_V_ERR_…, openssl-verify(1))
        return "x509: certificate signed by unknown authority"
    if code in (9, 10):
        return "x509: certificate has expired or is not yet valid"
    return f"x509: {error.verify_message}"
