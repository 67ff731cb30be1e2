"""A pod's phase, conditions and container statuses.

Follows "Pod Lifecycle" and "Pod Quality of Service Classes" at kubernetes.io, and for the messages
pkg/kubelet/status/generate.go.
"""

import pytest

from labkit.base.kubeapi.conditions import condition
from labkit.cluster.control.executor import Assigned, RuntimeEvent
from labkit.cluster.kube.kubelet.actions import ContainerExit
from labkit.cluster.kube.kubelet.qos import qos_class
from labkit.cluster.kube.kubelet.status import with_times
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import Node, conditions, pod

SIDECAR = {"name": "side", "restartPolicy": "Always"}


def explanation(node, type_):
    entry = condition(node.status, type_)
    return entry["status"], entry.get("reason"), entry.get("message")


def test_a_new_pod_is_pending_and_its_container_is_being_created():
    node = Node(pod({"name": "c"}))
    assert node.status["phase"] == "Pending"
    assert conditions(node.status) == {
        "PodReadyToStartContainers": "False",
        "Initialized": "True",
        "Ready": "False",
        "ContainersReady": "False",
    }
    assert node.container("c")["state"] == {"waiting": {"reason": "ContainerCreating"}}
    assert node.container("c")["lastState"] == {}
    assert "podIP" not in node.status


def test_a_running_container_has_an_id_an_image_and_a_start_time():
    node = Node(pod({"name": "c"})).run(1)
    expected = {
        "state": {"running": {"startedAt": "1970-01-01T00:16:40Z"}},
        "containerID": "docker://c-0",
        "image": "busybox:1",
        "imageID": "sha256:1",
        "ready": True,
        "started": True,
    }
    assert node.container("c").items() >= expected.items()
    assert set(conditions(node.status).values()) == {"True"}
    assert explanation(node, "Initialized") == ("True", None, None)


def test_conditions_name_the_containers_that_they_wait_for():
    node = Node(
        pod({"name": "c"}, init=[{"name": "a"}, SIDECAR, {"name": "b"}]), runs={"a": (1, 0)}
    )
    node.run(3)
    assert explanation(node, "Initialized") == (
        "False",
        "ContainersNotInitialized",
        "containers with incomplete status: [b]",
    )
    assert explanation(node, "Ready") == (
        "False",
        "ContainersNotReady",
        "containers with unready status: [c]",
    )
    assert node.container("a")["ready"]


def test_a_pod_stays_initialized_when_its_sidecar_crashes():
    node = Node(pod({"name": "c"}, init=[SIDECAR]), runs={"side": (1, 1)}).run(8)
    assert node.container("side")["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert node.status["phase"] == "Running"
    assert conditions(node.status)["Initialized"] == "True"
    assert conditions(node.status)["Ready"] == "False"


@pytest.mark.parametrize(
    ("code", "phase", "reason", "initialized"),
    [(0, "Succeeded", "PodCompleted", "PodCompleted"), (1, "Failed", "PodFailed", None)],
)
def test_a_finished_pod_is_not_ready(code, phase, reason, initialized):
    value = pod({"name": "c"}, init=[SIDECAR], restartPolicy="Never")
    node = Node(value, runs={"c": (1, code)}).run(5)
    assert node.status["phase"] == phase
    assert explanation(node, "Ready")[:2] == ("False", reason)
    assert explanation(node, "Initialized")[:2] == ("True", initialized)
    assert conditions(node.status)["PodReadyToStartContainers"] == "False"
    assert not node.container("c")["ready"]


def test_the_last_state_of_a_crash_loop_is_the_latest_exit():
    node = Node(pod({"name": "c"})).run(1)
    node.feed(RuntimeEvent(ContainerExit("c", 0, 1, node.now)))
    node.run(1)
    node.feed(RuntimeEvent(ContainerExit("c", 1, 137, node.now, is_oom=True, message="bye")))
    assert node.run(4).container("c")["state"]["terminated"]["reason"] == "OOMKilled"
    assert node.run(2).container("c")["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert node.container("c")["lastState"]["terminated"] == {
        "exitCode": 137,
        "reason": "OOMKilled",
        "message": "bye",
        "startedAt": "1970-01-01T00:16:41Z",
        "finishedAt": "1970-01-01T00:16:42Z",
        "containerID": "docker://c-1",
    }


@pytest.mark.parametrize(
    ("gate_status", "message"),
    [
        (None, 'corresponding condition of pod readiness gate "a.io/lb" does not exist.'),
        ("False", 'the status of pod readiness gate "a.io/lb" is not "True", but False'),
        ("True", None),
    ],
)
def test_a_pod_is_ready_only_if_its_readiness_gates_are_true(gate_status, message):
    value = pod({"name": "c"}, readinessGates=[{"conditionType": "a.io/lb"}])
    if gate_status:
        value["status"] = {"conditions": [{"type": "a.io/lb", "status": gate_status}]}
    node = Node(value).run(1)
    assert conditions(node.status)["ContainersReady"] == "True"
    assert explanation(node, "Ready") == (
        ("False", "ReadinessGatesNotReady", message) if message else ("True", None, None)
    )


@pytest.mark.parametrize(("has_started", "phase"), [(True, "Failed"), (False, "Pending")])
def test_a_deleted_pod_fails_only_if_a_container_was_killed(has_started, phase):
    value = pod({"name": "c"})
    node = Node(value).run(1 if has_started else 0)
    value["metadata"] = {**value["metadata"], "deletionTimestamp": "1970-01-01T00:17:00Z"}
    node.feed(Assigned(value))
    assert node.run(1.005 if has_started else 0).status["phase"] == phase


def test_a_condition_keeps_its_transition_time_until_its_status_changes():
    def entry(type_, status):
        return {"type": type_, "status": status, "lastTransitionTime": "earlier"}

    stored = [entry("Initialized", "True"), entry("Ready", "False"), entry("PodScheduled", "True")]
    new = [{"type": "Initialized", "status": "True"}, {"type": "Ready", "status": "True"}]
    status = with_times({"conditions": new}, {"conditions": stored}, 60)
    assert [(item["type"], item["lastTransitionTime"]) for item in status["conditions"]] == [
        ("Initialized", "earlier"),
        ("Ready", "1970-01-01T00:01:00Z"),
        ("PodScheduled", "earlier"),
    ]


FULL = {"cpu": "1", "memory": "1Gi"}


@pytest.mark.parametrize(
    ("resources", "spec", "expected"),
    [
        ({}, {}, "BestEffort"),
        ({"requests": {"cpu": "0", "ephemeral-storage": "1Gi"}}, {}, "BestEffort"),
        ({"requests": {"cpu": "1"}}, {}, "Burstable"),
        ({"limits": {"cpu": "1"}}, {}, "Burstable"),
        ({"limits": FULL, "requests": {"cpu": "500m"}}, {}, "Burstable"),
        ({"limits": FULL}, {"init": [{"name": "i"}]}, "Burstable"),
        ({"limits": FULL}, {}, "Guaranteed"),
        ({"limits": FULL, "requests": {"cpu": "1000m", "memory": "1073741824"}}, {}, "Guaranteed"),
        ({}, {"resources": {"limits": FULL}}, "Guaranteed"),
    ],
)
def test_the_qos_class_follows_from_cpu_and_memory(resources, spec, expected):
    assert qos_class(pod({"resources": resources}, **spec)) == expected
