"""The checks of exercise 02."""

import random

from labkit.checks import check, expect

WORDS = ("lighthouse", "umbrella", "teapot", "compass", "lantern", "accordion")
FLOWERS = ("aster", "bluebell", "crocus", "daisy", "elder", "foxglove", "gentian", "heather")


def plan(seed):
    """The same draw as the exercise's own set-up cell makes."""
    rng = random.Random(seed)
    names = list(FLOWERS)
    rng.shuffle(names)
    number = rng.randrange(1000, 10000)
    return {
        "treasure": names[0],
        "number": number,
        "word": rng.choice(WORDS),
        "polite": names[1],
        "failed": (names[2], names[3]),
        "finished": names[4],
        "keep": (names[5], names[6]),
        "spare": names[7],
    }


def is_set_up(world, scene):
    """Whether the containers that must survive are there: an untouched lab earns nothing."""
    return all(world.find(name) is not None for name in scene["keep"])


@check(
    title="Level 1: you found the number in the logs",
    points=2,
    cell="level-1",
    hint=[
        "docker ps lists the running containers, and docker logs shows what each has printed.",
        "Example: %docker logs web",
    ],
)
def treasure(world):
    scene = plan(world.seed)
    answer = world.answer("treasure")
    return expect(
        str(answer).strip() == str(scene["number"]),
        expected="the number in that container's log",
        found=repr(answer),
        look="docker logs",
    )


@check(
    title="Level 1: that container is named treasure and still runs",
    points=1,
    out_of=2,
    cell="level-1",
    hint=[
        "A container can be renamed while it runs.",
        "Example: %docker rename web shop",
    ],
)
def renamed(world):
    container = world.container("treasure")
    scene = plan(world.seed)
    yield expect(container.running, expected="running", found=container.state, look="docker ps -a")
    yield expect(
        str(scene["number"]) in world.logs("treasure"),
        expected="the container with the treasure in its log",
        found="another container of that name",
        look="docker logs treasure",
    )


@check(
    title="Level 2: the container shut down gracefully",
    points=2,
    out_of=3,
    cell="level-2",
    hint=[
        "A process can handle SIGTERM, but not SIGKILL. Which command sends SIGTERM first?",
        "Example: %docker stop web",
    ],
)
def polite(world):
    scene = plan(world.seed)
    container = world.container(scene["polite"])
    yield expect(
        container.state == "exited", expected="exited", found=container.state, look="docker ps -a"
    )
    yield expect(
        container.state == "exited" and container.exit_code == 0,
        expected="exit code 0",
        found=f"exit code {container.exit_code}"
        if container.state == "exited"
        else "it has not exited",
        look="docker inspect -f '{{.State.ExitCode}}' NAME",
    )
    yield expect(
        "goodbye" in world.logs(scene["polite"]),
        expected="a goodbye in its log",
        found="none",
        look="docker logs NAME",
    )


@check(
    title="Level 3: you read the file of an exited container",
    points=2,
    cell="level-3",
    hint=[
        (
            "docker diff NAME lists the files that a container changed. docker cp also works on an "
            "exited container."
        ),
        "Example: %docker cp web:/etc/hostname copy.txt, then !cat copy.txt",
    ],
)
def last_words(world):
    answer = world.answer("word")
    return expect(
        str(answer).strip().lower() == plan(world.seed)["word"],
        expected="the word in /last-words",
        found=repr(answer),
        look="docker diff NAME",
    )


@check(
    title="Level 3: exactly the failed containers were removed",
    points=3,
    out_of=5,
    cell="level-3",
    hint=[
        (
            "docker ps -a shows exit codes, and --filter exited=CODE selects by them. prune would "
            "remove too much."
        ),
        "Example: %docker rm $(docker ps -aq --filter exited=1)",
    ],
)
def cleaned(world):
    scene = plan(world.seed)
    is_ready = is_set_up(world, scene)
    for name in scene["failed"]:
        yield expect(
            is_ready and world.find(name) is None,
            expected=f"{name} removed",
            found="it still exists" if world.find(name) else "the setup cell was not run",
            look="docker ps -a",
        )
    for name in (scene["finished"], *scene["keep"]):
        container = world.find(name)
        is_removed = all(world.find(other) is None for other in scene["failed"])
        yield expect(
            container is not None and is_removed,
            expected=f"{name} kept, the failed ones gone",
            found="removed" if container is None else "the failed ones are still there",
            look="docker ps -a",
        )


@check(
    title="Level 3: a container named spare exited with code 7",
    points=2,
    out_of=2,
    cell="level-3",
    hint=[
        "A container's exit code is that of its main process.",
        "Example: %docker run --name demo alpine sh -c 'exit 1'",
    ],
)
def spare(world):
    container = world.container("spare")
    yield expect(
        container.state == "exited", expected="exited", found=container.state, look="docker ps -a"
    )
    yield expect(
        container.state == "exited" and container.exit_code == 7,
        expected="exit code 7",
        found=str(container.exit_code),
        look="docker ps -a",
    )
