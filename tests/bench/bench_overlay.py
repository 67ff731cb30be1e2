"""Overlays beside a VXLAN made by hand, and what a service table costs.

    python -m tests.bench.bench_overlay [--rounds 5] [--services 200] [only …]

Parts: overlay (one TCP stream, then one byte to and fro, between two containers on two nodes: over
their overlay, and over a bridge, a cable and a VXLAN device that `ip` makes between the same
containers), encrypted (the same with --opt encrypted), table (new connections to a virtual address
beside 1 and beside many services, and the time that a change takes). Needs root. Prints tables and
asserts nothing.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import socket
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from ipaddress import IPv4Address
from pathlib import Path

from labkit.client.selection import Selection

ROOT = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT))
# ruff: noqa: E402

from labkit.client import (
    Client,
    LabClient,
)
from labkit.host.network.firewall.services import (
    Backend,
    Frontend,
    Service,
    ServiceTable,
)
from labkit.host.network.namespaces import (
    NamespaceWorker,
    open_namespace,
)

_STREAM_S, _TURNS = 2.0, 3000
_PIECE = b"x" * (1 << 20)
inside = NamespaceWorker.run_nowait


def stream_mbits(here: int, remote: int, address: str) -> float:
    """How much one TCP connection carries."""
    server = inside(remote, lambda: socket.create_server((address, 0)))
    port = server.getsockname()[1]
    client = inside(here, lambda: socket.create_connection((address, port), 10))
    taken = 0
    with server, client, server.accept()[0] as accepted:

        def send() -> None:
            end = time.perf_counter() + _STREAM_S
            while time.perf_counter() < end:
                client.sendall(_PIECE)
            client.shutdown(socket.SHUT_WR)

        sender = threading.Thread(target=send)
        begin = time.perf_counter()
        sender.start()
        while data := accepted.recv(1 << 20):
            taken += len(data)
        elapsed = time.perf_counter() - begin
        sender.join()
    return taken * 8 / elapsed / 1e6


def turn_us(here: int, remote: int, address: str) -> float:
    """The median of a byte's way to and fro."""
    server = inside(remote, lambda: socket.create_server((address, 0)))
    port = server.getsockname()[1]
    client = inside(here, lambda: socket.create_connection((address, port), 10))
    samples = []
    with server, client, server.accept()[0] as accepted:
        for sock in (client, accepted):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for _ in range(_TURNS):
            begin = time.perf_counter()
            client.sendall(b"x")
            accepted.recv(1)
            accepted.sendall(b"x")
            client.recv(1)
            samples.append(time.perf_counter() - begin)
    return statistics.median(samples) * 1e6


# -- two containers on two nodes ------------------------------------------------------------------


@contextlib.contextmanager
def two_containers(**options: str) -> Iterator[tuple[list[int], list[dict[str, str]], str]]:
    """Pids of two containers on one overlay, their nodes, and the second one's address there."""
    with tempfile.TemporaryDirectory(prefix="lk") as folder:
        os.environ |= {"LABKIT_HOME": f"{folder}/h", "LABKIT_RUN": f"{folder}/r"}
        command = [str(Path(sys.executable).with_name("labkit"))]
        subprocess.run([*command, "up"], check=True, stdout=subprocess.DEVNULL)
        try:
            up = [*command, "swarm", "up", "--managers", "1", "--workers", "1"]
            subprocess.run(up, check=True, stdout=subprocess.DEVNULL)
            selection = Selection.from_environment()
            nodes = [
                node for node in LabClient(selection).json("GET", "/v1/nodes") if node["address"]
            ][-2:]
            engines = [Client(selection, f"unix://{node['docker_socket']}") for node in nodes]
            body = {"Name": "bench", "Driver": "overlay", "Attachable": True, "Options": options}
            engines[0].json("POST", "/networks/create", body)
            pids, address = [], ""
            for engine in engines:
                engine.request(
                    "POST", "/images/create", query={"fromImage": "busybox", "tag": "latest"}
                )
                payload = {"Image": "busybox", "Cmd": ["sleep", "1d"],
                        "HostConfig": {"NetworkMode": "bench"}}  # fmt: skip
                container_id = engine.json("POST", "/containers/create", payload)["Id"]
                engine.request("POST", f"/containers/{container_id}/start")
                observed = engine.json("GET", f"/containers/{container_id}/json")
                pids.append(int(observed["State"]["Pid"]))
                address = observed["NetworkSettings"]["Networks"]["bench"]["IPAddress"]
            yield pids, nodes, address
        finally:
            subprocess.run([*command, "down"], check=False, stdout=subprocess.DEVNULL)


def by_hand(pids: list[int], nodes: list[dict[str, str]]) -> str:
    """A VXLAN between the same containers, as the course builds it; the second one's address."""
    for number, (pid, node) in enumerate(zip(pids, nodes, strict=True), 1):
        other = nodes[2 - number]["address"]
        script = f"""
            ip link add hand type bridge
            ip link add hand0 type vxlan id 42 dstport 4790 local {node["address"]} remote {other}
            ip link set hand0 mtu 1450 master hand up
            ip link add hand1 type veth peer name hand netns {pid}
            ip link set hand1 mtu 1450 master hand up
            ip link set hand up"""
        enter = ["nsenter", "-t", str(node["anchor_pid"]), "-n", "sh", "-ec", script]
        subprocess.run(enter, check=True)
        script = f"ip link set hand mtu 1450 up; ip addr add 172.31.255.{number}/24 dev hand"
        subprocess.run(["nsenter", "-t", str(pid), "-n", "sh", "-ec", script], check=True)
    return "172.31.255.2"


def overlay(rounds: int) -> None:
    """Both ways in turn, so that a busy machine slows both down."""
    with two_containers() as (pids, nodes, address):
        here, remote = (open_namespace(pid) for pid in pids)
        ways = {"overlay": address, "by hand": by_hand(pids, nodes)}
        streams: dict[str, list[float]] = {name: [] for name in ways}
        round_trips: dict[str, list[float]] = {name: [] for name in ways}
        for _ in range(rounds):
            for name, target in ways.items():
                streams[name].append(stream_mbits(here, remote, target))
                round_trips[name].append(turn_us(here, remote, target))
    print(f"{'':10}{'Mbit/s':>10}{'byte to and fro, µs':>24}")
    for name in ways:
        print(f"{name:10}{statistics.median(streams[name]):10.0f}"
              f"{statistics.median(round_trips[name]):24.1f}")  # fmt: skip


def encrypted(rounds: int) -> None:
    """What the process that encrypts can carry."""
    with two_containers(encrypted="") as (pids, _, address):
        here, remote = (open_namespace(pid) for pid in pids)
        samples = [(stream_mbits(here, remote, address), turn_us(here, remote, address))
                 for _ in range(rounds)]  # fmt: skip
    mbits, round_trips = (statistics.median(column) for column in zip(*samples, strict=True))
    print(f"encrypted {mbits:10.0f}{round_trips:24.1f}")


# -- the service table ----------------------------------------------------------------------------


@contextlib.contextmanager
def own_network() -> Iterator[int]:
    """A namespace whose lo carries the virtual address 10.9.9.9."""
    setup = "ip link set lo up; ip addr add 10.9.9.9/32 dev lo; echo up; exec sleep 600"
    with subprocess.Popen(["unshare", "-n", "sh", "-c", setup], stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        process.stdout.readline()
        namespace = open_namespace(process.pid)
        yield namespace
        os.close(namespace)
        process.kill()


def table(rounds: int, many: int) -> None:
    """The last of the services is asked: the one that a list of rules would come to last."""
    print(f"{'services':10}{'all at once, ms':>18}{'one changes, ms':>18}{'connection, µs':>18}")
    with own_network() as space:
        server = inside(space, lambda: socket.create_server(("127.0.0.2", 0), backlog=1000))
        port = server.getsockname()[1]
        tasks = tuple(Backend(IPv4Address(f"127.0.1.{number}"), port) for number in range(1, 6))
        for count in (1, many):
            services = [
                Service(f"s{n}", frozenset([Frontend(IPv4Address("10.9.9.9"), "tcp", 1000 + n)]),
                        tasks[: n % 5 + 1])
                for n in range(count)
            ]  # fmt: skip
            services[-1] = services[-1]._replace(
                backends=(Backend(IPv4Address("127.0.0.2"), port),)
            )
            begin, kernel = time.perf_counter(), ServiceTable("bench")
            inside(space, lambda s=services, k=kernel: k.replace(s))
            all_ms = (time.perf_counter() - begin) * 1000
            changes, connections = [], []
            for round_number in range(rounds):
                services[0] = services[0]._replace(backends=tasks[: 2 + round_number % 2])
                if count > 1:
                    begin = time.perf_counter()
                    inside(space, lambda s=services, k=kernel: k.replace(s))
                    changes.append((time.perf_counter() - begin) * 1000)

            def ask(target: int = 999 + count) -> list[float]:
                samples = []
                for _ in range(2000):
                    begin = time.perf_counter()
                    client = socket.create_connection(("10.9.9.9", target), 5)
                    samples.append(time.perf_counter() - begin)
                    client.close()
                    server.accept()[0].close()
                return samples

            connections = inside(space, ask)
            change = f"{statistics.median(changes):.1f}" if changes else "-"
            print(f"{count:<10}{all_ms:18.1f}{change:>18}"
                  f"{statistics.median(connections) * 1e6:18.1f}")  # fmt: skip
        server.close()


def main() -> None:
    """Run the parts that are asked for."""
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--services", type=int, default=200)
    parser.add_argument("only", nargs="*")
    options = parser.parse_args()
    if not options.only or "table" in options.only:
        table(options.rounds, options.services)
    if not options.only or "overlay" in options.only:
        overlay(options.rounds)
    if not options.only or "encrypted" in options.only:
        encrypted(options.rounds)


if __name__ == "__main__":
    main()
