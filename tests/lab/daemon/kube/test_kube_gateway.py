"""The Gateway API with real requests: routes, filters, TLS, hostile routes and status."""

import base64
import http.client
import json
import socket
import ssl
import subprocess
import sys
import time
from collections import Counter
from datetime import UTC, datetime, timedelta

import pytest
import yaml

from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject

pytestmark = [pytest.mark.slow, pytest.mark.root]

ECHO = """\
import json, sys, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
class Echo(BaseHTTPRequestHandler):
    def do_GET(self):
        time.sleep(10 if self.path == "/slow" else 0)
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        headers = {name.lower(): value for name, value in self.headers.items()}
        text = json.dumps([self.server.server_port, self.path, headers, body]).encode()
        self.send_response(200)
        self.send_header("X-Backend", "echo")
        self.end_headers()
        self.wfile.write(text)
    do_POST = do_GET
import threading
for port in (8001, 8002):
    threading.Thread(target=ThreadingHTTPServer(("", port), Echo).serve_forever).start()
"""
ONE, TWO = "{name: echo, port: 1}", "{name: echo, port: 2}"


class Cluster:
    """A cluster with the Gateway `web`, and a Service whose ports 1 and 2 describe each request."""

    def __init__(self, lab):
        self.lab = lab
        self.authority = Authority.create("test", datetime.now(UTC))

    def labkit(self, *args, stdin=None):
        paths = self.lab.paths
        environment = {"LABKIT_HOME": str(paths.home), "LABKIT_RUN": str(paths.run), "PATH": ""}
        result = subprocess.run(
            [sys.executable, "-m", "labkit.cli", *args],
            env={**environment, "KUBECONFIG": str(paths.kubeconfig)},
            input=stdin,
            capture_output=True,
            text=True,
            timeout=240,
        )
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def apply(self, kind, name, **fields):
        version = "gateway.networking.k8s.io/v1" if kind in ("Gateway", "HTTPRoute") else "v1"
        obj = {"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields}
        self.labkit("kubectl", "apply", "-f", "-", stdin=json.dumps(obj))

    def route(self, host, rules):
        """Apply a route for a host, and wait until nginx serves it."""
        marker = yaml.safe_load(f"{{matches: [{{path: {{value: /ready}}}}], backendRefs: [{ONE}]}}")
        rules = yaml.safe_load(rules) if isinstance(rules, str) else rules
        spec = {"parentRefs": [{"name": "web"}], "hostnames": [host], "rules": [*rules, marker]}
        self.apply("HTTPRoute", host.replace("*", "any"), spec=spec)
        until(lambda: self.is_served(host.replace("*", "x")))

    def is_served(self, host):
        # During a reload, nginx's old workers accept connections beside the new ones for a while.
        for _ in range(20):
            if self.send(host, "/ready")[0].status != 200:
                return False
            time.sleep(0.02)
        return True

    def port(self, number, gateway="web"):
        _, status = self.lab.request("GET", "/v1/kube", lab=True)
        ports = {(port["service"], port["port"]): port for port in status["entrances"]}
        published = ports[f"default/{gateway}-nginx", number]
        return published["address"], published["local_port"]

    def send(self, host, path, headers=None, body=None, gateway="web"):
        connection = http.client.HTTPConnection(*self.port(80, gateway), timeout=20)
        try:
            method = "POST" if body else "GET"
            connection.request(method, path, body, {"Host": host, **(headers or {})})
            response = connection.getresponse()
            return response, response.read()
        finally:
            connection.close()

    def echo(self, *args, **options):
        """Return the backend's port, and the path, headers and body that it received."""
        response, body = self.send(*args, **options)
        assert response.status == 200
        return json.loads(body)


def until(condition):
    deadline = time.monotonic() + 120
    while True:
        try:
            if condition():
                return
        except (OSError, KeyError):
            pass  # the port is not published, or nginx does not listen on it yet
        assert time.monotonic() < deadline
        time.sleep(0.2)


@pytest.fixture(scope="module")
def cluster(lab):
    cluster = Cluster(lab)
    cluster.labkit("kube", "start")
    cluster.labkit("kube", "gateway")
    cluster.labkit("kubectl", "run", "echo", "--image=python:alpine", "--", "python", "-c", ECHO)
    ports = [{"name": f"p{n}", "port": n, "targetPort": 8000 + n} for n in (1, 2)]
    cluster.apply("Service", "echo", spec={"selector": {"run": "echo"}, "ports": ports})
    cluster.apply("Service", "idle", spec={"selector": {"run": "idle"}, "ports": ports})
    subject, now = Subject("safe.test"), datetime.now(UTC)
    issued = cluster.authority.issue(subject, now, timedelta(days=1), names=("safe.test",))
    files = {"tls.crt": issued.certificate, "tls.key": issued.key}
    data = {name: base64.b64encode(text).decode() for name, text in files.items()}
    cluster.apply("Secret", "safe", data=data)
    listeners = """
    - {name: http, port: 80, protocol: HTTP}
    - {name: tls, port: 443, protocol: HTTPS, hostname: safe.test,
       tls: {certificateRefs: [name: safe]}}
    """
    spec = {"gatewayClassName": "nginx", "listeners": yaml.safe_load(listeners)}
    cluster.apply("Gateway", "web", spec=spec)
    cluster.labkit("kubectl", "wait", "--for=condition=Programmed", "gtw/web", "--timeout=120s")
    yield cluster
    cluster.labkit("kube", "delete")


def test_a_route_has_a_timeout_and_no_limit_on_uploads(cluster):
    cluster.route("timed.test", f"[{{timeouts: {{request: 2s}}, backendRefs: [{ONE}]}}]")
    assert cluster.send("timed.test", "/slow")[0].status == 504
    assert len(cluster.echo("timed.test", "/ready", body="x" * 3_000_000)[3]) == 3_000_000


def test_without_an_ingress_its_service_leaves_80_and_443_to_gateways(cluster):
    until(lambda: cluster.port(443))
    ports = cluster.lab.request("GET", "/v1/kube", lab=True)[1]["entrances"]
    assert not [port for port in ports if port["balancer"] and "ingress" in port["service"]]


def test_a_backend_needs_a_port_and_a_redirect_has_none(cluster):
    with pytest.raises(AssertionError, match="needs its port"):
        cluster.route("bad.test", "[{backendRefs: [{name: echo}]}]")
    redirect = "{type: RequestRedirect, requestRedirect: {scheme: https}}"
    with pytest.raises(AssertionError, match="has no backendRefs"):
        cluster.route("bad.test", f"[{{filters: [{redirect}], backendRefs: [{ONE}]}}]")


def test_the_most_specific_match_wins(cluster):
    cluster.route("*.m.test", f"[backendRefs: [{TWO}]]")
    cluster.route(
        "a.m.test",
        f"""
        - {{matches: [path: {{value: /shop}}], backendRefs: [{ONE}]}}
        - {{matches: [path: {{value: /shop/idle}}], backendRefs: [{{name: idle, port: 1}}]}}
        - {{matches: [path: {{value: /shop/typo}}], backendRefs: [{{name: typo, port: 1}}]}}
        - backendRefs: [{TWO}]
          matches:
          - path: {{value: /shop/cart, type: Exact}}
          - {{path: {{value: /shop}}, headers: [{{name: X-Beta, value: "yes"}}]}}
          - {{path: {{value: /shop}}, queryParams: [{{name: v, value: a b}}]}}
          - {{path: {{value: /shop}}, method: POST}}
        """,
    )
    until(lambda: cluster.send("a.m.test", "/shop/idle")[0].status == 503)
    expected = {"/shop": 1, "/shop/cart/": 1, "/shop/cart": 2, "/shop?x&v=a%20b": 2, "/shopping": 2}
    assert {path: cluster.echo("a.m.test", path)[0] - 8000 for path in expected} == expected
    assert cluster.echo("a.m.test", "/shop", {"x-beta": "yes"})[0] == 8002
    assert cluster.echo("a.m.test", "/shop", {"x-beta": "yes!"})[0] == 8001
    port, path, headers, body = cluster.echo("a.m.test", "/shop/a%2Fb?q", body="order")
    assert (port, path, headers["host"], body) == (8002, "/shop/a%2Fb?q", "a.m.test", "order")
    assert cluster.send("a.m.test", "/shop/typo")[0].status == 500
    assert cluster.echo("b.c.m.test", "/shop")[0] == 8002
    assert cluster.send("m.test", "/shop")[0].status == 404


def test_weights_share_the_requests(cluster):
    weights = "{name: echo, port: 1, weight: 4}, {name: echo, port: 2}, "
    weights += "{name: none, port: 1, weight: 0}"
    cluster.route("w.test", f"[backendRefs: [{weights}]]")
    counts = Counter(cluster.echo("w.test", "/")[0] for _ in range(200))
    assert 10 < counts[8002] < 80  # 40 is expected, with a standard deviation of 5.7


def test_filters_redirect_rewrite_and_change_headers(cluster):
    cluster.route(
        "f.test",
        f"""
        - matches: [path: {{value: /secure}}]
          filters: [{{type: RequestRedirect, requestRedirect: {{scheme: https, statusCode: 301}}}}]
        - matches: [path: {{value: /old}}]
          filters:
          - type: RequestRedirect
            requestRedirect: {{path: {{type: ReplacePrefixMatch, replacePrefixMatch: /new}}}}
        - matches: [path: {{value: /api}}]
          backendRefs: [{ONE}]
          filters:
          - type: URLRewrite
            urlRewrite:
              {{hostname: in.test, path: {{type: ReplacePrefixMatch, replacePrefixMatch: /}}}}
          - type: RequestHeaderModifier
            requestHeaderModifier:
              {{set: [{{name: a, value: x}}], add: [{{name: b, value: x}}], remove: [c]}}
          - type: ResponseHeaderModifier
            responseHeaderModifier: {{set: [{{name: x-backend, value: hidden}}]}}
        """,
    )

    def redirect(path):
        response, _ = cluster.send("f.test", path)
        return response.status, response.headers["Location"]

    assert redirect("/secure/a?b") == (301, "https://f.test/secure/a?b")
    assert redirect("/old/a%0d%0aX:1?b") == (302, "http://f.test/new/a%0d%0aX:1?b")
    assert cluster.echo("f.test", "/api")[1] == "/"
    assert cluster.send("f.test", "/api/../api/x")[0].status == 400
    response, body = cluster.send("f.test", "/api/a%20b?q=1", {"a": "0", "b": "0", "c": "0"})
    _, path, headers, _ = json.loads(body)
    assert path == "/a%20b?q=1"
    assert [headers.get(name) for name in ("host", "a", "b", "c")] == ["in.test", "x", "0,x", None]
    assert response.headers.get_all("X-Backend") == ["hidden"]


def test_tls_ends_at_the_listener_of_that_name(cluster):
    cluster.route("safe.test", f"[backendRefs: [{ONE}]]")
    context = ssl.create_default_context(cadata=cluster.authority.certificate.decode())

    def fetch(name):
        with (
            socket.create_connection(cluster.port(443), 20) as plain,
            context.wrap_socket(plain, server_hostname=name) as secure,
            secure.makefile("rb") as response,
        ):
            secure.sendall(b"GET / HTTP/1.0\r\nHost: safe.test\r\n\r\n")
            return response.read()

    # Just after a reload, a worker with the old routes may still accept a connection.
    until(lambda: b'"x-forwarded-proto": "https"' in fetch("safe.test"))
    with pytest.raises(ssl.SSLError, match="UNRECOGNIZED_NAME"):
        fetch("other.test")


def test_the_text_of_a_route_stays_text_in_nginx(cluster):
    values = ['"; return 200; #', "$host ${x}", "a\\", "}{) '", "$" * 400, "(" * 400]
    path = "/$host;'(*"
    rules = [
        {
            "matches": [
                {"path": {"value": path}, "headers": [{"name": "n" * 253, "value": value}]}
            ],
            "filters": [
                {
                    "type": "RequestHeaderModifier",
                    "requestHeaderModifier": {"add": [{"name": "m" * 253, "value": value}]},
                },
                {
                    "type": "URLRewrite",
                    "urlRewrite": {"path": {"type": "ReplaceFullPath", "replaceFullPath": path}},
                },
            ],
            "backendRefs": [yaml.safe_load(ONE)],
        }
        for value in values
    ]
    cluster.route("h.test", rules)
    for value in values:
        _, received, headers, _ = cluster.echo("h.test", f"{path}/x", {"n" * 253: value})
        assert (received, headers["m" * 253]) == (path, value)


def test_each_gateway_has_its_own_address_and_routes(cluster):
    cluster.route("g.test", f"[backendRefs: [{ONE}]]")
    listeners = [{"name": "http", "port": 80, "protocol": "HTTP", "hostname": "g.test"}]
    cluster.apply("Gateway", "other", spec={"gatewayClassName": "nginx", "listeners": listeners})
    until(lambda: cluster.send("g.test", "/", gateway="other")[0].status == 404)
    rows = [row.split() for row in cluster.labkit("kubectl", "get", "gateways").splitlines()[1:]]
    assert [row[3] for row in rows] == ["True", "True"]
    assert len({row[2] for row in rows}) == 2
    cluster.labkit("kubectl", "delete", "gateway", "other")
    until(lambda: "other-nginx" not in cluster.labkit("kubectl", "get", "services"))
