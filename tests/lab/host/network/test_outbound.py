"""The cable to the machine, the machine's firewall, and the simulated outside."""

from __future__ import annotations

import asyncio
import ipaddress
import os
import shutil
import socket
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from labkit.host.network.firewall import nft
from labkit.host.network.namespaces import NamespaceWorker
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import NetlinkSocket
from labkit.host.network.simulated_internet import new_namespace
from labkit.host.network.uplink import (
    Firewall,
    Uplink,
    address_of_machine,
    has_default_route,
    machine_firewall,
)
from tests.lab.host.network.network_lab import NetworkLab


def _nft_table(name: str) -> str:
    args = ["nft", "list", "table", "ip", name]
    return subprocess.run(args, capture_output=True, text=True, check=True).stdout


class _Greets(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b"the machine")

    def log_message(self, *_: object) -> None:
        pass


async def test_the_offline_internet_simulation_answers_and_identifies_itself(
    lab: NetworkLab,
) -> None:
    await lab.engine.way_out.open(instance="", offline=True)
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start("plain")
    for name in ("web", "plain"):
        assert await lab.reaches_soon(name, "8.8.8.8")
        assert await lab.reaches_soon(name, "google.com")
        assert "labkit simulates an outside" in await lab.fetch(name, "http://example.com/")
        code, text = await lab.exec(name, "nslookup", "no-such.example.com")
        assert code
        assert "NXDOMAIN" in text
    assert not await lab.reaches("web", "9.9.9.9")
    await lab.network("vault", Internal=True)
    await lab.start("safe", network="vault")
    assert not await lab.reaches("safe", "8.8.8.8")
    # What hangs on the lab host goes with it.
    await lab.engine.plumbing.detach(["eth0"])


async def test_the_uplink_reaches_the_machine_and_is_removed_cleanly(lab: NetworkLab) -> None:
    if not await lab.engine.plumbing.worker.run(None, has_default_route):
        pytest.skip("this machine has no default route")
    uplink = Uplink(lab.engine.plumbing, lab.paths.instance)
    await uplink.open()
    try:
        assert uplink.interface in dict(socket.if_nameindex()).values()
        await lab.start("web")
        assert await lab.reaches_soon("web", str(uplink.machine_address))
        await uplink.open()  # the next daemon
        assert await lab.reaches_soon("web", str(uplink.machine_address))
        if shutil.which("nft"):
            rules = await asyncio.to_thread(_nft_table, uplink.table)
            assert f'oifname != "{uplink.interface}" masquerade' in rules
    finally:
        await uplink.remove()
        await uplink.remove()
    assert uplink.interface not in dict(socket.if_nameindex()).values()


@pytest.mark.parametrize("policy", ["drop", "accept"])
def test_a_firewall_that_drops_what_is_forwarded_is_named(policy: str) -> None:
    if shutil.which("nft") is None:
        pytest.skip("nft is not installed")
    space = new_namespace()
    rules = f"""table ip filter {{
      chain FORWARD {{
        type filter hook forward priority 0; policy {policy};
      }}
      chain INPUT {{
        type filter hook input priority 0; policy drop;
      }}
    }}"""
    try:
        subprocess.run(
            ["nsenter", f"--net=/proc/self/fd/{space}", "nft", "-f", "-"],
            input=rules, text=True, pass_fds=[space], check=True,
        )  # fmt: skip
        firewall = NamespaceWorker.run_nowait(space, machine_firewall)
    finally:
        os.close(space)
    if policy == "accept":
        assert firewall is None
        return
    assert firewall == Firewall("ip", "filter", "FORWARD")
    texts = firewall.describe_problem("lk-1")
    assert "table ip filter, chain FORWARD, policy drop" in texts
    assert "nft insert rule ip filter FORWARD iifname lk-1 accept" in texts


@pytest.mark.parametrize(
    ("last_rule", "cause"),
    [
        ("reject with icmpx admin-prohibited", "last rule: reject"),  # firewalld's
        ("counter drop", "last rule: drop"),
        ("ct state invalid drop", None),
        ("tcp dport 25 reject", None),
        ("meta nfproto ipv6 drop", None),
    ],
)
def test_a_forward_chain_that_ends_in_a_refusal_is_named(last_rule: str, cause: str | None) -> None:
    if shutil.which("nft") is None:
        pytest.skip("nft is not installed")
    space = new_namespace()
    rules = f"""table inet firewalld {{
      chain filter_FORWARD {{
        type filter hook forward priority 10; policy accept;
        ct state established,related accept
        {last_rule}
      }}
    }}"""
    try:
        subprocess.run(
            ["nsenter", f"--net=/proc/self/fd/{space}", "nft", "-f", "-"],
            input=rules, text=True, pass_fds=[space], check=True,
        )  # fmt: skip
        firewall = NamespaceWorker.run_nowait(space, machine_firewall)
    finally:
        os.close(space)
    assert firewall == (cause and Firewall("inet", "firewalld", "filter_FORWARD", cause))


def test_the_machine_address_is_that_of_the_default_route_interface() -> None:
    """Where an ordinary user's lab finds the machine."""
    space = new_namespace()

    def work() -> tuple[object, object]:
        before = address_of_machine()
        with NetlinkSocket() as handle:
            handle.send([rtnetlink.add_veth("out", "other")])
            for name in ("out", "other"):
                handle.send([rtnetlink.set_link(rtnetlink.index_of(name), up=True)])
            gateway = ipaddress.ip_address("10.77.0.254")
            handle.send(
                [
                    rtnetlink.add_address(rtnetlink.index_of("out"), "10.77.0.1/24"),
                    rtnetlink.add_route("0.0.0.0/0", gateway=gateway),
                ]
            )
        return before, address_of_machine()

    try:
        firewall = NamespaceWorker.run_nowait(space, work)
    finally:
        os.close(space)
    assert firewall == (None, ipaddress.ip_address("10.77.0.1"))


def test_our_own_table_is_no_foreign_firewall() -> None:
    space = new_namespace()

    def work() -> Firewall | None:
        with nft.open_socket() as handle:
            nft.commit(
                handle,
                [
                    nft.add_table("ip", "ours"),
                    nft.add_chain("ip", "ours", "f", kind="filter", hook="forward"),
                ],
            )
        return machine_firewall("ours")

    try:
        assert NamespaceWorker.run_nowait(space, work) is None
    finally:
        os.close(space)


@pytest.mark.parametrize("has_cable", [True, False], ids=["root", "ordinary-user"])
async def test_a_container_reaches_a_wildcard_listener_on_the_machine(
    lab: NetworkLab, has_cable: bool
) -> None:
    """host.docker.internal:host-gateway, by a cable of root's or by sockets of the daemon's."""
    if not (has_cable or await lab.engine.plumbing.worker.run(None, has_default_route)):
        pytest.skip("this machine has no default route")

    def serve(address: str) -> tuple[HTTPServer, int]:
        server = HTTPServer((address, 0), _Greets)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        return server, server.server_port

    servers = [serve("0.0.0.0"), serve("127.0.0.1")]
    (_, wildcard), (_, loopback) = servers
    try:
        await lab.engine.way_out.open(
            instance=lab.paths.instance if has_cable else "", offline=True
        )
        gateway = {"ExtraHosts": ["host.docker.internal:host-gateway"]}
        await lab.start("web", HostConfig=gateway)
        await lab.network("vault", Internal=True)
        await lab.start("safe", network="vault", HostConfig=gateway)
        url = f"http://host.docker.internal:{wildcard}/"
        assert await lab.fetch("web", url) == "the machine"
        refused = await lab.fetch("web", f"http://host.docker.internal:{loopback}/")
        assert "refused" in refused or "reset" in refused
        assert (await lab.exec("safe", "timeout", "2", "wget", "-qO-", url))[0] != 0
        # Whoever listens on the lab host itself comes first.
        args = ["sh", "-c", f"echo the lab host | nc -l -p {wildcard}"]
        await lab.start("near", *args, network="host")
        answer = ""
        async with asyncio.timeout(60):
            while "the lab host" not in answer:
                answer = (await lab.exec("web", "nc", "host.docker.internal", str(wildcard)))[1]
    finally:
        for server, _ in servers:
            server.shutdown()
            server.server_close()
        await lab.engine.way_out.teardown()
        await lab.engine.plumbing.detach(["eth0"])
