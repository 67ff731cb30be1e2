"""The result of a busy day, measured from a ReplicaSet's history."""

import pytest

from labkit.views.objects.busy_day import days_of
from labkit.views.objects.state import CHURN, Moment

LEASE = {"lease": {"key": "leases.coordination.k8s.io/kube-system/manual"}}


def moment(at, wanted, ready, actor="", *, is_manual=True):
    objects = {"rs": {"key": "replicasets.apps/default/shop", "uid": "rs", "owner": ""}}
    objects["rs"]["facts"] = {"wanted": wanted}
    for number, is_ready in enumerate(ready):
        facts = {"phase": "Running", "ready": is_ready}
        objects[number] = {"key": "pods/default/p", "owner": "rs", "is_ending": False}
        objects[number]["facts"] = facts
    return Moment(0, at, "", objects, around=LEASE if is_manual else {}, actor=actor)


START = [moment(0, 1, [True]), moment(100, 2, [True], CHURN)]


@pytest.mark.parametrize(
    ("later", "percent"),
    [
        ([], 0),
        ([moment(115, 2, [True, True])], 25),
        ([moment(105, 2, [True, False])], 0),  # the count is right, but a Pod waits
        ([moment(105, 2, [True, True, True])], 0),
        ([moment(110, 2, [True, True]), moment(116, 1, [True, True], CHURN)], 30),
        ([moment(130, 2, [True, True])], 0),  # after the day
    ],
)
def test_only_the_time_with_exactly_the_wanted_pods_ready_counts(later, percent):
    (day,) = days_of([*START, *later], 200)
    assert (day.percent, day.until, day.is_running) == (percent, 120, False)


def test_a_day_is_measured_while_it_runs():
    (day,) = days_of([*START, moment(104, 2, [True, True])], 108)
    assert (day.percent, day.is_running) == (50, True)


def test_the_controllers_day_follows_one_that_the_learner_has_cut_short():
    theirs = [
        moment(106, 2, [True], is_manual=False),
        moment(108, 3, [True, True], CHURN, is_manual=False),
        moment(109, 3, [True] * 3, is_manual=False),
    ]
    assert [day.result() for day in days_of([*START, *theirs], 200)] == [
        "You kept the right Pods ready for 0 % of 6 seconds.",
        "The controllers kept the right Pods ready for 95 % of 20 seconds.",
    ]


def test_without_a_disturbance_there_is_no_day():
    assert days_of([moment(0, 1, [True]), moment(5, 2, [True], "kubectl-scale")], 200) == []
