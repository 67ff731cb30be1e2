"""The parts of a diagnosis that need no lab. tests/lab/client/test_diagnosis.py has the faults."""

from __future__ import annotations

import os
import socket

import pytest

from labkit.base.errors import InvalidParameter
from labkit.base.network.socket_probe import Attempt, Listener, read_listeners, try_connection
from labkit.base.types import Json
from labkit.client.diagnosis.docker_connection import walk_from_container
from labkit.client.diagnosis.docker_facts import Container, Engines
from labkit.client.diagnosis.docker_ports import unpublished
from labkit.client.diagnosis.kube_facts import why_unready
from labkit.client.diagnosis.mentions import after_failure
from labkit.client.diagnosis.model import Diagnosis, Sockets, parse_destination
from labkit.client.diagnosis.verdict import add_attempt, headline
from labkit.views.connection.picture import describe, draw


def walk(destination: str, *listeners: Listener, is_lab: bool = True) -> Diagnosis:
    containers = []
    for number, name in enumerate(("web", "db"), 2):
        settings = {"Networks": {"app": {"IPAddress": f"172.18.0.{number}", "IPPrefixLen": 16}}}
        details = {"Id": name, "Name": name, "Config": {}, "State": {"Status": "running"}}
        containers.append(Container({**details, "NetworkSettings": settings}))
    network = {"Driver": "bridge", "IPAM": {"Config": [{"Gateway": "172.18.0.1"}]}}
    sockets = Sockets(listeners, nameservers=["127.0.0.11"]) if is_lab else None
    engines = Engines(
        containers,
        {("default", "app"): network},
        observe=lambda *_: sockets,
        machine=lambda: sockets,
    )
    return walk_from_container(engines, containers[0], parse_destination(destination))


@pytest.mark.parametrize(
    ("listener", "finding"),
    [
        (Listener("tcp", "::", 80), ""),
        (Listener("tcp", "172.18.0.3", 80), ""),
        (Listener("tcp", "::", 80, is_v6_only=True), "IPv6 only"),
        (Listener("tcp", "::1", 80), "loopback"),
        (Listener("tcp", "172.19.0.3", 80), "only on 172.19.0.3:80"),
        (Listener("udp", "::", 80), "for UDP"),
    ],
)
def test_a_listener_must_have_the_address_and_protocol(listener: Listener, finding: str) -> None:
    failure = walk("db:80", listener).failure
    assert finding in str(failure) if finding else failure is None


@pytest.mark.parametrize(
    ("peers", "vni", "finding"),
    [
        ({}, 42, "Docker does not connect it"),
        ({"a": [], "b": []}, 42, "tunnel0 on a has no entry that leads to b"),
        ({"a": ["b"], "b": ["b"]}, 42, "tunnel0 on b has no entry that leads to a"),
        ({"a": ["b"], "b": ["a"]}, 43, "42 on a and 43 on b"),
        ({"a": ["b"], "b": ["a"]}, 42, ""),
    ],
)
def test_a_tunnel_made_by_hand_needs_one_vni_and_an_entry_at_each_end(
    peers: dict[str, list[str]], vni: int, finding: str
) -> None:
    hosts = {"a": "192.0.2.1", "b": "192.0.2.2"}
    containers, tunnels = [], []
    for number, node in enumerate(hosts, 11):
        settings = {"Networks": {"shop": {"IPAddress": f"10.9.0.{number}", "IPPrefixLen": 24}}}
        details = {"Id": node, "Name": node, "Config": {}, "State": {"Status": "running"}}
        containers.append(Container({**details, "NetworkSettings": settings}, node))
    for node, names in peers.items():
        place = {"node": node, "host": hosts[node], "network": "shop", "device": "tunnel0"}
        entries = [{"host": hosts[name]} for name in names]
        tunnels.append({**place, "vni": vni if node == "b" else 42, "entries": entries})
    networks = {(node, "shop"): {"Id": node, "Driver": "bridge", "IPAM": {}} for node in hosts}
    engines = Engines(containers, networks, tunnels=lambda: tunnels)
    failure = walk_from_container(engines, containers[0], parse_destination("10.9.0.12:80")).failure
    assert finding in str(failure) if finding else failure is None


@pytest.mark.parametrize(("port", "clue"), [(3000, "web only declares it"), (80, "write 80:5000")])
def test_a_port_that_is_not_published_is_traced_among_many_containers(port: int, clue: str) -> None:
    plain = {"Config": {}, "State": {"Status": "running"}, "NetworkSettings": {}}
    web = {
        "Name": "web",
        "Config": {"ExposedPorts": {"3000/tcp": {}}},
        "NetworkSettings": {"Ports": {"80/tcp": [{"HostPort": "5000"}]}},
    }
    containers = [Container({**plain, **web}), *[Container(plain)] * 20]
    engines = Engines(containers, observe=lambda *_: Sockets([Listener("tcp", "::", 5000)]))
    assert clue in unpublished(engines, parse_destination(f"localhost:{port}"))


@pytest.mark.parametrize(
    ("state", "cause"),
    [
        ({"waiting": {"reason": "CreateContainerConfigError", "message": "no key"}}, ": no key)"),
        ({"waiting": {"reason": "ImagePullBackOff"}}, "cannot pull shop:2"),
        ({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off"}}, "exit code 3"),
        ({"waiting": {"reason": "ContainerCreating"}}, "(ContainerCreating)"),
        ({"terminated": {"reason": "OOMKilled", "exitCode": 137}}, "OOMKilled: exit code 137"),
    ],
)
def test_a_pod_s_container_that_does_not_run_has_its_cause_named(state: Json, cause: str) -> None:
    last_state = {"terminated": {"exitCode": 3}}
    container = {"name": "main", "image": "shop:2", "state": state, "lastState": last_state}
    spec = {"nodeName": "kube-1", "containers": [{"name": "main"}]}
    pod = {"metadata": {}, "spec": spec, "status": {"containerStatuses": [container]}}
    assert cause in why_unready(pod)


def test_a_restarting_container_has_its_exit_code_named() -> None:
    assert "code 3" in Container({"State": {"Status": "restarting", "ExitCode": 3}}).condition


def test_another_engine_s_sockets_are_unknown() -> None:
    result = walk("db:80", is_lab=False)
    assert [hop.status for hop in result.hops] == ["ok", "ok", "unknown"]
    assert "not confirmed" in headline(result)


@pytest.mark.parametrize("to", ["example.com", "db.io", "192.0.2.1", "172.18.0.1", "172.18.0.1:81"])
def test_what_leads_out_of_the_lab_is_not_tried(to: str) -> None:
    assert walk(to, Listener("tcp", "::", 80)).probe is None


@pytest.mark.parametrize("to", ["db:80", "absent:80"])
def test_a_fault_that_the_attempt_disproves_is_withdrawn(to: str) -> None:
    result = walk(to)
    assert "cannot reach" in headline(result)
    add_attempt(result, Attempt("connected", "172.18.0.3"), "")
    assert headline(result) == f"web reaches {to}"
    assert "contradicts" in describe(result)


def test_a_failure_without_a_cause_is_reported_as_such() -> None:
    result = walk("db:80", Listener("tcp", "::", 80))
    add_attempt(result, Attempt("timeout", "172.18.0.3"), "<script>")
    assert "no hop above shows why" in str(result.failure)
    assert "<script>" not in draw(result)


@pytest.mark.parametrize("text", ["", "db:0", "db:70000", "a b", "x://db", "[::1", "u:secret@;:1"])
def test_a_malformed_destination_is_refused_without_its_password(text: str) -> None:
    with pytest.raises(InvalidParameter) as error:
        parse_destination(text)
    assert "secret" not in str(error.value)


@pytest.mark.parametrize(
    ("command", "output", "expected"),
    [
        ("wget -T 3 -qO- api", "", ["http://api:80"]),
        ("wget -q -O out.html api:81/x", "", ["http://api:81/x"]),
        ("sh -c echo | nc -u -w 1 dns 53", "", ["dns:53/udp"]),
        ("redis-cli -h cache ping", "", ["cache:6379"]),
        ("sh -c psql $DB_URL", "", ["store:5432"]),
        ("app", "[Errno 111] Connection refused", ["store:5432"]),
        ("app", "HTTPConnectionPool(host='api', port=5000): Max retries", ["api:5000"]),
        ("app", 'could not translate host name "pg" to address', ["pg"]),
        ("nc -l -p 80", "nc: bind: Address already in use", []),
        ("app", " * Running on http://127.0.0.1:5000\nmain.go:1234 at 12:30:45", []),
    ],
)
def test_destinations_are_read_from_text(command: str, output: str, expected: list[str]) -> None:
    variables = {"DB_URL": "postgres://user:secret@store/shop", "LISTEN_ADDR": "localhost:80"}
    assert list(map(str, after_failure(command, variables, output, {"db"}))) == expected


def test_an_attempt_agrees_with_the_table_of_listeners() -> None:
    with socket.socket() as server, socket.socket() as early, socket.socket() as late:
        server.bind(("127.0.0.1", 0))
        address, port = server.getsockname()
        assert try_connection(early, address, port).outcome == "refused"
        server.listen()
        assert Listener("tcp", address, port) in read_listeners(os.getpid())
        assert try_connection(late, address, port).outcome == "connected"
