"""How a cluster's pods are found, by programs in other pods and on the machine."""

import contextlib
import http.client
import json
import re
import shutil
import socket
import ssl
import subprocess
import sys
import time
import urllib.request
from datetime import UTC, datetime, timedelta

import pytest

from labkit.daemon.http.certificates import Authority
from labkit.daemon.http.tls import Subject

pytestmark = [
    pytest.mark.root,
    pytest.mark.skipif(shutil.which("kubectl") is None, reason="needs kubectl"),
]

DAY = timedelta(days=1)


@pytest.fixture(scope="module")
def cluster(lab):
    """Two nodes."""
    status, answer = lab.request("POST", "/v1/kube", {"nodes": 2}, lab=True)
    assert status == 200, answer
    yield lab
    status, answer = lab.request("DELETE", "/v1/kube", lab=True)
    assert status == 200, answer


@pytest.fixture
def kubectl(cluster):
    def run(*args, stdin=None, rc=0):
        result = subprocess.run(
            ["kubectl", "--kubeconfig", str(cluster.paths.kubeconfig), *args],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=90,
        )
        assert rc is None or result.returncode == rc, result.stdout + result.stderr
        return result.stdout + result.stderr

    return run


@pytest.fixture
def home(kubectl):
    """A namespace for one test."""
    name = f"t{time.monotonic_ns()}"
    kubectl("create", "namespace", name)
    yield name
    kubectl("delete", "namespace", name, "--wait=false")


def until(look, limit_s=60.0):
    """What `look` finds, as soon as it finds something."""
    end = time.monotonic() + limit_s
    while not (value := look()):
        assert time.monotonic() < end, "it never came"
        time.sleep(0.2)
    return value


WEB = "mkdir /w; cd /w; hostname > index.html; exec httpd -f -p 8080"


def deployment(name, script, replicas=1, **pod):
    """Pods of busybox, ready when they answer on port 8080."""
    probe = {"tcpSocket": {"port": 8080}, "periodSeconds": 1}
    box = {
        "name": "c",
        "image": "busybox",
        "command": ["sh", "-c", script],
        "ports": [{"name": "http", "containerPort": 8080}],
    } | ({"readinessProbe": probe} if "httpd" in script else {})
    labels = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "template": {
                "metadata": {"labels": labels},
                "spec": {"terminationGracePeriodSeconds": 1, "containers": [box], **pod},
            },
        },
    }


def service(name, **spec):
    spec = {"selector": {"app": "web"}, "ports": [{"port": 80, "targetPort": "http"}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}


def apply(kubectl, home, *objects):
    listed = {"apiVersion": "v1", "kind": "List", "items": list(objects)}
    kubectl("apply", "-n", home, "-f", "-", stdin=json.dumps(listed))


def entrances(cluster):
    """The port of this machine by which each Service's port is reached."""
    status, answer = cluster.request("GET", "/v1/kube", lab=True)
    assert status == 200, answer
    return {
        (entrance["service"], entrance["port"]): entrance["local_port"]
        for entrance in answer["entrances"]
    }


def test_all_types_of_services_lead_to_the_same_pods(cluster, kubectl, home):
    apply(
        kubectl,
        home,
        deployment("web", WEB, 2),
        deployment("api", "exec sleep 1d"),
        service("web"),
        service("each", clusterIP="None"),
        service("np", type="NodePort"),
        service("lb", type="LoadBalancer"),
        service("ext", type="ExternalName", externalName=f"web.{home}.svc.cluster.local"),
    )
    for name in ("web", "api"):
        kubectl("-n", home, "rollout", "status", f"deployment/{name}", "--timeout=60s")

    def api(*args):
        return kubectl("-n", home, "exec", "deploy/api", "--", *args)

    ip_path = "jsonpath={.status.loadBalancer.ingress[0].ip}"
    address = until(lambda: kubectl("-n", home, "get", "service", "lb", "-o", ip_path))
    ip_path = "jsonpath={.spec.ports[0].nodePort}"
    port = int(kubectl("-n", home, "get", "service", "np", "-o", ip_path))
    node = kubectl("-n", home, "get", "pods", "-o", "jsonpath={.items[0].status.hostIP}")
    for url in ("web", f"web.{home}", "each:8080", "ext", address, f"{node}:{port}"):
        assert api("wget", "-qO-", url).startswith("web-"), url
    names = api("nslookup", f"each.{home}.svc.cluster.local")
    assert len(re.findall(r"^Address: 10\.244\.", names, re.MULTILINE)) == 2

    for key in ((f"{home}/np", port), (f"{home}/lb", 80)):
        here = until(lambda key=key: entrances(cluster).get(key))
        with urllib.request.urlopen(f"http://127.0.0.1:{here}", timeout=30) as page:
            assert page.read().startswith(b"web-")

    status, started_at = cluster.request("POST", "/v1/captures", {"target": "pods"}, lab=True)
    assert status == 201, started_at
    api("wget", "-qO-", "web")
    cluster.request("POST", f"/v1/captures/{started_at['id']}/stop", lab=True)
    output = view(cluster, "request", "web", "-n", home)
    assert f" sends to the address of Service {home}/web: GET / HTTP/1.1\n" in output
    assert re.search(
        r" on kube-\d replaces it with the address of web-\S+ \(DNAT\)\.\n.* web-\S+ receives the",
        output,
        re.DOTALL,
    )


def test_a_service_without_endpoints_refuses_although_a_pod_has_that_host_port(kubectl, home):
    web = deployment("other", WEB)
    web["spec"]["template"]["spec"]["containers"][0]["ports"][0]["hostPort"] = 8099
    apply(kubectl, home, web, service("web", ports=[{"port": 8099}]))
    kubectl("-n", home, "rollout", "status", "deployment/other", "--timeout=60s")
    node = kubectl("-n", home, "get", "pods", "-o", "jsonpath={.items[0].status.hostIP}")

    def fetch(host):
        script = f"wget -T 5 -qO- {host}:8099 2>&1 || true"
        return kubectl("-n", home, "exec", "deploy/other", "--", "sh", "-c", script)

    until(lambda: fetch(node).startswith("other-"))
    assert "Connection refused" in fetch("web")


def view(cluster, *args):
    """A view as text."""
    command = [sys.executable, "-m", "labkit.cli", "view", *args]
    result = subprocess.run(command, env=cluster.env, capture_output=True, text=True, timeout=60)
    assert not result.returncode, result.stderr
    return result.stdout


def test_an_ingress_routes_by_host_and_path_and_serves_tls(cluster, kubectl, home, tmp_path):
    cluster.ok("pull", "nginx", timeout_s=300)  # the longest part on a busy machine
    now = datetime.now(UTC)
    expired = Authority.create("test", now).issue(
        Subject("safe.test"), now, DAY, names=("safe.test",)
    )
    for name, text in (("crt", expired.certificate), ("key", expired.key)):
        (tmp_path / name).write_bytes(text)
    files = (f"--cert={tmp_path}/crt", f"--key={tmp_path}/key")
    kubectl("-n", home, "create", "secret", "tls", "safe", *files)
    other = WEB.replace("hostname", "echo other")
    apply(
        kubectl,
        home,
        deployment("web", WEB, 2),
        deployment("other", other),
        service("web"),
        service("other", selector={"app": "other"}),
    )
    rules = (f"--rule={home}.test/*=web:80", f"--rule={home}.test/index.html=other:80")
    kubectl("-n", home, "create", "ingress", "shop", *rules)
    kubectl("-n", home, "create", "ingress", "safe", "--rule=safe.test/*=web:80,tls=safe")
    kubectl("-n", home, "rollout", "status", "deployment/web", "--timeout=60s")
    key = "ingress-nginx/ingress-nginx-controller"
    plain = until(lambda: entrances(cluster).get((key, 80)))
    tls = until(lambda: entrances(cluster).get((key, 443)))

    def ask(path):
        request = urllib.request.Request(f"http://127.0.0.1:{plain}{path}")
        request.add_header("Host", f"{home}.test")
        try:
            with urllib.request.urlopen(request, timeout=30) as page:
                return page.read().decode().strip()
        except OSError:  # not yet, or 404
            return ""

    assert until(lambda: ask("/")).startswith("web-")
    assert until(lambda: ask("/index.html")) == "other"
    until(lambda: len({ask("/") for _ in range(6)}) == 2)

    def served_certificate():
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        with (
            contextlib.suppress(OSError),
            socket.create_connection(("127.0.0.1", tls), timeout=30) as connection,
            context.wrap_socket(connection, server_hostname="safe.test") as safe,
        ):
            return safe.getpeercert(binary_form=True)

    expected = ssl.PEM_cert_to_DER_cert(expired.certificate.decode())
    assert until(lambda: served_certificate() == expected)


@pytest.mark.slow
def test_nginx_follows_the_annotations(cluster, kubectl, home):
    cluster.ok("pull", "nginx", timeout_s=300)
    other = deployment("other", WEB.replace("hostname", "echo other"))
    services = service("web"), service("other", selector={"app": "other"})
    apply(kubectl, home, deployment("web", WEB), other, *services)
    users = "--from-literal=auth=ann:{PLAIN}sesame"
    kubectl("-n", home, "create", "secret", "generic", "users", users)
    for name, rule, annotations in (
        ("locked", "locked.test/*=web", "auth-type=basic auth-secret=users"),
        ("main", "main.test/a/(.*)=web", "rewrite-target=/$1"),
        ("trial", "main.test/a/(.*)=other", "canary=true canary-weight=100 canary-by-header=X-Try"),
        ("fenced", "fenced.test/*=web", "allowlist-source-range=192.0.2.0/24"),
        ("moved", "moved.test/*=web", "app-root=/app proxy-body-size=8m proxy-read-timeout=5"),
    ):
        flags = [f"--annotation=nginx.ingress.kubernetes.io/{pair}" for pair in annotations.split()]
        rule = rule.replace("(.*)", "(.*)*") if "(" in rule else rule
        kubectl("-n", home, "create", "ingress", name, f"--rule={rule}:80", *flags)
    port = until(lambda: entrances(cluster).get(("ingress-nginx/ingress-nginx-controller", 80)))

    def get(host, path="/", **headers):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        with contextlib.closing(connection), contextlib.suppress(OSError):
            connection.request("GET", path, headers={"Host": f"{host}.test", **headers})
            response = connection.getresponse()
            return f"{response.status} {response.read().decode()}"
        return ""

    until(lambda: get("moved").startswith("302"))
    until(lambda: get("locked", Authorization="Basic YW5uOnNlc2FtZQ==").startswith("200 web-"))
    assert get("locked").startswith("401")
    assert get("fenced").startswith("403")
    until(lambda: get("main", "/a/index.html") == "200 other\n")
    assert get("main", "/a/index.html", **{"X-Try": "never"}).startswith("200 web-")


def test_the_steps_for_debugging_dns_lead_to_the_queries(kubectl, home):
    system, selector = ("-n", "kube-system"), ("-l", "k8s-app=kube-dns")
    apply(kubectl, home, deployment("api", "exec sleep 1d"))
    until(lambda: kubectl(*system, "get", "pods", *selector).count("1/1     Running") == 2)
    until(lambda: "10.96.0.10:53" in kubectl(*system, "get", "endpoints", "kube-dns"))
    assert "has no container" in kubectl(*system, "exec", "kube-dns-kube-1", "--", "sh", rc=1)
    assert "Synced the rules" in kubectl(*system, "logs", "kube-proxy-kube-2")
    corefile = kubectl(*system, "get", "configmap", "coredns", "-o", "jsonpath={.data.Corefile}")
    edit = {"data": {"Corefile": corefile.replace("    errors", "    log\n    errors")}}
    assert "Warning" not in kubectl(*system, "patch", "cm", "coredns", "-p", json.dumps(edit))
    until(lambda: kubectl(*system, "logs", *selector).count("log is on") == 2)
    kubectl("-n", home, "rollout", "status", "deployment/api", "--timeout=60s")
    name = "nothing.default.svc.cluster.local."
    kubectl("-n", home, "exec", "deploy/api", "--", "nslookup", name, rc=None)
    assert f'"A IN {name} udp" NXDOMAIN' in kubectl(*system, "logs", *selector, "--tail=-1")


def test_a_policy_denies_unlisted_peers(kubectl, home):
    asking = deployment("api", "exec sleep 1d")
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "guard"},
        "spec": {
            "podSelector": {"matchLabels": {"app": "web"}},
            "ingress": [{"from": [{"podSelector": {"matchLabels": {"friend": "yes"}}}]}],
        },
    }
    apply(kubectl, home, deployment("web", WEB, 2), asking, service("web"))
    for name in ("web", "api"):
        kubectl("-n", home, "rollout", "status", f"deployment/{name}", "--timeout=60s")

    def ask():
        args = ("timeout", "3", "wget", "-qO-", "web")
        return kubectl("-n", home, "exec", "deploy/api", "--", *args, rc=None)

    assert until(ask).startswith("web-")
    apply(kubectl, home, policy)
    until(lambda: not ask().startswith("web-"))
    kubectl("-n", home, "label", "pod", "-l", "app=api", "friend=yes")
    until(lambda: ask().startswith("web-"))


def test_a_new_pod_is_isolated_from_its_first_packet(kubectl, home):
    spec = {"podSelector": {"matchLabels": {"app": "client"}}, "policyTypes": ["Egress"]}
    policy = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "deny"},
        "spec": spec,
    }
    apply(kubectl, home, deployment("web", WEB), policy)
    kubectl("-n", home, "rollout", "status", "deployment/web", "--timeout=60s")
    address = kubectl("-n", home, "get", "pods", "-o", "jsonpath={.items[0].status.podIP}")
    script = f"timeout 2 wget -qO- {address}:8080 || echo blocked; exec sleep 1d"
    apply(kubectl, home, deployment("client", script), deployment("free", script))
    for name in ("client", "free"):
        kubectl("-n", home, "rollout", "status", f"deployment/{name}", "--timeout=60s")
    assert until(lambda: kubectl("-n", home, "logs", "deploy/free")).startswith("web-")
    output = until(lambda: re.search("blocked|web-", kubectl("-n", home, "logs", "deploy/client")))
    assert output[0] == "blocked"
