"""The CSR signing controller: issues certificates for approved CertificateSigningRequests."""

from __future__ import annotations

import base64
import binascii
import logging
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from typing import Any

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.kubeapi.conditions import conditions_of, is_condition_true, with_condition
from labkit.cluster.control import Update, Write
from labkit.cluster.kube.apiserver.rbac.users import MASTERS
from labkit.daemon.http.certificates import Authority, read_request
from labkit.daemon.http.tls import Subject
from labkit.daemon.kube.apiserver.cluster import Cluster

_LOG = logging.getLogger("labkit.kube")
_KIND = "certificatesigningrequests.certificates.k8s.io/"
_SIGNERS = {
    "kubernetes.io/kube-apiserver-client": {"client auth"},
    "kubernetes.io/kube-apiserver-client-kubelet": {"client auth", "digital signature"},
    "kubernetes.io/kubelet-serving": {"server auth", "digital signature"},
}
"""For each signer, the usages that a request must name."""
_OPTIONAL_USAGES = {"digital signature", "key encipherment"}
# The default of kube-controller-manager's --cluster-signing-duration.
_YEAR_S = 365 * 86400


def sign_requests(cluster: Cluster, authority: Authority) -> Callable[[], None]:
    """Sign every CSR as soon as it is approved. Returns a function that stops the signing."""

    def on_update(update: Update) -> None:
        if update.now is None or not update.key.startswith(_KIND):
            return
        value = update.now.value
        status = value.get("status") or {}
        is_approved = is_condition_true(status, "Approved") and not is_condition_true(
            status, "Denied"
        )
        if (
            is_approved
            and not status.get("certificate")
            and not is_condition_true(status, "Failed")
        ):
            fields = _signed_status(authority, value, cluster.now())
            if fields is not None:
                cluster.change(Write(update.key, {"status": fields}))

    stop = cluster.subscribe(on_update)
    for csr in list(cluster.view.every(_KIND.rstrip("/"))):
        on_update(Update(csr.key, csr, None))
    return stop


def _check_subject(signer: str, subject: Subject) -> None:
    """Raise InvalidParameter if the signer does not issue certificates for this subject."""
    if "kubelet" in signer:
        if tuple(subject.organizations) != ("system:nodes",):
            raise InvalidParameter("subject organization is not system:nodes")
        if not subject.common_name.startswith("system:node:"):
            raise InvalidParameter("subject common name does not begin with system:node:")
    elif MASTERS in subject.organizations:  # it would bypass RBAC, so admission is not relied on
        raise InvalidParameter(f"use of {signer} signer with {MASTERS} group is not allowed")


def _check_usages(signer: str, usages: set[str]) -> None:
    """Raise InvalidParameter if the signer does not issue certificates for these usages."""
    kind = "server" if "server auth" in _SIGNERS[signer] else "client"
    if invalid := usages - _SIGNERS[signer] - _OPTIONAL_USAGES:
        raise InvalidParameter(f"invalid usage for {kind} certificate: {min(invalid)}")
    if missing := _SIGNERS[signer] - usages:
        raise InvalidParameter(f"missing required usage for {kind} certificate: {min(missing)}")


def _signed_status(
    authority: Authority, value: dict[str, Any], now: float
) -> dict[str, Any] | None:
    """Return the CSR's new status: a certificate or a Failed condition; None for other signers."""
    spec = value["spec"]
    if spec.get("signerName") not in _SIGNERS:
        return None
    usages = set(spec.get("usages") or ())
    try:
        request = base64.b64decode(spec["request"])
        subject = read_request(request).subject
        _check_subject(spec["signerName"], subject)
        _check_usages(spec["signerName"], usages)
        certificate = authority.sign(
            request,
            subject,
            datetime.fromtimestamp(now, UTC),
            timedelta(seconds=spec.get("expirationSeconds") or _YEAR_S),
            names=read_request(request).names,
            server="server auth" in usages,
            client="client auth" in usages,
            rsa=True,
        )
    except (LabkitError, binascii.Error, KeyError) as error:
        _LOG.warning("%s cannot be signed: %s", value["metadata"]["name"], error)
        conditions = conditions_of(value.get("status"))
        failed = with_condition(
            conditions, "Failed", "True", now, reason="SignerValidationFailure", message=str(error)
        )
        return {"conditions": failed}
    return {"certificate": base64.b64encode(certificate).decode()}
