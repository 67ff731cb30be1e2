"""Every main part once, with real containers and labkit's own clients, in one lab.

This is the quick tier's end-to-end test. It needs neither docker nor kubectl.
"""

from __future__ import annotations

import io
import json
import re
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker_cli import main as docker_main
from labkit.commands.surface import BufferSurface
from tests.lab.commands.compose.compose_kit import Composer, lab_environment
from tests.lab.daemon.api.test_registry_login import free_port, wait_for

from .conftest import Lab, private_lab

pytestmark = [pytest.mark.quick, pytest.mark.namespaces]

SERVE_HOSTNAME = "mkdir /www; hostname > /www/index.html; exec httpd -f -p 8080 -h /www"
Docker = Callable[..., str]


def run_docker(lab: Lab, *args: str, node: str = "", status: int = 0) -> str:
    """Run our docker client, assert its exit status, and return stdout or, on failure, stderr."""
    socket = lab.paths.run / "nodes" / node / "docker.sock" if node else lab.paths.docker_socket
    client = Client(Selection.from_environment(), f"unix://{socket}")
    surface = BufferSurface(stdin=io.BytesIO())
    try:
        with lab_environment(lab):
            actual = docker_main(args, client=client, surface=surface, cwd=lab.folder)
    finally:
        client.close()
    assert actual == status, f"docker {' '.join(args)}: {surface.stdout}{surface.stderr}{lab.log()}"
    return surface.stderr if status else surface.stdout


def run_labkit(lab: Lab, *args: str) -> str:
    command = [sys.executable, "-m", "labkit.cli", *args]
    process = subprocess.run(
        command, env=lab.env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
    )
    assert process.returncode == 0, f"{args}: {process.stdout}{process.stderr}{lab.log()}"
    return process.stdout


def eventually(check: Callable[[], None]) -> None:
    """Repeat `check` until it raises nothing; its last error fails the test."""
    deadline = time.monotonic() + 120
    while True:
        try:
            return check()
        except (AssertionError, OSError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def fetch_many(url: str) -> str:
    """Return a script that sends enough requests to reach each of two backends."""
    return f"for i in $(seq 30); do wget -q -O - {url} || exit 1; done"


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="images") as lab:
        run_docker(lab, "pull", "busybox")
        yield lab


@pytest.fixture
def docker(lab: Lab) -> Iterator[Docker]:
    yield lambda *args, **options: run_docker(lab, *args, **options)
    if containers := run_docker(lab, "ps", "-aq").split():
        run_docker(lab, "rm", "-f", *containers)


def test_run_isolates_a_process_and_returns_its_output_and_status(docker: Docker) -> None:
    script = "echo $$ $(hostname) $GREETING"
    flags = ("--rm", "--hostname", "box", "-e", "GREETING=hi")
    assert docker("run", *flags, "busybox", "sh", "-c", script) == "1 box hi\n"
    assert docker("run", "--rm", "busybox", "sh", "-c", "echo no >&2; exit 3", status=3) == "no\n"
    error = docker("run", "--rm", "--read-only", "busybox", "touch", "/file", status=1)
    assert "Read-only file system" in error
    capabilities = docker("run", "--rm", "busybox", "grep", "CapEff", "/proc/1/status")
    assert capabilities.split() == ["CapEff:", "00000000a80425fb"]
    confined = ("run", "--rm", "--security-opt", "no-new-privileges", "busybox")
    assert docker(*confined, "grep", "NoNewPrivs", "/proc/1/status").split() == ["NoNewPrivs:", "1"]


def test_build_caches_steps_and_the_image_survives_push_and_pull(
    docker: Docker, lab: Lab, tmp_path: Path
) -> None:
    context = tmp_path / "context"
    context.mkdir()
    (context / "Dockerfile").write_text(
        'FROM busybox\nCOPY a /a\nRUN cp /a /b && rm /a\nCMD ["sh", "-c", "cat /b; ! test -e /a"]\n'
    )
    address = f"127.0.0.1:{free_port()}"
    image = f"{address}/app:1"
    (context / "a").write_text("first\n")
    first_id = docker("build", "-q", "-t", image, str(context))
    assert docker("build", "-q", "-t", image, str(context)) == first_id
    assert docker("build", "-q", "--no-cache", str(context)) != first_id
    (context / "a").write_text("other\n")
    assert docker("build", "-q", "-t", image, str(context)) != first_id

    settings = {
        "REGISTRY_HTTP_ADDR": address,
        "REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY": str(tmp_path / "registry"),
    }
    command = [sys.executable, "-m", "labkit.daemon.api.registry"]
    with subprocess.Popen(command, env=lab.env | settings) as registry:
        try:
            wait_for(address, registry)
            assert re.search(r"digest: sha256:[0-9a-f]{64}", docker("push", image))
            docker("rmi", image)
            assert "No such image" in docker("image", "inspect", image, status=1)
            docker("pull", image)
        finally:
            registry.terminate()
    assert docker("run", "--rm", image) == "other\n"


@pytest.mark.busybox
def test_a_network_resolves_names_publishes_ports_and_excludes_others(docker: Docker) -> None:
    docker("network", "create", "front")
    flags = ("--name", "web", "--hostname", "web-1", "--network", "front", "-p", "127.0.0.1::8080")
    docker("run", "-d", *flags, "busybox", "sh", "-c", SERVE_HOSTNAME)
    published = docker("port", "web", "8080").strip()

    def answers() -> None:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{published}", timeout=30) as response:
            assert response.read() == b"web-1\n"

    eventually(answers)
    neighbour = ("run", "--rm", "--network", "front", "busybox")
    assert docker(*neighbour, "wget", "-q", "-O", "-", "http://web:8080") == "web-1\n"
    address = docker("inspect", "-f", "{{.NetworkSettings.Networks.front.IPAddress}}", "web")
    docker("run", "--rm", "busybox", "nc", "-w", "1", address.strip(), "8080", status=1)
    assert "active endpoints" in docker("network", "rm", "front", status=1)


@pytest.mark.busybox
def test_a_container_reaches_its_own_published_port(docker: Docker) -> None:
    flags = ("--name", "web", "--hostname", "web-1", "-p", "8080")
    docker("run", "-d", *flags, "busybox", "sh", "-c", SERVE_HOSTNAME)
    port = docker("port", "web", "8080").split()[0].rpartition(":")[2]
    gateway = docker("inspect", "-f", "{{.NetworkSettings.Networks.bridge.Gateway}}", "web").strip()
    fetch = ("exec", "web", "timeout", "5", "wget", "-q", "-O", "-", f"http://{gateway}:{port}")

    def answers() -> None:
        assert docker(*fetch) == "web-1\n"

    eventually(answers)


def test_a_volume_outlives_its_container(docker: Docker) -> None:
    docker("run", "--name", "writer", "-v", "data:/data", "busybox", "sh", "-c", "echo 1 > /data/f")
    assert "volume is in use" in docker("volume", "rm", "data", status=1)
    docker("rm", "-v", "writer")
    reader = ("run", "--rm", "-v", "data:/data:ro", "busybox")
    assert docker(*reader, "cat", "/data/f") == "1\n"
    assert "Read-only file system" in docker(*reader, "rm", "/data/f", status=1)
    docker("volume", "rm", "data")


@pytest.mark.busybox
def test_compose_waits_for_health_and_down_keeps_volumes(
    docker: Docker, lab: Lab, tmp_path: Path
) -> None:
    services = {
        "web": {
            "image": "busybox",
            "hostname": "web-1",
            "command": ["sh", "-c", f"sleep 0.5; {SERVE_HOSTNAME}"],
            "stop_signal": "KILL",
            "healthcheck": {
                "test": "wget -q -O - http://127.0.0.1:8080",
                "interval": "100ms",
                "retries": 1000,
            },
        },
        "client": {
            "image": "busybox",
            "command": "wget -q -O /out/page http://web:8080",
            "depends_on": {"web": {"condition": "service_healthy"}},
            "volumes": ["out:/out"],
        },
    }
    compose = Composer(lab, tmp_path / "shop")
    try:
        compose.write(json.dumps({"services": services, "volumes": {"out": None}}))
        compose("up", "-d")
        assert docker("wait", "shop-client-1") == "0\n"
        compose("down")
    finally:
        compose.client.close()
    assert docker("ps", "-aq") == ""
    assert docker("run", "--rm", "-v", "shop_out:/out", "busybox", "cat", "/out/page") == "web-1\n"


def test_containers_survive_kill_9_of_the_daemon(docker: Docker, lab: Lab) -> None:
    script = "echo before; until [ -e /go ]; do sleep 0.05; done; echo after; exit 7"
    docker("run", "-d", "--name", "survivor", "busybox", "sh", "-c", script)
    docker("create", "--name", "created", "busybox", "echo", "later")
    state = ("inspect", "-f", "{{.State.Status}} {{.State.Pid}}", "survivor")
    before = docker(*state)
    lab.kill()
    lab.start()
    assert docker(*state) == before
    docker("exec", "-d", "survivor", "touch", "/go")
    assert docker("wait", "survivor") == "7\n"
    assert docker("logs", "survivor") == "before\nafter\n"
    assert docker("start", "-a", "created") == "later\n"


@pytest.mark.busybox
def test_a_swarm_service_is_load_balanced_over_an_overlay(docker: Docker, lab: Lab) -> None:
    def requests_reach_both_nodes() -> None:
        [task] = docker("ps", "-q", node="worker-1").split() or [""]
        assert task
        pages = docker("exec", task, "sh", "-c", fetch_many("http://web:8080"), node="worker-1")
        assert set(pages.split()) == {"manager-1", "worker-1"}

    status, response = lab.request(
        "POST", "/v1/swarm", {"managers": 1, "workers": 1, "clock": "fast"}, lab=True
    )
    assert status == 200, response
    try:
        docker("network", "create", "-d", "overlay", "shop", node="manager-1")
        docker(
            *("service", "create", "-d", "--name", "web", "--mode", "global", "--network", "shop"),
            *("--hostname", "{{.Node.Hostname}}", "--stop-signal", "KILL"),
            *("busybox", "sh", "-c", SERVE_HOSTNAME),
            node="manager-1",
        )
        eventually(requests_reach_both_nodes)
    finally:
        lab.request("DELETE", "/v1/swarm", lab=True)


@pytest.mark.busybox
def test_a_deployment_answers_behind_a_service(lab: Lab) -> None:
    def kubectl(*args: str) -> str:
        return run_labkit(lab, "kubectl", *args)

    def requests_reach_both_pods() -> None:
        pages = kubectl("exec", pods[0], "--", "sh", "-c", fetch_many("http://web"))
        assert set(pages.split()) == set(pods)

    run_labkit(lab, "kube", "start", "--nodes", "2")
    try:
        command = ("--", "sh", "-c", SERVE_HOSTNAME)
        kubectl("create", "deployment", "web", "--image=busybox:1.37", "--replicas=2", *command)
        kubectl("expose", "deployment", "web", "--port=80", "--target-port=8080")
        kubectl("rollout", "status", "deployment/web", "--timeout=120s")
        pods = kubectl("get", "pods", "-o", "jsonpath={.items[*].metadata.name}").split()
        assert len(pods) == 2
        eventually(requests_reach_both_pods)
    finally:
        lab.request("DELETE", "/v1/kube", lab=True)
