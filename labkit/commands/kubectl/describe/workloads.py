"""Describers for Deployments, ReplicaSets, DaemonSets, Jobs and CronJobs."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from datetime import datetime

from labkit.base.kubeapi.duration import human_duration
from labkit.base.kubeapi.label_selector import format_label_selector
from labkit.base.types import Json
from labkit.commands.kubectl.describe.events import ApiGetter, show_events
from labkit.commands.kubectl.describe.pods import controller_name, show_template
from labkit.commands.kubectl.describe.writer import (
    PrefixWriter,
    format_bool,
    format_timestamp,
)

_HASH = "pod-template-hash"
_REPLICA_SETS_PATH = "/apis/apps/v1/namespaces/{}/replicasets"


def describe_deployment(ask: ApiGetter, value: Json) -> str:
    """Describe a Deployment, including its old and new ReplicaSets."""
    metadata, spec, status = value["metadata"], value["spec"], value.get("status") or {}
    text = PrefixWriter()
    text.fields(
        0,
        [
            ("Name", metadata["name"]),
            ("Namespace", metadata["namespace"]),
            ("CreationTimestamp", format_timestamp(metadata["creationTimestamp"])),
        ],
    )
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    text.field(0, "Selector", format_label_selector(spec.get("selector")))
    counts = (
        (spec.get("replicas", 0), "desired"),
        (status.get("updatedReplicas", 0), "updated"),
        (status.get("replicas", 0), "total"),
        (status.get("availableReplicas", 0), "available"),
        (status.get("unavailableReplicas", 0), "unavailable"),
    )
    text.field(0, "Replicas", " | ".join(f"{count} {state}" for count, state in counts))
    strategy = spec.get("strategy") or {}
    text.field(0, "StrategyType", strategy.get("type", ""))
    text.field(0, "MinReadySeconds", spec.get("minReadySeconds", 0))
    if rolling := strategy.get("rollingUpdate"):
        limits = f"{rolling['maxUnavailable']} max unavailable, {rolling['maxSurge']} max surge"
        text.field(0, "RollingUpdateStrategy", limits)
    show_template(text, spec["template"])
    if status.get("conditions"):
        text.line(0, "Conditions:")
        text.line(1, "Type\tStatus\tReason")
        text.line(1, "----\t------\t------")
        for item in status["conditions"]:
            text.line(1, f"{item['type']} \t{item['status']}\t{item.get('reason', '')}")
    _show_replica_sets(text, ask, value)
    show_events(text, ask, value)
    return str(text)


def _without_template_hash(template: Json) -> Json:
    metadata = dict(template.get("metadata") or {})
    labels = metadata.get("labels") or {}
    metadata["labels"] = {name: label for name, label in labels.items() if name != _HASH}
    return {**template, "metadata": metadata}


def _show_replica_sets(text: PrefixWriter, ask: ApiGetter, value: Json) -> None:
    metadata = value["metadata"]
    selected = ask(
        _REPLICA_SETS_PATH.format(metadata["namespace"]),
        labelSelector=format_label_selector(value["spec"].get("selector")),
    )
    replica_sets = [
        item
        for item in selected.get("items") or ()
        if controller_name(item) == f"Deployment/{metadata['name']}"
    ]
    replica_sets.sort(
        key=lambda item: (item["metadata"]["creationTimestamp"], item["metadata"]["name"])
    )
    template = _without_template_hash(value["spec"]["template"])
    new = [
        item
        for item in replica_sets
        if _without_template_hash(item["spec"]["template"]) == template
    ][:1]
    old = [item for item in replica_sets if item not in new]

    def listed(sets: Sequence[Json]) -> str:
        summaries = (
            f"{item['metadata']['name']} ({(item.get('status') or {}).get('replicas', 0)}"
            f"/{item['spec'].get('replicas', 0)} replicas created)"
            for item in sets
        )
        return ", ".join(summaries) or "<none>"

    text.field(0, "OldReplicaSets", listed(old))
    text.field(0, "NewReplicaSet", listed(new))


def _phases(ask: ApiGetter, value: Json) -> str:
    """Return the number of a workload's pods in each phase, as one line."""
    metadata = value["metadata"]
    pods = ask(
        f"/api/v1/namespaces/{metadata['namespace']}/pods",
        labelSelector=format_label_selector(value["spec"].get("selector")),
    )
    counts = Counter(
        (pod.get("status") or {}).get("phase", "Pending")
        for pod in pods.get("items") or ()
        if any(
            item["uid"] == metadata["uid"] for item in pod["metadata"].get("ownerReferences") or ()
        )
    )
    return (
        f"{counts['Running']} Running / {counts['Pending']} Waiting / "
        f"{counts['Succeeded']} Succeeded / {counts['Failed']} Failed"
    )


def describe_replicaset(ask: ApiGetter, value: Json) -> str:
    """Describe a ReplicaSet, including its pod counts by phase."""
    metadata, spec, status = value["metadata"], value["spec"], value.get("status") or {}
    text = PrefixWriter()
    text.fields(
        0,
        [
            ("Name", metadata["name"]),
            ("Namespace", metadata["namespace"]),
            ("Selector", format_label_selector(spec.get("selector"))),
        ],
    )
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    if owner := controller_name(value):
        text.field(0, "Controlled By", owner)
    replicas = f"{status.get('replicas', 0)} current / {spec.get('replicas', 0)} desired"
    text.field(0, "Replicas", replicas)
    text.field(0, "Pods Status", _phases(ask, value))
    show_template(text, spec["template"])
    show_events(text, ask, value)
    return str(text)


def describe_daemonset(ask: ApiGetter, value: Json) -> str:
    """Describe a DaemonSet, including the number of nodes that run its pod."""
    metadata, spec, status = value["metadata"], value["spec"], value.get("status") or {}
    text = PrefixWriter()
    text.field(0, "Name", metadata["name"])
    text.field(0, "Selector", format_label_selector(spec.get("selector")))
    nodes = spec["template"]["spec"].get("nodeSelector")
    text.field(0, "Node-Selector", format_label_selector({"matchLabels": nodes}) or "<none>")
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    for title, field in (
        ("Desired Number of Nodes Scheduled", "desiredNumberScheduled"),
        ("Current Number of Nodes Scheduled", "currentNumberScheduled"),
        ("Number of Nodes Scheduled with Up-to-date Pods", "updatedNumberScheduled"),
        ("Number of Nodes Scheduled with Available Pods", "numberAvailable"),
        ("Number of Nodes Misscheduled", "numberMisscheduled"),
    ):
        text.line(0, f"{title}: {status.get(field, 0)}")
    text.field(0, "Pods Status", _phases(ask, value))
    show_template(text, spec["template"])
    show_events(text, ask, value)
    return str(text)


def describe_job(ask: ApiGetter, value: Json) -> str:
    """Describe a Job, including its progress."""
    metadata, spec, status = value["metadata"], value["spec"], value.get("status") or {}
    text = PrefixWriter()
    text.field(0, "Name", metadata["name"])
    text.field(0, "Namespace", metadata["namespace"])
    text.field(0, "Selector", format_label_selector(spec.get("selector")))
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    if owner := controller_name(value):
        text.field(0, "Controlled By", owner)
    if spec.get("parallelism") is not None:
        text.field(0, "Parallelism", spec["parallelism"])
    text.field(0, "Completions", spec.get("completions") or "<unset>")
    if spec.get("completionMode"):
        text.field(0, "Completion Mode", spec["completionMode"])
    if spec.get("suspend") is not None:
        text.field(0, "Suspend", format_bool(spec["suspend"]))
    if spec.get("backoffLimit") is not None:
        text.field(0, "Backoff Limit", spec["backoffLimit"])
    if spec.get("ttlSecondsAfterFinished") is not None:
        text.field(0, "TTL Seconds After Finished", spec["ttlSecondsAfterFinished"])
    started_at, completed_at = status.get("startTime"), status.get("completionTime")
    if started_at:
        text.field(0, "Start Time", format_timestamp(started_at))
    if completed_at:
        text.field(0, "Completed At", format_timestamp(completed_at))
    if started_at and completed_at:
        duration = datetime.fromisoformat(completed_at) - datetime.fromisoformat(started_at)
        text.field(0, "Duration", human_duration(duration.total_seconds()))
    if spec.get("activeDeadlineSeconds") is not None:
        text.field(0, "Active Deadline Seconds", f"{spec['activeDeadlineSeconds']}s")
    text.field(
        0,
        "Pods Statuses",
        f"{status.get('active', 0)} Active ({status.get('ready', 0)} Ready) / "
        f"{status.get('succeeded', 0)} Succeeded / {status.get('failed', 0)} Failed",
    )
    if spec.get("completionMode") == "Indexed":
        text.field(0, "Completed Indexes", status.get("completedIndexes") or "<none>")
    show_template(text, spec["template"])
    show_events(text, ask, value)
    return str(text)


def describe_cronjob(ask: ApiGetter, value: Json) -> str:
    """Describe a CronJob, including its schedule and active Jobs."""
    metadata, spec, status = value["metadata"], value["spec"], value.get("status") or {}
    job = spec["jobTemplate"]["spec"]
    text = PrefixWriter()
    text.field(0, "Name", metadata["name"])
    text.field(0, "Namespace", metadata["namespace"])
    text.labels(0, "Labels", metadata.get("labels"))
    text.annotations(metadata.get("annotations"))
    text.field(0, "Schedule", spec["schedule"])
    text.field(0, "Concurrency Policy", spec.get("concurrencyPolicy", ""))
    text.field(0, "Suspend", "True" if spec.get("suspend") else "False")
    for title, field in (
        ("Successful Job History Limit", "successfulJobsHistoryLimit"),
        ("Failed Job History Limit", "failedJobsHistoryLimit"),
    ):
        text.field(0, title, spec.get(field, "<unset>"))
    limit = spec.get("startingDeadlineSeconds")
    text.field(0, "Starting Deadline Seconds", "<unset>" if limit is None else f"{limit}s")
    text.field(0, "Selector", format_label_selector(job.get("selector")) or "<unset>")
    text.field(0, "Parallelism", job.get("parallelism", "<unset>"))
    text.field(0, "Completions", job.get("completions", "<unset>"))
    if job.get("activeDeadlineSeconds") is not None:
        text.field(0, "Active Deadline Seconds", f"{job['activeDeadlineSeconds']}s")
    show_template(text, job["template"])
    text.field(0, "Last Schedule Time", format_timestamp(status.get("lastScheduleTime")))
    names = ", ".join(item["name"] for item in status.get("active") or ())
    text.field(0, "Active Jobs", names or "<none>")
    show_events(text, ask, value)
    return str(text)
