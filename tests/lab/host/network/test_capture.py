"""What the capture sees, checked against tcpdump's eyes; a packet's way and where it is lost."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path
from typing import Any

import pytest

from labkit.base.errors import InvalidParameter, NotFound
from labkit.host.network.firewall import nft, nft_text
from labkit.host.network.firewall.rules import MEANINGS
from tests.lab.host.network.network_lab import NetworkLab


async def flows_of(lab: NetworkLab, identifier: str, word: str) -> list[dict[str, Any]]:
    """Flows whose summary has `word`, once the sockets have handed everything over."""
    await asyncio.sleep(0)
    lab.engine.captures.get(identifier).stop()
    flows = await lab.engine.captures.flows(identifier)
    return [flow for flow in flows["flows"] if word in flow["summary"]]


async def test_a_ping_crosses_four_interfaces(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start("db", network="shop")
    capture = await lab.engine.captures.start({"target": "web", "filter": "icmp"})
    assert await lab.reaches_soon("web", "db")
    (request,) = await flows_of(lab, capture.id, "echo request")
    assert [hop["where"].rpartition("'s ")[2] or hop["where"] for hop in request["hops"]] == [
        "eth0 of web", "eth0", "eth0", "eth0 of db",
    ]  # fmt: skip
    assert request["arrived"]
    assert not any(hop["changes"] for hop in request["hops"])


async def test_a_capture_shows_each_nat_rewrite_and_its_rule(lab: NetworkLab) -> None:
    server = {"PortBindings": {"80/tcp": [{"HostPort": "0"}]}}
    await lab.network("shop")
    await lab.start("web", "httpd", "-f", "-p", "80", HostConfig=server)
    await lab.start("far", network="shop")
    details = await lab.engine.containers.inspect("web")
    port = details["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"]
    capture = await lab.engine.captures.start({"target": "host", "filter": "tcp"})
    await lab.fetch("far", f"http://172.18.0.1:{port}/")
    syn = (await flows_of(lab, capture.id, "[SYN]"))[0]
    changes = {change["field"]: change for hop in syn["hops"] for change in hop["changes"]}
    assert changes["ip.dst"]["before"] == "172.18.0.1"
    assert changes["ip.dst"]["after"] == "172.17.0.2"
    assert changes["l4.dst_port"]["after"] == 80
    assert "map @ports4" in changes["ip.dst"]["rule"]
    assert changes["ip.src"]["after"] == "172.17.0.1"
    assert changes["ip.src"]["rule"].endswith("masquerade")


async def test_a_dropped_packet_names_the_rule_that_dropped_it(lab: NetworkLab) -> None:
    await lab.network("front")
    await lab.network("back")
    await lab.start("web", network="front")
    await lab.start("db", network="back")
    capture = await lab.engine.captures.start({"target": "web", "filter": "icmp"})
    assert not await lab.reaches("web", await lab.address("db", "back"))
    request = (await flows_of(lab, capture.id, "echo request"))[0]
    assert not request["arrived"]
    assert "bridge" in request["lost_at"]
    assert request["dropped_by"] == {
        "family": "inet", "table": "labkit", "chain": "forward",
        "rule": "oifname @bridges counter drop",
    }  # fmt: skip


async def test_tcpdump_opens_the_file(lab: NetworkLab, tmp_path: Path) -> None:
    tcpdump = shutil.which("tcpdump") or shutil.which("tshark")
    if tcpdump is None:
        pytest.skip("neither tcpdump nor tshark is installed")
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start("db", network="shop")
    capture = await lab.engine.captures.start({"target": "shop"})
    assert await lab.reaches_soon("web", "db")
    capture.stop()
    file = tmp_path / "shop.pcap"
    file.write_bytes(b"".join(capture.pcap()))
    process = await asyncio.create_subprocess_exec(
        tcpdump, "-n", "-r", str(file), stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.DEVNULL,
    )  # fmt: skip
    text = (await process.communicate())[0].decode()
    assert process.returncode == 0
    assert "ICMP echo request" in text or "Echo (ping) request" in text
    assert text.count("\n") == len(capture.packets)


async def test_a_recording_is_bounded_and_its_mistakes_are_named(lab: NetworkLab) -> None:
    await lab.start("c1")
    captures = lab.engine.captures
    with pytest.raises(NotFound, match="no such container or network"):
        await captures.start({"target": "nobody"})
    with pytest.raises(InvalidParameter, match="cannot understand the filter"):
        await captures.start({"target": "c1", "filter": "prot 80"})
    with pytest.raises(InvalidParameter, match="packets must be"):
        await captures.start({"target": "c1", "packets": 0})
    capture = await captures.start({"target": "c1", "filter": "icmp", "packets": 3})
    await lab.exec("c1", "ping", "-c", "2", "-i", "0.1", "172.17.0.1")
    async with asyncio.timeout(60):
        while capture.is_running:  # noqa: ASYNC110
            await asyncio.sleep(0.02)
    assert sum(row["own"] for row in capture.rows()) >= 3  # one more may have been under way
    assert "3 packets" in capture.why_ended


async def published(lab: NetworkLab) -> str:
    """A web server on `shop` behind a published port, and a client there; the port."""
    await lab.network("shop")
    binding = {"PortBindings": {"80/tcp": [{"HostPort": "0"}]}}
    await lab.start("web", "httpd", "-f", "-p", "80", network="shop", HostConfig=binding)
    await lab.start("client", network="shop")
    details = await lab.engine.containers.inspect("web")
    return str(details["NetworkSettings"]["Ports"]["80/tcp"][0]["HostPort"])


async def test_a_filter_does_not_lose_the_packet_when_its_port_is_rewritten(
    lab: NetworkLab,
) -> None:
    port = await published(lab)
    capture = await lab.engine.captures.start({"target": "client", "filter": f"port {port}"})
    await lab.fetch("client", f"http://172.17.0.1:{port}/")
    syn, answer = (await flows_of(lab, capture.id, "[SYN"))[:2]
    assert syn["arrived"]
    assert syn["hops"][-1]["where"] == "eth0 of web"
    assert syn["answer"] == answer["id"]
    changes = {change["field"]: change for hop in answer["hops"] for change in hop["changes"]}
    assert "connection tracking" in changes["ip.src"]["by"]
    assert "map @ports4" in changes["ip.src"]["rule"]


async def test_a_foreign_firewall_rule_is_named(lab: NetworkLab) -> None:
    """The trace speaks of every table, not only of ours; so a firewall of one's own is found."""
    port = await published(lab)

    def forbid() -> None:
        with nft.open_socket() as handle:
            drop = [nft.expr.meta("l4proto"), nft.expr.cmp(b"\x06"), nft.expr.verdict(nft.DROP)]
            nft.commit(handle, [
                nft.add_table("inet", "mine"),
                nft.add_chain("inet", "mine", "no", kind="filter", hook="forward", priority=-5),
                nft.add_rule("inet", "mine", "no", drop),
            ])  # fmt: skip

    await lab.engine.plumbing.worker.run(lab.host.net, forbid)
    capture = await lab.engine.captures.start({"target": "client", "filter": "tcp"})
    await lab.exec("client", "nc", "-w", "1", "172.17.0.1", port)
    syn = (await flows_of(lab, capture.id, "[SYN]"))[0]
    assert not syn["arrived"]
    assert syn["dropped_by"] == {
        "family": "inet", "table": "mine", "chain": "no", "rule": "meta l4proto 0x06 drop",
    }  # fmt: skip


async def test_a_missing_route_is_distinguished_from_a_missing_neighbour(lab: NetworkLab) -> None:
    await lab.start("web")
    capture = await lab.engine.captures.start({"target": "web"})
    assert not await lab.reaches("web", "198.51.100.7")
    (request,) = await flows_of(lab, capture.id, "echo request")
    if not request["arrived"]:  # a lab without a way out
        assert "no route" in request["why"]
    capture = await lab.engine.captures.start({"target": "web"})
    assert not await lab.reaches("web", "172.17.0.99")
    question = (await flows_of(lab, capture.id, "who has 172.17.0.99"))[0]
    assert not question["arrived"]
    assert question["why"] == "no host on this link has that address"


async def test_a_recording_leaves_no_table_behind(lab: NetworkLab) -> None:
    await lab.start("web")
    capture = await lab.engine.captures.start({"target": "web"})
    assert capture.tracer is not None

    def tables() -> set[str]:
        with nft.open_socket() as handle:
            return {rule.table for rule in nft_text.read_rules(handle)}

    assert len(await lab.engine.plumbing.worker.run(lab.host.net, tables)) == 2
    capture.stop()
    assert await lab.engine.plumbing.worker.run(lab.host.net, tables) == {"labkit"}


async def test_every_labkit_firewall_rule_has_an_explanation(lab: NetworkLab) -> None:
    for rule in await lab.engine.captures.rules():
        assert any(chain == rule.chain and word in rule.text for chain, word in MEANINGS), rule


async def test_a_reply_to_a_container_that_starts_later_is_not_lost(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    capture = await lab.engine.captures.start({"target": "web", "filter": "icmp"})
    await lab.start("late", network="shop")
    assert await lab.reaches_soon("late", "web")
    reply = (await flows_of(lab, capture.id, "echo reply"))[-1]
    assert (reply["arrived"], reply["unobserved"]) == (True, False)
    assert reply["hops"][-1]["container"] == "a new container"
