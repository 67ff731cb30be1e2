"""`load` on real clusters: it covers its event, names each weakness, and restores everything."""

import json
import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.lab.conftest import private_lab
from tests.lab.daemon.swarm.test_docker_services import until
from tests.support.differential import recording
from tests.support.differential.survival import RECORDED, play

from .survival import (
    CASES,
    LABKIT,
    OPTIONS,
    SERVERS,
    Case,
    avoidable_causes,
    deploy,
    disturb,
    labkit,
)

pytestmark = [pytest.mark.slow, pytest.mark.namespaces, pytest.mark.timeout(600)]


@pytest.fixture
def lab():
    with private_lab() as lab:
        yield lab


def state_of(lab):
    """Return everything that a disturbance changes."""
    listing = labkit(lab, "kubectl", "get", "deployments,replicasets,nodes", "-o", "json").stdout
    specs = {obj["metadata"]["name"]: obj["spec"] for obj in json.loads(listing)["items"]}
    return specs, [node["status"] for node in lab.request("GET", "/v1/nodes", lab=True)[1]]


@pytest.mark.parametrize("name", CASES)
def test_exactly_the_weakness_is_named(lab, name):
    case = CASES[name]
    deploy(lab, case)
    before = state_of(lab)
    result = disturb(lab)
    assert avoidable_causes(result) == {case.cause} - {""}
    assert result["verdict"] == ("failed" if case.cause else "passed")
    assert state_of(lab) == before


@pytest.mark.parametrize("name", CASES)
def test_what_fails_on_a_real_cluster_fails_here_and_the_verdict_is_the_same(lab, name):
    """Late requests imitate kube-proxy's worst case, so one more disturbance may fail here."""
    labkit(lab, "kube", "start", "--nodes", "2")
    real = recording.read(RECORDED)[name]
    ours = play(CASES[name], {**lab.env, "KUBECONFIG": str(lab.paths.kubeconfig)})
    print(f"{name}\n  real: {real}\n  here: {ours}")
    assert ours["verdict"] == real["verdict"]
    assert {key for key in real if real[key] == "failed"} <= {
        key for key in ours if ours[key] == "failed"
    }


def test_a_load_outlasts_a_command_that_only_starts_a_rollout(lab):
    deploy(lab, CASES["no-probe"])
    restart = (*LABKIT, "kubectl", "rollout", "restart", "deployment/web")
    run = labkit(lab, "load", "deployment/web", *OPTIONS, "--json", "--", *restart)
    result = json.loads(run.stdout)
    assert (result["causes"][0]["cause"], result["unsettled"]) == ("not-listening", "")
    assert len(result["causes"][0]["replicas"]) == 3
    assert "readinessProbe" in labkit(lab, "explain", "deployment/web").stdout
    pin = ("patch", "deployment/web", "-p", "spec: {template: {spec: {nodeSelector: {a: b}}}}")
    run = labkit(lab, "load", "deployment/web", *OPTIONS, "--", *LABKIT, "kubectl", *pin)
    assert "had settled: a Pod still has no node" in run.stderr


def test_a_path_without_a_page_is_refused_before_anything_is_disturbed(lab):
    labkit(lab, "kube", "start")
    labkit(lab, "kubectl", "create", "deployment", "web", "--image", "nginx")
    labkit(lab, "kubectl", "expose", "deployment", "web", "--port", "80")
    labkit(lab, "kubectl", "rollout", "status", "deployment/web")
    run = labkit(lab, "load", "svc/web", "--path", "/typo", "--disturb", "all", check=False)
    assert (run.returncode, "× 404" in run.stderr, "[1/" in run.stderr) == (1, True, False)
    causes = [avoidable_causes(disturb(lab, "crash")) - {"not-listening"} for _ in range(2)]
    assert causes[1] == {"back-off"}
    assert causes[0] <= {"one-replica"}  # at this rate, a quick restart may lose nothing


def test_each_field_goes_back_to_its_manager(lab):
    def apply(replicas):
        manifest = Case("python", deployment={"replicas": replicas}).manifest()
        labkit(lab, "kubectl", "apply", "--server-side", "-f", "-", given=manifest)

    def managers():
        argv = "get", "deployment/web", "--show-managed-fields", "-o", "json"
        entries = json.loads(labkit(lab, "kubectl", *argv).stdout)["metadata"]["managedFields"]
        return {item["manager"]: item["fieldsV1"] for item in entries if "subresource" not in item}

    labkit(lab, "kube", "start")
    apply(2)
    labkit(lab, "kubectl", "rollout", "restart", "deployment/web")
    labkit(lab, "kubectl", "rollout", "status", "deployment/web", "--timeout=180s")
    before = managers()
    disturb(lab, "scale,rollout")
    assert managers() == before
    apply(3)


def test_the_sender_moves_when_its_node_fails(lab):
    deploy(lab, CASES["one-node"])
    kill = (*LABKIT, "chaos", "kill", "kube-1")
    result = json.loads(labkit(lab, "load", "web", *OPTIONS, "--json", "--", *kill).stdout)
    assert (result["sent_from"], result["failed"]) == (["kube-1", "kube-2"], 0)


def test_an_interrupted_run_is_undone(lab):
    deploy(lab, Case("python"))
    before = state_of(lab)

    def start(name):
        argv = [*LABKIT, "load", "deployment/web", *OPTIONS, "--disturb", name]
        process = subprocess.Popen(argv, env={**lab.env, "KUBECONFIG": str(lab.paths.kubeconfig)})
        until(lambda: state_of(lab) != before, 90)
        return process

    def is_restored():
        return not any(lab.paths.home.glob("disturbances/*.json")) and state_of(lab) == before

    for name, number in (
        ("rollout", signal.SIGINT),
        ("node", signal.SIGKILL),
        ("drain", signal.SIGTERM),
    ):
        with start(name) as process:
            process.send_signal(number)
        until(is_restored, 90)
        assert not any(load["running"] for load in lab.request("GET", "/v1/loads", lab=True)[1])
    with start("scale") as process:
        [guard] = [pid for pid in lab.family() if is_guard(pid)]
        os.kill(guard, signal.SIGKILL)
        process.kill()
    assert not is_restored()
    disturb(lab, "delete")
    assert is_restored()


def is_guard(pid):
    return b"disturbances.guard" in Path(f"/proc/{pid}/cmdline").read_bytes()


@pytest.mark.parametrize("has_health_check", [True, False])
def test_a_swarm_service_needs_a_health_check(lab, has_health_check):
    def docker(*args):
        return labkit(lab, "docker", "--context", "manager-1", *args).stdout

    labkit(lab, "swarm", "up", "--managers", "1", "--workers", "2")
    image, command = SERVERS["python"]
    options = ["--name", "web", "--replicas", "3", "-p", "8080", "--update-monitor", "1s"]
    if has_health_check:
        test = "python -Sc \"import _socket; _socket.socket().connect(('127.0.0.1', 8080))\""
        options += ["--health-cmd", test, "--health-interval", "2s", "--health-retries", "20"]
    docker("service", "create", "-q", *options, image, *command)
    before = docker("service", "inspect", "-f", "{{json .Spec}}", "web"), docker("node", "ls")
    result = disturb(lab, service="web")
    assert avoidable_causes(result) == (set() if has_health_check else {"not-listening"})
    assert result["verdict"] == ("passed" if has_health_check else "failed")
    assert [entry["name"] for entry in result["disturbances"] if entry["skipped"]] == ["delete"]
    assert (
        docker("service", "inspect", "-f", "{{json .Spec}}", "web"),
        docker("node", "ls"),
    ) == before
