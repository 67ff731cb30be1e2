"""The checks of exercise 14."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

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
    expect_no_failures,
    expect_output,
    expect_tasks,
    leaks_in_swarm,
)

Load = dict[str, Any]

MANAGER = "manager-1"
SERVICE = "ferry_tickets"
KEY_FILE = "/run/secrets/payment-key"
NEW_KEY = "summer-island"
TASKS = f"docker service ps --no-trunc {SERVICE}"
TIMELINE = f"%lab view rollout {SERVICE}"


def container_spec(swarm: World) -> Any:
    return swarm.service(SERVICE).details["Spec"]["TaskTemplate"]["ContainerSpec"]


def run_in_task(swarm: World, argv: Sequence[str]) -> ExecResult:
    for task in swarm.tasks(SERVICE):
        if task.running:
            container = task.details["Status"]["ContainerStatus"]["ContainerID"]
            return swarm.on(task.node).exec(container, argv)
    raise Missing(f"a running task of {SERVICE}", found="none", look=TASKS)


def expect_delays(swarm: World) -> Verdict:
    variables = container_spec(swarm).get("Env") or []
    return expect(
        {"START_DELAY=1", "DELAY=1"} <= {variable.removesuffix(".0") for variable in variables},
        expected="START_DELAY=1 and DELAY=1",
        found=", ".join(variables) or "no variables",
    )


def last_load(world: World, predicate: Callable[[Load], bool], event: str) -> Load:
    """Return the last load test that includes an event. It must have had many slow requests."""
    loads = [load for load in world.loads(SERVICE) if predicate(load)]
    if not loads:
        raise Missing(f"a run of %lab load that includes {event}", found="none", look=TIMELINE)
    load = max(loads, key=lambda load: load["started_at"])
    if load["rate"] < 20 or (load["answered"] and load["p50_ms"] < 1000):
        raise Missing(
            "at least 20 requests per second, for a page that takes a second",
            found=f"{load['rate']:g} per second, which took {load['p50_ms']:.0f} ms",
        )
    return load


def has_rollout(load: Load) -> bool:
    # A version is an image, followed by a number if only other settings have changed.
    images = [{name.split()[0] for name in sample["versions"]} for sample in load["replicas"]]
    return bool(images) and "shop:1" in images[0] and images[-1] == {"shop:2"}


def has_automatic_rollback(load: Load) -> bool:
    phases = [sample["phase"] for sample in load["phases"]]
    if "updating" not in phases:
        return False
    outcome = phases[phases.index("updating") + 1 :]
    return bool(outcome) and outcome[0] in ("rollback_started", "rollback_completed")


@check(
    title="Level 1: the stack serves customers",
    points=5,
    out_of=5,
    cell="level-1-stack",
    hint=[
        "`environment` and `healthcheck` are as in chapter 09. The image has wget.",
        "If tasks keep failing, does the health check allow enough retries for the start?",
    ],
)
def stack(world: World) -> Iterator[Verdict]:
    swarm = world.on(MANAGER)
    service = swarm.service(SERVICE).details
    if dig(service, "Spec", "Labels", "com.docker.stack.namespace") != "ferry":
        raise Missing("a service of the stack ferry", found="a service of no stack")
    yield eventually(partial(expect_tasks, swarm, SERVICE, 2), 30) and expect_delays(swarm)
    test = dig(container_spec(swarm), "Healthcheck", "Test", default=[])
    yield expect(
        "8080" in " ".join(test) or "PORT" in " ".join(test),
        expected="Swarm sends a task a request of its own before those of customers",
        found=" ".join(test) or "a task gets requests as soon as its process starts",
        weight=2,
    )
    shell = partial(run_in_task, swarm)
    yield eventually(lambda: expect_output(shell(["wc", "-c", KEY_FILE])), 10)
    port = dig(service, "Endpoint", "Ports", 0, "PublishedPort")
    if not port:
        raise Missing("a published port", found="none", look="docker service ls")
    address = next(node["address"] for node in world.machines() if node["name"] == MANAGER)
    yield eventually(partial(expect_available, shell, f"{address}:{port}/health"), 20)


@check(
    title="Level 2: version 2 and its key were released without a failed request",
    points=5,
    out_of=5,
    cell="level-2-release",
    hint=[
        f"`{TIMELINE}` shows when requests failed, and how many tasks served.",
        "Which comes first by default: the end of an old task, or the start of its replacement?",
        "One `service update` can change the image and the secrets. With -d, the load ends early.",
    ],
)
def good_release(world: World) -> Iterator[Verdict]:
    swarm = world.on(MANAGER)
    problems = leaks_in_swarm(swarm, NEW_KEY)
    for secret in container_spec(swarm).get("Secrets") or ():
        if secret["SecretName"] == "payment-key":
            problems.append("the service still has the old secret")
    if run_in_task(swarm, ["cat", KEY_FILE]).stdout.strip() != NEW_KEY:
        problems.append("the file does not have the new key")
    yield expect(
        not problems,
        expected=f"only the new key, and only in {KEY_FILE}",
        found="; ".join(problems),
        look=f"docker service inspect --pretty {SERVICE}",
    )
    load = last_load(world, has_rollout, "the whole rollout from shop:1 to shop:2")
    yield expect_no_failures(load["answered"], load["failed"], weight=3)
    fewest = min(sum(sample["versions"].values()) for sample in load["replicas"])
    yield expect(
        fewest >= 2,
        expected="at least two tasks at every moment",
        found=f"{fewest} at one moment",
        look=TIMELINE,
    )


@check(
    title="Level 3: Swarm rolled the bad release back without a failed request",
    points=5,
    cell="level-3-release",
    hint=[
        "Swarm rolls back only if a new task fails, and only if you have asked for that.",
        "Does your health check fail for shop:3? Compare the pages in shop/README.md.",
    ],
)
def bad_release(world: World) -> Verdict:
    tasks = [task for task in world.on(MANAGER).tasks(SERVICE) if task.image.startswith("shop:3")]
    is_running = any(task.running for task in tasks)
    if is_running or not tasks:
        state = "it runs" if is_running else "it was not released"
        raise Missing("shop:3 was released, and no longer runs", found=state, look=TASKS)
    load = last_load(world, has_automatic_rollback, "an update and its automatic rollback")
    return expect_no_failures(load["answered"], load["failed"])
