"""Validation of pod specs, pod statuses and pod updates."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from labkit.base.kubeapi.pod_resources import amounts_of, container_totals, format_amount
from labkit.base.kubeapi.schema_types import type_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.containers import check_containers, check_resources
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.field_rules import check_field_rules
from labkit.cluster.kube.apiserver.validation.metadata import check_labels
from labkit.cluster.kube.apiserver.validation.scheduling import TAINT_EFFECTS, check_placement
from labkit.cluster.kube.apiserver.validation.storage import check_claim

_REQUIRED_VOLUME_FIELDS: Mapping[str, tuple[str, ...]] = {
    "secret": ("secretName",),
    "configMap": ("name",),
    "image": ("reference",),
    "ephemeral": ("volumeClaimTemplate",),
}
"""The required fields of volume sources that their schemas do not mark as such."""
_HOST_NAMESPACE_PATHS = {"hostNetwork": "hostNetwork", "hostPID": "HostPID", "hostIPC": "HostIPC"}
_NAME_FORMATS = {
    "hostname": names.dns_label,
    "subdomain": names.dns_label,
    "serviceAccountName": names.dns_subdomain,
    "nodeName": names.dns_subdomain,
    "hostnameOverride": names.dns_subdomain,
}
_MUTABLE_FIELDS_TEXT = (
    "spec.containers[*].image`,`spec.initContainers[*].image`,`spec.activeDeadlineSeconds"
)
_UPDATE = (
    f"pod updates may not change fields other than `{_MUTABLE_FIELDS_TEXT}`,`spec.tolerations` "
    "(only additions to "
    "existing tolerations),`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was "
    "previously negative)\n"
)


def check_pod_spec(faults: FieldErrors, spec: Json) -> None:
    """Validate the spec of a pod or of a pod template."""
    volumes = _check_volumes(faults, spec)
    if not spec.get("containers"):
        faults.required("containers")
    container_names: set[str] = set()
    for field in ("containers", "initContainers", "ephemeralContainers"):
        check_containers(faults, field, spec, container_names, volumes)
    check_placement(faults, spec)
    if spec.get("resources"):
        _check_pod_resources(faults.at("resources"), spec)
    _check_users(faults, spec)
    gates = [gate.get("name", "") for gate in spec.get("schedulingGates") or ()]
    for position, gate in enumerate(gates):
        faults.at("schedulingGates", position).check_format("", gate, names.qualified)
        if gate in gates[:position]:
            faults.at("schedulingGates", position).duplicate("", gate)
    for at, alias in faults.each("hostAliases", spec):
        at.check_format("ip", alias.get("ip", ""), names.ip)
    for at, server in faults.at("dnsConfig").each("nameservers", spec.get("dnsConfig") or {}):
        at.check_format("", server, names.ip)
    faults.one_of("restartPolicy", spec.get("restartPolicy"), ("Always", "OnFailure", "Never"))
    _check_dns_policy(faults, spec)
    check_labels(faults, "nodeSelector", spec.get("nodeSelector"))
    deadline = spec.get("activeDeadlineSeconds")
    if deadline is not None and not 1 <= deadline <= 2147483647:
        why = "must be between 1 and 2147483647, inclusive"
        faults.invalid("activeDeadlineSeconds", deadline, why)
    for field, form in _NAME_FORMATS.items():
        faults.check_optional_format(field, spec.get(field), form)
    for at, toleration in faults.each("tolerations", spec):
        _check_toleration(at, toleration)


def _check_users(faults: FieldErrors, spec: Json) -> None:
    for field, path in _HOST_NAMESPACE_PATHS.items():
        if spec.get("hostUsers") is False and spec.get(field):
            faults.forbidden(path, "when `hostUsers` is false")
    for name in ("fsGroup", "runAsUser", "runAsGroup"):
        number = (spec.get("securityContext") or {}).get(name, 0)
        if not 0 <= number <= 2147483647:
            why = "must be between 0 and 2147483647, inclusive"
            faults.invalid(f"securityContext.{name}", number, why)


def _check_dns_policy(faults: FieldErrors, spec: Json) -> None:
    policy = spec.get("dnsPolicy")
    faults.one_of(
        "dnsPolicy", policy, ("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")
    )
    if policy == "None" and "dnsConfig" not in spec:
        faults.required("dnsConfig", "must provide `dnsConfig` when `dnsPolicy` is None")
    elif policy == "None" and not spec["dnsConfig"].get("nameservers"):
        why = "must provide at least one DNS nameserver when `dnsPolicy` is None"
        faults.required("dnsConfig.nameservers", why)


def _check_pod_resources(errors: FieldErrors, spec: Json) -> None:
    """Validate the resources at pod level, which must cover those of the containers."""
    resources = spec["resources"]
    if "claims" in resources:
        errors.forbidden("claims", "claims may not be set for Resources at pod-level")
    check_resources(errors, resources)
    for field in ("limits", "requests"):
        for name in resources.get(field) or ():
            if not name.startswith("hugepages-"):
                errors.item(field, name).one_of("", name, ("cpu", "hugepages-", "memory"))
    requests, limits = amounts_of(spec, "requests"), amounts_of(spec, "limits")
    for name, total in container_totals(spec, "requests").items():
        if total > requests.get(name, total):
            reason = "must be greater than or equal to aggregate container requests of "
            reason += format_amount(total, is_binary=name == "memory")
            errors.item("requests", name).invalid("", resources["requests"][name], reason)
    for at, container in errors.each("containers", spec):
        for name, limit in amounts_of(container, "limits").items():
            if limit > limits.get(name, limit):
                reason = f"must be less than or equal to pod limits of {resources['limits'][name]}"
                at.item("", name).invalid("limits", container["resources"]["limits"][name], reason)


def _check_toleration(faults: FieldErrors, toleration: Json) -> None:
    operator = toleration.get("operator") or "Equal"
    if toleration.get("key"):
        faults.check_format("key", toleration["key"], names.qualified)
    elif operator != "Exists":
        faults.invalid(
            "operator",
            toleration.get("operator", ""),
            "operator must be Exists when `key` is empty, which "
            'means "match all values and all keys"',
        )
    if operator not in ("Equal", "Exists"):
        faults.unsupported("operator", operator, ("Equal", "Exists"))
    elif operator == "Exists" and toleration.get("value"):
        faults.invalid(
            "operator", dict(toleration), "value must be empty when `operator` is 'Exists'"
        )
    if toleration.get("tolerationSeconds") is not None and toleration.get("effect") != "NoExecute":
        why = "effect must be 'NoExecute' when `tolerationSeconds` is set"
        faults.invalid("effect", toleration.get("effect", ""), why)
    if toleration.get("effect"):
        faults.one_of("effect", toleration["effect"], TAINT_EFFECTS)


def _check_volumes(faults: FieldErrors, spec: Json) -> set[str]:
    """Validate a pod's volumes, and return the names of the valid ones."""
    valid_names: set[str] = set()
    for at, volume in faults.each("volumes", spec):
        name, error_count = volume.get("name", ""), len(at.found)
        at.check_required_format("name", name, names.dns_label)
        if name in valid_names:
            at.duplicate("name", name)
        kinds = [key for key in volume if key != "name"]
        if not kinds:
            at.required("", "must specify a volume type")
        for kind in kinds[1:]:
            at.forbidden(kind, "may not specify more than 1 volume type")
        if kinds:
            kind = kinds[0]
            for field in _REQUIRED_VOLUME_FIELDS.get(kind, ()):
                if not volume[kind].get(field):
                    at.required(f"{kind}.{field}")
            _check_files(at.at(kind), volume[kind])
        if template := (volume.get("ephemeral") or {}).get("volumeClaimTemplate"):
            check_claim(at.at("ephemeral", "volumeClaimTemplate"), template, None)
        for source_at, source in at.at("projected").each("sources", volume.get("projected") or {}):
            for kind, projection in source.items():
                _check_files(source_at.at(kind), projection)
                if kind == "serviceAccountToken":
                    at.check_required_format(
                        "projected.path", projection.get("path"), names.relative_path
                    )
        check_field_rules(at, type_of("core.v1.Volume"), volume)
        if len(at.found) == error_count:
            valid_names.add(name)
    return valid_names


def _check_files(faults: FieldErrors, source: Json) -> None:
    """Validate the paths and modes of the files that the kubelet writes into a volume."""
    modes = [(faults.at("defaultMode"), source.get("defaultMode", 0))]
    for at, item in faults.each("items", source):
        # Kubernetes leaves the index out of the field path of a downward API file.
        path_at = faults if faults.path.endswith(".downwardAPI") else at
        path_at.check_required_format("path", item.get("path"), names.relative_path)
        modes.append((at.at("mode"), item.get("mode", 0)))
    for at, mode in modes:
        if not 0 <= mode <= 0o777:
            at.invalid("", mode, "must be a number between 0 and 0777 (octal), both inclusive")


def check_pod_status(faults: FieldErrors, status: Json) -> None:
    """Validate the addresses of a pod, which end up in Endpoints and in firewall rules."""
    for field in ("podIP", "hostIP"):
        faults.check_optional_format(field, status.get(field), names.ip)
        for at, item in faults.each(f"{field}s", status):
            at.check_format("", item.get("ip", ""), names.ip)


def check_pod_update(faults: FieldErrors, after: Json, before: Json) -> None:
    """Validate that an update changes only the mutable fields of a pod spec."""
    old_gates = before.get("schedulingGates") or ()
    for at, gate in faults.at("spec").each("schedulingGates", after):
        if gate not in old_gates:
            name = gate.get("name", "")
            at.forbidden(
                "name", f"only deletion is allowed, but found new scheduling gate '{name}'"
            )
    deadline, old_deadline = (spec.get("activeDeadlineSeconds") for spec in (after, before))
    if old_deadline is not None and deadline is None:
        reason = "must not update from a positive integer to nil value"
        faults.invalid("spec.activeDeadlineSeconds", None, reason)
    elif old_deadline is not None and deadline > old_deadline:
        reason = "must be less than or equal to previous value"
        faults.invalid("spec.activeDeadlineSeconds", deadline, reason)
    shape_after, shape_before = _immutable_fields(after), _immutable_fields(before)
    if old_gates and _only_narrows_nodes(after, before):
        for shape in (shape_after, shape_before):
            shape["nodeSelector"] = None
            shape["affinity"] = {**shape.get("affinity", {}), "nodeAffinity": None}
    tolerations, old_tolerations = (
        [{**toleration, "tolerationSeconds": None} for toleration in spec.get("tolerations") or ()]
        for spec in (after, before)
    )
    removes_toleration = any(toleration not in tolerations for toleration in old_tolerations)
    if shape_after != shape_before or removes_toleration:
        changes = "\n".join(_differences(before, after, "spec"))
        faults.forbidden("spec", _UPDATE + changes + "\n")


def _only_narrows_nodes(after: Json, before: Json) -> bool:
    """Return whether an update only adds node constraints, as it may while a pod is gated."""

    def terms_of(spec: Json) -> list[Json]:
        affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
        required = affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}
        return required.get("nodeSelectorTerms") or []

    old_terms, terms = terms_of(before), terms_of(after)
    return (
        before.get("nodeSelector", {}).items() <= after.get("nodeSelector", {}).items()
        and len(old_terms) in (0, len(terms))
        and all(
            term.get(field, [])[: len(requirements)] == requirements
            for old_term, term in zip(old_terms, terms, strict=False)
            for field, requirements in old_term.items()
        )
    )


def _immutable_fields(spec: Json) -> dict[str, Any]:
    """Return the parts of a pod spec that cannot change."""
    mutable = ("activeDeadlineSeconds", "schedulingGates", "tolerations")
    fixed = {name: value for name, value in spec.items() if name not in mutable}
    for field in ("containers", "initContainers"):
        fixed[field] = [{**container, "image": ""} for container in spec.get(field) or ()]
    return fixed


def _differences(before: Any, after: Any, path: str) -> Iterator[str]:
    if before == after:
        return
    if isinstance(before, Mapping) and isinstance(after, Mapping):
        for name in sorted(before.keys() | after.keys()):
            yield from _differences(before.get(name), after.get(name), f"{path}.{name}")
    elif isinstance(before, list) and isinstance(after, list) and len(before) == len(after):
        for position, (old, new) in enumerate(zip(before, after, strict=True)):
            yield from _differences(old, new, f"{path}[{position}]")
    else:
        from labkit.cluster.kube.apiserver.validation.field_errors import format_go_value

        if before is not None:
            yield f"- {path}: {format_go_value(before)}"
        if after is not None:
            yield f"+ {path}: {format_go_value(after)}"
