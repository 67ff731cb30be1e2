"""The checks of exercise 12."""

import re
from collections.abc import Iterator, Sequence
from functools import partial

from labkit.checks import (
    ExecResult,
    Missing,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_available,
    expect_output,
    expect_tasks,
)
from labkit import incidents as incident

MANAGER = "manager-1"
FAST_NODES = ["worker-2", "worker-3"]
TOWNS = ["Bergen", "Ghent", "Lyon", "Porto", "Turin"]
START_S = 30


def run_in_task(swarm: World, service: str, argv: Sequence[str]) -> ExecResult:
    for task in swarm.tasks(service):
        if task.running:
            container = task.details["Status"]["ContainerStatus"]["ContainerID"]
            return swarm.on(task.node).exec(container, argv)
    look = f"docker service ps --no-trunc {service}"
    raise Missing(f"a running task of {service}", found="none", look=look)


@check(
    title="Level 1: the swarm works after losing a manager",
    level=1,
    points=4,
    out_of=5,
    stop=True,
    cell="level-1-outage",
    hint=[
        "What is the quorum of two managers? A new manager counts once it is Reachable.",
        "If you cut the power too early, `%lab chaos restart worker-1` restores the quorum.",
        "The shop answers with its variable MESSAGE. `service create` takes -e and -p, like `run`.",
    ],
)
def survives(world: World) -> Iterator[Verdict]:
    members = [member for member in world.raft() if "role" in member or not member["up"]]
    names = sorted(member["name"] for member in members)
    yield expect(
        len(names) >= 3 and "worker-1" in names,
        expected="enough managers to lose any one of them, including worker-1",
        found=", ".join(names),
        look="docker node ls",
        weight=2,
    )
    down = [member["name"] for member in members if not member["up"]]
    yield expect(
        down == ["worker-1"],
        expected="worker-1 is the only manager that is down",
        found=f"down: {', '.join(down) or 'none'}",
        look="docker node ls",
    )
    swarm = world.on(MANAGER)
    port = dig(swarm.service("web").details, "Endpoint", "Ports", 0, "PublishedPort")
    yield eventually(partial(expect_tasks, swarm, "web", 2), START_S)
    if not port:
        raise Missing("a published port of web", found="none", look="docker service ls")
    address = next(node["address"] for node in world.machines() if node["name"] == MANAGER)
    shell = partial(run_in_task, swarm, "web")
    town = TOWNS[world.seed % len(TOWNS)]
    yield eventually(partial(expect_available, shell, f"{address}:{port}", town), START_S)


def admitted_nodes(swarm: World, constraints: Sequence[str]) -> list[str]:
    """Return the nodes that a rule on labels admits, also if they are down, or [] for another rule.

    A new node without any label counts too.
    """
    nodes = {node.name: node.details["Spec"].get("Labels") or {} for node in swarm.nodes()}
    nodes["a new node"] = {}
    for constraint in constraints:
        key, operator, value = (
            part.strip() for part in re.split("(==|!=)", constraint.lower(), maxsplit=1)
        )
        if key.startswith("node.platform."):
            continue  # all machines are alike in that
        if not key.startswith("node.labels."):
            return []
        for name, labels in nodes.copy().items():
            own = {f"node.labels.{label}".lower(): text.lower() for label, text in labels.items()}
            if (own.get(key) == value) != (operator == "=="):
                del nodes[name]
    return sorted(nodes)


def expect_search_on_fast_nodes(swarm: World) -> Verdict:
    nodes = sorted(task.node for task in swarm.tasks("search") if task.running)
    is_placed = expect(
        nodes == FAST_NODES,
        expected="one task on worker-2, and one on worker-3",
        found=f"tasks on: {', '.join(nodes) or 'no node'}",
        look="docker service ps --no-trunc search",
    )
    request = ["sh", "-c", "wget -qO- 127.0.0.1:${PORT:-8080}"]
    return is_placed and expect_output(run_in_task(swarm, "search", request))


@check(
    title="Level 2: each node with a fast disk runs one task of search",
    level=2,
    points=4,
    out_of=3,
    stop=True,
    cell="level-2-search",
    hint=[
        "The scheduler knows nothing about disks until you describe the nodes.",
        "A number of replicas does not grow with the swarm. Constraints apply in either mode.",
    ],
)
def placed(world: World) -> Iterator[Verdict]:
    swarm = world.on(MANAGER)
    service = swarm.service("search")
    constraints = ", ".join(service.constraints)
    look = "docker service inspect --pretty search"
    yield expect(
        admitted_nodes(swarm, service.constraints) == FAST_NODES,
        expected="a rule that admits exactly the nodes with a fast disk, and names no node",
        found=constraints or "no constraint",
        look=look,
    )
    yield expect(
        "Global" in service.details["Spec"]["Mode"],
        expected="as many tasks as there are such nodes, also next month",
        found=f"a fixed number: {service.replicas}",
        look=look,
    )
    yield eventually(partial(expect_search_on_fast_nodes, swarm), START_S)


@check(
    title="Level 3: the service is repaired",
    level=3,
    points=4,
    cell="incident-repair",
    hint=incident.hints("placement"),
    wait_s=10,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "placement")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=2,
    cell="incident-evidence",
    hint=incident.hints("placement", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "placement")
