"""The checks of exercise 10."""

from labkit.checks import check, expect, recording

NAMES = ("anton", "berta", "carla", "doris", "emil")


def crash(world):
    """Exit code, missing file and number of restarts of `loop` for this seed."""
    name = ("loop", "queue", "till", "mail", "stock")[(world.seed * 3 + 1) % 5]
    return str(64 + world.seed * 5 % 15), f"/etc/{name}.conf", str(3 + world.seed % 3)


def memory_hog(world):
    """The container that the patients' cell made hungry for this seed."""
    return NAMES[(world.seed * 7 + 3) % len(NAMES)]


@check(
    title="Level 1: you found and stopped the container that uses the most memory",
    points=4,
    out_of=2,
    cell="level-1",
    hint=[
        (
            "docker stats shows the memory use of each container. Stop the container; do "
            "not remove it."
        ),
        "Example: %docker stats --no-stream, then %docker stop web",
    ],
)
def hungry(world):
    if not any(limit["holds"] for limit in world.status()["limits"] if limit["name"] == "memory"):
        raise world.not_gradable("docker stats cannot measure memory on this machine")
    culprit = memory_hog(world)
    answer = str(world.answer("hungry")).strip()
    yield expect(
        answer == culprit,
        expected="the container with the most memory",
        found=answer,
        look="docker stats --no-stream",
    )
    stopped = [name for name in NAMES if world.container(name).state == "exited"]
    yield expect(
        stopped == [culprit],
        expected="that one stopped, the other four running",
        found=f"stopped: {', '.join(stopped) or 'none'}",
        look="docker ps -a",
    )


@check(
    title="Level 2: the health check detects the hang",
    points=4,
    out_of=3,
    cell="level-2",
    hint=[
        "A useful health check does what a client does: it fetches the page, with a timeout.",
        (
            'Example: --health-cmd "timeout 1 wget -qO- 127.0.0.1:80" --health-interval 1s '
            "--health-retries 2"
        ),
    ],
)
def health(world):
    container = world.container("shop")
    healthcheck = container.details["Config"].get("Healthcheck") or {}
    interval_s = (healthcheck.get("Interval") or 30_000_000_000) / 1e9
    yield expect(
        bool(healthcheck.get("Test")) and interval_s <= 2,
        expected="a health check at least every two seconds",
        found=f"one every {interval_s:g} s" if healthcheck.get("Test") else "no health check",
        look="docker inspect -f '{{json .Config.Healthcheck}}' shop",
    )
    actions = [event["Action"] for event in world.events(type="container", container="shop")]
    yield expect(
        "health_status: healthy" in actions,
        expected="healthy while it works",
        found="never healthy",
        look="docker events --since 10m --until 0s --filter container=shop",
    )
    now = (container.details["State"].get("Health") or {}).get("Status", "no health")
    hangs = (
        world.exec("shop", ["test", "-e", "/tmp/hang"]).exit_code == 0 if container.running else 0
    )
    yield expect(
        now == "unhealthy" and bool(hangs),
        expected="unhealthy, because it hangs",
        found=f"{now}; it {'hangs' if hangs else 'does not hang'}",
        look="docker ps",
    )


@check(
    title="Level 3: you found the cause of the crash loop",
    points=2,
    out_of=3,
    cell="level-3",
    hint=[
        "Wait until docker ps -a shows Exited. Then read the logs and the state.",
        "Example: %docker inspect -f '{{.State.ExitCode}} {{.RestartCount}}' web",
    ],
)
def cause(world):
    for name, expected in zip(("code", "file", "restarts"), crash(world), strict=True):
        answer = str(world.answer(name)).strip()
        yield expect(
            answer == expected,
            expected=f"the right answer to “{name}”",
            found=answer,
            look="docker logs loop; docker inspect loop",
        )


@check(
    title="Level 3: the fixed container runs",
    points=2,
    out_of=3,
    cell="level-3",
    hint=[
        (
            "docker inspect -f '{{index .Args 1}}' loop prints the program. Copy the file in "
            "before the start, or bind-mount it."
        ),
        (
            "Example: %docker create --name demo busybox cat /app.conf, %docker cp app.conf "
            "demo:/, %docker start demo"
        ),
    ],
)
def runs(world):
    container = world.container("loop-fixed")
    yield expect(container.running, expected="running", found=container.state, look="docker ps -a")
    missing = crash(world)[1]
    with recording():  # the file's name is the answer to another question
        readable = (
            container.running and world.exec("loop-fixed", ["test", "-r", missing]).exit_code == 0
        )
    yield expect(
        readable,
        expected="the missing file exists and is readable",
        found="missing or unreadable",
        look="docker exec loop-fixed ls -l /etc",
    )
    # A wrapper that makes the file first is as good; so is a program retyped with other blanks.
    old, new = (
        "".join(" ".join(candidate.command).split())
        for candidate in (world.container("loop"), container)
    )
    yield expect(
        old.partition("-c")[2] in new,
        expected="the same program as in loop",
        found="a different program",
        look="docker inspect -f '{{index .Args 1}}' loop-fixed",
    )
