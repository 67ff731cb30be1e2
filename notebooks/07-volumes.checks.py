"""The requirements, waits and outcomes of chapter 07, and the answers that test them."""

import re
import secrets
import tarfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from posixpath import normpath
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_image,
    expect_in,
    expect_output,
    expect_running,
)

chapter = Chapter()
chapter.retire("c0d42d76")
chapter.retire("0e9a9973 1de7b6d2 209b3309 46532b3d 543aa998 8e6895ab 9ca8f9c3 da409a76 daaa7037")
chapter.retire("f28c2ce1")
chapter.retire("150e81a6 614ad606 ba069c32")
chapter.retire("3828f643 fa11c977")
chapter.retire("28811ddc")
chapter.retire("33cc8d73")
chapter.retire("31cf3bf9")
chapter.retire("e25905db")
chapter.retire("660e573d")

FOR_SHOP = Wait("the shop to listen", "docker logs shop", until="listens", container="shop")


def mounts_of(world: Attempt, name: str) -> dict[str, Any]:
    """Return a container's mounts by their paths in it."""
    return {mount["Destination"].rstrip("/"): mount for mount in world.inspect(name)["Mounts"]}


def describe(mounts: dict[str, Any]) -> list[str]:
    return [
        f"{mount['Type']} {mount.get('Name') or mount.get('Source')} at {path}"
        for path, mount in mounts.items()
    ]


# -- Part 07.1 ------------------------------------------------------------------------------------


chapter.step("read orders", waits=[FOR_SHOP.before_line("--post-data")])


# Gap: %docker run -d --name shop -v ____ shop:1
step = chapter.step(
    "mount volume",
    hint="The form is `NAME:PATH`, with an absolute path in the container.",
    mistakes={
        "^/data:": (
            "The order is reversed: the source comes first, then the path in the container."
        ),
        r"^\.?/orders": (
            "A source that begins with `/` or `./` is a path on the host. A volume's name has "
            "no slash."
        ),
    },
    # A bind mount leaves a directory, which the advice would then suggest instead of the volume.
    undo=["rmdir orders"],
    right=["orders:/data/:rw"],
    failing=["/data:orders"],
)


@step.check(title="`shop` mounts the volume `orders`", wrong=["./orders:/data"])
def mounts_volume(world: Attempt) -> Verdict:
    sources = [
        mount.get("Name") or mount.get("Source") for mount in world.inspect("shop")["Mounts"]
    ]
    return expect_in(
        "orders", sources, hint="The name of the volume, `orders`, comes before the colon."
    )


@step.check(title="the volume is mounted on the directory of the orders", wrong=["orders:/orders"])
def mounts_at_data(world: Attempt) -> Verdict:
    return expect_in(
        "volume orders at /data",
        describe(mounts_of(world, "shop")),
        hint="Mount it on the directory in which the shop writes `orders.txt`.",
    )


chapter.step("open shop", waits=[FOR_SHOP.before_line("--post-data")])


chapter.step("kept orders", waits=[FOR_SHOP.after_cell()])


chapter.step("upgrade", waits=[FOR_SHOP.before_line("wget")])


# The new container says `no orders`. What is your guess?
step = chapter.step(
    "find the cause",
    hint="The container is `shop`. Two of the guesses are about its mount.",
    mistakes={"exec .*ls": "`/data` is empty, but that fits all three guesses. What is mounted?"},
    right=["inspect shop", "volume ls"],
)


def shows_other_volume(world: Attempt) -> bool:
    return bool(re.search(r"\border\b", world.output))


@step.check(title="the output shows the cause", wrong=["logs shop", "exec shop ls -lR /data"])
def shows_cause(world: Attempt) -> Verdict:
    return expect(
        shows_other_volume(world),
        expected="evidence for one of the guesses",
        found="nothing that decides",
        hint="Print the mounts of `shop`. After the repair, first run the script again.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the container has another volume" if shows_other_volume(world) else None


chapter.step("repair", waits=[FOR_SHOP.after_cell()])


step = chapter.step(
    "Task 07.1",
    hint="Look for `--volume` in `%docker run --help`. The container must keep running.",
    mistakes={
        r"busybox\S*\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        ),
        "/audit:/?orders": "The source comes first: `NAME:PATH`.",
    },
    right=[
        (
            "%docker run --detach --mount source=orders,target=/audit,readonly --name audit "
            "busybox:latest sleep 1d"
        )
    ],
    failing=["%docker run -d --name audit -v /audit:orders busybox sleep 1d"],
)

step.require_container("audit", "busybox", "sleep 1d")


@step.check(
    title="it sees the volume `orders` at `/audit`",
    wrong=[
        "%docker run -d --name audit -v order:/audit busybox sleep 1d",
        "%docker run -d --name audit -v /audit busybox sleep 1d",
        "%docker run -d --name audit --volumes-from shop busybox sleep 1d",
    ],
)
def sees_orders(world: Attempt) -> Verdict:
    return expect_in(
        "volume orders at /audit",
        describe(mounts_of(world, "audit")),
        hint="Check the name and the path in `-v NAME:PATH`. A misspelled or missing name "
        "creates a new, empty volume.",
    )


# -- Part 07.2 ------------------------------------------------------------------------------------


# !mkdir -p site && echo "version 1" > site/message.txt
chapter.step(
    "bind mount",
    waits=[
        Wait(
            "the web server to answer",
            "docker exec web wget -qO- 127.0.0.1:8080",
            until="version",
            container="web",
        ).before_line("wget")
    ],
)


# We change the file on the host, and do not restart the container. What does the web server …
step = chapter.step("edit on host")


@step.outcome
def _(world: Attempt) -> str | None:
    return world.output.strip()


# Gap: %docker run --rm -v ./project:/app ____ app:dev
step = chapter.step(
    "node modules",
    hint="Mount an anonymous volume on the directory of the dependencies.",
    mistakes={"tmpfs": "A tmpfs always starts empty."},
    right=["--mount type=volume,target=/app/node_modules", "-v app-modules:/app/node_modules"],
)


@step.check(title="the container sees the source code", wrong=["--entrypoint true"])
def sees_source(world: Attempt) -> Verdict:
    return expect_in(
        "/app/server.js",
        world.output,
        hint="Leave the bind mount at `/app`. Add a mount for a directory inside it.",
    )


@step.check(
    title="it sees the image's dependencies",
    wrong=["--tmpfs /app/node_modules", "-v ./modules:/app/node_modules"],
)
def sees_dependencies(world: Attempt) -> Verdict:
    return expect_in(
        "/app/node_modules/express",
        world.output,
        hint="Only an empty volume is filled with the files that the image has at its mount point.",
    )


step = chapter.step(
    "Task 07.2",
    hint="Each mount needs its own option before the image name. See `--volume` and `--tmpfs` "
    "in `%docker run --help`.",
    mistakes={
        r"busybox\S*\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        )
    },
    right=[
        (
            '%docker run -d --name preview --mount "type=bind,src=$(pwd)/site,dst=/www,readonly" '
            "--mount type=tmpfs,dst=/cache busybox sleep 1d"
        )
    ],
)

step.require_container("preview", "busybox", "sleep 1d")


@step.check(
    title="the directory `site` is mounted at `/www`",
    wrong=["%docker run -d --name preview -v site:/www:ro --tmpfs /cache busybox sleep 1d"],
)
def mounts_site(world: Attempt) -> Verdict:
    mounts = mounts_of(world, "preview")
    site = (world.variables["work"] / "site").resolve()
    kind = dig(mounts, "/www", "Type")
    hint = ""
    if kind == "volume":
        hint = "A source without `/` or `./` is the name of a volume. Write `./site`."
    return expect(
        kind == "bind" and Path(mounts["/www"]["Source"]).resolve() == site,
        expected=f"bind {site} at /www",
        found=", ".join(describe(mounts)) or "no mounts",
        hint=hint,
    )


@step.check(
    title="that mount is read-only",
    wrong=["%docker run -d --name preview -v ./site:/www --tmpfs /cache busybox sleep 1d"],
)
def is_read_only(world: Attempt) -> Verdict:
    is_writable = mounts_of(world, "preview")["/www"]["RW"]
    return expect_equal(
        "writable" if is_writable else "read-only",
        "read-only",
        hint="A bind mount is writable by default. Add `:ro`.",
    )


@step.check(
    title="a tmpfs is mounted at `/cache`",
    wrong=["%docker run -d --name preview -v ./site:/www:ro -v /cache busybox sleep 1d"],
)
def has_tmpfs(world: Attempt) -> Verdict:
    lines = world.read("docker exec preview cat /proc/mounts").splitlines()
    filesystems = {line.split()[1]: line.split()[2] for line in lines}
    return expect_equal(
        filesystems.get("/cache", "no mount"),
        "tmpfs",
        hint="A tmpfs has its own option, `--tmpfs PATH`.",
    )


# -- Part 07.3 ------------------------------------------------------------------------------------


BACKUP = "docker run --rm -v $1:/in -v ./backup:/out busybox:1.38 tar cf /out/$1.tar -C /in ."

step = chapter.step(
    "Task 07.3a",
    undo=["rm -f backup/feed.tar"],
    hint="One `docker run` is enough. Which two mounts does `tar` need, and at which paths does "
    "it see them?",
    mistakes={
        r"%docker": "`%docker` works only in a notebook. In a script, write `docker`.",
        r"-v\s+backup:": "Without `./`, `backup` is the name of a volume, and not your directory.",
    },
    right=[
        'docker run --rm --mount "src=$1,dst=/v" -w /v busybox:1.38 tar c . > "backup/$1.tar"',
        """
        set -e
        id=$(docker create -v "$1:/data" busybox:1.38)
        docker cp "$id:/data/." - > "backup/$1.tar"
        docker rm "$id"
        """,
    ],
    failing=["%" + BACKUP],
)


def try_backup(world: Attempt) -> tuple[list[str] | None, list[str]]:
    """Back up a new volume with the learner's script.

    Return the files in the archive, or None if there is none, and the containers that remain.
    """
    volume = f"labkit-check-{secrets.token_hex(4)}"
    archive, files = Path("backup", f"{volume}.tar"), None
    world.read(f"docker run --rm -v {volume}:/v busybox:1.38 touch /v/order /v/.hidden")
    try:
        world.run(f"sh backup.sh {volume}")
        with suppress(OSError, tarfile.TarError), tarfile.open(archive) as content:
            files = sorted(normpath(member.name) for member in content if member.isfile())
    finally:
        containers = world.read(f"docker ps -aq --filter volume={volume}").split()
        for container in containers:
            world.read(f"docker rm -f {container}")
        world.read(f"docker volume rm {volume}")
        archive.unlink(missing_ok=True)
    return files, containers


@step.check(
    title="for any volume, it writes `backup/NAME.tar`",
    wrong=[BACKUP.replace("$1", "feed"), BACKUP.replace("./backup", "backup")],
)
def writes_archive(world: Attempt) -> Verdict:
    if re.search(r"\$\{?1", Path("backup.sh").read_text("utf-8", errors="replace")):
        hint = "Mount `./backup`, and let `tar` write `$1.tar` below that mount point."
    else:
        hint = "Write `$1` for the name of the volume, and in the name of the archive."
    return expect(
        try_backup(world)[0] is not None,
        expected="an archive with the name of a new volume",
        found="no such archive in `backup`",
        hint=hint,
    )


@step.check(
    title="the archive has the volume's files",
    wrong=[BACKUP.replace("-v $1:", "-v feed:"), BACKUP.replace("-C /in .", "/in")],
)
def archives_files(world: Attempt) -> Verdict:
    files = try_backup(world)[0] or []
    if any(name.endswith("/order") for name in files):
        hint = "The paths include the mount point, so a restore would add a directory. Use `-C`."
    else:
        hint = "Mount the volume `$1`, and pack `.` in that directory. `*` omits hidden files."
    return expect_equal(files, [".hidden", "order"], hint=hint)


@step.check(title="it leaves no container behind", wrong=[BACKUP.replace("--rm ", "")])
def leaves_no_container(world: Attempt) -> Verdict:
    return expect(
        not try_backup(world)[1],
        expected="no container that uses the volume",
        found="one more after each backup",
        hint="`--rm` removes a container when its command has ended.",
    )


# A process with user ID 1000 writes to a new volume. What happens?
step = chapter.step("write as user")


@step.outcome
def _(world: Attempt) -> str | None:
    return next(
        (
            choice
            for text, choice in {
                "Permission denied": "Permission denied",
                "written": "it works",
            }.items()
            if text in world.output
        ),
        None,
    )


COPY = "%docker run --rm -v orders:/from -v trial:/data shop:1 cp /from/orders.txt /data"
REHEARSAL = "%docker run -d --name rehearsal"

step = chapter.step(
    "Task 07.3",
    hint="Docker has no command that copies a volume. What can reach two volumes at once?",
    right=[
        f"{COPY}\n{REHEARSAL} --mount source=trial,target=/data shop:1",
        f"""
        %docker run --rm -v orders:/in -v ./backup:/out busybox:1.38 tar cf /out/o.tar -C /in .
        %docker run --rm -v trial:/out -v ./backup:/in busybox:1.38 tar xf /in/o.tar -C /out
        {REHEARSAL} -v trial:/srv -e DATA_DIR=/srv shop:1
        """,
    ],
)


def data_directory(world: Attempt) -> str:
    return world.container("rehearsal").env.get("DATA_DIR", "/data").rstrip("/")


@step.check(
    title="the shop `rehearsal` runs, as its own user",
    wrong=[COPY, f"{REHEARSAL} --user 0 shop:1"],
)
def rehearsal_runs(world: Attempt) -> Iterator[Verdict]:
    yield expect_running(world, "rehearsal")
    yield expect_image(world.container("rehearsal").image, "shop:1")
    yield expect_equal(
        world.inspect("rehearsal")["Config"]["User"].partition(":")[0],
        "1000",
        hint="The real shop does not run as root. Change the owner of the files instead.",
    )


@step.check(
    title="it does not use the volume `orders`",
    hint="Copy the files into a second volume, with a temporary container that mounts both.",
    wrong=[f"{REHEARSAL} -v orders:/data shop:1"],
)
def spares_real_orders(world: Attempt) -> Verdict:
    directory = data_directory(world)
    return expect(
        dig(mounts_of(world, "rehearsal"), directory, "Name") != "orders",
        expected=f"a copy at {directory}",
        found="the real volume",
        hint="Containers that mount the same volume have the same files.",
    )


@step.check(
    title="it has all the real orders",
    wait_s=5,
    hint="A temporary container can mount `orders` and a new volume, and copy between them.",
    wrong=[f"{REHEARSAL} -v trial:/data shop:1"],
)
def has_real_orders(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker exec rehearsal wget -T 2 -qO- 127.0.0.1:8080/orders"),
        world.read("docker run --rm -v orders:/data busybox:1.38 cat /data/orders.txt"),
        hint="The shop reads `/data/orders.txt`, and a new volume has no such file.",
    )


@step.check(
    title="it can add an order",
    hint="A copy that root makes belongs to root. `cp -a` and `tar` keep the owner.",
    wrong=[f"{COPY}\n{REHEARSAL} -v trial:/data:ro shop:1"],
)
def can_add_order(world: Attempt) -> Verdict:
    return expect_output(
        world.run(f"docker exec rehearsal sh -c 'true >> {data_directory(world)}/orders.txt'"),
        hint="The shop is user 1000. Look at the copy with `ls -ln`, and at how it is mounted.",
    )
