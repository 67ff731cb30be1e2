"""Validation of HorizontalPodAutoscalers."""

from __future__ import annotations

from labkit.base.kubeapi.quantity import exact
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors

_METRIC_TYPES = ("ContainerResource", "External", "Object", "Pods", "Resource")


def check_autoscaler(faults: FieldErrors, value: Json) -> None:
    """Validate a HorizontalPodAutoscaler."""
    spec, at = value.get("spec") or {}, faults.at("spec")
    max_replicas, min_replicas = spec.get("maxReplicas", 0), spec.get("minReplicas", 1)
    if min_replicas < 1:
        at.invalid("minReplicas", min_replicas, "must be greater than or equal to 1")
    metric_types = {metric.get("type") for metric in spec.get("metrics") or ()}
    if min_replicas == 0 and metric_types.isdisjoint(("External", "Object")):
        reason = "must specify at least one Object or External metric to support scaling to zero"
        at.forbidden("metrics", f"{reason} replicas")
    if max_replicas < 1:
        at.invalid("maxReplicas", max_replicas, "must be greater than 0")
    if max_replicas < min_replicas:
        at.invalid("maxReplicas", max_replicas, "must be greater than or equal to `minReplicas`")
    target = spec.get("scaleTargetRef") or {}
    for name in ("kind", "name"):
        if not target.get(name):
            at.required(f"scaleTargetRef.{name}")
    api_version = target.get("apiVersion", "")
    if not api_version.rpartition("/")[0] and target.get("kind") != "ReplicationController":
        at.invalid("scaleTargetRef.apiVersion", api_version, "apiVersion must specify API group")
    for metric_at, metric in at.each("metrics", spec):
        _check_metric(metric_at, metric)
    for direction, rules in (spec.get("behavior") or {}).items():
        _check_scaling_rules(at.at("behavior", direction), rules)


def _check_metric(faults: FieldErrors, metric: Json) -> None:
    metric_type = metric.get("type", "")
    if not metric_type:
        faults.required("type", "must specify a metric source type")
    if metric_type not in _METRIC_TYPES:
        faults.unsupported("type", metric_type, _METRIC_TYPES)
        return
    field = metric_type[0].lower() + metric_type[1:]
    if field not in metric:
        faults.required(field, "must populate information for the given metric source")
        return
    target, at = metric[field].get("target") or {}, faults.at(field, "target")
    if field in ("resource", "containerResource"):
        if not metric[field].get("name"):
            faults.required(f"{field}.name", "must specify a resource name")
        if "averageUtilization" not in target and "averageValue" not in target:
            reason = "must set either a target raw value or a target utilization"
            at.required("averageUtilization", reason)
        elif "averageUtilization" in target and "averageValue" in target:
            reason = "may not set both a target raw value and a target utilization"
            at.forbidden("averageValue", reason)
    elif not (metric[field].get("metric") or {}).get("name"):
        faults.required(f"{field}.metric.name", "must specify a metric name")
    if field == "containerResource" and not metric[field].get("container"):
        faults.required(f"{field}.container", "must specify a container")
    if field == "pods" and "averageValue" not in target:
        at.required("averageValue", "must specify a positive target averageValue")
    if not (target_type := target.get("type", "")):
        at.required("type", "must specify a metric target type")
    if target_type not in ("Utilization", "Value", "AverageValue"):
        at.invalid("type", target_type, "must be either Utilization, Value, or AverageValue")
    for name in ("averageUtilization", "averageValue", "value"):
        if name in target and exact(target[name]) <= 0:
            at.invalid(name, target[name], "must be greater than 0")


def _check_scaling_rules(faults: FieldErrors, rules: Json) -> None:
    if (window := rules.get("stabilizationWindowSeconds", 0)) < 0:
        faults.invalid(
            "stabilizationWindowSeconds", window, "must be greater than or equal to zero"
        )
    elif window > 3600:
        faults.invalid("stabilizationWindowSeconds", window, "must be less than or equal to 3600")
    faults.one_of("selectPolicy", rules.get("selectPolicy"), ("Disabled", "Max", "Min"))
    for at, policy in faults.each("policies", rules):
        at.one_of("type", policy.get("type", ""), ("Percent", "Pods"))
        for field in ("value", "periodSeconds"):
            if policy.get(field, 0) <= 0:
                at.invalid(field, policy.get(field, 0), "must be greater than zero")
        if (period := policy.get("periodSeconds", 0)) > 1800:
            at.invalid("periodSeconds", period, "must be less than or equal to 1800")
