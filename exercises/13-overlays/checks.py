"""The checks of exercise 13."""

from collections.abc import Iterator

from labkit.checks import Verdict, World, check, expect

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


@check(
    title="Level 1: you decoded the packet",
    points=6,
    out_of=6,
    cell="level-1-headers",
    hint=[
        "The outer IP header has the nodes' addresses, and the inner one has the containers'.",
        "The underlay's MTU must hold everything from the outer IP header on.",
    ],
)
def decoded(world: World) -> Iterator[Verdict]:
    peer = ["bob", "cho"][world.seed % 2]
    is_request = world.seed % 4 > 1
    sender, receiver = ("ann", peer) if is_request else (peer, "ann")
    expected = {
        "vni": vni_of(world),
        "from node": NODES[sender],
        "to node": NODES[receiver],
        "sender": sender,
        "receiver": receiver,
        "mtu": 1410,
    }
    for key, value in expected.items():
        answer = world.answer(key)
        is_right = str(answer).strip().lower() == str(value)
        yield expect(is_right, expected=f"the right value for {key!r}", found=answer)


@check(
    title="Level 2: ann reaches bob and cho again",
    points=4,
    out_of=2,
    cell="level-2-entries",
    hint=[
        "Here a MAC address ends with the IP address in hexadecimal: 0a:09:00:0e is 10.9.0.14.",
        "A reply needs the right entry too, and an entry for its address overrides the default.",
        "`bridge fdb del` takes the same arguments as `bridge fdb append`.",
    ],
)
def repaired(world: World) -> Iterator[Verdict]:
    yield expect_reply(world, "ann", "bob")
    yield expect_reply(world, "ann", "cho")


@check(
    title="Level 3: the third node is part of the overlay",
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
    yield expect_reply(world, "ann", "dan")
    # Two different pairs, so that the first ping fills no ARP cache for the second.
    yield expect_reply(world, "bob", "dan") and expect_reply(world, "dan", "cho")
