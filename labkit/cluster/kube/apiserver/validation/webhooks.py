"""Validation of admission webhook configurations."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors


def check_webhooks(faults: FieldErrors, configuration: Json) -> None:
    """Validate a ValidatingWebhookConfiguration or MutatingWebhookConfiguration."""
    for at, webhook in faults.each("webhooks", configuration):
        if not (name := webhook.get("name")):
            at.required("name")
        elif name.count(".") < 2:
            reason = "should be a domain with at least three segments separated by dots"
            at.invalid("name", name, reason)
        if not webhook.get("admissionReviewVersions"):
            at.required("admissionReviewVersions", "must specify one of v1, v1beta1")
        client = webhook.get("clientConfig") or {}
        if ("url" in client) == ("service" in client):
            at.required("clientConfig", "exactly one of url or service is required")
        if "sideEffects" not in webhook:
            at.required("sideEffects", "must specify one of None, NoneOnDryRun")
        at.one_of("sideEffects", webhook.get("sideEffects"), ("None", "NoneOnDryRun"))
        at.one_of("failurePolicy", webhook.get("failurePolicy"), ("Fail", "Ignore"))
