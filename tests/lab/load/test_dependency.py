"""`load` on a real application: its dependency fails, a version is released, and all is undone."""

import json
import os
import signal
import subprocess

import pytest

from tests.lab.conftest import private_lab
from tests.lab.daemon.swarm.test_docker_services import until

from .dependency import HERE, REQUESTS, build, deploy, findings, load, manifest
from .survival import LABKIT, labkit
from .test_survival import is_guard

pytestmark = [pytest.mark.slow, pytest.mark.namespaces, pytest.mark.timeout(600)]


@pytest.fixture
def lab():
    with private_lab() as lab:
        yield lab


def state_of(lab):
    """Return what users write of the cluster's objects, and who manages their fields."""
    kinds = "deployments,statefulsets,replicasets,jobs,configmaps,nodes"
    listing = labkit(lab, "kubectl", "get", kinds, "--show-managed-fields", "-o", "json").stdout
    return {
        (obj["kind"], obj["metadata"]["name"]): (
            obj.get("spec"),
            {item["manager"] for item in obj["metadata"].get("managedFields", ())},
        )
        for obj in json.loads(listing)["items"]
    }


def kill_with_guard(lab, process):
    [guard] = [pid for pid in lab.family() if is_guard(pid)]
    os.kill(guard, signal.SIGKILL)
    process.kill()


def names_of(result):
    return [step["name"] for step in result["disturbances"] if not step["skipped"]]


@pytest.mark.parametrize(
    ("weakness", "disturbances", "expected"),
    [
        ("none", "outage,hang", {}),
        ("liveness", "outage", {"outage": {"restarted"}}),
        ("readiness", "outage", {"outage": {"unready"}}),
        ("exit", "outage", {"outage": {"exit"}}),
        ("no-timeout", "hang", {"hang": {"no-timeout"}}),
        ("no-reconnect", "hang", {"hang": {"no-reconnect"}}),
    ],
)
def test_exactly_the_weakness_is_named_in_kubernetes(lab, weakness, disturbances, expected):
    build(lab)
    labkit(lab, "kube", "start")
    deploy(lab, weakness)
    before = state_of(lab)
    result = load(lab, "deployment/web", "--disturb", disturbances, "--aim", "db")
    assert findings(result) == expected
    assert result["verdict"] == ("failed" if expected else "passed")
    assert state_of(lab) == before


def test_a_release_in_kubernetes_names_the_step_and_the_version_that_broke(lab, tmp_path):
    def manifests(version):
        path = tmp_path / f"{version}.yaml"
        settings = f"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: for-{version}}}}}"
        texts = [manifest(version=version), manifest(version=version, file="job.yaml")]
        path.write_text("\n---\n".join(texts + [settings] * (version != "1")))
        return str(path)

    build(lab, "2", "3", "4")
    labkit(lab, "kube", "start")
    deploy(lab)
    before = state_of(lab)
    result = load(lab, "deployment/web", "--release", f"{manifests('1')},{manifests('2')}")
    assert (names_of(result), result["verdict"]) == (["migrate", "release", "rollback"], "passed")
    assert state_of(lab) == before
    timeline = lab.request("GET", f"/v1/loads/{result['id']}", lab=True)[1]
    assert [item["kind"] for item in timeline["activities"]] == ["job", "rollout", "rollout"]
    result = load(lab, "deployment/web", "--release", "memos:2,memos:3")
    assert names_of(result) == ["prepare", "release", "rollback"]
    assert findings(result) == {"rollback": {"other-version"}}
    assert state_of(lab) == before
    result = load(lab, "deployment/web", "--release", manifests("4"), "--read-timeout", "3")
    assert findings(result)["migrate"] == findings(result)["release"] == {"old-version"}
    assert "old-version" in findings(result)["rollback"]
    assert state_of(lab) == before


def test_an_ingress_is_reached_and_the_next_start_undoes_a_killed_run(lab):
    build(lab)
    labkit(lab, "kube", "start")
    deploy(lab)
    labkit(lab, "kubectl", "create", "ingress", "memos", "--rule", "memos.test/*=web:80")
    labkit(lab, "kubectl", "wait", "ingress/memos", "--for=jsonpath={.status.loadBalancer.ingress}")
    before = state_of(lab)
    argv = [*LABKIT, "load", "ingress/memos", *REQUESTS, "--disturb", "outage", "--aim", "db"]
    env = {**lab.env, "KUBECONFIG": str(lab.paths.kubeconfig)}
    with subprocess.Popen(argv, env=env) as process:
        until(lambda: process.poll() or state_of(lab) != before, 120)
        kill_with_guard(lab, process)
    [run] = lab.request("GET", "/v1/loads", lab=True)[1]
    assert (run["route"], run["host"]) == ("ingress/memos", "memos.test")
    assert run["writes"]["present"]
    assert state_of(lab) != before
    lab.down()
    lab.start()
    labkit(lab, "kube", "start")
    assert state_of(lab) == before


def test_compose_with_a_port_that_the_engine_chooses(lab):
    def containers():
        ids = labkit(lab, "docker", "ps", "-aq").stdout.split()
        details = json.loads(labkit(lab, "docker", "inspect", *ids).stdout)
        keys = ("Image", "Env", "Cmd", "Labels")
        return {
            item["Name"]: (item["State"]["Status"], [item["Config"][key] for key in keys])
            for item in details
        }

    build(lab, "3")
    labkit(lab, "docker", "compose", "-f", str(HERE / "compose.yaml"), "up", "-d")
    before = containers()
    result = load(lab, "compose/web", "--disturb", "all", "--aim", "all")
    assert names_of(result) == ["crash", "delete", "crash", "delete", "outage", "hang", "replace"]
    assert (result["verdict"], result["left_alone"]) == ("passed", [])
    result = load(lab, "compose/web", "--release", "memos:1,memos:3", "--read-timeout", "3")
    assert names_of(result) == ["migrate", "release", "rollback"]
    assert findings(result) == {"rollback": {"other-version"}}
    assert containers() == before


@pytest.mark.parametrize("service", ["compose/web", "m_web"])
def test_the_labs_start_brings_back_a_stopped_service(lab, service, tmp_path):
    def has_store():
        return "db" in labkit(lab, "docker", "ps", "--format", "{{.Names}}").stdout

    build(lab)
    if service == "m_web":
        deploy_stack(lab, "/live", tmp_path)
    else:
        labkit(lab, "docker", "compose", "-f", str(HERE / "compose.yaml"), "up", "-d")
    argv = [*LABKIT, "load", service, "--path", "/live", "--disturb", "outage", "--aim", "all"]
    with subprocess.Popen(argv, env=lab.env) as process:
        until(lambda: not has_store(), 60)
        kill_with_guard(lab, process)
    lab.down()
    lab.start()
    until(lambda: has_store() and not any(lab.paths.home.glob("disturbances/*.json")), 60)


def deploy_stack(lab, probe, directory):
    stack = directory / "stack.yaml"
    stack.write_text((HERE / "stack.yaml").read_text().replace("${PROBE}", probe))
    labkit(lab, "docker", "swarm", "init")
    labkit(lab, "docker", "stack", "deploy", "--detach=false", "-c", str(stack), "m")


@pytest.mark.parametrize("probe", ["/live", "/health"])
def test_a_swarm_stack(lab, probe, tmp_path):
    def specs():
        return labkit(
            lab, "docker", "service", "inspect", "-f", "{{json .Spec}}", "m_web", "m_db"
        ).stdout

    build(lab, "2")
    deploy_stack(lab, probe, tmp_path)
    before = specs()
    if probe == "/health":
        result = load(lab, "m_web", "--disturb", "outage", "--aim", "m_db")
        assert findings(result) == {"outage": {"restarted"}}
    else:
        options = "--disturb", "outage,hang", "--aim", "m_db", "--release", "memos:2"
        result = load(lab, "m_web", *options)
        assert names_of(result) == ["outage", "hang", "release", "rollback"]
        assert not findings(result).keys() & {"outage", "hang"}
        assert result["writes"]["verdict"] == "passed"
    assert specs() == before
