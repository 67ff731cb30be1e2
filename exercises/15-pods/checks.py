"""The checks of exercise 15."""

from collections.abc import Iterator, Sequence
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
    expect_all,
    expect_output,
    expect_pod_running,
    passes_health_check,
    probe_command,
    recording,
    trial_server,
)
from labkit import incidents as incident

KINDS = ("startupProbe", "readinessProbe", "livenessProbe")
START_S = 15
UNREADY_WITHIN_S = 60  # twice what a probe takes by default


def wget(world: World, pod: str, *arguments: str) -> ExecResult:
    return world.pod_exec(pod, ["timeout", "10", "wget", "-qO-", *arguments])


def try_probes(world: World, container: Any) -> dict[str, set[str]]:
    """Return the situations in which each kind of probe fails, on a shop of the check's own."""
    failures: dict[str, set[str]] = {kind: set() for kind in KINDS}

    def try_all(trial: str, situation: str, kinds: Sequence[str], timeout_s: int = 10) -> None:
        for kind in filter(container.get, kinds):
            test = ["CMD", *probe_command(container, container[kind])]
            if not passes_health_check(world, trial, test, timeout_s):
                failures[kind].add(situation)

    def set_fault(trial: str, fault: str) -> None:
        world.exec(trial, ["wget", "-qO-", "--post-data", fault, "localhost:8080/fault"])

    with world.disturber.trial_container("shop:1") as trial:
        try_all(trial, "starting", KINDS)
    with recording(), trial_server(world, "shop:1") as trial:
        try_all(trial, "working", KINDS)
        set_fault(trial, "unready")
        try_all(trial, "backup", KINDS)
        set_fault(trial, "hang")
        try_all(trial, "hang", ["livenessProbe"], timeout_s=2)
    return failures


def seconds_to_fail(probe: Any) -> int:
    return int(
        probe.get("initialDelaySeconds", 0) + probe["periodSeconds"] * probe["failureThreshold"]
    )


def expect_readiness(container: Any, failures: set[str]) -> Verdict:
    probe = container.get("readinessProbe", {})
    notices_s = probe.get("periodSeconds", 0) * probe.get("failureThreshold", 0)
    return expect(
        failures & {"working", "backup"} == {"backup"},
        expected="the Pod is ready while it works, but not during a backup",
        found=probe or "no probe for that",
        look="shop/README.md",
    ) and expect(
        notices_s <= UNREADY_WITHIN_S,
        expected="the Pod stops getting clients within a minute of a backup's start",
        found=f"the readiness probe needs {notices_s} s to notice one",
    )


@check(
    title="Level 1: menu serves the kitchen's file, and cannot change it",
    level=1,
    points=3,
    out_of=3,
    stop=True,
    cell="level-1-menu",
    hint=[
        "Containers share files only through a volume. Which container can put the menu there?",
        (
            "An emptyDir starts empty, and hides what the image has at its mountPath. "
            "`%kubectl logs menu -c NAME` shows why an init container failed."
        ),
    ],
)
def menu(world: World) -> Iterator[Verdict]:
    spec = world.pod("menu")["spec"]
    volumes = set()
    for container in spec.get("initContainers", ()):
        if container["image"].endswith("menu:1"):
            volumes |= {mount["name"] for mount in container.get("volumeMounts", ())}
    mounts = spec["containers"][0].get("volumeMounts", ())
    shared = [
        mount
        for mount in mounts
        if mount["name"] in volumes and not mount["name"].startswith("kube-api-access")
    ]
    if not shared:
        raise Missing("a volume that menu:1 fills before the server starts", found="none")
    text = f"Soup for {4 + world.seed % 9} euros"
    if text in str(spec):
        raise Missing("the file from menu:1", found="its text is in the manifest")
    yield eventually(
        lambda: expect_output(wget(world, "menu", "localhost:8080"), text, weight=2), START_S
    )
    yield expect_all(
        shared,
        lambda mount: mount.get("readOnly"),
        expected="the server cannot write to the volume",
        describe=lambda mount: f"{mount['mountPath']} is writable",
    )


@check(
    title="Level 2: archive is restarted only when it hangs",
    level=2,
    points=3,
    out_of=4,
    cell="level-3-archive",
    hint=[
        "Each situation has its own kind of probe. Which page still answers during a backup?",
        "A probe gives up after about periodSeconds times failureThreshold seconds.",
    ],
)
def archive(world: World) -> Iterator[Verdict]:
    pod = world.pod("archive")
    container = pod["spec"]["containers"][0]
    is_running = eventually(lambda: expect_pod_running(world, "archive"), START_S)
    failures = try_probes(world, container)
    # Until the startup probe passes, only it can cause a restart.
    guard = "startupProbe" if "starting" in failures["startupProbe"] else "livenessProbe"
    has_time = "starting" not in failures[guard] or seconds_to_fail(container[guard]) >= 300
    yield is_running and expect(
        has_time and failures[guard] and "working" not in failures["startupProbe"],
        expected="the server has five minutes to open port 8080",
        found=container.get("startupProbe", "no probe for that"),
    )
    yield is_running and expect_readiness(container, failures["readinessProbe"])
    probe = container.get("livenessProbe", "no probe for that")
    if failures["livenessProbe"] - {"starting"} != {"hang"}:
        raise Missing("a probe that fails in a hang, but not in a backup", found=str(probe))
    # In a hang, each probe lasts until its timeout, even if that is longer than the period.
    timeouts_s = probe["timeoutSeconds"] * probe["failureThreshold"]
    if probe["failureThreshold"] < 3 or max(seconds_to_fail(probe), timeouts_s) > 10:
        raise Missing("more than two failed probes, within ten seconds", found=str(probe))
    yield expect(
        dig(pod, "status", "containerStatuses", 0, "restartCount"),
        expected="a restart after the hang",
        found="no restart",
        hint="Run the cell that makes the server hang.",
        weight=2,
    )


@check(
    title="Level 3: the shop's Pod is repaired",
    level=3,
    points=2.5,
    cell="incident-repair",
    hint=incident.hints("pod-manifest"),
    wait_s=10,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "pod-manifest")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("pod-manifest", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "pod-manifest")
