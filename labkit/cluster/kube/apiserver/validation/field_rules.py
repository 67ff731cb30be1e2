"""The validation rules that concern one API type alone, wherever in an object it occurs."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from functools import cache
from typing import Any, TypeAlias

from labkit.base.kubeapi.schema_types import SchemaType
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.metadata import check_selector

Rule: TypeAlias = Callable[[FieldErrors, Json], None]
_UNCHECKED_FIELDS = ("metadata", "status")
_CHECKED_BY_PARENT = ("core.v1.DownwardAPIVolumeFile.resourceFieldRef", "core.v1.PodSpec.volumes")
_SYSCTL = r"^([a-z0-9]([-_a-z0-9]*[a-z0-9])?[\./])*[a-z0-9]([-_a-z0-9]*[a-z0-9])?$"
_ID_RANGE = "must be between 0 and 2147483647, inclusive"
_CONTAINER_RESOURCES = tuple(
    f"{field}.{name}"
    for field in ("limits", "requests")
    for name in ("cpu", "ephemeral-storage", "memory")
)
_HOST_PATH_TYPES = (
    "", "BlockDevice", "CharDevice", "Directory", "DirectoryOrCreate", "File", "FileOrCreate",
    "Socket",
)  # fmt: skip


def _required(field: str, reason: str = "") -> Rule:
    return lambda errors, value: None if value.get(field) else errors.required(field, reason)


def _one_of(field: str, *choices: str) -> Rule:
    return lambda errors, value: errors.one_of(field, value.get(field), choices)


def _minimum(field: str) -> Rule:
    return lambda errors, value: errors.check_minimum(field, value.get(field))


def _format(field: str, check: names.FormatCheck, *, may_be_empty: bool = True) -> Rule:
    """Return a rule for a string that is set, or for each string of a list."""

    def rule(errors: FieldErrors, value: Json) -> None:
        text = value.get(field)
        if isinstance(text, list):
            for at, item in errors.each(field, value):
                at.check_format("", item, check)
        elif text or (text == "" and not may_be_empty):
            errors.check_format(field, text, check)

    return rule


def _within(field: str, lowest: int, highest: int, reason: str, unset: int | None = None) -> Rule:
    def rule(errors: FieldErrors, value: Json) -> None:
        number = value.get(field, unset)
        if number is not None and not lowest <= number <= highest:
            errors.invalid(field, number, reason)

    return rule


def _matching(pattern: str, reason: str) -> names.FormatCheck:
    return lambda text: [] if re.fullmatch(pattern, text) else [reason]


def _unique(field: str, key: str = "") -> Rule:
    def rule(errors: FieldErrors, value: Json) -> None:
        seen = set()
        for at, item in errors.each(field, value):
            if (identity := item.get(key) if key else item) in seen:
                at.duplicate(key, identity)
            if identity:
                seen.add(identity)

    return rule


def _profile(name: str, noun: str) -> Rule:
    def rule(errors: FieldErrors, profile: Json) -> None:
        if not (type_ := profile.get("type")):
            errors.required("type", f"type is required when {name} is set")
        errors.one_of("type", type_ or None, ("Localhost", "RuntimeDefault", "Unconfined"))
        if type_ == "Localhost" and "localhostProfile" not in profile:
            errors.required("localhostProfile", f"must be set when {noun} type is Localhost")
        elif type_ != "Localhost" and "localhostProfile" in profile:
            reason = f"can only be set when {noun} type is Localhost"
            errors.invalid("localhostProfile", profile, reason)
        elif noun == "seccomp" and (path := profile.get("localhostProfile")):
            errors.check_format("localhostProfile", path, names.relative_path)

    return rule


def _http_headers(errors: FieldErrors, action: Json) -> None:
    for header in action.get("httpHeaders") or ():
        errors.check_format("httpHeaders", header.get("name", ""), names.http_header)


def _field_ref(errors: FieldErrors, selector: Json) -> None:
    if (version := selector.get("apiVersion", "v1")) != "v1":
        reason = f"error converting fieldPath: unsupported pod version: {version}"
        errors.invalid("fieldPath", selector.get("fieldPath", ""), reason)


def _resource_ref(errors: FieldErrors, selector: Json) -> None:
    if not (name := selector.get("resource")):
        errors.required("resource")
    elif ".hugepages-" not in name:
        errors.one_of("resource", name, _CONTAINER_RESOURCES)


def _downward_api_files(errors: FieldErrors, source: Json) -> None:
    for item in source.get("items") or ():
        if "fieldRef" in item:
            path = item["fieldRef"].get("fieldPath")
            errors.check_required_format("fieldRef.fieldPath", path, _volume_field_path)
        elif "resourceFieldRef" not in item:
            errors.required("", "one of fieldRef and resourceFieldRef is required")
        elif not item["resourceFieldRef"].get("containerName"):
            errors.required("resourceFieldRef.containerName")
        else:  # Kubernetes leaves the index out of this field path
            _resource_ref(errors.at("resourceFieldRef"), item["resourceFieldRef"])


def _volume_field_path(path: str) -> list[str]:
    if re.fullmatch(r"metadata\.(name|namespace|uid|(labels|annotations)(\['.+'\])?)", path):
        return []
    return [f"error converting fieldPath: field label not supported: {path}"]


def _propagation(errors: FieldErrors, container: Json) -> None:
    modes = ("Bidirectional", "HostToContainer", "None")
    for mount in container.get("volumeMounts") or ():
        errors.one_of("volumeMounts.mountPropagation", mount.get("mountPropagation"), modes)


def _pod_spec(errors: FieldErrors, spec: Json) -> None:
    context, grace_s = (
        spec.get("securityContext") or {},
        spec.get("terminationGracePeriodSeconds", 30),
    )
    for at, group in errors.at("securityContext").each("supplementalGroups", context):
        if not 0 <= group < 2**31:
            at.invalid("", group, _ID_RANGE)
    for at, sysctl in errors.at("securityContext").each("sysctls", context):
        name = sysctl.get("name", "")
        if spec.get("hostNetwork") and name.startswith("net."):
            at.invalid("name", name, "may not be specified when 'hostNetwork' is true")
        if spec.get("hostIPC") and name.startswith(("kernel.sem", "kernel.shm", "kernel.msg")):
            at.invalid("name", name, "may not be specified when 'hostIPC' is true")
    host_ports = set()
    for container_at, container in errors.each("containers", spec):
        for hook, handler in (container.get("lifecycle") or {}).items():
            if "sleep" in handler and not 0 <= (s := handler["sleep"].get("seconds", 0)) <= grace_s:
                limit = f"terminationGracePeriodSeconds ({grace_s})"
                reason = f"must be non-negative and less than {limit}"
                container_at.invalid(f"lifecycle.{hook}.sleep", s, reason)
        for at, port in container_at.each("ports", container):
            identity = f"{port.get('protocol')}/{port.get('hostIP', '')}/{port.get('hostPort')}"
            if port.get("hostPort") and identity in host_ports:
                at.duplicate("hostPort", identity)
            host_ports.add(identity)


def _dns_options(errors: FieldErrors, config: Json) -> None:
    for at, option in errors.each("options", config):
        if not option.get("name"):
            at.required("", "must not be empty")


def _toleration(errors: FieldErrors, toleration: Json) -> None:
    if toleration.get("operator", "") in ("", "Equal"):
        errors.check_format("operator", toleration.get("value", ""), names.label_value)


def _term_namespaces(errors: FieldErrors, term: Json) -> None:
    for namespace in term.get("namespaces") or ():
        errors.check_format("namespace", namespace, names.dns_label)


def _source_ranges(errors: FieldErrors, spec: Json) -> None:
    if spec.get("loadBalancerSourceRanges") and spec.get("type") != "LoadBalancer":
        reason = "may only be used when `type` is 'LoadBalancer'"
        errors.forbidden("LoadBalancerSourceRanges", reason)


def _policy_types(errors: FieldErrors, spec: Json) -> None:
    if len(types := spec.get("policyTypes") or ()) > 2:
        errors.invalid("policyTypes", types, "may not specify more than two policyTypes")


def _scope_selector(errors: FieldErrors, selector: Json) -> None:
    at = errors.at("matchExpressions")
    for expression in selector.get("matchExpressions") or ():
        if (operator := expression.get("operator", "")) not in (
            "In",
            "NotIn",
            "Exists",
            "DoesNotExist",
        ):
            at.invalid("operator", operator, "not a valid selector operator")
        elif operator in ("In", "NotIn") and not expression.get("values"):
            reason = (
                "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector"
            )
            at.required("values", reason)


def _scaling_policies(errors: FieldErrors, rules: Json) -> None:
    if rules.get("policies") == []:
        errors.required("policies", "must specify at least one Policy")


def _role_selectors(errors: FieldErrors, rule: Json) -> None:
    for at, selector in errors.each("clusterRoleSelectors", rule):
        check_selector(at, selector)


def _subject(errors: FieldErrors, subject: Json) -> None:
    if subject.get("kind") == "ServiceAccount" and subject.get("name"):
        errors.check_format("name", subject["name"], names.dns_subdomain)


def _host_or_wildcard(host: str) -> list[str]:
    return names.dns_subdomain(host.removeprefix("*."))


def _search_domain(domain: str) -> list[str]:
    return [] if domain == "." else names.search_domain(domain.removesuffix("."))


def _domain_prefixed_path(path: str) -> list[str]:
    domain, _, rest = path.partition("/")
    if domain and rest:
        return names.dns_subdomain(domain)
    return ['must be a domain-prefixed path (such as "acme.io/foo")']


def _provisioner(errors: FieldErrors, storage_class: Json) -> None:
    if name := storage_class.get("provisioner"):
        errors.check_format("provisioner", name.lower(), names.qualified)


def _key_selector(errors: FieldErrors, selector: Json) -> None:
    errors.check_format("name", selector.get("name", ""), names.dns_subdomain)


def _nfs_path(errors: FieldErrors, source: Json) -> None:
    if not (path := source.get("path", "")).startswith("/"):
        errors.invalid("path", path, "must be an absolute path")


def _ip_families(errors: FieldErrors, spec: Json) -> None:
    for at, family in errors.each("ipFamilies", spec):
        at.one_of("", family, ("IPv4", "IPv6"))


_NAME = _format("name", names.dns_subdomain)
_STORAGE_CLASS = _format("storageClassName", names.dns_subdomain)
_RULES: Mapping[str, tuple[Rule, ...]] = {
    "apps.v1.StatefulSetOrdinals": (_minimum("start"),),
    "autoscaling.v2.HPAScalingRules": (_scaling_policies,),
    "batch.v1.CronJobSpec": (
        _format(
            "timeZone",
            _matching("(?s).+", "timeZone must be nil or non-empty string"),
            may_be_empty=False,
        ),
    ),
    "coordination.v1.LeaseSpec": (_minimum("leaseTransitions"),),
    "core.v1.AppArmorProfile": (_profile("appArmorProfile", "AppArmor"),),
    "core.v1.ClientIPConfig": (
        _within("timeoutSeconds", 1, 86400, "must be greater than 0 and less than 86400"),
    ),
    "core.v1.ConfigMapEnvSource": (_NAME,),
    "core.v1.ConfigMapKeySelector": (_key_selector,),
    "core.v1.ConfigMapProjection": (_required("name"),),
    "core.v1.Container": (
        _one_of("terminationMessagePolicy", "File", "FallbackToLogsOnError"),
        _propagation,
    ),
    "core.v1.DownwardAPIProjection": (_downward_api_files,),
    "core.v1.DownwardAPIVolumeSource": (_downward_api_files,),
    "core.v1.EnvFromSource": (_format("prefix", names.env_name),),
    "core.v1.GRPCAction": (_within("port", 1, 65535, "must be between 1 and 65535, inclusive", 0),),
    "core.v1.HostAlias": (_format("hostnames", names.dns_subdomain),),
    "core.v1.HostPathVolumeSource": (_one_of("type", *_HOST_PATH_TYPES),),
    "core.v1.HTTPGetAction": (_http_headers,),
    "core.v1.ImageVolumeSource": (_one_of("pullPolicy", "Always", "IfNotPresent", "Never"),),
    "core.v1.KeyToPath": (_required("key"),),
    "core.v1.NFSVolumeSource": (_nfs_path,),
    "core.v1.ObjectFieldSelector": (_field_ref,),
    "core.v1.PersistentVolumeClaimSpec": (_STORAGE_CLASS,),
    "core.v1.PersistentVolumeSpec": (_STORAGE_CLASS,),
    "core.v1.PodAffinityTerm": (_term_namespaces,),
    "core.v1.PodDNSConfig": (_format("searches", _search_domain), _dns_options),
    "core.v1.PodOS": (
        _required("name"),
        lambda errors, os: errors.one_of("", os.get("name") or None, ("linux", "windows")),
    ),
    "core.v1.PodReadinessGate": (
        lambda errors, gate: errors.check_format(
            "conditionType", gate.get("conditionType", ""), names.qualified
        ),
    ),
    "core.v1.PodSecurityContext": (
        _one_of("fsGroupChangePolicy", "Always", "OnRootMismatch"),
        _unique("sysctls", "name"),
    ),
    "core.v1.PodSpec": (_pod_spec,),
    "core.v1.Probe": (
        _within("terminationGracePeriodSeconds", 1, 2**63, "must be greater than 0"),
    ),
    "core.v1.ResourceFieldSelector": (_resource_ref,),
    "core.v1.ScopeSelector": (_scope_selector,),
    "core.v1.SeccompProfile": (_profile("seccompProfile", "seccomp"),),
    "core.v1.SecretEnvSource": (_NAME,),
    "core.v1.SecretKeySelector": (_key_selector,),
    "core.v1.SecretProjection": (_required("name"),),
    "core.v1.ServiceAccountTokenProjection": (
        _within("expirationSeconds", 600, 2**63, "may not specify a duration less than 10 minutes"),
    ),
    "core.v1.ServicePort": (_format("appProtocol", names.qualified, may_be_empty=False),),
    "core.v1.ServiceSpec": (
        _one_of("internalTrafficPolicy", "Cluster", "Local"),
        _one_of("ipFamilyPolicy", "PreferDualStack", "RequireDualStack", "SingleStack"),
        _unique("ipFamilies"),
        _ip_families,
        _format("loadBalancerClass", names.qualified, may_be_empty=False),
        _source_ranges,
    ),
    "core.v1.StorageOSVolumeSource": (_required("volumeName"),),
    "core.v1.Sysctl": (
        _required("name"),
        _format(
            "name",
            _matching(_SYSCTL, f"must have at most 253 characters and match regex {_SYSCTL}"),
        ),
    ),
    "core.v1.Toleration": (_toleration,),
    "discovery.v1.EndpointSlice": (_unique("ports", "name"),),
    "networking.v1.IngressClassSpec": (
        _required("controller"),
        _format("controller", _domain_prefixed_path),
    ),
    "networking.v1.IngressServiceBackend": (_format("name", names.dns_label),),
    "networking.v1.IngressSpec": (
        _format("ingressClassName", names.dns_subdomain, may_be_empty=False),
    ),
    "networking.v1.IngressTLS": (
        _format("hosts", _host_or_wildcard),
        _format("secretName", names.dns_subdomain),
    ),
    "networking.v1.NetworkPolicySpec": (_policy_types,),
    "networking.v1.ServiceBackendPort": (_format("name", names.port_name),),
    "policy.v1.PodDisruptionBudgetSpec": (
        _one_of("unhealthyPodEvictionPolicy", "AlwaysAllow", "IfHealthyBudget"),
    ),
    "rbac.v1.AggregationRule": (
        _required(
            "clusterRoleSelectors",
            "at least one clusterRoleSelector required if aggregationRule is non-nil",
        ),
        _role_selectors,
    ),
    "rbac.v1.Subject": (_subject,),
    "storage.v1.StorageClass": (_provisioner,),
}


@cache
def _rules_of(type_: SchemaType) -> tuple[Rule, ...]:
    """Return a type's rules. A volume source also needs the texts that its schema requires."""
    required = (
        _required(name)
        for name, field in type_.fields.items()
        if "VolumeSource" in type_.name and field.required and field.type.kind in ("list", "string")
    )
    return (*required, *_RULES.get(type_.name, ()))


@cache
def _struct_fields(type_: SchemaType) -> dict[str, SchemaType]:
    """Return the fields that hold a struct or a list of them, with the type of that struct."""
    types = {
        name: field.type.of if field.type.kind == "list" else field.type
        for name, field in type_.fields.items()
        if name not in _UNCHECKED_FIELDS and f"{type_.name}.{name}" not in _CHECKED_BY_PARENT
    }
    return {name: item for name, item in types.items() if item and item.kind == "struct"}


def check_field_rules(errors: FieldErrors, type_: SchemaType, value: Any) -> None:
    """Apply the rules of a struct's type, and of the types of all structs in it."""
    for rule in _rules_of(type_):
        rule(errors, value)
    struct_fields = _struct_fields(type_)
    for name, child in value.items():
        if (child_type := struct_fields.get(name)) is None:
            continue
        if isinstance(child, dict):
            check_field_rules(errors.at(name), child_type, child)
        else:
            for at, item in errors.each(name, value):
                check_field_rules(at, child_type, item)
