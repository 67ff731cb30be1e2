"""The checks of exercise 11."""

import re

from labkit.checks import check, expect

PREDICTED = {"leads": "one of the three", "term": "higher", "entry": "discarded"}
CULPRIT, STEP = 4, 507
RULE = "one vote in each term"


def same(given, expected):
    """Return whether an answer is the wanted one, as text or as a number."""
    text = str(given).strip().lower().removesuffix(".0")
    return {"thrown away": "discarded"}.get(text, text) == str(expected)  # earlier wording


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
def foretold(world):
    for key, expected in PREDICTED.items():
        given = world.answer(key)
        yield expect(
            same(given, expected),
            expected=f"the right prediction for {key!r}",
            found=given,
            look="%lab view raft minority-leader",
        )


@check(
    title="Level 1: you partitioned the swarm, and the majority elected a leader",
    points=4,
    out_of=3,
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
def proved(world):
    managers = [member for member in world.raft() if "role" in member]
    cut = {(wire["from"], wire["to"]) for wire in world.chaos()["wires"] if wire["cut"]}
    names = {manager["name"] for manager in managers if manager["up"]}
    groups = sides(names, cut)
    yield expect(
        sorted(map(len, groups)) == [2, 3],
        expected="five running managers, partitioned into two and three",
        found=" | ".join(", ".join(sorted(group)) for group in groups),
        look="%lab chaos ls",
    )
    few, many = min(groups, key=len, default=set()), max(groups, key=len, default=set())
    leading = {
        manager["name"] for manager in managers if manager["role"] == "leader" and manager["up"]
    }
    yield expect(
        len(leading) == 1 and leading <= many and len(many) == 3,
        expected="one leader, among the three",
        found=", ".join(sorted(leading)) or "no leader",
        look="%lab raft",
    )
    # The old leader voted for itself, and in a minority it keeps that term and vote.
    now = max((manager["term"] for manager in managers), default=0)
    deposed = {
        manager["name"]
        for manager in managers
        if manager["name"] in few and manager["vote"] == manager["id"] and manager["term"] < now
    }
    yield expect(
        deposed and len(few) == 2,
        expected="the old leader among the two",
        found=f"the two are {', '.join(sorted(few))}" if len(few) == 2 else "no group of two",
        look="%lab raft",
    )


def sides(names, cut):
    """Return the groups of managers that can still reach each other."""
    groups = []
    for name in sorted(names):
        for group in groups:
            if all((name, other) not in cut and (other, name) not in cut for other in group):
                group.add(name)
                break
        else:
            groups.append({name})
    return groups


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
def found(world):
    expected = {"culprit": CULPRIT, "broken at": STEP, "rule": RULE}
    for key, right in expected.items():
        given = world.answer(key)
        yield expect(
            same(given, right),
            expected=f"the right answer for {key!r}",
            found=given,
            look="%lab view raft mystery.jsonl",
        )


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
def zones(world):
    five = world.answer("five")
    counts = sorted(float(n) for n in re.findall(r"-?\d+(?:\.\d+)?", str(five)))
    yield expect(
        counts == [1, 2, 2],
        expected="five managers in three zones, with a quorum after any zone fails",
        found=five,
        look="the quorum of five is three",
    )
    for key, right in {"ways": 3, "smallest": 9, "two zones": "none"}.items():
        given = world.answer(key)
        yield expect(
            same(given, right),
            expected=f"the right number for {key!r}",
            found=given,
            look="the quorum of n managers is n // 2 + 1",
        )
