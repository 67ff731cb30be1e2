"""Bridges, names, isolation, connect and disconnect, on real namespaces."""

from __future__ import annotations

import asyncio
import os
import socket
from pathlib import Path

import pytest

from labkit.base.errors import (
    Conflict,
    Forbidden,
    InvalidParameter,
    NotFound,
    SystemFailure,
    Unsupported,
)
from labkit.host.network import bridge_driver
from labkit.host.network.namespaces import open_namespace
from labkit.host.network.netlink import rtnetlink
from labkit.host.network.netlink.sockets import NetlinkSocket
from tests.lab.host.network.network_lab import NetworkLab


async def test_the_default_bridge_gives_an_address_and_no_names(lab: NetworkLab) -> None:
    await lab.start("c1")
    await lab.start("c2")
    assert await lab.address("c1") == "172.17.0.2"
    assert await lab.address("c2") == "172.17.0.3"
    assert await lab.reaches_soon("c1", "172.17.0.3")
    code, text = await lab.exec("c1", "ping", "-c1", "c2")
    assert code
    assert "bad address 'c2'" in text
    settings = (await lab.engine.containers.inspect("c1"))["NetworkSettings"]
    assert settings["IPAddress"] == "172.17.0.2"
    assert f"link/ether {settings['MacAddress']} " in (await lab.exec("c1", "ip", "link"))[1]
    assert settings["Gateway"] == "172.17.0.1"


async def test_a_user_defined_network_resolves_every_container_name(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start(
        "db",
        network="shop",
        NetworkingConfig={"EndpointsConfig": {"shop": {"Aliases": ["database"]}}},
    )
    short = lab.engine.table.find("db").id[:12]
    for name in ("db", "DB", "database", short, "db.shop"):
        assert await lab.reaches_soon("web", name), name
    code, text = await lab.exec("web", "nslookup", "nobody")
    assert code
    assert "NXDOMAIN" in text
    _, text = await lab.exec("web", "nslookup", "-type=aaaa", "db")
    assert "NXDOMAIN" not in text
    address = await lab.address("db", "shop")
    _, text = await lab.exec("web", "nslookup", address)
    assert "db.shop" in text
    _, text = await lab.exec("web", "cat", "/etc/resolv.conf")
    assert "nameserver 127.0.0.11" in text
    assert "ndots:0" in text


async def test_a_shared_alias_resolves_round_robin(lab: NetworkLab) -> None:
    await lab.network("shop")
    settings = {"EndpointsConfig": {"shop": {"Aliases": ["search"]}}}
    for name in ("s1", "s2", "s3"):
        await lab.start(name, network="shop", NetworkingConfig=settings)
    await lab.start("asker", network="shop")
    first = set()
    for _ in range(6):
        _, text = await lab.exec("asker", "nslookup", "-type=a", "search")
        addresses = [line.split()[1] for line in text.splitlines() if line.startswith("Address: ")]
        assert len(addresses) == 3
        first.add(addresses[0])
    assert len(first) == 3


async def test_networks_do_not_reach_each_other(lab: NetworkLab) -> None:
    await lab.network("front")
    await lab.network("back")
    await lab.start("web", network="front")
    await lab.start("db", network="back")
    assert not await lab.reaches("web", await lab.address("db", "back"))
    code, _ = await lab.exec("web", "nslookup", "db")
    assert code
    await lab.connect("back", "web")
    assert await lab.reaches_soon("web", "db")
    await lab.disconnect("back", "web")
    assert not await lab.reaches("web", await lab.address("db", "back"))


async def test_an_internal_network_has_no_default_route_and_is_isolated(lab: NetworkLab) -> None:
    await lab.network("vault", Internal=True)
    await lab.network("open")
    await lab.start("safe", network="vault")
    await lab.start("other", network="vault")
    await lab.start("thief", network="open")
    assert await lab.reaches_soon("safe", "other")
    _, routes = await lab.exec("safe", "ip", "route")
    assert "default" not in routes
    assert not await lab.reaches("thief", await lab.address("safe", "vault"))


async def test_without_icc_containers_reach_the_gateway_only(lab: NetworkLab) -> None:
    await lab.network("quiet", Options={"com.docker.network.bridge.enable_icc": "false"})
    await lab.start("c1", network="quiet")
    await lab.start("c2", network="quiet")
    assert not await lab.reaches("c1", await lab.address("c2", "quiet"))
    assert await lab.reaches_soon("c1", "172.18.0.1")


async def test_an_ipv6_network_gives_reachable_addresses_and_aaaa_records(lab: NetworkLab) -> None:
    await lab.network("six", EnableIPv6=True)
    await lab.start("c1", network="six")
    await lab.start("c2", network="six")
    details = await lab.engine.containers.inspect("c2")
    address = details["NetworkSettings"]["Networks"]["six"]["GlobalIPv6Address"]
    assert address.startswith("fd")
    assert await lab.reaches_soon("c1", address)
    _, text = await lab.exec("c1", "nslookup", "-type=aaaa", "c2")
    assert address in text


async def test_a_reused_address_has_a_new_mac_that_its_peers_learn_at_once(lab: NetworkLab) -> None:
    await lab.network("six", EnableIPv6=True)
    await lab.start("peer", network="six")
    await lab.start("on-host", network="host")
    earlier_mac = "none yet"
    for _ in range(3):
        await lab.start("web", network="six")
        web = (await lab.engine.containers.inspect("web"))["NetworkSettings"]["Networks"]["six"]
        assert web["MacAddress"] != earlier_mac
        for client in ("peer", "on-host"):
            assert earlier_mac not in (await lab.exec(client, "ip", "neigh"))[1]
            assert await lab.reaches_soon(client, web["IPAddress"])
            assert await lab.reaches_soon(client, web["GlobalIPv6Address"])
            assert (await lab.exec(client, "ip", "neigh"))[1].count(web["MacAddress"]) >= 2
        earlier_mac = web["MacAddress"]
        await lab.engine.containers.remove("web", force=True, volumes=True)


async def test_the_overlays_that_exercises_build_by_hand_keep_their_macs(lab: NetworkLab) -> None:
    options = {"com.docker.network.bridge.name": "shop0"}
    await lab.network("shop", IPAM={"Config": [{"Subnet": "10.9.0.0/24"}]}, Options=options)
    await lab.start("bob")
    await lab.connect("shop", "bob", IPAMConfig={"IPv4Address": "10.9.0.12"})
    assert "02:42:0a:09:00:0c" in (await lab.exec("bob", "ip", "link"))[1]


async def test_a_custom_subnet_range_and_static_address_are_honoured(lab: NetworkLab) -> None:
    await lab.network(
        "mine", IPAM={"Config": [{"Subnet": "10.77.0.0/24", "Gateway": "10.77.0.254",
                                  "IPRange": "10.77.0.64/26"}]}
    )  # fmt: skip
    selected = {"EndpointsConfig": {"mine": {"IPAMConfig": {"IPv4Address": "10.77.0.9"}}}}
    await lab.start("c1", network="mine", NetworkingConfig=selected)
    await lab.start("c2", network="mine")
    assert await lab.address("c1", "mine") == "10.77.0.9"
    assert await lab.address("c2", "mine") == "10.77.0.64"
    assert await lab.reaches_soon("c1", "10.77.0.254")
    with pytest.raises(Forbidden, match="Address already in use"):
        await lab.start("c3", network="mine", NetworkingConfig=selected)
    with pytest.raises(InvalidParameter, match="supported on user defined networks only"):
        await lab.start(
            "c4",
            NetworkingConfig={
                "EndpointsConfig": {"bridge": {"IPAMConfig": {"IPv4Address": "172.17.0.9"}}}
            },
        )


async def test_overlaps_and_names_taken_are_refused(lab: NetworkLab) -> None:
    await lab.network("one", IPAM={"Config": [{"Subnet": "10.78.0.0/16"}]})
    with pytest.raises(Forbidden, match="Pool overlaps with other one on this address space"):
        await lab.network("two", IPAM={"Config": [{"Subnet": "10.78.4.0/24"}]})
    with pytest.raises(Conflict, match="network with name one already exists"):
        await lab.network("one")
    for name in ("bridge", "host", "none"):
        with pytest.raises(Forbidden, match="predefined"):
            await lab.network(name)


async def test_a_network_with_active_endpoints_cannot_be_removed(lab: NetworkLab) -> None:
    await lab.network("busy")
    await lab.start("c1", network="busy")
    with pytest.raises(Forbidden, match=r'has active endpoints \(name:"c1" id:"[0-9a-f]{12}"\)'):
        await lab.networks.remove("busy")
    await lab.engine.containers.kill("c1")
    await lab.networks.remove("busy")
    with pytest.raises(NotFound, match=r"network [0-9a-f]{64} not found"):
        await lab.engine.containers.start("c1")


async def test_an_address_is_released_when_its_container_exits(lab: NetworkLab) -> None:
    for _ in range(5):
        await lab.start("c1")
        assert await lab.address("c1") == "172.17.0.2"
        await lab.start("c2")
        assert await lab.reaches_soon("c2", "172.17.0.2")
        await lab.engine.containers.remove("c1", force=True)
        await lab.engine.containers.remove("c2", force=True)


async def test_a_shared_namespace_is_the_same_network(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start("side", network="container:web")
    output = (await lab.exec("web", "ip", "addr"))[1]
    assert (await lab.exec("side", "ip", "addr"))[1] == output
    with pytest.raises(Forbidden, match="sharing network namespace"):
        await lab.connect("bridge", "side")


async def test_a_container_that_shares_a_network_namespace_resolves_its_names(
    lab: NetworkLab,
) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop", Hostname="front", Domainname="lab.test")
    await lab.start("db", network="shop")
    await lab.start("helper", network="container:web")
    assert (await lab.exec("helper", "hostname"))[1].strip() == "front"
    assert await lab.reaches_soon("helper", "db")
    for name in ("/etc/hosts", "/etc/resolv.conf", "/etc/hostname"):
        assert await lab.exec("helper", "cat", name) == await lab.exec("web", "cat", name)
    assert (await lab.exec("helper", "env"))[1].count("HOSTNAME=front\n") == 1
    details, its = await lab.engine.containers.inspect("helper"), await lab.address("web", "shop")
    assert details["Config"]["Hostname"] == "front"
    assert its in (await lab.exec("helper", "ip", "address"))[1]


async def test_network_none_has_no_eth0_and_network_host_sees_host_interfaces(
    lab: NetworkLab,
) -> None:
    await lab.start("alone", network="none")
    _, text = await lab.exec("alone", "ip", "link")
    assert "eth0" not in text
    await lab.start("open", network="host")
    _, text = await lab.exec("open", "ip", "link")
    assert "docker0" in text


@pytest.mark.parametrize("driver", ["macvlan", "ipvlan"])
async def test_macvlan_and_ipvlan_connect_containers_or_report_no_kernel_support(
    lab: NetworkLab, driver: str
) -> None:
    def plug_in() -> None:
        with NetlinkSocket() as host:
            host.send([rtnetlink.add_veth("eth0", "lan1")])
            host.send([rtnetlink.set_link(rtnetlink.index_of("lan1"), up=True)])

    await lab.engine.plumbing.worker.run(lab.host.net, plug_in)
    try:
        await lab.network("lan", Driver=driver, Options={"parent": "eth0"})
        await lab.start("c1", network="lan")
        await lab.start("c2", network="lan")
        assert await lab.reaches_soon("c1", "c2")
        await lab.connect("bridge", "c1")
        await lab.disconnect("lan", "c1")
        assert not await lab.reaches("c1", "c2")
    except Unsupported as error:
        # The other right answer, where the kernel lacks it.
        assert f"this kernel has no {driver}" in error.message  # noqa: PT017
    finally:
        await lab.remove_all()
        await lab.engine.plumbing.detach(["eth0"])


async def test_dns_follows_a_container_rename(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start("old", network="shop")
    await lab.engine.containers.rename("old", "new")
    assert await lab.reaches_soon("web", "new")
    assert (await lab.exec("web", "nslookup", "old"))[0]


async def test_a_restarted_daemon_recovers_networks_addresses_and_ports(
    lab: NetworkLab, network_image_store: Path
) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start(
        "db", "sh", "-c", "echo hello > i; httpd -f -p 80", network="shop",
        HostConfig={"PortBindings": {"80/tcp": [{"HostPort": "0"}]}},
    )  # fmt: skip
    before = (await lab.engine.containers.inspect("db"))["NetworkSettings"]
    await lab.reopen(network_image_store)
    after = (await lab.engine.containers.inspect("db"))["NetworkSettings"]
    assert after["Networks"] == before["Networks"]
    assert after["Ports"] == before["Ports"]
    assert await lab.reaches_soon("web", "db")
    await lab.start("third", network="shop")
    assert await lab.address("third", "shop") == "172.18.0.4"


async def test_a_link_left_by_a_crash_is_recreated(
    lab: NetworkLab, network_image_store: Path
) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start("db", network="shop")
    live = lab.engine.network_table.endpoints_of(lab.engine.table.find("db").id)["shop"].live
    await lab.engine.plumbing.detach([live.host_name])
    assert not await lab.reaches("web", "db")
    await lab.reopen(network_image_store)
    assert await lab.reaches_soon("web", "db")


async def test_networks_emit_events(lab: NetworkLab) -> None:
    observed: list[str] = []
    stop = lab.engine.events.subscribe(
        lambda event: observed.append(event["Action"]) if event["Type"] == "network" else None
    )
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.connect("bridge", "web")
    await lab.disconnect("bridge", "web")
    await lab.engine.containers.remove("web", force=True)
    await lab.networks.remove("shop")
    stop()
    assert observed == ["create", "connect", "connect", "disconnect", "disconnect", "destroy"]


async def test_many_join_at_once_and_all_have_addresses_of_their_own(lab: NetworkLab) -> None:
    await lab.network("crowd")
    await asyncio.gather(*(lab.start(f"m{n:02}", network="crowd") for n in range(12)))
    addresses = {await lab.address(f"m{n:02}", "crowd") for n in range(12)}
    assert len(addresses) == 12
    assert await lab.reaches_soon("m00", "m11")


async def test_a_link_gives_a_name_on_the_default_bridge(lab: NetworkLab) -> None:
    await lab.start("db")
    await lab.start("web", HostConfig={"Links": ["db:database"]})
    for name in ("database", "db"):
        assert await lab.reaches_soon("web", name), name
    _, hosts = await lab.exec("web", "cat", "/etc/hosts")
    assert "172.17.0.2\tdatabase" in hosts
    await lab.engine.containers.kill("web")
    await lab.engine.containers.kill("db")
    with pytest.raises(Conflict, match="Cannot link to a non running container: /db AS /web/datab"):
        await lab.engine.containers.start("web")
    await lab.engine.containers.remove("/web/database", link=True)
    await lab.engine.containers.start("web")
    with pytest.raises(NotFound, match="No such link"):
        await lab.engine.containers.remove("/web/database", link=True)


async def test_extra_hosts_and_resolvers_are_written(lab: NetworkLab) -> None:
    host = {
        "ExtraHosts": ["gate:host-gateway", "printer:10.0.0.9"],
        "Dns": ["9.9.9.9"],
        "DnsSearch": ["example.org"],
        "DnsOptions": ["timeout:1"],
    }
    await lab.start("web", HostConfig=host)
    _, hosts = await lab.exec("web", "cat", "/etc/hosts")
    assert "172.17.0.1\tgate\n" in hosts
    assert "10.0.0.9\tprinter\n" in hosts
    _, resolver = await lab.exec("web", "cat", "/etc/resolv.conf")
    for line in ("nameserver 9.9.9.9", "search example.org", "options timeout:1"):
        assert line in resolver
    await lab.network("shop")
    await lab.start("own", network="shop", HostConfig=host)
    _, resolver = await lab.exec("own", "cat", "/etc/resolv.conf")
    assert "nameserver 127.0.0.11" in resolver
    assert "host(9.9.9.9)" in resolver


async def test_network_host_cannot_be_combined_with_another_network(lab: NetworkLab) -> None:
    both = {"EndpointsConfig": {"bridge": {}, "host": {}}}
    with pytest.raises(InvalidParameter, match="cannot attach both user-defined and non-user-def"):
        await lab.start("web", NetworkingConfig=both)


async def test_a_veth_name_collision_is_retried_with_another_name(
    lab: NetworkLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    names = iter(["veth0000001", "veth0000001", "veth0000001", "veth0000002"])
    monkeypatch.setattr(bridge_driver, "new_veth_name", lambda: next(names))
    await lab.start("c1")
    await lab.start("c2")
    assert {"veth0000001", "veth0000002"} <= (await lab.host_links()).keys()
    assert await lab.reaches_soon("c1", "172.17.0.3")


async def test_exhausted_interface_names_are_reported_and_leave_nothing(
    lab: NetworkLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(bridge_driver, "new_veth_name", lambda: "veth0000001")
    await lab.start("c1")
    with pytest.raises(SystemFailure, match="cannot create the veth pair veth0000001"):
        await lab.start("c2")
    assert list(lab.engine.network_table.find("bridge").endpoints) == [
        lab.engine.table.find("c1").id
    ]
    monkeypatch.undo()
    await lab.engine.containers.start("c2")
    assert await lab.address("c2") == "172.17.0.3"


async def test_an_exhausted_subnet_is_reported_and_a_freed_address_is_reused(
    lab: NetworkLab,
) -> None:
    await lab.network("tiny", IPAM={"Config": [{"Subnet": "10.80.0.0/30"}]})
    await lab.start("c1", network="tiny")
    with pytest.raises(SystemFailure, match=r"no available IPv4 addresses.*10\.80\.0\.0/30"):
        await lab.start("c2", network="tiny")
    await lab.engine.containers.remove("c1", force=True)
    await lab.engine.containers.start("c2")


async def test_concurrent_dns_queries_are_all_answered(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", network="shop")
    await lab.start("db", network="shop")
    lookup = "nslookup -type=a db > /dev/null || echo lost"
    script = f"i=0; while [ $i -lt 40 ]; do {lookup}; i=$((i+1)); done"
    results = await asyncio.gather(*(lab.exec("web", "sh", "-c", script) for _ in range(4)))
    assert [text for _, text in results] == [""] * 4


@pytest.mark.parametrize("says_so", [True, False])
async def test_a_container_can_bind_port_53_whether_or_not_it_exposes_it(
    lab: NetworkLab, network_image_store: Path, says_so: bool
) -> None:
    def bind() -> None:
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.bind(("0.0.0.0", 53))

    await lab.network("shop")
    body = {"ExposedPorts": {"53/udp": {}}} if says_so else {}
    await lab.start("dns", network="shop", **body)
    await lab.start("db", network="shop")
    for _ in range(2):
        assert await lab.reaches_soon("dns", "db")
        namespace = open_namespace(lab.engine.table.find("dns").shim.init_pid)
        try:
            await lab.engine.plumbing.worker.run(namespace, bind)
        finally:
            os.close(namespace)
        await lab.reopen(network_image_store)
