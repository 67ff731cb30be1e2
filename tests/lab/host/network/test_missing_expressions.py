"""The lab host's firewall on kernels that lack some nftables expressions, or all."""

import contextlib
import errno
import socket
import subprocess
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit.host.network import bridge_driver
from labkit.host.network.firewall import matches
from labkit.host.network.firewall.rules import BridgeRules, PortRule, Rules
from labkit.host.network.namespaces import NamespaceWorker, entered
from labkit.host.network.netlink.sockets import NetlinkError
from tests.lab.host.network import test_services

pytestmark = pytest.mark.root
host = container = test_services.space


def ip(namespace, *commands, peer=()):
    with entered(namespace):
        script = "\n".join(commands).encode()
        subprocess.run(["ip", "-batch", "-"], input=script, pass_fds=peer, check=True)


def test_iptables_matches_replace_fib_and_socket(host, container, monkeypatch):
    monkeypatch.setattr(matches, "_is_supported", lambda _: False)
    gateway, machine, published = "192.0.2.1", IPv4Address("192.0.2.8"), IPv4Address("192.0.2.9")
    ip(
        host,
        f"link add br0 up type veth peer eth0 netns /proc/self/fd/{container}",
        peer=[container],
    )
    ip(host, *(f"addr add {address}/24 dev br0" for address in (gateway, machine, published)))
    ip(container, "link set eth0 up", "addr add 192.0.2.2/24 dev eth0")
    with entered(host), contextlib.closing(Rules()) as rules:
        bridge = BridgeRules("br0", (IPv4Network("192.0.2.0/24"),))
        rules.reset([bridge], [PortRule("tcp", None, 80, published, 80)])
        rules.forward_to_machine(machine)
    for port, bound, reached in (
        (80, published, published),
        (81, machine, machine),
        (82, "", gateway),
    ):
        with entered(host), socket.create_server((str(bound), port)) as server:
            with entered(container):
                socket.create_connection((gateway, port), 5).close()
            with server.accept()[0] as connection:
                assert connection.getsockname()[0] == str(reached)


async def test_a_host_without_its_rules_routes_nothing(host, monkeypatch):
    async def forwarding():
        with contextlib.closing(NamespaceWorker()) as worker:
            with contextlib.closing(bridge_driver.BridgeDriver(host, worker)) as driver:
                await driver.open([], [], [])
            return await worker.run(host, Path("/proc/sys/net/ipv4/ip_forward").read_text)

    assert await forwarding() == "1\n"
    monkeypatch.setattr(Rules, "reset", Mock(side_effect=NetlinkError("add", errno.ENOENT)))
    assert await forwarding() == "0\n"
