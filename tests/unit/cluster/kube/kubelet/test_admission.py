"""Which pods a node rejects. Reasons and messages are those of pkg/kubelet/lifecycle."""

import pytest

from labkit.cluster.kube.kubelet.actions import RunSandbox
from labkit.cluster.kube.kubelet.pod_state import REJECTED
from labkit.cluster.kube.scheduler.node_admission import rejections
from tests.unit.cluster.kube.kubelet.test_pod_lifecycle import Node, pod

NODE = {
    "metadata": {"name": "n", "labels": {"disk": "ssd"}},
    "status": {"allocatable": {"cpu": "2", "memory": "1Ki", "pods": "3"}},
}
PORT = {"ports": [{"containerPort": 80, "hostPort": 80}]}


def requests(**amounts):
    return {"resources": {"requests": amounts}}


def sysctl(name):
    return {"securityContext": {"sysctls": [{"name": name, "value": "1"}]}}


@pytest.mark.parametrize(
    ("container", "spec", "reason", "message"),
    [
        (
            requests(cpu="4000"),
            {},
            "OutOfcpu",
            "cpu, requested: 4000000, used: 500, capacity: 2000",
        ),
        (requests(memory="1025"), {}, "OutOfmemory", "requested: 1025, used: 0, capacity: 1024"),
        ({}, {"nodeSelector": {"disk": "hdd"}}, "NodeAffinity", "Pod's node affinity/selector"),
        (PORT, {}, "NodePorts", "free ports for the requested pod ports"),
        ({}, sysctl("kernel.msgmax"), "SysctlForbidden", '"kernel.msgmax" not allowlisted'),
        (
            {},
            {**sysctl("net.ipv4.tcp_rmem"), "hostNetwork": True},
            "SysctlForbidden",
            "host net enabled",
        ),
        ({}, {"os": {"name": "windows"}}, "PodOSNotSupported", "doesn't match node OS"),
        (requests(cpu="1500m"), {"nodeSelector": {"disk": "ssd"}}, "", ""),
        (requests(**{"example.com/gpu": "1"}), sysctl("kernel/shm_rmid_forced"), "", ""),
    ],
)
def test_admission_of_a_pod_accounts_for_the_running_ones(container, spec, reason, message):
    running = pod({**PORT, **requests(cpu="500m")})
    actual = rejections([pod(container, **spec)], [running], NODE).get("u", ("", ""))
    assert actual[0] == reason
    assert actual[1].endswith(message)


def test_pods_that_arrive_together_count_against_each_other():
    pods = [{**pod({}), "metadata": {"uid": uid, "creationTimestamp": uid}} for uid in "4321"]
    assert {uid: failure.reason for uid, failure in rejections(pods, [], NODE).items()} == {
        "4": "OutOfpods"
    }


@pytest.mark.parametrize(("effect", "is_rejected"), [("NoSchedule", False), ("NoExecute", True)])
def test_only_noexecute_taints_count(effect, is_rejected):
    node = {**NODE, "spec": {"taints": [{"key": "k", "effect": effect}]}}
    assert bool(rejections([pod({})], [], node)) == is_rejected


@pytest.mark.parametrize(
    ("reason", "message"), [("OutOfcpu", REJECTED + "full"), ("Evicted", "low")]
)
def test_a_failed_pod_never_starts_and_keeps_its_reason(reason, message):
    status = {"phase": "Failed", "reason": reason, "message": message}
    node = Node({**pod({"name": "c"}), "status": status}).run(60)
    assert node.life.report(node.state).items() >= status.items()
    assert not any(isinstance(action, RunSandbox) for action in node.done)
