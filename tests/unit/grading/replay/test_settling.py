"""The replay waits for what is under way, for a bounded time, and not for what is broken."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from labkit.grading.replay.judge import Judge
from labkit.grading.replay.observer import LabObserver
from labkit.grading.replay.settler import Settler
from labkit.grading.replay.transitions import (
    Transition,
    kubernetes_transitions,
    raft_transitions,
    swarm_transitions,
)
from labkit.lessons.checks.checks import Check, Verdict
from labkit.lessons.checks.report import run_all
from tests.support.fake_lab import FakeLab


class VirtualLab:
    """A lab in virtual time, in which each transition lasts until the time it is paired with."""

    has_cluster = False

    def __init__(self, *transitions, budget_s=300.0):
        self.now, self.polls, self.transitions = 0.0, 0, transitions
        self.settler = Settler(self, budget_s, clock=lambda: self.now, sleep=self.sleep)

    def sleep(self, seconds):
        self.now += seconds

    def observe(self):
        self.polls += 1
        return [transition for transition, end in self.transitions if self.now < end]

    def judge(self, *conditions, saved=()):
        checks = [
            Check(f"c{n}", lambda _, holds=holds: Verdict(holds(), "", ""), f"c{n}")
            for n, holds in enumerate(conditions)
        ]
        return Judge(checks, lambda selected: run_all("x", selected, None), self.settler, saved)


def test_an_idle_lab_costs_one_request_and_no_wait():
    lab = VirtualLab()
    lab.settler.settle()
    assert (lab.polls, lab.now, lab.settler.was_active) == (1, 0, False)


def test_the_wait_ends_with_the_transition():
    lab = VirtualLab((Transition("rollout", 30), 4), (Transition("probe", 30, False), 99))
    lab.settler.settle()
    assert 4 <= lab.now <= 4.5


def test_an_endless_transition_delays_one_cell_only():
    lab = VirtualLab((Transition("rollout", 10), 999))
    for _ in range(5):
        lab.settler.settle()
    assert 10 <= lab.now <= 10.5


def test_all_waits_share_a_budget():
    lab = VirtualLab((Transition("rollout", 30), 999), budget_s=2)
    lab.judge(lambda: False, saved=[1]).finish()
    assert lab.now <= 2.5


def test_only_a_failing_check_waits_for_an_uncertain_transition():
    lab = VirtualLab((Transition("probe", 30, is_certain=False), 7))
    assert lab.judge(lambda: True).finish().passed
    assert lab.now == 0
    assert lab.judge(lambda: lab.now >= 7).finish().passed


def test_a_result_below_the_saved_one_is_retried_in_an_idle_lab():
    lab = VirtualLab()
    assert not lab.judge(lambda: lab.now >= 5).finish().passed
    assert lab.judge(lambda: lab.now >= 5, saved=[1]).finish().passed


def test_the_best_whole_report_counts():
    step = [0]
    judge = VirtualLab().judge(lambda: step[0] == 0, lambda: step[0] == 0, lambda: step[0] == 1)
    judge.checkpoint()
    step[0] = 1
    assert judge.finish().score == 2


def certain(transitions):
    return [transition.name for transition in transitions if transition.is_certain]


def pod(state, *, ready=False):
    return {
        "metadata": {"name": "web", "namespace": "default", "uid": "1", "labels": {"app": "web"}},
        "spec": {
            "nodeName": "kube-1",
            "containers": [{"name": "c", "readinessProbe": {"periodSeconds": 2}}],
        },
        "status": {
            "conditions": [{"type": "Ready", "status": str(ready)}],
            "containerStatuses": [{"name": "c", "state": state, "ready": ready}],
        },
    }


def running(age_s):
    return {"running": {"startedAt": datetime.fromtimestamp(1000 - age_s, UTC).isoformat()}}


@pytest.mark.parametrize(
    ("state", "waits"),
    [
        ({"waiting": {"reason": "ContainerCreating"}}, True),
        (running(1), True),
        (running(60), False),
        ({"waiting": {"reason": "ImagePullBackOff"}}, False),
        ({"waiting": {"reason": "CrashLoopBackOff"}}, False),
    ],
)
def test_a_rollout_is_awaited_unless_a_pod_is_stuck(state, waits):
    deployment = {
        "metadata": {"name": "web", "namespace": "default", "generation": 2},
        "spec": {"replicas": 1, "selector": {"matchLabels": {"app": "web"}}},
        "status": {"observedGeneration": 2, "replicas": 1},
    }
    names = certain(kubernetes_transitions([pod(state)], {"deployments": [deployment]}, 1000))
    assert len(names) == (2 if waits else 0)


def swarm(*, role="worker", power="running", status=None, containers=("c1",)):
    node = {
        "ID": "n1",
        "Description": {"Hostname": "north"},
        "Spec": {"Role": role},
        "Status": {"State": "ready"},
    }
    spec = {"Name": "web", "TaskTemplate": {}, "Mode": {"Replicated": {"Replicas": 1}}}
    task = {"ServiceID": "s", "NodeID": "n1", "Slot": 1, "Spec": {}, "DesiredState": "running"}
    task["Status"] = status or {"State": "running", "ContainerStatus": {"ContainerID": "c1"}}
    activity = {"nodes": {"north": power}, "containers": [{"id": id_} for id_ in containers]}
    return certain(swarm_transitions([node], [{"ID": "s", "Spec": spec}], [task], activity))


def test_a_swarm_is_awaited_until_it_agrees_with_its_nodes():
    assert swarm() == []
    assert swarm(role="manager") == ["node north becomes a manager"]
    assert swarm(power="killed") == ["the swarm learns the state of north"]
    assert swarm(containers=()) == swarm(status={"State": "starting"}) == ["service web converges"]
    assert swarm(status={"State": "pending", "Err": "no suitable node"}) == []


def test_an_election_is_awaited_only_if_it_can_succeed():
    def members(up, leader):
        roles = {leader: "leader"}
        return [
            {"id": n, "up": n in up, "term": 1, "leader": leader, "role": roles.get(n, "follower")}
            for n in (1, 2, 3)
        ]

    assert certain(raft_transitions(members({1, 2, 3}, 1))) == []
    assert certain(raft_transitions(members({2, 3}, 1))) == ["the managers elect a leader"]
    assert certain(raft_transitions(members({3}, 1))) == []


@pytest.mark.parametrize(("cause", "count"), [(TimeoutError, 1), (ConnectionRefusedError, 0)])
def test_a_slow_lab_is_awaited_and_a_dead_one_is_not(cause, count):
    client = FakeLab({"/v1/activity": cause()}).bounded_client()
    assert len(certain(LabObserver(client, client).observe())) == count


def test_a_pod_is_awaited_only_once_its_config_map_exists():
    starting = pod({"waiting": {"reason": "ContainerCreating"}})
    starting["status"]["phase"] = "Pending"
    starting["spec"]["volumes"] = [{"name": "v", "configMap": {"name": "rules"}}]
    missing = {("configmaps", "default", "rules")}
    assert list(kubernetes_transitions([starting], {}, 1000, missing)) == []
    assert [t.name for t in kubernetes_transitions([starting], {}, 1000)] == ["pod web (1) starts"]


def test_the_lab_settles_before_it_is_judged():
    lab = VirtualLab((Transition("rollout", 30), 4))
    assert not lab.judge(lambda: lab.now < 4).finish().passed


@pytest.mark.parametrize(("saved", "is_confirmed"), [([1], True), ([2], False), ([], False)])
def test_a_report_is_confirmed_by_an_equal_saved_check(saved, is_confirmed):
    judge = VirtualLab().judge(lambda: True, lambda: False, saved=saved)
    judge.finish()
    assert judge.is_confirmed == is_confirmed
