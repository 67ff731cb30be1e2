"""How a kubelet admits, runs, deletes and recovers the pods that the API server assigns to it.

Follows "Pod Lifecycle" and "Create static Pods" at kubernetes.io. Container names and labels are
those of the dockershim.
"""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.base.kubeapi.conditions import condition
from labkit.cluster.kube.kubelet.actions import RunProbe
from labkit.daemon.kube.kubelet.action_log import ActionLog
from labkit.daemon.workloads.memory_reserve import InsufficientMemory
from tests.unit.daemon.kube.kubelet.fake_node import IMAGE, NODE_ADDRESS, pod

pytestmark = pytest.mark.long

ALL_CPU = {"resources": {"requests": {"cpu": "2"}}}


def test_a_pod_runs_in_its_sandbox_and_its_status_is_reported(node):
    status = node.apply(pod()).status()
    assert (status["phase"], status["hostIP"]) == ("Running", NODE_ADDRESS)
    sandbox, container = node.container("POD"), node.container()
    assert sandbox.state["Running"]
    assert container.host_config["NetworkMode"] == f"container:{sandbox.id}"
    assert node.container_status()["containerID"] == f"docker://{container.id}"
    labels = {"io.kubernetes.pod.name": "web", "io.kubernetes.pod.namespace": "shop"}
    assert container.labels.items() >= labels.items()


def test_a_pods_actions_are_listed_in_order(node):
    entries = node.apply(pod()).kubelet.actions_for("web-uid")
    assert [entry[:2] for entry in entries] == [
        ("mount", ""),
        ("sandbox", ""),
        ("look", IMAGE),
        ("create", "c"),
        ("start", "c"),
    ]


def test_the_action_log_forgets_the_oldest_pods():
    log = ActionLog()
    for number in range(1000):
        log.add(str(number), RunProbe("c", 0, "liveness"), 0.0)
    assert (len(log.of("0")), len(log.of("999"))) == (0, 1)


def test_events_name_the_list_that_their_container_is_in(node):
    node.apply(pod(initContainers=[{"name": "i", "image": IMAGE}])).exit(0, "i")
    assert [event.about for event in node.api.events if event.reason == "Started"] == [
        "pods/shop/web#spec.initContainers{i}",
        "pods/shop/web#spec.containers{c}",
    ]


def test_a_pod_becomes_ready_when_another_controller_opens_its_readiness_gate(node):
    value = pod(readinessGates=[{"conditionType": "a.io/lb"}])
    assert condition(node.apply(value).status(), "Ready")["status"] == "False"
    node.apply({**value, "status": {"conditions": [{"type": "a.io/lb", "status": "True"}]}})
    assert condition(node.status(), "Ready")["status"] == "True"


def test_a_deleted_pod_is_stopped_and_removed_before_its_object(node):
    container = node.apply(pod()).container()
    hosts_file = node.file("/etc/hosts")
    node.delete(grace_s=7)
    assert container.stop_timeouts == [7]
    assert not node.engine.containers.by_id
    assert not hosts_file.parent.exists()
    assert node.status()["phase"] == "Succeeded"
    assert node.api.view.value("pods/shop/web") is None


def test_a_force_deleted_pod_is_killed(node):
    container = node.apply(pod()).container()
    node.api.delete("pods/shop/web")
    assert not node.run().engine.containers.by_id
    assert container.stop_timeouts == [0]


def test_a_finished_pod_keeps_its_containers_and_stops_its_sandbox(node):
    node.apply(pod(restartPolicy="Never")).exit(137, is_oom=True)
    assert node.container_status()["state"]["terminated"]["reason"] == "OOMKilled"
    assert not node.container("POD").state["Running"]


def test_a_crash_loop_keeps_the_files_and_containers_of_two_attempts(node):
    node.apply(pod()).exit(1).exit(1).run(10)
    assert node.container_status()["restartCount"] == 2
    assert [container.name[-2:] for container in node.containers()] == ["_1", "_2"]
    logs = node.file("/dev/termination-log").parent.iterdir()
    assert sorted(path.name for path in logs) == ["c.1", "c.2"]


def test_a_container_that_a_user_removed_is_replaced(node):
    container = node.apply(pod()).container()
    node.loop.run_until_complete(node.engine.containers.remove(container.id))
    assert node.run().container_status()["lastState"]["terminated"]["exitCode"] == 137
    assert node.container().state["Running"]


@pytest.mark.parametrize(
    ("operation", "error", "message"),
    [
        ("create", InvalidParameter("no"), "Error: Error response from daemon: no"),
        ("start", InvalidParameter("no"), "Error: failed to start container: no"),
        ("create", InsufficientMemory("full"), "Error: full"),
        ("start", InsufficientMemory("full"), "Error: full"),
    ],
)
def test_an_engines_error_becomes_an_event(node, operation, error, message):
    node.apply(pod()).engine.containers.errors[operation] = error
    assert node.exit(1).messages("Failed") == [message]


def test_a_pod_that_cannot_be_synced_does_not_affect_the_others(node):
    node.apply(pod("broken", activeDeadlineSeconds="soon")).apply(pod())
    assert [event.about for event in node.api.events if event.reason == "FailedSync"][:1] == [
        "pods/shop/broken"
    ]
    assert node.status()["phase"] == "Running"


def test_a_field_without_effect_is_named_in_an_event(node):
    [message] = node.apply(pod(runtimeClassName="gvisor")).messages("NotImplemented")
    assert message.startswith("spec.runtimeClassName has no effect")


@pytest.mark.parametrize(("kind", "phase"), [("Localhost", "Pending"), ("Unconfined", "Running")])
def test_a_pod_with_a_rule_that_is_not_enforced_does_not_start(node, kind, phase):
    node.apply(pod(securityContext={"appArmorProfile": {"type": kind}}))
    assert node.status()["phase"] == phase
    if phase == "Pending":
        waiting = node.status()["containerStatuses"][0]["state"]["waiting"]
        assert waiting["reason"] == "CreateContainerConfigError"
        assert waiting["message"].endswith("use seccompProfile or capabilities")


def test_the_rule_of_a_debug_container_does_not_stop_the_others(node):
    context = {"appArmorProfile": {"type": "Localhost"}}
    debug = {"name": "debug", "image": "busybox", "securityContext": context}
    node.apply(pod(ephemeralContainers=[debug]))
    assert "running" in node.status()["containerStatuses"][0]["state"]
    assert "waiting" in node.status()["ephemeralContainerStatuses"][0]["state"]


# -- admission -------------------------------------------------------------------------------------


def test_a_pod_that_does_not_fit_is_rejected_and_the_running_one_stays(node):
    node.apply(pod("first", ALL_CPU)).apply(pod("second", ALL_CPU)).run(2)
    assert (node.status("first")["phase"], node.status("second")["reason"]) == (
        "Running",
        "OutOfcpu",
    )
    assert node.status("second")["message"].startswith("Pod was rejected: Node didn't have enough")
    assert node.messages("OutOfcpu")
    assert not node.containers("POD", "second")


def test_a_finished_pod_leaves_its_room_to_the_next(node):
    node.apply(pod("first", ALL_CPU, restartPolicy="Never")).exit(0, of="first")
    assert node.apply(pod("second", ALL_CPU)).status("second")["phase"] == "Running"


def test_a_pod_that_an_earlier_kubelet_admitted_comes_first(node):
    node.api.put("pods/shop/a", pod("a", ALL_CPU))
    started = {"status": {"startTime": "2020-01-01T00:00:00Z"}}
    node.api.put("pods/shop/b", pod("b", ALL_CPU) | started)
    node.start().run(3)
    assert (node.status("a")["phase"], node.status("b")["phase"]) == ("Failed", "Running")


@pytest.mark.parametrize(("config_hash", "phase"), [("web-uid", "Running"), ("forged", "Failed")])
def test_only_a_real_static_pod_skips_admission(node, config_hash, phase):
    metadata = {"annotations": {"kubernetes.io/config.hash": config_hash}}
    node.apply(pod(metadata=metadata, nodeSelector={"zone": "b"}))
    assert node.run(2).status()["phase"] == phase


def test_static_pods_run_before_the_api_server_sends_updates(node):
    node.api.static_pods["web-uid"] = pod()
    assert node.start().run().container().state["Running"]


# -- outages and restarts --------------------------------------------------------------------------


def test_containers_restart_during_an_outage_and_are_reported_after_it(node):
    node.apply(pod()).api.go_down()
    assert node.exit(1).run(3).container().state["Running"]
    node.api.is_down = False
    assert node.run(2).container_status()["restartCount"] == 1
    assert len(node.messages("Started")) == 2


def test_an_api_server_that_lost_a_status_receives_it_again(node):
    node.apply(pod()).api.go_down()
    node.run().api.statuses.clear()
    node.api.is_down = False
    assert node.run(2).status()["phase"] == "Running"


def test_a_new_kubelet_adopts_running_containers_and_their_addresses(node):
    before = node.apply(pod()).exit(3).container_status()
    node.stop()
    assert node.api.is_closed
    node.api.statuses.clear()
    node.apply(pod("next"))
    for field in ("containerID", "restartCount", "state", "lastState"):
        assert node.container_status()[field] == before[field]
    assert [node.status(name)["podIP"] for name in ("web", "next")] == ["10.244.1.2", "10.244.1.3"]


def test_a_new_kubelet_removes_the_pods_that_were_deleted_meanwhile(node):
    node.apply(pod()).stop()
    node.api.delete("pods/shop/web")
    assert not node.start().run().engine.containers.by_id


def test_a_stopped_kubelet_does_nothing_more(node):
    node.apply(pod(container={"image": "missing"})).stop()
    assert len(node.run(30).engine.images.pulls) == 1
    node.proxy.close.assert_awaited_once()
    node.worker.close.assert_called_once()


def test_a_pod_stays_ready_while_its_container_is_replaced_unless_the_pull_fails(node):
    node.engine.images.add("busybox:2")
    node.apply(pod())
    node.api.requests.clear()
    node.apply(pod(container={"image": "busybox:2"}))
    assert node.container_status()["restartCount"] == 1
    for body in node.api.bodies("/reports"):
        for _, _, status in body.get("statuses", ()):
            assert status["containerStatuses"][0]["ready"]
    node.apply(pod(container={"image": "missing:1"}))
    assert node.container_status()["state"]["waiting"]["reason"] == "ErrImagePull"


def test_a_volume_that_no_container_mounts_is_not_set_up(node):
    node.apply(pod(volumes=[{"name": "v", "configMap": {"name": "absent"}}]))
    assert node.status()["phase"] == "Running"
