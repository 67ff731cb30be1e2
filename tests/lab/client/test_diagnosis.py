"""The diagnosis of connections in a real lab: each walk names the fault, and the attempt agrees."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from labkit.base.polling import wait_until
from labkit.client import Client, LabClient
from labkit.client.diagnosis.diagnose import diagnose, failure_of
from labkit.client.selection import Selection
from labkit.commands.advice.docker import advise_on_docker
from labkit.records.help_policy import pause_advice, resume_advice
from labkit.views import render_static
from tests.lab.conftest import Lab, private_lab

from . import connection_cases as cases
from .connection_cases import check

pytestmark = [pytest.mark.namespaces, pytest.mark.busybox]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="images") as lab, pytest.MonkeyPatch.context() as patch:
        patch.delenv("KUBECONFIG", raising=False)
        run(lab, "docker pull -q busybox")
        yield lab


@pytest.fixture(autouse=True)
def in_lab(lab: Lab, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_HOST", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, lab.env[name])
    monkeypatch.chdir(tmp_path)


def run(lab: Lab, script: str, stdin: str = "", code: int = 0) -> str:
    env = {key: text for key, text in lab.env.items() if key not in ("KUBECONFIG", "DOCKER_HOST")}
    for line in script.strip().splitlines():
        argv = [sys.executable, "-m", "labkit.cli", *shlex.split(line)]
        result = subprocess.run(
            argv, env=env, input=stdin, capture_output=True, text=True, timeout=200, check=False
        )
        assert result.returncode == code, (line, result.stdout, result.stderr)
    return (result.stdout + result.stderr).strip()


@pytest.fixture(scope="module")
def containers(lab: Lab) -> dict[str, str]:
    run(lab, cases.DOCKER)
    values = {}
    for name in ("web", "shy", "far", "old"):
        settings = lab.request("GET", f"/containers/{name}/json")[1]["NetworkSettings"]
        values[name] = next(iter(settings["Networks"].values()))["IPAddress"]
        for binding in settings["Ports"].get("80/tcp", ()):
            values[f"{name}_port"] = binding["HostPort"]
    return values


def test_connections_between_containers(containers: dict[str, str]) -> None:
    check(cases.DOCKER_CASES, containers, 3)


@pytest.mark.usefixtures("containers")
def test_a_compose_service_without_a_container_is_found_in_its_file(lab: Lab) -> None:
    Path("compose.yaml").write_text(cases.COMPOSE)
    run(lab, "compose -p store up -d till")
    check(cases.COMPOSE_CASES, {}, 3)
    assert "Compose" not in str(
        failure_of("till", "absent:80", selection=Selection.from_environment())
    )
    Path("compose.yaml").write_text("services: [")
    check("till absent:80 | name | only once it is started", {}, 3)


@pytest.mark.usefixtures("containers")
@pytest.mark.parametrize(
    ("command", "output", "advice"),
    [
        ("app", "Error 111 connecting to shy:80. Connection refused.", "127.0.0.1:80"),
        ("app", "dial tcp: lookup far on 127.0.0.11:53: no such host", "no shared network"),
        ("app", "Verbindung zu web:8080 gescheitert", "not on port 8080"),
        ("nc -w 1 gone 80", "", "exited"),
        ("wget web/missing", "server returned error: HTTP/1.1 404 Not Found", None),
        ("chown app:1000 far", "chown: unknown user/group app:1000", None),
    ],
)
def test_advice_comes_from_the_state(command: str, output: str, advice: str | None) -> None:
    client, line = Client(Selection.from_environment(), None), f"exec client {command}"
    text = advise_on_docker(line, tuple(line.split()), output, lambda: client)
    client.close()
    assert advice in str(text) if advice else text is None


@pytest.mark.usefixtures("containers")
def test_the_command_marks_the_first_failure_except_in_an_exam(lab: Lab) -> None:
    assert "client reaches web:80" in run(lab, "explain client web:80")
    assert "→ ✗ listener" in run(lab, "explain client shy:80", code=1)
    selection = Selection.from_environment()
    pause_advice(selection.paths, 2**40)
    try:
        assert "during an exam" in run(lab, "explain client shy:80", code=1)
        assert failure_of("client", "shy:80", selection=selection) is None
    finally:
        resume_advice(selection.paths)


@pytest.mark.usefixtures("containers")
def test_a_network_tool_gets_advice_although_it_has_a_tty() -> None:
    argv = [sys.executable, "-m", "labkit.cli", "docker", "exec", "-it", "client", "wget", "far"]
    master, slave = os.openpty()
    with open(master, "rb", buffering=0) as screen, open(slave, "wb") as tty:
        subprocess.run(argv, stdin=tty, stdout=tty, stderr=tty, timeout=60, check=False)
        assert b"no shared network" in screen.read(4096)


@pytest.mark.slow
def test_connections_in_a_swarm(lab: Lab) -> None:
    run(lab, "swarm up --managers 1 --workers 1")
    run(lab, cases.SWARM)
    nodes = lab.request("GET", "/v1/diagnosis/nodes", lab=True)[1]["nodes"]
    check(cases.SWARM_CASES, {name: row["address"] for name, row in nodes.items()})
    hops = {
        hop.name: hop
        for hop in diagnose("caller", "idle:80", selection=Selection.from_environment()).hops
    }
    assert "only once a task runs" in hops["name"].finding
    assert hops["tasks"].command.startswith("docker --context manager-1 service ps")
    run(lab, "chaos partition worker-1")
    check("caller api:80 | node | partition", {})
    run(lab, "chaos heal\nchaos kill worker-1")
    check("caller api:80 | node | worker-1, which is dead", {})
    run(lab, "chaos restart worker-1\nswarm down")


def apply(lab: Lab, objects: list[Any], wait: str) -> dict[str, str]:
    run(
        lab,
        "kubectl apply -f -",
        json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}),
    )
    run(lab, f"kubectl wait --timeout 100s --for {wait}")
    values = {"node": run(lab, "kubectl get pod shop -o jsonpath={.status.hostIP}")}
    for entrance in lab.request("GET", "/v1/kube", lab=True)[1]["entrances"]:
        name = entrance["service"].partition("/")[2]
        values[f"{name}_port"] = str(entrance["local_port"])
        values[f"{name}_node_port"] = str(entrance["port"])
    return values


@pytest.fixture(scope="module")
def pods(lab: Lab) -> dict[str, str]:
    run(lab, "kube start")
    return apply(lab, cases.KUBERNETES, "condition=ready pod -l app!=late")


def test_connections_between_pods(lab: Lab, pods: dict[str, str]) -> None:
    check(cases.KUBERNETES_CASES, pods)
    for source in ("visitor", "mute"):
        [lookup] = [
            hop
            for hop in diagnose(
                source, "remote.prod:80", selection=Selection.from_environment()
            ).hops
            if hop.name == "name"
        ]
        assert lookup.finding.split()[-1] in run(lab, lookup.command)


@pytest.mark.slow
@pytest.mark.usefixtures("pods")
def test_requests_through_an_ingress_and_a_gateway(lab: Lab) -> None:
    run(lab, "kube gateway")
    check(cases.ROUTE_CASES, apply(lab, cases.ROUTES, "condition=programmed gateway/gate"))


def assert_shows_the_application(view: str, *words: str) -> None:
    def faults() -> list[str]:
        return sorted(
            re.findall(r"✗ (\w+) → (?:http://)?(\w+)", render_static(view, client, words)[1])
        )

    expected: list[Any] = [("cart", "cache"), ("checkout", "payments"), ("shipping", "databse")]
    with closing(LabClient(Selection.from_environment())) as client:
        assert wait_until(lambda: faults() == expected, 40, every_s=1), faults()
        svg = render_static(view, client, words)[0]
    assert all(f">{name}</text>" in svg for name in cases.CALLS)
    [(width, height)] = re.findall(r'viewBox="0 0 (\S+) (\S+)"', svg)
    assert float(width) <= 940
    assert float(height) <= 585  # the widget scrolls beyond that


def test_the_view_of_a_compose_project_marks_its_failing_connections(lab: Lab) -> None:
    run(lab, "compose -p mall -f - up -d", json.dumps(cases.twelve_services()[0]))
    assert_shows_the_application("compose", "mall")


@pytest.mark.slow
def test_the_view_of_a_stack_marks_its_failing_connections(lab: Lab) -> None:
    run(lab, "docker swarm init")
    run(lab, "docker stack deploy -c - market", json.dumps(cases.twelve_services()[0]))
    assert_shows_the_application("compose", "market")


@pytest.mark.slow
@pytest.mark.usefixtures("pods")
def test_the_view_of_a_namespace_marks_its_failing_connections(lab: Lab) -> None:
    apply(lab, cases.twelve_services()[1], "condition=available deployment --all -n mall")
    assert_shows_the_application("objects", "-n", "mall")


@pytest.mark.root  # an ordinary user may have no cgroup freezer
@pytest.mark.usefixtures("containers")
def test_a_paused_container_is_named_although_its_kernel_accepts(lab: Lab) -> None:
    run(lab, "docker pause frozen")
    check("client frozen:80 | process | paused", {})


@pytest.mark.slow
@pytest.mark.usefixtures("pods")
def test_a_failure_mark_stays_while_the_pod_has_the_old_variable(lab: Lab) -> None:
    container = {"name": "c", "image": "busybox", "command": ["sleep", "1d"]}
    spec = {"containers": [{**container, "envFrom": [{"configMapRef": {"name": "urls"}}]}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "stale"}, "spec": spec}
    run(lab, "kubectl create configmap urls --from-literal SHOP_URL=http://shop:81")
    apply(lab, [pod], "condition=ready pod/stale")
    run(lab, """kubectl patch configmap urls -p '{"data": {"SHOP_URL": "http://shop"}}'""")
    with closing(LabClient(Selection.from_environment())) as client:
        assert "✗ stale → http://shop:81" in render_static("compose", client, ["-n", "default"])[1]
