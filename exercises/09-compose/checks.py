"""The checks of exercise 09."""

import re
from collections.abc import Iterator
from pathlib import PurePosixPath
from typing import Any

from labkit.checks import (
    Missing,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_in,
)
from labkit import incidents as incident

COMPOSE = "com.docker.compose"


def replicas(world: World, project: str, service: str) -> list[str]:
    labels = [
        f"{COMPOSE}.project={project}",
        f"{COMPOSE}.service={service}",
        f"{COMPOSE}.oneoff=False",
    ]
    names = [container.name for container in world.containers(label=labels)]
    if not names:
        raise Missing(f"the service {service} of the project {project}", look="%docker ps -a")
    return names


def port_of(world: World, name: str) -> str:
    return world.container(name).env.get("PORT", "8080")


def home_page(world: World, name: str) -> str:
    """Return a shop's answer to `/`, once it listens."""
    request = ["wget", "-T", "5", "-qO-", f"127.0.0.1:{port_of(world, name)}"]
    eventually(lambda: expect_in("listens", world.logs(name)), 15)
    return world.exec(name, request).output


def published(world: World, name: str) -> list[str]:
    ports = dig(world.inspect(name), "NetworkSettings", "Ports", default={})
    return [port.partition("/")[0] for port, bindings in ports.items() if bindings]


def expect_published(world: World, name: str) -> Verdict:
    ports = published(world, name)
    return expect(
        port_of(world, name) in ports,
        expected=f"{name} publishes the port on which it listens",
        found=", ".join(ports) or "no published port",
    )


def orders_volume(world: World, name: str) -> dict[str, Any]:
    container = world.container(name)
    directory = PurePosixPath(container.env.get("DATA_DIR", "/data"))
    for mount in container.details["Mounts"]:
        is_named = not re.fullmatch(r"([0-9a-f]{64})?", mount.get("Name", ""))
        if is_named and directory.is_relative_to(mount["Destination"]):
            return dict(mount)
    raise Missing(f"a named volume for the orders of {name}", look=f"%lab view mounts {name}")


def host_paths(container: Any, path: PurePosixPath) -> list[tuple[PurePosixPath, bool]]:
    """Return the host's file behind a container's path, and whether it is mounted writable."""
    return [
        (PurePosixPath(mount["Source"], path.relative_to(mount["Destination"])), mount["RW"])
        for mount in container.details["Mounts"]
        if path.is_relative_to(mount["Destination"])
    ]


def expect_private_recipe(world: World, counter: str, kitchen: str) -> Verdict:
    container = world.container(kitchen)
    path = PurePosixPath("/app", container.env.get("MESSAGE_FILE", ""))
    files = [file for file, is_writable in host_paths(container, path) if not is_writable]
    recipes = [file for file in files if file.name == "recipe.txt"]
    if not recipes:
        expected = "the kitchen's answer is read from a read-only mount of recipe.txt"
        return expect(False, expected=expected, found="it is not")
    sources = [mount["Source"] for mount in world.inspect(counter)["Mounts"]]
    return expect(
        not any(recipes[0].is_relative_to(source) for source in sources),
        expected="only the kitchen has the recipe",
        found="the counter mounts it too",
    )


def ways_between(world: World, client: str, server: str) -> Iterator[str]:
    """Yield each address of a server that answers a client."""
    details = world.inspect(server)
    if details["HostConfig"]["NetworkMode"] == "host":
        yield "the host's network"
    addresses = [entry["IPAddress"] for entry in details["NetworkSettings"]["Networks"].values()]
    own_networks = world.inspect(client)["NetworkSettings"]["Networks"]
    if not own_networks or details["HostConfig"]["NetworkMode"].startswith("container:"):
        addresses.append("127.0.0.1")  # they may share one network namespace
    for address in filter(None, addresses):
        url = f"http://{address}:{port_of(world, server)}/hostname"
        if world.exec(client, ["wget", "-T", "1", "-qO-", url]).exit_code == 0:
            yield url


@check(
    title="Level 1: the counter takes orders, and the kitchen can only read them",
    level=1,
    points=3,
    out_of=3,
    cell="level-1-bakery",
    hint=[
        "The README names the shop's port, and the directory of its orders.",
        "Two services can mount one volume, each with the options of `docker run -v`.",
    ],
)
def orders(world: World) -> Iterator[Verdict]:
    counter = replicas(world, "bakery", "counter")[0]
    yield expect_published(world, counter)
    writer = orders_volume(world, counter)
    reader = orders_volume(world, replicas(world, "bakery", "kitchen")[0])
    yield expect(writer["Name"] == reader["Name"], expected="one volume for both", found="two")
    yield expect(
        writer["RW"] and not reader["RW"],
        expected="only the counter can write",
        found="the kitchen can" if reader["RW"] else "neither can",
    )


@check(
    title="Level 1: the recipe stays in the kitchen",
    level=1,
    points=2,
    out_of=2,
    cell="level-1-bakery",
    hint=[
        "A secret is a file in the container. Which setting makes the shop answer with a file?",
        "All services without the key `networks` share one network.",
    ],
)
def recipe(world: World) -> Iterator[Verdict]:
    counter, kitchen = (replicas(world, "bakery", name)[0] for name in ("counter", "kitchen"))
    is_served = expect_in(f"{400 + world.seed % 200} g of flour", home_page(world, kitchen))
    yield is_served and expect_private_recipe(world, counter, kitchen)
    paths = list(ways_between(world, counter, kitchen))
    paths += [f"the published port {port}" for port in published(world, kitchen)]
    yield expect(not paths, expected="no way to the kitchen", found=", ".join(paths))


@check(
    title="Level 2: the page shows the price",
    level=2,
    points=2.5,
    cell="incident-a-repair",
    hint=incident.hints("settings"),
    wait_s=5,
)
def settings_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "settings")


@check(
    title="Level 2: you found the evidence",
    level=2,
    points=1,
    cell="incident-a-evidence",
    hint=incident.hints("settings", for_evidence=True),
)
def settings_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "settings")


@check(
    title="Level 3: the routine works at the first attempt",
    level=3,
    points=2.5,
    cell="incident-b-repair",
    hint=incident.hints("routine"),
    wait_s=5,
)
def routine_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "routine")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-b-evidence",
    hint=incident.hints("routine", for_evidence=True),
)
def routine_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "routine")
