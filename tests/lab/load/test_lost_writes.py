"""`load --read` as a student uses it, on a small application in Compose and in a swarm."""

import json
import signal
import socket
import subprocess

import pytest

from tests.lab.conftest import private_lab
from tests.lab.load.lost_writes.deployment import labkit
from tests.lab.load.survival import LABKIT

pytestmark = [pytest.mark.namespaces, pytest.mark.timeout(300)]

TOKEN = "s3cr3t-example"
SERVER = """
import os, pathlib, signal
from http.server import BaseHTTPRequestHandler, HTTPServer

class Files(BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/data/items", "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\\n")
        self.reply(self.headers["X-Token"].encode())

    def do_GET(self):
        self.reply(pathlib.Path("/data/items").read_bytes() if self.path == "/" else b"welcome")

    def reply(self, body):
        self.wfile.write(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + body)

os.makedirs("/data", exist_ok=True)
signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
HTTPServer(("", 80), Files).serve_forever()
"""
WRITE = ("-d", "item={{id}}", "-H", f"X-Token: {TOKEN}", "--read-timeout", "1")


@pytest.fixture(scope="module")
def lab():
    with private_lab() as lab:
        yield lab


def compose_up(lab, directory, **fields):
    with socket.create_server(("127.0.0.1", 0)) as free:
        ports = [f"127.0.0.1:{free.getsockname()[1]}:80"]
    web = {"image": "python:3.15-slim", "command": ["python", "-c", SERVER], "ports": ports}
    idle = {"image": "python:3.15-slim", "command": ["sleep", "600"], "stop_signal": "SIGKILL"}
    services = {"web": {**web, "restart": "always", **fields}, "idle": idle}
    file = directory / "compose.yaml"
    file.write_text(json.dumps({"name": "shop", "services": services, "volumes": {"data": {}}}))
    labkit(lab.env, "docker", "compose", "-f", str(file), "up", "-d")


def load(lab, *args):
    return labkit(lab.env, "load", "web", *WRITE, *args, check=False)


def test_a_write_outside_a_volume_is_lost_and_one_inside_is_not(lab, tmp_path):
    compose_up(lab, tmp_path)
    refused = load(lab, "--read", "/other", "--disturb", "all")
    assert (refused.returncode, "[1/" in refused.stderr) == (1, False)
    assert refused.stderr.startswith("This writes data to compose/web, which stays")
    assert "no write can be read back" in refused.stderr

    run = load(lab, "--read", "/", "--disturb", "crash,delete", "--json")
    result = json.loads(run.stdout)
    crash, delete = result["disturbances"]
    assert (run.returncode, result["left_alone"]) == (1, ["compose/idle"])
    assert (crash["writes"]["lost"], delete["verdict"]) == (0, "failed")
    [cause] = delete["writes"]["causes"]
    assert (cause["cause"], "/data/items" in cause["sentence"]) == ("no-volume", True)
    stored = labkit(lab.env, "docker", "exec", "shop-web-1", "cat", "/data/items").stdout
    assert stored.count(cause["ids"][0][:9]) >= result["writes"]["present"] > 0
    assert not any(identifier in stored for identifier in cause["ids"])
    assert TOKEN not in run.stdout + run.stderr + lab.log()
    assert "writes lost (data outside a volume)" in labkit(lab.env, "view", "rollout").stdout

    compose_up(lab, tmp_path, volumes=["data:/data"])
    run = load(lab, "--read", "/", "--disturb", "delete")
    assert (run.returncode, "acknowledged writes were read back" in run.stdout) == (0, True)


LOGIN_SERVER = SERVER.replace(
    "    def do_POST(self):\n",
    """    def do_PUT(self):
        self.reply(b'{"token": "s3cr3t-%d"}' % id(self.server))

    def do_POST(self):
        if self.headers["X-Token"] != f"s3cr3t-{id(self.server)}":
            return self.send_error(401)
""",
)
SCENARIO = """
setup = {request = "PUT /login?key={{env.KEY}}", capture = {token = "json $.token"}}
headers = "X-Token: {{token}}"
write = "POST / item={{id}}"
read = "/"
"""


@pytest.mark.slow
def test_a_login_is_repeated_after_a_crash_and_never_shown(lab, tmp_path):
    compose_up(lab, tmp_path, command=["python", "-c", LOGIN_SERVER], volumes=["data:/data"])
    (tmp_path / "login.toml").write_text(SCENARIO)
    (tmp_path / ".env").write_text(f"KEY={TOKEN}")
    arguments = ("--scenario", str(tmp_path / "login.toml"), "--disturb", "crash", "--json")
    run = labkit(lab.env, "load", "web", *arguments)
    writes = json.loads(run.stdout)["writes"]
    assert (writes["present"], writes["new_logins"] > 0) == (writes["acknowledged"], True)
    assert "fsync" in writes["not_tested"][0]
    assert "s3cr3t" not in run.stdout + run.stderr + lab.log()


@pytest.mark.slow
def test_an_interrupted_replacement_leaves_one_running_container(lab, tmp_path):
    compose_up(lab, tmp_path, stop_signal="SIGWINCH", stop_grace_period="3s")
    argv = [*LABKIT, "load", "web", *WRITE, "--read", "/", "--disturb", "delete"]
    with subprocess.Popen(argv, env=lab.env, stderr=subprocess.PIPE, text=True) as process:
        next(line for line in process.stderr if line.startswith("[1/1]"))
        while "-replaced" not in labkit(lab.env, "docker", "ps", "-a").stdout:
            assert process.poll() is None
        process.send_signal(signal.SIGINT)
        assert "Traceback" not in process.stderr.read()
    # The engine finishes a stop that was under way, so this shows a restore that came too early.
    assert load(lab, "--read", "/", "--seconds", "4").returncode == 0
    listing = labkit(lab.env, "docker", "ps", "-a", "--format", "{{.Names}} {{.State}}").stdout
    assert sorted(listing.splitlines()) == ["shop-idle-1 running", "shop-web-1 running"]


@pytest.mark.slow
def test_a_swarm_task_loses_its_files_during_a_command():
    with private_lab() as lab:
        labkit(lab.env, "docker", "swarm", "init")
        create = ("service", "create", "-q", "--name", "web", "-p", "80", "--update-monitor", "1s")
        labkit(lab.env, "docker", *create, "python:3.15-slim", "python", "-c", SERVER)
        update = (*LABKIT, "docker", "service", "update", "--force", "web")
        run = load(lab, "--read", "/", "--json", "--", *update)
        causes = json.loads(run.stdout)["writes"]["causes"]
        assert (run.returncode, {cause["cause"] for cause in causes}) == (1, {"no-volume"})
        result = json.loads(load(lab, "--read", "/", "--json", "--disturb", "crash").stdout)
        assert "/data/items" in result["writes"]["causes"][0]["sentence"]
