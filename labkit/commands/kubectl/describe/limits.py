"""Describers for namespaces, quotas, limit ranges, disruption budgets, HPAs and priorities."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.writer import (
    PrefixWriter,
    describe_metadata,
    format_bool,
    format_timestamp,
)


def _header(value: Json) -> PrefixWriter:
    text = PrefixWriter()
    text.field(0, "Name", value["metadata"]["name"])
    text.field(0, "Namespace", value["metadata"]["namespace"])
    return text


def describe_quota(ask: ApiGetter, value: Json) -> str:  # noqa: ARG001
    """Describe a ResourceQuota, with the usage and hard limit of each resource."""
    text, status = _header(value), value.get("status") or {}
    scopes = value["spec"].get("scopes") or ()
    if scopes:
        text.field(0, "Scopes", ", ".join(sorted(scopes)))
    text.line(0, "Resource\tUsed\tHard")
    text.line(0, "--------\t----\t----")
    for name, hard in sorted((status.get("hard") or {}).items()):
        text.line(0, f"{name}\t{(status.get('used') or {}).get(name, '0')}\t{hard}")
    return str(text)


def describe_limits(ask: ApiGetter, value: Json) -> str:  # noqa: ARG001
    """Describe a LimitRange, with one line per resource."""
    text = _header(value)
    text.line(
        0, "Type\tResource\tMin\tMax\tDefault Request\tDefault Limit\tMax Limit/Request Ratio"
    )
    text.line(
        0, "----\t--------\t---\t---\t---------------\t-------------\t-----------------------"
    )
    fields = ("min", "max", "defaultRequest", "default", "maxLimitRequestRatio")
    for item in value["spec"].get("limits") or ():
        for name in sorted({name for field in fields for name in item.get(field) or {}}):
            row = (str((item.get(field) or {}).get(name, "-")) for field in fields)
            text.line(0, "\t".join((item["type"], name, *row)))
    return str(text)


def describe_budget(ask: ApiGetter, value: Json) -> str:
    """Describe a PodDisruptionBudget, including the disruptions it currently allows."""
    text, spec, status = _header(value), value["spec"], value.get("status") or {}
    if spec.get("minAvailable") is not None:
        text.field(0, "Min available", spec["minAvailable"])
    elif spec.get("maxUnavailable") is not None:
        text.field(0, "Max unavailable", spec["maxUnavailable"])
    labels = (spec.get("selector") or {}).get("matchLabels") or {}
    text.field(0, "Selector", ",".join(f"{k}={labels[k]}" for k in sorted(labels)) or "<unset>")
    text.line(0, "Status:")
    for title, field in (
        ("Allowed disruptions", "disruptionsAllowed"),
        ("Current", "currentHealthy"),
        ("Desired", "desiredHealthy"),
        ("Total", "expectedPods"),
    ):
        text.field(2, title, status.get(field, 0))
    show_events(text, ask, value)
    return str(text)


def describe_autoscaler(ask: ApiGetter, value: Json) -> str:
    """Describe a HorizontalPodAutoscaler: its metrics, replica counts and conditions."""
    metadata = value["metadata"]
    # autoscaling/v1 has no metrics field, so fetch v2 as kubectl does.
    path = f"/apis/autoscaling/v2/namespaces/{metadata['namespace']}/horizontalpodautoscalers"
    value = {**value, **ask(f"{path}/{metadata['name']}")}
    text, spec, status = describe_metadata(value), value["spec"], value.get("status") or {}
    text.field(0, "CreationTimestamp", format_timestamp(metadata["creationTimestamp"]))
    target = spec["scaleTargetRef"]
    text.field(0, "Reference", f"{target['kind']}/{target['name']}")
    text.field(0, "Metrics", "( current / target )")
    current_metrics = status.get("currentMetrics") or []
    for number, metric in enumerate(spec.get("metrics") or ()):
        text.line(
            1, _metric(metric, current_metrics[number] if number < len(current_metrics) else {})
        )
    min_replicas = spec.get("minReplicas")
    text.field(0, "Min replicas", "<unset>" if min_replicas is None else min_replicas)
    text.field(0, "Max replicas", spec["maxReplicas"])
    counts = f"{status.get('currentReplicas', 0)} current / {status.get('desiredReplicas', 0)}"
    text.field(0, f"{target['kind']} pods", f"{counts} desired")
    if status.get("conditions"):
        text.line(0, "Conditions:")
        text.line(1, "Type\tStatus\tReason\tMessage")
        text.line(1, "----\t------\t------\t-------")
        for condition in status["conditions"]:
            row = (
                condition["type"],
                condition["status"],
                condition.get("reason", ""),
                condition.get("message", ""),
            )
            text.line(1, "\t".join(row))
    show_events(text, ask, value)
    return str(text)


def _metric(metric: Json, observed: Json) -> str:
    kind = str(metric["type"])
    field = kind[:1].lower() + kind[1:]
    source, current_values = (
        metric.get(field) or {},
        (observed.get(field) or {}).get("current") or {},
    )
    target, name = source.get("target") or {}, source.get("name", "")
    if kind not in ("Resource", "ContainerResource"):
        name = (source.get("metric") or {}).get("name", "")
        return f'"{name}":\t<unknown> / {target.get("averageValue") or target.get("value")}'
    scope = "on pods" if kind == "Resource" else f'of container "{source.get("container")}" on pods'
    if target.get("averageValue") is not None:
        current = current_values.get("averageValue", "<unknown>")
        return f"resource {name} {scope}:\t{current} / {target['averageValue']}"
    current = "<unknown>"
    if current_values.get("averageUtilization") is not None:
        current = f"{current_values['averageUtilization']}% ({current_values.get('averageValue')})"
    utilization = target.get("averageUtilization")
    target_text = "<auto>" if utilization is None else f"{utilization}%"
    return f"resource {name} {scope}  (as a percentage of request):\t{current} / {target_text}"


def describe_namespace(ask: ApiGetter, value: Json) -> str:
    """Describe a Namespace, including its quotas and limit ranges."""
    text = describe_metadata(value)
    status = value.get("status") or {}
    text.field(0, "Status", status.get("phase", ""))
    if status.get("conditions"):
        text.line(0, "Conditions:")
        names = ("Type", "Status", "LastTransitionTime", "Reason", "Message")
        text.line(1, "\t".join(names))
        text.line(1, "\t".join("-" * len(name) for name in names))
        for condition in status["conditions"]:
            transition_time, reason = (
                format_timestamp(condition.get("lastTransitionTime")),
                condition.get("reason", ""),
            )
            line = (
                condition["type"],
                condition["status"],
                transition_time,
                reason,
                condition.get("message", ""),
            )
            text.line(1, "\t".join(line))
    namespace_path = f"/api/v1/namespaces/{value['metadata']['name']}"
    quotas = ask(f"{namespace_path}/resourcequotas").get("items") or ()
    if not quotas:
        text.line(0, "\nNo resource quota.")
    else:
        text.line(0, "\nResource Quotas")
        for quota in quotas:
            text.field(1, "Name", quota["metadata"]["name"])
            text.line(1, "Resource\tUsed\tHard")
            text.line(1, "--------\t---\t---")
            status = quota.get("status") or {}
            for name, hard in sorted((status.get("hard") or {}).items()):
                text.line(1, f"{name}\t{(status.get('used') or {}).get(name, '0')}\t{hard}")
    ranges = ask(f"{namespace_path}/limitranges").get("items") or ()
    if not ranges:
        text.line(0, "\nNo LimitRange resource.")
    else:
        text.line(0, "\nResource Limits")
        text.line(
            0, " Type\tResource\tMin\tMax\tDefault Request\tDefault Limit\tMax Limit/Request Ratio"
        )
        text.line(
            0, " ----\t--------\t---\t---\t---------------\t-------------\t-----------------------"
        )
        fields = ("min", "max", "defaultRequest", "default", "maxLimitRequestRatio")
        for item in (
            item for limit_range in ranges for item in limit_range["spec"].get("limits") or ()
        ):
            for name in sorted({name for field in fields for name in item.get(field) or {}}):
                row = (str((item.get(field) or {}).get(name, "-")) for field in fields)
                text.line(0, "\t".join((f" {item['type']}", name, *row)))
    return str(text)


def describe_priority(ask: ApiGetter, value: Json) -> str:
    """Describe a PriorityClass."""
    text = PrefixWriter()
    text.fields(
        0,
        [
            ("Name", value["metadata"]["name"]),
            ("Value", value["value"]),
            ("GlobalDefault", format_bool(value.get("globalDefault"))),
            ("PreemptionPolicy", value.get("preemptionPolicy", "")),
            ("Description", value.get("description", "")),
        ],
    )
    text.annotations(value["metadata"].get("annotations"))
    show_events(text, ask, value)
    return str(text)
