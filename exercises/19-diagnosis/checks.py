"""The checks of exercise 19."""

from labkit.checks import Verdict, World, check
from labkit import incidents as incident


@check(
    title="Level 1: the Pod starts",
    level=1,
    points=2,
    cell="incident-a-repair",
    hint=incident.hints("pod-start"),
    wait_s=3,
)
def incident_a_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "pod-start")


@check(
    title="Level 1: you found the evidence",
    level=1,
    points=1,
    cell="incident-a-evidence",
    hint=incident.hints("pod-start", for_evidence=True),
)
def incident_a_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "pod-start")


@check(
    title="Level 2: the Pod serves",
    level=2,
    points=2,
    cell="incident-b-repair",
    hint=incident.hints("pod-run"),
    wait_s=3,
)
def incident_b_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "pod-run")


@check(
    title="Level 2: you found the evidence",
    level=2,
    points=1,
    cell="incident-b-evidence",
    hint=incident.hints("pod-run", for_evidence=True),
)
def incident_b_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "pod-run")


@check(
    title="Level 3: the shop is repaired",
    level=3,
    points=2.5,
    cell="incident-c-repair",
    hint=incident.hints("ready-pods"),
    wait_s=3,
)
def incident_c_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "ready-pods")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1.5,
    cell="incident-c-evidence",
    hint=incident.hints("ready-pods", for_evidence=True),
)
def incident_c_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "ready-pods")
