"""Validation of a Job's failure, success and replacement policies."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.index_set import IndexSet

_ACTIONS = ("Count", "FailIndex", "FailJob", "Ignore")
_EXIT_CODES_MAX = 255
_NEEDS_INDEXES = "requires indexed completion mode"


def check_job_policies(errors: FieldErrors, spec: Json) -> None:
    """Validate the policies in a Job's spec."""
    for name in ("backoffLimitPerIndex", "maxFailedIndexes"):
        errors.check_minimum(name, spec.get(name))
    if spec.get("completionMode") != "Indexed":
        for name in ("backoffLimitPerIndex", "maxFailedIndexes", "successPolicy"):
            if name in spec:
                errors.invalid(name, spec[name], _NEEDS_INDEXES)
    else:
        if spec.get("maxFailedIndexes", -(2**31)) > spec.get("completions", 2**31):
            reason = "must be less than or equal to completions"
            errors.invalid("maxFailedIndexes", spec["maxFailedIndexes"], reason)
        if "successPolicy" in spec:
            _check_success_policy(errors.at("successPolicy"), spec)
    if "maxFailedIndexes" in spec and "backoffLimitPerIndex" not in spec:
        errors.required("backoffLimitPerIndex", "when maxFailedIndexes is specified")
    replacements = ("Failed",) if "podFailurePolicy" in spec else ("Failed", "TerminatingOrFailed")
    errors.one_of("podReplacementPolicy", spec.get("podReplacementPolicy"), replacements)
    if "podFailurePolicy" in spec:
        pod = (spec.get("template") or {}).get("spec") or {}
        if pod.get("restartPolicy") == "OnFailure":
            reason = 'only "Never" is supported when podFailurePolicy is specified'
            errors.invalid("template.spec.restartPolicy", "OnFailure", reason)
        for at, rule in errors.at("podFailurePolicy").each("rules", spec["podFailurePolicy"]):
            _check_failure_rule(at, rule, spec, pod)


def _check_failure_rule(errors: FieldErrors, rule: Json, spec: Json, pod: Json) -> None:
    _check_choice(errors, "action", rule, _ACTIONS)
    if rule.get("action") == "FailIndex" and "backoffLimitPerIndex" not in spec:
        errors.invalid("action", "FailIndex", "requires the backoffLimitPerIndex to be set")
    if "onExitCodes" in rule:
        _check_exit_codes(errors.at("onExitCodes"), rule["onExitCodes"], pod)
        if rule.get("onPodConditions"):
            reason = "specifying both OnExitCodes and OnPodConditions is not supported"
            errors.invalid_as_whole("", reason)
    elif not rule.get("onPodConditions"):
        errors.invalid_as_whole("", "specifying one of OnExitCodes and OnPodConditions is required")
    for at, pattern in errors.each("onPodConditions", rule):
        at.check_format("type", pattern.get("type", ""), names.qualified)
        at.one_of("status", pattern.get("status"), ("False", "True", "Unknown"))


def _check_choice(errors: FieldErrors, name: str, parent: Json, choices: tuple[str, ...]) -> None:
    if parent.get(name):
        errors.one_of(name, parent[name], choices)
    else:
        quoted = " ".join(f'"{choice}"' for choice in choices)
        errors.required(name, f"valid values: [{quoted}]")


def _check_exit_codes(errors: FieldErrors, requirement: Json, pod: Json) -> None:
    _check_choice(errors, "operator", requirement, ("In", "NotIn"))
    containers = (*(pod.get("containers") or ()), *(pod.get("initContainers") or ()))
    name = requirement.get("containerName")
    if name is not None and all(container.get("name") != name for container in containers):
        reason = "must be one of the container or initContainer names in the pod template"
        errors.invalid("containerName", name, reason)
    values = requirement.get("values") or []
    if not values:
        errors.invalid("values", values, "at least one value is required")
    elif len(values) > _EXIT_CODES_MAX:
        errors.invalid("values", len(values), f"must have at most {_EXIT_CODES_MAX} items")
        return
    if values != sorted(values):
        errors.invalid("values", values, "must be ordered")
    for index, code in enumerate(values):
        if code == 0 and requirement.get("operator") == "In":
            errors.at("values", index).invalid("", code, "must not be 0 for the In operator")
        if values.index(code) < index:
            errors.at("values", index).duplicate("", code)


def _check_success_policy(errors: FieldErrors, spec: Json) -> None:
    policy, completions = spec["successPolicy"], spec.get("completions", 0)
    if not policy.get("rules"):
        reason = "at least one rules must be specified when the successPolicy is specified"
        errors.required("rules", reason)
    for at, rule in errors.each("rules", policy):
        if not rule:
            at.required("", "at least one of succeededCount or succeededIndexes must be specified")
        text, count = rule.get("succeededIndexes"), rule.get("succeededCount", 0)
        indexes = IndexSet()
        try:
            indexes = IndexSet.parse(text, is_strict=True)
        except ValueError as error:
            at.invalid("succeededIndexes", text, f"error parsing succeededIndexes: {error}")
        if indexes and (last := indexes.intervals[-1][1]) >= completions:
            reason = f'error parsing succeededIndexes: too large index: "{last}"'
            at.invalid("succeededIndexes", text, reason)
        at.check_minimum("succeededCount", count)
        if count > completions:
            reason = f"must be less than or equal to {completions} (the number of specified "
            at.invalid("succeededCount", count, f"{reason}completions)")
        if text is not None and count > len(indexes):
            reason = f"must be less than or equal to {len(indexes)} (the number of indexes in the "
            at.invalid("succeededCount", count, f"{reason}specified succeededIndexes field)")
