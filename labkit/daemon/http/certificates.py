"""A small certificate authority (CA) for swarm nodes and Kubernetes components.

An `Authority` is a root certificate with its key. The caller sets the subject and lifetime; they
are never taken from a signing request. New keys use the curve P-256; a given root may have an RSA
key. The caller supplies the time.

A root is rotated in two steps. With `cross_sign` the old root signs the new one, so a peer that
trusts only the old root accepts a new certificate sent with that intermediate.
"""

from __future__ import annotations

import hashlib
import ipaddress
from collections.abc import Iterable
from datetime import datetime, timedelta

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPrivateKey, RSAPublicKey
from cryptography.hazmat.primitives.asymmetric.types import PublicKeyTypes
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from labkit.base.errors import InvalidParameter
from labkit.daemon.http.tls import Certificate, KeyPair, Subject

_BACKDATE = timedelta(hours=1)
"""How far a certificate's validity is backdated, to allow for clock skew."""
_REQUEST_MAX = 64 << 10
_RSA_BITS_MIN = 2048


class Authority:
    """A root certificate and its key, both PEM. Raises InvalidParameter if they do not match."""

    def __init__(self, certificate: bytes, key: bytes) -> None:
        self.certificate = certificate
        self.key = key
        self._root = _parse(certificate)
        self._key = _parse_key(key)
        if _spki(self._key.public_key()) != _spki(self._root.public_key()):
            raise InvalidParameter("the root certificate and its key do not match")

    @classmethod
    def create(
        cls, name: str, now: datetime, *, lifetime: timedelta = timedelta(days=20 * 365)
    ) -> Authority:
        """Create a self-signed root CA."""
        key = ec.generate_private_key(ec.SECP256R1())
        subject = _name(Subject(name))
        builder = _certificate_builder(subject, subject, key.public_key(), now, now + lifetime)
        certificate = _as_root(builder, key.public_key(), key.public_key()).sign(
            key, hashes.SHA256()
        )
        return cls(_pem(certificate), _key_pem(key))

    @property
    def digest(self) -> str:
        """The hexadecimal SHA-256 of the root certificate's PEM text, which identifies the root."""
        return hashlib.sha256(self.certificate).hexdigest()

    def issue(
        self,
        subject: Subject,
        now: datetime,
        lifetime: timedelta,
        *,
        names: Iterable[str] = (),
        server: bool = True,
        client: bool = True,
    ) -> KeyPair:
        """Generate a key and issue a certificate for it."""
        key = ec.generate_private_key(ec.SECP256R1())
        certificate = self._sign(key.public_key(), subject, now, lifetime, names, server, client)
        return KeyPair(certificate, _key_pem(key))

    def sign(
        self,
        request: bytes,
        subject: Subject,
        now: datetime,
        lifetime: timedelta,
        *,
        names: Iterable[str] = (),
        server: bool = True,
        client: bool = True,
        rsa: bool = False,
    ) -> bytes:
        """Return a certificate (PEM) for the key in a CSR, with the given `subject` and `names`.

        The key must be an elliptic curve key or, if `rsa` is set, an RSA key of at least 2048 bits.
        Raises InvalidParameter if the request is malformed or was not signed with its own key.
        """
        key = _parse_request(request).public_key()
        if isinstance(key, RSAPublicKey) and (not rsa or key.key_size < _RSA_BITS_MIN):
            raise InvalidParameter("the request's key is not on an elliptic curve, such as P-256")
        return self._sign(key, subject, now, lifetime, names, server, client)

    def _sign(
        self,
        key: PublicKeyTypes,
        subject: Subject,
        now: datetime,
        lifetime: timedelta,
        names: Iterable[str],
        server: bool,
        client: bool,
    ) -> bytes:
        if not isinstance(key, ec.EllipticCurvePublicKey | RSAPublicKey):
            raise InvalidParameter("the request's key is not on an elliptic curve, such as P-256")
        # A certificate that outlives its root would fail later with a confusing error.
        not_after = min(now + lifetime, self._root.not_valid_after_utc)
        builder = _certificate_builder(_name(subject), self._root.subject, key, now, not_after)
        builder = builder.add_extension(_usage(signs=False), critical=True)
        usages = [ExtendedKeyUsageOID.SERVER_AUTH] * server + [
            ExtendedKeyUsageOID.CLIENT_AUTH
        ] * client
        if usages:
            builder = builder.add_extension(x509.ExtendedKeyUsage(usages), critical=False)
        builder = builder.add_extension(
            x509.BasicConstraints(ca=False, path_length=None), critical=True
        )
        builder = _add_key_identifiers(builder, key, self._key.public_key())
        if alt_names := [_general_name(name) for name in names]:
            builder = builder.add_extension(x509.SubjectAlternativeName(alt_names), critical=False)
        return _pem(builder.sign(self._key, hashes.SHA256()))

    def cross_sign(self, other: Authority, now: datetime) -> bytes:
        """Return an intermediate certificate (PEM): the root of `other`, signed by this CA."""
        root = other._root
        not_after = min(root.not_valid_after_utc, self._root.not_valid_after_utc)
        key = other._key.public_key()
        builder = _certificate_builder(root.subject, self._root.subject, key, now, not_after)
        certificate = _as_root(builder, key, self._key.public_key()).sign(
            self._key, hashes.SHA256()
        )
        return _pem(certificate)


# -- keys, signing requests and certificate contents -----------------------------------------------


def new_key() -> bytes:
    """Generate a P-256 private key (PEM)."""
    return _key_pem(ec.generate_private_key(ec.SECP256R1()))


def new_request(subject: Subject, names: Iterable[str] = (), *, key: bytes = b"") -> KeyPair:
    """Create a certificate signing request (CSR), signed with `key` or with a new key."""
    private = _parse_key(key) if key else ec.generate_private_key(ec.SECP256R1())
    builder = x509.CertificateSigningRequestBuilder().subject_name(_name(subject))
    if alt_names := [_general_name(name) for name in names]:
        builder = builder.add_extension(x509.SubjectAlternativeName(alt_names), critical=False)
    csr = builder.sign(private, hashes.SHA256())
    return KeyPair(csr.public_bytes(serialization.Encoding.PEM), _key_pem(private))


def read_request(request: bytes) -> Certificate:
    """Return the subject and names in a CSR. Raises InvalidParameter if it is malformed."""
    csr = _parse_request(request)
    return Certificate(_subject(csr.subject), _names(csr.extensions))


def read_certificate(certificate: bytes) -> Certificate:
    """Return the fields of the first certificate in a PEM text. Raises InvalidParameter."""
    parsed = _parse(certificate)
    return Certificate(
        _subject(parsed.subject),
        _names(parsed.extensions),
        _subject(parsed.issuer).common_name,
        parsed.not_valid_before_utc,
        parsed.not_valid_after_utc,
        parsed.serial_number,
    )


# -- conversion between PEM and objects ------------------------------------------------------------


def _certificate_builder(
    subject: x509.Name, issuer: x509.Name, key: PublicKeyTypes, now: datetime, not_after: datetime
) -> x509.CertificateBuilder:
    assert isinstance(key, ec.EllipticCurvePublicKey | RSAPublicKey)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATE)
        .not_valid_after(not_after)
    )


def _as_root(
    builder: x509.CertificateBuilder,
    key: ec.EllipticCurvePublicKey | RSAPublicKey,
    signer: ec.EllipticCurvePublicKey | RSAPublicKey,
) -> x509.CertificateBuilder:
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    return _add_key_identifiers(
        builder.add_extension(_usage(signs=True), critical=True), key, signer
    )


def _add_key_identifiers(
    builder: x509.CertificateBuilder,
    key: ec.EllipticCurvePublicKey | RSAPublicKey,
    signer: ec.EllipticCurvePublicKey | RSAPublicKey,
) -> x509.CertificateBuilder:
    """Add the key identifiers that strict clients use to find the issuer's certificate."""
    subject_key_id = x509.SubjectKeyIdentifier.from_public_key(key)
    authority_key_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer)
    return builder.add_extension(subject_key_id, critical=False).add_extension(
        authority_key_id, critical=False
    )


def _usage(*, signs: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs,
        content_commitment=False,
        key_encipherment=not signs,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=signs,
        crl_sign=signs,
        encipher_only=False,
        decipher_only=False,
    )


_SUBJECT_OIDS = (NameOID.ORGANIZATION_NAME, NameOID.ORGANIZATIONAL_UNIT_NAME)


def _name(subject: Subject) -> x509.Name:
    try:
        attributes = [
            x509.NameAttribute(oid, value)
            for oid, values in zip(_SUBJECT_OIDS, subject[1:], strict=True)
            for value in values
        ]
        return x509.Name(
            [*attributes, x509.NameAttribute(NameOID.COMMON_NAME, subject.common_name)]
        )
    except ValueError as error:
        raise InvalidParameter(
            f"invalid certificate subject {subject.common_name!r}: {error}"
        ) from None


def _subject(name: x509.Name) -> Subject:
    def values_of(oid: x509.ObjectIdentifier) -> tuple[str, ...]:
        return tuple(str(attribute.value) for attribute in name.get_attributes_for_oid(oid))

    organizations, units = (values_of(oid) for oid in _SUBJECT_OIDS)
    return Subject("".join(values_of(NameOID.COMMON_NAME)[:1]), organizations, units)


def _general_name(name: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(name))
    except ValueError:
        pass
    try:
        return x509.DNSName(name)
    except ValueError:
        raise InvalidParameter(f"{name!r} is neither a host name nor an address") from None


def _names(extensions: x509.Extensions) -> tuple[str, ...]:
    try:
        alt_names = extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return ()
    return (
        *alt_names.get_values_for_type(x509.DNSName),
        *(str(address) for address in alt_names.get_values_for_type(x509.IPAddress)),
    )


def _parse(certificate: bytes) -> x509.Certificate:
    try:
        return x509.load_pem_x509_certificate(certificate)
    except ValueError as error:
        raise InvalidParameter(f"invalid certificate: {_first_line(error)}") from None


def _parse_request(request: bytes) -> x509.CertificateSigningRequest:
    if len(request) > _REQUEST_MAX:
        raise InvalidParameter(f"a certificate request of {len(request)} bytes is too large")
    try:
        csr = x509.load_pem_x509_csr(request)
        is_signature_valid = csr.is_signature_valid
        # Extensions are parsed on first use, so malformed ones must be caught here.
        _names(csr.extensions)
    except (ValueError, InvalidSignature, x509.DuplicateExtension) as error:
        raise InvalidParameter(f"invalid certificate request: {_first_line(error)}") from None
    if not is_signature_valid:
        raise InvalidParameter("the certificate request was not signed with its own key")
    return csr


def _parse_key(key: bytes) -> ec.EllipticCurvePrivateKey | RSAPrivateKey:
    try:
        private_key = serialization.load_pem_private_key(key, password=None)
    except (ValueError, TypeError) as error:
        raise InvalidParameter(f"invalid private key: {_first_line(error)}") from None
    if isinstance(private_key, RSAPrivateKey) and private_key.key_size >= _RSA_BITS_MIN:
        return private_key
    if not isinstance(private_key, ec.EllipticCurvePrivateKey):
        raise InvalidParameter(
            "the private key is neither on an elliptic curve, such as P-256, nor an RSA key of at "
            f"least {_RSA_BITS_MIN} bits"
        )
    return private_key


def _first_line(error: Exception) -> str:
    return str(error).splitlines()[0] if str(error) else type(error).__name__


def _pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def _key_pem(key: ec.EllipticCurvePrivateKey | RSAPrivateKey) -> bytes:
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )


def _spki(key: PublicKeyTypes) -> bytes:
    return key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
