"""The checks of exercise 14."""

import posixpath
import re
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
    expect_failing_health_check,
    expect_no_failures,
    expect_output,
    expect_tasks,
    leaks_in_swarm,
)
from labkit import incidents as incident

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
    values = dict(variable.partition("=")[::2] for variable in variables)
    return expect(
        all(re.fullmatch(r"1(\.0*)?", values.get(name, "")) for name in ("START_DELAY", "DELAY")),
        expected="START_DELAY=1 and DELAY=1",
        found=", ".join(variables) or "no variables",
    )


def expect_secret(swarm: World) -> Verdict:
    """Test that the key's file is a secret. Which one is left to level 2, which replaces it."""
    secrets = container_spec(swarm).get("Secrets") or ()
    paths = [posixpath.join("/run/secrets", secret["File"]["Name"]) for secret in secrets]
    return expect(
        KEY_FILE in paths,
        expected=f"a secret in {KEY_FILE}",
        found=", ".join(paths) or "the service has no secret",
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


@check(
    title="Level 1: the stack serves customers",
    level=1,
    points=4,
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
    spec = container_spec(swarm)
    test = dig(spec, "Healthcheck", "Test", default=[])
    faults = {"unready": ["FAULT=unready", "START_DELAY=0"]}
    yield expect_failing_health_check(
        swarm, "shop:1", test, faults, env=spec.get("Env") or (), weight=2
    )
    shell = partial(run_in_task, swarm)
    yield expect_secret(swarm) and eventually(
        lambda: expect_output(shell(["wc", "-c", KEY_FILE])), 10
    )
    port = dig(service, "Endpoint", "Ports", 0, "PublishedPort")
    if not port:
        raise Missing("a published port", found="none", look="docker service ls")
    address = next(node["address"] for node in world.machines() if node["name"] == MANAGER)
    yield eventually(partial(expect_available, shell, f"{address}:{port}/health"), 20)


@check(
    title="Level 2: version 2 and its key were released without a failed request",
    level=2,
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
    title="Level 3: version 2 is released",
    level=3,
    points=4,
    cell="incident-repair",
    hint=incident.hints("rollouts"),
    wait_s=10,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "rollouts")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=2,
    cell="incident-evidence",
    hint=incident.hints("rollouts", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "rollouts")
