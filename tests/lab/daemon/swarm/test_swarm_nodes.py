"""A swarm of five nodes, as the real docker client sees it from each of them, and its bad days."""

from __future__ import annotations

import os
import re
import subprocess
import sys
import time
import urllib.request
from collections import Counter
from collections.abc import Iterator
from socket import create_server

import pytest

from labkit.host.network.proxy import port_holder
from tests.lab.conftest import Lab, private_lab

from .test_docker_services import FAST, until

MANAGERS = ("manager-1", "manager-2", "manager-3")
NO_LEADER = "The swarm does not have a leader. It's possible that too few managers are online"


class Cluster:
    """Three managers and two workers; `at(node, …)` is docker on that node."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab

    def run(self, node: str, *args: str) -> tuple[int, str]:
        socket = self.lab.paths.run / "nodes" / node / "docker.sock"
        result = self.lab.docker("--host", f"unix://{socket}", *args)
        return result.returncode, result.stdout + result.stderr

    def at(self, node: str, *args: str) -> str:
        """What a command says. On a slow machine managers hold elections now and then, and a record
        may change between the client's two requests: then it is asked again, as a user would."""
        end = time.monotonic() + 60
        while True:
            code, output = self.run(node, *args)
            passing = NO_LEADER in output or "update out of sequence" in output
            if code == 0 or not passing or time.monotonic() > end:
                assert code == 0, output
                return output

    def chaos(self, action: str, node: str) -> None:
        def act() -> bool:  # `leader` is refused while there is none
            status, answer = self.lab.request(
                "POST", "/v1/chaos", {"action": action, "nodes": [node]}, lab=True
            )
            assert status == 200, answer
            return True

        until(act)

    def managers(self, node: str) -> dict[str, str]:
        shape = "{{.Hostname}}={{.Status}} {{.ManagerStatus}}"
        rows = self.at(node, "node", "ls", "--format", shape).split("\n")
        return {
            name: status.strip() for name, _, status in (row.partition("=") for row in rows if row)
        }

    def ready(self, node: str) -> list[str]:
        return [name for name, status in self.managers(node).items() if status.startswith("Ready")]

    def spread(self, node: str, service: str) -> Counter[str]:
        shape = "{{.Node}} {{.CurrentState}}"
        output = self.at(
            node, "service", "ps", "-f", "desired-state=running", "--format", shape, service
        )
        return Counter(row.split()[0] for row in output.splitlines() if " Running" in row)

    def have_web(self, replicas: int) -> None:
        """Have the service `web` run with so many tasks, whichever test came before."""
        manager = next(name for name in MANAGERS if self.run(name, "service", "ls")[0] == 0)
        if self.run(manager, "service", "inspect", "web")[0]:
            self.at(manager, "service", "create", "-d", "--name", "web", *FAST, "busybox",
                    "sleep", "1d")  # fmt: skip
        self.at(manager, "service", "scale", "-d", f"web={replicas}")
        until(lambda: self.spread(manager, "web").total() == replicas)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with private_lab() as lab:
        spec = {"managers": 3, "workers": 2, "clock": "fast"}
        status, answer = lab.request("POST", "/v1/swarm", spec, lab=True)
        assert status == 200, answer
        instance = Cluster(lab)
        instance.at("manager-1", "swarm", "update", "--dispatcher-heartbeat", "2s")
        yield instance
        lab.request("DELETE", "/v1/swarm", lab=True)


def test_a_follower_lists_the_nodes_and_a_worker_refuses_manager_commands(cluster: Cluster) -> None:
    expected = {
        "manager-1": "Ready Leader",
        "manager-2": "Ready Reachable",
        "manager-3": "Ready Reachable",
        "worker-1": "Ready",
        "worker-2": "Ready",
    }
    until(lambda: cluster.managers("manager-3") == expected)
    code, output = cluster.run("worker-1", "service", "ls")
    assert code == 1
    assert "Worker nodes can't be used to view or modify cluster state" in output


def test_a_service_created_on_a_follower_gets_its_local_image_on_every_node(
    cluster: Cluster,
) -> None:
    """An image that was built on one node is on no registry."""
    given = "FROM busybox\nENV FROM=manager-2\n"
    socket = cluster.lab.paths.run / "nodes" / "manager-2" / "docker.sock"
    cluster.lab.ok("--host", f"unix://{socket}", "build", "-t", "own:1", "-", given=given)
    cluster.at("manager-2", "service", "create", "-d", "--name", "web", "--replicas", "5", *FAST,
               "own:1", "sleep", "1d")  # fmt: skip
    nodes = ("manager-1", "manager-2", "manager-3", "worker-1", "worker-2")
    until(lambda: cluster.spread("manager-1", "web") == Counter(nodes))
    task = cluster.at("worker-2", "ps", "-q").strip()
    assert "FROM=manager-2" in cluster.at("worker-2", "exec", task, "env")


def test_a_node_can_describe_an_image_of_the_default_host(cluster: Cluster) -> None:
    """So `service create` pins its digest there as well, whether a registry is in reach or not."""
    cluster.lab.ok("pull", "-q", "busybox")
    output = cluster.at("manager-2", "service", "create", "-q", "-d", "--name", "pinned", "busybox")
    assert "could not be accessed on a registry" not in output
    shape = "{{.Spec.TaskTemplate.ContainerSpec.Image}}"
    image = cluster.at("manager-2", "service", "inspect", "-f", shape, "pinned")
    assert image.startswith("busybox:latest@sha256:")
    cluster.at("manager-2", "service", "rm", "pinned")


def test_roles_change_while_the_swarm_runs(cluster: Cluster) -> None:
    cluster.at("manager-1", "node", "promote", "worker-2")
    until(lambda: cluster.managers("manager-1")["worker-2"] == "Ready Reachable")
    until(lambda: cluster.run("worker-2", "node", "ls")[0] == 0)
    # As with Docker, whatever is written down about a node meanwhile is "out of sequence".
    until(lambda: cluster.run("worker-2", "node", "demote", "worker-2")[0] == 0)
    until(lambda: cluster.managers("manager-1")["worker-2"] == "Ready")
    until(lambda: "is not a swarm manager" in cluster.run("worker-2", "node", "ls")[1])


def test_the_root_certificate_is_changed_while_the_swarm_runs(cluster: Cluster) -> None:
    before = cluster.at("manager-1", "swarm", "ca")
    token = cluster.at("manager-1", "swarm", "join-token", "-q", "worker")
    output = cluster.at("manager-2", "swarm", "ca", "--rotate", "--cert-expiry", "48h")
    after = cluster.at("manager-3", "swarm", "ca")
    assert after in output
    assert after != before
    assert cluster.at("manager-1", "swarm", "join-token", "-q", "worker") != token
    trusts = cluster.at("manager-1", "node", "ls", "--format", "{{.TLSStatus}}")
    assert set(trusts.split()) == {"Ready"}


def test_a_node_leaves_and_joins_again(cluster: Cluster) -> None:
    token = cluster.at("manager-1", "swarm", "join-token", "-q", "worker").strip()
    address = cluster.at("manager-1", "info", "-f", "{{.Swarm.NodeAddr}}").strip()
    cluster.at("worker-1", "swarm", "leave")
    until(lambda: cluster.managers("manager-1")["worker-1"] == "Down")
    assert cluster.at("worker-1", "ps", "-aq", "--filter", "label=com.docker.swarm.task") == ""
    cluster.at("manager-1", "node", "rm", "worker-1")

    # What people get wrong, each with its reason.
    wrong = token[:-25] + "0" * 25
    other = "SWMTKN-1-" + "1" * 50 + token[-26:]
    nobody = cluster.at("worker-1", "info", "-f", "{{.Name}}").strip()
    for given, at, reason in (
        ("SWMTKN-1-abc", address, "invalid join token"),
        (wrong, address, "A valid join token is necessary to join this cluster"),
        (other, address, "remote CA does not match fingerprint"),
        (token, "127.0.0.1", "dial tcp 127.0.0.1:2377: connect: connection refused"),
    ):
        code, output = cluster.run(nobody, "swarm", "join", "--token", given, f"{at}:2377")
        assert code == 1
        assert reason in output
    cluster.at("worker-1", "swarm", "join", "--token", token, f"{address}:2377")
    assert "worker-1" in cluster.managers("manager-3")  # at once, whichever manager is asked
    until(lambda: cluster.managers("manager-1")["worker-1"] == "Ready")


def test_a_worker_that_dies_loses_its_tasks_to_the_others(cluster: Cluster) -> None:
    cluster.have_web(5)
    cluster.chaos("kill", "worker-1")
    until(lambda: cluster.managers("manager-1")["worker-1"] == "Down")
    until(lambda: cluster.spread("manager-1", "web").total() == 5)
    assert "worker-1" not in cluster.spread("manager-1", "web")
    view = cluster.lab.request("GET", "/v1/views/cluster", lab=True)[1]
    nodes = [row for _, key, row in view["changes"] if key.startswith("nodes/") and row]
    assert ("worker-1", "down") in [(row["name"], row["state"]) for row in nodes]
    open_view = f"/v1/views/cluster?node=worker-1&cluster={view['cluster']}"
    assert cluster.lab.request("GET", open_view, lab=True)[1]["cluster"] == view["cluster"]
    cluster.chaos("restart", "worker-1")
    until(lambda: cluster.managers("manager-1")["worker-1"] == "Ready")
    label = "label=com.docker.swarm.service.name=web"
    until(lambda: cluster.at("worker-1", "ps", "-q", "--filter", label) == "")


def test_tasks_outlive_labkitd_and_every_manager(cluster: Cluster) -> None:
    cluster.have_web(10)
    before = cluster.at("worker-2", "ps", "-q")
    assert before
    cluster.lab.kill()
    cluster.lab.start()
    until(lambda: cluster.run("manager-3", "service", "ls")[0] == 0)
    assert cluster.at("worker-2", "ps", "-q") == before
    cluster.at("manager-3", "service", "scale", "-d", "web=7")
    until(lambda: cluster.spread("manager-1", "web").total() == 7)


def test_the_whole_lab_goes_down_and_comes_back_with_its_swarm(cluster: Cluster) -> None:
    """All managers were down, so whoever comes first has nobody to ask."""
    cluster.have_web(7)
    cluster.lab.down()
    cluster.lab.start()
    until(lambda: cluster.run("manager-2", "service", "ls")[0] == 0)
    healthy = ["Ready", "Ready", "Ready Leader", "Ready Reachable", "Ready Reachable"]
    until(lambda: sorted(cluster.managers("manager-2").values()) == healthy)
    until(lambda: cluster.spread("manager-2", "web").total() == 7)


def test_without_a_majority_nothing_is_decided_and_tasks_run_on(cluster: Cluster) -> None:
    cluster.have_web(7)
    cluster.chaos("kill", "leader")
    assert cluster.lab.request("GET", "/v1/swarm", lab=True)[1]["up"] == 2  # known at once
    up = [name for name in MANAGERS if cluster.run(name, "version")[0] == 0]
    assert len(up) == 2
    until(lambda: "Ready Leader" in cluster.managers(up[0]).values())
    cluster.chaos("kill", up[1])
    until(lambda: NO_LEADER in cluster.run(up[0], "service", "scale", "-d", "web=2")[1])
    assert any(cluster.at(node, "ps", "-q") for node in (up[0], "worker-1", "worker-2"))
    for name in set(MANAGERS) - {up[0]}:
        cluster.chaos("restart", name)
    until(lambda: cluster.run(up[0], "service", "ls")[0] == 0)
    until(lambda: list(cluster.managers(up[0]).values()).count("Ready Reachable") == 2)
    until(lambda: cluster.spread(up[0], "web").total() == 7)


def test_one_manager_goes_on_alone_when_the_others_are_lost(cluster: Cluster) -> None:
    cluster.have_web(7)
    cluster.chaos("kill", "manager-2")
    cluster.chaos("kill", "manager-3")
    until(lambda: NO_LEADER in cluster.run("manager-1", "service", "ls")[1])
    cluster.at("manager-1", "swarm", "init", "--force-new-cluster")
    until(lambda: cluster.managers("manager-1")["manager-1"] == "Ready Leader")
    cluster.at("manager-1", "service", "scale", "-d", "web=4")
    until(lambda: cluster.spread("manager-1", "web").total() == 4)
    cluster.chaos("restart", "manager-2")
    until(lambda: cluster.managers("manager-1")["manager-2"] == "Ready")
    cluster.at("manager-1", "node", "rm", "--force", "manager-3")
    cluster.at("manager-1", "node", "promote", "manager-2")
    until(lambda: cluster.managers("manager-1")["manager-2"] == "Ready Reachable")


def test_containers_on_different_nodes_talk_by_name(cluster: Cluster) -> None:
    """Frames between nodes are VXLAN; a name stands for the tasks that run."""
    cluster.at("manager-1", "network", "create", "-d", "overlay", "shop")
    page = "mkdir /w; hostname > /w/i; exec httpd -f -h /w"
    cluster.at("manager-1", "service", "create", "-d", "--name", "talk", "--mode", "global",
               "--network", "shop", *FAST, "busybox", "sh", "-c", page)  # fmt: skip
    until(lambda: cluster.spread("manager-1", "talk") == Counter(cluster.ready("manager-1")))
    label = "label=com.docker.swarm.service.name=talk"
    shape = "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}"

    def running() -> tuple[dict[str, str], dict[str, str]]:
        """Containers and addresses; a node that was slow to answer has got a new task, or comes
        back only now."""
        containers = {node: cluster.at(node, "ps", "-q", "--filter", label).strip()
                 for node in cluster.ready("manager-1")}  # fmt: skip
        return containers, {node: cluster.run(node, "inspect", "-f", shape, name)[1].strip()
                       for node, name in containers.items()}  # fmt: skip

    def names_are_known() -> bool:
        tasks, addresses = running()
        looked = cluster.run("manager-1", "exec", tasks["manager-1"], "nslookup", "tasks.talk")
        assert set(re.findall(r"Address: (\S+)", looked[1])) == set(addresses.values()), looked
        return True

    until(names_are_known)

    def everybody_answers() -> bool:
        """By their own addresses, and one after the other by the service's."""
        tasks, addresses = running()
        assert len(set(addresses.values())) == len(tasks)
        request = "printf 'GET /i HTTP/1.0\\r\\n\\r\\n' | nc -w 2 {} 80 | tail -1"
        for other, address in addresses.items():
            ask = request.format(address)
            output = cluster.at("manager-1", "exec", tasks["manager-1"], "sh", "-c", ask)
            assert output.strip() == tasks[other]
        ask = f"for i in $(seq 30); do {request.format('talk')}; done"
        output = cluster.at("manager-1", "exec", tasks["manager-1"], "sh", "-c", ask)
        return set(output.split()) == set(tasks.values())

    until(everybody_answers)
    assert "shop" in cluster.at("worker-2", "network", "ls")
    assert cluster.run("manager-1", "network", "rm", "shop")[0] == 1
    cluster.at("manager-1", "service", "rm", "talk")
    until(lambda: cluster.run("manager-1", "network", "rm", "shop")[0] == 0)
    until(lambda: "shop" not in cluster.at("worker-2", "network", "ls"))


def test_a_published_port_answers_on_every_node_and_on_this_machine(cluster: Cluster) -> None:
    nodes = cluster.ready("manager-1")
    page = "mkdir /w; hostname > /w/i; exec httpd -f -h /w"
    flags = ("--replicas", "2", "--hostname", "{{.Node.Hostname}}", "-p", "80", *FAST)

    def places() -> set[str]:
        return set(cluster.spread("manager-1", "mesh"))

    cluster.at("manager-1", "service", "create", "-d", "--name", "mesh", *flags,
               "busybox", "sh", "-c", page)  # fmt: skip
    until(lambda: cluster.spread("manager-1", "mesh").total() == 2)
    shape = "{{range .Endpoint.Ports}}{{.PublishedPort}}{{end}}"
    port = cluster.at("manager-1", "service", "inspect", "-f", shape, "mesh").strip()
    ask = f"printf 'GET /i HTTP/1.0\\r\\n\\r\\n' | nc -w 2 127.0.0.1 {port} | tail -1"
    every = f"for i in $(seq 20); do {ask}; done"
    for node in nodes:
        args = ("run", "--rm", "--network", "host", "busybox", "sh", "-c", every)
        until(lambda node=node, argv=args: places() == set(cluster.run(node, *argv)[1].split()))
    # And from each node under the others' addresses, which a task on a third node answers.
    rows = cluster.lab.request("GET", "/v1/nodes", lab=True)[1]
    for row in rows:
        if row["name"] in nodes:
            query = ask.replace("127.0.0.1", row["address"])
            args = ("run", "--rm", "--network", "host", "busybox", "sh", "-c", query)
            until(lambda argv=args: cluster.run(nodes[0], *argv)[1].strip() in places())
    # Other labs of this machine publish ports as well: only our own daemon is asked.
    assert cluster.lab.process is not None
    holder = f"(pid {cluster.lab.process.pid})"
    if holder not in port_holder("tcp", int(port)):
        pytest.skip(f"port {port} of this machine belongs to somebody else")

    def response_text() -> str:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{port}/i", timeout=5) as answer:
                return str(answer.read().decode().strip())
        except OSError as error:  # a task that ends is asked no more a moment later
            return str(error)

    until(lambda: {response_text() for _ in range(20)} == places())
    cluster.at("manager-1", "service", "rm", "mesh")
    until(lambda: holder not in port_holder("tcp", int(port)))


def test_a_port_on_which_another_program_answers_is_refused(cluster: Cluster, tmp_path) -> None:
    def docker(*args: str) -> str:
        return cluster.at("manager-2", *args)

    def refusal(*args: str) -> str:
        host = f"--host=unix://{cluster.lab.paths.run}/nodes/manager-2/docker.sock"
        argv = [sys.executable, "-m", "labkit.cli", "docker", host, *args]
        result = subprocess.run(argv, env=cluster.lab.env, capture_output=True, check=False)
        assert result.returncode
        return result.stderr.decode()

    with create_server(("127.0.0.1", 0)) as probe:
        port = probe.getsockname()[1]
    options = ("-d", "--replicas=0", f"--publish={port}:80", "busybox")
    docker("service", "create", "--name=busy", *options)
    until(lambda: port_holder("tcp", port))
    docker("service", "update", "-d", "--publish-rm=80", "busy")
    until(lambda: not port_holder("tcp", port))
    with create_server(("127.0.0.1", port)):
        reason = f"(pid {os.getpid()}) uses it on this machine"
        assert reason in refusal("service", "create", "--name=other", *options)
        stack = tmp_path / "stack.yml"
        service = f"image: busybox, ports: ['{port}:80'], deploy: {{replicas: 0}}"
        stack.write_text(f"services: {{web: {{{service}}}}}")
        assert reason in refusal("stack", "deploy", "-d", "-c", str(stack), "busy")
        # The way back from a bad release stays open.
        warning = f"port {port}/tcp on this machine is in use"
        assert warning in docker("service", "rollback", "-d", "busy")
        docker("service", "rm", "busy")
        docker("stack", "rm", "busy")


@pytest.mark.skipif(not os.path.exists("/dev/net/tun"), reason="no /dev/net/tun here")
def test_encrypted_traffic_is_unreadable_between_nodes(cluster: Cluster) -> None:
    create_args = (
        "network",
        "create",
        "-d",
        "overlay",
        "--attachable",
        "--opt",
        "encrypted",
        "veiled",
    )
    cluster.at("manager-1", *create_args)
    page = "mkdir /w; echo sealed-letter > /w/i; exec httpd -f -h /w"
    cluster.at("manager-1", "run", "-d", "--name", "here", "--network", "veiled", "busybox",
               "sleep", "1d")  # fmt: skip
    cluster.at("worker-2", "run", "-d", "--name", "there", "--network", "veiled", "busybox",
               "sh", "-c", page)  # fmt: skip
    lab = cluster.lab
    code, started_at = lab.request(
        "POST", "/v1/captures", {"target": "underlay", "filter": "udp port 4789 or esp"}, lab=True
    )
    assert code == 201, started_at
    ask = "printf 'GET /i HTTP/1.0\\r\\n\\r\\n' | nc -w 2 there 80 | tail -1"
    until(lambda: cluster.run("manager-1", "exec", "here", "sh", "-c", ask)[1] == "sealed-letter\n")
    path = f"/v1/captures/{started_at['id']}"
    lab.request("POST", f"{path}/stop", {}, lab=True)
    rows = lab.request("GET", path, lab=True)[1]["rows"]
    assert "ESP" in {row["layers"][-1]["name"] for row in rows}
    assert not [row for row in rows if "GET /i" in row["opening"] or "letter" in row["opening"]]
    cluster.at("manager-1", "rm", "-f", "here")
    cluster.at("worker-2", "rm", "-f", "there")
    until(lambda: cluster.run("manager-1", "network", "rm", "veiled")[0] == 0)


def test_a_secret_reaches_the_node_of_its_task_and_is_in_memory_there(cluster: Cluster) -> None:
    lab, word = cluster.lab, "hush-hush-hush"
    code, started_at = lab.request("POST", "/v1/captures", {"target": "underlay"}, lab=True)
    assert code == 201, started_at
    lab.ok("--host", f"unix://{lab.paths.run}/nodes/manager-1/docker.sock", "secret", "create",
           "word", "-", given=word)  # fmt: skip
    cluster.at("manager-1", "service", "create", "-d", "--name", "keeper", "--secret", "word",
               *FAST, "--constraint", "node.hostname==worker-2", "busybox", "sleep",
               "1d")  # fmt: skip
    until(lambda: cluster.spread("manager-1", "keeper") == Counter(["worker-2"]))
    path = f"/v1/captures/{started_at['id']}"
    lab.request("POST", f"{path}/stop", {}, lab=True)
    wire = lab.request("GET", f"{path}/pcap", lab=True)[1]
    assert len(wire) > 1000
    assert word not in wire
    for file in lab.paths.home.rglob("*"):
        if file.is_file() and not file.is_symlink():
            assert word.encode() not in file.read_bytes(), file
    look = ("run", "--rm", "-v", "/var/lib/docker:/node", "busybox", "grep", "-rls", word,
            "/node/swarm")  # fmt: skip

    def has_it(node: str) -> bool:
        return "/node/swarm/" in cluster.run(node, *look)[1]

    assert {node: has_it(node) for node in ("manager-1", "worker-1", "worker-2")} == {
        "manager-1": False, "worker-1": False, "worker-2": True,
    }  # fmt: skip
    cluster.at("manager-1", "service", "rm", "keeper")
    until(lambda: not has_it("worker-2"))
    cluster.at("manager-1", "secret", "rm", "word")


def _follow_a_request(cluster: Cluster, ask: str) -> None:
    """What `near` asks `far` is seen on both nodes, and between them in a packet of VXLAN."""
    lab = cluster.lab
    body = {"target": "manager-1/near", "filter": "tcp port 80", "nodes": True, "seconds": 600}
    code, started_at = lab.request("POST", "/v1/captures", body, lab=True)
    assert code == 201, started_at
    path = f"/v1/captures/{started_at['id']}"
    cluster.at("manager-1", "exec", "near", "sh", "-c", ask)
    lab.request("POST", f"{path}/stop", {}, lab=True)
    capture = lab.request("GET", f"{path}/flows", lab=True)[1]
    flow = next(
        flow for flow in capture["flows"] if flow["payload"]["opening"] == "GET /i HTTP/1.0"
    )
    kinds = ["own", "cable", "vtep", "underlay", "underlay", "vtep", "cable", "own"]
    assert [hop["kind"] for hop in flow["hops"]] == kinds
    assert [bool(hop["outer"]) for hop in flow["hops"]] == [kind == "underlay" for kind in kinds]
    (entry,) = (
        entry
        for table in capture["tables"]
        for entry in table["entries"]
        if table["node"] == "manager-1"
        and entry["address"] == flow["hops"][0]["headers"]["ip"]["dst"]
    )
    assert entry["host"] == flow["hops"][3]["outer"]["ip"]["dst"]


def test_containers_of_users_join_networks_that_are_attachable(cluster: Cluster) -> None:
    cluster.at("manager-1", "network", "create", "-d", "overlay", "--attachable", "meet")
    cluster.at("manager-1", "network", "create", "-d", "overlay", "closed")
    page = "mkdir /w; echo hello > /w/i; exec httpd -f -h /w"
    cluster.at("manager-1", "run", "-d", "--name", "near", "--network", "meet", "busybox",
               "sleep", "1d")  # fmt: skip
    cluster.at("worker-2", "run", "-d", "--name", "far", "--network", "meet", "busybox",
               "sh", "-c", page)  # fmt: skip
    ask = "printf 'GET /i HTTP/1.0\\r\\n\\r\\n' | nc -w 2 far 80 | tail -1"
    until(lambda: cluster.run("manager-1", "exec", "near", "sh", "-c", ask) == (0, "hello\n"))
    _follow_a_request(cluster, ask)
    # One that runs already can join and leave; its way out stays its own network's.
    cluster.at("manager-1", "run", "-d", "--name", "late", "busybox", "sleep", "1d")
    cluster.at("manager-1", "network", "connect", "meet", "late")
    until(lambda: cluster.run("manager-1", "exec", "late", "sh", "-c", ask) == (0, "hello\n"))
    cluster.at("manager-1", "network", "disconnect", "meet", "late")
    assert cluster.run("manager-1", "exec", "late", "sh", "-c", ask)[1] != "hello\n"
    cluster.at("manager-1", "rm", "-f", "late")
    # On overlays only, the way out is a bridge that no listing shows.
    routes = cluster.at("manager-1", "exec", "near", "ip", "route")
    assert re.search(r"^default via 172\.\S+ dev eth1", routes, re.MULTILINE)
    shape = "{{range $name, $one := .NetworkSettings.Networks}}{{$name}} {{end}}"
    assert cluster.at("manager-1", "inspect", "-f", shape, "near").split() == ["meet"]
    code, output = cluster.run("worker-2", "run", "--rm", "--network", "closed", "busybox", "true")
    assert code == 125
    assert "network closed not manually attachable" in output
    assert "is in use by task" in cluster.run("manager-1", "network", "rm", "meet")[1]
    cluster.at("manager-1", "rm", "-f", "near")
    cluster.at("worker-2", "rm", "-f", "far")
    until(lambda: cluster.run("manager-1", "network", "rm", "meet")[0] == 0)


def test_a_swarm_ends_with_its_last_node() -> None:
    """Whichever way that goes: nobody could reach its managers any more."""
    with private_lab() as lab:
        cluster = Cluster(lab)
        swarm = lab.paths.home / "swarm"
        for last in ("leaves", "is removed"):
            assert lab.request("POST", "/v1/nodes", {"names": ["a"]}, lab=True)[0] == 201
            address = lab.request("GET", "/v1/nodes", lab=True)[1][0]["address"]
            assert lab.docker("swarm", "init", "--advertise-addr", address).returncode == 0
            token = lab.docker("swarm", "join-token", "-q", "manager").stdout.strip()
            cluster.at("a", "swarm", "join", "--token", token, f"{address}:2377")
            if last == "is removed":
                assert lab.docker("swarm", "leave", "--force").returncode == 0
            assert swarm.exists()
            assert lab.request("DELETE", "/v1/nodes", {"names": ["a"]}, lab=True)[0] == 200
            if last == "leaves":
                assert swarm.exists()
                assert lab.docker("swarm", "leave", "--force").returncode == 0
            assert not swarm.exists()


def test_a_tutorials_first_lines_form_a_swarm_whose_worker_lists_ingress() -> None:
    with private_lab() as lab:
        cluster = Cluster(lab)
        assert lab.request("POST", "/v1/nodes", {"names": ["a"]}, lab=True)[0] == 201
        # This is what `hostname -i` prints on Debian and Ubuntu.
        init = ["swarm", "init", "--advertise-addr", "127.0.1.1", "--listen-addr", "127.0.1.1"]
        command = [sys.executable, "-m", "labkit.cli", "docker", *init]
        result = subprocess.run(command, env=lab.env, capture_output=True, text=True, check=True)
        assert "advertises 192.168.99.1," in result.stderr
        token = lab.docker("swarm", "join-token", "-q", "worker").stdout.strip()
        _, refusal = cluster.run("a", "swarm", "join", "--token", token, "127.0.1.1:2377")
        assert "The lab host's address is 192.168.99.1" in refusal
        cluster.at("a", "swarm", "join", "--token", token, "192.168.99.1:2377")

        listing = ("network", "ls", "--format", "{{.Name}} {{.Driver}}", "--filter")
        until(lambda: cluster.at("a", *listing, "scope=swarm") == "ingress overlay\n")
        assert "ingress" not in cluster.at("a", *listing, "driver=bridge")
        assert cluster.at("a", "network", "inspect", "-f", "{{.Ingress}}", "ingress") == "true\n"
        assert lab.request("DELETE", "/networks/ingress")[0] == 204
        until(lambda: cluster.at("a", *listing, "scope=swarm") == "")
