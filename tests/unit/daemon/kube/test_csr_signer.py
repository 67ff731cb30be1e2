"""Each signer issues certificates only for its own usages."""

import base64
from datetime import UTC, datetime

import pytest
from cryptography import x509
from cryptography.x509.oid import ExtendedKeyUsageOID

from labkit.daemon.http.certificates import Authority, new_request
from labkit.daemon.http.tls import Subject
from labkit.daemon.kube.controlplane.csr_signer import _signed_status

NOW = datetime(2027, 1, 1, tzinfo=UTC)


def status(signer, usages):
    request = new_request(Subject("system:node:a", ("system:nodes",)), ["a"])[0]
    spec = {"request": base64.b64encode(request), "signerName": f"kubernetes.io/{signer}"}
    csr = {"metadata": {"name": "a"}, "spec": {**spec, "usages": usages}}
    return _signed_status(Authority.create("ca", NOW), csr, NOW.timestamp())


@pytest.mark.parametrize(
    ("signer", "usages", "expected"),
    [
        ("kube-apiserver-client", ["client auth"], "CLIENT_AUTH"),
        ("kube-apiserver-client", ["key encipherment", "client auth"], "CLIENT_AUTH"),
        ("kubelet-serving", ["digital signature", "server auth"], "SERVER_AUTH"),
    ],
)
def test_a_certificate_has_the_requested_purpose(signer, usages, expected):
    pem = base64.b64decode(status(signer, usages)["certificate"])
    extensions = x509.load_pem_x509_certificate(pem).extensions
    purposes = extensions.get_extension_for_class(x509.ExtendedKeyUsage).value
    assert list(purposes) == [getattr(ExtendedKeyUsageOID, expected)]


@pytest.mark.parametrize(
    ("signer", "usages", "culprit"),
    [
        ("kube-apiserver-client", ["client auth", "server auth"], "server auth"),
        ("kube-apiserver-client", ["digital signature"], "client auth"),
        ("kube-apiserver-client-kubelet", ["client auth"], "digital signature"),
        ("kubelet-serving", ["digital signature", "client auth"], "client auth"),
    ],
)
def test_a_request_for_other_usages_fails(signer, usages, culprit):
    [condition] = status(signer, usages)["conditions"]
    assert (condition["type"], condition["reason"]) == ("Failed", "SignerValidationFailure")
    assert condition["message"].endswith(culprit)
