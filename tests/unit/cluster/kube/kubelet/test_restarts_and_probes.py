"""The statuses of a restart and the times of probes, as recorded on real nodes."""

from itertools import groupby

import pytest

from labkit.cluster.control.executor import Assigned
from labkit.cluster.kube.apiserver.printers.pods import pod_status
from labkit.cluster.kube.kubelet.actions import ActionFailure, RunProbe, StopContainer
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import Node, pod


def rows(node, seconds):
    """Return the distinct STATUS and RESTARTS that `get pods -w` shows."""
    seen = []
    for _ in range(seconds * 125):
        status, _, restarts, _ = pod_status({**node.state.pod, "status": node.run(0.008).status})
        seen.append(f"{status} {restarts}")
    return ", ".join(row for row, _ in groupby(seen))


def test_a_crash_loop_shows_each_exit_before_the_back_off():
    assert rows(Node(pod({"name": "c"}), runs={"c": (1, 3)}), 13) == (
        "ContainerCreating 0, Running 0, Error 0, Running 1, Error 1, CrashLoopBackOff 1, Running 2"
    )


def test_a_container_whose_post_start_hook_fails_is_never_running():
    container = {"name": "c", "lifecycle": {"postStart": {"exec": {}}}}
    node = Node(pod(container), hooks={"c": ActionFailure("", "no")})
    assert rows(node, 8) == (
        "ContainerCreating 0, PostStartHookError 0, PostStartHookError 1, CrashLoopBackOff 1"
    )


@pytest.mark.parametrize("kind", ["liveness", "startup"])
@pytest.mark.parametrize(("delay_s", "killed_s"), [(0, 30), (5, 30), (10, 40), (25, 50)])
def test_a_probe_kills_at_the_third_tick_after_its_delay(kind, delay_s, killed_s):
    container = {"name": "c", f"{kind}Probe": {"initialDelaySeconds": delay_s}}
    node = Node(pod(container), sick={("c", kind)})
    assert node.run(killed_s).order(StopContainer) == []
    assert node.run(0.5).order(StopContainer) == ["c"]


def test_a_healthy_container_is_ready_before_the_first_tick():
    probe = {"periodSeconds": 10}
    node = Node(pod({"name": "c", "startupProbe": probe, "readinessProbe": probe}))
    assert node.run(1).container("c")["ready"]


def test_a_liveness_probe_does_not_make_up_the_runs_that_the_startup_probe_delayed():
    startup = {"periodSeconds": 1, "failureThreshold": 60}
    container = {"name": "c", "startupProbe": startup, "livenessProbe": {"periodSeconds": 10}}
    node = Node(pod(container), sick={("c", "startup")}).run(34)
    node.sick.clear()
    assert node.run(5).done.count(RunProbe("c", 0, "liveness")) == 0
    assert node.run(2).done.count(RunProbe("c", 0, "liveness")) == 1


def test_only_the_readiness_probe_runs_during_the_grace_period():
    probe = {"periodSeconds": 1, "failureThreshold": 1}
    value = pod({"name": "c", "readinessProbe": probe, "livenessProbe": probe})
    node = Node(value).run(1.5)
    node.sick = {("c", "readiness"), ("c", "liveness")}
    metadata = {**value["metadata"], "deletionTimestamp": "1970-01-01T00:16:47Z"}
    node.feed(Assigned({**value, "metadata": metadata}))
    assert not node.run(0.8).container("c")["ready"]
    assert node.reasons().count("Unhealthy") == 1


def test_a_new_image_restarts_a_sidecar_and_nothing_else():
    sidecar = {"name": "side", "restartPolicy": "Always"}
    node = Node(pod({"name": "c"}, init=[sidecar]), images=("busybox:1", "busybox:2")).run(1)
    node.feed(Assigned(pod({"name": "c"}, init=[sidecar | {"image": "busybox:2"}])))
    assert node.run(3).order(StopContainer) == ["side"]
    assert node.container("side")["restartCount"] == 1
