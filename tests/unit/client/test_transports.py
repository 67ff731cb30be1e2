"""Every way to reach a target: TLS with half-close, ssh, credential plugins and proxies."""

import contextlib
import json
import os
import socket
import socketserver
import ssl
import threading
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.client import Client, ConnectFailed
from labkit.client.kube import KubeClient
from labkit.client.kube_api import KubeApi, KubeError
from labkit.client.kubeconfig import KubeContext, read_context
from labkit.client.selection import Selection
from labkit.client.ssh import ssh_command
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject
from labkit.jupyter.magics.session import KernelSession

V1 = "client.authentication.k8s.io/v1"


class Handler(BaseHTTPRequestHandler):
    """A server that reports the caller's token, and echoes a hijacked stream after its end."""

    def do_GET(self):
        token = self.headers.get("Authorization", "").removeprefix("Bearer ")
        body = json.dumps({"token": token, "reason": "Unauthorized"}).encode()
        self.send_response(401 if token == "revoked" else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        self.wfile.write(b"HTTP/1.1 101 UPGRADED\r\n\r\n")
        self.wfile.write(self.rfile.read().upper())

    def log_message(self, *_):
        pass


@contextlib.contextmanager
def serving(server):
    with server:
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server.server_address[1]
        server.shutdown()
        thread.join()


@pytest.fixture(autouse=True)
def environment(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.startswith("DOCKER_")]:
        monkeypatch.delenv(name)
    monkeypatch.delenv("LABKIT_CHAPTER", raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    monkeypatch.setenv("DOCKER_API_VERSION", "1.41")


@pytest.fixture
def port(tmp_path):
    """Yield the port of a TLS server whose certificate names 127.0.0.1 and api.test."""
    now = datetime.now(UTC)
    authority = Authority.create("ca", now)
    names = ["127.0.0.1", "api.test"]
    issued = authority.issue(Subject("test"), now, timedelta(days=1), names=names)
    (tmp_path / "ca.pem").write_bytes(authority.certificate)
    (tmp_path / "server.pem").write_bytes(issued.certificate + issued.key)
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(tmp_path / "server.pem")
    server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
    server.socket = tls.wrap_socket(server.socket, server_side=True)
    with serving(server) as number:
        yield number


def script(path, text):
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


def echoed(client, data):
    with client.hijack("/exec/1/start") as stream:
        stream.write(data)
        stream.close_stdin()
        return b"".join(iter(stream.read_raw, b""))


@pytest.mark.parametrize(("method", "count"), [("GET", 2), ("POST", 1), ("PATCH", 1)])
def test_only_a_read_is_repeated_after_its_answer_was_lost(method, count):
    received = []

    class Dropping(Handler):
        protocol_version = "HTTP/1.1"

        def do_GET(self):
            received.append(self.path)
            self.close_connection = self.path == "/lost"
            if not self.close_connection:
                super().do_GET()

        do_PATCH = do_POST = do_GET  # noqa: N815

    with serving(ThreadingHTTPServer(("127.0.0.1", 0), Dropping)) as number:
        api = KubeApi(KubeContext(server=f"http://127.0.0.1:{number}"))
        api.get("/first")
        with pytest.raises(CommandError, match="Unable to connect"):
            api.request(method, "/lost")
    assert received.count("/lost") == count


def test_the_end_of_input_crosses_tls(tmp_path, port):
    tls = ssl.create_default_context(cafile=tmp_path / "ca.pem")
    client = Client(Selection.from_environment(), f"tcp://127.0.0.1:{port}", tls=tls)
    assert echoed(client, b"piped" * 100_000) == b"PIPED" * 100_000


def test_a_kernel_uses_changed_tls_settings(tmp_path, port, monkeypatch):
    session = KernelSession()
    monkeypatch.setenv("DOCKER_HOST", f"tcp://127.0.0.1:{port}")
    monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
    with pytest.raises(ConnectFailed, match="TLS handshake"):
        session.docker(Selection.from_environment()).json("GET", "/info")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(tmp_path))
    assert session.docker(Selection.from_environment()).json("GET", "/info")["token"] == ""


def test_ssh_carries_a_stream_and_reports_its_failure(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    skip_headers = 'while read -r line && [ "${#line}" -gt 1 ]; do :; done'
    script(tmp_path / "ssh", rf"{skip_headers}; printf 'HTTP/1.1 101 OK\r\n\r\n'; tr a-z A-Z")
    assert (
        echoed(Client(Selection.from_environment(), "ssh://ann@engine.test"), b"piped") == b"PIPED"
    )
    script(tmp_path / "ssh", "echo 'Permission denied (publickey).' >&2; exit 255")
    with pytest.raises(ConnectFailed, match=r"ssh://engine\.test failed: Permission denied"):
        Client(Selection.from_environment(), "ssh://engine.test").ping()


def test_an_ssh_address_becomes_arguments_that_cannot_be_options():
    assert ssh_command("ssh://ann@Build:2222/run/my%20docker.sock")[-7:] == [
        *("-l", "ann", "-p", "2222", "--", "Build"),
        "docker --host 'unix:///run/my docker.sock' system dial-stdio",
    ]
    assert ssh_command("ssh://-oProxyCommand=x")[-3:-1] == ["--", "-oProxyCommand=x"]
    for address in ("ssh://", "ssh://ann:hunter2@host", "ssh://host:port", "ssh://[::1"):
        with pytest.raises(InvalidParameter) as error:
            ssh_command(address)
        assert "hunter2" not in str(error.value)


def kube_client(tmp_path, cluster, user):
    config = {
        "current-context": "c",
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
        "clusters": [{"name": "c", "cluster": {"certificate-authority": "ca.pem", **cluster}}],
        "users": [{"name": "u", "user": user}],
    }
    (tmp_path / "config").write_text(json.dumps(config))
    context = read_context(Selection(LabPaths(tmp_path, tmp_path)), config=str(tmp_path / "config"))
    return contextlib.closing(KubeClient(context, selection=Selection.from_environment()))


@pytest.fixture
def plugin(tmp_path, port):
    """Yield a client whose plugin prints the file `status`, and a function that writes it."""

    def issue(**status):
        credential = {"apiVersion": V1, "kind": "ExecCredential", "status": status}
        (tmp_path / "status").write_text(json.dumps(credential))

    script(tmp_path / "plugin", 'echo "$KUBERNETES_EXEC_INFO" >> "$RUNS"; cat "$1"')
    settings = {
        "apiVersion": V1,
        "command": "./plugin",
        "args": [str(tmp_path / "status")],
        "env": [{"name": "RUNS", "value": str(tmp_path / "runs")}],
        "provideClusterInfo": True,
    }
    with kube_client(tmp_path, {"server": f"https://127.0.0.1:{port}"}, {"exec": settings}) as kube:
        yield kube, issue


def test_a_plugin_runs_again_only_for_an_expired_or_rejected_token(tmp_path, port, plugin):
    client, issue = plugin
    issue(token="expired", expirationTimestamp="2020-01-01T00:00:00Z")
    assert client.get("/")["token"] == "expired"
    issue(token="revoked")
    with pytest.raises(KubeError, match="must be logged in"):
        client.get("/")
    issue(token="good")
    assert [client.get("/")["token"] for _ in range(3)] == ["good"] * 3
    runs = (tmp_path / "runs").read_text().splitlines()
    assert len(runs) == 3
    assert json.loads(runs[0])["spec"]["cluster"]["server"] == f"https://127.0.0.1:{port}"


def test_a_plugin_failure_is_explained_without_its_output(tmp_path, plugin):
    client, issue = plugin
    with pytest.raises(CommandError, match=r"failed with exit code 1\ncat: "):
        client.get("/")
    issue(token="hunter2\nX: y")
    with pytest.raises(CommandError, match="one-line token") as error:
        client.get("/")
    assert "hunter2" not in str(error.value)
    (tmp_path / "plugin").unlink()
    with pytest.raises(CommandError, match="plugin not found"):
        client.get("/")


class Proxy(socketserver.StreamRequestHandler):
    """A proxy for CONNECT and SOCKS5 that requires a password and leads to `server.upstream`."""

    rbufsize = 0

    def handle(self):
        if self.rfile.read(1) == b"\5":
            self.rfile.read(3)
            self.wfile.write(b"\5\2")
            is_allowed = self.rfile.read(8) == b"\1\3ann\2pw"
            self.wfile.write(b"\1\0" if is_allowed else b"\1\1")
            self.server.requests.append(self.rfile.read(100))
            self.wfile.write(b"\5\0\0\1" + bytes(6) if is_allowed else b"")
        else:
            head = b"".join(iter(self.rfile.readline, b"\r\n"))
            self.server.requests.append(head)
            is_allowed = b"Basic YW5uOnB3" in head
            self.wfile.write(b"HTTP/1.1 %s\r\n\r\n" % (b"200 OK" if is_allowed else b"407 No"))
        if is_allowed:
            with socket.create_connection(("127.0.0.1", self.server.upstream)) as upstream:
                back = threading.Thread(target=copy, args=(upstream, self.request))
                back.start()
                copy(self.request, upstream)
                back.join()


def copy(source, destination):
    with contextlib.suppress(OSError):
        while data := source.recv(65536):
            destination.sendall(data)
    with contextlib.suppress(OSError):
        destination.shutdown(socket.SHUT_WR)


@pytest.mark.parametrize("scheme", ["http", "socks5"])
def test_a_proxy_resolves_the_server_and_tls_checks_the_given_name(tmp_path, port, scheme):
    server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Proxy)
    server.upstream, server.requests, server.daemon_threads = port, [], True

    def get(password, name):
        cluster = {
            "server": "https://hidden.test:6443",
            "proxy-url": f"{scheme}://ann:{password}@127.0.0.1:{proxy_port}",
            "tls-server-name": name,
        }
        with kube_client(tmp_path, cluster, {"token": "t"}) as client:
            return client.get("/")["token"]

    with serving(server) as proxy_port:
        assert get("pw", "api.test") == "t"
        assert b"hidden.test" in server.requests[0]
        with pytest.raises(CommandError, match="certificate is not valid for 'hidden"):
            get("pw", "")
        with pytest.raises(CommandError, match=r"proxy 127\.0\.0\.1:\d+: it (refused|rejected)"):
            get("no", "api.test")
