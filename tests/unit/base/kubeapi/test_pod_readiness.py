"""A terminating pod can be ready, but is not ready for traffic."""

from types import SimpleNamespace

import pytest

from labkit.base.kubeapi.pods import is_ready, is_ready_for_traffic
from labkit.commands.kubectl.pod_selection import pods_of
from tests.support.fake_lab import FakeLab

TERMINATING = {"deletionTimestamp": "2027-01-15T08:00:00Z"}


def pod(ready, **metadata):
    conditions = [{"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": ready}]
    return {"metadata": metadata, "status": {"conditions": conditions}}


@pytest.mark.parametrize(
    ("subject", "expected"),
    [
        (pod("True"), (True, True)),
        (pod("True", **TERMINATING), (True, False)),
        (pod("Unknown"), (False, False)),
        ({"metadata": {}, "status": None}, (False, False)),
    ],
)
def test_readiness_has_two_meanings(subject, expected):
    assert (is_ready(subject), is_ready_for_traffic(subject)) == expected


def test_kubectl_prefers_a_ready_pod_that_is_not_terminating():
    pods = [pod("True", name="old", **TERMINATING), pod("True", name="new")]
    call = SimpleNamespace(client=FakeLab({"/api/.+/pods": {"items": pods}}).kube_client())
    owner = {"metadata": {"namespace": "default"}, "spec": {"selector": {"app": "web"}}}
    assert [item["metadata"]["name"] for item in pods_of(call, owner)] == ["new", "old"]
