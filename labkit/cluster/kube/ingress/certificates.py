"""The certificates that nginx serves."""

from __future__ import annotations

import base64


def key_pair(certificate_data: str, key_data: str) -> tuple[str, str]:
    """Decode a TLS Secret to PEM. Raises ValueError if it would keep nginx from loading."""
    from cryptography import x509
    from cryptography.exceptions import UnsupportedAlgorithm
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    try:
        certificate, key = base64.b64decode(certificate_data), base64.b64decode(key_data)
        public_key = x509.load_pem_x509_certificates(certificate)[0].public_key()
        # The full RSA check takes tens of milliseconds, and this key is never used here.
        private_key = load_pem_private_key(key, None, unsafe_skip_rsa_key_validation=True)
        pair = certificate.decode(), key.decode()
    except (ValueError, TypeError, UnsupportedAlgorithm):
        raise ValueError("tls.crt and tls.key must hold a certificate and its key as PEM") from None
    if private_key.public_key() != public_key:
        raise ValueError("the private key does not match the certificate")
    return pair
