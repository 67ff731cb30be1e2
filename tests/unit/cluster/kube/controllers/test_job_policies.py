"""Jobs with failure, success and replacement policies."""

from labkit.base.kubeapi.pods import is_active
from labkit.cluster.kube.index_set import IndexSet
from tests.unit.cluster.kube.control_plane import template

JOB = "jobs.batch/default/a"
INDEXED = "completionMode: Indexed, completions: 3, parallelism: 3"


async def start(plane, spec):
    pod = template("restartPolicy: Never, nodeName: n")
    await plane.create("nodes/n")
    assert await plane.create(JOB, f"spec: {{{spec}, {pod}}}") == []


def active(plane, prefix="a-"):
    keys = [key for key in plane.pods() if key.startswith(f"pods/default/{prefix}")]
    return [key for key in keys if is_active(plane.view.value(key))]


async def finish(plane, key, code):
    container = f"{{name: c, state: {{terminated: {{exitCode: {code}}}}}}}"
    status = f"phase: {'Failed' if code else 'Succeeded'}, containerStatuses: [{container}]"
    assert await plane.patch(key, f"status: {{{status}}}", "status") == []
    await plane.settle(20)


def status(plane):
    job_status = plane.view.value(JOB)["status"]
    return job_status | {item["type"]: item["reason"] for item in job_status.get("conditions", ())}


async def test_an_exit_code_is_ignored_or_fails_the_job(plane):
    rule = "{action: %s, onExitCodes: {operator: In, values: [%d]}}"
    rules = f"{rule % ('Ignore', 3)}, {rule % ('FailJob', 42)}"
    await start(plane, f"backoffLimit: 0, podFailurePolicy: {{rules: [{rules}]}}")
    await finish(plane, *active(plane), 3)
    assert "failed" not in status(plane)
    await finish(plane, *active(plane), 42)
    assert status(plane)["FailureTarget"] == status(plane)["Failed"] == "PodFailurePolicy"


async def test_an_evicted_pod_is_replaced_once_it_has_ended_and_does_not_count(plane):
    rule = "{action: Ignore, onPodConditions: [{type: DisruptionTarget}]}"
    await start(plane, f"backoffLimit: 0, podFailurePolicy: {{rules: [{rule}]}}")
    (pod,) = active(plane)
    assert await plane.create(pod, subresource="eviction") == []
    assert (active(plane), status(plane)["terminating"]) == ([], 1)
    await finish(plane, pod, 137)
    assert len(active(plane)) == 1
    assert "failed" not in status(plane)


async def test_each_index_has_its_own_retries(plane):
    await start(plane, f"{INDEXED}, backoffLimitPerIndex: 1")
    for index, code in ((0, 1), (1, 1), (0, 1), (1, 0)):
        await finish(plane, *active(plane, f"a-{index}-"), code)
    assert active(plane) == active(plane, "a-2-")
    await finish(plane, *active(plane), 0)
    expected = {"Failed": "FailedIndexes", "failedIndexes": "0", "completedIndexes": "1,2"}
    assert status(plane).items() >= expected.items()


async def test_the_success_of_the_leader_completes_the_job(plane):
    await start(plane, f"{INDEXED}, successPolicy: {{rules: [{{succeededIndexes: '0'}}]}}")
    await finish(plane, *active(plane, "a-2-"), 0)
    assert "Complete" not in status(plane)
    (last,) = active(plane, "a-1-")
    await finish(plane, *active(plane, "a-0-"), 0)
    assert (status(plane)["SuccessCriteriaMet"], active(plane)) == ("SuccessPolicy", [])
    assert "Complete" not in status(plane)
    await finish(plane, last, 143)
    assert (status(plane)["Complete"], status(plane)["terminating"]) == ("SuccessPolicy", 0)
    assert "failed" not in status(plane)


async def test_pods_ended_by_a_suspension_do_not_count_as_failed(plane):
    await start(plane, "backoffLimit: 0")
    (pod,) = active(plane)
    await plane.patch(JOB, "spec: {suspend: true}")
    await finish(plane, pod, 137)
    assert "failed" not in status(plane)


def test_index_sets_merge_without_expanding():
    indexes = IndexSet.parse("0,2-1999999999").with_indexes([1])
    assert (str(indexes), len(indexes), 7 in indexes) == ("0-1999999999", 2_000_000_000, True)
    assert list(IndexSet.parse("1,3-4").missing(6)) == [0, 2, 5]
    assert IndexSet.parse("1,3-4").count_common(IndexSet.parse("0-3")) == 2


async def test_negative_completions_of_an_indexed_job_are_a_field_error(plane):
    spec = f"completionMode: Indexed, completions: -1, {template('restartPolicy: Never')}"
    (refusal,) = await plane.create("jobs.batch/default/a", f"spec: {{{spec}}}")
    assert "spec.completions: Invalid value: -1" in refusal
