"""The meaning of a ServiceSpec's fields, as in the Engine API reference and SwarmKit's defaults."""

import pytest

from labkit.cluster.swarm.specs import (
    Restart,
    Rollout,
    constraints_of,
    mode_of,
    restart_of,
    rollout_of,
    specs_equal,
)

SECOND = 10**9


@pytest.mark.parametrize(
    ("mode", "name"),
    [({}, "replicated"), ({"Global": {}}, "global"), ({"ReplicatedJob": {}}, "replicated-job")],
)
def test_a_mode_has_the_name_that_the_cli_shows(mode, name):
    assert mode_of({"Mode": mode}) == name


def test_constraints_come_from_the_placement():
    assert constraints_of({"Placement": {"Constraints": ["node.id==a"]}}) == ("node.id==a",)


def test_tasks_restart_after_five_seconds_without_limit_by_default():
    assert restart_of({}) == Restart("any", delay_s=5, attempts_max=0, window_s=0)


def test_a_restart_policy_has_its_durations_in_nanoseconds():
    policy = {"Condition": "on-failure", "Delay": 0, "MaxAttempts": 3, "Window": 60 * SECOND}
    expected = Restart("on-failure", delay_s=0, attempts_max=3, window_s=60)
    assert restart_of({"RestartPolicy": policy}) == expected


@pytest.mark.parametrize(
    ("field", "is_rollback"), [("UpdateConfig", False), ("RollbackConfig", True)]
)
def test_updates_and_rollbacks_each_have_their_own_settings(field, is_rollback):
    config = {
        "Parallelism": 2,
        "Delay": 10 * SECOND,
        "FailureAction": "continue",
        "Monitor": 15 * SECOND,
        "MaxFailureRatio": 0.15,
        "Order": "start-first",
    }
    configured = Rollout(2, 10, "continue", 15, 0.15, is_start_first=True)
    default = Rollout(1, 0, "pause", 5, 0, is_start_first=False)
    assert rollout_of({field: config}, is_rollback=is_rollback) == configured
    assert rollout_of({field: config}, is_rollback=not is_rollback) == default


@pytest.mark.parametrize(
    ("first", "second", "is_equal"),
    [
        ({"Image": "a", "Env": [], "Limits": {"Pids": 0}}, {"Image": "a"}, True),
        ({"Mounts": [{"Target": "/a", "Source": ""}]}, {"Mounts": [{"Target": "/a"}]}, True),
        ({"Image": "a"}, {"Image": "b"}, False),
        ({"Args": ["a", "b"]}, {"Args": ["b", "a"]}, False),
    ],
)
def test_zero_values_equal_absent_fields_as_in_protobuf(first, second, is_equal):
    assert specs_equal(first, second) is is_equal
