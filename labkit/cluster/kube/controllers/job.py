"""The Job controller, which runs pods until enough of them have succeeded.

A finished pod is counted exactly once: it keeps a finalizer until its UID is in
`status.uncountedTerminatedPods`, and its UID stays there until the finalizer is removed.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, ClassVar

from labkit.base.kubeapi.conditions import (
    condition,
    conditions_of,
    is_condition_true,
    with_condition,
)
from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.kubeapi.pods import has_ended, is_active, is_ready, is_terminating, phase
from labkit.base.kubeapi.timestamps import seconds_of, stamp
from labkit.base.types import Json
from labkit.cluster.control import Object, Outcome, Update, View, Write, merged
from labkit.cluster.control.controller import NEW, Event
from labkit.cluster.control.view import IndexOf
from labkit.cluster.kube.apiserver.admission.replica_limit import max_replicas
from labkit.cluster.kube.controllers.job_policies import failure_action, success_message
from labkit.cluster.kube.controllers.owners import (
    affected_owners,
    child_names,
    claim_children,
    controller_key,
    delete_gracefully,
    orphan_in,
    owned_by,
)
from labkit.cluster.kube.controllers.replicaset import pod_from
from labkit.cluster.kube.index_set import IndexSet

JOB_TRACKING_FINALIZER = "batch.kubernetes.io/job-tracking"
_INDEX = "batch.kubernetes.io/job-completion-index"
_INDEX_FAILURES = "batch.kubernetes.io/job-index-failure-count"
"""The annotation with the number of counted failures of a pod's index before that pod."""
_RESOURCE = "jobs.batch"
_NO_JOB = f"{_RESOURCE}//"
"""The key under which tracked pods without a controller are reconciled."""
_BACKOFF_S, _BACKOFF_S_MAX = 10.0, 600.0


class JobController:
    """The controller that reconciles each Job."""

    indexes: ClassVar[Mapping[str, Mapping[str, IndexOf]]] = {
        "pods": {
            "controller": owned_by,
            "orphan": orphan_in,
            "job": lambda value: _tracked_for(value),
        }
    }

    def keys(self, view: View, update: Update) -> Iterable[str]:
        if update.key.startswith(f"{_RESOURCE}/"):
            return (update.key,)
        if update.key.startswith("pods/"):
            owners = affected_owners(view, update, _RESOURCE)
            is_orphan = update.now is not None and _NO_JOB in _tracked_for(update.now.value)
            return (*owners, _NO_JOB) if is_orphan else owners
        return ()

    def reconcile(self, view: View, key: str, now: float) -> Outcome:
        job = view.get(key)
        uid = str(job.value["metadata"].get("uid")) if job else ""
        # The pods of a deleted Job can go only after their tracking finalizer is removed.
        orphans = [pod for pod in view.by("pods", "job", key) if uid not in owned_by(pod.value)]
        if orphans or job is None:
            return Outcome([_remove_tracking_finalizer(pod) for pod in orphans])
        if claims := claim_children(view, job, "pods")[1]:
            return Outcome([_with_tracking(claim) for claim in claims])
        return _JobSync(view, job, now).outcome()


class _JobSync:
    """One reconciliation of a Job."""

    def __init__(self, view: View, job: Object, now: float) -> None:
        self.job = job
        self.now = now
        self.spec: Json = job.value["spec"]
        self.status: Json = job.value.get("status") or {}
        self.pods = view.by("pods", "controller", job.value["metadata"].get("uid", ""))
        self.max_pods = max_replicas(view.count("nodes"))
        self.writes: list[Write] = []
        self.events: list[Event] = []
        self.requeue_times: list[float] = []
        uncounted = self.status.get("uncountedTerminatedPods") or {}
        self.uncounted = {
            result: list(uncounted.get(result) or ()) for result in ("succeeded", "failed")
        }
        self.counts = {
            result: int(self.status.get(result) or 0) for result in ("succeeded", "failed")
        }
        self.failed_pods = [
            (pod.value, failure_action(self.spec, pod.value))
            for pod in self.pods
            if phase(pod.value) == "Failed"
        ]
        self.completed_indexes = IndexSet.parse(self.status.get("completedIndexes")).with_indexes(
            index
            for pod in self.pods
            if phase(pod.value) == "Succeeded" and (index := _index_of(pod.value)) is not None
        )
        self.index_failures: dict[int, int] = {}
        self.failed_indexes = IndexSet.parse(self.status.get("failedIndexes")).with_indexes(
            self._count_index_failures()
        )

    def _count_index_failures(self) -> Iterator[int]:
        """Fill `index_failures`, and yield the indexes that have failed for good."""
        limit = self.spec.get("backoffLimitPerIndex")
        for pod, (action, _) in self.failed_pods if limit is not None else ():
            index = _index_of(pod)
            if index is None or index in self.completed_indexes:
                continue
            count = (_number_in(pod, _INDEX_FAILURES) or 0) + (action != "Ignore")
            self.index_failures[index] = max(count, self.index_failures.get(index, 0))
            if action == "FailIndex" or count > self.spec["backoffLimitPerIndex"]:
                yield index

    @property
    def is_finished(self) -> bool:
        return is_condition_true(self.status, "Complete") or is_condition_true(
            self.status, "Failed"
        )

    def outcome(self) -> Outcome:
        if self.job.value["metadata"].get("deletionTimestamp") or self.is_finished:
            self._remove_tracking_finalizers()
            self._delete_after_ttl()
        else:
            self._count_finished_pods()
            self._manage_job()
        return Outcome(self.writes, min(self.requeue_times, default=None), self.events)

    # -- counting --------------------------------------------------

    def _count_finished_pods(self) -> None:
        """Advance each finished pod by one step: tracked, then uncounted, then counted."""
        tracked = {
            pod.value["metadata"]["uid"]: pod
            for pod in self.pods
            if JOB_TRACKING_FINALIZER in (pod.value["metadata"].get("finalizers") or ())
        }
        for result, uids in self.uncounted.items():
            still_tracked = [uid for uid in uids if uid in tracked]
            self.counts[result] += len(uids) - len(still_tracked)
            self.uncounted[result] = still_tracked
            self.writes += [_remove_tracking_finalizer(tracked.pop(uid)) for uid in still_tracked]
        for uid, pod in tracked.items():
            if phase(pod.value) == "Succeeded":
                self.uncounted["succeeded"].append(uid)
            elif self._has_failed(pod.value):
                if failure_action(self.spec, pod.value).action == "Ignore":
                    self.writes.append(_remove_tracking_finalizer(pod))
                else:
                    self.uncounted["failed"].append(uid)

    def _has_failed(self, pod: Json) -> bool:
        """Return whether a pod has failed or was deleted. If only failed pods are replaced, a
        deleted one counts once its grace period is over.
        """
        is_stopping = pod["metadata"].get("deletionGracePeriodSeconds")
        must_wait = is_stopping and self.spec.get("podReplacementPolicy") == "Failed"
        return phase(pod) == "Failed" or (is_terminating(pod) and not must_wait)

    def _total(self, result: str) -> int:
        return self.counts[result] + len(self.uncounted[result])

    def _remove_tracking_finalizers(self) -> None:
        """Remove the tracking finalizer from all pods, which will no longer be counted."""
        for pod in self.pods:
            if JOB_TRACKING_FINALIZER in (pod.value["metadata"].get("finalizers") or ()):
                self.writes.append(_remove_tracking_finalizer(pod))

    # -- managing pods ---------------------------------------------------------------------------

    def _manage_job(self) -> None:
        active = [pod for pod in self.pods if is_active(pod.value)]
        conditions: list[Json] = list(conditions_of(self.status))
        if is_condition_true(self.status, "Suspended") and not self.spec.get("suspend"):
            conditions = with_condition(
                conditions, "Suspended", "False", self.now,
                reason="JobResumed", message="Job resumed",
            )  # fmt: skip
            self.events.append(Event(self.job.key, "Resumed", "Job resumed"))
            # activeDeadlineSeconds counts from the resumption.
            self.status = {**self.status, "startTime": stamp(self.now)}
        start_time = seconds_of(self.status.get("startTime"), self.now)
        if verdict := self._verdict(active, start_time):
            interim, reason, message = verdict
            # The interim condition records the verdict. The counts must be final before the Job is
            # marked as finished.
            is_failed = interim == "FailureTarget"
            has_stopped = all(has_ended(pod.value) for pod in self.pods)
            is_counted = not any(self.uncounted.values()) and has_stopped
            final = "Failed" if is_failed else "Complete"
            for type_ in (interim, final) if is_counted else (interim,):
                conditions = with_condition(
                    conditions, type_, "True", self.now, reason=reason, message=message
                )
            if is_counted:
                event = (
                    (reason, message, True) if is_failed else ("Completed", "Job completed", False)
                )
                self.events.append(Event(self.job.key, *event))
            self._delete_pods(active, counts=is_failed)
            active = []
        elif self.spec.get("suspend"):
            if not is_condition_true(self.status, "Suspended"):
                conditions = with_condition(
                    conditions, "Suspended", "True", self.now,
                    reason="JobSuspended", message="Job suspended",
                )  # fmt: skip
                self.events.append(Event(self.job.key, "Suspended", "Job suspended"))
            self._delete_pods(active, counts=False)
            active = []
        else:
            active = self._scale_pods(active)
        self._write_status(active, conditions)

    def _verdict(self, active: Sequence[Object], start_time: float) -> tuple[str, str, str] | None:
        """Return the interim condition of a Job that is to finish, with its reason and message."""
        for type_ in ("FailureTarget", "SuccessCriteriaMet"):
            if is_condition_true(self.status, type_) and (earlier := condition(self.status, type_)):
                return type_, earlier.get("reason", ""), earlier.get("message", "")
        if failure := self._failure_reason(start_time):
            return "FailureTarget", *failure
        if message := success_message(self.spec, self.completed_indexes):
            return "SuccessCriteriaMet", "SuccessPolicy", message
        if self._is_complete(active):
            message = "Reached expected number of succeeded pods"
            return "SuccessCriteriaMet", "CompletionsReached", message
        return None

    def _failure_reason(self, start_time: float) -> tuple[str, str] | None:
        for _, (action, message) in self.failed_pods:
            if action == "FailJob":
                return "PodFailurePolicy", message
        if self._is_past_backoff_limit():
            return "BackoffLimitExceeded", "Job has reached the specified backoff limit"
        limit = self.spec.get("activeDeadlineSeconds")
        if limit is not None and not self.spec.get("suspend"):
            if self.now >= start_time + limit:
                return "DeadlineExceeded", "Job was active longer than specified deadline"
            self.requeue_times.append(start_time + limit)
        if failed := len(self.failed_indexes):
            if failed > self.spec.get("maxFailedIndexes", failed):
                message = "Job has exceeded the specified maximal number of failed indexes"
                return "MaxFailedIndexesExceeded", message
            if failed + len(self.completed_indexes) >= self.spec["completions"]:
                return "FailedIndexes", "Job has failed indexes"
        return None

    def _is_past_backoff_limit(self) -> bool:
        """Return whether failed pods exceed the limit or, with OnFailure, restarts reach it."""
        limit = self.spec.get("backoffLimit")
        limit = 6 if limit is None else int(limit)
        restarts = sum(
            int(status.get("restartCount") or 0)
            for pod in self.pods
            if is_active(pod.value)
            for field in ("initContainerStatuses", "containerStatuses")
            for status in (pod.value.get("status") or {}).get(field) or ()
        )
        restarts_count = self.spec["template"]["spec"].get("restartPolicy") == "OnFailure"
        return self._total("failed") > limit or (restarts_count and restarts >= max(limit, 1))

    def _is_complete(self, active: Sequence[Object]) -> bool:
        completions = self.spec.get("completions")
        if completions is None:  # a work queue: the first success means that it is empty
            return self._total("succeeded") > 0 and not active
        return self._total("succeeded") >= int(completions)

    def _scale_pods(self, active: list[Object]) -> list[Object]:
        parallel = int(self.spec.get("parallelism", 1))
        completions = self.spec.get("completions")
        if completions is None:
            desired_active = len(active) if self._total("succeeded") else parallel
        else:
            desired_active = min(parallel, int(completions) - self._total("succeeded"))
        by_deletion_order = sorted(active, key=lambda pod: (is_ready(pod.value), -pod.created))
        self._delete_pods(by_deletion_order[: max(0, len(active) - desired_active)], counts=False)
        missing = min(desired_active, self.max_pods) - len(active)
        if missing <= 0:
            return active[: max(desired_active, 0)]
        if "backoffLimitPerIndex" not in self.spec and self._is_backing_off(self.pods):
            return active
        occupying = active
        if self.spec.get("podReplacementPolicy") == "Failed":
            occupying = [pod for pod in self.pods if not has_ended(pod.value)]
            missing -= len(occupying) - len(active)
        indexes = self._free_indexes(occupying)
        names = child_names(self.job, self.pods, f"{self.job.value['metadata']['name']}-")
        for _ in range(missing):
            index = next(indexes, None)
            if index is None and self.spec.get("completionMode") == "Indexed":
                break
            self._create_pod(next(names), index)
        return active

    def _is_backing_off(self, pods: Sequence[Object]) -> bool:
        """Return whether the successor of these pods must wait, and requeue the Job if so. The
        back-off doubles with each consecutive failure.
        """
        ended = [pod.value for pod in pods if has_ended(pod.value)]
        ended.sort(key=_finished_at)
        streak = 0
        for pod in reversed(ended):
            if phase(pod) != "Failed":
                break
            streak += 1
        if not streak:
            return False
        until = _finished_at(ended[-1]) + min(
            _BACKOFF_S * 2.0 ** min(streak - 1, 6), _BACKOFF_S_MAX
        )
        if until > self.now:
            self.requeue_times.append(until)
        return until > self.now

    def _free_indexes(self, active: Sequence[Object]) -> Iterator[int]:
        if self.spec.get("completionMode") != "Indexed":
            return iter(())
        taken = {_index_of(pod.value) for pod in active}
        taken.update(
            index
            for index in self.index_failures
            if index not in self.failed_indexes
            and self._is_backing_off([pod for pod in self.pods if _index_of(pod.value) == index])
        )
        finished = IndexSet([*self.completed_indexes.intervals, *self.failed_indexes.intervals])
        return (index for index in finished.missing(self.spec["completions"]) if index not in taken)

    def _create_pod(self, name: str, index: int | None) -> None:
        metadata = self.job.value["metadata"]
        index_labels = {} if index is None else {_INDEX: str(index)}
        if index is not None:
            name = f"{metadata['name']}-{index}-{name.rpartition('-')[2]}"
        pod = pod_from(self.job.value, name, labels=index_labels, annotations=index_labels)
        pod["metadata"]["finalizers"] = [
            *(pod["metadata"].get("finalizers") or ()),
            JOB_TRACKING_FINALIZER,
        ]
        if index is not None:
            pod["spec"] = _with_completion_index(pod["spec"], f"{metadata['name']}-{index}")
            if "backoffLimitPerIndex" in self.spec:
                failures = self.index_failures.get(index, 0)
                pod["metadata"]["annotations"][_INDEX_FAILURES] = str(failures)
        event = Event(self.job.key, "SuccessfulCreate", f"Created pod: {name}")
        self.writes.append(Write(f"pods/{metadata['namespace']}/{name}", pod, NEW, event))

    def _delete_pods(self, pods: Sequence[Object], *, counts: bool = True) -> None:
        """Delete pods. Without `counts` they are no longer tracked, so they are not failures."""
        for pod in pods:
            untracked = pod._replace(value=_remove_tracking_finalizer(pod).value)
            writes = delete_gracefully(pod if counts else untracked, self.now)
            self.writes += writes
            if writes:
                message = f"Deleted pod: {pod.value['metadata']['name']}"
                self.events.append(Event(self.job.key, "SuccessfulDelete", message))

    # -- status --------------------------------------------------

    def _write_status(self, active: Sequence[Object], conditions: Sequence[Json]) -> None:
        status: dict[str, Any] = {
            "active": len(active) or None,
            "terminating": sum(
                is_terminating(pod.value) and not has_ended(pod.value) for pod in self.pods
            ),
            "ready": sum(is_ready(pod.value) for pod in active),
            "succeeded": self.counts["succeeded"] or None,
            "failed": self.counts["failed"] or None,
            "uncountedTerminatedPods": {
                result: uids or None for result, uids in self.uncounted.items()
            },
            "conditions": list(conditions) or None,
        }
        if not self.spec.get("suspend"):
            status["startTime"] = self.status.get("startTime") or stamp(self.now)
        if is_condition_true({"conditions": conditions}, "Complete") and not self.status.get(
            "completionTime"
        ):
            status["completionTime"] = stamp(self.now)
        if self.spec.get("completionMode") == "Indexed":
            status["completedIndexes"] = str(self.completed_indexes) or None
        if "backoffLimitPerIndex" in self.spec:
            status["failedIndexes"] = str(self.failed_indexes)
        value = merged(self.job.value, {"status": status})
        if value != self.job.value:
            # The counts build on the status that was read, so the write is conditional.
            self.writes.insert(0, Write(self.job.key, value, self.job.revision))

    def _delete_after_ttl(self) -> None:
        """Delete a finished Job once its ttlSecondsAfterFinished has passed."""
        limit = self.spec.get("ttlSecondsAfterFinished")
        if limit is None or not self.is_finished:
            return
        finish_times = [
            seconds_of(job_condition.get("lastTransitionTime"))
            for job_condition in self.status["conditions"]
            if job_condition["type"] in ("Complete", "Failed")
        ]
        expires_at = max(finish_times) + int(limit)
        if expires_at > self.now:
            self.requeue_times.append(expires_at)
        else:
            self.writes += delete_gracefully(self.job, self.now)


def _tracked_for(pod: Json) -> Iterable[str]:
    """Return the key of the Job that still has to count this pod, for the index."""
    is_tracked = JOB_TRACKING_FINALIZER in (pod["metadata"].get("finalizers") or ())
    return (controller_key(pod) or _NO_JOB,) if is_tracked else ()


def _with_tracking(claim: Write) -> Write:
    """Add the tracking finalizer to the adoption of a pod, or remove it from a release."""
    assert claim.value is not None
    finalizers = claim.value["metadata"].get("finalizers") or ()
    names = [name for name in finalizers if name != JOB_TRACKING_FINALIZER]
    names += [JOB_TRACKING_FINALIZER] if controller_key(claim.value) else []
    return claim._replace(value=merged(claim.value, {"metadata": {"finalizers": names or None}}))


def _remove_tracking_finalizer(pod: Object) -> Write:
    remaining = [
        name
        for name in pod.value["metadata"].get("finalizers") or ()
        if name != JOB_TRACKING_FINALIZER
    ]
    fields = {"metadata": {"finalizers": remaining or None}}
    return Write(pod.key, merged(pod.value, fields), pod.revision)


def _index_of(pod: Json) -> int | None:
    return _number_in(pod, _INDEX)


def _number_in(pod: Json, annotation: str) -> int | None:
    text = annotations_of(pod).get(annotation, "")
    return int(text) if text.isdecimal() else None


def _finished_at(pod: Json) -> float:
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    times = [
        seconds_of(((status.get("state") or {}).get("terminated") or {}).get("finishedAt"))
        for status in statuses
    ]
    return max(times, default=0.0) or seconds_of(pod["metadata"].get("creationTimestamp"))


def _with_completion_index(spec: Json, hostname: str) -> dict[str, Any]:
    """Add the hostname and JOB_COMPLETION_INDEX to the spec of an Indexed Job's pod."""
    field = {"fieldRef": {"apiVersion": "v1", "fieldPath": f"metadata.labels['{_INDEX}']"}}
    variable = {"name": "JOB_COMPLETION_INDEX", "valueFrom": field}
    indexed_spec = {**spec, "hostname": hostname}
    for kind in ("containers", "initContainers"):
        if spec.get(kind):
            indexed_spec[kind] = [
                {**container, "env": [*(container.get("env") or ()), variable]}
                for container in spec[kind]
            ]
    return indexed_spec
