"""The checks of exercise 08."""

from collections.abc import Iterator

from labkit.checks import Verdict, World, check, eventually, expect, expect_output
from labkit import incidents as incident


def networks(world: World, name: str) -> set[str]:
    details = world.inspect(name)
    kind, _, owner = details["HostConfig"]["NetworkMode"].partition(":")
    if kind == "container" and world.find(owner):
        return networks(world, owner)
    return set(details["NetworkSettings"]["Networks"])


def reaches(world: World, client: str, host: str, text: str) -> Verdict:
    request = ["wget", "-T", "3", "-qO-", f"http://{host}:8080"]
    return eventually(lambda: expect_output(world.exec(client, request), text), 5)


@check(
    title="Level 1: only the counter reaches the till",
    level=1,
    points=4,
    out_of=3,
    cell="level-1-till",
    hint=[
        "Containers reach each other on any network that they share, so the till must leave one.",
        "Which kind of network has no route to the outside? See `docker network create --help`.",
    ],
)
def isolated(world: World) -> Iterator[Verdict]:
    own_networks = networks(world, "till")
    others = {container.name for container in world.containers(all=False)} - {"till", "counter"}
    neighbors = sorted(name for name in others if networks(world, name) & own_networks)
    is_private = expect(
        not neighbors,
        expected="only the counter can reach the till",
        found=f"so can {', '.join(neighbors)}",
    ) and reaches(world, "counter", "till", "sales")
    yield is_private
    if is_private:
        routes = world.exec("till", ["busybox", "ip", "route"])
        yield expect_output(routes) and expect(
            "default" not in routes.stdout, expected="no default route", found=routes.stdout
        )
        yield reaches(world, "counter", "window", "open")


@check(
    title="Level 2: the courier reaches the depot",
    level=2,
    points=2,
    cell="incident-a-repair",
    hint=incident.hints("delivery"),
    wait_s=3,
)
def delivery_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "delivery")


@check(
    title="Level 2: you found the evidence",
    level=2,
    points=1,
    cell="incident-a-evidence",
    hint=incident.hints("delivery", for_evidence=True),
)
def delivery_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "delivery")


@check(
    title="Level 3: the page is public, and the accounts are private",
    level=3,
    points=2,
    cell="incident-b-repair",
    hint=incident.hints("window"),
    wait_s=3,
)
def window_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "window")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-b-evidence",
    hint=incident.hints("window", for_evidence=True),
)
def window_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "window")
