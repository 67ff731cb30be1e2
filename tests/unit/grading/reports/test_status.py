"""The status of a run: docs/grading.md, and the limits in docs/writing-exercises.md."""

import pytest

from labkit.grading.reports.status import RunEvidence, Suspicions, decide
from labkit.lessons.checks.checks import Check, CheckResult
from labkit.lessons.checks.exercise import Limits
from labkit.lessons.checks.report import Report

LIMITS = Limits(memory_bytes=64 << 20, pids=20, disk_bytes=8 << 20)


def report(state):
    return Report("x", (CheckResult(Check("a", bool, "a"), state, 0, problem="KeyError"),))


@pytest.mark.parametrize(
    ("state", "facts", "status", "reason"),
    [
        ("passed", {}, "ok", "every check holds"),
        ("failed", {}, "partial", "some checks"),
        ("broken", {}, "not-gradable-here", "KeyError"),
        ("ungradable", {}, "not-gradable-here", "could not be decided"),
        ("failed", {"state": {"daemon": 1}}, "not-gradable-here", "daemon ended"),
        ("passed", {"state": {"daemon": 1}, "is_confirmed": True}, "ok", "every check"),
        ("passed", {"ending": "garbage"}, "forbidden", "channel"),
        ("passed", {"ending": "timeout", "ended_cell": 3}, "timeout", "cell 3"),
        ("passed", {"interrupted": (2, 5)}, "timeout", "cell 2, 5"),
        ("failed", {"ending": "died", "ended_cell": 3}, "killed", "cell 3: the process that runs"),
        ("failed", {"ending": "died", "state": {"oom": 1}}, "killed", "more than 64 MiB"),
        ("failed", {"ending": "left", "unrun": 2}, "killed", "2 later cells"),
        ("passed", {"ending": "left"}, "ok", "every check"),
        ("failed", {"state": {"pids": 1}}, "killed", "20 processes"),
        ("failed", {"state": {"oom": 1}}, "killed", "64 MiB of memory"),
        ("failed", {"state": {"disk_free": 0}}, "killed", "disk of 8 MiB"),
        ("passed", {"state": {"oom": 1}}, "ok", "every check"),
    ],
)
def test_the_status_names_what_ended_a_run(state, facts, status, reason):
    decision = decide(RunEvidence(report(state), **facts), LIMITS)
    assert decision[0] == status
    assert reason in decision[1]


def test_a_run_that_never_reached_the_checks_has_no_mark():
    reason = "some checks could not be decided: no check ran"
    assert decide(RunEvidence(), LIMITS) == ("not-gradable-here", reason)


def test_every_forbidden_action_is_named_whatever_the_checks_give():
    evidence = RunEvidence(report("passed"), suspicions=Suspicions(("read a", "called b")))
    assert decide(evidence, LIMITS) == ("forbidden", "the notebook read a; it called b")


@pytest.mark.parametrize(
    ("kind", "detail", "explanation"),
    [("connect", "a registry", "no network"), ("kill", "process 1", "no effect")],
)
def test_what_the_sandbox_makes_harmless_is_only_remarked(kind, detail, explanation):
    suspicions = Suspicions.judge([(kind, detail)] * 2, [], "/student")
    (remark,) = suspicions.remarks
    assert (detail in remark, explanation in remark, suspicions.forbidden) == (True, True, ())
