from __future__ import annotations

import socket
import ssl
import threading
from datetime import UTC, datetime, timedelta

import pytest

from labkit.base.errors import InvalidParameter
from labkit.daemon.http.certificates import (
    Authority,
    new_key,
    new_request,
    read_certificate,
    read_request,
)
from labkit.daemon.http.tls import KeyPair, Subject, chain, tls_context

NOW = datetime.now(UTC).replace(microsecond=0)
MONTHS = timedelta(days=90)
NODE = Subject("node1id", ("clusterid",), ("swarm-worker",))


@pytest.fixture(scope="module")
def root():
    return Authority.create("swarm-ca", NOW)


def shake(server: ssl.SSLContext, client: ssl.SSLContext, name: str) -> tuple[dict, str]:
    """A handshake and one byte each way: the server's view of the client, and its complaint."""
    here, remote = socket.socketpair()
    observed: list = [{}, ""]

    def serve():
        try:
            with server.wrap_socket(remote, server_side=True) as wire:
                observed[0] = wire.getpeercert() or {}
                wire.sendall(b"x")
                wire.recv(1)
        except OSError as error:
            observed[1] = str(error)

    thread = threading.Thread(target=serve)
    thread.start()
    try:
        with client.wrap_socket(here, server_hostname=name) as wire:
            # Read first: a write could fail with EPIPE and hide the server's alert.
            wire.sendall(wire.recv(1))
    finally:
        here.close()
        thread.join()
    return observed[0], observed[1]


def test_a_ca_is_restored_from_its_certificate_and_matching_key(root):
    reloaded = Authority(root.certificate, root.key)
    assert reloaded.digest == root.digest
    certificate = read_certificate(root.certificate)
    assert (certificate.subject.common_name, certificate.issuer) == ("swarm-ca", "swarm-ca")
    with pytest.raises(InvalidParameter, match="do not match"):
        Authority(root.certificate, new_key())


def test_the_issuer_and_not_the_csr_decides_subject_and_names(root):
    csr = new_request(Subject("somebody else", ("system:masters",)), ["evil.example"])
    assert read_request(csr.certificate).subject.organizations == ("system:masters",)
    issued = root.sign(csr.certificate, NODE, NOW, MONTHS, names=["swarm-worker", "10.0.0.7"])
    certificate = read_certificate(issued)
    assert certificate.subject == NODE
    assert certificate.names == ("swarm-worker", "10.0.0.7")
    assert certificate.begins == NOW - timedelta(hours=1)
    assert certificate.ends == NOW + MONTHS


def test_no_certificate_outlives_its_root():
    short = Authority.create("short", NOW, lifetime=timedelta(days=1))
    issued = short.issue(NODE, NOW, MONTHS)
    assert read_certificate(issued.certificate).ends == NOW + timedelta(days=1)


def test_two_nodes_know_each_other_by_their_certificates(root):
    manager = root.issue(NODE, NOW, MONTHS, names=["swarm-manager"])
    worker = root.issue(NODE, NOW, MONTHS)
    observed, complaint = shake(
        tls_context(manager, root.certificate, server=True),
        tls_context(worker, root.certificate),
        "swarm-manager",
    )
    assert not complaint
    assert (("commonName", "node1id"),) in observed["subject"]


def test_a_certificate_from_another_root_is_refused(root):
    stranger = Authority.create("swarm-ca", NOW).issue(NODE, NOW, MONTHS)
    manager = root.issue(NODE, NOW, MONTHS, names=["swarm-manager"])
    server = tls_context(manager, root.certificate, server=True)
    with pytest.raises(OSError, match=r"unknown ca|reset|decrypt|EOF|verify"):
        shake(server, tls_context(stranger, root.certificate), "swarm-manager")


def test_a_cross_signed_root_is_trusted_under_the_old_one(root):
    new = Authority.create("swarm-ca", NOW)
    issued = new.issue(NODE, NOW, MONTHS, names=["swarm-manager"])
    vouched = KeyPair(chain([issued.certificate, root.cross_sign(new, NOW)]), issued.key)
    old = root.issue(NODE, NOW, MONTHS)
    both = chain([root.certificate, new.certificate])
    _, complaint = shake(
        tls_context(vouched, both, server=True),
        tls_context(old, root.certificate),
        "swarm-manager",
    )
    assert not complaint


@pytest.mark.parametrize(
    "text",
    [
        b"",
        b"hello",
        b"-----BEGIN CERTIFICATE REQUEST-----\nAAAA\n-----END CERTIFICATE REQUEST-----",
    ],
)
def test_an_invalid_signing_request_is_refused_with_a_reason(root, text):
    with pytest.raises(InvalidParameter, match="invalid certificate request"):
        root.sign(text, NODE, NOW, MONTHS)


def test_a_request_changed_on_its_way_is_refused(root):
    from cryptography import x509
    from cryptography.hazmat.primitives.serialization import Encoding

    csr = x509.load_pem_x509_csr(new_request(NODE).certificate)
    der = bytearray(csr.public_bytes(Encoding.DER))
    der[der.index(b"node1id")] ^= 1
    changed = x509.load_der_x509_csr(bytes(der)).public_bytes(Encoding.PEM)
    with pytest.raises(InvalidParameter, match="own key"):
        root.sign(changed, NODE, NOW, MONTHS)


def test_a_name_that_no_certificate_can_hold_is_refused(root):
    with pytest.raises(InvalidParameter, match="invalid certificate subject"):
        root.issue(Subject("x" * 65), NOW, MONTHS)
    with pytest.raises(InvalidParameter, match="neither a host name"):
        root.issue(NODE, NOW, MONTHS, names=["bücher.example"])
