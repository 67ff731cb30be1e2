"""In-place resize and container restart rules, in the kubelet's state machine."""

from labkit.base.kubeapi.conditions import condition
from labkit.cluster.control.executor import Assigned
from labkit.cluster.kube.kubelet.actions import ActionFailure, ResizePod
from labkit.cluster.kube.kubelet.allocation import lack_of_room, reported_allocation
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import Node, pod


def sized(cpu, generation=1, **fields):
    value = pod({"name": "c", "resources": {"requests": {"cpu": cpu}}, **fields})
    value["metadata"]["generation"] = generation
    return value


def resizes(node):
    return [action for action in node.done if isinstance(action, ResizePod)]


def test_a_resize_changes_a_running_container_in_place():
    node = Node(sized("100m")).run(1)
    node.feed(Assigned(sized("200m", 2), None))
    assert condition(node.status, "PodResizeInProgress")
    assert node.container("c")["allocatedResources"] == {"cpu": "100m"}
    node.run(1)
    assert [action.container_ids for action in resizes(node)] == [{"c": "c-0"}]
    assert node.container("c")["resources"] == {"requests": {"cpu": "200m"}}
    assert (node.container("c")["restartCount"], node.status["observedGeneration"]) == (0, 2)
    assert not condition(node.status, "PodResizeInProgress")


def test_the_resize_policy_can_restart_a_container():
    policy = [{"resourceName": "cpu", "restartPolicy": "RestartContainer"}]
    node = Node(sized("100m", resizePolicy=policy)).run(1)
    node.feed(Assigned(sized("200m", 2, resizePolicy=policy), None))
    node.run(3)
    assert [action.container_ids for action in resizes(node)] == [{}]
    assert (node.container("c")["restartCount"], node.container("c")["ready"]) == (1, True)


def test_a_deferred_resize_waits_for_room_and_survives_the_kubelet():
    node = Node(sized("100m"), hooks={"resize": ActionFailure("Deferred", "full")}).run(1)
    node.feed(Assigned(sized("200m", 2), None))
    node.run(30)
    assert condition(node.status, "PodResizePending")["reason"] == "Deferred"
    assert [reason for reason, _ in node.told].count("ResizeDeferred") == 1
    stored = {**sized("200m", 2), "status": node.status}
    assert reported_allocation(stored)["c"] == {"requests": {"cpu": "100m"}}
    node.hooks.clear()
    assert node.run(6).container("c")["allocatedResources"] == {"cpu": "200m"}
    assert not condition(node.status, "PodResizePending")


def test_only_growth_needs_room():
    def reason(cpu):
        failure = lack_of_room(sized(cpu), sized("500m"), [sized("1800m")], {"cpu": "2"})
        return failure and failure.reason

    assert [reason(cpu) for cpu in ("400m", "600m", "3")] == [None, "Deferred", "Infeasible"]


def with_rule(action, *codes):
    rule = {"action": action, "exitCodes": {"operator": "In", "values": list(codes)}}
    return {"restartPolicy": "Never", "restartPolicyRules": [rule]}


def test_a_rule_restarts_a_container_only_for_its_exit_codes():
    node = Node(pod({"name": "c", **with_rule("Restart", 42)}), runs={"c": (1, 42)}).run(2)
    assert node.container("c")["restartCount"] == 1
    node.runs["c"] = (1, 7)
    assert node.run(60).status["phase"] == "Failed"
    assert node.container("c")["state"]["terminated"]["exitCode"] == 7


def test_a_containers_restart_policy_overrides_the_pods():
    once = pod({"name": "c"}, init=[{"name": "i", "restartPolicy": "Never"}])
    assert Node(once, runs={"i": (1, 1)}).run(30).status["phase"] == "Failed"
    retried = pod({"name": "c", "restartPolicy": "OnFailure"}, restartPolicy="Never")
    assert Node(retried, runs={"c": (1, 1)}).run(5).container("c")["restartCount"] == 1


def test_a_rule_restarts_all_containers_from_the_first_init_container():
    watcher = {"name": "w", **with_rule("RestartAllContainers", 88)}
    value = pod({"name": "c"}, watcher, init=[{"name": "i"}], restartPolicy="Never")
    node = Node(value, runs={"i": (1, 0), "w": (5, 88)}).run(3)
    del node.runs["w"]
    node.run(20)
    assert [node.container(name)["restartCount"] for name in "icw"] == [1, 1, 1]
    assert (node.status["phase"], node.state.sandboxes) == ("Running", 1)
    assert condition(node.status, "Ready")["status"] == "True"


def test_a_rule_with_not_in_matches_every_other_exit_code():
    fields = with_rule("Restart", 0)
    fields["restartPolicyRules"][0]["exitCodes"]["operator"] = "NotIn"
    for code, restarts in ((0, 0), (7, 1)):
        node = Node(pod({"name": "c", **fields}), runs={"c": (1, code)}).run(2)
        assert node.container("c")["restartCount"] == restarts


def test_a_withdrawn_resize_is_forgotten():
    node = Node(sized("100m"), hooks={"resize": ActionFailure("Infeasible", "small")}).run(1)
    for generation, cpu in enumerate(("9", "100m", "9"), start=2):
        node.feed(Assigned(sized(cpu, generation)))
        assert not condition(node.status, "PodResizePending")
        assert bool(condition(node.run(1).status, "PodResizePending")) == (cpu == "9")


def test_a_completed_resize_is_recorded_with_the_new_resources():
    node = Node(sized("100m")).run(1)
    node.feed(Assigned(sized("200m", 2)))
    summary = '{"containers":[{"name":"c","resources":{"requests":{"cpu":"200m"}}}]}'
    assert node.run(1).told[-1] == ("ResizeCompleted", f"Pod resize completed: {summary}")


def test_the_reported_allocation_covers_the_pod_and_its_sidecars():
    old, new = ({"requests": {"cpu": cpu}} for cpu in "12")
    value = pod(init=[{"name": "side", "resources": new}], resources=new)
    assert reported_allocation(value) == {"": new, "side": new}
    status = {"resources": old, "initContainerStatuses": [{"name": "side", "resources": old}]}
    assert reported_allocation({**value, "status": status}) == {"": old, "side": old}
