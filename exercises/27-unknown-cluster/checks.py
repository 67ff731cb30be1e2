"""The checks of exercise 27."""

from labkit.checks import Verdict, World, check
from labkit import incidents as incident


@check(
    title="Level 1: the shop is repaired",
    level=1,
    points=3.5,
    cell="incident-a-repair",
    hint=incident.hints("upstream"),
    wait_s=3,
)
def incident_a_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "upstream")


@check(
    title="Level 1: you found the evidence",
    level=1,
    points=1.5,
    cell="incident-a-evidence",
    hint=incident.hints("upstream", for_evidence=True),
)
def incident_a_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "upstream")


@check(
    title="Level 2: the shop is repaired",
    level=2,
    points=3.5,
    cell="incident-b-repair",
    hint=incident.hints("lockdown"),
    wait_s=3,
)
def incident_b_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "lockdown")


@check(
    title="Level 2: you found the evidence",
    level=2,
    points=1.5,
    cell="incident-b-evidence",
    hint=incident.hints("lockdown", for_evidence=True),
)
def incident_b_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "lockdown")
