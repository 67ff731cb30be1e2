"""The ResourceQuota admission plugin, and the calculation of a namespace's usage."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from fractions import Fraction
from typing import TypeAlias

from labkit.base.kubeapi.errors import forbidden
from labkit.base.kubeapi.pod_resources import format_amount, pod_totals
from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.qos import qos_class

ListObjects: TypeAlias = Callable[[str], Iterable[Json]]
_COUNTED = frozenset(
    {
        "configmaps",
        "persistentvolumeclaims",
        "pods",
        "replicationcontrollers",
        "resourcequotas",
        "secrets",
        "services",
    }
)
_COMPUTE_RESOURCES = ("cpu", "memory", "ephemeral-storage")


def _pod_usage(value: Json) -> Iterator[tuple[str, Fraction]]:
    spec = value.get("spec") or {}
    for field in ("requests", "limits"):
        for name, quantity in pod_totals(spec, field).items():
            yield f"{field}.{name}", quantity
            if field == "requests" and name in _COMPUTE_RESOURCES:
                yield name, quantity


def object_usage(resource: str, value: Json) -> dict[str, Fraction]:
    """Return the amounts that an object counts against a quota."""
    usage = {f"count/{resource}": Fraction(1)}
    if resource in _COUNTED:
        usage[resource] = Fraction(1)
    if resource == "pods":
        if (value.get("status") or {}).get("phase") in ("Succeeded", "Failed"):
            return {f"count/{resource}": Fraction(1)}
        for name, quantity in _pod_usage(value):
            usage[name] = usage.get(name, Fraction(0)) + quantity
    elif resource == "services":
        spec = value.get("spec") or {}
        kind = spec.get("type")
        usage["services.loadbalancers"] = Fraction(kind == "LoadBalancer")
        ports = sum(1 for port in spec.get("ports") or () if port.get("nodePort"))
        usage["services.nodeports"] = Fraction(ports)
    elif resource == "persistentvolumeclaims":
        resources = (value.get("spec") or {}).get("resources") or {}
        storage = (resources.get("requests") or {}).get("storage", 0)
        usage["requests.storage"] = exact(storage)
        class_name = (value.get("spec") or {}).get("storageClassName")
        if class_name:
            usage[f"{class_name}.storageclass.storage.k8s.io/requests.storage"] = exact(storage)
    return usage


def _has_cross_namespace_affinity(pod_spec: Json) -> bool:
    terms = (
        term.get("podAffinityTerm", term)
        for kind in ("podAffinity", "podAntiAffinity")
        for terms in ((pod_spec.get("affinity") or {}).get(kind) or {}).values()
        for term in terms
    )
    return any(term.get("namespaces") or "namespaceSelector" in term for term in terms)


def _is_in_scope(quota: Json, resource: str, value: Json) -> bool:
    spec = quota.get("spec") or {}
    scopes = [{"scopeName": name, "operator": "Exists"} for name in spec.get("scopes") or ()]
    scopes += (spec.get("scopeSelector") or {}).get("matchExpressions") or []
    if not scopes:
        return True
    if resource != "pods":
        return False
    pod = value.get("spec") or {}
    has_deadline, is_best_effort = (
        pod.get("activeDeadlineSeconds") is not None,
        qos_class(value) == "BestEffort",
    )
    priority = pod.get("priorityClassName", "")
    for scope in scopes:
        name, values = scope["scopeName"], scope.get("values") or ()
        is_match = {
            "Terminating": has_deadline,
            "NotTerminating": not has_deadline,
            "BestEffort": is_best_effort,
            "NotBestEffort": not is_best_effort,
            "CrossNamespacePodAffinity": _has_cross_namespace_affinity(pod),
            "PriorityClass": priority in values if values else bool(priority),
        }.get(name, True)
        if scope.get("operator") in ("NotIn", "DoesNotExist"):
            is_match = not is_match
        if not is_match:
            return False
    return True


def _resources_of(hard: Json) -> set[str]:
    """Return the API resources whose objects count against a quota's hard limits."""
    resources = set()
    for name in hard:
        if name.startswith("count/"):
            resources.add(name.removeprefix("count/"))
        elif name in _COUNTED:
            resources.add(name)
        elif name.startswith("services."):
            resources.add("services")
        elif "storage" in name and "ephemeral" not in name:
            resources.add("persistentvolumeclaims")
        else:
            resources.add("pods")
    return resources


def quota_usage(every: ListObjects, quota: Json) -> dict[str, str]:
    """Return the namespace's current usage for each hard limit of a quota."""
    hard = (quota.get("spec") or {}).get("hard") or {}
    total = dict.fromkeys(hard, Fraction(0))
    for resource in _resources_of(hard):
        for obj in every(resource):
            if obj["metadata"].get("namespace") != quota["metadata"]["namespace"]:
                continue
            if _is_in_scope(quota, resource, obj):
                for name, quantity in object_usage(resource, obj).items():
                    if name in total:
                        total[name] += quantity
    return {name: _format_like(quantity, hard[name]) for name, quantity in total.items()}


def _format_like(quantity: Fraction, like: str) -> str:
    """Format an amount in the style of its limit: `512Mi`, `500m`."""
    return format_amount(quantity, is_binary=str(like).endswith("i"))


def check_quotas(
    every: ListObjects, resource: str, value: Json, before: Json | None = None
) -> None:
    """Raise Forbidden if a new object, or its growth since `before`, would exceed a quota."""
    namespace, name = value["metadata"].get("namespace"), value["metadata"].get("name", "")
    for quota in every("resourcequotas"):
        if quota["metadata"]["namespace"] != namespace or not _is_in_scope(quota, resource, value):
            continue
        hard = (quota.get("spec") or {}).get("hard") or {}
        counted = object_usage(resource, before) if before is not None else {}
        requested = {
            key: amount - counted.get(key, 0)
            for key, amount in object_usage(resource, value).items()
            if key in hard
        }
        quota_name = quota["metadata"]["name"]
        if resource == "pods" and before is None and not value["spec"].get("resources"):
            _check_resources_specified(quota_name, name, hard, value)
        if not any(requested.values()):
            continue
        usage = quota_usage(every, quota)
        exceeded = [
            key
            for key, amount in sorted(requested.items())
            if amount > 0 and exact(usage[key]) + amount > exact(hard[key])
        ]
        if exceeded:
            requested_text = ",".join(
                f"{key}={_format_like(requested[key], hard[key])}" for key in exceeded
            )
            used_text = ",".join(f"{key}={usage[key]}" for key in exceeded)
            hard_text = ",".join(f"{key}={hard[key]}" for key in exceeded)
            why = (
                f"exceeded quota: {quota_name}, requested: {requested_text}, used: {used_text}, "
                f"limited: {hard_text}"
            )
            raise forbidden(resource, name, why)


def _check_resources_specified(quota_name: str, name: str, hard: Json, pod: Json) -> None:
    """Raise Forbidden if a container omits a request or limit that the quota counts."""
    missing: dict[str, list[str]] = {}
    spec = pod.get("spec") or {}
    containers = [*(spec.get("containers") or ()), *(spec.get("initContainers") or ())]
    for limit in sorted(hard):
        field, _, resource = limit.rpartition(".")
        if resource not in ("cpu", "memory") or field not in ("", "requests", "limits"):
            continue
        for container in containers:
            given = (container.get("resources") or {}).get(field or "requests") or {}
            if resource not in given:
                missing.setdefault(limit, []).append(container["name"])
    if missing:
        details = "; ".join(
            f"{limit} for: {','.join(sorted(names))}" for limit, names in missing.items()
        )
        raise forbidden("pods", name, f"failed quota: {quota_name}: must specify {details}")
