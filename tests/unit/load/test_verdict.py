"""The verdict on a disturbance, as docs/fault-injection.md defines it, and when all has settled."""

from dataclasses import replace

import pytest

from labkit.load.record import Replica
from labkit.load.settling import unsettled_replicas
from labkit.load.verdict import LoadDisturbance, judge, overall_verdict
from tests.unit.load.records import (
    CRASHED,
    NEW,
    A,
    B,
    broken,
    down,
    record_of,
    refused,
    stopping,
    timed_out,
)

CRASH = LoadDisturbance(name="crash", action="", started_at=9, ended_at=20, victim="a")


def judge_crash(losses=(), stalls=(), **fields):
    """Judge a disturbance from second 9 to second 20, in which replica A crashes at 10."""
    record = record_of({1: [A, B], 10: [CRASHED, B]})
    record.losses, record.stalls = list(losses), list(stalls)
    return judge(record, replace(CRASH, **fields))


@pytest.mark.parametrize(
    ("losses", "verdict"),
    [
        pytest.param([], "survived", id="no loss"),
        pytest.param([refused(2, B), refused(21, B)], "survived", id="before and after"),
        pytest.param([refused(10, A)], "recovered", id="until the crash was noticed"),
        pytest.param([broken(8, 10)], "recovered", id="in flight at the start"),
        pytest.param([timed_out(19, B)], "failed", id="in flight at the end"),
        pytest.param([refused(15, B)], "failed", id="at the other replica"),
        pytest.param([refused(10, A), refused(15, B)], "failed", id="one avoidable loss is enough"),
    ],
)
def test_a_disturbance_fails_if_it_lost_a_request_that_could_have_been_answered(losses, verdict):
    assert judge_crash(losses)["verdict"] == verdict


@pytest.mark.parametrize(
    ("others", "verdict"),
    [([], "inconclusive"), ([refused(10, A)], "inconclusive"), ([refused(12, B)], "failed")],
)
def test_a_timeout_on_a_busy_machine_excuses_no_other_loss(others, verdict):
    assert judge_crash([*others, timed_out(14, B)], stalls=[(15, 17)])["verdict"] == verdict


@pytest.mark.parametrize("losses", [[], [refused(10, A)]])
def test_a_service_that_did_not_recover_has_failed(losses):
    result = judge_crash(losses, problem="it is stuck")
    assert (result["verdict"], result["problem"]) == ("failed", "it is stuck")
    assert result["recovery_s"] is None


def test_a_skipped_disturbance_is_not_blamed_for_a_loss():
    assert judge_crash([refused(15, B)], skipped=True)["verdict"] == "skipped"


@pytest.mark.parametrize(
    ("losses", "failed", "recovery_s"),
    [
        ([], 0, 0),
        ([broken(8, 10)], 1, 0),
        ([refused(2, B), refused(10, A), refused(11.42, A)], 2, 2.4),
    ],
)
def test_the_result_counts_the_losses_and_the_time_until_the_last(losses, failed, recovery_s):
    result = judge_crash(losses)
    assert (result["name"], result["failed"], result["recovery_s"]) == ("crash", failed, recovery_s)
    assert sum(cause["failed"] for cause in result["causes"]) == failed


@pytest.mark.parametrize(
    ("stall", "verdict"),
    [
        pytest.param((9, 11), "inconclusive", id="around the change"),
        pytest.param((10.4, 11.4), "inconclusive", id="just after it"),
        pytest.param((11, 13), "survived", id="long after it"),
        pytest.param((9.9, 10.2), "survived", id="too short to hide losses"),
        pytest.param((0, 2), "survived", id="at a change before the disturbance"),
        pytest.param((14, 16), "survived", id="while readiness stayed the same"),
        pytest.param((16.9, 19), "survived", id="at a new replica that is not ready"),
    ],
)
def test_no_loss_proves_nothing_if_the_machine_stalled_at_a_change(stall, verdict):
    restarted, starting = B._replace(container="other"), NEW._replace(is_ready=False)
    record = record_of(
        {1: [A, B], 10: [CRASHED, B], 15: [CRASHED, restarted], 17: [CRASHED, restarted, starting]}
    )
    record.stalls = [stall]
    result = judge(record, CRASH)
    assert result["verdict"] == verdict
    assert bool(result["problem"]) == (verdict == "inconclusive")


@pytest.mark.parametrize(
    ("verdicts", "overall"),
    [
        ("recovered skipped", "passed"),
        ("skipped skipped", "inconclusive"),
        ("survived", "inconclusive"),
        ("survived inconclusive", "inconclusive"),
        ("failed inconclusive", "failed"),
    ],
)
def test_a_run_of_two_disturbances_passes_only_if_it_tested_them(verdicts, overall):
    assert overall_verdict([{"verdict": word} for word in verdicts.split()], 2) == overall


@pytest.mark.parametrize(
    ("replicas", "phase", "reason"),
    [
        ([A, B], "", None),
        ([A, B], "paused", None),
        ([down(A, is_ready=False), B], "", None),
        ([down(A), B], "", "node-1 is not noticed"),
        ([down(A, is_ready=False), down(B, is_ready=False)], "", "not been replaced"),
        ([stopping(A), B, NEW], "", "stopping"),
        ([CRASHED, B], "", "not ready"),
        ([CRASHED._replace(is_backing_off=True), B], "", "CrashLoopBackOff"),
        ([Replica("pending"), B], "", "no node"),
        ([B], "", "1 instead of 2"),
        ([A, B], "rolling out", "rollout"),
        ([A, B], "updating", "rollout"),
        ([A, B], "rollback_started", "rollout"),
        ([A, B, NEW._replace(is_ready=False)], "paused", "paused"),
    ],
)
def test_what_has_not_settled(replicas, phase, reason):
    unsettled = unsettled_replicas(record_of({1: replicas}), 2, phase)
    assert reason in unsettled.reason if reason else unsettled is None


@pytest.mark.parametrize(
    ("replicas", "phase", "least_s", "most_s"),
    [
        pytest.param([down(A), B], "", 50, 120, id="Kubernetes notices a failed node in 50 s"),
        pytest.param([stopping(A, grace_s=300), B], "", 300, 330, id="the grace period"),
        pytest.param([CRASHED, B], "paused", 0, 5, id="a paused update never goes on"),
        pytest.param([Replica("pending"), B], "", 5, 15, id="no node will appear"),
        pytest.param([down(CRASHED), down(B, is_ready=False)], "", 5, 15, id="no five minutes"),
    ],
)
def test_load_waits_as_long_as_a_change_can_still_come(replicas, phase, least_s, most_s):
    assert least_s < unsettled_replicas(record_of({1: replicas}), 2, phase).timeout_s <= most_s
