"""The checks of exercise 11."""

import re
from collections.abc import Iterator
from functools import partial
from random import Random

from labkit.checks import Verdict, World, check, eventually, expect
from labkit import incidents as incident


def partition_sides(world: World) -> list[set[str]]:
    """Return the groups of running managers that can reach each other, the smallest first."""
    cut = [{wire["from"], wire["to"]} for wire in world.chaos()["wires"] if wire["cut"]]
    sides: list[set[str]] = []
    for name in sorted(manager["name"] for manager in world.raft() if manager["up"]):
        for side in sides:
            if all({name, other} not in cut for other in side):
                side.add(name)
                break
        else:
            sides.append({name})
    return sorted(sides, key=len)


def expect_leader_among(world: World, majority: set[str]) -> Verdict:
    leaders = {manager["name"] for manager in world.raft() if manager.get("role") == "leader"}
    return expect(
        len(leaders) == 1 and leaders <= majority,
        expected="one leader, among the three",
        found=", ".join(sorted(leaders)) or "no leader",
        look="%lab raft",
    )


@check(
    title="Level 1: you partitioned the swarm, and the majority elected a leader",
    level=1,
    points=4,
    out_of=3,
    stop=True,
    cell="prove",
    hint=[
        (
            "%lab raft shows the role of each manager. %lab chaos partition separates the "
            "managers that you list from all others."
        ),
        (
            "Example: %lab chaos partition manager-4,manager-5, then %lab raft until it shows a "
            "leader on the larger side."
        ),
    ],
)
def partitioned(world: World) -> Iterator[Verdict]:
    sides = partition_sides(world)
    yield expect(
        [len(side) for side in sides] == [2, 3],
        expected="five running managers, partitioned into two and three",
        found=" | ".join(", ".join(sorted(side)) for side in sides),
        look="%lab chaos ls",
    )
    minority, majority = sides
    yield eventually(partial(expect_leader_among, world, majority), 20)
    # The old leader voted for itself, and in a minority it keeps that term and vote.
    term = max(manager.get("term", 0) for manager in world.raft())
    isolated = [manager for manager in world.raft() if manager["name"] in minority]
    yield expect(
        any(manager["vote"] == manager["id"] and manager["term"] < term for manager in isolated),
        expected="the old leader among the two",
        found=f"the two are {', '.join(sorted(minority))}",
        look="%lab raft",
    )


def expect_numbers(world: World, key: str, numbers: list[int]) -> Verdict:
    """Judge a list as a whole, so that its numbers cannot be tried one by one."""
    given = world.answer(key)
    found = [float(number) for number in re.findall(r"-?\d+(?:\.\d+)?", str(given))]
    return expect(found == numbers, expected=f"the right six numbers for {key!r}", found=given)


@check(
    title="Level 2: you reviewed the placements",
    level=2,
    points=4,
    out_of=2,
    cell="review",
    hint=[
        "The quorum is a majority of all managers, including the failed ones and the added ones.",
        (
            "Example: [6, 2, 1] needs a quorum of 5. Without the first zone, 3 managers remain, "
            "so the margin is -2. Two more managers are not enough: they raise the quorum to 6."
        ),
    ],
)
def zones(world: World) -> Iterator[Verdict]:
    dice = Random(world.seed)
    swarms = [[dice.randint(1, 5) for _ in range(3)] for _ in range(6)]
    margins, additions = [], []
    for swarm in swarms:
        survivors = sum(swarm) - max(swarm)
        margins.append(survivors - (sum(swarm) // 2 + 1))
        additions.append(max(0, max(swarm) + 1 - survivors))
    yield expect_numbers(world, "margins", margins)
    yield expect_numbers(world, "additions", additions)


@check(
    title="Level 3: the lost write is back",
    level=3,
    points=3,
    cell="incident-repair",
    hint=incident.hints("consensus"),
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "consensus")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=3,
    cell="incident-evidence",
    hint=incident.hints("consensus", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "consensus")
