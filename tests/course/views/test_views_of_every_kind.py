"""Every view of every kind of object, from the smallest scene up, beside the kernel's own account.

A scene's servers have a mark in their command line, by which /proc finds them without the lab. The
other witnesses are `ip` on each node, and the bytes of the captured frames.
"""

import contextlib
import json
import os
import random
import re
import socket
import struct
import subprocess
import sys
import traceback
import uuid
from itertools import permutations, product
from pathlib import Path
from xml.etree import ElementTree

import pytest

from labkit.base.errors import LabkitError
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.views import VIEWS, make_view
from labkit.views.choice import choose_view
from tests.course.conftest import temporary_lab

from .test_random_scenes import eventually

pytestmark = [
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.busybox,
    pytest.mark.clean_home,
    pytest.mark.timeout(900),
]

PATH_VIEWS = ("overlay", "packets", "request")
IMAGE = """FROM busybox
RUN mkdir /www /app && echo served > /www/index.html && echo old > /app/page.html && ln -s app /link
STOPSIGNAL SIGKILL
"""


class Scenes:
    def __init__(self, api, directory):
        self.api, self.directory, self.mark = api, directory, uuid.uuid4().hex[:6]
        self.pictures, self.failures = 0, []

    def run(self, line, stdin=""):
        argv = [sys.executable, "-m", "labkit.cli", *line.split()]
        result = subprocess.run(
            argv, input=stdin, capture_output=True, text=True, cwd=self.directory
        )
        assert not result.returncode, result.stderr
        return result.stdout

    def apply(self, api_version, kind, name, spec):
        obj = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.run("kubectl apply -f -", json.dumps(obj))

    def server(self, name):
        return f"httpd -f -h /www -r {name}-{self.mark}"

    def processes(self, name):
        found = []
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                if (process / "cmdline").read_bytes().split(b"\0")[:-1] == self.server(
                    name
                ).encode().split():
                    found.append(process)
        return found

    def show(self, view, words):
        """Return the choice, the state and the text. The picture is kept, to be looked at."""
        choice = choose_view(view, words.split(), lambda: self.api, self.api.selection)
        widget = make_view(choice.name, choice.client, choice.words)
        svg, text = widget.static()
        widget.close()
        ElementTree.fromstring(svg)
        self.pictures += 1
        name = re.sub(r"\W", "_", f"{self.pictures:03} {view} {words}")
        (self.directory / f"{name}.svg").write_text(svg)
        (self.directory / f"{name}.txt").write_text(f"{choice.note}\n{text}\n")
        assert (choice.name != view) == (f"so this is the {choice.name} view" in choice.note)
        return choice, widget.state, text

    def walk(self, words, server, path_view, *, via=(), views=VIEWS):
        """Open every view of an object. `via` names all the mechanisms on the way to it."""
        processes = self.processes(server)
        for view in views:
            try:
                self.check_view(view, words, server, path_view, via, processes)
            except (
                AssertionError,
                LabkitError,
            ):  # the rest of the table shows how far a fault reaches
                self.failures.append(f"view {view} {words}: {traceback.format_exc(-1)[:900]}")

    def check_view(self, view, words, server, path_view, via, processes):
        choice, state, text = self.show(view, words)
        if view in PATH_VIEWS:
            assert choice.name == path_view
        elif view in ("layers", "mounts") and processes:
            assert choice.name == view
        elif view == "namespaces":
            assert (choice.name == view) == bool(processes)
        if choice.name in PATH_VIEWS:
            self.check_path(choice.name, state, text, processes, set(via))
        elif choice.name in CHECKS and processes:
            CHECKS[choice.name](state, text, processes)
        elif choice.name not in ("raft", "disk"):
            assert server in text

    def check_path(self, view, state, text, processes, via):
        if not processes:
            assert "No endpoints" in text
            return
        assert "200 OK" in text
        assert {name for name, pattern in MECHANISMS.items() if re.search(pattern, text)} == via
        capture = self.api.json("GET", "/v1/captures")[-1]
        frames = list(frames_in(self.api.request("GET", f"/v1/captures/{capture['id']}/pcap").body))
        assert any(is_wrapped for is_wrapped, _ in frames) == ("tunnel" in via)
        drawn, captured = DRAWN_ADDRESSES[view](state), {pair for _, pair in frames}
        # No interface sees a host's own packet before its translation.
        is_local = re.search("A client on \\S+ itself|127.0.0.1", text)
        assert set(drawn) - ({drawn[0]} if is_local else set()) <= captured
        assert (len({target for _, target in drawn}) > 1) == ("DNAT" in via)
        local = rf"{re.escape(drawn[-1][1].removesuffix(':80'))}\n\s+/32 host LOCAL"
        assert any(
            re.search(local, (process / "net/fib_trie").read_text()) for process in processes
        )
        if view != "request":
            self.check_devices(state)

    def check_devices(self, state):
        links = {}
        for station in state["journey"]["stations"]:
            if station["kind"] not in ("cable", "bridge", "switch", "vtep", "underlay"):
                continue
            node = station["owner"].replace("lab host", "default")
            if node not in links:
                links[node] = self.run(
                    f"docker --context {node} run --rm --network host busybox ip -o link"
                )
            if station["kind"] == "vtep":
                (table,) = (table for table in state["tables"] if table["node"] == node)
                assert re.search(rf" {table['device']}\b.* master ", links[node])
            elif station["kind"] == "cable":
                assert re.search(rf" {station['name']}@.* master ", links[node])
            elif station["kind"] == "underlay":
                assert f" {station['name']}@" in links[node]
            else:
                assert re.search(r" veth.* master ", links[node])


MECHANISMS = {
    "bridge": "bridge|docker0",
    "DNAT": "DNAT|a new destination",
    "virtual IP": "virtual IP",
    "mesh": "(?i)routing mesh|replaces the published",
    "tunnel": "VTEP|Encapsulation",
    "Service": "stands for Service",
    "node port": "is a port of this node",
    "proxy": "proxies|The proxy",
}


def frames_in(pcap):
    """Yield whether each TCP segment is in a tunnel, and its source and destination."""
    position = 24
    while position < len(pcap):
        (length,) = struct.unpack_from("<I", pcap, position + 8)
        frame, position = pcap[position + 16 : position + 16 + length], position + 16 + length
        is_wrapped = frame[23] == socket.IPPROTO_UDP and frame[36:38] == (4789).to_bytes(2)
        inner = frame[50:] if is_wrapped else frame
        if inner[12:14] == b"\x08\x00" and inner[23] == socket.IPPROTO_TCP:
            source, target, *ports = struct.unpack_from("!4s4sHH", inner, 26)
            yield (
                is_wrapped,
                (
                    f"{socket.inet_ntoa(source)}:{ports[0]}",
                    f"{socket.inet_ntoa(target)}:{ports[1]}",
                ),
            )


def outward(state):
    return [step for step in state["journey"]["steps"] if step["way"] == "there"]


def overlay_addresses(state):
    pairs = []
    for step in outward(state):
        inner = {layer["name"]: layer["lines"] for layer in step["layers"] if not layer["outer"]}
        pairs.append(tuple(map(":".join, zip(inner["IP"], inner["TCP"], strict=True))))
    return pairs


def packets_addresses(state):
    return [(step["headers"]["source"], step["headers"]["target"]) for step in outward(state)]


def request_addresses(state):
    cards = [state["parts"][frame.things[1].part] for frame in state["frames"]]
    return [tuple(re.findall(r">([\d.]+:\d+)<", card)) for card in cards]


DRAWN_ADDRESSES = {
    "overlay": overlay_addresses,
    "packets": packets_addresses,
    "request": request_addresses,
}


def check_namespaces(state, text, processes):
    scene = state["scene"]
    (case,) = (case for case in scene["cases"] if case["key"] == scene["opening"])
    assert case["first"] in [f"pid:{process.name}" for process in processes]
    for group in state["groups"]:
        for tile in group["tiles"] if group["id"] in case["ids"] else ():
            assert os.stat(f"/proc/{group['main']}/ns/{tile['kind']}").st_ino == tile["inode"]


def mount_table(process):
    """Return whether each mount of a process is writable, apart from those of every container."""
    rows = [line.split() for line in (process / "mountinfo").read_text().splitlines()]
    return {row[4]: row[5].startswith("rw") for row in rows if not STANDARD.match(row[4])}


STANDARD = re.compile(r"/(proc|sys|dev|etc/(hosts|hostname|resolv.conf))\b")


def check_layers(state, text, processes):
    table, root = mount_table(processes[0]), processes[0] / "root"
    assert table.pop("/") == ("Copy-up" in text) != state["is_read_only"]
    assert {mount["path"]: mount["is_writable"] for mount in state["mounts"]} == table
    hidden = [entry["path"] for mount in state["mounts"] for entry in mount["hidden"]]
    assert hidden == (["/app/page.html"] if "/app" in table else [])
    assert not state["reading"]["path"].startswith(tuple(table))
    for row in state["rows"]:
        if row["kind"] == "file" and row["size"] and not row["gone"]:
            assert (root / row["path"][1:]).stat().st_size == row["bytes"], row


def check_mounts(state, text, processes):
    rows = re.findall(r"(?m)^  (/\S+)  <- .*?(, read only)?$", text)
    drawn = {path: not is_read_only for path, is_read_only in rows if not STANDARD.match(path)}
    table = mount_table(processes[0])
    assert table.pop("/") != ("read-only root" in text)
    # The kernel lists a mount under the path to which symbolic links lead.
    assert sorted(drawn.values()) == sorted(table.values())


CHECKS = {"namespaces": check_namespaces, "layers": check_layers, "mounts": check_mounts}


@pytest.fixture
def scenes(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_OFFLINE", "images")
    with temporary_lab(), contextlib.closing(LabClient(Selection.from_environment())) as api:
        scenes = Scenes(api, tmp_path)
        scenes.run("docker build -q -t site:1 -", IMAGE)
        yield scenes
    assert not scenes.failures, "\n".join(scenes.failures)


def test_containers_and_compose_services(scenes, tmp_path):
    run, walk, server = scenes.run, scenes.walk, scenes.server
    run(f"docker create --name lone site:1 {server('lone')}")
    walk("lone", "lone", "lifecycle")
    run("docker start lone")
    walk("lone", "lone", "packets", via=["bridge"])
    run(
        f"docker run -d --name sealed --net none --read-only --tmpfs /link site:1 "
        f"{server('sealed')}"
    )
    walk("sealed", "sealed", "namespaces")
    (tmp_path / "empty").mkdir()
    services = {
        "front": {"ports": ["127.0.0.1::80"], "volumes": ["./empty:/app:ro"]},
        "store": {"volumes": ["/app"]},
    }
    for name, service in services.items():
        service |= {"image": "site:1", "command": server(name)}
    (tmp_path / "compose.yaml").write_text(json.dumps({"name": "shop", "services": services}))
    run("docker compose up -d")
    walk("store", "store", "packets", via=["bridge"])
    walk("front", "front", "packets", via=["bridge", "DNAT"])
    port = run("docker compose port front 80").strip()
    walk(port, "front", "packets", via=["bridge", "DNAT"], views=["request"])
    assert not any(scenes.api.json("GET", "/v1/diagnosis/outbound").values())
    run("docker compose stop store")
    walk("store", "store", "compose")
    run(f"docker run -d --name wrong -p 127.0.0.1::81 site:1 {server('wrong')}")
    assert "refused it: nothing listens" in scenes.show("request", "wrong")[2]


@pytest.mark.slow
@pytest.mark.parametrize("workers", [0, 2])
def test_swarm_services_and_tasks(scenes, workers):
    run, walk, server = scenes.run, scenes.walk, scenes.server
    tunnel = ["tunnel"] if workers else []
    run(f"swarm up --managers 1 --workers {workers}")
    create = "swarm service create -q --no-resolve-image --name"
    run(f"{create} bare --replicas 0 site:1 {server('bare')}")
    walk("bare", "bare", "cluster")
    run("swarm service scale bare=1")
    walk("bare", "bare", "packets", via=["bridge"])
    run("swarm network create -d overlay back")
    run("swarm config create page -", "new")
    run(f"{create} solo --network back --config page site:1 {server('solo')}")
    walk("solo", "solo", "overlay", via=["bridge", "DNAT", "virtual IP"])
    walk("solo.1", "solo", "overlay", via=["bridge", "DNAT", "virtual IP"])
    run(f"{create} everywhere --mode global --network back site:1 sleep 1d")
    walk(
        "solo", "solo", "overlay", via=["bridge", "DNAT", "virtual IP", *tunnel], views=["overlay"]
    )
    run(f"{create} voting_result-frontend -p 80 site:1 {server('voting_result-frontend')}")
    walk(
        "voting_result-frontend",
        "voting_result-frontend",
        "overlay",
        via=["bridge", "DNAT", "mesh", *tunnel],
    )
    assert not any(scenes.api.json("GET", "/v1/diagnosis/outbound").values())
    if workers:
        run("chaos partition " + run("swarm service ps solo --format {{.Node}}"))
        assert re.search(r"eth0  ✗ LOST HERE", scenes.show("request", "solo")[2])


@pytest.mark.slow
@pytest.mark.parametrize("nodes", [1, 2])
def test_pods_deployments_and_services(scenes, nodes):
    run, walk, server = scenes.run, scenes.walk, scenes.server
    name = "kubernetes-bootcamp-frontend"
    run(f"kube start --nodes {nodes}")
    run("kubectl create configmap pages --from-literal new.html=new")
    mounts = [{"name": "pages", "mountPath": "/app"}, {"name": "cache", "mountPath": "/cache"}]
    pod = {
        "containers": [
            {
                "name": "web",
                "image": "site:1",
                "command": server(name).split(),
                "volumeMounts": mounts,
            }
        ],
        "volumes": [
            {"name": "pages", "configMap": {"name": "pages"}},
            {"name": "cache", "emptyDir": {}},
        ],
    }
    template = {"metadata": {"labels": {"app": "web"}}, "spec": pod}
    scenes.apply(
        "apps/v1",
        "Deployment",
        name,
        {"replicas": 0, "selector": {"matchLabels": {"app": "web"}}, "template": template},
    )
    run(f"kubectl expose deploy/{name} --port 8000 --target-port 80")
    walk(f"deploy/{name}", name, "objects")
    walk(f"svc/{name}", name, "request")
    run(f"kubectl scale deploy/{name} --replicas 1")
    run(f"kubectl rollout status deploy/{name}")
    walk(run("kubectl get pods -o name").strip(), name, "request")
    for word in (name, f"deploy/{name}", f"svc/{name} -n default"):
        walk(word, name, "request", via=["DNAT", "Service"])
    assert "/app: configMap pages. It hides the image’s page.html" in scenes.show("layers", name)[2]
    run(f"kubectl scale deploy/{name} --replicas 2")
    run(f"kubectl run client --image site:1 -- {server('client')}")
    run(f"kubectl expose deploy/{name} --name outer --port 80 --type NodePort")
    run("kubectl wait --for condition=Ready pods --all")
    walk("client", "client", "request")
    walk("outer", name, "request", via=["DNAT", "node port"])
    assert not any(scenes.api.json("GET", "/v1/diagnosis/outbound").values())

    run("kube gateway")
    group, listener = (
        "gateway.networking.k8s.io/v1",
        {"name": "http", "port": 80, "protocol": "HTTP"},
    )
    scenes.apply(group, "Gateway", "edge", {"gatewayClassName": "nginx", "listeners": [listener]})
    rules = [{"backendRefs": [{"name": name, "port": 8000}]}]
    scenes.apply(group, "HTTPRoute", "shop", {"parentRefs": [{"name": "edge"}], "rules": rules})
    run(f"kubectl create ingress door --rule shop.test/*={name}:8000")
    run("kubectl wait --for condition=Programmed gateway/edge --timeout 200s")
    for word in ("edge", "httproute/shop", "door"):
        eventually(lambda word=word: "200 OK" in scenes.show("request", word)[2])
        walk(word, name, "request", via=["DNAT", "Service", "proxy"], views=PATH_VIEWS)

    scenes.apply("networking.k8s.io/v1", "NetworkPolicy", "closed", {"podSelector": {}})
    for word in (name, "edge"):
        eventually(lambda word=word: "200 OK" not in scenes.show("request", word)[2])
        assert re.search(
            r"(?s)last seen on kube-.*NetworkPolicy closed", scenes.show("request", word)[2]
        )


@pytest.mark.slow
def test_services_of_other_kinds_and_https(scenes, tmp_path):
    run, walk, apply = scenes.run, scenes.walk, scenes.apply
    views = ("namespaces", "layers", "overlay", "request", "raft")

    def text(words, view="request"):
        return scenes.show(view, words)[2]

    def manual_service(name, address):
        apply("v1", "Service", name, {"ports": [{"port": 80}]})
        subsets = [{"addresses": [{"ip": address}], "ports": [{"port": 80}]}]
        obj = {"apiVersion": "v1", "kind": "Endpoints", "metadata": {"name": name}}
        run("kubectl apply -f -", json.dumps(obj | {"subsets": subsets}))

    run("kube start")
    run(f"kubectl run web --image site:1 -- {scenes.server('web')}")
    run("kubectl run client --image site:1 -- sleep 1d")
    run("kubectl wait --for condition=Ready pods --all")
    status = json.loads(run("kubectl get pod web -o json"))["status"]
    manual_service("manual", status["podIP"])
    manual_service("node", status["hostIP"])
    alias = {"type": "ExternalName", "externalName": "manual.default.svc.cluster.local"}
    apply("v1", "Service", "alias", alias)
    run("kubectl expose pod web --name headless --port 80 --cluster-ip None")
    run("kubectl expose pod web --name datagrams --port 5353 --protocol UDP")
    for view in views:
        assert f"not Pods: {status['hostIP']}" in text("node", view)
        assert "runs the DNS server" in text("coredns", view)
        with pytest.raises(LabkitError, match="is a part of labkitd"):
            text("kube-proxy-kube-1", view)
    assert not scenes.api.json("GET", "/v1/captures")
    walk("manual", "web", "request", via=["DNAT", "Service"], views=views)
    walk("alias", "web", "request", via=["DNAT", "Service"], views=views)
    walk("headless", "web", "request", views=views)
    assert re.search(r"(?s)UDP datagram to port 5353.*DNAT.*rejected", text("datagrams"))

    openssl = "openssl req -x509 -newkey rsa:2048 -nodes -keyout key -out crt -subj /CN=shop.test"
    subprocess.run(openssl.split(), cwd=tmp_path, check=True, capture_output=True)
    run("kubectl create secret tls shop --cert crt --key key")
    run("kube gateway")
    group, tls = "gateway.networking.k8s.io/v1", {"certificateRefs": [{"name": "shop"}]}
    listener = {"name": "https", "port": 443, "protocol": "HTTPS", "tls": tls}
    apply(group, "Gateway", "edge", {"gatewayClassName": "nginx", "listeners": [listener]})
    for name, backend in (("shop", "manual"), ("typo", "missing")):
        route = {"parentRefs": [{"name": "edge"}], "hostnames": [f"{name}.test"]}
        rules = [{"backendRefs": [{"name": backend, "port": 80}]}]
        apply(group, "HTTPRoute", name, route | {"rules": rules})
    run("kubectl create ingress door --rule shop.test/*=manual:80,tls=shop")
    run("kubectl wait --for condition=Programmed gateway/edge --timeout 200s")
    for word in ("edge", "door"):
        eventually(lambda word=word: "200 OK" in text(word))
        walk(word, "web", "request", via=["DNAT", "Service", "proxy"], views=views)
    assert "follows HTTPRoute shop" in text("svc/edge-nginx")
    assert re.search(r"(?s)decrypted the reply HTTP/1.1 500.*missing", text("typo"))


def check_membership(scenes, manager):
    """Wait until the Raft view, `raft` and `node ls` name the same managers, none of them down."""

    def differences():
        rows = scenes.run(f"docker --context {manager} node ls --format json").splitlines()
        listed = [row["Hostname"] for row in map(json.loads, rows) if row["ManagerStatus"]]
        text = scenes.show("raft", "now")[2]
        drawn = re.findall(r"(?m)^  (\S+) +(leader|follower|down|removed) +\d", text)
        table = [line.split()[0] for line in scenes.run("raft").splitlines()[1:]]
        is_running = all(role in ("leader", "follower") for _, role in drawn)
        if is_running and [name for name, _ in drawn] == table and sorted(table) == sorted(listed):
            assert f"; a quorum is {len(listed) // 2 + 1}." in text
            return None
        return listed, drawn, table

    with contextlib.suppress(AssertionError):
        eventually(lambda: not differences())
    assert not differences()
    assert not re.search(r"\bS\d\b", scenes.show("raft", "")[2])  # a server without a name


@pytest.mark.slow
@pytest.mark.parametrize("seed", [1, 2])
def test_the_raft_view_follows_every_change_of_membership(scenes, seed):
    run, chance = scenes.run, random.Random(seed)
    run("swarm up --managers 3 --workers 1 --clock fast")
    managers, workers = ["manager-1", "manager-2", "manager-3"], ["worker-1"]

    def ask(line):
        return run(f"docker --context {managers[0]} {line}").strip()

    def promote():
        managers.append(workers.pop(chance.randrange(len(workers))))
        ask(f"node promote {managers[-1]}")

    def demote():
        workers.append(managers.pop(chance.randrange(len(managers))))
        ask(f"node demote {workers[-1]}")

    def leave_and_rejoin():
        demote()
        check_membership(scenes, managers[0])
        node = workers.pop()
        node_id = ask(f"node inspect -f {{{{.ID}}}} {node}")
        run(f"docker --context {node} swarm leave --force")
        ask(f"node rm --force {node_id}")
        address = ask("node inspect -f {{.ManagerStatus.Addr}} self")
        token = ask("swarm join-token -q manager")
        run(f"docker --context {node} swarm join --token {token} {address}")
        managers.append(node)

    for change in chance.sample([promote, demote, leave_and_rejoin], 3):
        change()
        check_membership(scenes, managers[0])
    for node in managers[1:]:
        run(f"chaos kill {node}")
    ask("swarm init --force-new-cluster")
    check_membership(scenes, managers[0])


@pytest.mark.slow
def test_the_lab_host_has_the_name_that_the_swarm_knows(scenes):
    scenes.run("docker swarm init")
    check_membership(scenes, "default")
    scenes.run(f"docker service create -q --name web -p 80 site:1 {scenes.server('web')}")
    stations = scenes.show("overlay", "web")[1]["journey"]["stations"]
    hostname = scenes.run("docker node ls --format {{.Hostname}}").strip()
    assert {station["node"] for station in stations} == {hostname}
    assert scenes.run("host hostname").strip() == hostname
    for name in (hostname, "default"):
        assert f"Namespaces on host {hostname}:" in scenes.show("namespaces", name)[2]


@pytest.mark.slow
def test_the_same_names_in_two_namespaces_stay_apart(scenes):
    run, chance = scenes.run, random.Random(1)
    run("kube start --nodes 1")
    run("kubectl create namespace staging")
    namespaces = ["default", "staging"]
    for namespace in namespaces:
        run(f"kubectl -n {namespace} create deploy shop --image site:1 -- httpd -f")
        run(f"kubectl -n {namespace} rollout status deploy/shop")
    changes = ["expose deploy/shop --port 80", "expose deploy/shop --port 80 --name only-{}"]
    for namespace, change in chance.sample(list(product(namespaces, changes)), 4):
        run(f"kubectl -n {namespace} {change.format(namespace)}")
        for shown, other in permutations(namespaces):
            foreign_pod = run(f"kubectl -n {other} get pods -o name").strip().partition("/")[2]
            has_service = f"only-{shown}" in run(f"kubectl -n {shown} get services")
            objects, application = (
                scenes.show(view, f"shop -n {shown}")[2] for view in ("objects", "compose")
            )
            assert (f"only-{shown}" in objects) == has_service
            for text in (objects, application):
                assert f"only-{other}" not in text
                assert foreign_pod not in text


@pytest.mark.slow
def test_any_kind_can_be_named_by_its_short_name(scenes):
    scenes.run("kube start --nodes 1")
    scenes.run("kubectl create configmap settings")
    container = {"name": "c", "image": "site:1", "command": scenes.server("elder").split()}
    container["envFrom"] = [{"configMapRef": {"name": "settings"}}]
    template = {"metadata": {"labels": {"app": "elder"}}, "spec": {"containers": [container]}}
    scenes.apply("v1", "ReplicationController", "elder", {"template": template})
    scenes.run("kubectl wait --for jsonpath={.status.readyReplicas}=1 rc/elder")
    for view in VIEWS:
        for word in ("elder", "rc/elder", "cm/settings", "sa/default"):
            choice, _, _ = scenes.show(view, word)
            assert choice.name == view or view not in ("namespaces", "layers", "objects", "request")
        assert scenes.show(view, "ns/default")[0].words == ["-n", "default"]
        with pytest.raises(LabkitError, match="ClusterRole view is in no namespace"):
            scenes.show(view, "clusterrole/view")
