"""Validation of workloads and PodDisruptionBudgets."""

from __future__ import annotations

import re
from typing import Any

from labkit.base.kubeapi.label_selector import matches
from labkit.base.types import Json
from labkit.cluster.kube import cron
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import (
    FieldErrors,
    format_go_selector,
)
from labkit.cluster.kube.apiserver.validation.job_policies import check_job_policies
from labkit.cluster.kube.apiserver.validation.metadata import check_labels, check_selector
from labkit.cluster.kube.apiserver.validation.pods import check_pod_spec
from labkit.cluster.kube.apiserver.validation.storage import check_claim

_IMMUTABLE = "field is immutable"
_JOB_NAME_LABEL = "batch.kubernetes.io/job-name"
_MISMATCH = "`selector` does not match template `labels`"
_MUTABLE_STATEFUL_SET_FIELDS = frozenset(
    {
        "minReadySeconds",
        "ordinals",
        "persistentVolumeClaimRetentionPolicy",
        "replicas",
        "revisionHistoryLimit",
        "template",
        "updateStrategy",
    }
)
"""The fields of a StatefulSet's spec that an update may change."""
_IMMUTABLE_JOB_FIELDS = (
    "completions",
    "selector",
    "template",
    "completionMode",
    "podFailurePolicy",
    "backoffLimitPerIndex",
    "successPolicy",
)
_NAMES = {
    "Deployment": "deployment",
    "ReplicaSet": "deployment",
    "StatefulSet": "statefulset",
    "DaemonSet": "daemonset",
}


def check_set(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a Deployment, ReplicaSet, StatefulSet or DaemonSet."""
    kind, spec = value["kind"], value.get("spec") or {}
    at = faults.at("spec")
    at.check_minimum("replicas", spec.get("replicas"))
    at.check_minimum("minReadySeconds", spec.get("minReadySeconds"))
    at.check_minimum("revisionHistoryLimit", spec.get("revisionHistoryLimit"))
    _check_set_selector(at, kind, spec)
    _check_template(at, spec, spec.get("selector"), ("Always",))
    if kind == "Deployment":
        _check_strategy(at, spec)
    elif strategy := spec.get("updateStrategy"):
        _check_update_strategy(at.at("updateStrategy"), kind, strategy)
    if (management := spec.get("podManagementPolicy")) not in (None, "OrderedReady", "Parallel"):
        at.invalid("podManagementPolicy", management, "must be 'OrderedReady' or 'Parallel'")
    if "activeDeadlineSeconds" in ((spec.get("template") or {}).get("spec") or {}):
        owner = "ReplicaSet" if kind == "Deployment" else kind
        reason = f"activeDeadlineSeconds in {owner} is not Supported"
        at.forbidden("template.spec.activeDeadlineSeconds", reason)
    _check_stable_identity(at, spec)
    if before is not None:
        _check_set_update(at, kind, spec, before.get("spec") or {})


def _check_set_selector(faults: FieldErrors, kind: str, spec: Json) -> None:
    selector = spec.get("selector")
    if selector is None:
        if kind != "DaemonSet":
            faults.required("selector")
        labels = ((spec.get("template") or {}).get("metadata") or {}).get("labels")
        faults.invalid("template.metadata.labels", labels or None, _MISMATCH)
    elif not selector.get("matchLabels") and not selector.get("matchExpressions"):
        why = f"empty selector is invalid for {_NAMES[kind]}"
        faults.invalid("selector", format_go_selector(selector), why)
    else:
        error_count = len(faults.found)
        check_selector(faults.at("selector"), selector)
        if len(faults.found) > error_count and kind in ("Deployment", "ReplicaSet"):
            faults.invalid("selector", format_go_selector(selector), "invalid label selector")


def _check_stable_identity(faults: FieldErrors, spec: Json) -> None:
    """Validate the claims and the Service that a StatefulSet gives to its pods."""
    for at, claim in faults.each("volumeClaimTemplates", spec):
        if not (claim.get("metadata") or {}).get("name"):
            at.required("metadata.name")
        check_claim(at, claim, None)
    faults.check_optional_format("serviceName", spec.get("serviceName"), names.dns_label)
    name = "persistentVolumeClaimRetentionPolicy"
    for field in ("whenDeleted", "whenScaled"):
        faults.at(name).one_of(field, (spec.get(name) or {}).get(field), ("Retain", "Delete"))


def _check_set_update(faults: FieldErrors, kind: str, spec: Json, old: Json) -> None:
    changed = {name for name in {*spec, *old} if spec.get(name) != old.get(name)}
    if kind == "StatefulSet":
        if changed - _MUTABLE_STATEFUL_SET_FIELDS:
            faults.forbidden(
                "",
                "updates to statefulset spec for fields other than 'replicas', 'ordinals', "
                "'template', 'updateStrategy', 'revisionHistoryLimit', "
                "'persistentVolumeClaimRetentionPolicy' and 'minReadySeconds' are forbidden",
            )
    elif "selector" in changed and spec.get("selector") is not None:
        faults.invalid("selector", format_go_selector(spec["selector"]), _IMMUTABLE)


def _check_update_strategy(faults: FieldErrors, kind: str, strategy: Json) -> None:
    limits, at = strategy.get("rollingUpdate") or {}, faults.at("rollingUpdate")
    for field, limit in limits.items():
        _check_int_or_percent(at, field, limit)
    if strategy["type"] not in ("RollingUpdate", "OnDelete"):
        if kind == "DaemonSet":
            faults.unsupported("", strategy, ("RollingUpdate", "OnDelete"))
        else:
            faults.invalid("", strategy, "must be 'RollingUpdate' or 'OnDelete'")
    elif kind == "StatefulSet":
        if limits and strategy["type"] == "OnDelete":
            at.invalid("", limits, "only allowed for updateStrategy 'RollingUpdate'")
    elif strategy["type"] == "RollingUpdate":
        has_surge = not _is_zero(limits.get("maxSurge", 0))
        has_unavailable = not _is_zero(limits.get("maxUnavailable", 1))
        if has_surge and has_unavailable:
            reason = "may not be set when maxUnavailable is non-zero"
            at.invalid("maxSurge", limits["maxSurge"], reason)
        elif not has_surge and not has_unavailable:
            at.required("maxUnavailable", "cannot be 0 when maxSurge is 0")


def _is_zero(limit: object) -> bool:
    return str(limit).rstrip("%") == "0"


def check_replication_controller(faults: FieldErrors, value: Json) -> None:
    """Validate a ReplicationController."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    at.check_minimum("replicas", spec.get("replicas"))
    at.check_minimum("minReadySeconds", spec.get("minReadySeconds"))
    if not spec.get("selector"):
        at.required("selector")
    if "template" in spec:
        _check_template(at, spec, None, ("Always",))
        labels = (spec["template"].get("metadata") or {}).get("labels") or {}
        if not matches({"matchLabels": spec.get("selector") or {}}, labels):
            at.invalid("template.metadata.labels", labels or None, _MISMATCH)
    else:
        at.required("template")


def check_pod_template(faults: FieldErrors, value: Json) -> None:
    """Validate a PodTemplate."""
    _check_template(faults, value, None, ("Always", "OnFailure", "Never"))


def _check_template(
    faults: FieldErrors,
    spec: Json,
    selector: Json | None,
    policies: tuple[str, ...],
) -> None:
    """Validate a pod template, with the volumes that a StatefulSet's claim templates add."""
    template = spec.get("template") or {}
    metadata = template.get("metadata") or {}
    at = faults.at("template")
    selector_errors = FieldErrors()
    check_selector(selector_errors, selector or {})
    if selector and any(selector.values()) and not selector_errors.found:
        labels = metadata.get("labels") or {}
        if not matches(selector, labels):
            at.invalid("metadata.labels", labels or None, _MISMATCH)
    check_labels(at, "labels", metadata.get("labels"))  # the path that Kubernetes reports
    pod = template.get("spec") or {}
    if claims := spec.get("volumeClaimTemplates"):
        claim_names = dict.fromkeys((claim.get("metadata") or {}).get("name") for claim in claims)
        volumes = [
            volume for volume in pod.get("volumes") or () if volume.get("name") not in claim_names
        ]
        volumes += [
            {"name": name, "persistentVolumeClaim": {"claimName": name}}
            for name in claim_names
            if name
        ]
        pod = {**pod, "volumes": volumes}
    check_pod_spec(at.at("spec"), pod)
    policy = pod.get("restartPolicy", "Always")
    if policy == "Always" and policy not in policies:  # the default, so it was probably left out
        at.required("spec.restartPolicy", 'valid values: "OnFailure", "Never"')
    elif policy not in policies:
        at.unsupported("spec.restartPolicy", policy, policies)


def _check_strategy(faults: FieldErrors, spec: Json) -> None:
    strategy = spec.get("strategy") or {}
    at, limits = faults.at("strategy"), strategy.get("rollingUpdate")
    if strategy.get("type") not in (None, "Recreate", "RollingUpdate"):
        at.unsupported("", strategy, ("Recreate", "RollingUpdate"))
    elif strategy.get("type") == "Recreate" and limits is not None:
        why = "may not be specified when strategy `type` is 'Recreate'"
        at.forbidden("rollingUpdate", why)
    elif limits is not None:
        for name in ("maxUnavailable", "maxSurge"):
            _check_int_or_percent(at.at("rollingUpdate"), name, limits.get(name))
        if all(_is_zero(limits.get(field)) for field in ("maxUnavailable", "maxSurge")):
            why = "may not be 0 when `maxSurge` is 0"
            at.invalid("rollingUpdate.maxUnavailable", limits["maxUnavailable"], why)
    deadline = spec.get("progressDeadlineSeconds")
    if deadline is not None:
        faults.check_minimum("progressDeadlineSeconds", deadline)
        if deadline <= (spec.get("minReadySeconds") or 0):
            why = "must be greater than minReadySeconds"
            faults.invalid("progressDeadlineSeconds", deadline, why)


def _check_int_or_percent(faults: FieldErrors, name: str, value: Any) -> None:
    """Validate a non-negative integer or a percentage."""
    if isinstance(value, int):
        faults.check_minimum(name, value)
    elif isinstance(value, str) and re.fullmatch("[0-9]+%", value) is None:
        why = "a valid percent string must be a numeric string followed by an ending '%' (e.g. '1%'"
        why += ",  or '93%', regex used for validation is '[0-9]+%')"
        faults.invalid(name, value, why)
    elif isinstance(value, str) and name != "maxSurge" and float(value[:-1]) > 100:
        faults.invalid(name, value, "must not be greater than 100%")


def check_job(faults: FieldErrors, value: Json, before: Json | None) -> None:
    """Validate a Job."""
    _check_job_spec(faults.at("spec"), value.get("spec") or {})
    if before is None:
        _check_new_job(faults, value["metadata"].get("name", ""), value.get("spec") or {})
        return
    spec, old = value.get("spec") or {}, before.get("spec") or {}
    for name in _IMMUTABLE_JOB_FIELDS:
        is_mutable = spec.get("suspend") and old.get("suspend") and name == "template"
        if spec.get(name) != old.get(name) and not is_mutable:
            bad_value = spec.get(name)
            bad_value = (
                format_go_selector(bad_value) if name == "selector" and bad_value else bad_value
            )
            faults.invalid(f"spec.{name}", bad_value, _IMMUTABLE)


def _check_new_job(errors: FieldErrors, name: str, spec: Json) -> None:
    """Validate the selector of a new Job, and the labels and hostnames that get its name."""
    selector = spec.get("selector")
    if not spec.get("manualSelector"):
        errors.check_format("spec.template.labels", name, names.label_value)
        if selector and not matches(selector, {"job-name": name, _JOB_NAME_LABEL: name}):
            reason = "`selector` not auto-generated"
            errors.invalid("spec.selector", format_go_selector(selector), reason)
    else:
        if selector is None:
            errors.required("spec.selector")
        labels = ((spec.get("template") or {}).get("metadata") or {}).get("labels")
        if not matches(selector, labels):
            errors.invalid("spec.template.metadata.labels", labels or None, _MISMATCH)
    is_indexed = spec.get("completionMode") == "Indexed" and spec.get("completions", 0) > 0
    if is_indexed and names.dns_label(hostname := f"{name}-{spec['completions'] - 1}"):
        reason = f"will not able to create pod with invalid DNS label: {hostname}"
        errors.invalid("metadata.name", name, reason)


def _check_job_spec(faults: FieldErrors, spec: Json) -> None:
    for name in ("parallelism", "completions", "activeDeadlineSeconds", "backoffLimit"):
        faults.check_minimum(name, spec.get(name))
    faults.check_minimum("ttlSecondsAfterFinished", spec.get("ttlSecondsAfterFinished"))
    faults.one_of("completionMode", spec.get("completionMode"), ("NonIndexed", "Indexed"))
    if spec.get("completionMode") == "Indexed" and spec.get("completions") is None:
        faults.required("completions", "when completion mode is Indexed")
    check_selector(faults.at("selector"), spec.get("selector") or {})
    _check_template(faults, spec, None, ("OnFailure", "Never"))
    check_job_policies(faults, spec)


def check_cron_job(faults: FieldErrors, value: Json) -> None:
    """Validate a CronJob."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    if len(name := value["metadata"].get("name", "")) > 52:  # its Jobs' names add 11 characters
        faults.invalid("metadata.name", name, "must be no more than 52 characters")
    if not spec.get("schedule"):
        at.required("schedule")
    for field, parse in (("schedule", cron.parse), ("timeZone", cron.zone)):
        try:
            if spec.get(field):
                parse(spec[field])
        except ValueError as error:
            at.invalid(field, spec[field], str(error))
    policies = ("Allow", "Forbid", "Replace")
    at.one_of("concurrencyPolicy", spec.get("concurrencyPolicy"), policies)
    for name in ("startingDeadlineSeconds", "successfulJobsHistoryLimit", "failedJobsHistoryLimit"):
        at.check_minimum(name, spec.get(name))
    _check_job_spec(at.at("jobTemplate", "spec"), (spec.get("jobTemplate") or {}).get("spec") or {})


def check_budget(faults: FieldErrors, value: Json) -> None:
    """Validate a PodDisruptionBudget."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    if spec.get("minAvailable") is not None and spec.get("maxUnavailable") is not None:
        at.invalid("", dict(spec), "minAvailable and maxUnavailable cannot be both set")
    check_selector(at.at("selector"), spec.get("selector") or {})
    for name in ("minAvailable", "maxUnavailable"):
        _check_int_or_percent(at, name, spec.get(name))
