"""The checks of exercise 12."""

import re

from labkit.checks import check, expect

FAST = {"east", "south"}


def parse(constraint):
    """Return the key, the operator and the value of a constraint."""
    key, operator, value = [*re.split("(==|!=)", constraint.lower(), maxsplit=1), "", ""][:3]
    return key.strip(), operator, value.strip()


def is_eligible(node, constraints):
    """Return whether a node meets the constraints on its labels, role, name and ID."""
    facts = {f"node.labels.{key}".lower(): value for key, value in node.labels.items()}
    facts |= {"node.hostname": node.name, "node.id": node.id, "node.role": node.role}
    return all(
        (facts.get(key, "").lower() == value) == (operator == "==")
        for key, operator, value in map(parse, constraints)
        if key in facts or key.startswith("node.labels.")
    )


def nodes_of(tasks):
    """Return the nodes of these tasks as text."""
    return ", ".join(sorted(task.node for task in tasks)) or "none"


@check(
    title="Level 1: the swarm works after losing a manager",
    points=5,
    out_of=3,
    cell="level-1",
    hint=[
        (
            "The quorum of two managers is two, so two tolerate no failure. Promote workers, and "
            "wait until docker node ls shows them as Reachable."
        ),
        "If you killed north too early, %lab chaos restart north starts it again.",
        (
            "Example: %docker node promote NODE, then %docker service create -d --name demo "
            "--replicas 2 busybox sleep 1d"
        ),
    ],
)
def survives(world):
    managers = [node for node in world.nodes() if node.role == "manager"]
    names = sorted(node.name for node in managers)
    yield expect(
        len(managers) >= 3 and "north" in names,
        expected="enough managers to lose any one of them, including north",
        found=", ".join(names),
        look="docker node ls",
    )
    lost = [node.name for node in managers if not node.ready]
    yield expect(
        lost == ["north"],
        expected="north is the only manager that is down",
        found=f"down: {', '.join(lost) or 'none'}",
        look="docker node ls",
    )
    running = [task for task in world.tasks("web") if task.running]
    yield expect(
        lost == ["north"] and len(running) == 4 and "north" not in {task.node for task in running},
        expected="four tasks of web on the remaining nodes",
        found=f"north is {'down' if lost else 'up'}; tasks run on: {nodes_of(running)}",
        look="docker service ps web",
    )


@check(
    title="Level 2: the database runs only on nodes with a fast disk",
    points=4,
    out_of=2,
    cell="level-2",
    hint=[
        (
            "Label the nodes, and let the constraint select that label. If a task is Pending, "
            "docker service ps --no-trunc db says why."
        ),
        (
            "Example: %docker node update --label-add zone=a NODE, then %docker service create "
            "-d --constraint node.labels.zone==a busybox sleep 1d"
        ),
    ],
)
def placed(world):
    service = world.service("db")
    keys = {parse(constraint)[0] for constraint in service.constraints}
    yield expect(
        any(key.startswith("node.labels.") for key in keys)
        and not keys & {"node.hostname", "node.id"},
        expected="a constraint that selects a label, and none that names a node",
        found=", ".join(service.constraints) or "no constraint",
        look="docker service inspect --pretty db",
    )
    running = [task for task in world.tasks("db") if task.running]
    eligible = {node.name for node in world.nodes() if is_eligible(node, service.constraints)}
    yield expect(
        len(running) == 4 and eligible == FAST,
        expected="four tasks, and a constraint that allows exactly east and south",
        found=f"tasks on: {nodes_of(running)}; allowed: {', '.join(sorted(eligible)) or 'none'}",
        look="docker service ps db",
    )


@check(
    title="Level 3: the shop replaces its tasks",
    points=5,
    out_of=2,
    cell="level-3",
    hint=[
        (
            "Read the restart policy in docker service inspect shop. Its condition is none, "
            "on-failure or any."
        ),
        (
            "Example: %docker service update --restart-condition on-failure web, then %docker ps "
            "--filter name=web and %docker kill ID"
        ),
    ],
)
def keeps(world):
    tasks = world.tasks("shop")
    running = [task for task in tasks if task.running and task.restart_condition == "any"]
    yield expect(
        len(running) == 6,
        expected="six running tasks that are replaced however they end",
        found=f"{len(running)} such tasks",
        look="docker service ps shop; docker service inspect --pretty shop",
    )
    ended = {
        task.slot
        for task in tasks
        if task.state in ("failed", "complete") and task.restart_condition != "none"
    }
    yield expect(
        ended & {task.slot for task in tasks if task.running},
        expected="a task that was killed after the update, and was replaced",
        found="no such task",
        look="docker service ps shop",
    )
