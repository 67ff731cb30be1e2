"""The Job controller, as in kubernetes.io/docs/concepts/workloads/controllers/job.

Reasons and messages are those of pkg/controller/job.
"""

import pytest

from labkit.base.kubeapi.pods import is_active
from labkit.base.kubeapi.timestamps import stamp
from labkit.cluster.kube.controllers.job import JobController
from tests.unit.cluster.kube.controllers.kit import START, Store, name_of, pod_spec

JOB = "jobs.batch/default/pi"
TRACKING, INDEX = "batch.kubernetes.io/job-tracking", "batch.kubernetes.io/job-completion-index"
INDEXED = "completionMode: Indexed, completions: 3, parallelism: 3"


def start(fields="", pod="restartPolicy: Never", metadata=""):
    store = Store(JobController())
    template = f"template: {{metadata: {{labels: {{app: a}}, {metadata}}}, {pod_spec(pod)}}}"
    selector = "manualSelector: true, selector: {matchLabels: {app: a}}"
    store.create(JOB, f"spec: {{{selector}, {template}, {fields}}}")
    return store


def active(store, index=None):
    prefix = "pi-" if index is None else f"pi-{index}-"
    return [
        key for key in store.pods() if is_active(store[key]) and name_of(key).startswith(prefix)
    ]


def policy(*rules):
    return f"podFailurePolicy: {{rules: [{', '.join(f'{{{rule}}}' for rule in rules)}]}}"


def test_a_job_runs_parallel_pods_until_it_has_its_completions():
    store = start("completions: 3, parallelism: 2")
    store.run(active(store)[0])
    assert store.status(JOB, "active", "ready") == (2, 1)
    for succeeded, remaining in ((1, 2), (2, 1), (3, 0)):
        assert store.condition(JOB, "Complete") is None
        store.advance(5)
        store.finish(active(store)[0])
        assert store.status(JOB, "succeeded", "active") == (succeeded, remaining)
    assert store.condition(JOB, "Complete") == ("True", "CompletionsReached")
    assert store.status(JOB, "startTime", "completionTime") == (stamp(START), stamp(START + 15))
    assert store.messages("Completed") == ["Job completed"]
    assert [store[pod]["metadata"].get("finalizers") for pod in store.pods()] == [None] * 3


def test_a_work_queue_starts_no_pod_after_the_first_success_and_waits_for_the_rest():
    store = start("parallelism: 2")
    first, second = active(store)
    store.finish(first)
    assert (active(store), store.condition(JOB, "Complete")) == ([second], None)
    store.finish(second, 1)
    assert store.condition(JOB, "Complete") == ("True", "CompletionsReached")


def test_lowering_parallelism_deletes_unready_pods_first_and_counts_no_failure():
    store = start("completions: 5, parallelism: 2")
    unready, ready = active(store)
    store.run(ready)
    store.patch(JOB, "spec: {parallelism: 1}")
    assert (store.list("pods"), store.status(JOB, "failed")) == ([ready], (0,))
    assert store.messages("SuccessfulDelete") == [f"Deleted pod: {name_of(unready)}"]


def test_the_delay_after_a_failure_doubles_until_a_pod_succeeds():
    store = start("completions: 2")
    for code, delay in ((1, 10), (1, 20), (1, 40), (0, 0), (1, 10)):
        store.advance(100)
        store.finish(*active(store), code)
        if delay:
            store.advance(delay - 1)
            assert active(store) == []
            store.advance(1)
        assert len(active(store)) == 1


def test_a_job_fails_when_its_failures_exceed_the_backoff_limit():
    store = start("backoffLimit: 1")
    store.finish(*active(store), 1)
    store.advance(10)
    store.finish(*active(store), 1)
    store.advance(100)
    message = "Job has reached the specified backoff limit"
    assert store.condition(JOB, "Failed", "reason", "message") == ("BackoffLimitExceeded", message)
    assert store.messages("BackoffLimitExceeded") == [message]
    assert store.status(JOB, "failed", "active", "completionTime") == (2, 0, 0)


@pytest.mark.parametrize("field", ["containerStatuses", "initContainerStatuses"])
@pytest.mark.parametrize(("limit", "fatal"), [(2, 2), (0, 1)])
def test_with_on_failure_a_job_fails_when_restarts_reach_the_limit(field, limit, fatal):
    store = start(f"backoffLimit: {limit}", "restartPolicy: OnFailure")
    [pod] = active(store)
    for count, expected in ((fatal - 1, None), (fatal, ("True", "BackoffLimitExceeded"))):
        store.patch(pod, f"status: {{{field}: [{{name: c, restartCount: {count}}}]}}")
        assert store.condition(JOB, "Failed") == expected


def test_the_deadline_stops_the_pods_and_the_job_fails_once_they_have_ended():
    store = start("activeDeadlineSeconds: 60")
    [pod] = active(store)
    store.run(pod)
    store.advance(59)
    assert active(store) == [pod]
    store.advance(1)
    assert store.condition(JOB, "FailureTarget") == ("True", "DeadlineExceeded")
    assert (store.condition(JOB, "Failed"), store.status(JOB, "terminating")) == (None, (1,))
    store.finish(pod, 137)
    message = "Job was active longer than specified deadline"
    assert store.condition(JOB, "Failed", "reason", "message") == ("DeadlineExceeded", message)
    assert store.status(JOB, "failed", "terminating") == (1, 0)


@pytest.mark.parametrize("replacement", ["TerminatingOrFailed", "Failed"])
def test_the_deadline_ends_a_job_whose_pod_never_started(replacement):
    store = start(f"activeDeadlineSeconds: 60, podReplacementPolicy: {replacement}")
    store.patch(*active(store), "spec: {nodeName: n}")
    store.advance(60)
    store.stop_terminating()
    assert store.condition(JOB, "Failed") == ("True", "DeadlineExceeded")
    assert store.list("pods") == []


@pytest.mark.parametrize(("replacement", "count"), [("TerminatingOrFailed", 1), ("Failed", 0)])
def test_a_terminating_pod_counts_as_failed_unless_only_failed_pods_are_replaced(
    replacement, count
):
    store = start(f"podReplacementPolicy: {replacement}")
    store.run_pending()
    store.delete(*active(store))
    store.advance(10)
    assert store.status(JOB, "terminating", "failed", "active") == (1, count, count)


def test_a_job_that_is_created_suspended_has_not_started():
    store = start("suspend: true")
    assert store.condition(JOB, "Suspended") == ("True", "JobSuspended")
    assert (store.pods(), store.status(JOB, "startTime")) == ([], (0,))
    assert store.messages("Suspended") == ["Job suspended"]


def test_resuming_a_job_restarts_its_deadline():
    store = start("activeDeadlineSeconds: 60")
    store.patch(JOB, "spec: {suspend: true}")
    assert store.pods() == []
    store.advance(100)
    store.patch(JOB, "spec: {suspend: false}")
    store.advance(59)
    assert store.condition(JOB, "Suspended") == ("False", "JobResumed")
    assert store.status(JOB, "active", "failed", "startTime") == (1, 0, stamp(START + 100))
    assert store.messages("Resumed") == ["Job resumed"]


@pytest.mark.parametrize("code", [0, 1])
def test_the_ttl_counts_from_the_end_of_the_job(code):
    store = start("ttlSecondsAfterFinished: 30, backoffLimit: 0")
    store.advance(100)
    store.finish(*active(store), code)
    store.advance(29)
    assert JOB in store
    store.advance(1)
    assert JOB not in store


@pytest.mark.parametrize("propagation", ["Background", "Foreground"])
def test_deleting_a_job_removes_only_its_own_finalizer_from_its_pods(propagation):
    store = start(metadata="finalizers: [a.test/b]")
    [pod] = store.pods()
    assert store[pod]["metadata"]["finalizers"] == ["a.test/b", TRACKING]
    store.delete(JOB, propagation)
    assert store[pod]["metadata"]["finalizers"] == ["a.test/b"]


def test_a_released_pod_keeps_its_other_finalizers():
    store = start(metadata="finalizers: [a.test/b]")
    [pod] = store.pods()
    store.patch(pod, "metadata: {labels: {app: debug}}")
    assert store[pod]["metadata"]["finalizers"] == ["a.test/b"]


def test_an_indexed_pod_learns_its_index_in_four_ways():
    init = "initContainers: [{name: init, image: v1, env: [{name: A, value: b}]}]"
    store = start(INDEXED, f"restartPolicy: Never, {init}")
    [key] = active(store, 2)
    metadata, spec = store[key]["metadata"], store[key]["spec"]
    assert metadata["labels"][INDEX] == metadata["annotations"][INDEX] == "2"
    assert spec["hostname"] == "pi-2"
    field = {"apiVersion": "v1", "fieldPath": f"metadata.labels['{INDEX}']"}
    variable = {"name": "JOB_COMPLETION_INDEX", "valueFrom": {"fieldRef": field}}
    assert spec["containers"][0]["env"] == [variable]
    assert spec["initContainers"][0]["env"] == [{"name": "A", "value": "b"}, variable]


def test_a_completed_index_does_not_run_again_when_its_pod_is_deleted():
    store = start("completionMode: Indexed, completions: 3")
    [first] = active(store, 0)
    store.finish(first)
    store.delete(first)
    store.finish(*active(store, 1))
    assert store.status(JOB, "completedIndexes") == ("0,1",)
    assert active(store) == active(store, 2) != []


def test_a_failure_delays_only_its_own_index():
    store = start("completionMode: Indexed, completions: 2, backoffLimitPerIndex: 1")
    store.finish(*active(store, 0), 1)
    assert active(store) == active(store, 1) != []
    store.finish(*active(store, 1))
    store.advance(9)
    assert active(store) == []
    store.advance(1)
    [retry] = active(store, 0)
    assert (
        store[retry]["metadata"]["annotations"]["batch.kubernetes.io/job-index-failure-count"]
        == "1"
    )


def test_a_job_ends_when_more_indexes_fail_than_it_allows():
    rule = "action: FailIndex, onExitCodes: {operator: In, values: [42]}"
    store = start(f"{INDEXED}, backoffLimitPerIndex: 5, maxFailedIndexes: 1, {policy(rule)}")
    [first] = active(store, 0)
    store.finish(first, 42)
    store.delete(first)
    store.advance(100)
    assert store.status(JOB, "failedIndexes", "active") == ("0", 2)
    store.finish(*active(store, 1), 42)
    assert store.condition(JOB, "Failed") == ("True", "MaxFailedIndexesExceeded")


@pytest.mark.parametrize(
    ("requirement", "matches"),
    [
        ("operator: In, values: [3]", True),
        ("operator: In, values: [4]", False),
        ("operator: NotIn, values: [3]", False),
        ("operator: NotIn, values: [4], containerName: c", True),
        ("operator: In, values: [3], containerName: other", False),
    ],
)
def test_a_failure_rule_matches_exit_codes(requirement, matches):
    store = start(policy(f"action: FailJob, onExitCodes: {{{requirement}}}"))
    [pod] = active(store)
    store.finish(pod, 3)
    message = (
        f"Container c for pod default/{name_of(pod)} failed with exit code 3 "
        "matching FailJob rule at index 0"
    )
    assert store.condition(JOB, "Failed", "message") == ((message,) if matches else None)


def test_the_first_rule_that_matches_a_pod_condition_decides():
    store = start(
        policy(
            "action: Ignore, onPodConditions: [{type: ConfigIssue, status: 'True'}]",
            "action: FailJob, onPodConditions: [{type: ConfigIssue, status: 'False'}]",
        )
    )
    [pod] = active(store)
    store.patch(pod, "status: {phase: Failed, conditions: [{type: ConfigIssue, status: 'False'}]}")
    assert store.condition(JOB, "Failed", "message") == (
        f"Pod default/{name_of(pod)} has condition ConfigIssue matching FailJob rule at index 1",
    )


@pytest.mark.parametrize(
    ("rule", "indexes"),
    [
        ("succeededCount: 2", [2, 0]),
        ("succeededIndexes: '1-2'", [2, 1]),
        ("succeededIndexes: '1-2', succeededCount: 1", [0, 2]),
    ],
)
def test_a_success_rule_is_met_by_the_last_of_these_indexes(rule, indexes):
    store = start(f"{INDEXED}, successPolicy: {{rules: [{{{rule}}}]}}")
    for index in indexes:
        assert store.condition(JOB, "SuccessCriteriaMet") is None
        store.finish(*active(store, index))
    assert store.condition(JOB, "Complete", "reason", "message") == (
        "SuccessPolicy",
        "Matched rules at index 0",
    )
