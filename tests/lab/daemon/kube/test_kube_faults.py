# ruff: noqa: E501  (what a table says in one line reads best unbroken)
"""One application, broken in many ways: each is found with kubectl alone, from STATUS to the words
that name it, and our own client tells the next step.

All the broken copies come at once, each in a namespace of its own, so that they break side by side.
"""

import io
import json
import re
import shutil
import subprocess
import time
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

import pytest
import yaml

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.commands.kubectl import main
from labkit.commands.surface import BufferSurface
from labkit.daemon.http.certificates import Authority
from labkit.daemon.kube.apiserver.credentials import ADMIN, kubeconfig

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]

APPLICATION = """
apiVersion: v1
kind: Secret
metadata: {name: safe}
stringData: {password: s3cret}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: disk}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Mi}}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
        - name: web
          image: busybox
          command: [sh, -c, "hostname > /tmp/index.html && cat /tmp/index.html > /page/index.html && exec httpd -f -h /page"]
          ports: [{name: http, containerPort: 80}]
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: safe, key: password}}}]
          readinessProbe: {httpGet: {path: /, port: 80}, periodSeconds: 1}
          volumeMounts: [{name: page, mountPath: /page}, {name: disk, mountPath: /disk}]
      volumes:
        - {name: page, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
        - {name: disk, persistentVolumeClaim: {claimName: disk}}
---
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {selector: {app: web}, ports: [{port: 80, targetPort: http}]}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web}
spec: {rules: [{host: HOME.test, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}
"""
SHUT = """
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: shut}
spec: {podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress]}
"""


class Fault(NamedTuple):
    """What was written wrongly, and the way to it: commands, each with what it has to show. The
    last one names the fault."""

    wrong: tuple[str, str]
    steps: tuple[tuple[str, str], ...]
    then: str
    """What our client adds to the last of these commands."""


PODS, POD, SERVICE = "get pods", "describe pods", "describe service web"
FAULTS = {
    "selector": Fault(
        ("selector: {app: web}, ports", "selector: {app: wbe}, ports"),
        ((PODS, r" 1/1 +Running "), ("get endpoints web", r"<none>"), (SERVICE, r"app=wbe\n")),
        r"get pods --show-labels`: the selector of Service web, app=wbe, matches no Pod",
    ),
    "target-port": Fault(
        ("targetPort: http", "targetPort: 8080"),
        (
            (PODS, r" 1/1 +Running "),
            ("exec deploy/web -- timeout 5 wget -qO- http://web", r"Connection refused"),
            (SERVICE, r"TargetPort: +8080/TCP\nEndpoints: +[\d.]+:8080\n"),
        ),
        r"sends to port 8080 \(targetPort\), and its Pods declare only 80",
    ),
    "missing-secret": Fault(
        ("name: safe, key", "name: saef, key"),
        ((PODS, r"CreateContainerConfigError"), (POD, r'Error: secret "saef" not found')),
        r"get secrets`: .* needs the Secret saef, which does not exist.*did you mean safe",
    ),
    "missing-key": Fault(
        ("key: password", "key: pasword"),
        ((PODS, r"CreateContainerConfigError"), (POD, (r"couldn't find key pasword in "
        r"Secret \S+/safe"))),
        r"find key pasword in Secret .*its keys are password",
    ),
    "image": Fault(
        ("image: busybox", "image: bussybox"),
        ((PODS, r"ErrImagePull|ImagePullBackOff"), (POD, r'Failed to pull image "bussybox"')),
        r"set image` corrects a name or tag",
    ),
    "probe": Fault(
        ("port: 80}, period", "port: 81}, period"),
        ((PODS, r" 0/1 +Running "), (POD, (r"Readiness probe failed: .*:81: connect: "
        r"connection refused"))),
        r"is not ready: .*connection refused.*The probe asks for / at port 81",
    ),
    "claim": Fault(
        ("{accessModes", "{storageClassName: quick, accessModes"),
        (
            (PODS, r" 0/1 +Pending "),
            (POD, r"pod has unbound immediate PersistentVolumeClaims"),
            ("describe pvc disk", r'storageclass\.storage\.k8s\.io "quick" not found'),
        ),
        r"no StorageClass quick exists",
    ),
    "quota": Fault(
        ("apiVersion: v1\nkind: Secret", ('apiVersion: v1\nkind: ResourceQuota\nmetadata: {name: '
        'few}\nspec: '
        '{hard: {pods: '
        '"0"}}\n---\napiVersion: v1\nkind: Secret')),
        (
            (PODS, r"No resources found"),
            ("describe deployment web", r"ReplicaFailure +True +FailedCreate"),
            ("describe replicasets", (r"Error creating: .* forbidden: exceeded quota: few, "
            r"requested: pods=1")),
        ),
        r"describe quota few`",
    ),
    "policy": Fault(
        ("\n---\napiVersion: v1\nkind: Service", SHUT + "---\napiVersion: v1\nkind: Service"),
        (
            ("get endpoints web", r"[\d.]+:80 "),
            ("describe networkpolicy", r"Selected pods are isolated for ingress connectivity"),
            (SERVICE, r"Endpoints: +[\d.]+:80\n"),
        ),
        r"describe networkpolicies`: NetworkPolicy shut isolates the Pods of Service web",
    ),
    "ingress": Fault(
        ("service: {name: web", "service: {name: wbe"),
        (
            ("get endpoints web", r"[\d.]+:80 "),
            ("describe ingress web", r'wbe:80 \(<error: services "wbe" not found>\)'),
        ),
        r"get services`: Ingress web leads to Service wbe, which its namespace lacks",
    ),
    "full-disk": Fault(
        ("hostname > /tmp/index.html", "head -c 2000000 /dev/zero > /tmp/index.html"),
        ((PODS, r"Error|CrashLoopBackOff"), ("logs deploy/web", (r"No space "
        r"left on device")), (PODS, r"Error|CrashLoopBackOff")),
        r"logs web-\S+`: the container web of \S+ exited with code 1",
    ),
    "finalizer": Fault(
        ("metadata: {name: safe}", "metadata: {name: safe, finalizers: [example.com/audit]}"),
        (
            ("get secret safe -o jsonpath={.metadata.finalizers}", r'\["example\.com/audit"\]'),
            ("get secrets", r"^safe "),
        ),
        r"get secrets safe -o jsonpath=\S+`: .*until its finalizers are removed: example.com/audit",
    ),
}  # fmt: skip


@pytest.fixture(scope="module")
def cluster(lab):
    """A node, and on it every broken copy of the application."""
    status, answer = lab.request("POST", "/v1/kube", {"nodes": 1}, lab=True)
    assert status == 200, answer
    items = []
    for name, fault in FAULTS.items():
        assert APPLICATION.count(fault.wrong[0]) == 1, name
        text = APPLICATION.replace(*fault.wrong).replace("HOME", name)
        items.append({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        for item in yaml.safe_load_all(text):
            item["metadata"]["namespace"] = name
            items.append(item)
    listed = {"apiVersion": "v1", "kind": "List", "items": items}
    kubectl(lab, "create", "-f", "-", stdin=json.dumps(listed))
    kubectl(lab, "-n", "finalizer", "delete", "secret", "safe", "--wait=false")
    yield lab
    kubectl(
        lab,
        "patch",
        "secret",
        "safe",
        "-n",
        "finalizer",
        "-p",
        '{"metadata":{"finalizers":null}}',
        rc=None,
    )
    status, answer = lab.request("DELETE", "/v1/kube", lab=True)
    assert status == 200, answer


def kubectl(lab, *args, stdin=None, rc=0):
    result = subprocess.run(
        ["kubectl", "--kubeconfig", str(lab.paths.kubeconfig), *args],
        input=stdin,
        capture_output=True,
        text=True,
        timeout=150,
    )
    assert rc is None or result.returncode == rc, result.stdout + result.stderr
    return result.stdout + result.stderr


def ours(lab, *args, config=None):
    """What our client says, and what it would look at next."""
    surface = BufferSurface(stdin=io.BytesIO())
    args = ("--kubeconfig", str(config or lab.paths.kubeconfig), *args)
    main(
        args, surface=surface, cwd=lab.folder, selection=Selection(LabPaths(lab.folder, lab.folder))
    )
    return surface.stdout + surface.stderr, " ".join(surface.hints)


def until(look, expected, limit_s=60.0):
    """Ask until the answer holds what is wanted."""
    end = time.monotonic() + limit_s
    while not re.search(expected, output := look(), re.MULTILINE):
        assert time.monotonic() < end, f"no {expected} in:\n{output}"
        time.sleep(0.3)


@pytest.mark.parametrize("name", FAULTS)
def test_each_fault_can_be_diagnosed_with_kubectl(cluster, name):
    fault = FAULTS[name]
    for line, expected in fault.steps:
        until(lambda line=line: kubectl(cluster, "-n", name, *line.split(), rc=None), expected)
    last = fault.steps[-1][0].split()
    until(lambda: ours(cluster, "-n", name, *last)[1], fault.then)


def test_an_expired_certificate_gets_a_login_error(cluster, tmp_path):
    home = cluster.paths.home / "kube"
    record = json.loads((home / "ca.json").read_text())
    authority = Authority(record["certificate"].encode(), record["key"].encode())
    server = json.loads(cluster.paths.kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
    long_ago, day = datetime.now(UTC) - timedelta(days=3), timedelta(days=1)
    expired = authority.issue(ADMIN, long_ago, day, server=False)
    old = tmp_path / "old"
    old.write_text(kubeconfig(server, authority.certificate, expired))
    refused = "error: You must be logged in to the server (Unauthorized)\n"
    assert kubectl(cluster, "--kubeconfig", str(old), "get", "pods", rc=1) == refused
    output, then = ours(cluster, "get", "pods", config=old)
    assert output == refused
    assert "has expired" in then
