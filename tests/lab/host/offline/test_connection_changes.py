"""Official images install packages while the machine's connection comes and goes."""

import json

import pytest

from labkit.base.lab.package_index import CACHE_PACKAGES_LABEL
from tests.support.online.campus_proxy import campus_proxy
from tests.support.online.internet import mock_internet
from tests.support.online.servers import SERVER_ADDRESS

pytestmark = [pytest.mark.root, pytest.mark.namespaces, pytest.mark.mounted_root]

PYTHON, ALPINE, BUSYBOX = "python:slim", "alpine:latest", "busybox:latest"
PIP = "pip install -q --retries 0 --no-compile --no-cache-dir flask && python -c 'import flask'"
APK = "apk add bash"
# Docker Hub's name is not one that the lab answers itself.
REACH_HUB = (
    "for _ in $(seq 60); do nc -w 1 auth.docker.io 80 </dev/null && exit; sleep .5; done; false"
)


def run(net, image, command, *flags, status=0):
    return net.labkit("docker", "run", "--rm", *flags, image, "sh", "-c", command, status=status)


@pytest.mark.slow
def test_pip_works_offline_and_leaves_nothing_of_the_index_in_an_image(tmp_path):
    (tmp_path / "Dockerfile").write_text(f"FROM {PYTHON}\nRUN {PIP}\n")
    with mock_internet([PYTHON]) as net:
        net.labkit("docker", "run", "-d", "--init", "--name", "early", PYTHON, "sleep", "1d")
        net.cut()
        net.labkit("docker", "build", "-t", "app", tmp_path)
        assert not net.labkit("docker", "diff", "early")
        net.labkit("docker", "exec", "early", "sh", "-c", PIP)
        assert "CERT" not in net.labkit("docker", "inspect", "app", "early")
        traces = "ls -d /dev/labkit /run/labkit 2>/dev/null; env | grep CERT; true"
        assert not run(net, "app", traces, "--network", "none")


@pytest.mark.parametrize(
    ("image", "command"),
    [
        (ALPINE, APK),
        pytest.param(
            "debian:latest",
            "apt-get update && apt-get install -y hello-mock",
            marks=pytest.mark.slow,
        ),
        pytest.param(
            "node:slim",
            "cd /tmp && npm install hello-mock",
            marks=pytest.mark.slow,
        ),
    ],
    ids=["apk", "apt", "npm"],
)
def test_cached_packages_install_after_the_network_is_lost(image, command):
    with mock_internet([image]) as net:
        run(net, image, command, "--label", CACHE_PACKAGES_LABEL)
        net.cut()
        run(net, image, command)


@pytest.mark.slow
@pytest.mark.parametrize("has_route", [True, False])
def test_the_index_serves_every_network_with_a_way_out_and_nodes_and_pods(has_route):
    with mock_internet([ALPINE]) as net:
        run(net, ALPINE, APK, "--label", CACHE_PACKAGES_LABEL)
        net.labkit("down")
        if has_route:
            net.run("ip", "route", "add", "blackhole", SERVER_ADDRESS)
        else:
            net.cut()
        net.labkit("docker", "network", "create", "app")
        for network in ("bridge", "app", "host"):
            run(net, ALPINE, APK, "--network", network)
        net.labkit("docker", "network", "create", "--internal", "vault")
        run(net, ALPINE, f"! timeout 3 {APK}", "--network", "vault")
        net.labkit("kube", "start")
        net.labkit(
            "kubectl", "run", "p", "-i", "--restart=Never", f"--image={ALPINE}", "--", *APK.split()
        )
        node = json.loads(net.labkit("status", "--json"))["nodes"][-1]["docker_socket"]
        net.labkit("docker", "-H", f"unix://{node}", "run", "--rm", ALPINE, *APK.split())
        assert len(net.hub.pulls) == 1


@pytest.mark.parametrize(
    "resolver", ["172.17.0.53", pytest.param("192.0.2.1", marks=pytest.mark.slow)]
)
def test_a_network_that_arrives_reaches_running_containers(resolver):
    with mock_internet([BUSYBOX], resolver=resolver) as net:
        net.cut()
        net.labkit("docker", "run", "-d", "--init", "--name", "early", BUSYBOX, "sleep", "1d")
        net.connect()
        net.labkit("docker", "exec", "early", "sh", "-c", REACH_HUB)
        run(net, BUSYBOX, REACH_HUB)
        assert "simulated" not in net.labkit("status")


@pytest.mark.slow
def test_pip_works_behind_a_proxy_with_its_own_ca(tmp_path):
    with mock_internet([PYTHON]) as net, campus_proxy(net) as proxy:
        run(net, PYTHON, PIP)
        assert "files.pythonhosted.org" in str(net.hub.requests)
        assert "uses a proxy" in diagnosis(net, ok=True)
        (tmp_path / "config.json").write_text(
            json.dumps({"proxies": {"default": {"httpsProxy": proxy}}})
        )
        (tmp_path / "compose.yaml").write_text(
            f"services: {{app: {{image: '{PYTHON}', command: env}}}}"
        )
        net.env["DOCKER_CONFIG"] = str(tmp_path)
        assert f"HTTPS_PROXY={proxy}" in run(net, PYTHON, f"{PIP} && env")
        assert "HTTPS_PROXY=mine" in run(net, PYTHON, "env", "-e", "HTTPS_PROXY=mine")
        assert f"https_proxy={proxy}" in net.labkit("docker", "compose", "up", cwd=tmp_path)
        net.labkit("down")
        del net.env["SSL_CERT_FILE"]
        net.labkit("up")
        assert "certificate verify failed" in diagnosis(net, ok=False)


def diagnosis(net, *, ok):
    findings = {finding["name"]: finding for finding in json.loads(net.labkit("doctor", "--json"))}
    finding = findings["packages in containers"]
    assert finding["ok"] == ok, finding
    return finding["found"]


def test_the_doctor_tests_from_a_container_and_leaves_nothing():
    with mock_internet([], resolver="172.17.0.53") as net:
        net.labkit("up")
        net.hub.files["pypi.org/simple/flask/"] = next(iter(net.hub.files.values()))
        assert "directly" in diagnosis(net, ok=True)
        net.hub.blocked_host = "pypi.org"
        assert "403" in diagnosis(net, ok=False)
        net.cut()
        assert "no network" in diagnosis(net, ok=False)
        assert not net.labkit("docker", "ps", "-aq") + net.labkit("docker", "images", "-aq")
