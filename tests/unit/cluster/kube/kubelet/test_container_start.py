"""How containers start, fail to start, are probed and restart.

Follows "Images", "Pod Lifecycle" and "Liveness, Readiness, and Startup Probes" at kubernetes.io.
Events are those of pkg/kubelet/images and pkg/kubelet/kuberuntime.
"""

import pytest

from labkit.cluster.control.executor import Assigned, Done, Failed, RuntimeEvent
from labkit.cluster.kube.kubelet.actions import (
    INSUFFICIENT_MEMORY,
    ActionFailure,
    ContainerExit,
    CreateContainer,
    NetworkLost,
    PulledImage,
    PullImage,
    RemoveContainers,
    RemovePod,
    RunPostStartHook,
    RunProbe,
    RunSandbox,
    StartContainer,
    StopContainer,
    StopSandbox,
)
from labkit.cluster.kube.kubelet.container_start import pull_policy
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import Node, pod


class ScriptedNode(Node):
    """A node on which the first action of one type has a given result, or raises an exception."""

    def __init__(self, value, action_type, result, **options):
        self.results = {action_type: result}
        super().__init__(value, **options)

    def act(self, action):
        result = self.results.pop(type(action), None)
        if result is None:
            super().act(action)
            return
        self.done.append(action)
        is_error = isinstance(result, Exception)
        self.later(0.01, Failed(action, str(result)) if is_error else Done(action, result))


def actions(node, action_type):
    return [action for action in node.done if isinstance(action, action_type)]


def deleted(value):
    return {**value, "metadata": {**value["metadata"], "deletionTimestamp": "1970-01-01T00:17:00Z"}}


@pytest.mark.parametrize(
    ("container", "policy"),
    [
        ({"image": "nginx"}, "Always"),
        ({"image": "nginx:latest"}, "Always"),
        ({"image": "registry.test:5000/nginx"}, "Always"),
        ({"image": "nginx:1"}, "IfNotPresent"),
        ({"image": "nginx@sha256:" + "0" * 64}, "IfNotPresent"),
        ({"image": "nginx", "imagePullPolicy": "Never"}, "Never"),
    ],
)
def test_the_default_pull_policy_depends_on_the_tag(container, policy):
    assert pull_policy(container) == policy


@pytest.mark.parametrize(("seconds", "elapsed"), [(0.25, "250ms"), (1.234, "1.234s")])
def test_a_missing_image_is_pulled(seconds, elapsed):
    image = PulledImage("sha256:2", seconds, 42)
    node = ScriptedNode(pod({"name": "c", "image": "web:1"}), PullImage, image).run(1)
    pulled = f'Successfully pulled image "web:1" in {elapsed} ({elapsed} including waiting).'
    assert node.told[:2] == [
        ("Pulling", 'Pulling image "web:1"'),
        ("Pulled", f"{pulled} Image size: 42 bytes."),
    ]
    assert node.status["phase"] == "Running"


def test_a_missing_image_is_not_pulled_with_the_policy_never():
    node = Node(pod({"name": "c", "image": "web:1", "imagePullPolicy": "Never"})).run(5)
    message = 'Container image "web:1" is not present with pull policy of Never'
    assert node.container("c")["state"]["waiting"]["reason"] == "ErrImageNeverPull"
    assert node.told == [("ErrImageNeverPull", message), ("Failed", "Error: ErrImageNeverPull")]
    assert not actions(node, PullImage)


def test_an_invalid_image_name_is_reported_in_two_events():
    node = Node(pod({"name": "c", "image": "Nginx"})).run(1)
    assert node.reasons() == ["InspectFailed", "Failed"]


@pytest.mark.parametrize(
    ("action_type", "result", "reason"),
    [
        (PullImage, OSError("no"), "ErrImagePull"),
        (CreateContainer, OSError("no"), "CreateContainerError"),
        (
            CreateContainer,
            ActionFailure("CreateContainerConfigError", "no"),
            "CreateContainerConfigError",
        ),
    ],
)
def test_a_container_waits_after_a_failed_step_and_is_not_counted_as_restarted(
    action_type, result, reason
):
    value = pod({"name": "c", "imagePullPolicy": "Always"})
    node = ScriptedNode(value, action_type, result).run(1)
    assert node.container("c")["state"] == {"waiting": {"reason": reason, "message": "no"}}
    assert "Failed" in node.reasons()
    assert node.run(15).status["phase"] == "Running"
    assert node.container("c")["restartCount"] == 0


def test_a_process_that_cannot_be_started_ends_with_code_128():
    failure = ActionFailure("RunContainerError", "not found")
    node = ScriptedNode(pod({"name": "c"}, restartPolicy="Never"), StartContainer, failure).run(1)
    expected = {
        "exitCode": 128,
        "reason": "StartError",
        "message": "not found",
        "startedAt": "1970-01-01T00:00:00Z",
    }
    assert node.container("c")["state"]["terminated"].items() >= expected.items()
    assert node.told[-1] == ("Failed", "Error: not found")
    assert node.status["phase"] == "Failed"


def test_a_container_without_memory_to_start_is_removed_while_it_waits():
    failure = ActionFailure(INSUFFICIENT_MEMORY, "full")
    node = ScriptedNode(pod({"name": "c"}), StartContainer, failure).run(1)
    assert actions(node, RemoveContainers) == [RemoveContainers(("c-0",))]


def test_a_process_may_exit_before_its_start_is_confirmed():
    node = Node(pod({"name": "c"}, restartPolicy="Never"), runs={"c": (0.001, 0)}).run(1)
    assert node.status["phase"] == "Succeeded"
    assert "Started" in node.reasons()


def test_a_sandbox_that_cannot_be_created_is_tried_again_later():
    node = ScriptedNode(pod({"name": "c"}), RunSandbox, OSError("no address")).run(1)
    assert node.told == [("FailedCreatePodSandBox", "Failed to create pod sandbox: no address")]
    assert len(actions(node, RunSandbox)) == 1
    assert node.run(5).status["phase"] == "Running"


@pytest.mark.parametrize("action_type", [StopContainer, RemovePod])
def test_a_deletion_completes_although_a_step_fails_once(action_type):
    value = pod({"name": "c"})
    node = ScriptedNode(value, action_type, OSError("busy")).run(1)
    node.feed(Assigned(deleted(value)))
    assert len(actions(node.run(1.5), action_type)) == 1
    assert node.run(10).state is None
    assert len(actions(node, action_type)) == 2


def test_a_finished_pods_sandbox_is_stopped_once():
    node = Node(pod({"name": "c"}, restartPolicy="Never"), runs={"c": (1, 0)}).run(10)
    assert len(actions(node, StopSandbox)) == 1


def test_a_container_is_ready_only_after_its_post_start_hook():
    hooked = {"name": "a", "lifecycle": {"postStart": {"sleep": {"seconds": 1}}}}
    node = Node(pod(hooked, {"name": "b"})).run(0.055)
    assert node.order(StartContainer, RunPostStartHook) == ["a", "a"]
    assert not node.container("a")["ready"]
    assert node.run(1).container("a")["ready"]
    assert node.order(StartContainer) == ["a", "b"]


def test_main_containers_wait_for_a_sidecars_startup_probe():
    sidecar = {"name": "s", "restartPolicy": "Always", "startupProbe": {"periodSeconds": 1}}
    node = Node(pod({"name": "c"}, init=[sidecar]), sick={("s", "startup")}).run(1.5)
    assert node.order(StartContainer) == ["s"]
    node.sick.clear()
    assert node.run(1).order(StartContainer) == ["s", "c"]
    assert node.container("s")["ready"]


def test_an_ephemeral_container_joins_a_running_pod_and_never_restarts():
    node = Node(pod({"name": "c"}), runs={"debug": (1, 1)}).run(1)
    node.feed(
        Assigned(pod({"name": "c"}, ephemeralContainers=[{"name": "debug", "image": "busybox:1"}]))
    )
    [status] = node.run(30).status["ephemeralContainerStatuses"]
    assert status["state"]["terminated"]["reason"] == "Error"
    assert node.order(StartContainer) == ["c", "debug"]


def test_the_restart_delay_doubles_up_to_five_minutes():
    node = Node(pod({"name": "c"}), runs={"c": (1, 1)}).run(11)
    delays = []
    for seconds in (21, 41, 81, 161, 301, 301, 301):
        delays.append(node.container("c")["state"]["waiting"]["message"].split()[1])
        node.run(seconds)
    assert delays == ["10s", "20s", "40s", "1m20s", "2m40s", "5m0s", "5m0s"]
    assert ("BackOff", "Back-off restarting failed container c in pod p_default(u)") in node.told


def test_the_restart_delay_is_reset_after_ten_minutes_of_running():
    node = Node(pod({"name": "c"}), runs={"c": (601, 1)}).run(3 * 602)
    assert node.container("c")["restartCount"] == 3
    assert "BackOff" not in node.reasons()


def test_only_the_previous_attempt_is_kept_for_its_logs():
    node = Node(pod({"name": "c"}), runs={"c": (1, 1)}).run(15)
    assert node.container("c")["restartCount"] == 2
    assert actions(node, RemoveContainers) == [RemoveContainers(("c-0",))]


def test_the_exit_of_an_earlier_attempt_is_ignored():
    node = Node(pod({"name": "c"})).run(1)
    for _ in range(2):
        node.feed(RuntimeEvent(ContainerExit("c", 0, 1, node.now)))
        assert "running" in node.run(1).container("c")["state"]


def test_a_new_sandbox_ends_the_back_off():
    node = Node(pod({"name": "c"}), runs={"c": (1, 1)}).run(3)
    node.feed(RuntimeEvent(NetworkLost()))
    assert node.run(0.5).container("c")["restartCount"] == 2


def test_a_back_off_message_names_the_pods_namespace():
    value = pod({"name": "c"})
    value["metadata"]["namespace"] = "shop"
    node = Node(value, runs={"c": (1, 1)}).run(8)
    assert node.container("c")["state"]["waiting"]["message"].endswith("pod=p_shop(u)")


@pytest.mark.parametrize(
    ("probe", "count"),
    [({"timeoutSeconds": 1}, 3), ({"periodSeconds": 5}, 6), ({"initialDelaySeconds": 20}, 1)],
)
def test_probes_run_after_their_delay_and_then_once_in_each_period(probe, count):
    node = Node(pod({"name": "c", "livenessProbe": probe})).run(31)
    assert len(actions(node, RunProbe)) == count


def test_readiness_changes_only_after_the_thresholds():
    probe = {"periodSeconds": 1, "successThreshold": 2, "failureThreshold": 2}
    node = Node(pod({"name": "c", "readinessProbe": probe}))
    assert [node.run(seconds).container("c")["ready"] for seconds in (0.5, 1)] == [False, True]
    node.sick = {("c", "readiness")}
    assert [node.run(1).container("c")["ready"] for _ in range(2)] == [True, False]
    assert node.run(10).container("c")["restartCount"] == 0


@pytest.mark.parametrize(
    ("fields", "grace_s"), [({}, 5), ({"terminationGracePeriodSeconds": 1}, 1)]
)
def test_a_failed_startup_probe_kills_with_its_own_grace_period(fields, grace_s):
    probe = {"failureThreshold": 1, **fields}
    node = Node(pod({"name": "c", "startupProbe": probe}), sick={("c", "startup")}).run(11)
    assert [stop.grace_s for stop in actions(node, StopContainer)] == [grace_s]
