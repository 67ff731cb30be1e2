"""The checks of exercise 16."""

import json
import re
from collections.abc import Iterator
from functools import partial
from typing import Any

from labkit.checks import (
    Missing,
    Verdict,
    World,
    check,
    dig,
    eventually,
    expect,
    expect_available,
    expect_equal,
    expect_no_failures,
    recording,
    trial_server,
)
from labkit import incidents as incident

REPLICAS = 3
LATE_REQUESTS_S = 3
LOOK = "%kubectl describe deployment checkout"
ENVIRONMENT = "import json, os; print(json.dumps(dict(os.environ)))"
STOPWATCH = f"""
import contextlib, subprocess, sys, time
start = time.monotonic()
with contextlib.suppress(OSError, subprocess.TimeoutExpired):
    subprocess.run(sys.argv[1:], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                   timeout={LATE_REQUESTS_S})
print(time.monotonic() - start)
"""


def slow_checkout(world: World) -> Any:
    """Return the spec of the Deployment, if it has the replicas and delays of the task."""
    spec = world.object("deployments.apps", "checkout")["spec"]
    pods = world.ready_pods("checkout")
    if spec["replicas"] != REPLICAS or len(pods) < REPLICAS:
        raise Missing("three ready Pods for the Service", found=str(len(pods)), look=LOOK)
    result = world.pod_exec(pods[0]["metadata"]["name"], ["printenv", "DELAY", "START_DELAY"])
    delays = [re.sub(r"\.0*$", "", value) for value in result.stdout.split()]
    if delays != ["1", "1"]:
        raise Missing("DELAY=1 and START_DELAY=1", found=" and ".join(delays) or "neither")
    return spec


def in_pods(limit: int | str) -> float:
    """Return a limit of a rolling update, which may be a percentage, before it is rounded."""
    return REPLICAS * int(limit.rstrip("%")) / 100 if isinstance(limit, str) else limit


def hook_seconds(world: World, container: Any) -> float:
    """Return how long a preStop hook lasts. A command is timed, for as long as the task needs."""
    hook = dig(container, "lifecycle", "preStop")
    command = dig(hook, "exec", "command")
    if not command:
        return float(dig(hook, "sleep", "seconds", default=0))
    # A hook may stop its server, so it runs in a shop of the check's own, with a Pod's variables.
    pod = world.ready_pods("checkout")[0]["metadata"]["name"]
    with recording():
        variables = json.loads(world.pod_exec(pod, ["python", "-c", ENVIRONMENT]).stdout)
        env = [f"{name}={value}" for name, value in variables.items() if name != "HOST"]
        with trial_server(world, "shop:2", env) as trial:
            return float(world.exec(trial, ["python", "-c", STOPWATCH, *command]).stdout or 0)


def describe_hook(seconds: float) -> str:
    if seconds >= LATE_REQUESTS_S:
        return f"{LATE_REQUESTS_S} s or more"
    return f"{int(seconds * 2) / 2:g} s"


def expect_slow_pages(load: Any) -> Verdict:
    """Test the load itself, because the delay may have been set only afterwards."""
    return expect(
        load["rate"] >= 10 and load["p50_ms"] >= 1000,
        expected="at least 10 requests per second, for a page that takes a second",
        found=f"{load['rate']:g} per second, which took {load['p50_ms']:.0f} ms",
    )


@check(
    title="Level 1: checkout answers through its Service, and updates without an extra Pod",
    level=1,
    points=3,
    out_of=2,
    cell="level-1-checkout",
    hint=[
        "A Pod needs every label of the Service's selector, and a port with the target's name.",
        "`%kubectl explain deployment.spec.strategy.rollingUpdate` describes the two limits.",
    ],
)
def deployment(world: World) -> Iterator[Verdict]:
    strategy = slow_checkout(world)["strategy"]
    service = world.object("services", "checkout")["spec"]
    is_unchanged = expect_equal(
        [service.get("selector"), dig(service, "ports", 0, "targetPort")],
        [{"app": "checkout", "team": "sales"}, "payments"],
        hint="Change your Pods, not the Service.",
    )
    shell = partial(world.pod_exec, "ledger")
    yield is_unchanged and eventually(lambda: expect_available(shell, "checkout/ready"), 5)
    limits = strategy.get("rollingUpdate")
    yield expect(
        limits and in_pods(limits["maxSurge"]) == 0 and in_pods(limits["maxUnavailable"]) < 2,
        expected="an update adds no Pod, and keeps two available",
        found=limits or strategy["type"],
        look=LOOK,
    )


@check(
    title="Level 2: version 2 was released, and no request failed",
    level=2,
    points=3,
    cell="level-2-release",
    hint=[
        "When does a new Pod get its first request, and when does an old one close its port?",
        (
            "The grace period includes the preStop hook and the last request. The load lasts as "
            "long as your commands, so let them wait for the rollout."
        ),
    ],
)
def release(world: World) -> Verdict:
    spec = slow_checkout(world)["template"]["spec"]
    # The lab removes an endpoint much sooner, so a load test alone would miss a short hook.
    hook_s = hook_seconds(world, spec["containers"][0])
    grace_s = spec["terminationGracePeriodSeconds"]
    drains = expect(
        hook_s >= LATE_REQUESTS_S and LATE_REQUESTS_S + 1 <= grace_s <= 10,
        expected="a deleted Pod accepts requests for 3 s, finishes them, and is gone after 10 s",
        found=f"it gets SIGTERM after {describe_hook(hook_s)}, and SIGKILL after {grace_s} s",
        look=LOOK,
    )
    for load in reversed(world.loads("deployment/checkout")):
        before = dig(load, "replicas", 0, "versions", default={})
        after = dig(load, "replicas", -1, "versions", default={})
        if "shop:1" in before and after == {"shop:2": REPLICAS}:
            is_whole = expect_no_failures(load["answered"], load["failed"])
            return drains and is_whole and expect_slow_pages(load)
    raise Missing("a run of %lab load with the whole rollout from shop:1 to shop:2", found="none")


@check(
    title="Level 3: the shop is repaired",
    level=3,
    points=2.5,
    cell="incident-repair",
    hint=incident.hints("release"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "release")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("release", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "release")
