"""The checks of exercise 02."""

from collections.abc import Iterator

from labkit.checks import (
    Verdict,
    World,
    check,
    expect,
    expect_all,
    expect_equal,
    expect_in,
    expect_running,
)

NAMES = ("aster", "bluebell", "crocus", "daisy", "elder", "foxglove")


def has_succeeded(world: World, name: str) -> Verdict:
    container = world.container(name)
    status = f"exit code {container.exit_code}" if container.state == "exited" else container.state
    return expect_equal(status, "exit code 0", look=f"docker logs {name}")


@check(
    title="Level 1: you found the live billing service and its rejected invoice",
    points=3,
    out_of=3,
    cell="level-1-billing",
    hint=[
        "`docker ps` takes several filters, and lists the containers that have all those labels.",
        "To search a long log: `%docker logs NAME | grep WORD`",
    ],
)
def billing(world: World) -> Iterator[Verdict]:
    answer = str(world.answer("invoice")).strip()
    yield expect(
        answer == str(1001 + (world.seed * 37 + 41) % 90),
        expected="the invoice that the live service rejected",
        found=answer,
        weight=2,
    )
    stage = world.container("billing").labels.get("stage")
    yield expect_running(world, "billing") and expect_equal(f"stage {stage}", "stage live")


@check(
    title="Level 2: the mailer sent its letters, and shut down gracefully",
    points=2,
    cell="level-2-mailer",
    hint=[
        "Read its log.",
        "It needs two signals, one after the other. `docker kill` can send any signal.",
    ],
)
def mailer(world: World) -> Verdict:
    return has_succeeded(world, "mailer") and expect_in("letters sent", world.logs("mailer"))


@check(
    title="Level 3: the importer got its missing file, and succeeded",
    points=4,
    out_of=2,
    cell="level-3-importer",
    hint=[
        "An exited container keeps its files. Which command lists those that it has changed?",
        "`docker exec` needs a running container, but `docker cp` and `docker start` do not.",
    ],
)
def importer(world: World) -> Iterator[Verdict]:
    answer = str(world.answer("missing")).strip()
    yield expect(
        answer == f"/tmp/batch-{100 + (world.seed * 53 + 317) % 900}.csv",
        expected="the path that the importer could not open",
        found=answer,
    )
    is_original = expect(
        world.container("importer").labels.get("team") == "stock",
        expected="the container that had failed",
        found="a new one",
    )
    has_data = expect_in("bread,2.50", world.logs("importer"), look="docker logs importer")
    yield is_original and has_succeeded(world, "importer") and has_data


@check(
    title="Level 3: exactly the failed test containers are gone",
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
