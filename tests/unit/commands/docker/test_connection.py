"""The TLS options and `--config` decide where and how a request is sent."""

import contextlib
import json
import os
import ssl
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker_cli import main
from labkit.commands.surface import BufferSurface
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject
from tests.support.fake_lab import FakeLab, Response

pytestmark = pytest.mark.long

CLIENT_FILES = "--tlscert cert.pem --tlskey key.pem"


@pytest.fixture
def docker(tmp_path, short_tmp, monkeypatch):
    """Return a function that runs a line; its `engine` is the default one, on a unix socket."""
    for name in [name for name in os.environ if name.startswith("DOCKER_")]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "default-config"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp))
    engine = FakeLab()
    engine.on("GET", "/volumes", {"Volumes": [{"Name": "local"}]})
    with engine.serving(short_tmp / "docker.sock") as address:

        def run(line):
            surface = BufferSurface()
            with contextlib.closing(Client(Selection.from_environment(), address)) as client:
                code = main(line.split(), client=client, surface=surface, cwd=tmp_path)
            return code, surface.stdout + surface.stderr

        run.engine = engine
        yield run


class VolumeHandler(BaseHTTPRequestHandler):
    def do_GET(self):
        body = json.dumps({"Volumes": [{"Name": "remote"}]}).encode()
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@pytest.fixture
def tls_host(tmp_path):
    """Yield the address of an engine that requires a client certificate."""
    now = datetime.now(UTC)
    authority = Authority.create("ca", now)
    issued = authority.issue(Subject("test"), now, timedelta(days=1), names=["127.0.0.1"])
    (tmp_path / "ca.pem").write_bytes(authority.certificate)
    (tmp_path / "other-ca.pem").write_bytes(Authority.create("other", now).certificate)
    (tmp_path / "cert.pem").write_bytes(issued.certificate)
    (tmp_path / "key.pem").write_bytes(issued.key)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=tmp_path / "ca.pem")
    tls.load_cert_chain(tmp_path / "cert.pem", tmp_path / "key.pem")
    tls.verify_mode = ssl.CERT_REQUIRED
    with HTTPServer(("127.0.0.1", 0), VolumeHandler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield f"tcp://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.mark.parametrize(
    "options",
    [
        f"--tlsverify --tlscacert ca.pem {CLIENT_FILES}",
        f"--tls --tlscacert other-ca.pem {CLIENT_FILES}",
        f"--tlsverify=false {CLIENT_FILES}",
        "--config . --tlsverify",
    ],
)
def test_tls_options_reach_an_engine_that_requires_tls(docker, tls_host, options):
    assert docker(f"-H {tls_host} {options} volume ls -q") == (0, "remote\n")


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (f"--tlsverify --tlscacert other-ca.pem {CLIENT_FILES}", "certificate"),
        ("--tlsverify --tlscacert missing.pem", "missing.pem"),
        ("--tlsverify --tlscert cert.pem --tlskey ca.pem", "could not load"),
        ("--tlscacert ca.pem", "--tlscacert has no effect without TLS"),
    ],
)
def test_a_connection_that_cannot_be_secured_is_refused(docker, tls_host, options, message):
    code, output = docker(f"-H {tls_host} {options} volume ls -q")
    assert code == 1
    assert message in output


def test_tls_options_combine_with_the_environment(docker, tls_host, monkeypatch):
    assert "unix socket" in docker("--tlsverify volume ls")[1]
    assert not docker.engine.requests
    monkeypatch.setenv("DOCKER_HOST", tls_host)
    monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
    assert docker(f"--tlscacert ca.pem {CLIENT_FILES} volume ls -q") == (0, "remote\n")
    assert docker(f"--tls --tlscacert other-ca.pem {CLIENT_FILES} volume ls -q")[0] == 1


def test_config_applies_to_one_command(docker, tmp_path):
    (tmp_path / "config.json").write_text('{"volumesFormat": "<{{.Name}}>"}')
    assert docker("--config . volume ls") == (0, "<local>\n")
    assert "<local>" not in docker("volume ls")[1]


@pytest.mark.parametrize("name", ["localhost/a", "localhost/a:1"])
def test_a_push_by_digest_does_not_push_a_tag_instead(docker, name):
    status, output = docker(f"push {name}@sha256:{'d' * 64}")
    assert status == 1
    assert "cannot push a digest reference" in output
    assert not any("tag" in request.params for request in docker.engine.requests)


@pytest.mark.parametrize(
    "command", ["history a", "push a", "rmi a", "save -o a.tar a", "load -i empty.tar"]
)
def test_platform_is_sent(docker, tmp_path, command):
    (tmp_path / "empty.tar").write_bytes(b"")
    docker.engine.on(".+", "/images/.+", Response(404))
    docker(f"{command} --platform linux/arm/v7")
    query = docker.engine.requests[-1].params
    (platform,) = query["platforms" if command.startswith("rmi") else "platform"]
    assert json.loads(platform) == {"os": "linux", "architecture": "arm", "variant": "v7"}


def test_cluster_volume_options_are_not_dropped(docker):
    docker.engine.on("POST", "/volumes/create", Response(body={"Name": "data"}))
    docker("volume create --type mount --scope multi --topology-required zone=a,rack=1 data")
    spec = docker.engine.requests[-1].json["ClusterVolumeSpec"]
    assert spec["AccessMode"] == {"Scope": "multi", "Sharing": "none", "MountVolume": {}}
    assert spec["AccessibilityRequirements"]["Requisite"] == [
        {"Segments": {"zone": "a", "rack": "1"}}
    ]
    assert docker("volume ls --cluster")[1].split() == [
        *("VOLUME", "NAME", "GROUP", "DRIVER", "AVAILABILITY", "STATUS")
    ]


@pytest.mark.parametrize(
    "line",
    ["pull --disable-content-trust=false a", "service create -d --credential-spec file://a a"],
)
def test_unsupported_options_are_refused(docker, line):
    code, output = docker(line)
    assert code == 1
    assert "this client" in output
    assert not docker.engine.received("POST .*")


def test_swarm_init_sends_the_listen_address_that_dockerd_requires(docker):
    docker.engine.on("POST", "/swarm/init", Response(503))
    docker("swarm init")
    assert docker.engine.requests[-1].json["ListenAddr"] == "0.0.0.0:2377"


@pytest.mark.parametrize(("version", "expected"), [("1.41", True), ("1.44", None)])
def test_an_old_engine_is_asked_to_refuse_a_duplicate_network(docker, version, expected):
    docker.engine.api_version = version
    docker.engine.on("POST", "/networks/create", {"Id": "n"})
    assert docker("network create app") == (0, "n\n")
    assert docker.engine.requests[-1].json.get("CheckDuplicate") is expected
