"""The checks of exercise 02."""

import hashlib
import re
from collections.abc import Iterator

from labkit.checks import (
    Verdict,
    World,
    check,
    expect,
    expect_all,
    expect_equal,
    expect_running,
)
from labkit import incidents as incident

NAMES = ("aster", "bluebell", "crocus", "daisy", "elder", "foxglove")


@check(
    title="Level 1: you found the live billing service and its rejected invoice",
    level=1,
    points=3,
    out_of=3,
    cell="level-1-billing",
    hint=[
        "`docker ps` takes several filters, and lists the containers that have all those labels.",
        "To search a long log: `%docker logs NAME | grep WORD`",
    ],
)
def billing(world: World) -> Iterator[Verdict]:
    digest = hashlib.md5(f"live-{world.seed}\n".encode(), usedforsecurity=False).hexdigest()
    answer = str(world.answer("invoice")).strip()
    yield expect(
        re.findall(r"\d+", answer) == [str(1000 + int(digest[:6], 16) % 900)],
        expected="the invoice that the live service rejected",
        found=answer,
        weight=2,
    )
    stage = world.container("billing").labels.get("stage")
    # A stop of the whole lab is not the student's doing.
    deaths = world.events(event="die", container=world.container("billing").id)
    was_stopped = any(event["time"] > world.status()["started_at"] for event in deaths)
    yield (
        expect_running(world, "billing")
        and expect_equal(f"stage {stage}", "stage live")
        and expect(
            not was_stopped,
            expected="it has kept running",
            found="it was stopped",
            hint="A stop cannot be undone, so use Start again.",
        )
    )


@check(
    title="Level 2: exactly the failed test containers are gone",
    level=2,
    points=3,
    cell="level-3-cleanup",
    hint=[
        "A container has failed if its exit code is not 0. `prune` would remove too much.",
        "List before you remove. The filters `label` and `exited` can be combined.",
    ],
)
def cleaned(world: World) -> Verdict:
    shift = world.seed % len(NAMES)
    running, _, *failed, succeeded, live = NAMES[shift:] + NAMES[:shift]
    are_gone = expect(
        not any(world.find(name) for name in failed),
        expected="no failed test container",
        found="at least one is left",
        look="docker ps -a",
    )
    return are_gone and expect_all(
        [running, succeeded, live],
        world.find,
        expected="all other containers are kept",
        describe=lambda name: f"{name} is gone",
    )


@check(
    title="Level 3: the till is open, and has its receipts",
    level=3,
    points=4,
    cell="incident-repair",
    hint=incident.hints("lifecycle"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "lifecycle")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=2,
    cell="incident-evidence",
    hint=incident.hints("lifecycle", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "lifecycle")
