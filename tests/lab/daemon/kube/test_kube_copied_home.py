"""A home that is copied, and whose store holds what only an earlier release could write."""

import asyncio
import json
import os
import shutil
import subprocess
import time

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.cluster.control import Write
from labkit.cluster.store.interface import Batch, Op
from labkit.daemon.kube.apiserver.cluster import Cluster
from labkit.daemon.kube.apiserver.upgrade import FORMAT_KEY
from labkit.daemon.kube.controlplane.process import _open_local_store
from tests.lab.conftest import private_lab

pytestmark = [
    pytest.mark.release,
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]

CLAIM = {
    "apiVersion": "v1",
    "kind": "PersistentVolumeClaim",
    "metadata": {"name": "data"},
    "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
}


def kubectl(lab, *args, stdin=""):
    command = ["kubectl", "--kubeconfig", str(lab.paths.kubeconfig), *args]
    result = subprocess.run(command, input=stdin, capture_output=True, text=True, timeout=120)
    assert result.returncode == 0, result.stderr + lab.log()
    return result.stdout


def pod(name, script, **container):
    container |= {"name": "c", "image": "busybox", "command": ["sh", "-c", script]}
    spec = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 0, "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def append_to_claim(lab, line):
    """Start the cluster, append a line to the claim's file from a pod, and return the file."""
    status, answer = lab.request("POST", "/v1/kube", {}, lab=True)
    assert status == 200, answer
    mounts = [{"name": "data", "mountPath": "/data"}]
    writer = pod(line, f"echo {line} >> /data/file; cat /data/file", volumeMounts=mounts)
    writer["spec"]["volumes"] = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    manifest = {"apiVersion": "v1", "kind": "List", "items": [CLAIM, writer]}
    kubectl(lab, "apply", "-f", "-", stdin=json.dumps(manifest))
    kubectl(lab, "wait", "--for=jsonpath={.status.phase}=Succeeded", f"pod/{line}", "--timeout=90s")
    return kubectl(lab, "logs", line)


async def rewrite_as_earlier_release(home):
    """Give the volume a path inside the home, and add objects that bypass validation."""
    async with await _open_local_store(home / "kube") as store:
        cluster = await Cluster.open(store)
        assert str(home) not in repr(store.capture())
        [volume] = cluster.view.every("persistentvolumes")
        path = home / "kube/volumes" / volume.value["metadata"]["name"]
        await cluster.commit([Write(volume.key, {"spec": {"hostPath": {"path": str(path)}}})])
        metadata, ports = {"name": "db"}, [{"port": 80}]
        spec = {"ports": ports, "externalIPs": ["localhost"]}
        await cluster.create("services", {"metadata": metadata, "spec": spec})
        subsets = [{"addresses": [{"ip": "db.example.com"}], "ports": ports}]
        await cluster.create("endpoints", {"metadata": metadata, "subsets": subsets})
        host_ports = [
            {"containerPort": 80, "hostPort": 8080, "hostIP": "::"},
            {"containerPort": 80, "hostPort": 8081, "hostIP": "localhost"},
        ]
        await cluster.create("pods", pod("ports", "exec sleep 1d", ports=host_ports))
        status = {"addresses": [{"type": "InternalIP", "address": "elsewhere"}]}
        node = {
            "metadata": {"name": "fake"},
            "spec": {"podCIDR": "10.244.9.0/24"},
            "status": status,
        }
        await cluster.create("nodes", node)
        await cluster.close()
        await store.write(Batch((Op(FORMAT_KEY, None),)))


def files_naming(home):
    """Return the files and links in a home that hold its path, except for logs and traces."""
    matches = []
    for path in home.rglob("*"):
        if path.is_symlink():
            content = os.fsencode(path.readlink())
        elif path.is_file() and path.suffix != ".log" and path.name != "timeline.bin":
            content = path.read_bytes()
        else:
            continue
        if os.fsencode(home) in content:
            matches.append(path)
    return matches


def warning_events(lab):
    events = json.loads(kubectl(lab, "get", "events", "-o", "json"))["items"]
    return {(event["involvedObject"]["kind"], event["reason"]) for event in events}


def test_a_copy_has_its_own_claim_data_and_runs_despite_invalid_objects():
    with private_lab() as lab:
        original, copy = lab.paths.home, lab.folder / "copy"
        lab.ok("run", "-v", "named:/named", "-v", "/anonymous", "busybox", "true")
        assert append_to_claim(lab, "original") == "original\n"
        lab.down()
        assert not lab.leftovers()
        assert files_naming(original) == []
        asyncio.run(rewrite_as_earlier_release(original))
        subprocess.run(["cp", "-a", original, copy], check=True)

        lab.paths = LabPaths(copy, lab.paths.run)
        lab.start()
        assert append_to_claim(lab, "copy") == "original\ncopy\n"
        [file] = original.glob("kube/volumes/*/file")
        assert file.read_text() == "original\n"
        assert str(original) not in kubectl(lab, "get", "pv", "-o", "json")

        kubectl(lab, "wait", "--for=condition=Ready", "pod/ports", "--timeout=90s")
        assert warning_events(lab) >= {
            ("Service", "InvalidEntry"),
            ("Service", "InvalidObject"),
            ("Endpoints", "InvalidObject"),
            ("Pod", "InvalidHostPort"),
            ("Node", "FailedToCreateRoute"),
        }
        _, status = lab.request("GET", "/v1/status", lab=True)
        assert not [warning for warning in status["warnings"] if 'task "' in warning]

        kubectl(lab, "delete", "pod/original", "pod/copy", "pvc/data")
        deadline = time.monotonic() + 60
        while any(copy.glob("kube/volumes/*")):
            assert time.monotonic() < deadline, "the deleted volume's directory stays"
            time.sleep(0.1)
        assert file.exists()
