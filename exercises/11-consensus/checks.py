"""The checks of exercise 11."""

import re
from collections.abc import Iterator, Mapping
from functools import partial

from labkit.checks import Verdict, World, check, eventually, expect

PREDICTED = {"leads": "one of the three", "term": "higher", "entry": "discarded"}
CULPRIT, STEP = 4, 507
RULE = "one vote in each term"


def expect_answers(world: World, expected: Mapping[str, object], look: str) -> Iterator[Verdict]:
    for key, value in expected.items():
        answer = world.answer(key)
        is_right = str(answer).strip().lower() == str(value)
        yield expect(is_right, expected=f"the right answer for {key!r}", found=answer, look=look)


@check(
    title="Level 1: you predicted the effect of the partition",
    points=3,
    out_of=3,
    cell="foretell",
    hint=[
        (
            "An election and a commit both need a quorum: three of five managers. Every election "
            "starts a new term."
        ),
        "Example: %lab view raft minority-leader replays a similar partition.",
    ],
)
def predicted(world: World) -> Iterator[Verdict]:
    yield from expect_answers(world, PREDICTED, "%lab view raft minority-leader")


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


@check(
    title="Level 2: you found the faulty server",
    points=4,
    out_of=3,
    cell="find",
    hint=[
        "Both leaders have the same term. Count the votes that each of them received.",
        (
            'The key "vote" in the changes is the candidate that a server votes for. Which '
            "server changes it within one term?"
        ),
        (
            'Example, for terms: [(step, e[2], e[4]["term"]) for step, e in enumerate(events) '
            'if "term" in e[4]]'
        ),
    ],
)
def diagnosed(world: World) -> Iterator[Verdict]:
    expected = {"culprit": CULPRIT, "broken at": STEP, "rule": RULE}
    yield from expect_answers(world, expected, "%lab view raft mystery.jsonl")


@check(
    title="Level 3: you placed managers in three zones",
    points=3,
    out_of=4,
    cell="zones",
    hint=[
        (
            "The managers that remain after the largest zone fails must be a majority of all "
            "managers, including the failed ones."
        ),
        (
            "Example: seven managers need a quorum of 4. With [3, 2, 2], at least 4 remain. With "
            "[4, 2, 1], only 3 may remain."
        ),
    ],
)
def zones(world: World) -> Iterator[Verdict]:
    five = world.answer("five")
    counts = sorted(float(n) for n in re.findall(r"-?\d+(?:\.\d+)?", str(five)))
    yield expect(
        counts == [1, 2, 2],
        expected="five managers in three zones, with a quorum after any zone fails",
        found=five,
        look="the quorum of five is three",
    )
    expected = {"ways": 3, "smallest": 9, "two zones": "none"}
    yield from expect_answers(world, expected, "the quorum of n managers is n // 2 + 1")
