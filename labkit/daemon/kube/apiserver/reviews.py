"""The review APIs (SubjectAccessReview, SelfSubjectReview, TokenReview) and TokenRequest."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from labkit.base.kubeapi import errors
from labkit.base.types import JsonDict
from labkit.cluster.control import View
from labkit.cluster.kube.apiserver.rbac.authorizer import AccessAttributes, allows, rules_for
from labkit.cluster.kube.apiserver.rbac.users import User
from labkit.cluster.kube.apiserver.registry.metadata import timestamp
from labkit.daemon.kube.apiserver.request_info import RequestInfo
from labkit.daemon.kube.apiserver.tokens import AUDIENCE, Tokens


def evaluate_review(
    view: View, tokens: Tokens | None, asked: RequestInfo, body: Any, user: User
) -> JsonDict | None:
    """Return a review object with its status filled in, or None if the resource is no review."""
    spec = (body or {}).get("spec") or {}
    match asked.resource.plural:
        case "selfsubjectreviews":
            status: JsonDict = {"userInfo": user.info}
        case "selfsubjectaccessreviews":
            status = _allowed(view, user, spec)
        case "subjectaccessreviews" | "localsubjectaccessreviews":
            if asked.resource.namespaced:
                _check_local(asked, spec)
            subject = User(spec.get("user", ""), tuple(spec.get("groups") or ()))
            status = _allowed(view, subject, spec)
        case "selfsubjectrulesreviews":
            status = _rules(view, user, spec.get("namespace", ""))
        case "tokenreviews":
            audiences = spec.get("audiences") or (AUDIENCE,)
            owner, audiences = (
                tokens.review(spec.get("token", ""), audiences) if tokens else (None, [])
            )
            status = {"authenticated": owner is not None}
            if owner is not None:
                status |= {"user": owner.info, "audiences": audiences}
        case _:
            return None
    kind = {"kind": asked.resource.kind, "apiVersion": asked.resource.api_version}
    metadata = (body or {}).get("metadata") or {}
    return {
        **kind,
        "metadata": metadata,
        "spec": spec,
        "status": status,
    }


def _check_local(asked: RequestInfo, spec: Mapping[str, Any]) -> None:
    """Raise Invalid if a LocalSubjectAccessReview asks about anything outside its namespace."""
    namespace = (spec.get("resourceAttributes") or {}).get("namespace", "")
    if namespace != asked.namespace:
        message = f'Invalid value: "{namespace}": must match metadata.namespace'
        cause = errors.Cause("FieldValueInvalid", message, "spec.resourceAttributes.namespace")
        raise errors.invalid(asked.resource.kind, asked.resource.group, "", [cause])


def _allowed(view: View, user: User, spec: Mapping[str, Any]) -> JsonDict:
    attributes, path = spec.get("resourceAttributes"), spec.get("nonResourceAttributes") or {}
    if attributes is None:
        action = AccessAttributes(path.get("verb", ""), path=path.get("path", "/"))
    else:
        action = AccessAttributes(
            attributes.get("verb", ""),
            attributes.get("group", ""),
            attributes.get("resource", ""),
            attributes.get("subresource", ""),
            attributes.get("namespace", ""),
            attributes.get("name", ""),
        )
    return {"allowed": allows(view, user, action)}


def _rules(view: View, user: User, namespace: str) -> JsonDict:
    rules = list(rules_for(view, user, namespace))
    return {
        "resourceRules": [rule for rule in rules if rule.get("resources")],
        "nonResourceRules": [rule for rule in rules if rule.get("nonResourceURLs")],
        "incomplete": False,
    }


def token_request(view: View, tokens: Tokens, account: JsonDict, body: Any) -> JsonDict:
    """Serve a TokenRequest (`kubectl create token`). Raises Invalid and NotFound."""
    spec = dict((body or {}).get("spec") or {})
    seconds = spec.get("expirationSeconds") or 3600
    # The minimum is kube-apiserver's MinTokenAgeSec.
    if not isinstance(seconds, int) or seconds < 600:
        message = f"Invalid value: {seconds}: may not specify a duration less than 10 minutes"
        cause = errors.Cause("FieldValueInvalid", message, "spec.expirationSeconds")
        raise errors.invalid("TokenRequest", "authentication.k8s.io", "", [cause])
    metadata, bound, pod = account["metadata"], spec.get("boundObjectRef") or {}, None
    if bound.get("kind") == "Pod":
        pod = view.value(f"pods/{metadata['namespace']}/{bound.get('name')}")
        if pod is None:
            raise errors.not_found("pods", str(bound.get("name")))
    audiences = tuple(spec.get("audiences") or (AUDIENCE,))
    token, expires_at = tokens.issue(account, seconds, pod, audiences)
    return {
        "kind": "TokenRequest",
        "apiVersion": "authentication.k8s.io/v1",
        "metadata": {"name": metadata["name"], "namespace": metadata["namespace"]},
        "spec": {**spec, "audiences": list(audiences), "expirationSeconds": seconds},
        "status": {"token": token, "expirationTimestamp": timestamp(expires_at)},
    }
