"""Manifests for `load --disturb`: sound.yaml for two languages, and eight single weaknesses."""

import json
import subprocess
import sys
from dataclasses import dataclass, field
from pathlib import Path

import yaml

HERE = Path(__file__).parent
SERVERS = {
    "python": ("python:3.15-slim", ["python", "-c", (HERE / "server.py").read_text()]),
    "node": ("node:24-slim", ["node", "-e", (HERE / "server.cjs").read_text()]),
}
OPTIONS = ("--rate", "20", "--timeout", "10")


@dataclass
class Case:
    """The cause that must be named, and the fields that differ from sound.yaml."""

    language: str
    cause: str = ""
    deployment: dict = field(default_factory=dict)
    pod: dict = field(default_factory=dict)
    container: dict = field(default_factory=dict)
    env: dict = field(default_factory=dict)

    def manifest(self):
        deployment, service = yaml.safe_load_all((HERE / "sound.yaml").read_text())
        image, command = SERVERS[self.language]
        env = [{"name": name, "value": value} for name, value in self.env.items()]
        deployment["spec"] |= self.deployment
        pod = deployment["spec"]["template"]["spec"]
        pod |= self.pod
        pod["containers"][0] |= {"image": image, "command": command, "env": env, **self.container}
        return yaml.safe_dump_all([deployment, service])


CASES = {
    "sound-python": Case("python"),
    "sound-node": Case("node", env={"WORK_S": "0.5"}),
    "no-probe": Case("python", "not-listening", container={"readinessProbe": None}),
    "empty-probe": Case(
        "node",
        "not-listening",
        container={"readinessProbe": {"exec": {"command": ["true"]}, "periodSeconds": 1}},
        env={"START_S": "4"},
    ),
    "no-hook": Case("python", "closed", container={"lifecycle": None}),
    "abrupt-exit": Case("node", "cut-off", env={"WORK_S": "4", "ON_SIGTERM": "exit"}),
    "short-grace": Case(
        "python", "killed", pod={"terminationGracePeriodSeconds": 5}, env={"WORK_S": "6"}
    ),
    "one-replica": Case("node", "one-replica", deployment={"replicas": 1}),
    "one-node": Case(
        "python", "one-node", pod={"nodeSelector": {"kubernetes.io/hostname": "kube-2"}}
    ),
    "recreate": Case("node", "all-replaced", deployment={"strategy": {"type": "Recreate"}}),
}
LABKIT = (sys.executable, "-m", "labkit.cli")


def labkit(lab, *args, given="", check=True):
    """Run `labkit ARGS` in a lab."""
    env = {**lab.env, "KUBECONFIG": str(lab.paths.kubeconfig)}
    result = subprocess.run(
        [*LABKIT, *args], env=env, input=given, capture_output=True, text=True, check=False
    )
    assert not check or result.returncode == 0, result.stdout + result.stderr
    return result


def deploy(lab, case, nodes=3):
    labkit(lab, "kube", "start", "--nodes", str(nodes))
    labkit(lab, "kubectl", "apply", "-f", "-", given=case.manifest())
    labkit(lab, "kubectl", "rollout", "status", "deployment/web", "--timeout=180s")


def disturb(lab, names="all", service="deployment/web"):
    """Return the JSON of a run, whose exit status must agree with its verdict."""
    run = labkit(lab, "load", service, *OPTIONS, "--disturb", names, "--json", check=False)
    assert run.stdout, run.stderr
    result = json.loads(run.stdout)
    assert run.returncode == ["passed", "failed", "inconclusive"].index(result["verdict"])
    return result


def avoidable_causes(result):
    causes = [cause for entry in result["disturbances"] for cause in entry["causes"]]
    return {cause["cause"] for cause in causes if not cause["unavoidable"]}
