"""Published ports: on the machine's loopback, on the lab host, from containers; and the clashes."""

from __future__ import annotations

import asyncio
import os
import socket
from unittest.mock import Mock

import pytest

from labkit.base.dockerapi.port_limit import PUBLISHED_PORTS_MAX
from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.base.linux.descriptors import raise_open_files_limit
from labkit.host.network.firewall.rules import Rules
from labkit.host.network.namespaces import open_namespace
from tests.lab.host.network.network_lab import NetworkLab

WEB = ("sh", "-c", "echo hello > index.html; httpd -f -p 80")


def bindings(*ports: tuple[str, str], ip: str = "") -> dict[str, object]:
    actual_bindings: dict[str, list[dict[str, str]]] = {}
    for inside, outside in ports:
        actual_bindings.setdefault(inside, []).append({"HostIp": ip, "HostPort": outside})
    return {"PortBindings": actual_bindings}


def free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return int(probe.getsockname()[1])


async def get(address: str, port: int) -> str:
    """GET / of the machine's port; waits while the server inside is starting."""
    async with asyncio.timeout(60):
        while True:
            try:
                reader, writer = await asyncio.open_connection(address, port)
                writer.write(b"GET /index.html HTTP/1.0\r\n\r\n")
                text = (await reader.read()).decode()
                writer.close()
                if text:
                    return text.rpartition("\r\n\r\n")[2]
            except OSError:
                pass
            await asyncio.sleep(0.02)


async def port_of(lab: NetworkLab, name: str, inside: str = "80/tcp") -> int:
    details = await lab.engine.containers.inspect(name)
    return int(details["NetworkSettings"]["Ports"][inside][0]["HostPort"])


async def test_a_port_answers_on_the_machine_s_loopback(lab: NetworkLab) -> None:
    port = free_port()
    await lab.start("web", *WEB, HostConfig=bindings(("80/tcp", str(port))))
    assert await get("127.0.0.1", port) == "hello\n"
    details = await lab.engine.containers.inspect("web")
    assert details["NetworkSettings"]["Ports"] == {
        "80/tcp": [
            {"HostIp": "0.0.0.0", "HostPort": str(port)},
            {"HostIp": "::", "HostPort": str(port)},
        ]
    }
    rows = (await lab.engine.containers.list())[0]["Ports"]
    assert rows[0] == {"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": port, "Type": "tcp"}
    await lab.engine.containers.remove("web", force=True)
    with pytest.raises(OSError, match=r"refused|Connect"):
        await asyncio.open_connection("127.0.0.1", port)


async def test_a_port_answers_on_the_lab_host_and_from_every_container(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", *WEB, HostConfig=bindings(("80/tcp", "18080")))
    await get("127.0.0.1", 18080)
    await lab.start("near")
    await lab.start("far", network="shop")
    await lab.start("host", network="host")
    assert await lab.fetch("near", "http://172.17.0.1:18080/") == "hello\n"
    assert await lab.fetch("far", "http://172.18.0.1:18080/") == "hello\n"
    assert await lab.fetch("web", "http://172.17.0.1:18080/") == "hello\n", "hairpin"
    assert await lab.fetch("host", "http://127.0.0.1:18080/") == "hello\n"
    # The lab host's own loopback is not the containers'.
    assert await lab.fetch("near", "http://172.17.0.2/") == "hello\n"
    code, _ = await lab.exec("far", "wget", "-qO-", "-T", "1", "http://172.17.0.2/")
    assert code


async def test_a_published_udp_port_carries_requests_and_replies(lab: NetworkLab) -> None:
    await lab.start("echo", HostConfig=bindings(("9000/udp", "0")))
    port = await port_of(lab, "echo", "9000/udp")

    def listen() -> socket.socket:
        sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)
        sock.bind(("0.0.0.0", 9000))
        return sock

    shim = lab.engine.table.find("echo").shim
    assert shim is not None
    namespace = open_namespace(shim.init_pid)
    server = await lab.engine.plumbing.worker.run(namespace, listen)
    os.close(namespace)
    loop = asyncio.get_running_loop()
    with server, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as client:
        client.setblocking(False)
        client.connect(("127.0.0.1", port))
        async with asyncio.timeout(60):
            for text in (b"one", b"two"):
                await loop.sock_sendall(client, text)
                data, peer = await loop.sock_recvfrom(server, 100)
                assert (data, peer[0]) == (text, "172.17.0.1")
                await loop.sock_sendto(server, b"back", peer)
                assert await loop.sock_recv(client, 100) == b"back"


async def test_an_allocated_host_port_cannot_be_published_twice(lab: NetworkLab) -> None:
    port = str(free_port())
    await lab.start("first", *WEB, HostConfig=bindings(("80/tcp", port)))
    with pytest.raises(SystemFailure) as caught:
        await lab.start("second", *WEB, HostConfig=bindings(("80/tcp", port)))
    assert f"Bind for 0.0.0.0:{port} failed: port is already allocated" in caught.value.message
    assert caught.value.message.startswith(
        "failed to set up container networking: driver failed programming external connectivity "
        "on endpoint second ("
    )
    assert "first" in (caught.value.hint or "")
    assert (await lab.engine.containers.inspect("second"))["State"]["Status"] == "created"
    rows = await lab.engine.containers.list(filters={"publish": [port]})
    assert [row["Names"] for row in rows] == [["/first"]]
    assert await lab.engine.containers.list(filters={"publish": ["80"]}) == []
    await lab.engine.containers.remove("first", force=True)
    await lab.engine.containers.start("second")


async def test_a_port_of_another_program_is_named_with_its_holder(lab: NetworkLab) -> None:
    with socket.socket() as holder:
        holder.bind(("127.0.0.1", 0))
        holder.listen()
        port = holder.getsockname()[1]
        with pytest.raises(SystemFailure, match="address already in use") as caught:
            await lab.start("web", *WEB, HostConfig=bindings(("80/tcp", str(port))))
    assert "(pid " in (caught.value.hint or "")
    assert not lab.engine.network_table.find("bridge").endpoints


async def test_random_ports_begin_at_32768_and_ranges_are_tried_in_order(lab: NetworkLab) -> None:
    body = {"ExposedPorts": {"80/tcp": {}, "53/udp": {}}}
    await lab.start("web", *WEB, HostConfig={"PublishAllPorts": True}, **body)
    assert 32768 <= await port_of(lab, "web") < 61000
    assert await port_of(lab, "web", "53/udp")
    first = free_port()
    span = f"{first}-{first + 3}"
    await lab.start("one", *WEB, HostConfig=bindings(("80/tcp", span)))
    await lab.start("two", *WEB, HostConfig=bindings(("80/tcp", span)))
    assert await port_of(lab, "one") != await port_of(lab, "two")


async def test_a_port_published_on_one_address_is_unreachable_on_others(lab: NetworkLab) -> None:
    port = free_port()
    await lab.start("web", *WEB, HostConfig=bindings(("80/tcp", str(port)), ip="127.0.0.1"))
    assert await get("127.0.0.1", port) == "hello\n"
    await lab.start("near")
    code, _ = await lab.exec("near", "wget", "-qO-", f"http://172.17.0.1:{port}/")
    assert code, "127.0.0.1 of the host is not for containers"
    with pytest.raises(OSError, match=r"refused|Connect"):
        await asyncio.open_connection("::1", port)


@pytest.mark.parametrize("text", ["x", "1-0", "70000", "-1"])
async def test_invalid_port_specifications_are_refused(lab: NetworkLab, text: str) -> None:
    with pytest.raises(InvalidParameter, match="invalid port specification"):
        await lab.start("web", HostConfig=bindings(("80/tcp", text)))


async def test_a_published_port_survives_a_move_to_another_network(lab: NetworkLab) -> None:
    await lab.network("shop")
    await lab.start("web", *WEB, network="shop", HostConfig=bindings(("80/tcp", "0")))
    port = await port_of(lab, "web")
    assert await get("127.0.0.1", port) == "hello\n"
    await lab.connect("bridge", "web")
    await lab.disconnect("shop", "web")
    assert await get("127.0.0.1", await port_of(lab, "web")) == "hello\n"


@pytest.mark.release
async def test_as_many_ports_as_the_limit_allows_are_published(lab: NetworkLab) -> None:
    raise_open_files_limit()
    numbers = range(10_000, 10_000 + PUBLISHED_PORTS_MAX)
    ports = [("80/tcp", str(number)) for number in numbers]
    for _ in range(2):  # the first container's rules and sockets are gone
        await lab.start("web", *WEB, HostConfig=bindings(*ports, ip="127.0.0.1"))
        for number in (numbers[0], numbers[-1]):
            assert await get("127.0.0.1", number) == "hello\n"
        await lab.engine.containers.remove("web", force=True)


async def test_an_unforeseen_failure_of_a_start_still_removes_the_container(
    lab: NetworkLab, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Rules, "add_ports", Mock(side_effect=OSError(90, "Message too long")))
    with pytest.raises(OSError, match="Message too long"):
        await lab.start("web", HostConfig={"AutoRemove": True, **bindings(("80/tcp", "0"))})
    assert not lab.engine.table.by_id
