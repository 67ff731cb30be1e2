"""Every field of client-go's kubeconfig and ExecCredential types takes effect or is refused."""

import base64
import contextlib
import json
import os
import ssl
import sys
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from labkit.base.errors import CommandError
from labkit.base.lab.paths import LabPaths
from labkit.client.kube import KubeClient
from labkit.client.kubeconfig import read_context
from labkit.client.selection import Selection
from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject
from tests.unit.client.test_transports import V1, script, serving

# From tools/clientcmd/api/v1/types.go and pkg/apis/clientauthentication/v1/types.go, July 2026.
# A user's or context's `extensions` and the `preferences` have no effect in client-go either.
FIELDS = {
    "cluster": "server tls-server-name insecure-skip-tls-verify certificate-authority "
    "certificate-authority-data proxy-url disable-compression extensions",
    "user": "client-certificate client-certificate-data client-key client-key-data token tokenFile "
    "as as-uid as-groups as-user-extra username password auth-provider exec",
    "exec": "command args env apiVersion installHint provideClusterInfo interactiveMode",
    "status": "expirationTimestamp token clientCertificateData clientKeyData",
}
AWAIT_LOGIN = "for _ in $(seq 600); do [ -e logged-in ] && exec cat out; sleep 0.05; done; exit 1"
NO_CA = {"cluster.certificate-authority": None}
INFO = {"exec.provideClusterInfo": True}
CERTIFICATE = {"user.client-certificate": "ann.crt", "user.client-key": "ann.key"}
EXTENSION = {"name": "client.authentication.k8s.io/exec", "extension": {"audience": "shop"}}
# The settings, and a text in what the server and the plugin receive.
ACTS = [
    ({"cluster.server": "<server>/prefix"}, "GET /prefix/api"),
    ({"cluster.tls-server-name": "api.test"}, "SNI api.test"),
    ({**NO_CA, "cluster.insecure-skip-tls-verify": True}, "GET /api"),
    ({**NO_CA, "cluster.certificate-authority-data": "<ca.crt.base64>"}, "GET /api"),
    ({"cluster.disable-compression": True}, "Accept-Encoding: identity"),
    ({**INFO, "cluster.disable-compression": True}, '"disable-compression": true'),
    ({**INFO, "cluster.extensions": [EXTENSION]}, '"config": {"audience": "shop"}'),
    (CERTIFICATE, "'commonName', 'ann'"),
    (
        {
            "user.client-certificate-data": "<ann.crt.base64>",
            "user.client-key-data": "<ann.key.base64>",
        },
        "'commonName', 'ann'",
    ),
    ({"user.token": "fixed"}, "Bearer fixed"),
    ({"user.tokenFile": "token", "user.token": "fixed"}, "Bearer from-file"),
    ({"user.username": "ann", "user.password": "pw"}, "Basic YW5uOnB3"),
    ({"user.as": "viewer"}, "Impersonate-User: viewer"),
    ({"user.as": "viewer", "user.as-uid": "7"}, "Impersonate-Uid: 7"),
    ({"user.as": "v", "user.as-groups": ["a", "b"]}, "Group: a\nImpersonate-Group: b"),
    ({"user.as": "v", "user.as-user-extra": {"a.io/b": ["c"]}}, "Impersonate-Extra-a.io%2Fb: c"),
    ({"user.as": "viewer", "flag.token": "other"}, "Impersonate-User: viewer"),
    ({"user.as": "viewer", "flag.as": "editor"}, "Impersonate-User: editor"),
    ({"user.as": "viewer", "flag.as-groups": ["a"]}, "Impersonate-Group: a"),
    ({"user.as": "viewer", "status.token": "issued"}, "Impersonate-User: viewer"),
    ({"status.token": "issued"}, "Bearer issued"),
    ({"status.token": "issued", "user.token": "fixed"}, "Bearer fixed"),
    ({"status.clientCertificateData": "<ann.crt>", "status.clientKeyData": "<ann.key>"}, "'ann'"),
    ({"exec.args": ["--region", "north"]}, "args=--region north"),
    ({"exec.env": [{"name": "PROFILE", "value": "dev"}]}, "profile=dev"),
    ({"exec.interactiveMode": "Never"}, '"interactive": false'),
]
# The settings, and a text in the error or its hint.
REFUSED = [
    (NO_CA, "certificate verify failed"),
    ({"cluster.tls-server-name": "other.test"}, "not valid for 'other.test'"),
    ({"cluster.insecure-skip-tls-verify": True}, "insecure flag is not allowed"),
    ({"cluster.certificate-authority-data": "<ca.crt.base64>"}, "both specified"),
    ({"cluster.proxy-url": "ftp://<address>"}, "invalid proxy-url"),
    ({**CERTIFICATE, "user.client-key-data": "<ann.key.base64>"}, "both specified"),
    ({"user.client-key": "ann.key"}, "no client-certificate"),
    ({"user.client-certificate": "ann.crt"}, "matching, unencrypted PEM pair"),
    ({"user.token": "fixed", "user.password": "pw"}, "only one method"),
    ({"user.tokenFile": "empty"}, "is empty"),
    ({"user.as-uid": "7"}, "without impersonating a user"),
    ({"user.as-groups": ["a"]}, "without impersonating a user"),
    ({"user.as-user-extra": {"a": ["b"]}}, "without impersonating a user"),
    ({"user.as": "v", "user.as-groups": "a"}, "as-groups must be a list"),
    ({"user.as": "v\nX-Other: y"}, "HTTP does not allow"),
    ({"user.As": "viewer"}, 'unknown field "As"'),
    ({"user.auth-provider": {"name": "oidc"}}, "not supported"),
    ({"user.exec": {"apiVersion": V1}}, "command is missing"),
    ({"exec.command": "./absent", "exec.installHint": "ask Ann"}, "ask Ann"),
    ({"exec.apiVersion": "client.authentication.k8s.io/v1alpha1"}, "invalid apiVersion"),
    ({"exec.interactiveMode": "Always"}, "needs a terminal"),
    ({"exec.interactiveMode": "never"}, "invalid interactiveMode"),
    ({"exec.arguments": ["x"]}, 'unknown field "arguments"'),
    ({"status.clientCertificateData": "<ann.crt>"}, "a certificate and a key"),
    ({"status.expirationTimestamp": "soon"}, "not an RFC 3339 time"),
]


class Recorder(BaseHTTPRequestHandler):
    """A server that appends what it receives to its `log`."""

    def do_GET(self):
        with self.server.log.open("a") as log:
            print(self.requestline, self.headers, self.connection.getpeercert(), file=log)
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def connect(tmp_path, monkeypatch):
    """Yield a function that returns a client of the recording server with further settings."""
    monkeypatch.setattr("os.isatty", lambda _: False)
    now, log = datetime.now(UTC), tmp_path / "received"
    authority = Authority.create("ca", now)
    own = authority.issue(Subject("api"), now, timedelta(days=1), names=["127.0.0.1", "api.test"])
    ann = authority.issue(Subject("ann"), now, timedelta(days=1))
    pems = {"ca.crt": authority.certificate, "ann.crt": ann.certificate, "ann.key": ann.key}
    others = {"server.pem": own.certificate + own.key, "token": b"from-file\n", "empty": b""}
    for name, content in (pems | others | {"received": b""}).items():
        (tmp_path / name).write_bytes(content)
    script(
        tmp_path / "plugin",
        f'cd {tmp_path};echo "args=$* profile=$PROFILE $KUBERNETES_EXEC_INFO" >> received; cat out',
    )
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=tmp_path / "ca.crt")
    tls.load_cert_chain(tmp_path / "server.pem")
    tls.verify_mode = ssl.CERT_OPTIONAL

    def record_name(_socket, name, _context):
        if name:
            log.write_text(f"SNI {name}\n")

    tls.sni_callback = record_name
    server = ThreadingHTTPServer(("127.0.0.1", 0), Recorder)
    server.socket, server.log = tls.wrap_socket(server.socket, server_side=True), log

    def client(settings):
        values = {"server": f"https://127.0.0.1:{port}", "address": f"127.0.0.1:{port}"}
        for name, pem in pems.items():
            values |= {name: pem.decode(), f"{name}.base64": base64.b64encode(pem).decode()}
        text = json.dumps({"cluster.server": "<server>", **settings})
        for name, value in values.items():
            text = text.replace(f"<{name}>", json.dumps(value)[1:-1])
        parts = {"cluster": {"certificate-authority": "ca.crt"}, "user": {}, "flag": {}}
        parts |= {"exec": {"apiVersion": V1, "command": "./plugin"}, "status": {"token": "t"}}
        for key, value in json.loads(text).items():
            part, field = key.split(".")
            parts[part][field] = value
            if part in ("exec", "status"):
                parts["user"]["exec"] = parts["exec"]
        credential = {"apiVersion": V1, "kind": "ExecCredential", "status": parts["status"]}
        (tmp_path / "out").write_text(json.dumps(credential))
        config = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": parts["cluster"]}],
            "users": [{"name": "u", "user": parts["user"]}],
        }
        path = tmp_path / "config"
        path.write_text(json.dumps(config))
        context = read_context(
            Selection(LabPaths(tmp_path, tmp_path)), config=str(path), overrides=parts["flag"]
        )
        return stack.enter_context(
            contextlib.closing(KubeClient(context, selection=Selection.from_environment()))
        )

    with serving(server) as port, contextlib.ExitStack() as stack:
        yield client


def test_the_tables_cover_every_field():
    covered = {key for settings, _ in ACTS + REFUSED for key in settings}
    fields = {f"{part}.{name}" for part, names in FIELDS.items() for name in names.split()}
    assert fields - covered == set()


@pytest.mark.parametrize(("settings", "expected"), ACTS)
def test_a_setting_takes_effect(connect, tmp_path, settings, expected):
    connect(settings).get("/api")
    assert expected in (tmp_path / "received").read_text()


@pytest.mark.parametrize(("settings", "expected"), REFUSED)
def test_a_setting_is_refused_before_any_request(connect, tmp_path, settings, expected):
    with pytest.raises(CommandError) as error:
        connect(settings).get("/api")
    assert expected in f"{error.value} {error.value.hint}"
    assert "GET" not in (tmp_path / "received").read_text()


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_a_client_follows_a_rotated_token_file(connect, tmp_path, encoding):
    (tmp_path / "token").write_text("first", encoding)
    client = connect({"user.tokenFile": "token"})
    client.get("/api")
    (tmp_path / "token").write_text("rotated", encoding)
    client.get("/api")
    assert "Bearer rotated" in (tmp_path / "received").read_text()


def test_a_login_code_is_shown_while_the_plugin_waits(connect, tmp_path, monkeypatch):
    class Learner:
        """A stderr whose reader logs in on seeing the code."""

        def write(self, text):
            if "WDJB-MJHT" in text:
                (tmp_path / "logged-in").touch()

        def flush(self):
            pass

    client = connect({"status.token": "issued"})
    script(tmp_path / "plugin", f"cd {tmp_path}; echo Enter WDJB-MJHT >&2; {AWAIT_LOGIN}")
    monkeypatch.setattr(sys, "stderr", Learner())
    client.get("/api")
    assert "Bearer issued" in (tmp_path / "received").read_text()


@pytest.mark.slow
def test_a_login_code_reaches_a_notebook_while_the_cell_runs(connect, tmp_path):
    manager = pytest.importorskip("jupyter_client.manager")
    connect({"status.token": "issued"})
    script(tmp_path / "plugin", f"cd {tmp_path}; echo Enter WDJB-MJHT >&2; {AWAIT_LOGIN}")

    def log_in(message):
        if "WDJB-MJHT" in message["content"].get("text", ""):
            (tmp_path / "logged-in").touch()

    env = {**os.environ, "KUBECONFIG": f"{tmp_path}/config", "IPYTHONDIR": f"{tmp_path}/ipython"}
    env |= {"LABKIT_HOME": f"{tmp_path}/home", "LABKIT_RUN": f"{tmp_path}/run"}
    env["LABKIT_START"] = "on-demand"
    with manager.run_kernel(env=env, cwd=tmp_path) as kernel:
        cell = "%load_ext labkit\nversions = %kubectl get --raw /api"
        kernel.execute_interactive(cell, output_hook=log_in, timeout=120)
    assert "Bearer issued" in (tmp_path / "received").read_text()


@pytest.mark.parametrize("user", [{"token": "secret"}, {"username": "ann", "password": "secret"}])
@pytest.mark.parametrize("host", ["cluster.invalid", "localhost.invalid", "localhost@a.invalid"])
def test_credentials_for_a_remote_server_without_tls_are_refused(tmp_path, lab_paths, user, host):
    config = {
        "current-context": "a",
        "clusters": [{"name": "a", "cluster": {"server": f"http://{host}"}}],
        "users": [{"name": "a", "user": user}],
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
    }
    (tmp_path / "config").write_text(json.dumps(config))
    with pytest.raises(CommandError, match="without TLS"):
        read_context(
            replace(Selection.from_environment(), paths=lab_paths), config=str(tmp_path / "config")
        )
