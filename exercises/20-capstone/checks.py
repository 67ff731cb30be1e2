"""The checks of exercise 20."""

from collections.abc import Iterator, Sequence
from datetime import datetime
from functools import partial
from pathlib import PurePosixPath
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
    passes_health_check,
    probe_command,
    trial_server,
)
from labkit import incidents as incident

MIN_REQUESTS = 50
START_S = 30


def image_of(workload: dict[str, Any]) -> str:
    return str(workload["spec"]["template"]["spec"]["containers"][0]["image"])


def ready_pod(world: World, app: str) -> dict[str, Any]:
    pods = world.ready_pods(app)
    if not pods:
        expected = f"a controller's ready Pod behind the Service {app}"
        raise Missing(expected, found="none", look="%kubectl get pods --show-labels")
    return pods[0]


def run_in_pod(world: World, app: str, argv: Sequence[str]) -> ExecResult:
    return world.pod_exec(ready_pod(world, app)["metadata"]["name"], argv)


def election_day(world: World) -> dict[str, Any]:
    """Return the last load test in which Pods changed. No Pod may have outlasted its drains."""
    look = "the output of the cells under Election day"
    loads = [load for load in world.loads("deployment/vote") if load["phases"]]
    if not loads or "vote:2" not in map(image_of, world.objects("replicasets.apps")):
        raise Missing("an election day with both drains and the release", found="none", look=look)
    load = max(loads, key=lambda load: load["started_at"])
    for pod in world.ready_pods("vote") + world.ready_pods("redis"):
        created_at = datetime.fromisoformat(pod["metadata"]["creationTimestamp"]).timestamp()
        if created_at < int(load["started_at"]):
            name = pod["metadata"]["name"]
            raise Missing("both drains succeed", found=f"{name} was not evicted", look=look)
    return load


def expect_all_votes(world: World) -> Verdict:
    postal_votes = 1200 + world.seed % 800
    count = run_in_pod(world, "redis", ["redis-cli", "get", "visits"]).output.strip() or "0"
    return expect(
        count.isdecimal() and int(count) > postal_votes,
        expected=f"{postal_votes} postal votes, and the vote of election day",
        found=f"the count is {count}",
        look="%kubectl get pvc,pods",
        final=count.isdecimal(),
    )


def redis_setting(world: World, name: str) -> str:
    reply = run_in_pod(world, "redis", ["redis-cli", "config", "get", name]).output
    return reply.strip().rpartition("\n")[2]


def expect_on_the_claim(world: World) -> Verdict:
    spec = ready_pod(world, "redis")["spec"]
    directory = PurePosixPath(redis_setting(world, "dir"))
    claims = {
        volume["name"]: dig(volume, "persistentVolumeClaim", "claimName")
        for volume in spec.get("volumes", ())
    }
    mounts = [mount for entry in spec["containers"] for mount in entry.get("volumeMounts", ())]
    sources = [claims[m["name"]] for m in mounts if directory.is_relative_to(m["mountPath"])]
    return expect(
        "ballots" in sources,
        expected="Redis keeps the count on the town hall's claim",
        found=f"its directory {directory} is somewhere else",
        look="%kubectl get pvc",
    )


def expect_written_first(world: World) -> Verdict:
    settings = {name: redis_setting(world, name) for name in ("appendonly", "appendfsync")}
    return expect(
        settings == {"appendonly": "yes", "appendfsync": "always"},
        expected="a vote is on the disk before Redis confirms it",
        found=", ".join(f"{name} is {value}" for name, value in settings.items()),
    )


def expect_release_held_back(world: World) -> Verdict:
    """Try the probes on vote:2. With a long period, it may become ready only after the load."""
    spec = world.object("deployments.apps", "vote")["spec"]["template"]["spec"]
    results = []
    for container in spec["containers"]:
        variables = [entry for entry in container.get("env", ()) if "value" in entry]
        env = [f"{entry['name']}={entry['value']}" for entry in variables]
        probes = [container[key] for key in ("readinessProbe", "startupProbe") if key in container]
        for probe in probes:
            with trial_server(world, "vote:2", env) as trial:
                test = ["CMD", *probe_command(container, probe)]
                results.append(passes_health_check(world, trial, test))
    return expect(
        not all(results),
        expected="a Pod of vote:2 never becomes ready",
        found="no probe fails for it",
        look="shop/README.md",
    )


def expect_one_writer(world: World) -> Verdict:
    writers = 0
    for workload in world.objects("statefulsets.apps") + world.objects("deployments.apps"):
        spec = workload["spec"]
        if dig(spec, "template", "metadata", "labels", "app") == "redis":
            writers += spec["replicas"]
            # Even without a surge, a Deployment starts a Pod while the old one is terminating.
            if dig(spec, "strategy", "type") == "RollingUpdate":
                writers += 1
    return expect(writers == 1, expected="one Redis process, also during an update", found=writers)


@check(
    title="Level 1: every confirmed vote is counted",
    level=1,
    points=3,
    out_of=3,
    cell="level-1-database",
    hint=[
        "Which claim has the postal votes, and which does your Pod use? See `kubectl get pvc`.",
        "Redis reads the clerk's files only with the clerk's option. Part 20.6 has one more.",
        "A StatefulSet's Pod can have `volumes` too. To change its claims, delete it first.",
    ],
)
def counted(world: World) -> Iterator[Verdict]:
    election_day(world)
    has_votes = eventually(partial(expect_all_votes, world), START_S)
    is_stored = has_votes and expect_on_the_claim(world)
    yield is_stored
    yield is_stored and expect_written_first(world)
    yield expect_one_writer(world)


@check(
    title="Level 2: at most one in fifty requests failed",
    level=2,
    points=3,
    cell="level-2-application",
    hint=[
        "`%lab view rollout` shows when requests failed, and what happened to the Pods then.",
        "After the first drain, all Pods share a node. What keeps the second from evicting all?",
        "Which page tells the two versions apart, but does not depend on the database?",
    ],
)
def served(world: World) -> Verdict:
    load = election_day(world)
    sent = load["answered"] + load["failed"]
    if sent < MIN_REQUESTS:
        raise Missing(f"at least {MIN_REQUESTS} requests", found=f"only {sent} were sent")
    failed = load["failed"]
    meets_objective = expect(
        failed * 50 <= sent,
        expected=f"at most {sent // 50} of {sent} requests fail",
        found=f"{failed} failed",
        look="%lab view rollout",
    )
    return meets_objective and expect_release_held_back(world)


@check(
    title="Level 3: the next town's votes are counted",
    level=3,
    points=3,
    cell="incident-repair",
    hint=incident.hints("election"),
    wait_s=10,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "election")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-evidence",
    hint=incident.hints("election", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "election")
