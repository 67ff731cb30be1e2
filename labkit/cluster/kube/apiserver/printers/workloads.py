"""Table rows for workloads: Deployments, ReplicaSets, DaemonSets, StatefulSets and Jobs."""

from __future__ import annotations

from typing import Any

from labkit.base.kubeapi.conditions import is_condition_true
from labkit.base.kubeapi.duration import human_duration
from labkit.base.kubeapi.metadata import controller_of
from labkit.base.kubeapi.timestamps import seconds_of
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.printers.cells import (
    NONE,
    UNKNOWN,
    UNSET,
    age,
    containers,
    labels,
    selector,
    shortened,
    since,
)


def _name_spec_status(obj: Json) -> tuple[str, Json, Json]:
    return obj["metadata"]["name"], obj.get("spec") or {}, obj.get("status") or {}


def deployment(it: Json) -> list[Any]:
    name, spec, status = _name_spec_status(it)
    return [
        name,
        f"{status.get('readyReplicas', 0)}/{spec.get('replicas', 0)}",
        status.get("updatedReplicas", 0),
        status.get("availableReplicas", 0),
        age(it),
        *containers(spec.get("template")),
        selector(spec.get("selector")),
    ]


def _replicas(obj: Json, selector_text: str) -> list[Any]:
    name, spec, status = _name_spec_status(obj)
    return [
        name,
        spec.get("replicas", 0),
        status.get("replicas", 0),
        status.get("readyReplicas", 0),
        age(obj),
        *containers(spec.get("template")),
        selector_text,
    ]


def replica_set(it: Json) -> list[Any]:
    return _replicas(it, selector((it.get("spec") or {}).get("selector")))


def replication_controller(it: Json) -> list[Any]:
    return _replicas(it, labels((it.get("spec") or {}).get("selector")))


def stateful_set(it: Json) -> list[Any]:
    name, spec, status = _name_spec_status(it)
    ready = f"{status.get('readyReplicas', 0)}/{spec.get('replicas', 0)}"
    return [name, ready, age(it), *containers(spec.get("template"))]


def daemon_set(it: Json) -> list[Any]:
    name, spec, status = _name_spec_status(it)
    template = spec.get("template") or {}
    return [
        name,
        status.get("desiredNumberScheduled", 0),
        status.get("currentNumberScheduled", 0),
        status.get("numberReady", 0),
        status.get("updatedNumberScheduled", 0),
        status.get("numberAvailable", 0),
        labels((template.get("spec") or {}).get("nodeSelector")),
        age(it),
        *containers(template),
        selector(spec.get("selector")),
    ]


_JOB_STATES = (
    ("Suspended", "Suspended"),
    ("FailureTarget", "FailureTarget"),
    ("SuccessCriteriaMet", "SuccessCriteriaMet"),
)


def _job_state(obj: Json, status: Json) -> str:
    if is_condition_true(status, "Complete"):
        return "Complete"
    if is_condition_true(status, "Failed"):
        return "Failed"
    if "deletionTimestamp" in obj["metadata"]:
        return "Terminating"
    return next(
        (state for kind, state in _JOB_STATES if is_condition_true(status, kind)), "Running"
    )


def job(it: Json) -> list[Any]:
    name, spec, status = _name_spec_status(it)
    succeeded, desired = status.get("succeeded", 0), spec.get("completions")
    parallelism = spec.get("parallelism") or 0
    if desired is not None:
        completions = f"{succeeded}/{desired}"
    else:
        completions = f"{succeeded}/1 of {parallelism}" if parallelism > 1 else f"{succeeded}/1"
    start_time, completion_time = status.get("startTime"), status.get("completionTime")
    duration: Any = ""
    if start_time:
        duration = (
            human_duration(seconds_of(completion_time) - seconds_of(start_time))
            if completion_time
            else since(start_time)
        )
    return [
        name,
        _job_state(it, status),
        completions,
        duration,
        age(it),
        *containers(spec.get("template")),
        selector(spec.get("selector")),
    ]


def cron_job(it: Json) -> list[Any]:
    name, spec, status = _name_spec_status(it)
    last = status.get("lastScheduleTime")
    job_spec = (spec.get("jobTemplate") or {}).get("spec") or {}
    return [
        name,
        spec.get("schedule", ""),
        spec.get("timeZone") or NONE,
        str(bool(spec.get("suspend"))),
        len(status.get("active") or ()),
        since(last) if last else NONE,
        age(it),
        *containers(job_spec.get("template")),
        selector(job_spec.get("selector")),
    ]


def pod_template(it: Json) -> list[Any]:
    template = it.get("template") or {}
    pod_labels = labels((template.get("metadata") or {}).get("labels"))
    return [it["metadata"]["name"], *containers(template), pod_labels]


def revision(it: Json) -> list[Any]:
    owner = controller_of(it)
    controller = NONE
    if owner is not None:
        group = str(owner.get("apiVersion", "")).rpartition("/")[0]
        kind = str(owner.get("kind", "")).lower()
        controller = (
            f"{kind}.{group}/{owner.get('name')}" if group else f"{kind}/{owner.get('name')}"
        )
    return [it["metadata"]["name"], controller, it.get("revision", 0), age(it)]


def disruption_budget(it: Json) -> list[Any]:
    name, spec, status = _name_spec_status(it)
    lowest, highest = spec.get("minAvailable"), spec.get("maxUnavailable")
    return [
        name,
        "N/A" if lowest is None else str(lowest),
        "N/A" if highest is None else str(highest),
        status.get("disruptionsAllowed", 0),
        age(it),
    ]


def autoscaler(it: Json) -> list[Any]:
    name, spec, status = _name_spec_status(it)
    target = spec.get("scaleTargetRef") or {}
    lowest = spec.get("minReplicas")
    return [
        name,
        f"{target.get('kind')}/{target.get('name')}",
        shortened(_metrics(spec, status), 2, NONE),
        UNSET if lowest is None else str(lowest),
        spec.get("maxReplicas", 0),
        status.get("currentReplicas", 0),
        age(it),
    ]


def _metrics(spec: Json, status: Json) -> list[str]:
    cells = []
    statuses = status.get("currentMetrics") or []
    for position, metric in enumerate(spec.get("metrics") or ()):
        kind = str(metric.get("type", ""))
        field = kind[:1].lower() + kind[1:]
        source = metric.get(field) or {}
        target = source.get("target") or {}
        current: Json = {}
        if position < len(statuses) and statuses[position]:
            current = (statuses[position].get(field) or {}).get("current") or {}
        is_resource = kind in ("Resource", "ContainerResource")
        if is_resource and "averageValue" not in target:
            utilization, target_utilization = (
                current.get("averageUtilization"),
                target.get("averageUtilization"),
            )
            text = UNKNOWN if utilization is None else f"{utilization}%"
            text += "/<auto>" if target_utilization is None else f"/{target_utilization}%"
        elif "averageValue" in target:
            text = f"{current.get('averageValue', UNKNOWN)}/{target['averageValue']}"
            text += " (avg)" if kind in ("Object", "External") else ""
        else:
            text = f"{current.get('value', UNKNOWN)}/{target.get('value')}"
        cells.append(f"{source.get('name')}: {text}" if is_resource else text)
    return cells
