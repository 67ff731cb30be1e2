"""The cgroup settings of containers and pods, and their change in place.

Follows "Resource Management for Pods and Containers" and "Resize CPU and Memory Resources assigned
to Containers" at kubernetes.io.
"""

import pytest

from labkit.base.kubeapi.conditions import condition
from tests.unit.daemon.kube.kubelet.fake_node import pod

MIB = 1 << 20


def limited(name="web", **limits):
    return pod(name, {"resources": {"limits": limits, "requests": limits}})


@pytest.mark.parametrize(
    ("resources", "shares"),
    [({}, 2), ({"requests": {"cpu": "250m"}, "limits": {"cpu": "1"}}, 256)],
)
def test_cpu_shares_follow_the_request(node, resources, shares):
    node.apply(pod(container={"resources": resources}))
    assert node.container().host_config["CpuShares"] == shares


def test_pod_level_limits_are_on_a_parent_cgroup_that_follows_a_resize(node):
    for size in (64, 128):
        node.apply(pod(resources={"limits": {"memory": f"{size}Mi", "cpu": "1"}}))
        [(parent, limits)] = node.engine.ports.runtime.cgroups.limits.items()
        assert (limits.memory_bytes, limits.nano_cpus) == (size * MIB, 10**9)
        assert node.status()["resources"]["limits"]["memory"] == f"{size}Mi"
        assert node.container("POD").host_config["CgroupParent"] == parent
        expected = {"CgroupParent": parent, "Memory": size * MIB}
        assert node.container().host_config.items() >= expected.items()


def test_a_pod_level_limit_that_the_machine_cannot_enforce_is_an_event(node):
    node.engine.ports.runtime.cgroups.warnings = ["no memory controller"]
    node.apply(pod("plain")).apply(pod(resources={"limits": {"memory": "64Mi"}}))
    assert node.messages("NotImplemented") == ["spec.resources: no memory controller"]


def test_a_resize_updates_the_running_container(node):
    node.apply(limited(cpu="1500m")).apply(limited(cpu="2"))
    [container] = node.containers()
    assert container.host_config["NanoCpus"] == 2 * 10**9


def test_a_resize_is_deferred_until_another_pod_has_finished(node):
    other = limited("other", cpu="1")
    other["spec"]["restartPolicy"] = "Never"
    node.apply(other).apply(limited(cpu="1")).apply(limited(cpu="2"))
    assert condition(node.status(), "PodResizePending")["message"] == (
        "Node didn't have enough resource: cpu, requested: 2000, used: 1000, capacity: 2000"
    )
    assert node.exit(1).container().host_config["NanoCpus"] == 10**9  # a restart changes nothing
    assert node.exit(0, of="other").run(5).container().host_config["NanoCpus"] == 2 * 10**9


def test_a_memory_limit_is_not_lowered_below_the_usage(node):
    node.apply(limited(memory="64Mi")).container().memory_bytes = 40 * MIB
    node.apply(limited(memory="32Mi"))
    failure = condition(node.status(), "PodResizeInProgress")
    assert failure["reason"] == "Error"
    assert f"memory limit ({32 * MIB}) below current usage ({40 * MIB})" in failure["message"]
    assert node.container().host_config["Memory"] == 64 * MIB


def test_pod_level_resources_cannot_be_added_to_a_running_pod(node):
    node.apply(pod()).apply(pod(resources={"limits": {"memory": "64Mi"}}))
    assert condition(node.status(), "PodResizePending")["reason"] == "Infeasible"
