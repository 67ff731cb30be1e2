"""The checks of exercise 07."""

from labkit.checks import check, expect

VOLUME = "ledger-data"


def amounts(world):
    """The numbers that the accident's cell wrote for this seed."""
    return [(world.seed * 37 + number * 53) % 90 + 10 for number in range(12)]


def mount_at(container, target):
    """The mount of a container at `target`, or {}."""
    return next(
        (mount for mount in container.details["Mounts"] if mount["Destination"] == target), {}
    )


@check(
    title="Level 1: you found the data",
    points=3,
    out_of=1,
    cell="level-1",
    hint=[
        (
            "docker rm without -v leaves anonymous volumes behind. List them with docker volume ls "
            "-f dangling=true."
        ),
        "Example: %docker run --rm -v VOLUME:/look:ro busybox ls /look",
    ],
)
def total(world):
    answer = world.answer("total")
    yield expect(
        str(answer).strip() == str(sum(amounts(world))),
        expected="the sum of the lines in amounts",
        found=repr(answer),
        look="docker run --rm -v VOLUME:/look:ro busybox cat /look/amounts",
    )


@check(
    title="Level 2: the ledger is in a named volume",
    points=4,
    out_of=4,
    cell="level-2",
    hint=[
        (
            "A temporary container that mounts both volumes can copy the files and, as root, "
            "change their owner."
        ),
        (
            'Example: %docker run --rm -v old:/old -v new:/new busybox sh -c "cp -a /old/. /new/ '
            '&& chown -R 2000 /new"'
        ),
    ],
)
def back(world):
    world.require_user_ids()
    container = world.container("ledger")
    yield expect(container.running, expected="running", found=container.state, look="docker ps -a")
    mount = mount_at(container, "/var/ledger")
    yield expect(
        mount.get("Name") == VOLUME and mount.get("RW"),
        expected=f"the volume {VOLUME} at /var/ledger, writable",
        found=f"{mount.get('Name') or mount.get('Source') or 'nothing'} there",
        look="docker inspect -f '{{json .Mounts}}' ledger",
    )
    lines = world.exec("ledger", ["cat", "/var/ledger/amounts"]).stdout.split()
    expected = [str(amount) for amount in amounts(world)]
    yield expect(
        lines[: len(expected)] == expected,
        expected="every line of the old ledger",
        found=f"{len(lines)} lines" if lines else "no file amounts",
        look="docker exec ledger cat /var/ledger/amounts",
    )
    user = world.exec("ledger", ["id", "-u"]).stdout.strip()  # also where an image says who it is
    may = world.exec("ledger", ["test", "-w", "/var/ledger/amounts"]).exit_code == 0
    yield expect(
        user == "1000" and may,
        expected="user 1000, with write permission",
        found=f"user {user or 'unknown'}, {'with' if may else 'without'} write permission",
        look="docker exec ledger ls -ln /var/ledger",
    )


@check(
    title="Level 3: the auditor can read but not write",
    points=2,
    out_of=2,
    cell="level-3",
    hint=[
        "Several containers can mount one volume, each with its own options.",
        "Example: %docker run -d -v config:/config:ro busybox sleep 3600",
    ],
)
def auditor(world):
    container = world.container("auditor")
    yield expect(container.running, expected="running", found=container.state, look="docker ps -a")
    mounts = [mount for mount in container.details["Mounts"] if mount.get("Name") == VOLUME]
    modes = {mount["Destination"]: "writable" if mount["RW"] else "read only" for mount in mounts}
    yield expect(
        "/audit" in modes and "writable" not in modes.values(),
        expected=f"the volume {VOLUME} at /audit, and nowhere writable",
        found=", ".join(f"{mode} at {path}" for path, mode in modes.items()) or "it is not mounted",
        look="docker inspect -f '{{json .Mounts}}' auditor",
    )


@check(
    title="Level 3: the exercise's unused volumes are gone",
    points=1,
    out_of=1,
    cell="level-3",
    hint=[
        "docker volume --help lists a command that removes unused anonymous volumes.",
        "Example: %docker volume prune -f --filter label=team=shop.",
    ],
)
def tidy(world):
    world.container("auditor")
    names = [volume["Name"] for volume in world.volumes(dangling="true", label="exercise=07")]
    yield expect(
        not names,
        expected="no unused volumes with the label exercise=07",
        found=", ".join(name[:12] for name in names) or "none",
        look="docker volume ls -f dangling=true -f label=exercise=07",
    )
