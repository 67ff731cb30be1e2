"""The CronJob controller, which creates a Job from a template at each scheduled time."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, ClassVar

from labkit.base.kubeapi.conditions import condition, is_condition_true
from labkit.base.kubeapi.timestamps import seconds_of, stamp
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.controllers.owners import (
    affected_owners,
    controller_reference,
    delete_gracefully,
    owned_by,
    status_write,
)
from labkit.cluster.kube.cron import parse, zone

_RESOURCE = "cronjobs.batch"
_MISSED_MAX = 100
_FORBIDDEN = "Not starting job because prior execution is running and concurrency policy is Forbid"
_SCHEDULED = "batch.kubernetes.io/cronjob-scheduled-timestamp"


class CronJobController:
    """The controller that reconciles each CronJob."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "jobs.batch": {"controller": owned_by}
    }

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith(f"{_RESOURCE}/"):
            return (update.key,)
        if update.key.startswith("jobs.batch/"):
            return affected_owners(view, update, _RESOURCE)
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        cron_job = view.get(key)
        if cron_job is None or cron_job.value["metadata"].get("deletionTimestamp"):
            return Outcome()
        spec, status = cron_job.value["spec"], cron_job.value.get("status") or {}
        jobs = view.by("jobs.batch", "controller", cron_job.value["metadata"].get("uid", ""))
        active = [job for job in jobs if not _is_finished(job.value)]
        finished = [job for job in jobs if _is_finished(job.value)]
        writes = _delete_jobs(key, _surplus_history(spec, finished), now)
        events = _completion_events(cron_job, finished)
        try:
            schedule = parse(spec["schedule"])
            timezone = zone(spec.get("timeZone"))
        except ValueError as error:
            message = f"unparseable schedule: {spec['schedule']!r} : {error}"
            return Outcome(writes, None, [Event(key, "UnparseableSchedule", message, True)])
        last = seconds_of(
            status.get("lastScheduleTime"),
            seconds_of(cron_job.value["metadata"]["creationTimestamp"]),
        )
        due, missed = None, 0
        while (
            at := schedule.after(last if due is None else due, timezone)
        ) is not None and at <= now:
            due, missed = at, missed + 1
            if missed > _MISSED_MAX:  # after a long pause, only the latest time gets a Job
                due = _most_recent_schedule_time(schedule, timezone, now)
                break
        requeue_at = schedule.after(now, timezone)
        new_status: dict[str, Any] = {}
        if due is not None and not spec.get("suspend") and _is_within_deadline(spec, due, now):
            policy = spec.get("concurrencyPolicy") or "Allow"
            if policy == "Forbid" and active:
                events.append(Event(key, "JobAlreadyActive", _FORBIDDEN))
                requeue_at = None  # reconciled again when that Job finishes
            else:
                if policy == "Replace":
                    writes += _delete_jobs(key, active, now)
                    active = []
                new_job = _job_from_template(cron_job, due)
                name = new_job["metadata"]["name"]
                job_key = f"jobs.batch/{cron_job.value['metadata']['namespace']}/{name}"
                if view.get(job_key) is None:
                    writes.append(Write(job_key, new_job, NEW))
                    events.append(Event(key, "SuccessfulCreate", f"Created job {name}"))
                new_status["lastScheduleTime"] = stamp(due)
        succeeded = [
            seconds_of(job.value["status"].get("completionTime"))
            for job in jobs
            if is_condition_true(job.value.get("status"), "Complete")
        ]
        if succeeded:
            new_status["lastSuccessfulTime"] = stamp(max(succeeded))
        new_status["active"] = [_job_reference(job) for job in active] or None
        writes += status_write(cron_job, new_status)
        return Outcome(writes, requeue_at, events)


def _most_recent_schedule_time(schedule: Any, timezone: Any, now: float) -> float | None:
    """Return the most recent scheduled time, searching ever longer spans before `now`."""
    for span in (60.0, 3600.0, 86400.0, 86400.0 * 31, 86400.0 * 366):
        due = None
        at = schedule.after(now - span, timezone)
        while at is not None and at <= now:
            due, at = at, schedule.after(at, timezone)
        if due is not None:
            return float(due)
    return None


def _is_within_deadline(spec: Json, due: float, now: float) -> bool:
    limit = spec.get("startingDeadlineSeconds")
    return limit is None or now - due <= float(limit)


def _is_finished(job: Json) -> bool:
    return is_condition_true(job.get("status"), "Complete") or is_condition_true(
        job.get("status"), "Failed"
    )


def _job_reference(job: Object) -> Json:
    metadata = job.value["metadata"]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "name": metadata["name"],
        "namespace": metadata["namespace"],
        "uid": metadata["uid"],
    }


def _job_from_template(owner: Object, due: float) -> dict[str, Any]:
    """Build the Job for a scheduled time. The name includes the minute, so a retry adds no Job."""
    metadata, template = owner.value["metadata"], owner.value["spec"]["jobTemplate"]
    template_metadata = template.get("metadata") or {}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": f"{metadata['name']}-{int(due) // 60}",
            "namespace": metadata["namespace"],
            "labels": template_metadata.get("labels") or {},
            "annotations": {**(template_metadata.get("annotations") or {}), _SCHEDULED: stamp(due)},
            "ownerReferences": [controller_reference(owner.value)],
        },
        "spec": template["spec"],
    }


def _completion_events(cron_job: Object, finished: Sequence[Object]) -> list[Event]:
    """Return an event for each finished Job that the status still lists as active."""
    listed = {ref.get("uid") for ref in (cron_job.value.get("status") or {}).get("active") or ()}
    events = []
    for job in finished:
        metadata = job.value["metadata"]
        if metadata["uid"] in listed:
            result = "Complete" if is_condition_true(job.value["status"], "Complete") else "Failed"
            message = f"Saw completed job: {metadata['name']}, condition: {result}"
            events.append(Event(cron_job.key, "SawCompletedJob", message))
    return events


def _delete_jobs(key: str, jobs: Sequence[Object], now: float) -> list[Write]:
    writes = []
    for job in jobs:
        event = Event(key, "SuccessfulDelete", f"Deleted job {job.value['metadata']['name']}")
        writes += [write._replace(event=event) for write in delete_gracefully(job, now)]
    return writes


def _surplus_history(spec: Json, finished: Sequence[Object]) -> list[Object]:
    surplus: list[Object] = []
    for type_, field, default in (
        ("Complete", "successfulJobsHistoryLimit", 3),
        ("Failed", "failedJobsHistoryLimit", 1),
    ):
        limit = spec.get(field)
        jobs = [job for job in finished if is_condition_true(job.value.get("status"), type_)]
        jobs.sort(key=lambda job, type_=type_: _transition_time(job.value, type_))  # type: ignore[misc]
        surplus += jobs[: max(0, len(jobs) - (default if limit is None else int(limit)))]
    return surplus


def _transition_time(job: Json, type_: str) -> str:
    job_condition = condition(job.get("status"), type_) or {}
    return str(job_condition.get("lastTransitionTime") or "")
