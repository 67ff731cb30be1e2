"""The real client logs in, pushes, pulls and looks around, against registries that ask who it is.

Both our registry and the reference one are asked; the sentences are those of dockerd 20.10.
"""

from __future__ import annotations

import base64
import contextlib
import json
import os
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import bcrypt
import pytest

from tests.lab.commands.docker.test_command_parity import _ours
from tests.lab.conftest import ROOT, Lab
from tests.lab.daemon.swarm.test_docker_services import until

pytestmark = pytest.mark.slow


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port: int = probe.getsockname()[1]
    return port


def wait_for(address: str, process: subprocess.Popen[bytes]) -> None:
    host, _, port = address.partition(":")
    deadline = time.monotonic() + 60
    while True:
        with contextlib.suppress(OSError), socket.create_connection((host, int(port)), timeout=1):
            return
        assert process.poll() is None, "the registry ended"
        assert time.monotonic() < deadline, "the registry does not answer"
        time.sleep(0.02)


@pytest.fixture(params=["ours", "docker-registry"])
def closed(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[str]:
    """A registry for ada with sesame; its address."""
    address = f"127.0.0.1:{free_port()}"
    accounts = tmp_path / "htpasswd"
    accounts.write_text(f"ada:{bcrypt.hashpw(b'sesame', bcrypt.gensalt(4)).decode()}\n")
    environment = {
        **{key: value for key, value in os.environ.items() if not key.startswith("REGISTRY_")},
        "REGISTRY_AUTH": "htpasswd",
        "REGISTRY_AUTH_HTPASSWD_PATH": str(accounts),
        "REGISTRY_AUTH_HTPASSWD_REALM": "the lab",
        "REGISTRY_HTTP_ADDR": address,
        "REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY": str(tmp_path / "registry"),
        "PYTHONPATH": str(ROOT),
    }
    if request.param == "ours":
        argv = [sys.executable, "-m", "labkit.daemon.api.registry"]
    else:
        program = shutil.which("docker-registry") or shutil.which("registry")
        if program is None:
            pytest.skip("docker-registry is not installed")
        config = tmp_path / "config.yml"
        config.write_text("version: 0.1\nstorage: {filesystem: {}}\nhttp: {}\n")
        argv = [program, "serve", str(config)]
    process = subprocess.Popen(
        argv, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
    )
    try:
        wait_for(address, process)
        yield address
    finally:
        process.terminate()
        process.wait(30)


def test_a_private_registry_accepts_a_logged_in_user(lab: Lab, closed: str) -> None:
    name = f"{closed}/me/app"
    for tag in ("1", "2"):
        lab.ok("tag", "busybox", f"{name}:{tag}")
    stranger = lab.docker("push", f"{name}:1")
    assert stranger.returncode == 1
    assert stranger.stdout.startswith(f"The push refers to repository [{name}]")
    assert stranger.stderr.strip() == "no basic auth credentials"
    refused = lab.docker("pull", f"{name}:1")
    assert refused.stderr.strip() == (
        f'Error response from daemon: Head "http://{closed}/v2/me/app/manifests/1": '
        "no basic auth credentials"
    )
    wrong = lab.docker("login", "-u", "ada", "--password-stdin", closed, given="wrong")
    assert wrong.returncode == 1
    assert (
        f"login attempt to http://{closed}/v2/ failed with status: 401 Unauthorized" in wrong.stderr
    )
    assert "Login Succeeded" in lab.ok(
        "login", "-u", "ada", "--password-stdin", closed, given="sesame"
    )
    pushed = lab.ok("push", "-a", name)
    assert pushed.count("digest: sha256:") == 2
    assert "Pushed" in pushed
    assert "Layer already exists" in pushed
    lab.ok("rmi", f"{name}:1", f"{name}:2")
    pulled = lab.ok("pull", "-a", name)
    assert pulled.count("Pulling from me/app") == 2
    assert f"Status: Downloaded newer image for {name}\n" in pulled
    assert lab.ok("image", "inspect", "-f", "{{.Id}}", f"{name}:2") == lab.ok(
        "image", "inspect", "-f", "{{.Id}}", "busybox"
    )
    digest = lab.ok("image", "inspect", "-f", "{{index .RepoDigests 0}}", f"{name}:1").strip()
    pinned = next(word for word in json.loads(lab.ok("image", "inspect", f"{name}:1"))[0][
        "RepoDigests"] if word.startswith(name))  # fmt: skip
    assert digest
    lab.ok("pull", "-q", pinned)
    missing = lab.docker("pull", f"{name}:9")
    assert missing.stderr.strip() == (
        f"Error response from daemon: manifest for {name}:9 not found: "
        "manifest unknown: manifest unknown"
    )
    lab.ok("logout", closed)
    assert lab.docker("pull", f"{name}:1").returncode == 1


def test_the_api_answers_a_login_as_dockerd_does(lab: Lab, closed: str) -> None:
    def ask(**fields: str) -> tuple[int, object]:
        return lab.request("POST", "/auth", {"serveraddress": closed, **fields})

    status, answer = ask(username="ada", password="sesame")
    assert (status, answer) == (200, {"Status": "Login Succeeded", "IdentityToken": ""})
    assert ask(username="ada", password="wrong") == (
        500,
        {"message": f"login attempt to http://{closed}/v2/ failed with status: 401 Unauthorized"},
    )
    assert ask() == (500, {"message": f'Get "http://{closed}/v2/": no basic auth credentials'})
    status, answer = lab.request(
        "POST", "/auth", {"serveraddress": "127.0.0.1:9", "username": "a", "password": "b"}
    )
    assert (status, answer) == (
        500,
        {
            "message": 'Get "http://127.0.0.1:9/v2/": dial tcp 127.0.0.1:9: connect: '
            "connection refused"
        },
    )


def test_a_build_uses_the_credentials_of_its_registry(
    lab: Lab, closed: str, tmp_path: Path
) -> None:
    lab.ok("tag", "busybox", f"{closed}/base:1")
    lab.ok("login", "-u", "ada", "--password-stdin", closed, given="sesame")
    lab.ok("push", "-q", f"{closed}/base:1")
    lab.ok("rmi", f"{closed}/base:1")
    (tmp_path / "ctx").mkdir()
    (tmp_path / "ctx/Dockerfile").write_text(f'FROM {closed}/base:1\nCMD ["true"]\n')
    assert "Successfully built" in lab.ok("build", str(tmp_path / "ctx"))
    lab.ok("logout", closed)
    lab.ok("rmi", f"{closed}/base:1")
    result = lab.docker("build", "--pull", str(tmp_path / "ctx"))
    assert result.returncode == 1
    assert "no basic auth credentials" in result.stderr


@pytest.mark.parametrize("closed", ["ours"], indirect=True)
def test_swarm_nodes_pull_with_credentials_from_with_registry_auth(
    lab: Lab, closed: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("DOCKER_CONFIG", lab.env["DOCKER_CONFIG"])  # for our own client
    image = f"{closed}/shop:1"
    image_id = lab.ok("build", "-q", "-t", image, "-", given="FROM busybox\nLABEL of=shop").strip()
    lab.ok("login", "-u", "ada", "--password-stdin", closed, given="sesame")
    lab.ok("push", "-q", image)
    lab.ok("rmi", image)
    lab.ok("swarm", "init")
    try:
        args = ("--restart-condition", "none", image, "true")
        lab.ok("service", "create", "-d", "--name", "stranger", *args)
        error = ("service", "ps", "--no-trunc", "--format", "{{.Error}}", "stranger")
        until(lambda: "No such image" in lab.ok(*error))
        (tmp_path / "shop.yml").write_text(
            f'version: "3.8"\nservices: {{web: {{image: "{image}", command: sleep 1d}}}}\n'
        )
        file = ("-c", str(tmp_path / "shop.yml"), "town")
        lab.ok("stack", "deploy", "--with-registry-auth", *file)
        until(lambda: "1/1" in lab.ok("stack", "services", "town"))

        def forget() -> None:
            lab.ok("service", "scale", "-d", "town_web=0")
            until(lambda: not lab.ok("ps", "-q", "--filter", "name=town_web"))
            lab.ok("container", "prune", "-f")
            until(lambda: lab.docker("rmi", "-f", image_id).returncode == 0)
            assert "No such image" in lab.docker("image", "inspect", image_id).stderr

        forget()  # and who deploys again without a login leaves the nodes the one that they have
        lab.ok("stack", "deploy", "--resolve-image", "never", *file)
        until(lambda: "1/1" in lab.ok("stack", "services", "town"))
        assert "sesame" not in lab.ok("service", "inspect", "town_web")
        forget()
        argv = ["service", "create", "-d", "--with-registry-auth", "--name", "own", image, "sleep"]
        assert _ours(lab, [*argv, "1d"], "")[0] == 0
        until(lambda: "1/1" in lab.ok("service", "ls", "-f", "name=own"))
    finally:
        lab.ok("swarm", "leave", "--force")
    for path in lab.paths.home.rglob("*"):
        if path.is_file() and not path.is_symlink():
            assert b"sesame" not in path.read_bytes(), path


def test_the_distribution_endpoint_describes_an_image_without_a_pull(lab: Lab, closed: str) -> None:
    lab.ok("login", "-u", "ada", "--password-stdin", closed, given="sesame")
    lab.ok("tag", "busybox", f"{closed}/app:1")
    line = lab.ok("push", f"{closed}/app:1").splitlines()[-1]
    digest = line.split()[2]
    status, answer = lab.request("GET", f"/distribution/{closed}/app:1/json")
    assert (status, answer) == (401, {"message": "no basic auth credentials"})
    assert digest.startswith("sha256:")
    status, answer = lab.request("GET", "/distribution/docker.io/library/busybox:latest/json")
    assert status == 200, answer
    assert answer["Descriptor"]["digest"].startswith("sha256:")
    assert answer["Platforms"][0]["os"] == "linux"


def test_search_finds_what_the_catalog_has(lab: Lab) -> None:
    lines = lab.ok("search", "--format", "{{.Name}} {{.IsOfficial}}", "redis").splitlines()
    assert lines[0].startswith("redis")
    assert lab.ok("search", "--format", "{{.Name}}", "nosuchimage") == ""
    assert lab.request("GET", "/images/search?term=nginx&limit=101") == (
        400,
        {"message": "limit 101 is outside the range of [1, 100]"},
    )
    assert lab.request(
        "GET", "/images/search?term=nginx&filters=%7B%22x%22%3A%5B%22y%22%5D%7D"
    ) == (
        400,
        {"message": "invalid filter 'x'"},
    )


def test_a_stand_in_shows_its_manifest_without_a_registry(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(lab.paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab.paths.run))
    image = json.loads(lab.ok("image", "inspect", "busybox"))[0]
    code, out, err = _ours(lab, ["manifest", "inspect", "busybox"], "")
    assert (code, err) == (0, "")
    assert json.loads(out)["config"]["digest"] == image["Id"]
    code, out, err = _ours(lab, ["manifest", "inspect", "-v", "busybox"], "")
    assert (code, err) == (0, "")
    descriptor = json.loads(out)["Descriptor"]
    assert f"busybox@{descriptor['digest']}" in image["RepoDigests"]
    assert descriptor["platform"]["architecture"] == image["Architecture"]


def test_several_layers_are_pushed_at_once_and_their_manifest_is_shown_as_docker_shows_it(
    lab: Lab, closed: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    auth = base64.b64encode(b"ada:sesame").decode()
    (tmp_path / "config.json").write_text(json.dumps({"auths": {closed: {"auth": auth}}}))
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("LABKIT_HOME", str(lab.paths.home))
    monkeypatch.setenv("LABKIT_RUN", str(lab.paths.run))
    name = f"{closed}/me/layers:1"
    steps = "".join(f"RUN echo {number} > /f{number}\n" for number in range(4))
    lab.ok("build", "-q", "-t", name, "-", given=f"FROM busybox\n{steps}")
    code, out, err = _ours(lab, ["push", name], "")
    assert (code, err) == (0, "")
    assert out.count(": Pushed") == 5

    def real(*args: str) -> subprocess.CompletedProcess[str]:
        command = ["docker", "manifest", *args]
        return subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)

    # A list as the real client makes it, of the image for two machines.
    both = f"{closed}/me/both:1"
    assert real("create", "--insecure", both, name).returncode == 0
    assert real("annotate", "--arch", "arm64", "--variant", "v8", both, name).returncode == 0
    assert real("push", "--insecure", "--purge", both).returncode == 0
    for args in ([name], [both], ["-v", name], ["-v", both]):
        code, out, err = _ours(lab, ["manifest", "inspect", *args], "")
        output = real("inspect", "--insecure", *args)
        assert (code, out, err) == (output.returncode, output.stdout, output.stderr)
    assert json.loads(out)[0]["Descriptor"]["platform"]["variant"] == "v8"
    assert len(json.loads(out)[0]["SchemaV2Manifest"]["layers"]) == 5
    code, _, err = _ours(lab, ["manifest", "inspect", f"{name}x"], "")
    assert (code, err.strip()) == (1, f"no such manifest: {name}x")
