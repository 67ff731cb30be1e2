"""The checks of exercise 26."""

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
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
    expect_all,
    expect_available,
    expect_equal,
    expect_no_failures,
    expect_output,
)
from labkit import incidents as incident

NAMESPACE = "theater"
LOOK = "%kubectl -n theater describe pods"


def container_of(world: World) -> Any:
    deployment = world.object("deployments.apps", "tickets", NAMESPACE)
    return deployment["spec"]["template"]["spec"]["containers"][0]


def run_in_pod(world: World, argv: Sequence[str]) -> ExecResult:
    pods = world.ready_pods("tickets", NAMESPACE)
    if not pods:
        raise Missing("a ready Pod with the Service's label", found="none", look=LOOK)
    return world.pod_exec(pods[0]["metadata"]["name"], argv, NAMESPACE)


def always_pulls(container: Any) -> bool:
    is_private = re.match(r"(localhost|127\.0\.0\.1):\d+/tickets[:@]", container["image"])
    return bool(is_private) and container["imagePullPolicy"] == "Always"


def expect_two_pulled_pods(world: World) -> Verdict:
    pods = world.ready_pods("tickets", NAMESPACE)
    pulled = sum(always_pulls(pod["spec"]["containers"][0]) for pod in pods)
    expected = "two ready Pods that always pull from the registry"
    replicas = world.object("deployments.apps", "tickets", NAMESPACE)["spec"]["replicas"]
    is_final = replicas != 2 or not always_pulls(container_of(world))
    return expect(pulled == 2, expected=expected, found=str(pulled), look=LOOK, final=is_final)


def expect_own_namespace(world: World) -> Verdict:
    """Accept any way from the downward API to the page: a variable, `$(NAME)` or a file."""
    container = container_of(world)
    variables = {variable["name"]: variable for variable in container.get("env", ())}
    message = variables.get("MESSAGE", {})
    if is_namespace(message.get("valueFrom")) and "MESSAGE_FILE" not in variables:
        return expect(True, expected="the namespace", found="in MESSAGE")
    pod = world.object("deployments.apps", "tickets", NAMESPACE)["spec"]["template"]["spec"]
    sources = []
    for member in (container, *pod.get("initContainers", ())):
        sources += [variable.get("valueFrom") for variable in member.get("env", ())]
    for volume in pod.get("volumes", ()):
        for source in (volume, *dig(volume, "projected", "sources", default=())):
            sources += dig(source, "downwardAPI", "items", default=())
    is_typed = NAMESPACE in message.get("value", "") and "MESSAGE_FILE" not in variables
    hint = "`MESSAGE`, or the file that `MESSAGE_FILE` names, is the answer to `/`."
    is_wired = expect(
        any(map(is_namespace, sources)) and not is_typed,
        expected="metadata.namespace from the downward API",
        found="the name is typed in" if is_typed else "no fieldRef to it",
        hint=hint,
        final=True,
    )
    request = ["sh", "-c", "wget -qO- 127.0.0.1:${PORT:-8080}"]
    return is_wired and eventually(
        lambda: expect_output(run_in_pod(world, request), NAMESPACE, hint=hint), 5
    )


def is_namespace(source: Any) -> bool:
    return bool(dig(source, "fieldRef", "fieldPath") == "metadata.namespace")


def expect_delays(world: World) -> Verdict:
    delays = run_in_pod(world, ["printenv", "DELAY", "START_DELAY"]).stdout.split()
    return expect(
        [re.sub(r"\.0*$", "", delay) for delay in delays] == ["1", "2"],
        expected="DELAY=1 and START_DELAY=2",
        found=" and ".join(delays) or "neither",
    )


def last_rollout(world: World) -> Any:
    """Return the last load in which all Pods were replaced, unless they began with version 2."""
    for load in reversed(world.loads("deployment/tickets")):
        versions = [set(sample["versions"]) for sample in load["replicas"]]
        is_whole = versions and versions[-1] and versions[0].isdisjoint(versions[-1])
        if is_whole and not any(image_in(name).endswith("/tickets:2") for name in versions[0]):
            return load
    return None


def image_in(version: str) -> str:
    """Return the image of a load's version. It has no digest, and may be followed by a number."""
    return version.split()[0]


def was_released(world: World, image: str, load: Any) -> bool:
    """Return whether a load's rollout was to an image with this digest, and not only to its tag."""
    version = max(load["replicas"][-1]["versions"])
    began_at = min(sample["at"] for sample in load["replicas"] if version in sample["versions"])
    for replica_set in world.objects("replicasets.apps", NAMESPACE):
        container = replica_set["spec"]["template"]["spec"]["containers"][0]
        name, _, digest = container["image"].partition("@")
        created_at = datetime.fromisoformat(replica_set["metadata"]["creationTimestamp"])
        is_same = (name, digest) == (image_in(version), image.partition("@")[2])
        if is_same and created_at.timestamp() <= began_at:
            return True
    return False


@check(
    title="Level 1: two Pods from the registry answer through the Service",
    level=1,
    points=3,
    out_of=4,
    cell="level-1",
    hint=[
        (
            "`%kubectl -n theater describe service tickets` shows the label and the port that your "
            "Pods need. A pull Secret must be in their namespace."
        ),
        (
            "Set PORT and MESSAGE. Example of the downward API:\n"
            "- name: POD\n  valueFrom:\n    fieldRef:\n      fieldPath: metadata.name"
        ),
    ],
)
def deployment(world: World) -> Iterator[Verdict]:
    yield eventually(partial(expect_two_pulled_pods, world), 30) and expect_delays(world)
    # A Pod gets a missing request from its limit, which its template does not show.
    pods = world.ready_pods("tickets", NAMESPACE)
    container = pods[0]["spec"]["containers"][0] if pods else container_of(world)
    yield expect_all(
        ["requests.cpu", "requests.memory", "limits.memory"],
        lambda path: dig(container, "resources", *path.split(".")),
        expected="two requests and a memory limit",
        describe=lambda path: f"no {path}",
    )
    yield expect_own_namespace(world)
    target = dig(world.object("services", "tickets", NAMESPACE), "spec", "ports", 0, "targetPort")
    is_unchanged = expect_equal(target, 9000, hint="Change the program's port, not the Service.")
    shell = partial(run_in_pod, world)
    yield is_unchanged and eventually(lambda: expect_available(shell, "tickets/ready"), 10)


@check(
    title="Level 2: version 2 was released by its digest, and no request failed",
    level=2,
    points=3,
    out_of=3,
    cell="level-2",
    hint=[
        (
            "A new Pod needs a readiness probe, and an old one a preStop hook. The load lasts "
            "as long as your commands, so end them with `kubectl rollout status`."
        ),
        (
            "Example: `pinned = %docker inspect -f '{{index .RepoDigests 0}}' {registry}/web:7`, "
            "and then `{pinned}` in the next command."
        ),
    ],
)
def release(world: World) -> Iterator[Verdict]:
    image = container_of(world)["image"]
    is_new = expect_output(run_in_pod(world, ["printenv", "VERSION"]), "2")
    load = last_rollout(world)
    is_pinned = expect("@sha256:" in image, expected="an image with a digest", found=image)
    yield (
        is_new
        and is_pinned
        and expect(
            load is None or was_released(world, image, load),
            expected="the rollout under load is the one to the digest",
            found="the digest was set afterwards",
        )
    )
    if not (is_new and load):
        raise Missing("a run of %lab load that includes the whole rollout", found="none")
    is_whole = expect_no_failures(load["answered"], load["failed"], weight=2)
    # The Pods show only today's delays, which may have been set after the load.
    yield (
        is_whole
        and expect_delays(world)
        and expect(
            load["rate"] >= 20 and load["p50_ms"] >= 1000,
            expected="at least 20 requests per second, for a page that takes a second",
            found=f"{load['rate']:g} per second, which took {load['p50_ms']:.0f} ms",
            weight=2,
        )
    )


@check(
    title="Level 3: the release is repaired",
    level=3,
    points=3,
    cell="incident-repair",
    hint=incident.hints("shipping"),
    wait_s=20,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "shipping")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-evidence",
    hint=incident.hints("shipping", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "shipping")
