"""A learner's own overlay: pyroute2 on two machines, and what the wire between them carries."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

import pytest

from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.commands.lab.capture import table_of
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.world import World
from labkit.lessons.toolbox.box import BoxError
from labkit.lessons.toolbox.iproute import IPRoute
from labkit.views import render_static
from labkit.views.overlay.state import overlay_state
from tests.lab.conftest import Lab, private_lab

ZEROS = "00:00:00:00:00:00"
PING = ["ping", "-c", "1", "-W", "20", "10.9.0.12"]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """Two nodes with one subnet on each, and a container on either."""
    with private_lab() as lab:
        status, _ = lab.request("POST", "/v1/nodes", {"names": ["left", "right"]}, lab=True)
        assert status == 201
        yield lab
        status, _ = lab.request("DELETE", "/v1/nodes", {"names": ["left", "right"]}, lab=True)
        assert status == 200


@pytest.fixture
def client(lab: Lab) -> Iterator[LabClient]:
    api_client = LabClient(Selection(lab.paths))
    yield api_client
    api_client.close()


@pytest.fixture
def world(lab: Lab) -> World:
    docker, lab_socket = lab.paths.docker_socket, lab.paths.lab_socket
    return World(
        BoundedHttpClient(partial(connect_unix, docker)),
        BoundedHttpClient(partial(connect_unix, lab_socket)),
    )


def overlay_view(client: LabClient, target: str = "") -> dict:
    capture = client.json("POST", "/v1/captures/request", {"target": target})
    return overlay_state(client.json("GET", f"/v1/captures/{capture['id']}/flows"))


def test_two_bridges_become_one_network(lab: Lab, client: LabClient, world: World) -> None:
    address = {machine["name"]: machine["address"] for machine in world.machines()}
    for node, actual_address in (("left", "10.9.0.11"), ("right", "10.9.0.12")):
        docker = ("-H", f"unix://{lab.paths.run}/nodes/{node}/docker.sock")
        bridge = ("-o", "com.docker.network.bridge.name=shop0")
        lab.ok(*docker, "network", "create", "--subnet", "10.9.0.0/24", *bridge, "shop")
        here = ("--network", "shop", "--ip", actual_address, "--stop-timeout", "0")
        lab.ok(*docker, "run", "-d", "--name", f"on-{node}", *here, "busybox", "sleep", "1d")
    for node, other in (("left", "right"), ("right", "left")):
        machine = IPRoute(node, client=client)
        (master,) = machine.link_lookup(ifname="shop0")
        tunnel = {"kind": "vxlan", "vxlan_id": 42, "vxlan_port": 8472, "state": "up"}
        machine.link("add", ifname="t0", vxlan_local=address[node], master=master, **tunnel)
        (link_index,) = machine.link_lookup(ifname="t0")
        machine.fdb("append", ifindex=link_index, lladdr=ZEROS, dst=address[other])
    assert "t0" in repr(machine.link("dump"))
    started_at = client.json("POST", "/v1/captures", {"target": "underlay", "filter": "icmp"})
    assert world.on("left").exec("on-left", PING).exit_code == 0
    client.json("POST", f"/v1/captures/{started_at['id']}/stop")
    rows = client.json("GET", f"/v1/captures/{started_at['id']}", query={"own": 1})["rows"]
    assert {row["where"].rpartition(" ")[2] for row in rows} == {"left", "right"}, rows[0]
    names = [layer["name"] for layer in rows[0]["layers"]]
    assert names == ["Ethernet", "IPv4", "UDP", "VXLAN", "Ethernet", "IPv4", "ICMP"]
    sent = {
        row["dst"] for row in world.iproute("left", "fdb", "dump") if row.get("lladdr") == ZEROS
    }
    assert sent == {address["right"]}

    # The port is Linux's default, not the standard one: only the device says that it is VXLAN.
    _, _, source, destination, protocol, _, info = table_of(rows, has_places=False).rows[0]
    assert (source, destination, protocol) == (address["left"], address["right"], "VXLAN")
    assert info.startswith("UDP port 8472, VNI 42; inside: ICMP 10.9.0.11 → 10.9.0.12 echo")
    _, text = render_static("packets", client, [started_at["id"]])
    assert f"to {address['right']}:8472" in text
    assert "to 10.9.0.12  " not in text

    state = overlay_view(client)
    journey = state["journey"]
    assert [station.get("label", station["owner"]) for station in journey["stations"]] == [
        "on-left", "shop0", "t0", "left", "right", "t0", "shop0", "on-right",
    ]  # fmt: skip
    outer = {layer["name"]: layer["lines"] for layer in journey["steps"][3]["layers"][:4]}
    assert outer["IP"] == [address["left"], address["right"]]
    assert (outer["UDP"][1], outer["VXLAN"]) == ("8472", ["VNI 42"])
    used = [entry for entry in state["tables"][0]["entries"] if entry["used"]]
    assert [entry["host"] for entry in used] == [address["right"]]


def test_a_tunnel_is_drawn_whole_without_one_of_its_ends(
    lab: Lab, client: LabClient, world: World
) -> None:
    """It uses the tunnel of the test above."""
    right = IPRoute("right", client=client)
    right.link("del", index=right.link_lookup(ifname="t0")[0])
    journey = overlay_view(client, "on-right")["journey"]
    assert [station.get("fault") for station in journey["stations"] if "fault" in station] == [
        "",
        "missing",
    ]
    assert journey["stations"][-1]["owner"] == "on-right"
    assert journey["outcome"].endswith(
        "was last seen at eth0 on right. right has no VXLAN device for shop0."
    )

    # A new container does not know the MAC address, so its ping never gets beyond ARP.
    docker = ("-H", f"unix://{lab.paths.run}/nodes/left/docker.sock")
    here = ("--network", "shop", "--ip", "10.9.0.13", "--stop-timeout", "0")
    lab.ok(*docker, "run", "-d", "--name", "new", *here, "busybox", "sleep", "1d")
    capture = client.json("POST", "/v1/captures", {"target": "left/new", "nodes": True})
    assert world.on("left").exec("new", ["ping", "-c", "1", "-W", "4", "10.9.0.12"]).exit_code == 1
    client.json("POST", f"/v1/captures/{capture['id']}/stop")
    _, text = render_static("overlay", client, [capture["id"]])
    assert "The ARP request was last seen at eth0 on right." in text
    assert "VXLAN VNI 42 | Ethernet" in text
    assert "payload ARP: who has 10.9.0.12?" in text

    left = IPRoute("left", client=client)
    left.link("set", index=left.link_lookup(ifname="t0")[0], state="down")
    outcome = overlay_view(client, "on-right")["journey"]["outcome"]
    assert outcome.endswith("was last seen at shop0 on left. t0 on left is switched off.")


def test_a_tunnel_between_the_nodes_themselves_is_drawn_or_its_fault_named(
    client: LabClient, world: World
) -> None:
    address = {machine["name"]: machine["address"] for machine in world.machines()}

    def add_end(node: str, other: str, vni: int, own: str) -> int:
        machine = IPRoute(node, client=client)
        tunnel = {"kind": "vxlan", "vxlan_id": vni, "vxlan_port": 4790, "state": "up"}
        machine.link("add", ifname="bare", vxlan_group=address[other], **tunnel)
        (index,) = machine.link_lookup(ifname="bare")
        machine.addr("add", index=index, address=own, prefixlen=24)
        return index

    add_end("left", "right", 5, "10.5.0.1")
    wrong = add_end("right", "left", 6, "10.5.0.2")
    note = overlay_view(client, "right")["note"]
    assert "reached right with VNI 5 and UDP port 4790, but came out of no VTEP" in note
    IPRoute("right", client=client).link("del", index=wrong)
    add_end("right", "left", 5, "10.5.0.3")  # ARP is still waiting for the old address
    journey = overlay_view(client, "bare")["journey"]
    assert [station["name"] for station in journey["stations"]] == ["VTEP", "eth0", "eth0", "VTEP"]
    assert journey["outcome"].endswith("and a reply followed.")


def test_invalid_requests_are_reported(client: LabClient, world: World) -> None:
    with pytest.raises(BoxError, match="No such device"):
        IPRoute("left", client=client).link("del", index=4000)
    with pytest.raises(Exception, match="no quark here"):
        IPRoute("left", client=client).quark("dump")
    for ask in (partial(world.on, "nowhere"), partial(world.iproute, "nowhere", "fdb", "dump")):
        with pytest.raises(Missing, match="a machine named nowhere"):
            ask()
