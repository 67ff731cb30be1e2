"""The checks of exercise 13."""

from collections.abc import Iterator

from labkit.checks import Verdict, World, check, expect
from labkit import incidents as incident

NODES = {"ann": "east", "bob": "north", "cho": "north", "dan": "south"}
ADDRESSES = {"ann": "10.9.0.11", "bob": "10.9.0.12", "cho": "10.9.0.13", "dan": "10.9.0.14"}


def vni_of(world: World) -> int:
    return 100 + (764 + 37 * world.seed) % 900


def expect_reply(world: World, sender: str, receiver: str) -> Verdict:
    node, address = NODES[sender], ADDRESSES[receiver]
    # The first packet is lost if it joins an ARP request from before the repair.
    ping = f"ping -c 1 -W 2 {address}"
    result = world.on(node).exec(sender, ["sh", "-c", f"{ping} || {ping}"])
    return expect(
        result.exit_code == 0,
        expected=f"{receiver} replies to a ping from {sender}",
        found="no reply" if result.exit_code else "a reply",
        look=f"%host --node {node} bridge fdb show",
    )


def expect_flooding(world: World, sender: str, receiver: str) -> Verdict:
    """Send a broadcast. A ping would also pass on what earlier packets have left in the caches."""
    node = NODES[sender]
    arping = ["arping", "-f", "-b", "-c", "3", "-w", "3", "-I", "eth0", ADDRESSES[receiver]]
    return expect(
        world.on(node).exec(sender, arping).exit_code == 0,
        expected=f"{receiver} replies to an ARP request from {sender}",
        found="no reply",
        look=f"%host --node {node} bridge fdb show",
    )


def expect_contact(world: World, sender: str, receiver: str) -> Verdict:
    """Test that `sender` can begin an exchange with `receiver`."""
    return expect_reply(world, sender, receiver) and expect_flooding(world, sender, receiver)


@check(
    title="Level 1: the third node is part of the overlay",
    level=1,
    points=5,
    out_of=3,
    stop=True,
    cell="level-3-south",
    hint=[
        "south needs a VTEP like those of the other nodes.",
        (
            "A node does not pass a frame from the tunnel on to a third node. "
            "To which nodes must each one send its ARP requests?"
        ),
    ],
)
def joined(world: World) -> Iterator[Verdict]:
    links = [link for link in world.iproute("south", "link", "dump") if "vxlan_id" in link]
    vnis = [link["vxlan_id"] for link in links if link.get("bridge") == "shop0"]
    yield expect(
        vni_of(world) in vnis,
        expected="a VTEP with the overlay's VNI on the bridge shop0 of south",
        found=f"VNIs there: {vnis or 'none'}",
        look="%host --node south ip link show master shop0",
    )
    yield expect_contact(world, "ann", "dan") and expect_contact(world, "dan", "ann")
    yield expect_contact(world, "bob", "dan") and expect_contact(world, "dan", "cho")


@check(
    title="Level 2: the tunnel is repaired",
    level=2,
    points=3,
    cell="incident-a-repair",
    hint=incident.hints("tunnel"),
)
def incident_a_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "tunnel")


@check(
    title="Level 2: you found the evidence",
    level=2,
    points=2,
    cell="incident-a-evidence",
    hint=incident.hints("tunnel", for_evidence=True),
)
def incident_a_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "tunnel")


@check(
    title="Level 3: the shop is repaired",
    level=3,
    points=3,
    cell="incident-b-repair",
    hint=incident.hints("discovery"),
    wait_s=10,
)
def incident_b_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "discovery")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=2,
    cell="incident-b-evidence",
    hint=incident.hints("discovery", for_evidence=True),
)
def incident_b_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "discovery")
