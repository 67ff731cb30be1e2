"""The checks of exercise 13."""

from labkit.checks import check, expect

PEOPLE = {"10.9.0.11": "ann", "10.9.0.12": "bob", "10.9.0.13": "cho", "10.9.0.14": "dan"}


def explained(world):
    """Return the right answers, read from the captured packet."""
    layers = world.answer("letter")
    outer, inner = (layer["fields"] for layer in layers if layer["name"] == "IPv4")
    machines = {machine["address"]: machine["name"] for machine in world.machines()}
    names = [layer["name"] for layer in layers]
    tunnel = names.index("VXLAN")
    return {
        "overlay": layers[tunnel]["fields"]["vni"],
        "from machine": machines.get(outer["src"]),
        "to machine": machines.get(outer["dst"]),
        "from container": PEOPLE[inner["src"]],
        "to container": PEOPLE[inner["dst"]],
        "envelope": sum(layer["length"] for layer in layers[: tunnel + 1]),
    }


@check(
    title="Level 1: you decoded the packet",
    points=6,
    out_of=6,
    cell="level-1",
    hint=[
        (
            "The outer IP header has the nodes' addresses (%lab nodes). The inner one has the "
            "containers' addresses (see the setup cell)."
        ),
        "The overhead is the length of all headers before the inner Ethernet header.",
        (
            "Example: an IP-in-IP tunnel adds one IPv4 header, so you would record "
            'answer("envelope", 20).'
        ),
    ],
)
def letter(world):
    for key, right in explained(world).items():
        given = world.answer(key, None)
        yield expect(
            str(given).strip().lower().removesuffix(".0") == str(right).lower(),
            expected=f"the packet's value for {key!r}",
            found="no answer" if given is None else given,
            look='letter["layers"]',
        )


def reaches(world, address, node="east", container="ann"):
    """Return whether a container gets a reply to a ping."""
    return world.on(node).exec(container, ["ping", "-c", "1", "-W", "5", address]).exit_code == 0


@check(
    title="Level 2: ann reaches bob and cho again",
    points=4,
    out_of=2,
    cell="level-2",
    hint=[
        (
            'IPRoute("east").fdb("dump", ifindex=tunnel) lists the entries. Each maps a MAC '
            "address to the node that has it."
        ),
        "Here a MAC address ends with the IP address in hexadecimal: 0a:09:00:0c is 10.9.0.12.",
        (
            'Example: here.fdb("del", ifindex=tunnel, lladdr="02:42:0a:09:00:63", '
            'dst=address["south"]). "append" adds an entry with the same arguments.'
        ),
    ],
)
def repaired(world):
    for address in ("10.9.0.12", "10.9.0.13"):
        reachable = reaches(world, address)
        yield expect(
            reachable,
            expected=f"{PEOPLE[address]} replies when ann pings {address}",
            found="a reply" if reachable else "no reply",
            look=f"docker exec ann ping -c 1 {address}",
        )


@check(
    title="Level 3: the third node is part of the overlay",
    points=5,
    out_of=3,
    cell="level-3",
    hint=[
        (
            "south needs a VXLAN interface with the same VNI, attached to the bridge shop0. The "
            "setup cell creates one on the other nodes."
        ),
        (
            "Broadcasts must go both ways: south needs an all-zeros entry for each other node, "
            "and each of them needs one for south."
        ),
        (
            'Example: node = IPRoute("east"); node.fdb("append", '
            'ifindex=node.link_lookup(ifname="tunnel0")[0], lladdr="00:00:00:00:00:00", '
            'dst=address["north"])'
        ),
    ],
)
def joined(world):
    numbers = {
        machine: {
            row["vxlan_id"]
            for row in world.iproute(machine, "link", "dump")
            if "vxlan_id" in row and row.get("bridge") == "shop0"
        }
        for machine in ("north", "south")
    }
    yield expect(
        numbers["south"] and numbers["south"] == numbers["north"],
        expected="a VXLAN interface with the same VNI on the bridge shop0 of south",
        found=f"VNIs there: {sorted(numbers['south']) or 'none'}",
        look='IPRoute("south").link("dump")',
    )
    reachable = reaches(world, "10.9.0.14")
    yield expect(
        reachable,
        expected="dan replies when ann pings 10.9.0.14",
        found="a reply" if reachable else "no reply",
        look="docker exec ann ping -c 1 10.9.0.14",
    )
    # Two different pairs, so that the first ping fills no ARP cache for the second.
    outward = reaches(world, "10.9.0.14", "north", "bob")
    back = outward and reaches(world, "10.9.0.13", "south", "dan")
    yield expect(
        back,
        expected="bob reaches dan, and dan reaches cho",
        found="replies" if back else f"no reply from {'cho' if outward else 'dan'}",
        look='IPRoute("north").fdb("dump")',
    )
