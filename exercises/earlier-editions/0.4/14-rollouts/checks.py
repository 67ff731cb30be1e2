"""The checks of exercise 14."""

import re
from datetime import datetime

from labkit.checks import check, expect, leaks_in_swarm

KEY = "open-sesame"
MANAGER = "manager-1"


def missed(visit):
    """Return how many requests did not get the shop's page."""
    observed = sum(n for text, n in visit["answers"].items() if text.startswith("shop, version"))
    return visit["failed"] + visit["answered"] - observed


def visits(world, belongs):
    """Return the best of the load tests for which `belongs` is true."""
    service = world.on(MANAGER).service("shop")
    created_at = datetime.fromisoformat(service.details["CreatedAt"]).timestamp()
    fitting = [
        load
        for load in world.loads("shop")
        if load["started_at"] > created_at and load["answered"] and belongs(load)
    ]
    return min(fitting, key=missed, default=None)


def succeeded(visit):
    """Return whether the requests succeeded. One in fifty may fail, because a grading host can be
    overloaded. Without a health check, one in four fails."""
    return visit is not None and missed(visit) * 50 <= visit["answered"]


def describe_load(visit):
    """Describe the result of a load test."""
    if visit is None:
        return "no such load test"
    reasons = ", ".join(f"{n} × {reason}" for reason, n in visit["failures"].items())
    return f"{missed(visit)} requests failed" + (f" ({reasons})" if reasons else "")


def secrets_of(service):
    spec = service.details["Spec"]["TaskTemplate"]["ContainerSpec"]
    return {secret["SecretID"] for secret in spec.get("Secrets") or ()}


def other_holders(manager):
    """Describe where the key is, apart from the vault's secret."""
    vault = manager.service("vault")
    leaks = leaks_in_swarm(manager, KEY)
    if KEY in str(vault.details.get("PreviousSpec")):
        leaks.append("the vault's previous specification has it")
    others = [service for service in manager.services() if service.id != vault.id]
    sharing = [service.name for service in others if secrets_of(service) & secrets_of(vault)]
    return leaks + [f"the service {name} has the secret too" for name in sharing]


def was_rolled_out(visit):
    """Return whether all tasks changed to version 2 during this load test."""
    versions = [moment["versions"] for moment in visit["replicas"]]
    return any(version.get("shop:1") for version in versions) and versions[-1] == {"shop:2": 3}


def was_rolled_back(visit):
    """Return whether an update was rolled back during this load test."""
    phases = [moment["phase"] for moment in visit["phases"]]
    return "rollback_started" in phases or phases[-1:] == ["rollback_completed"]


@check(
    title="Level 1: version 2 was rolled out without failed requests",
    points=5,
    out_of=5,
    cell="level-1",
    hint=[
        (
            "Without a health check, a task receives traffic as soon as its container starts. "
            "Add one before you change the image."
        ),
        (
            "The shop needs a second to start, so --health-interval and --health-retries must "
            "allow for that."
        ),
        (
            'Example: %docker service update --health-cmd "wget -qO /dev/null '
            'http://127.0.0.1:8000" --health-interval 500ms --health-retries 10 web, then %lab '
            "load web -- docker service update --image web:2 web"
        ),
    ],
)
def good_release(world):
    images = {task.image for task in world.on(MANAGER).tasks("shop") if task.running}
    yield expect(
        images == {"shop:2"},
        expected="all tasks of shop run shop:2",
        found=", ".join(sorted(images)) or "no task runs",
        look="docker service ps shop",
        weight=2,
    )
    visit = visits(world, was_rolled_out)
    yield expect(
        succeeded(visit),
        expected="a load test during the update from shop:1 to shop:2, without failed requests",
        found=describe_load(visit),
        look="%lab view rollout shop",
        weight=3,
    )


@check(
    title="Level 2: the bad release was rolled back automatically",
    points=5,
    out_of=5,
    cell="level-2",
    hint=[
        (
            "The service keeps its health check when the image changes. docker service update "
            "--help lists the actions after a failed update."
        ),
        (
            "Example: %lab load web -- docker service update --update-failure-action pause "
            "--image web:3 web"
        ),
    ],
)
def bad_release(world):
    tried = any(task.image == "shop:3" for task in world.on(MANAGER).tasks("shop"))
    images = {task.image for task in world.on(MANAGER).tasks("shop") if task.running}
    yield expect(
        tried and images and "shop:3" not in images,
        expected="shop:3 was released, and no longer runs",
        found=f"running: {', '.join(sorted(images)) or 'nothing'}; {'' if tried else 'not '}tried",
        look="docker service ps shop",
        weight=2,
    )
    visit = visits(world, was_rolled_back)
    yield expect(
        succeeded(visit),
        expected="a load test during the rollback, without failed requests",
        found=describe_load(visit),
        look="%lab view rollout shop",
        weight=3,
    )


@check(
    title="Level 3: only the vault has the secret",
    points=5,
    out_of=5,
    cell="level-3",
    hint=[
        (
            "With %%docker secret create NAME -, the rest of the cell is the secret. --secret "
            "source=NAME,target=FILE mounts it."
        ),
        (
            "Example: %docker service create -d --secret source=db-password,target=password "
            "--constraint node.hostname==worker-2 busybox sleep 1d"
        ),
        (
            "Example of a search on one node: %docker run --rm -v /var/lib/docker/swarm:/swarm "
            "busybox grep -rls WORD /swarm"
        ),
    ],
)
def one_key(world):
    constraints = world.on(MANAGER).service("vault").constraints
    nodes = {task.node for task in world.on(MANAGER).tasks("vault") if task.running}
    yield expect(
        nodes == {"worker-1"} and constraints,
        expected="vault runs on worker-1, because of a constraint",
        found=f"nodes: {', '.join(sorted(nodes)) or 'none'}; constraints: {len(constraints)}",
        look="docker service ps vault",
    )
    inside = world.on("worker-1").containers(all=False, label="com.docker.swarm.service.name=vault")
    read = [
        world.on("worker-1").exec(entry.id, ["cat", "/run/secrets/key"]).stdout for entry in inside
    ]
    leaks = other_holders(world.on(MANAGER))
    yield expect(
        not leaks and [text.strip() for text in read] == [KEY],
        expected="the key in the vault's /run/secrets/key, and nowhere else",
        found="; ".join(leaks) or f"in the file: {read or 'nothing'}",
        look="docker service inspect vault",
        weight=2,
    )
    given = world.answer("found on", None)
    yield expect(
        re.findall(r"[\w-]+", str(given).lower()) == ["worker-1"],
        expected="the nodes that have the key in plain text",
        found="no answer" if given is None else given,
        look='answer("found on", […])',
        weight=2,
    )
