"""A swarm's root CA and its rotation without downtime.

First each node trusts both roots and gets a certificate from the new one. The old root cross-signs
the new one, so nodes that have not been updated accept those certificates. After the last node has
rotated, the old root and its join tokens are dropped.

The `root_ca` record is {"Cert", "Key"}, plus {"Rotation": {"Cert", "Key", "Voucher"}} during a
rotation.
"""

from __future__ import annotations

import base64
import hashlib
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from labkit.base.types import Json
from labkit.cluster.swarm.objects import EMPTY, Node
from labkit.daemon.http.tls import chain
from labkit.daemon.swarm.ca.certificates import ROOT_NAME

if TYPE_CHECKING:
    from labkit.daemon.http.certificates import Authority


def _authority(pair: Json) -> Authority:
    from labkit.daemon.http.certificates import Authority

    return Authority(pair["Cert"].encode(), pair["Key"].encode())


def start_rotation(
    root_ca: Json, now: float, certificate: str = "", key: str = ""
) -> dict[str, Any]:
    """Return the record with a rotation to the given root, or to a new one.

    Raises InvalidParameter if the certificate and key do not match.
    """
    from labkit.daemon.http.certificates import Authority

    moment = datetime.fromtimestamp(now, UTC)
    if certificate or key:
        new = Authority(certificate.encode(), key.encode())
    else:
        new = Authority.create(ROOT_NAME, moment)
    rotation = {
        "Cert": new.certificate.decode(),
        "Key": new.key.decode(),
        "Voucher": _authority(root_ca).cross_sign(new, moment).decode(),
    }
    return {**root_ca, "Rotation": rotation}


def finish_rotation(root_ca: Json) -> dict[str, Any]:
    """Return the record with only the new root."""
    rotation = root_ca["Rotation"]
    return {"Cert": rotation["Cert"], "Key": rotation["Key"]}


def signer(root_ca: Json) -> Authority:
    """Return the CA that signs node certificates."""
    return _authority(root_ca.get("Rotation") or root_ca)


def cross_signed_certificate(root_ca: Json) -> bytes:
    """Return the intermediate certificate for peers that trust only the old root."""
    return str((root_ca.get("Rotation") or EMPTY).get("Voucher", "")).encode()


def trusted_roots(root_ca: Json) -> bytes:
    """Return the root certificates that nodes should trust."""
    rotation = root_ca.get("Rotation") or EMPTY
    return chain([root_ca["Cert"].encode(), str(rotation.get("Cert", "")).encode()])


def roots_fingerprint(roots: bytes) -> str:
    """Return a short fingerprint of a set of roots, which nodes compare with their own."""
    return hashlib.sha256(roots).hexdigest()[:16]


def is_rotation_complete(root_ca: Json, nodes: Iterable[Node]) -> bool:
    """Return whether every node, even one that is down, has a certificate from the new root."""
    new = tls_info(root_ca["Rotation"]["Cert"])["CertIssuerPublicKey"]
    return all(
        (node.description.get("TLSInfo") or EMPTY).get("CertIssuerPublicKey") == new
        for node in nodes
    )


@lru_cache(maxsize=64)
def tls_info(roots: str, certificate: str = "") -> Json:
    """Return the Docker API's TLSInfo: the trusted roots, and the issuer's subject and key.

    Both are base64 DER. The issuer is the root that signed `certificate`, by default the first.
    """
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

    candidates = x509.load_pem_x509_certificates(roots.encode())
    issuer = candidates[0]
    if certificate:
        leaf = x509.load_pem_x509_certificate(certificate.encode())
        authority_key = leaf.extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value
        for root in candidates:
            key = x509.SubjectKeyIdentifier.from_public_key(root.public_key())
            if key.digest == authority_key.key_identifier:
                issuer = root
    key_bytes = issuer.public_key().public_bytes(Encoding.DER, PublicFormat.SubjectPublicKeyInfo)
    return {
        "TrustRoot": roots,
        "CertIssuerSubject": base64.b64encode(issuer.subject.public_bytes()).decode(),
        "CertIssuerPublicKey": base64.b64encode(key_bytes).decode(),
    }
