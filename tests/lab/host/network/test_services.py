"""Services in nftables, in a network namespace of their own: who answers behind an address."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import socket
import struct
import subprocess
import threading
from collections import Counter
from collections.abc import Iterator
from ipaddress import IPv4Address

import pytest

from labkit.host.network.firewall import matches
from labkit.host.network.firewall.probe import refused_rules
from labkit.host.network.firewall.services import Backend, Frontend, Service, ServiceTable
from labkit.host.network.namespaces import NamespaceWorker, open_namespace
from labkit.host.network.netlink.sockets import NETLINK_NETFILTER, Message, NetlinkSocket, attribute

pytestmark = pytest.mark.root
VIRTUAL = IPv4Address("10.9.9.9")
HERE = [IPv4Address(f"127.0.0.{number}") for number in (2, 3, 4)]


@pytest.fixture
def space() -> Iterator[int]:
    """A namespace whose lo carries the virtual address; its descriptor."""
    setup = f"ip link set lo up; ip addr add {VIRTUAL}/32 dev lo; echo up; exec sleep 600"
    with subprocess.Popen(["unshare", "-n", "sh", "-c", setup], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == b"up\n"
        namespace = open_namespace(process.pid)
        yield namespace
        os.close(namespace)
        process.kill()


@contextlib.contextmanager
def answering(space: int) -> Iterator[int]:
    """A server on each of HERE that says its own address; their port."""

    def listen() -> list[socket.socket]:
        first = socket.create_server((str(HERE[0]), 0))
        port = first.getsockname()[1]
        return [first, *(socket.create_server((str(address), port)) for address in HERE[1:])]

    def serve(server: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while True:
                connection, _ = server.accept()
                with connection:
                    connection.sendall(server.getsockname()[0].encode())

    servers = NamespaceWorker.run_nowait(space, listen)
    for server in servers:
        threading.Thread(target=serve, args=(server,), daemon=True).start()
    yield servers[0].getsockname()[1]
    for server in servers:
        server.shutdown(socket.SHUT_RDWR)
        server.close()


def ask(space: int, address: IPv4Address, port: int, source: str = "") -> str:
    def work() -> str:
        source_address = (source, 0) if source else None
        with socket.create_connection((str(address), port), 5, source_address) as connection:
            return connection.recv(100).decode()

    return NamespaceWorker.run_nowait(space, work)


def replace(space: int, *services: Service) -> None:
    NamespaceWorker.run_nowait(space, lambda: ServiceTable("test").replace(services))


def test_the_doctor_names_the_rule_sets_that_the_kernel_refuses(monkeypatch) -> None:
    assert refused_rules() == {}
    unknown = attribute(1, "unknown")
    match = dataclasses.replace(matches.LOCAL_DESTINATION, native=(unknown,), iptables=unknown)
    monkeypatch.setattr("labkit.host.network.firewall.services.LOCAL_DESTINATION", match)
    assert list(refused_rules()) == ["Services and the routing mesh"]


def test_a_service_may_have_more_backends_than_one_message_holds(space: int) -> None:
    with answering(space) as port:
        backends = (Backend(HERE[0], port),) * 2000
        replace(space, Service("web", frozenset([Frontend(VIRTUAL, "tcp", 80)]), backends))
        assert {ask(space, VIRTUAL, 80) for _ in range(30)} == {str(HERE[0])}


@pytest.mark.parametrize("has_fib", [True, False])
def test_a_virtual_ip_and_a_node_port_balance_over_all_backends(
    space: int, has_fib: bool, monkeypatch
) -> None:
    if not has_fib:
        monkeypatch.setattr(matches, "_is_supported", lambda _: False)
    with answering(space) as port:
        backends = tuple(Backend(address, port) for address in HERE)
        web = Service("web", frozenset([Frontend(VIRTUAL)]), backends)
        node_port = Service("node", frozenset([Frontend(None, "tcp", 80)]), backends[:2])
        replace(space, web, node_port)
        counts = Counter(ask(space, VIRTUAL, port) for _ in range(60))
        assert set(counts) == {str(address) for address in HERE}
        assert min(counts.values()) > 5
        local = {ask(space, IPv4Address("127.0.0.1"), 80) for _ in range(30)}
        assert local == {str(address) for address in HERE[:2]}

        replace(space, web._replace(backends=backends[1:2]))
        assert {ask(space, VIRTUAL, port) for _ in range(10)} == {str(HERE[1])}
        replace(space, web._replace(backends=()))
        with pytest.raises(ConnectionRefusedError):
            ask(space, IPv4Address("127.0.0.1"), 80)


def test_a_client_keeps_its_backend_until_that_backend_is_removed(space: int) -> None:
    clients = [f"127.0.1.{number}" for number in range(1, 40)]

    def backend_by_client() -> dict[str, str]:
        return {client: ask(space, VIRTUAL, 80, client) for client in clients}

    with answering(space) as port:
        backends = tuple(Backend(address, port) for address in HERE)
        web = Service("web", frozenset([Frontend(VIRTUAL, "tcp", 80)]), backends, affinity=True)
        replace(space, web)
        before = backend_by_client()
        assert set(before.values()) == {str(address) for address in HERE}
        assert backend_by_client() == before
        replace(space, web._replace(backends=backends[1:]))
        after = backend_by_client()
        assert set(after.values()) == {str(address) for address in HERE[1:]}
        assert {client for client in clients if after[client] != before[client]} == {
            client for client in clients if before[client] == str(HERE[0])
        }


def test_a_change_leaves_open_connections_and_other_services_alone(space: int) -> None:
    with answering(space) as port:
        backends = tuple(Backend(address, port) for address in HERE)
        others = [Service(f"s{n}", frozenset([Frontend(VIRTUAL, "tcp", 1000 + n)]), backends)
                  for n in range(50)]  # fmt: skip
        web = Service("web", frozenset([Frontend(VIRTUAL, "tcp", 80)]), backends[:1])
        table = ServiceTable("test")

        def have(*services: Service) -> None:
            NamespaceWorker.run_nowait(space, lambda: table.replace(services))

        have(web, *others)
        server = NamespaceWorker.run_nowait(space, lambda: socket.create_server((str(HERE[0]), 0)))
        actual_port = server.getsockname()[1]
        drained = Service("long", frozenset([Frontend(VIRTUAL, "tcp", 81)]),
                          (Backend(HERE[0], actual_port),))  # fmt: skip
        have(web, drained, *others)
        client = NamespaceWorker.run_nowait(
            space, lambda: socket.create_connection((str(VIRTUAL), 81), 5)
        )
        with server, client, server.accept()[0] as accepted:
            have(web._replace(backends=backends[1:2]), *others[1:])
            assert ask(space, VIRTUAL, 80) == str(HERE[1])
            assert ask(space, VIRTUAL, 1001) in {str(address) for address in HERE}
            with pytest.raises(ConnectionRefusedError):
                ask(space, VIRTUAL, 81)
            accepted.sendall(b"still here")
            assert client.recv(100) == b"still here"


def test_bridges_given_before_the_first_service_are_masqueraded(space: int) -> None:
    table = ServiceTable("test")
    web = Service("web", frozenset([Frontend(VIRTUAL)]), (Backend(HERE[0]),))
    for services in ((), (web,), (), (web,)):
        NamespaceWorker.run_nowait(space, lambda s=services: table.replace(s, ["br-one"]))
    rules = NamespaceWorker.run_nowait(space, _masquerading)
    assert b"br-one" in rules


def _masquerading() -> bytes:
    """The elements of the set `bridges`, as the kernel lists them."""
    body = struct.pack("!BBH", 1, 0, 0) + attribute(1, "labkit-test") + attribute(2, "bridges")
    with NetlinkSocket(NETLINK_NETFILTER) as sock:
        return b"".join(payload for _, payload in sock.dump(Message(10 << 8 | 13, 0, body)))


def test_a_udp_flow_moves_to_another_backend_when_its_own_is_removed(space: int) -> None:
    def bound(address: IPv4Address, port: int = 0) -> socket.socket:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        sock.bind((str(address), port))
        sock.settimeout(5)
        return sock

    inside = NamespaceWorker.run_nowait
    first = inside(space, lambda: bound(HERE[0]))
    port = first.getsockname()[1]
    second = inside(space, lambda: bound(HERE[1], port))
    client = inside(space, lambda: bound(IPv4Address("127.0.0.1")))
    names = Service("dns", frozenset([Frontend(VIRTUAL, "udp", 53)]), (Backend(HERE[0], port),))
    table = ServiceTable("test")
    with first, second, client:
        inside(space, lambda: table.replace([names]))
        client.sendto(b"one", (str(VIRTUAL), 53))
        assert first.recv(100) == b"one"
        inside(space, lambda: table.replace([names._replace(backends=(Backend(HERE[1], port),))]))
        client.sendto(b"two", (str(VIRTUAL), 53))
        assert second.recv(100) == b"two"
