"""The checks of exercise 19."""

from typing import Any

from labkit.checks import (
    Missing,
    Verdict,
    World,
    check,
    dig,
    expect,
    expect_output,
    parse_quantity,
    selector_matches,
)


def repaired_pod(world: World, name: str) -> Any:
    """Return a Pod of a Deployment, if that is rolled out and still has a readiness probe."""
    deployment, pods = world.object("deployments.apps", name), world.ready_pods(name)
    desired, status = deployment["spec"]["replicas"], deployment.get("status", {})
    if not len(pods) == status.get("updatedReplicas") == status.get("replicas") == desired > 0:
        raise Missing(
            f"{name} has Pods, and all are up to date and ready",
            found=f"{len(pods)} of {status.get('replicas', 0)} are ready",
            look=f"%kubectl get pods -l app={name}",
        )
    if not dig(pods[0], "spec", "containers", 0, "readinessProbe"):
        raise Missing("a readiness probe", found="it was removed")
    return pods[0]


def expect_page(world: World, pod: Any, text: str = "") -> Verdict:
    """Judge the page at the Pod's own address, which other Pods would use."""
    argv = ["timeout", "10", "wget", "-qO-", f"http://{pod['status']['podIP']}:8080"]
    return expect_output(world.pod_exec(pod["metadata"]["name"], argv), text)


@check(
    title="cinema shows its film",
    points=2,
    cell="repair-cinema",
    hint=[
        "A container that never started has no log. Read the Pod's events, and list what exists.",
        "A ready Pod can still fail. Request its page, read its log, and list the mounted files.",
    ],
)
def cinema(world: World) -> Verdict:
    film = f"Metropolis, on screen {1 + world.seed % 9}"
    return expect_page(world, repaired_pod(world, "cinema"), film)


@check(
    title="station shows its timetable",
    points=2,
    cell="repair-station",
    hint=[
        "The end of the log names the value that the program rejects. Where does it come from?",
        "A ConfigMap's values are text, so quote a number. Variables are read only at the start.",
    ],
)
def station(world: World) -> Verdict:
    pod = repaired_pod(world, "station")
    delay = world.pod_exec(pod["metadata"]["name"], ["printenv", "DELAY"]).stdout.strip()
    has_delay = expect(delay.strip("0") == ".1", expected="a delay of 0.1 s", found=delay or "none")
    return has_delay and expect_page(world, pod, "winter timetable")


@check(
    title="hospital runs with emergency power and its memory",
    points=2,
    cell="repair-hospital",
    hint=[
        "The Pod's events say why no node fits. Is the Pod wrong, or the node?",
        "The scheduler reports one reason for each node. Read the events again after a repair.",
    ],
)
def hospital(world: World) -> Verdict:
    spec = repaired_pod(world, "hospital")["spec"]
    if dig(spec, "nodeSelector", "power") != "emergency":
        raise Missing("the node selector for emergency power", found="it was changed or removed")
    memory = dig(spec, "containers", 0, "resources", "requests", "memory", default="0")
    return expect(
        parse_quantity(memory) >= parse_quantity("48Mi"),
        expected="at least 48Mi of memory are reserved",
        found=memory,
    )


@check(
    title="school is ready and reachable",
    points=2,
    cell="repair-school",
    hint=[
        "The events show where the probe connects. The log shows where the server listens.",
        "The ports agree, so compare the addresses. Who can connect to a loopback address?",
    ],
)
def school(world: World) -> Verdict:
    return expect_page(world, repaired_pod(world, "school"))


@check(
    title="library allows an eviction, but keeps a Pod",
    points=2,
    cell="repair-library",
    wait_s=2,
    hint=[
        "Which object can refuse an eviction? Read its column ALLOWED DISRUPTIONS.",
        "How many Pods does it take, if one may go and one must stay?",
    ],
)
def library(world: World) -> Verdict:
    labels = repaired_pod(world, "library")["metadata"]["labels"]
    budgets = [
        budget
        for budget in world.objects("poddisruptionbudgets.policy")
        if "selector" in budget["spec"] and selector_matches(budget["spec"]["selector"], labels)
    ]
    # The API server refuses to evict a Pod that has several budgets.
    if len(budgets) != 1:
        raise Missing("exactly one budget for library", found=str(len(budgets)))
    allowed = dig(budgets[0], "status", "disruptionsAllowed", default=0)
    required = dig(budgets[0], "status", "desiredHealthy", default=0)
    return expect(
        allowed >= 1 and required >= 1,
        expected="at least one Pod may be evicted, and at least one must stay",
        found=f"{allowed} may be evicted, and {required} must stay",
    )
