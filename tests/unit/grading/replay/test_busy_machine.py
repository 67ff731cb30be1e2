"""On a busy machine the replay waits longer, and gives no mark that the load may have lowered."""

import pytest

from labkit.grading.replay import slowdown
from labkit.grading.replay.judge import Judge
from labkit.grading.replay.transitions import Transition, kubernetes_transitions
from labkit.grading.submissions.receipt import Receipt
from labkit.lessons.checks.state.world import World
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import submission, tiny_grader
from tests.unit.grading.replay.test_settling import VirtualLab


def test_the_slowdown_is_the_time_in_the_run_queue(tmp_path, monkeypatch):
    monkeypatch.setattr(slowdown, "_PROC", tmp_path)
    path = tmp_path / "7/schedstat"
    path.parent.mkdir()
    assert slowdown.SlowdownMeter(7).factor() == 1
    path.write_text("1000000000 1000000000 1")
    meter = slowdown.SlowdownMeter(7)
    path.write_text("2000000000 9000000000 9")
    assert meter.factor() == 9
    path.unlink()
    assert meter.factor() == 1


@pytest.mark.parametrize(
    ("factor", "end", "score", "is_overloaded"),
    [(1, 30, 0, False), (9, 30, 1, False), (9, 999, 0, True)],
)
def test_a_wait_grows_with_the_slowdown(factor, end, score, is_overloaded):
    lab = VirtualLab((Transition("web starts", 10), end))
    lab.settler.slowdown = lambda: factor
    judge = lab.judge(lambda: lab.now >= end)
    assert judge.finish().score == score
    assert ("until web starts ran out" in judge.overload(has_timeout=False)) == is_overloaded


@pytest.mark.parametrize("is_met", [True, False])
def test_failed_requests_count_only_if_they_cost_points(is_met):
    load = {"id": 1, "service": "shop", "failures": {"no answer within 3 s": 9}}
    world = World(None, {"/v1/loads": [load], "/v1/loads/1": load})
    lab = VirtualLab((Transition("rollout", 10), 1))
    lab.settler.slowdown = lambda: 9
    judge = lab.judge(lambda: world.loads("shop") and is_met, lambda: False)
    judge.finish()
    assert ("load test" in judge.overload(has_timeout=False)) != is_met


@pytest.mark.parametrize(
    ("counts", "updated"),
    [
        ({"replicas": 3, "readyReplicas": 3}, "updatedReplicas"),
        ({"desiredNumberScheduled": 3, "numberReady": 3}, "updatedNumberScheduled"),
    ],
    ids=["StatefulSet", "DaemonSet"],
)
def test_an_update_is_awaited_while_each_pod_uses_its_grace_period(counts, updated):
    def observe():
        template = {"spec": {"terminationGracePeriodSeconds": 30}}
        workload = {
            "metadata": {"name": "db", "namespace": "default"},
            "spec": {"replicas": 3, "selector": {}, "template": template},
            "status": {**counts, updated: int(lab.now // 32)},
        }
        return list(kubernetes_transitions([], {"workloads": [workload]}, 0))

    lab = VirtualLab()
    lab.observe = observe
    lab.settler.settle()
    assert 96 <= lab.now <= 97


@pytest.mark.parametrize(("receipt", "score"), [(Receipt(4, 4), None), (Receipt(2, 4), 3)])
def test_two_overloaded_runs_give_only_a_mark_that_the_student_saw(
    tmp_path, monkeypatch, receipt, score
):
    monkeypatch.setattr(Judge, "overload", lambda *_, **__: "the machine was busy")
    result = tiny_grader(tmp_path).grade(submission(tiny.SUM, receipt=receipt))
    assert result.score == score
    assert result.reason.startswith("could not judge: the machine was busy") == (score is None)


def test_a_reference_solution_that_loses_points_names_the_load(tmp_path, monkeypatch):
    monkeypatch.setattr(Judge, "overload", lambda *_, **__: "the machine was busy")
    result = tiny_grader(tmp_path).run_notebook(submission(tiny.SUM).notebook)
    assert "the machine was busy, so try again" in result.reason
