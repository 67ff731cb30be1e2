"""When a crash fails a milestone, and when the check waits."""

import pytest

from labkit.practice.project.members import Member, broken, member_of_job, member_of_pod, unsettled

DB = Member("db", "running", 100)
TIME = "1970-01-01T00:02:00Z"


@pytest.mark.parametrize(
    ("members", "names"),
    [
        ([DB, Member("worker", "crashed", 90, 2)], []),
        ([DB, Member("worker", "crashed", 110, 2)], ["worker"]),
        ([DB, Member("worker", "crashed", 110, 2), Member("migrate", "starting")], []),
        ([DB, Member("worker", "crashed", 110, 2), Member("migrate", "crashed", 95, 1)], []),
        ([Member("worker", "crashed", 110, 4), Member("api", "starting")], ["worker"]),
        ([Member("migrate", "failed"), Member("api", "starting")], ["migrate"]),
    ],
)
def test_a_crash_counts_once_nothing_else_can_be_its_cause(members, names):
    assert [member.name for member in broken(members)] == names


def test_a_member_that_has_crashed_before_must_run_for_longer():
    members = [DB, Member("worker", "running", 100, 1), Member("migrate", "done", 103)]
    assert [member.name for member in unsettled(members, 103)] == ["worker"]
    assert not unsettled(members, 107)


@pytest.mark.parametrize(
    ("reason", "state"),
    [
        ("CrashLoopBackOff", "crashed"),
        ("CreateContainerConfigError", "failed"),
        ("ContainerCreating", "starting"),
    ],
)
def test_the_state_of_a_waiting_init_container(reason, state):
    container = {"restartCount": 1, "state": {"waiting": {"reason": reason}}}
    container["lastState"] = {"terminated": {"startedAt": TIME}}
    pod = {"metadata": {"name": "api"}, "status": {"initContainerStatuses": [container]}}
    assert member_of_pod(pod).state == state


def test_a_job_that_has_completed_is_done_whatever_its_first_pods_did():
    job = {"metadata": {"name": "migrate"}, "spec": {}}
    pods = [{"metadata": {"creationTimestamp": TIME}, "status": {"phase": "Failed"}}]
    assert member_of_job(job, pods) == Member("job/migrate", "crashed", 120, 1)
    condition = {"type": "Complete", "status": "True", "lastTransitionTime": TIME}
    assert member_of_job({**job, "status": {"conditions": [condition]}}, pods).state == "done"
