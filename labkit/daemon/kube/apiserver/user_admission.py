"""The admission steps that depend on who sends a write.

They run on the object that results from a request, so POST, PUT, patches and server-side apply all
pass the same checks.
"""

from __future__ import annotations

import base64

from labkit.base.errors import LabkitError
from labkit.base.kubeapi import errors
from labkit.base.types import JsonDict
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.rbac.authorizer import AccessAttributes, allows, check
from labkit.cluster.kube.apiserver.rbac.escalation import check_escalation
from labkit.cluster.kube.apiserver.rbac.users import MASTERS, User
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.daemon.http.certificates import read_request
from labkit.daemon.kube.apiserver.request_info import RequestInfo

_CSR = "certificatesigningrequests.certificates.k8s.io"
_CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client"
_DECISIONS = ("Approved", "Denied")


def admit_for_user(
    view: View, user: User, asked: RequestInfo, obj: JsonDict, old: JsonDict | None
) -> JsonDict:
    """Return the object to store for `user`; `old` is None for a new one. Raises StatusError."""
    resource = asked.resource
    if old is None:  # server-side apply arrives as a patch
        check(
            view,
            user,
            AccessAttributes(
                "create", resource.group, resource.plural, "", asked.namespace, asked.name
            ),
        )
    check_escalation(view, user, resource, obj, old)
    if resource.name != _CSR:
        return obj
    if old is None:
        return _admit_new_csr(user, obj)
    return _admit_csr_status(view, user, asked.part, obj, old)


def _admit_new_csr(user: User, csr: JsonDict) -> JsonDict:
    """Record the requesting user, and refuse a client certificate for `system:masters`."""
    name, spec = csr["metadata"]["name"], csr.get("spec") or {}
    try:
        subject = read_request(base64.b64decode(spec.get("request", ""))).subject
    except LabkitError:
        message = "Invalid value: PEM block type must be CERTIFICATE REQUEST"
        raise _invalid(name, [errors.Cause("FieldValueInvalid", message, "spec.request")]) from None
    if spec.get("signerName") == _CLIENT_SIGNER and MASTERS in subject.organizations:
        reason = f"use of {_CLIENT_SIGNER} signer with {MASTERS} group is not allowed"
        raise errors.forbidden(_CSR, name, reason)
    # `user.info` may lack these two, and the client's own values must not remain.
    spec = {field: value for field, value in spec.items() if field not in ("uid", "extra")}
    return {**csr, "spec": spec | user.info}


def _admit_csr_status(
    view: View, user: User, subresource: str, csr: JsonDict, old: JsonDict
) -> JsonDict:
    """Separate the CSR subresources: `approval` approves or denies, `status` issues the
    certificate.
    """
    status, old_status = csr.get("status") or {}, old.get("status") or {}
    is_signing = status.get("certificate") != old_status.get("certificate")
    if subresource == "approval":
        if is_signing:
            field_errors = FieldErrors("status")
            field_errors.forbidden("certificate", "updates may not set certificate content")
            raise _invalid(csr["metadata"]["name"], field_errors.found)
        _check_signer(view, user, "approve", csr)
    elif subresource == "status":
        conditions = [
            *(item for item in old_status.get("conditions", ()) if item.get("type") in _DECISIONS),
            *(item for item in status.get("conditions", ()) if item.get("type") not in _DECISIONS),
        ]
        if is_signing or conditions != old_status.get("conditions", []):
            _check_signer(view, user, "sign", csr)
        if conditions or "conditions" in status:
            return {**csr, "status": {**status, "conditions": conditions}}
    return csr


def _check_signer(view: View, user: User, verb: str, csr: JsonDict) -> None:
    signer = csr["spec"].get("signerName", "")
    # RBAC can grant all signers of a domain, as in `kubernetes.io/*`.
    for name in (signer, f"{signer.partition('/')[0]}/*"):
        if allows(view, user, AccessAttributes(verb, "certificates.k8s.io", "signers", name=name)):
            return
    reason = f'user not permitted to {verb} requests with signerName "{signer}"'
    raise errors.forbidden(_CSR, csr["metadata"]["name"], reason)


def _invalid(name: str, causes: list[errors.Cause]) -> errors.StatusError:
    return errors.invalid("CertificateSigningRequest", "certificates.k8s.io", name, causes)
