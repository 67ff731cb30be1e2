"""The checks of exercise 07."""

import random
from collections.abc import Iterator

from labkit.checks import Verdict, World, check, expect, expect_equal, expect_in


def amounts(world: World) -> list[int]:
    return [(world.seed * 37 + line * 53) % 90 + 10 for line in range(12)]


def ledger_mounts(world: World, container: str) -> list[str]:
    mounts = []
    for mount in world.inspect(container)["Mounts"]:
        if mount.get("Name") == "ledger-data":
            mode = "writable" if mount["RW"] else "read-only"
            mounts.append(f"ledger-data {mode} at {mount['Destination']}")
    return mounts


@check(
    title="Level 1: you found the data",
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
    points=3,
    cell="level-2-image",
    hint=[
        "A new volume gets the files and the owner of the image's directory at that path.",
        "Only root can change an owner, so the order of the instructions matters.",
    ],
)
def image(world: World) -> Verdict:
    world.require_user_ids()
    return expect_in("user 2000 added 5;", world.logs("trial"), look="docker logs trial")


@check(
    title="Level 2: the old ledger continues in a named volume",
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
    return (
        expect_in("ledger-data writable at /var/ledger", ledger_mounts(world, "clerk"))
        and expect_in("user 2000 added 25;", log)
        and expect(" ".join(map(str, amounts(world))) in log, expected="all old amounts", found=log)
    )


@check(
    title="Level 3: the audit changes nothing, and leaves no copy",
    points=2,
    out_of=2,
    cell="level-3-audit",
    hint=[
        "Read ledger.sh, or the error: where does the audit write?",
        "Which kind of mount lasts only until its container stops?",
    ],
)
def auditor(world: World) -> Iterator[Verdict]:
    world.require_user_ids()
    has_run = expect_in("the largest amounts", world.logs("auditor"))
    yield has_run and expect_equal(
        ledger_mounts(world, "auditor"), ["ledger-data read-only at /var/ledger"]
    )
    host = world.inspect("auditor")["HostConfig"]
    paths = list(host.get("Tmpfs") or ())
    paths += [mount["Target"] for mount in host.get("Mounts") or () if mount["Type"] == "tmpfs"]
    yield has_run and expect(
        {"/scratch", "/scratch/"} & set(paths),
        expected="the working copy is gone",
        found="it is still on the disk",
    )


@check(
    title="Level 3: of the old volumes, only the original ledger is left",
    points=1,
    cell="level-3-audit",
    hint=[
        "Both are unused and anonymous, so `prune` would remove both.",
        "If the original is gone, choose Start again and run your cells from the top.",
    ],
)
def tidy(world: World) -> Verdict:
    original = random.Random(f"{world.seed} amounts").randbytes(32).hex()
    names = [volume["Name"] for volume in world.volumes(label="exercise=07")]
    return expect(
        names == [original],
        expected="only the volume with the original ledger",
        found="both volumes" if original in names else "the original is gone",
        look="docker volume ls",
    )
