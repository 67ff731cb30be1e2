"""The addresses of a node's pods, and what its kubelet passes to the node's network.

Follows "The Kubernetes network model" and "Network Policies" at kubernetes.io. Addresses are given
out in turn, as by the CNI plugin host-local.
"""

import pytest

from labkit.base.errors import Unavailable
from labkit.daemon.workloads.memory_reserve import InsufficientMemory
from tests.unit.daemon.kube.kubelet.fake_node import NODE_ADDRESS, pod

pytestmark = pytest.mark.long

ONE_ADDRESS = "10.244.1.0/30"
DENY_INGRESS = {
    "metadata": {"name": "deny", "namespace": "shop"},
    "spec": {"podSelector": {"matchLabels": {"app": "a"}}, "policyTypes": ["Ingress"]},
}


def service(**spec):
    return {"metadata": {"name": "db", "namespace": "shop"}, "spec": spec}


def test_a_pod_is_connected_with_an_address_from_the_nodes_range(node):
    assert node.apply(pod()).status()["podIP"] == "10.244.1.2"
    uid, _, address = node.links.connect.await_args.args
    assert (uid, address) == ("web-uid", "10.244.1.2")
    assert node.container("POD").host_config["Dns"] == ["10.96.0.10"]
    assert node.file("/etc/hosts").read_text().endswith("10.244.1.2\tweb\n")


def test_a_pod_on_the_host_network_has_the_nodes_address(node):
    assert node.apply(pod(hostNetwork=True)).status()["podIP"] == NODE_ADDRESS
    node.links.connect.assert_not_called()


def test_a_dead_sandbox_is_replaced_and_its_address_is_released(node):
    node.api.pod_cidr = ONE_ADDRESS
    node.apply(pod()).exit(137, "POD")
    [sandbox] = node.containers("POD")
    assert node.container().host_config["NetworkMode"] == f"container:{sandbox.id}"
    assert (node.status()["podIP"], node.container_status()["restartCount"]) == ("10.244.1.2", 1)


def test_a_pod_waits_until_a_deleted_pod_releases_its_address(node):
    node.api.pod_cidr = ONE_ADDRESS
    node.apply(pod("first")).apply(pod())
    assert "no IP addresses available" in node.messages("FailedCreatePodSandBox")[0]
    assert node.delete("first").run(2).status()["phase"] == "Running"


def test_deleting_a_finished_pod_does_not_release_the_address_of_its_successor(node):
    node.api.pod_cidr = ONE_ADDRESS
    node.apply(pod("job", restartPolicy="Never")).exit(0, of="job")
    assert node.apply(pod()).status()["podIP"] == "10.244.1.2"
    assert "podIP" not in node.delete("job").apply(pod("third")).status("third")


def test_a_sandbox_without_memory_to_start_leaves_nothing_behind(node):
    node.api.pod_cidr = ONE_ADDRESS
    node.engine.containers.errors["start"] = InsufficientMemory("full")
    assert not node.apply(pod()).engine.containers.by_id
    node.engine.containers.errors.clear()
    assert node.run(2).status()["phase"] == "Running"


def test_no_sandbox_is_created_while_the_machine_is_full(node):
    node.set_available_memory(150 << 20)
    assert node.apply(pod()).messages("FailedCreatePodSandBox")
    assert not node.engine.containers.by_id


def test_a_network_policy_is_in_force_before_its_pod_is_connected(node):
    def isolated_addresses():
        return [group.pods for group in node.firewall.call_args.args[0]]

    at_connection = []
    node.links.connect.side_effect = lambda *_: at_connection.append(isolated_addresses())
    node.api.put("networkpolicies.networking.k8s.io/shop/deny", DENY_INGRESS)
    node.apply(pod("other")).apply(pod(metadata={"labels": {"app": "a"}}))
    assert at_connection == [[], [("10.244.1.3",)]]
    node.api.delete("networkpolicies.networking.k8s.io/shop/deny")
    node.run()
    assert isolated_addresses() == []


def test_other_nodes_get_routes_and_a_failure_is_an_event(node):
    node.start().links.route.return_value = {"10.244.2.0/24": "unreachable"}
    other = {
        "metadata": {"name": "n2"},
        "spec": {"podCIDR": "10.244.2.0/24"},
        "status": {"addresses": [{"type": "InternalIP", "address": "192.168.99.3"}]},
    }
    node.api.put("nodes/n2", other)
    node.run().links.route.assert_awaited_with({"10.244.2.0/24": "192.168.99.3"})
    assert node.messages("FailedToCreateRoute") == [
        "Could not create route 10.244.2.0/24 via 192.168.99.3: unreachable"
    ]


def test_the_service_proxy_starts_with_the_full_state(node):
    node.start().proxy.open.assert_awaited_once()
    node.proxy.replace.assert_awaited_once_with({})
    node.proxy.set_load_balancer_addresses.assert_awaited_once_with([])


def test_the_service_proxy_receives_services_without_their_invalid_entries(node):
    node.start().api.put("services/shop/db", service(externalIPs=["192.0.2.1", "nonsense"]))
    node.run().proxy.replace.assert_awaited_with(
        {"services/shop/db": service(externalIPs=["192.0.2.1"])}
    )
    assert node.proxy.replace.await_count == 2
    assert node.messages("InvalidEntry") == ["Ignoring invalid entry of externalIPs: 'nonsense'"]


def test_a_failed_update_of_the_service_proxy_is_repeated(node):
    node.proxy.replace.side_effect = [Unavailable("busy"), None]
    assert node.start().proxy.replace.await_count == 2


def test_host_ports_are_open_while_their_pod_has_an_address(node):
    value = pod(container={"ports": [{"containerPort": 80, "hostPort": 8080}]})
    node.apply(value).proxy.open_ports.assert_awaited_with([(value, "10.244.1.2")])
    node.delete().proxy.open_ports.assert_awaited_with([])


def test_an_invalid_host_port_is_named_in_an_event(node):
    node.apply(pod(container={"ports": [{"containerPort": 80, "hostPort": 70000}]}))
    assert node.messages("InvalidHostPort")[0].startswith("Ignoring hostPort 70000")
