"""The mirror pods, the Corefile and the logs of what each node runs for kube-system."""

from labkit.cluster.control.executor import Logs
from labkit.cluster.kube.system_pods import COREFILE, COREFILE_KEY
from labkit.daemon.kube.controlplane.kubelet_endpoints import KubeletEndpoints
from labkit.daemon.kube.controlplane.node_updates import NodeSet
from labkit.daemon.kube.proxy.component_log import ComponentLog, ComponentLogStream

DNS = "pods/kube-system/kube-dns-n"
READY = "conditions: [{type: Ready, status: '%s', lastTransitionTime: '2023-11-14T22:13:20Z'}]"


async def test_the_pods_follow_a_node_with_a_kubelet_but_are_not_sent_to_it(plane):
    addresses = "addresses: [{type: InternalIP, address: 192.0.2.1}]"
    await plane.create("nodes/n", f"status: {{{addresses}, {READY % True}}}")
    assert not plane.view.count("pods")
    node_set = NodeSet(plane.view, "n")
    plane.cluster.subscribe(node_set.changed)
    await plane.create("leases.coordination.k8s.io/kube-node-lease/n")
    uid = plane.view.value(DNS)["metadata"]["uid"]
    assert node_set.take()["pods"] == NodeSet(plane.view, "n").take()["pods"] == {}
    assert "addresses" in plane.view.value("endpoints/kube-system/kube-dns")["subsets"][0]

    await plane.delete(DNS, gracePeriodSeconds=30)
    assert plane.view.value(DNS)["metadata"]["uid"] != uid
    await plane.patch("nodes/n", f"status: {{{READY % 'Unknown'}}}", "status")
    assert "addresses" not in plane.view.value("endpoints/kube-system/kube-dns")["subsets"][0]
    await plane.delete("nodes/n")
    assert not plane.view.count("pods")


async def test_an_edit_of_the_corefile_that_is_not_followed_draws_a_warning(plane):
    edited = COREFILE.replace("errors", "log\n  forward . 192.0.2.53").replace("\n", "\\n")
    (warning,) = await plane.patch(COREFILE_KEY, f'data: {{Corefile: "{edited}"}}')
    assert warning.startswith('the Corefile\'s "forward . 192.0.2.53" is stored but has no effect')


async def test_a_log_can_be_tailed_and_followed_and_keeps_control_characters_out(tmp_path):
    log = ComponentLog(tmp_path, "kube-dns")
    assert await ComponentLogStream(log, Logs()).read() is None
    log.write("one")
    log.write("two\n\x1b")
    stream = ComponentLogStream(log, Logs(tail=1, follow=True))
    assert await stream.read() == (1, b"two\\n\\x1b\n")
    log.write("three")
    assert await stream.read() == (1, b"three\n")


async def test_a_worker_that_registers_as_a_control_plane_node_gets_the_role(plane):
    endpoints = KubeletEndpoints(plane.cluster, lambda: 0.0, plane.tokens, lambda _: None)
    role = {"node-role.kubernetes.io/control-plane": ""}
    for labels in ({"disk": "ssd"}, role):
        await endpoints._register("n", {"labels": labels, "status": {}})
    assert plane.view.value("nodes/n")["metadata"]["labels"] == {"disk": "ssd", **role}
