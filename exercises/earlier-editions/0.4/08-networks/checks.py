"""The checks of exercise 08."""

from labkit.checks import check, expect

HOST_NETWORKS = ("till", "counter")


def takings(world):
    """What the till says for this seed."""
    return str((world.seed * 7919 + 104729) % 900000 + 100000)


def fetch(world, container, url):
    """What a container gets there within two seconds; empty when nothing."""
    return world.exec(container, ["timeout", "2", "wget", "-qO-", url]).stdout.strip()


def addresses(world, name):
    """Every address of a running container, by network."""
    networks = world.container(name).details["NetworkSettings"]["Networks"]
    return {network: members["IPAddress"] for network, members in networks.items()}


@check(
    title="Level 1: only the counter reaches the till",
    points=4,
    cell="level-1",
    hint=[
        (
            "Containers on different networks are isolated from each other. An internal network "
            "has no route to the outside."
        ),
        (
            "Example: %docker network create --internal back, %docker network connect back db, "
            "%docker network disconnect front db"
        ),
    ],
)
def isolated(world):
    observed = fetch(world, "counter", "http://till")
    if observed != takings(world):
        return expect(
            False,
            expected="the counter reads the till by its name",
            found=observed or "no answer",
            look="docker exec counter wget -qO- http://till",
        )
    others = [
        container.name
        for container in world.containers(all=False)
        if container.name not in HOST_NETWORKS
    ]
    for other in others:
        for network, address in addresses(world, "till").items():
            if address and fetch(world, other, f"http://{address}"):
                return expect(
                    False,
                    expected="only the counter reaches the till",
                    found=f"{other} reads it at {address}, on the network {network}",
                    look=f"docker exec {other} wget -qO- http://{address}",
                )
    # A neighbor without wget reaches the till too.
    for other in others:
        if shared := addresses(world, other).keys() & addresses(world, "till").keys():
            return expect(
                False,
                expected="only the counter reaches the till",
                found=f"{other} is on its network {min(shared)}",
                look=f"docker network inspect {min(shared)}",
            )
    routes = world.exec("till", ["ip", "route"]).stdout.splitlines()
    has_default_route = next((line for line in routes if line.startswith("default")), "")
    if has_default_route:
        return expect(
            False,
            expected="the till has no default route",
            found=has_default_route,
            look="docker exec till ip route",
        )
    return expect(
        fetch(world, "counter", "http://window") == "open",
        expected="the counter still reaches the window",
        found="the counter does not reach the window",
        look="docker exec counter wget -qO- http://window",
    )


@check(
    title="Level 2: you found where the packets are lost",
    points=3,
    cell="level-2",
    hint=[
        (
            "Capture while the ping runs. Then %lab view packets shows where each packet "
            "stopped, and why."
        ),
        "Example: %lab capture counter -- docker exec counter ping -c 1 window",
    ],
)
def cause(world):
    answer = str(world.answer("lost")).lower().strip(" .!")
    answer = {"a rule": "firewall", "nobody there": "no such host"}.get(
        answer, answer
    )  # earlier wording
    if answer not in ("firewall", "no such host", "refused"):
        return expect(
            False,
            expected="one of the three answers: firewall, no such host, refused",
            found=repr(answer),
            look='answer("lost", "refused")',
        )
    right = "no such host" if world.seed % 2 else "firewall"
    return expect(
        answer == right,
        expected="what happens to the courier's packets",
        found=repr(answer),
        look="%lab capture courier -- docker exec courier ping -c 1 -W 1 depot",
    )


@check(
    title="Level 3: the courier reaches the depot",
    points=3,
    cell="level-3",
    hint=[
        (
            "Compare docker exec courier cat /etc/hosts with the depot's network and address in "
            "docker inspect."
        ),
        (
            "A container can join several networks. Example: %docker network connect --ip "
            "10.1.0.5 back web"
        ),
    ],
)
def arrives(world):
    observed = fetch(world, "courier", "http://depot")
    return expect(
        observed == f"parcel {takings(world)}",
        expected="the courier gets the parcel from http://depot",
        found=observed or "no answer",
        look="docker exec courier wget -qO- http://depot",
    )
