"""A swarm's own root CA may have an RSA key."""

from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import rsa

from labkit.daemon.http.tls import Subject
from labkit.daemon.swarm.ca.root_rotation import signer, start_rotation
from labkit.daemon.swarm.ca.signer import new_root

pytestmark = pytest.mark.long


def test_an_rsa_root_signs_certificates_after_rotation() -> None:
    now, day = datetime.now(UTC), timedelta(days=1)
    key, name = rsa.generate_private_key(65537, 2048), x509.Name.from_rfc4514_string("CN=root")
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
    root, pem = builder.sign(key, hashes.SHA256()), serialization.Encoding.PEM
    key_pem = key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    before = new_root(now.timestamp())["root_ca"]
    root_ca = start_rotation(
        before, now.timestamp(), root.public_bytes(pem).decode(), key_pem.decode()
    )
    issued = signer(root_ca).issue(Subject("node"), now, day)
    x509.load_pem_x509_certificate(issued.certificate).verify_directly_issued_by(root)
