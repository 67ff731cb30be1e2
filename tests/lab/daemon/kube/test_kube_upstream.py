"""The upstream control plane with the lab's nodes. The tests share one cluster."""

import base64
import json
import shutil
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from labkit.base.kubeapi.programs import DIRECTORY_VARIABLE, installed_programs
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject
from tests.lab.conftest import private_lab

pytestmark = [
    pytest.mark.slow,
    pytest.mark.namespaces,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
    pytest.mark.skipif(
        not installed_programs(),
        reason=f"needs etcd and kube-apiserver, on PATH or in {DIRECTORY_VARIABLE}",
    ),
]

WEBHOOK = """
import http.server, json, ssl
class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        status = {"message": "refused by the pod"}
        uid = review.pop("request")["uid"]
        review["response"] = {"uid": uid, "allowed": False, "status": status}
        self.send_response(200)
        self.send_header("Content-Length", str(len(json.dumps(review))))
        self.end_headers()
        self.wfile.write(json.dumps(review).encode())
server = http.server.HTTPServer(("", 443), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/tls/tls.crt", "/tls/tls.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


class Cluster:
    """The commands of a user of one lab."""

    def __init__(self, lab):
        self.lab = lab

    def run(self, *argv, stdin=""):
        return subprocess.run(
            argv, env=self.lab.env, input=stdin, capture_output=True, text=True, timeout=240
        )

    def labkit(self, *args, status=0):
        result = self.run(sys.executable, "-m", "labkit.cli", *args)
        assert result.returncode == status, result.stderr + self.lab.log()
        return result.stdout + result.stderr

    def attempt(self, *args, stdin=""):
        paths = self.lab.paths
        flags = ("--kubeconfig", str(paths.kubeconfig), "--cache-dir", f"{self.lab.folder}/cache")
        return self.run("kubectl", *flags, *args, stdin=stdin)

    def kubectl(self, *args, stdin=""):
        result = self.attempt(*args, stdin=stdin)
        assert result.returncode == 0, result.stderr + self.lab.log()
        return result.stdout

    def until(self, text, *args):
        def has_text():
            result = self.attempt(*args)
            return text in result.stdout + result.stderr

        assert wait_until(has_text, 120, every_s=0.5), (self.attempt(*args), self.lab.log())

    def create(self, kind, name, api_version="v1", **fields):
        manifest = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}
        manifest["metadata"]["labels"] = {"app": name}
        self.kubectl("create", "-f", "-", stdin=json.dumps(manifest))

    def pod(self, name, command=("sleep", "1d"), volume=None, image="busybox", **spec):
        container = {"name": "c", "image": image, "command": command}
        if volume is not None:
            container["volumeMounts"] = [{"name": "v", "mountPath": volume[0]}]
            spec["volumes"] = [{"name": "v", **volume[1]}]
        spec |= {"containers": [container], "terminationGracePeriodSeconds": 0}
        self.create("Pod", name, spec=spec)

    def ready(self, pod):
        self.kubectl("wait", "--for=condition=Ready", f"pod/{pod}", "--timeout=120s")

    def etcdctl(self, *args):
        pki = "/etc/kubernetes/pki/etcd"
        tls = (f"--cacert={pki}/ca.crt", f"--cert={pki}/server.crt", f"--key={pki}/server.key")
        return self.kubectl(
            "-n", "kube-system", "exec", "etcd-kube-1", "--", "etcdctl", *tls, *args
        )

    def containers(self, node):
        """Return the ids of the running containers of a node."""
        socket = f"unix://{self.lab.paths.run}/nodes/{node}/docker.sock"
        return set(self.labkit("docker", "-H", socket, "ps", "-q").split())

    @property
    def directory(self):
        return self.lab.paths.host_data("kube-1") / "kubernetes"


@pytest.fixture(scope="module")
def cluster():
    with private_lab(patience_s=120) as lab:
        binaries = lab.folder / "bin"
        binaries.mkdir()
        for name, path in installed_programs().items():
            (binaries / name).symlink_to(path)
        cluster = Cluster(lab)
        cluster.labkit("kube", "start", "--upstream", "--binaries", str(binaries), "--nodes", "2")
        yield cluster
        cluster.labkit("kube", "delete")
        assert not (lab.paths.home / "kube").exists()


def test_nodes_have_the_servers_version_and_name_what_they_ignore(cluster):
    server = json.loads(cluster.kubectl("get", "--raw", "/version"))
    path = "jsonpath={.items[*].status.nodeInfo.kubeletVersion}"
    assert cluster.kubectl("get", "nodes", "-o", path).split() == [server["gitVersion"]] * 2
    cluster.pod("ignored", securityContext={"seLinuxChangePolicy": "Recursive"})
    cluster.until("seLinuxChangePolicy has no effect", "describe", "pod", "ignored")
    cluster.ready("ignored")
    cluster.kubectl("delete", "pod", "ignored")


@pytest.mark.root
def test_a_pod_has_its_own_limit_and_users_and_is_resized(cluster):
    if int(json.loads(cluster.kubectl("get", "--raw", "/version"))["minor"]) < 34:
        pytest.skip("needs Kubernetes 1.34")
    limit = "cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes 2>/dev/null; true"
    cluster.pod("own", hostUsers=False, resources={"limits": {"memory": "64Mi"}})
    cluster.ready("own")
    assert cluster.kubectl("exec", "own", "--", "sh", "-c", limit) == f"{64 << 20}\n"
    assert cluster.kubectl("exec", "own", "--", "cat", "/proc/self/uid_map").split()[2] == "65536"

    def spec(memory):
        resources = {"requests": {"memory": "16Mi"}, "limits": {"memory": memory}}
        container = {"name": "c", "image": "busybox", "command": ["sleep", "1d"]}
        return {"containers": [{**container, "resources": resources}]}

    cluster.create("Pod", "grows", spec=spec("32Mi"))
    cluster.ready("grows")
    patch = json.dumps({"spec": spec("48Mi")})
    cluster.kubectl("patch", "pod", "grows", "--subresource=resize", "-p", patch)
    cluster.until(str(48 << 20), "exec", "grows", "--", "sh", "-c", limit)
    cluster.kubectl("delete", "pod", "own", "grows", "--now")


def test_a_resource_that_never_changes_can_be_watched(cluster):
    path = "/apis/node.k8s.io/v1/runtimeclasses?watch=1&timeoutSeconds=5"
    assert "ERROR" not in cluster.kubectl("get", "--raw", path)


def test_options_that_need_the_built_in_control_plane_are_refused(cluster):
    assert "cannot use --hollow" in cluster.labkit("kube", "start", "--hollow", "1", status=1)
    assert "one node" in cluster.labkit("kube", "start", "--control-planes", "3", status=1)


def test_the_raft_view_says_why_it_cannot_show_etcd(cluster):
    for command in (["raft"], ["view", "raft"]):
        assert "single etcd member" in cluster.labkit(*command, status=1)
    assert "guided tour" in cluster.labkit("view", "raft", "tour")


def test_without_the_scheduler_pods_stay_pending(cluster):
    logs = ("-n", "kube-system", "logs", "kube-scheduler-kube-1")
    cluster.until("Starting Kubernetes Scheduler", *logs)
    (cluster.directory / "manifests/kube-scheduler.yaml").unlink()
    cluster.until("NotFound", "-n", "kube-system", "get", "pod", "kube-scheduler-kube-1")
    cluster.pod("waiting")
    cluster.pod("placed", nodeName="kube-2")
    cluster.ready("placed")
    assert cluster.kubectl("get", "pod", "waiting", "-o", "jsonpath={.spec.nodeName}") == ""
    cluster.labkit("kube", "start", "--upstream")
    cluster.ready("waiting")
    assert "kube-2" in cluster.labkit("view", "scheduler", "waiting")


def test_secrets_are_encrypted_and_a_node_reads_only_its_own(cluster):
    cluster.create("Secret", "password", stringData={"text": "hunter2"})
    cluster.pod("reader", volume=("/s", {"secret": {"secretName": "password"}}), nodeName="kube-2")
    cluster.ready("reader")
    assert cluster.kubectl("exec", "-i", "reader", "--", "cat", "/s/text", "-", stdin="!") == (
        "hunter2!"
    )
    stored = json.loads(cluster.etcdctl("get", "/registry/secrets/default/password", "-w", "json"))
    assert base64.b64decode(stored["kvs"][0]["value"]).startswith(b"k8s:enc:secretbox:")
    for node, status in (("kube-2", 0), ("kube-1", 1)):
        as_node = (f"--as=system:node:{node}", "--as-group=system:nodes")
        assert cluster.attempt("get", "secret", "password", *as_node).returncode == status


def test_the_api_server_calls_a_webhook_in_a_pod(cluster):
    now = datetime.now(UTC)
    authority = Authority.create("webhook", now)
    pair = authority.issue(Subject("hook"), now, timedelta(days=1), names=["hook.default.svc"])
    tls = {"tls.crt": pair.certificate.decode(), "tls.key": pair.key.decode()}
    cluster.create("Secret", "hook", stringData=tls)
    volume = ("/tls", {"secret": {"secretName": "hook"}})
    cluster.pod("hook", ("python", "-c", WEBHOOK), volume, "python:slim", nodeName="kube-2")
    cluster.create("Service", "hook", spec={"selector": {"app": "hook"}, "ports": [{"port": 443}]})
    rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"]}
    webhook = {
        "name": "hook.labkit.test",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "rules": [{**rule, "resources": ["resourcequotas"]}],
        "clientConfig": {
            "service": {"namespace": "default", "name": "hook"},
            "caBundle": base64.b64encode(authority.certificate).decode(),
        },
    }
    kind, api_version = "ValidatingWebhookConfiguration", "admissionregistration.k8s.io/v1"
    cluster.create(kind, "hook", api_version, webhooks=[webhook])
    cluster.until("refused by the pod", "create", "quota", "q", "--dry-run=server")


def test_metrics_are_served_through_the_aggregation_layer(cluster):
    cluster.until("kube-2 ", "top", "nodes", "kube-2", "--no-headers")
    cluster.until("etcd-kube-1 ", "top", "pods", "-n", "kube-system", "-l", "component=etcd")


def test_a_restored_snapshot_brings_back_a_pod_and_ends_a_later_one(cluster):
    cluster.pod("earlier", nodeName="kube-2")
    cluster.ready("earlier")
    cluster.etcdctl("snapshot", "save", "/var/lib/etcd/snapshot.db")
    cluster.kubectl("delete", "pod", "earlier")
    before = cluster.containers("kube-2")
    cluster.pod("later", nodeName="kube-2")
    cluster.ready("later")
    later = cluster.containers("kube-2") - before
    program = "etcdutl" if "etcdutl" in installed_programs() else "etcdctl"
    restore = "snapshot restore /var/lib/etcd/snapshot.db --data-dir=/var/lib/etcd/restored"
    cluster.kubectl("-n", "kube-system", "exec", "etcd-kube-1", "--", program, *restore.split())
    directory = cluster.directory
    socket = f"unix://{cluster.lab.paths.run}/nodes/kube-1/docker.sock"
    (directory / "manifests").rename(directory / "stopped")
    ps = ("docker", "-H", socket, "ps", "-q", "--filter", "name=_kube-system_")
    assert wait_until(lambda: not cluster.labkit(*ps), 60, every_s=0.5)
    shutil.rmtree(directory / "etcd/member")
    (directory / "etcd/restored/member").rename(directory / "etcd/member")
    (directory / "stopped").rename(directory / "manifests")
    cluster.until("restored", "exec", "earlier", "--", "printf", "%sed", "restor")
    assert "NotFound" in cluster.attempt("get", "pod", "later").stderr
    assert wait_until(lambda: not later & cluster.containers("kube-2"), 60, every_s=0.5)
    cluster.labkit("kube", "start")


def test_containers_outlive_a_killed_daemon(cluster):
    cluster.pod("survivor", nodeName="kube-1")
    cluster.ready("survivor")
    before = cluster.containers("kube-1")
    cluster.lab.kill()
    assert "survivor" in cluster.kubectl("get", "pods")
    cluster.lab.start()
    cluster.labkit("kube", "start")
    assert cluster.kubectl("exec", "survivor", "--", "echo", "here") == "here\n"
    assert cluster.containers("kube-1") == before


def test_the_cluster_survives_the_loss_of_its_node_and_a_move_of_the_home(cluster):
    resources = {"requests": {"storage": "1Mi"}}
    claim = {"accessModes": ["ReadWriteOnce"], "resources": resources}
    cluster.create("PersistentVolumeClaim", "data", spec=claim)
    command = ("sh", "-c", "echo started >> /data/log; exec sleep 1d")
    volume = ("/data", {"persistentVolumeClaim": {"claimName": "data"}})
    cluster.pod("writer", command, volume, nodeSelector={"kubernetes.io/hostname": "kube-1"})
    cluster.until("started\n", "exec", "writer", "--", "cat", "/data/log")
    cluster.labkit("chaos", "kill", "kube-1")
    assert "kube-apiserver is not ready" in cluster.labkit("kube", "status", status=1)
    cluster.labkit("chaos", "restart", "kube-1")
    cluster.until("started\n" * 2, "exec", "writer", "--", "cat", "/data/log")

    lab = cluster.lab
    cluster.labkit("kube", "stop")
    lab.down()
    lab.paths = LabPaths(lab.paths.home.rename(lab.folder / "moved"), lab.paths.run)
    lab.start()
    cluster.labkit("kube", "start")
    cluster.until("started\n" * 3, "exec", "writer", "--", "cat", "/data/log")
    cluster.kubectl("delete", "pod/writer", "pvc/data")
    assert wait_until(lambda: not any(lab.paths.home.glob("kube/volumes/*")), 120, every_s=0.5)
