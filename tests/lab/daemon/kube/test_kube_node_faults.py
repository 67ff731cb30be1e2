"""A lost node and a lost control-plane node, as Kubernetes documents them.

The node's cases run on the built-in and on the upstream control plane, with the same expectations.
"""

import json
import shutil

import pytest

from labkit.base.kubeapi.programs import DIRECTORY_VARIABLE, installed_programs
from tests.lab.conftest import private_lab
from tests.lab.daemon.swarm.test_docker_services import until

from .test_kube_upstream import Cluster

pytestmark = [
    pytest.mark.slow,
    pytest.mark.namespaces,
    pytest.mark.timeout(600),
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]
UPSTREAM = pytest.param(
    ["--upstream"],
    id="upstream",
    marks=pytest.mark.skipif(
        not installed_programs(),
        reason=f"needs etcd and kube-apiserver, on PATH or in {DIRECTORY_VARIABLE}",
    ),
)
UNREACHABLE = "node.kubernetes.io/unreachable"
WAIT_S = 150


class FaultyCluster(Cluster):
    def get(self, *args):
        return json.loads(self.kubectl("get", *args, "-o", "json"))

    def until_ready(self, status, *args):
        def has_status():
            conditions = self.get(*args)["status"]["conditions"]
            return {row["type"]: row["status"] for row in conditions}["Ready"] == status

        until(has_status, WAIT_S)

    def start_pod(self, name, node, toleration_s=3600):
        toleration = {"key": UNREACHABLE, "operator": "Exists", "effect": "NoExecute"}
        probe = {"httpGet": {"path": "/hostname", "port": 80}, "timeoutSeconds": 5}
        container = {"name": name, "image": "busybox", "command": ["httpd", "-f", "-h", "/etc"]}
        spec = {
            "nodeName": node,
            "terminationGracePeriodSeconds": 1,
            "tolerations": [toleration | {"tolerationSeconds": toleration_s}],
            "containers": [container | {"livenessProbe": probe}],
        }
        overrides = json.dumps({"spec": spec})
        until(lambda: self.kubectl("run", name, "--image=busybox", "--overrides", overrides))
        self.until_ready("True", "pod", name)

    def client_succeeds(self, *command):
        script = f"{' '.join(command)} >/dev/null 2>&1; echo $?"
        return self.kubectl("exec", "client", "--", "sh", "-c", script) == "0\n"

    def taints(self, node):
        taints = self.get("node", node)["spec"].get("taints", ())
        return sorted(taint["effect"] for taint in taints if taint["key"] == UNREACHABLE)

    def populate(self, node):
        self.start_pod(f"stays-{node}", node)
        self.start_pod(f"leaves-{node}", node, toleration_s=1)
        self.kubectl("expose", "pod", f"stays-{node}", "--port=80")
        until(lambda: self.answers_on(node))

    def answers_on(self, node):
        address = self.get("pod", f"stays-{node}")["status"]["podIP"]
        return self.client_succeeds("timeout 3 wget -qO-", f"{address}/hostname")

    def is_endpoint_ready(self, node):
        slices = self.get("endpointslices", "-l", f"kubernetes.io/service-name=stays-{node}")
        return slices["items"][0]["endpoints"][0]["conditions"]["ready"]

    def expect_lost(self, node, fault):
        self.until_ready("Unknown", "node", node)
        until(lambda: self.taints(node) == ["NoExecute", "NoSchedule"], WAIT_S)
        self.until_ready("False", "pod", f"stays-{node}")
        until(lambda: not self.is_endpoint_ready(node))
        until(lambda: self.get("pod", f"leaves-{node}")["metadata"]["deletionTimestamp"])
        assert not self.answers_on(node)
        assert ":10250" in self.attempt("logs", f"stays-{node}").stderr
        # Only the kubelet can confirm the deletion.
        assert "Terminating" in self.kubectl("get", "pod", f"leaves-{node}")
        if fault == "partition":
            assert f"leaves-{node}" in self.labkit("docker", "--context", node, "ps")

    def repair(self, node, fault):
        repairs = {"partition": ["heal"], "kill": ["restart", node], "pause": ["resume", node]}
        self.labkit("chaos", *repairs[fault])

    def expect_back(self, node, fault):
        self.until_ready("True", "node", node)
        until(lambda: not self.taints(node))
        self.until_ready("True", "pod", f"stays-{node}")
        until(lambda: self.is_endpoint_ready(node) and self.answers_on(node))
        until(lambda: f"leaves-{node}" not in self.kubectl("get", "pods"))
        [container] = self.get("pod", f"stays-{node}")["status"]["containerStatuses"]
        assert container["restartCount"] == (fault == "kill")
        assert self.kubectl("exec", f"stays-{node}", "--", "hostname") == f"stays-{node}\n"


@pytest.mark.parametrize("flags", [pytest.param([], id="builtin"), UPSTREAM])
def test_nodes_that_are_cut_off_killed_and_paused(flags):
    faults = {"kube-2": "partition", "kube-3": "kill", "kube-4": "pause"}
    with private_lab() as lab:
        cluster = FaultyCluster(lab)
        # Kubernetes stops evicting when more than 55% of a small cluster is lost.
        cluster.labkit("kube", "start", "--nodes", "6", *flags)
        cluster.start_pod("client", "kube-1")
        for node in faults:
            cluster.populate(node)
        address = cluster.get("service", "stays-kube-2")["spec"]["clusterIP"]
        until(lambda: cluster.client_succeeds("wget -qO-", f"{address}/hostname"))
        assert not cluster.client_succeeds("ping -c 1 -W 2", address)
        assert cluster.client_succeeds(
            "ping -c 1", cluster.get("pod", "stays-kube-2")["status"]["podIP"]
        )
        for node, fault in faults.items():
            cluster.labkit("chaos", fault, node)
        for phase in (cluster.expect_lost, cluster.repair, cluster.expect_back):
            for node, fault in faults.items():
                phase(node, fault)


@pytest.mark.parametrize("fault", ["partition", "kill", "pause"])
def test_the_control_plane_node_with_the_controllers_is_lost(fault):
    with private_lab() as lab:
        cluster = FaultyCluster(lab)

        def holder():
            lease = cluster.get("lease", "-n", "kube-system", "kube-controller-manager")
            return lease["spec"]["holderIdentity"].partition("_")[0]

        def servers():
            return len(cluster.get("endpointslice", "kubernetes")["endpoints"])

        cluster.labkit("kube", "start", "--control-planes", "3")
        until(lambda: servers() == 3 and holder())
        node = holder()
        others = sorted({"kube-1", "kube-2", "kube-3"} - {node})
        cluster.start_pod("client", others[0])
        cluster.populate(node)
        until(lambda: cluster.kubectl("top", "pod", f"stays-{node}"))
        cluster.labkit("chaos", fault, node)
        until(lambda: holder() in others and servers() == 2)
        cluster.expect_lost(node, fault)
        assert not any(map(cluster.taints, others))
        until(lambda: node not in cluster.kubectl("top", "pods"))
        cluster.repair(node, fault)
        cluster.expect_back(node, fault)
        until(lambda: servers() == 3)
