"""What a restarted kubelet makes of its pods, following convertToAPIContainerStatuses upstream."""

from labkit.cluster.control.executor import Assigned, Unassigned
from labkit.cluster.kube.kubelet.actions import (
    ContainerExit,
    RecoveredContainer,
    RecoveredPod,
    ResizePod,
    SandboxStatus,
    StartContainer,
)
from labkit.cluster.kube.kubelet.pod_state import REJECTED
from labkit.cluster.kube.kubelet.pod_worker import PodLifecycle
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import Node, pod

SANDBOX = SandboxStatus("sandbox", "10.244.0.9")


def test_the_previous_attempt_becomes_the_last_state():
    attempts = (
        RecoveredContainer("c", 1, "new", 960.0, None),
        RecoveredContainer("c", 0, "old", 900.0, ContainerExit("c", 0, 3, 950.0)),
    )
    status = Node(pod({"name": "c"}), RecoveredPod(SANDBOX, attempts)).run(1).container("c")
    assert (status["containerID"], status["restartCount"]) == ("docker://new", 1)
    last = status["lastState"]["terminated"]
    assert (last["containerID"], last["exitCode"]) == ("docker://old", 3)


def test_a_recovered_container_is_probed_before_it_is_ready():
    value = pod({"name": "other"}, {"name": "c", "readinessProbe": {"periodSeconds": 1}})
    recovered = RecoveredPod(SANDBOX, (RecoveredContainer("c", 0, "id", 900.0, None),))
    node = Node(value, recovered)
    assert not node.container("c")["ready"]
    assert node.run(1).container("c")["ready"]


def test_a_finished_pod_without_containers_keeps_its_status_and_does_not_run_again():
    statuses = [
        {"name": name, "restartCount": count, "state": {"terminated": {"exitCode": count}}}
        for name, count in (("a", 0), ("b", 2))
    ]
    value = pod({"name": "a"}, {"name": "b"}, restartPolicy="Never")
    node = Node({**value, "status": {"phase": "Failed", "containerStatuses": statuses}}).run(5)
    assert node.status["phase"] == "Failed"
    for stored in statuses:
        assert node.container(stored["name"]).items() >= stored.items()
    assert not node.done


def test_the_deadline_counts_from_the_stored_start_time():
    status = {"startTime": "1970-01-01T00:15:00Z"}  # 100 seconds ago
    node = Node({**pod({"name": "c"}, activeDeadlineSeconds=105), "status": status}).run(4)
    assert node.status.items() >= {"phase": "Running", **status}.items()
    message = "Pod was active on the node longer than the specified deadline"
    assert ("DeadlineExceeded", message) in node.run(2).told
    assert node.status["message"] == message


def test_a_rejected_pod_is_reported_after_two_seconds_and_without_containers():
    status = {"phase": "Failed", "reason": "OutOfcpu", "message": REJECTED + "full"}
    node = Node({**pod({"name": "c"}), "status": status}).run(1)
    assert node.life.report(node.state) is None
    assert "containerStatuses" not in node.life.report(node.run(2).state)


def test_a_leftover_pod_that_is_assigned_again_starts_with_its_resources():
    node = Node(pod())
    node.state = None
    node.queue.clear()
    node.feed(Unassigned())
    assert PodLifecycle().report(node.state) is None
    node.feed(Assigned(pod({"name": "c", "resources": {"requests": {"cpu": "1"}}})))
    assert node.container("c")["allocatedResources"] == {"cpu": "1"}
    assert node.run(1).order(StartContainer, ResizePod) == ["c"]
