"""A cluster that an earlier release created runs on, with its data, after an upgrade."""

import json
import os
import subprocess
import sys

import pytest

from labkit.base.polling import wait_until
from labkit.client.disposable_lab import DisposableLab
from tests.support.releases import RELEASES

from .test_upgrade import clone_at, install

pytestmark = [pytest.mark.release, pytest.mark.namespaces, pytest.mark.clean_home]

WORKLOADS = """
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  serviceName: db
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      terminationGracePeriodSeconds: 0
      containers:
      - name: httpd
        image: busybox
        command: [httpd, -f, -h, /data]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
  - metadata: {name: data}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
---
apiVersion: v1
kind: Service
metadata: {name: db}
spec: {selector: {app: db}, ports: [{port: 80}]}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: client}
spec:
  selector: {matchLabels: {app: client}}
  template:
    metadata: {labels: {app: client}}
    spec:
      terminationGracePeriodSeconds: 0
      containers: [{name: sleep, image: busybox, command: [sleep, 1d]}]
"""
REFUSED_TODAY = """
apiVersion: v1
kind: Service
metadata: {name: outside}
spec: {ports: [{port: 80}], externalIPs: [localhost]}
---
apiVersion: v1
kind: Endpoints
metadata: {name: outside}
subsets: [{addresses: [{ip: db.example.com}, {ip: 10.244.9.9}], ports: [{port: 80}]}]
---
apiVersion: batch/v1
kind: CronJob
metadata: {name: weekly}
spec:
  schedule: 0 12 * * 5-7
  suspend: true
  jobTemplate:
    spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: busybox}]}}}
"""


class Labkit:
    """The command line of one installation."""

    def __init__(self, python, environment):
        self.python, self.environment = python, {**os.environ, **environment}

    def attempt(self, *args, stdin=""):
        command = [self.python, "-P", "-m", "labkit.cli", *args]
        return subprocess.run(
            command, input=stdin, env=self.environment, capture_output=True, text=True, timeout=300
        )

    def run(self, *args, stdin=""):
        result = self.attempt(*args, stdin=stdin)
        assert result.returncode == 0, result.stdout + result.stderr
        return result

    def get(self, *args):
        return json.loads(self.run("kubectl", "get", *args, "-o", "json").stdout)

    def pod_uids(self):
        return {pod["metadata"]["uid"] for pod in self.get("pods")["items"]}

    def is_note_served(self):
        fetch = "kubectl exec deploy/client -- wget -T 2 -qO- http://db/note"
        return self.attempt(*fetch.split()).stdout == "mine\n"


def assert_invalid_objects_are_reported_until_repaired(new):
    assert new.get("cronjob", "weekly")["spec"]["schedule"] == "0 12 * * 5-6,0"
    assert new.get("service", "outside")["spec"]["externalIPs"] == ["localhost"]
    assert 'Service "outside" is invalid' in new.run("kubectl", "get", "services").stderr
    assert "db.example.com" in str(new.get("endpoints", "outside")["metadata"]["annotations"])
    patch = '{"spec": {"externalIPs": ["203.0.113.7"]}}'
    new.run("kubectl", "patch", "service", "outside", "--type=merge", "-p", patch)
    assert "invalid" not in new.run("kubectl", "get", "services").stderr
    new.run("kubectl", "delete", "endpoints", "outside")


@pytest.mark.parametrize(
    ("commit", "accepts_invalid"),
    [(RELEASES["0.1.0"], True), ("c52f745f", False)],
    ids=["0.1.0", "0.10.0"],
)
def test_a_released_cluster_keeps_its_pods_services_and_data(commit, accepts_invalid, tmp_path):
    python = install(clone_at(commit, tmp_path / "release"))
    with DisposableLab() as lab:
        environment = lab.environment()
        old, new = Labkit(python, environment), Labkit(sys.executable, environment)
        try:
            old.run("kube", "start", "--nodes", "1")
            old.run("kubectl", "apply", "-f", "-", stdin=WORKLOADS)
            write = ("kubectl", "exec", "db-0", "--", "sh", "-c", "echo mine > /data/note")
            assert wait_until(lambda: old.attempt(*write).returncode == 0, 120)
            assert wait_until(old.is_note_served, 120)
            if accepts_invalid:
                old.run("kubectl", "apply", "-f", "-", stdin=REFUSED_TODAY)
            uids = old.pod_uids()
        finally:
            old.run("down")

        new.run("kube", "start")
        assert wait_until(new.is_note_served, 120)
        assert new.pod_uids() == uids
        assert new.get("statefulset", "db")["status"]["updatedReplicas"] == 1
        assert environment["LABKIT_HOME"] not in str(new.get("pv"))
        assert "aggregationRule" in new.get("clusterrole", "view")
        events = new.get("events", "--all-namespaces")["items"]
        reported = {
            (event["involvedObject"]["kind"], event["involvedObject"]["name"])
            for event in events
            if event["reason"] == "InvalidObject"
        }
        invalid = {("Service", "outside"), ("Endpoints", "outside")}
        assert reported == (invalid if accepts_invalid else set())
        if accepts_invalid:
            assert_invalid_objects_are_reported_until_repaired(new)
