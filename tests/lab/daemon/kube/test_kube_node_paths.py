"""A node has /etc/kubernetes/manifests, /var/log/pods and a shell."""

import sys

import pexpect
import pytest

from tests.lab.daemon.kube.test_kube_gateway import Cluster, until

pytestmark = pytest.mark.root

MANIFEST = """\
kind: Pod
metadata: {name: fixed}
spec: {containers: [{name: c, image: busybox, command: [sh, -c, echo hello; sleep 1d]}]}
"""


@pytest.fixture(scope="module")
def cluster(lab):
    cluster = Cluster(lab)
    cluster.labkit("kube", "start")
    yield cluster
    cluster.labkit("kube", "delete")


def test_a_static_pod_follows_its_file_and_outlives_its_mirror_pod(cluster):
    def on_node(script, stdin=""):
        return cluster.labkit("host", "--node", "kube-1", "sh", "-c", script, stdin=stdin)

    def pods(*flags):
        return cluster.labkit("kubectl", "get", "pods", *flags)

    on_node("cat > /etc/kubernetes/manifests/fixed.yaml", MANIFEST)
    until(lambda: "Running" in pods())
    assert cluster.labkit("kubectl", "logs", "fixed-kube-1") == "hello\n"
    assert "hello" in on_node("cat /var/log/pods/default_fixed-kube-1_*/c/0.log")
    assert "hello" in on_node("cat /var/log/containers/fixed-kube-1_default_c-*.log")
    container = pods("-ojsonpath={..containerID}")
    cluster.labkit("kubectl", "delete", "pod", "fixed-kube-1")
    until(lambda: "Running" in pods())
    assert pods("-ojsonpath={..containerID}") == container
    on_node("mv /etc/kubernetes/manifests/fixed.yaml /tmp")
    until(lambda: not pods())
    until(lambda: "fixed" not in on_node("ls /var/log/pods /var/log/containers"))


def test_a_nodes_shell_has_a_terminal_with_job_control(cluster):
    argv = ["-m", "labkit.cli", "host", "--node", "kube-1"]
    with pexpect.spawn(sys.executable, argv, env=cluster.lab.env, timeout=60) as shell:
        shell.expect("root@kube-1:/# ")
        shell.setwinsize(31, 97)
        shell.sendline("sh -c 'echo $((6 * 7))nd; exec sleep 1d'")
        shell.expect("42nd")
        shell.sendintr()
        shell.expect("# ")
        shell.sendline("stty size; exit 3")
        shell.expect("31 97")
        shell.expect(pexpect.EOF)
        assert shell.wait() == 3
