"""The PodSecurity admission plugin: a namespace's labels enforce a standard, or warn about it."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple, TypeAlias

from labkit.base.kubeapi import errors
from labkit.base.kubeapi.metadata import labels_of
from labkit.base.kubeapi.version import MINOR
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.admission.pod_security_standards import Violation, violations_of
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.warnings import POD_SPEC_PATHS

GetLatest: TypeAlias = Callable[[str], Json | None]
_PREFIX = "pod-security.kubernetes.io/"
_MODES = ("enforce", "audit", "warn")
_LEVELS = ("privileged", "baseline", "restricted")
_VERSION = re.compile(r"latest|v1\.(0|[1-9][0-9]{0,8})")


class _Policy(NamedTuple):
    level: str
    version: str

    def __str__(self) -> str:
        return f'"{self.level}:{self.version}"'

    def violations(self, pod: Json) -> list[Violation]:
        minor = self.version.partition(".")[2]
        return violations_of(pod, self.level, int(minor) if minor else MINOR)


def _policy_of(labels: Json, mode: str) -> _Policy:
    """Return the policy of a mode. A request's labels are read before they are checked, so an
    invalid one fails safe.
    """
    level = labels.get(_PREFIX + mode, "privileged")
    version = labels.get(f"{_PREFIX}{mode}-version", "latest")
    return _Policy(
        level if level in _LEVELS else "restricted",
        version if _VERSION.fullmatch(version) else "latest",
    )


def _is_significant(pod: Json, before: Json | None) -> bool:
    """Return whether a pod is new or runs other images. Other updates are exempt."""
    return before is None or any(
        [container.get("image") for container in pod["spec"].get(field) or ()]
        != [container.get("image") for container in before["spec"].get(field) or ()]
        for field in ("containers", "initContainers", "ephemeralContainers")
    )


def enforce_pod_security(get_latest: GetLatest, pod: Json, before: Json | None) -> None:
    """Raise Forbidden if a pod violates the level that its namespace enforces."""
    metadata = pod["metadata"]
    namespace = get_latest(f"namespaces/{metadata['namespace']}") or {}
    policy = _policy_of(labels_of(namespace), "enforce")
    if _is_significant(pod, before) and (violations := policy.violations(pod)):
        reason = f"violates PodSecurity {policy}: {', '.join(map(str, violations))}"
        raise errors.forbidden("pods", metadata["name"], reason)


def check_security_labels(namespace: Json, before: Json | None) -> None:
    """Raise Invalid if a namespace gets a Pod Security label with an unknown level or version."""
    field_errors, labels = FieldErrors("metadata"), labels_of(namespace)
    old_labels = labels_of(before or {})
    for mode in _MODES:
        for name, is_valid, reason in (
            (_PREFIX + mode, _LEVELS.__contains__, f"must be one of {', '.join(_LEVELS)}"),
            (f"{_PREFIX}{mode}-version", _VERSION.fullmatch, 'must be "latest" or "v1.x"'),
        ):
            value = labels.get(name)
            if value not in (None, old_labels.get(name)) and not is_valid(labels[name]):
                field_errors.item("labels", name).invalid("", value, reason)
    if field_errors.found:
        raise errors.invalid("Namespace", "", namespace["metadata"]["name"], field_errors.found)


def pod_security_warnings(
    get_latest: GetLatest,
    every: Callable[[str], Iterable[Json]],
    resource: str,
    obj: Json,
    before: Json | None,
) -> Iterator[str]:
    """Yield the warnings about a pod, a workload's template, or a namespace's new level."""
    if resource == "namespaces" and before is not None:
        yield from _existing_pod_warnings(every("pods"), obj, before)
    if resource not in POD_SPEC_PATHS or (resource == "pods" and not _is_significant(obj, before)):
        return
    labels = labels_of(get_latest(f"namespaces/{obj['metadata']['namespace']}") or {})
    policy = _policy_of(labels, "warn" if f"{_PREFIX}warn" in labels else "enforce")
    for field in POD_SPEC_PATHS[resource].split(".")[:-1]:
        obj = obj.get(field) or {}
    if violations := policy.violations(obj):
        yield f"would violate PodSecurity {policy}: {', '.join(map(str, violations))}"


def _existing_pod_warnings(pods: Iterable[Json], namespace: Json, before: Json) -> Iterator[str]:
    name = namespace["metadata"]["name"]
    policy, old = (_policy_of(labels_of(obj), "enforce") for obj in (namespace, before))
    if policy.version == old.version and _LEVELS.index(policy.level) <= _LEVELS.index(old.level):
        return
    names_by_reasons: dict[str, list[str]] = {}
    for pod in pods:
        if pod["metadata"]["namespace"] == name and (violations := policy.violations(pod)):
            reasons = ", ".join(violation.reason for violation in violations)
            names_by_reasons.setdefault(reasons, []).append(pod["metadata"]["name"])
    if names_by_reasons:
        yield (
            f'existing pods in namespace "{name}" violate the new PodSecurity enforce level '
            f"{policy}"
        )
    for reasons, names in sorted(names_by_reasons.items(), key=lambda entry: min(entry[1])):
        others = len(names) - 1
        suffix = f" (and {others} other pod{'s' if others > 1 else ''})" if others else ""
        yield f"{min(names)}{suffix}: {reasons}"
