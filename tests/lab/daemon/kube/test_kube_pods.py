"""Pods of a real cluster, asked for with the real kubectl, as containers of its nodes."""

import asyncio
import itertools
import json
import re
import shutil
import subprocess
import time
from pathlib import Path
from urllib.parse import urlencode

import pytest

from labkit.base.errors import NotFound
from labkit.cluster.control.executor import Request
from labkit.commands.kubectl.describe import describe
from labkit.daemon.kube.controlplane.pod_connector import EnginePodConnector

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]


@pytest.fixture(scope="module")
def cluster(lab):
    """Two nodes."""
    status, answer = lab.request("POST", "/v1/kube", {"nodes": 2}, lab=True)
    assert status == 200, answer
    assert [node["ready"] for node in answer["nodes"]] == [True, True]
    yield lab
    status, answer = lab.request("DELETE", "/v1/kube", lab=True)
    assert status == 200, answer
    assert not lab.paths.kubeconfig.exists()


_NUMBERS = itertools.count(1)


@pytest.fixture
def kubectl(cluster):
    """In a namespace of its own, so that no test meets what another one left."""
    home = f"test-{next(_NUMBERS)}"

    def run(*args, stdin=None, rc=0):
        result = subprocess.run(
            ["kubectl", "--kubeconfig", str(cluster.paths.kubeconfig), "-n", home, *args],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=90,
        )
        assert result.returncode == rc, result.stdout + result.stderr
        return result.stdout + result.stderr

    run("create", "namespace", home)
    until(lambda: "default" in run("get", "serviceaccounts"))
    run.namespace = home
    yield run
    run("delete", "namespace", home, "--wait=false")


def until(look, limit_s=60.0):
    """What `look` finds, as soon as it finds something."""
    end = time.monotonic() + limit_s
    while not (value := look()):
        assert time.monotonic() < end, "it never came"
        time.sleep(0.1)
    return value


def pod(name, script="exec sleep 1d", container=None, **spec):
    container_spec = {"name": "c", "image": "busybox", "imagePullPolicy": "IfNotPresent"}
    container_spec |= {"command": ["sh", "-c", script], **(container or {})}
    spec = {"terminationGracePeriodSeconds": 1, "containers": [container_spec], **spec}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})


def test_a_deployment_spreads_over_both_nodes_and_deletion_removes_its_pods(cluster, kubectl):
    heeds = "trap exit TERM; sleep 1d & wait"  # or its end takes the 30 s of grace
    kubectl(
        *("create", "deployment", "web", "--image=busybox", "--replicas=4"),
        *("--", "sh", "-c", heeds),
    )
    kubectl("rollout", "status", "deployment/web", "--timeout=50s")
    rows = kubectl("get", "pods", "-o", "wide", "--no-headers").splitlines()
    assert len({row.split()[5] for row in rows}) == 4
    assert {row.split()[6] for row in rows} == {"kube-1", "kube-2"}
    kubectl("delete", "deployment", "web", "--wait=false")
    until(lambda: "No resources" in kubectl("get", "pods"), 60)


def test_a_pod_reaches_another_on_the_other_node(kubectl):
    server = "mkdir /w; echo hello > /w/index.html; exec httpd -f -p 80 -h /w"
    kubectl("apply", "-f", "-", stdin=pod("server", server, nodeName="kube-1"))
    kubectl("wait", "--for=condition=Ready", "pod/server", "--timeout=50s")
    address = kubectl("get", "pod", "server", "-o", "jsonpath={.status.podIP}")
    script = f"wget -qO- http://{address} > /dev/termination-log"
    kubectl(
        "apply", "-f", "-", stdin=pod("client", script, nodeName="kube-2", restartPolicy="Never")
    )
    message_path = "{.status.containerStatuses[0].state.terminated.message}"
    message = until(lambda: kubectl("get", "pod", "client", "-o", f"jsonpath={message_path}"))
    assert message == "hello\n"


def test_an_exited_container_restarts_with_back_off(kubectl):
    kubectl("apply", "-f", "-", stdin=pod("crash", "exit 3"))
    until(lambda: "CrashLoopBackOff" in kubectl("get", "pod", "crash"))
    assert re.search(r" 1 \(\S+ ago\) ", kubectl("get", "pod", "crash"))


def test_a_new_image_restarts_a_container_that_never_restarts_and_keeps_its_volume(kubectl):
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    volumes = [{"name": "v", "ephemeral": {"volumeClaimTemplate": {"spec": claim}}}]
    mount = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    script = "echo -n x >> /v/starts; cat /v/starts; echo; exec sleep 1d"
    kubectl(
        "apply", "-f", "-", stdin=pod("a", script, mount, restartPolicy="Never", volumes=volumes)
    )
    kubectl("wait", "--for=condition=Ready", "pod/a", "--timeout=50s")
    kubectl("set", "image", "pod/a", "c=docker.io/library/busybox")
    until(lambda: re.search(r"1/1 +Running +1 ", kubectl("get", "pod", "a")))
    until(lambda: kubectl("logs", "a") == "xx\n")


def test_an_attach_to_a_container_that_has_just_exited_fails(cluster, kubectl):
    kubectl("apply", "-f", "-", stdin=pod("a", "true", restartPolicy="Never"))
    until(lambda: "Completed" in kubectl("get", "pod", "a"))
    exited = json.loads(kubectl("get", "pod", "a", "-o", "json"))
    # The API server gets this far while the pod's status still says Running.
    with pytest.raises(NotFound, match="container c is not running"):
        asyncio.run(EnginePodConnector(cluster.paths).open(exited, Request("attach", "c")))


def test_a_late_attach_of_run_gets_the_output_that_it_missed(cluster, kubectl):
    stdin = {"stdin": True, "stdinOnce": True}
    kubectl(
        "apply", "-f", "-", stdin=pod("a", "echo early; read line", stdin, restartPolicy="Never")
    )
    until(lambda: "Running" in kubectl("get", "pod", "a") and kubectl("logs", "a"))
    assert kubectl("attach", "-iq", "a", stdin="\n") == "early\n"


def test_memory_beyond_the_limit_ends_a_container(kubectl):
    limits = {"resources": {"limits": {"memory": "16Mi"}}}
    greedy = "exec dd if=/dev/zero of=/dev/null bs=64M"
    kubectl("apply", "-f", "-", stdin=pod("greedy", greedy, limits, restartPolicy="Never"))
    until(lambda: "OOMKilled" in kubectl("get", "pod", "greedy"))


def test_a_sub_path_is_a_directory_a_file_or_a_link_inside_its_volume(kubectl):
    script = "cd /d; mkdir dir; echo one > dir/f; echo two > file; ln -s dir link"
    init = {"name": "init", "image": "busybox", "command": ["sh", "-c", script]}
    init["volumeMounts"] = [{"name": "d", "mountPath": "/d"}]
    names = ("dir", "file", "link")
    mounts = [{"name": "d", "mountPath": f"/{name}", "subPath": name} for name in names]
    spec = {"initContainers": [init], "volumes": [{"name": "d"}], "restartPolicy": "Never"}
    script = "echo three >> /link/f; cat /dir/f /file"
    kubectl("apply", "-f", "-", stdin=pod("parts", script, {"volumeMounts": mounts}, **spec))
    until(lambda: "Completed" in kubectl("get", "pod", "parts"))
    assert kubectl("logs", "parts", "-c", "c") == "one\nthree\ntwo\n"


RICH = {
    "resources": {"limits": {"cpu": "200m", "memory": "64Mi"}},
    "ports": [{"containerPort": 80, "name": "web"}, {"containerPort": 53, "protocol": "UDP"}],
    "readinessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 1},
    "env": [
        {"name": "A", "value": "1\n2"},
        {"name": "M", "valueFrom": {"resourceFieldRef": {"resource": "limits.memory"}}},
        {"name": "N", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}},
    ],
    "volumeMounts": [{"name": "d", "mountPath": "/d", "subPath": "x"}],
}


def test_describe_output_matches_kubectl(kubectl):
    kubectl("apply", "-f", "-", stdin=pod("rich", container=RICH, volumes=[{"name": "d"}]))
    kubectl("create", "deployment", "web", "--image=busybox", "--replicas=2", "--", "sleep", "1d")
    kubectl("wait", "--for=condition=Ready", "pod/rich", "--timeout=50s")
    kubectl("rollout", "status", "deployment/web", "--timeout=50s")

    def ask(path, **query):
        return json.loads(kubectl("get", "--raw", f"{path}?{urlencode(query)}"))

    names_ports = "80/TCP (web)" in kubectl("describe", "pod", "rich")  # since kubectl 1.34

    def ageless(text):
        text = text if names_ports else text.replace("/TCP (web)", "/TCP")
        text = re.sub(r"ConfigMapOptional:( +)<nil>", r"Optional:\1false", text)  # an older one
        return re.sub(r"(?<![\w.])\d+[smhd](\d+[smh])?(?![\w.]) *|(?<= ) +|--+", "~", text)

    for resource in ("pods", "deployments.apps", "replicasets.apps", "nodes", "configmaps",
                     "namespaces", "serviceaccounts"):  # fmt: skip
        for value in json.loads(kubectl("get", resource, "-o", "json"))["items"]:
            name = value["metadata"]["name"]
            end = time.monotonic() + 60
            while True:
                ours = ageless(describe(ask, resource, value))
                theirs = ageless(kubectl("describe", resource, name))
                if ours == theirs or time.monotonic() > end:
                    break
                # A heartbeat or an event came between the two.
                value = json.loads(kubectl("get", resource, name, "-o", "json"))
            assert ours == theirs


def test_a_service_leads_to_ready_pods_by_its_name(kubectl):
    serve = "mkdir /w; hostname > /w/index.html; exec httpd -f -p 8080 -h /w"
    for number, node in enumerate(("kube-1", "kube-2")):
        value = json.loads(pod(f"server{number}", serve, nodeName=node))
        value["metadata"]["labels"] = {"app": "server"}
        kubectl("apply", "-f", "-", stdin=json.dumps(value))
    kubectl("apply", "-f", "-", stdin=pod("client", nodeName="kube-1"))
    kubectl("expose", "pod", "server0", "--name=web", "--port=80", "--target-port=8080",
            "--selector=app=server")  # fmt: skip
    kubectl("wait", "--for=condition=Ready", "pod", "--all", "--timeout=50s")
    script = "for i in 1 2 3 4 5 6 7 8 9 10 11 12; do timeout 3 wget -qO- http://web; done"
    output = until(lambda: kubectl("exec", "client", "--", "sh", "-c", script))
    assert set(output.split()) == {"server0", "server1"}
    kubectl("delete", "pod", "server0", "server1", "--now")
    refused = kubectl("exec", "client", "--", "wget", "-qO-", "http://web", rc=1)
    assert "refused" in refused


def test_a_stateful_set_finds_its_volume_again(kubectl):
    script = "echo $HOSTNAME >> /d/f; exec sleep 1d"
    container_spec = {"name": "c", "image": "busybox", "command": ["sh", "-c", script],
           "volumeMounts": [{"name": "d", "mountPath": "/d"}]}  # fmt: skip
    size = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    labels = {"app": "db"}
    spec = {
        "replicas": 2,
        "serviceName": "db",
        "selector": {"matchLabels": labels},
        "template": {
            "metadata": {"labels": labels},
            "spec": {"terminationGracePeriodSeconds": 1, "containers": [container_spec]},
        },
        "volumeClaimTemplates": [{"metadata": {"name": "d"}, "spec": size}],
    }
    value = {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}}
    kubectl("apply", "-f", "-", stdin=json.dumps({**value, "spec": spec}))
    kubectl("rollout", "status", "statefulset/db", "--timeout=50s")
    kubectl("delete", "pod", "db-1")
    kubectl("rollout", "status", "statefulset/db", "--timeout=50s")
    assert until(lambda: kubectl("exec", "db-1", "--", "cat", "/d/f")) == "db-1\ndb-1\n"
    assert kubectl("exec", "db-0", "--", "cat", "/d/f") == "db-0\n"
    kubectl("delete", "statefulset", "db")
    until(lambda: "No resources" in kubectl("get", "pods"))
    kubectl("delete", "pvc", "--all")
    until(lambda: f"{kubectl.namespace}/" not in kubectl("get", "pv"))


def test_a_job_counts_its_pods(kubectl):
    kubectl("create", "job", "once", "--image=busybox", "--", "true")
    kubectl("wait", "--for=condition=complete", "job/once", "--timeout=50s")
    assert " 1/1 " in kubectl("get", "jobs")
    kubectl("delete", "job", "once")
    until(lambda: "No resources" in kubectl("get", "pods"))


def test_the_lab_api_lists_pods_as_kubectl_has_them(cluster, kubectl):
    kubectl("apply", "-f", "-", stdin=pod("seen"))
    kubectl("wait", "--for=condition=Ready", "pod/seen", "--timeout=50s")
    status, pods = cluster.request("GET", "/v1/kube/pods", lab=True)
    assert status == 200
    pod_metrics = next(pod for pod in pods if pod["metadata"]["namespace"] == kubectl.namespace)
    live = json.loads(kubectl("get", "pod", "seen", "-o", "json"))
    assert pod_metrics["metadata"]["uid"] == live["metadata"]["uid"]
    assert pod_metrics["spec"] == live["spec"]
    status, services = cluster.request("GET", "/v1/kube/objects/services", lab=True)
    assert (status, services[0]["metadata"]["name"]) == (200, "kubernetes")
    assert cluster.request("GET", "/v1/kube/objects/..", lab=True)[0] in (400, 404)


def test_top_shows_what_a_pod_uses(kubectl):
    busy = {"resources": {"limits": {"cpu": "100m"}}}
    kubectl("apply", "-f", "-", stdin=pod("busy", "while :; do :; done", busy))
    row = until(lambda: _top(kubectl, "busy"), 60)
    assert 0 < int(row.split()[1].removesuffix("m")) < 200, row


def test_a_pod_that_outgrows_its_volume_is_evicted(kubectl):
    mount = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    volumes = [{"name": "v", "emptyDir": {"sizeLimit": "1Mi"}}]
    script = "dd if=/dev/zero of=/v/x bs=1M count=3; exec sleep 1d"
    kubectl("apply", "-f", "-", stdin=pod("filler", script, mount, volumes=volumes))
    message = ("get", "pod", "filler", "-o", "jsonpath={.status.message}")
    expected_message = 'Usage of EmptyDir volume "v" exceeds the limit "1Mi". '
    assert until(lambda: kubectl(*message), 60) == expected_message
    kubectl("delete", "pod", "filler", "--now")


def _top(kubectl, name):
    """The line about a pod, once its load was seen. Before the first report there is none."""
    metrics = json.loads(kubectl("get", "--raw", "/apis/metrics.k8s.io/v1beta1/pods"))["items"]
    if not any(item["metadata"]["name"] == name for item in metrics):
        return ""
    return next(line for line in kubectl("top", "pods").splitlines() if line.startswith(name))


def test_the_python_client_can_watch_patch_and_exec(cluster, kubectl):
    client = pytest.importorskip("kubernetes.client")
    from kubernetes import config, watch
    from kubernetes.stream import stream

    api_client = config.new_client_from_config(str(cluster.paths.kubeconfig))
    core, apps, home = client.CoreV1Api(api_client), client.AppsV1Api(api_client), kubectl.namespace
    kubectl("create", "deployment", "web", "--image=busybox", "--", "sleep", "1d")
    watching = watch.Watch().stream(core.list_namespaced_pod, home, timeout_seconds=60)
    observed = (event["object"] for event in watching)
    name = next(pod for pod in observed if pod.status.phase == "Running").metadata.name
    watching.close()
    talk = stream(
        core.connect_get_namespaced_pod_exec, name, home, command=["sh"],
        stdin=True, stdout=True, stderr=True, tty=False, _preload_content=False,
    )  # fmt: skip
    talk.write_stdin("echo $((6*7)); exit 4\n")
    talk.run_forever(timeout=60)
    assert talk.returncode == 4
    assert talk.read_stdout() == "42\n"
    talk.sock.shutdown()  # its `close` leaves the socket open
    change = {"spec": {"template": {"spec": {"containers": [{"name": "busybox", "tty": True}]}}}}
    (container,) = apps.patch_namespaced_deployment(
        "web", home, change
    ).spec.template.spec.containers
    assert (container.image, container.tty) == ("busybox", True)
    api_client.rest_client.pool_manager.clear()
    api_client.close()


def start(kubectl, manifest):
    kubectl("apply", "-f", "-", stdin=manifest)
    kubectl("wait", "--for=condition=Ready", "pod", "--all", "--timeout=80s")


def field(kubectl, name, path):
    return kubectl("get", "pod", name, "-o", f"jsonpath={{{path}}}")


MEMORY_LIMIT = "cd /sys/fs/cgroup; cat memory.max memory/memory.limit_in_bytes 2>/dev/null; true"


def test_a_resize_changes_the_limit_of_a_running_container(kubectl):
    def resources(memory):
        return {"resources": {"limits": {"memory": memory}, "requests": {"memory": "16Mi"}}}

    start(kubectl, pod("grows", container=resources("32Mi")))
    patch = json.dumps({"spec": {"containers": [{"name": "c", **resources("64Mi")}]}})
    kubectl("patch", "pod", "grows", "--subresource=resize", "-p", patch)
    status = ".status.containerStatuses[0]"
    until(lambda: field(kubectl, "grows", f"{status}.resources.limits.memory") == "64Mi")
    assert kubectl("exec", "grows", "--", "sh", "-c", MEMORY_LIMIT) == f"{64 << 20}\n"
    assert field(kubectl, "grows", f"{status}.restartCount") == "0"


def test_containers_share_the_memory_limit_of_their_pod(kubectl):
    """Each holds 40 MiB, so either fits alone."""
    script = "mkfifo /f; sleep 1d < /f & exec dd if=/dev/zero of=/f bs=40M count=1"
    manifest = json.loads(pod("both", script, resources={"limits": {"memory": "64Mi"}}))
    containers = manifest["spec"]["containers"]
    containers.append({**containers[0], "name": "d"})
    kubectl("apply", "-f", "-", stdin=json.dumps(manifest))
    until(lambda: "OOMKilled" in field(kubectl, "both", ".status.containerStatuses"))
    uid = field(kubectl, "both", ".metadata.uid")
    cgroups = Path("/sys/fs/cgroup")

    def pod_cgroups():
        return [*cgroups.glob(f"labkit/*/*{uid}"), *cgroups.glob(f"*/labkit/*/*{uid}")]

    assert pod_cgroups()
    kubectl("delete", "pod", "both")
    assert not pod_cgroups()


def test_a_pod_gets_its_own_user_ids_and_keeps_the_owners_of_its_volumes(kubectl):
    mounts = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    start(kubectl, pod("users", container=mounts, hostUsers=False, volumes=[{"name": "v"}]))
    script = "cat /proc/self/uid_map; touch /v/x; stat -c %u /v/x /var/run/secrets/*/*/token"
    inside, outside, count, *owners = kubectl("exec", "users", "--", "sh", "-c", script).split()
    assert (inside, count, owners) == ("0", "65536", ["0", "0"])
    assert int(outside) > 65536


def test_an_image_volume_is_read_only_and_the_kubelet_names_what_it_ignores(kubectl):
    mounts = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    volumes = [{"name": "v", "image": {"reference": "alpine"}}]
    start(
        kubectl,
        pod(
            "reads",
            container=mounts,
            volumes=volumes,
            securityContext={"seLinuxChangePolicy": "Recursive"},
        ),
    )
    output = kubectl(
        "exec", "reads", "--", "sh", "-c", "ls /v/etc/alpine-release; touch /v/x", rc=1
    )
    assert output.startswith("/v/etc/alpine-release\n")
    assert "Read-only file system" in output
    events = ("get", "events", "--field-selector=reason=NotImplemented")
    until(lambda: "spec.securityContext.seLinuxChangePolicy has no effect" in kubectl(*events))


def test_a_non_root_pod_gets_a_private_token_and_the_nodes_seccomp_profile(kubectl):
    rule = {"names": ["mkdir", "mkdirat"], "action": "SCMP_ACT_ERRNO"}
    profile = json.dumps({"defaultAction": "SCMP_ACT_ALLOW", "syscalls": [rule]})
    directory = {"path": "/var/lib/kubelet/seccomp", "type": "DirectoryOrCreate"}
    mounts = {"volumeMounts": [{"name": "v", "mountPath": "/v"}]}
    script = f"echo '{profile}' > /v/no-mkdir.json; exec sleep 1d"
    volumes = [{"name": "v", "hostPath": directory}]
    start(kubectl, pod("installer", script, mounts, nodeName="kube-2", volumes=volumes))
    seccomp = {"type": "Localhost", "localhostProfile": "no-mkdir.json"}
    security = {"runAsUser": 1234, "seccompProfile": seccomp}
    start(kubectl, pod("confined", nodeName="kube-2", securityContext=security))
    script = "stat -Lc '%u %a' /var/run/secrets/*/*/token; mkdir /tmp/x"
    output = kubectl("exec", "confined", "--", "sh", "-c", script, rc=1)
    assert output.startswith("1234 600\n")
    assert "Operation not permitted" in output
    summary = "/api/v1/nodes/kube-2/proxy/stats/summary"
    until(lambda: '"name":"confined"' in kubectl("get", "--raw", summary))
