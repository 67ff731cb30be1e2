"""The checks of exercise 08."""

from collections.abc import Iterator

from labkit.checks import Verdict, World, check, eventually, expect, expect_in, expect_output


def number(world: World) -> int:
    return (world.seed * 7919 + 104729) % 900000 + 100000


def networks(world: World, name: str) -> set[str]:
    return set(world.inspect(name)["NetworkSettings"]["Networks"])


def reaches(world: World, client: str, host: str, text: str) -> Verdict:
    request = ["wget", "-T", "3", "-qO-", f"http://{host}:8080"]
    return eventually(lambda: expect_output(world.exec(client, request), text), 5)


@check(
    title="Level 1: only the counter reaches the till",
    points=4,
    out_of=4,
    cell="level-1-isolate",
    hint=[
        "Containers reach each other on any network that they share, so the till must leave one.",
        "An alias belongs to one network. Which kind of network has no route to the outside?",
    ],
)
def isolated(world: World) -> Iterator[Verdict]:
    sales, own_networks = f"sales {number(world)}", networks(world, "till")
    others = {container.name for container in world.containers(all=False)} - {"till", "counter"}
    neighbors = sorted(name for name in others if networks(world, name) & own_networks)
    is_private = expect(
        not neighbors,
        expected="only the counter can reach the till",
        found=f"so can {', '.join(neighbors)}",
    ) and reaches(world, "counter", "till", sales)
    yield is_private
    if is_private:
        yield reaches(world, "counter", "sales", sales)
        routes = world.exec("till", ["busybox", "ip", "route"])
        yield expect_output(routes) and expect(
            "default" not in routes.stdout, expected="no default route", found=routes.stdout
        )
        yield reaches(world, "counter", "window", "open")


@check(
    title="Level 2: you found where the packets are lost",
    points=3,
    cell="level-2-capture",
    hint=[
        "After a capture, `%lab view packets` shows where each packet stopped, and why.",
        "Name no protocol, so that you see all packets: `%lab capture CONTAINER -- COMMAND`",
    ],
)
def cause(world: World) -> Verdict:
    answer = str(world.answer("lost")).lower().strip(" .")
    return expect(
        answer == ("no such host" if world.seed % 2 else "firewall"),
        expected="what happens to the courier's packets",
        found=answer,
    )


@check(
    title="Level 3: the courier reaches the depot by name",
    points=3,
    cell="level-3-repair",
    hint=[
        "Compare the destination of the packets with the depot's address and network.",
        "A program reads /etc/hosts before it asks DNS. Docker writes that file at each start.",
    ],
)
def arrives(world: World) -> Verdict:
    courier, depot = networks(world, "courier"), networks(world, "depot")
    fixed_hosts = world.inspect("courier")["HostConfig"].get("ExtraHosts") or ()
    return (
        expect_in("road", courier, look="docker inspect courier")
        and expect("road" not in depot, expected="the depot is not on road", found="it is")
        and expect(courier & depot, expected="a path to the depot", found="none")
        and expect(
            not any(entry.startswith("depot") for entry in fixed_hosts),
            expected="a name that follows the depot",
            found="the courier has a fixed address for it",
        )
        and reaches(world, "courier", "depot", f"parcel {number(world)}")
    )
