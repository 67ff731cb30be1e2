"""The checks of exercise 07."""

import hashlib

from labkit.checks import Verdict, World, check, expect, expect_base, expect_in, recording
from labkit import incidents as incident


def amounts(world: World) -> list[int]:
    lines = (f"{world.seed} {number}\n".encode() for number in range(1, 13))
    return [hashlib.md5(line, usedforsecurity=False).digest()[0] + 10 for line in lines]


def ledger_mounts(world: World, container: str) -> list[str]:
    mounts = []
    for mount in world.inspect(container)["Mounts"]:
        if mount.get("Name") == "ledger-data":
            mode = "writable" if mount["RW"] else "read-only"
            mounts.append(f"ledger-data {mode} at {mount['Destination']}")
    return mounts


@check(
    title="Level 1: you found the data",
    level=1,
    points=2,
    cell="level-1",
    hint=[
        "`docker rm` leaves anonymous volumes behind. `docker volume ls` lists them.",
        "To look into a volume, mount it in a temporary container.",
    ],
)
def total(world: World) -> Verdict:
    answer = str(world.answer("total")).strip()
    return expect(answer == str(sum(amounts(world))), expected="the sum of amounts", found=answer)


@check(
    title="Level 2: the image can write to a new volume",
    level=2,
    points=2,
    cell="level-2-image",
    hint=[
        "A new volume gets the files and the owner of the image's directory at that path.",
        "Only root can change an owner, so the order of the instructions matters.",
    ],
)
def image(world: World) -> Verdict:
    world.require_user_ids()
    config = world.image("ledger:1")["Config"]
    new_volume = [{"Type": "volume", "Target": "/var/ledger"}]
    with recording(), world.disturber.trial_container("ledger:1", Mounts=new_volume) as trial:
        result = world.exec(trial, [*(config.get("Entrypoint") or ()), "add", "7"])
        stored = world.exec(trial, ["cat", "/var/ledger/amounts"]).stdout.split()
    return (
        expect_base(world, "ledger:1", "busybox:1.38")
        and expect_in("user 2000 added 7;", result.output, look="docker run --rm ledger:1 add 7")
        and expect(stored == ["7"], expected="a new ledger with that amount", found=stored)
    )


@check(
    title="Level 2: the old ledger continues in a named volume",
    level=2,
    points=2,
    cell="level-2-move",
    hint=[
        "A temporary container can mount both volumes.",
        "Who owns the copied file? `ls -ln` shows it.",
    ],
)
def moved(world: World) -> Verdict:
    world.require_user_ids()
    log = world.logs("clerk")
    has_volume = expect_in("ledger-data writable at /var/ledger", ledger_mounts(world, "clerk"))
    if not has_volume:
        return has_volume
    volume = [{"Type": "volume", "Source": "ledger-data", "Target": "/ledger", "ReadOnly": True}]
    with recording(), world.disturber.trial_container("busybox:1.38", Mounts=volume) as trial:
        stored = world.exec(trial, ["cat", "/ledger/amounts"]).stdout.split()
    old = list(map(str, amounts(world)))
    return expect_in("user 2000 added 25;", log) and expect(
        stored[: len(old)] == old and "25" in stored[len(old) :],
        expected="ledger-data has all old amounts, and then 25",
        found=" ".join(stored) or "no amounts",
    )


@check(
    title="Level 3: the shop is repaired",
    level=3,
    points=3,
    cell="incident-repair",
    hint=incident.hints("volumes"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "volumes")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1,
    cell="incident-evidence",
    hint=incident.hints("volumes", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "volumes")
