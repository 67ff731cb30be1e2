"""The requirements, waits and outcomes of chapter 03, and the answers that test them."""

import re

from labkit.checks import Attempt, Chapter, Verdict, expect, expect_equal, expect_in, expect_output

chapter = Chapter()
chapter.retire("dc153d66")
chapter.retire("2bf8d52b 4bdbebd4 57221cda 5d8fae37 c90c991f d560379d ecb25f0a")
chapter.retire("96b0a31b")
chapter.retire("03a4a4b1")

NET_RAW = 1 << 13


def process_status(world: Attempt, container: str, field: str) -> str:
    """Return the first value of a field in the kernel's status of a container's main process."""
    return world.read(f"docker exec {container} grep ^{field}: /proc/1/status").split()[1]


# -- Part 03.1 ------------------------------------------------------------------------------------


# How many of the four privileged operations does the kernel allow?
step = chapter.step("privileged operations")


@step.outcome
def _(world: Attempt) -> str | None:
    denied = re.findall(
        r"(?mi)^(?:date|mount|hostname|dmesg): .*(?:not permitted|permission denied)", world.output
    )
    if any(status for _, status in world.statuses):
        return {4: "none", 2: "two of them"}.get(len(denied))
    return "all four"


# With `--cap-drop ALL`, root appends a line to `/etc/passwd`, and then runs `chown`.
step = chapter.step("drop chown")


@step.outcome
def _(world: Attempt) -> str | None:
    if "owner changed" in world.output:
        return "both"
    if "Operation not permitted" not in world.output:
        return None
    return "only the write" if "written" in world.output.splitlines() else "neither"


# Gap: %docker run --rm --cap-drop ALL ____ busybox sh -c 'chown 1000 /tmp && echo "owner …
step = chapter.step(
    "add chown",
    hint="Write the option that adds a capability, then the capability's name. `man 7 "
    "capabilities` lists the names.",
    mistakes={
        "^(CAP_)?CHOWN$": "The name needs its option in front: `--cap-add`.",
        "(?i)^(?!.*CHOWN).*(SYS_ADMIN|FOWNER)": (
            "That capability does not allow changing a file's owner. The right one is named "
            "after the system call."
        ),
    },
    right=["--cap-add=cap_chown"],
    failing=["CHOWN", "--cap-add FOWNER"],
)


@step.check(
    title="`chown` works with a single capability",
    wrong=["--privileged", "--cap-add CHOWN --cap-add KILL"],
)
def has_one_capability(world: Attempt) -> Verdict:
    return expect_equal(
        world.search(r"CapBnd:\s+(\w+)")[1],
        "0000000000000001",
        hint="`CapBnd` shows more than one capability. Add only the one that `chown` needs.",
    )


step = chapter.step(
    "Task 03.1",
    hint="Combine `--cap-drop` and `--cap-add` before the image name. See `%docker run --help`.",
    mistakes={
        r"busybox\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        ),
        "privileged": (
            "`--privileged` grants every capability. This container must have only one."
        ),
    },
    right=[
        (
            "%docker container run --detach --cap-add=CAP_NET_RAW --cap-drop=all --name monitor "
            "busybox:latest sleep 1d"
        )
    ],
)

step.require_container("monitor", "busybox", "sleep 1d")


@step.check(
    title="it has the capability `NET_RAW`",
    wrong=["%docker run -d --name monitor --cap-drop ALL --cap-add NET_ADMIN busybox sleep 1d"],
)
def has_net_raw(world: Attempt) -> Verdict:
    mask = int(process_status(world, "monitor", "CapBnd"), 16)
    return expect(
        mask & NET_RAW,
        expected=f"the bit {NET_RAW:#x} in CapBnd",
        found=f"{mask:#x}",
        hint="After dropping all capabilities, add this one with `--cap-add`.",
    )


@step.check(
    title="it has no other capability",
    wrong=[
        "%docker run -d --name monitor --cap-add NET_RAW busybox sleep 1d",
        (
            "%docker run -d --name monitor --cap-drop ALL --cap-add NET_RAW --cap-add KILL "
            "busybox sleep 1d"
        ),
        (
            "%docker run -d --name monitor --cap-drop ALL --cap-add NET_RAW --privileged busybox "
            "sleep 1d"
        ),
    ],
)
def has_no_other(world: Attempt) -> Verdict:
    count = int(process_status(world, "monitor", "CapBnd"), 16).bit_count()
    hint = "Drop `ALL`, and add only the capability that the monitor needs."
    if not world.inspect("monitor")["HostConfig"].get("CapDrop"):
        hint = "`--cap-add` adds to the 14 defaults. Drop `ALL` as well."
    return expect(count == 1, expected="1 capability", found=f"{count} capabilities", hint=hint)


# -- Part 03.2 ------------------------------------------------------------------------------------


# Can root mount a filesystem without the seccomp filter, but with the default capabilities?
step = chapter.step("without seccomp")


@step.outcome
def _(world: Attempt) -> str | None:
    if "mounted" in world.output.split():
        return "yes"
    return "no" if "permission denied" in world.output.lower() else None


step = chapter.step(
    "Task 03.2",
    hint="You need `--user` and two security options. `%docker inspect -f "
    "'{{.HostConfig.SecurityOpt}}' NAME` shows those of a container.",
    mistakes={
        r"busybox\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        ),
        "--no-new-privileges|--seccomp": (
            "These are values of `--security-opt`, not options of their own."
        ),
    },
    right=[
        (
            "%docker run -d -u 1000:1000 --security-opt=seccomp=./no-mkdir.json --security-opt "
            "no-new-privileges=true --name hardened busybox sleep 1d"
        )
    ],
    failing=["%docker run -d --name hardened --user 1000 --no-new-privileges busybox sleep 1d"],
)

step.require_container("hardened", "busybox", "sleep 1d")


@step.check(
    title="it runs as UID 1000",
    wrong=[
        (
            "%docker run -d --name hardened --security-opt no-new-privileges --security-opt "
            "seccomp=no-mkdir.json busybox sleep 1d"
        )
    ],
)
def has_uid(world: Attempt) -> Verdict:
    return expect_equal(
        process_status(world, "hardened", "Uid"), "1000", hint="Choose the user with `--user`."
    )


@step.check(
    title="it cannot gain new privileges",
    wrong=[
        (
            "%docker run -d --name hardened --user 1000 --security-opt seccomp=no-mkdir.json "
            "busybox sleep 1d"
        )
    ],
)
def gains_no_privileges(world: Attempt) -> Verdict:
    flag = process_status(world, "hardened", "NoNewPrivs")
    return expect_equal(
        f"NoNewPrivs: {flag}",
        "NoNewPrivs: 1",
        hint="Add `--security-opt no-new-privileges`. Repeat `--security-opt`, once for each "
        "setting.",
    )


@step.check(
    title="the seccomp profile denies `mkdir`",
    wrong=[
        (
            "%docker run -d --name hardened --user 1000 --security-opt no-new-privileges busybox "
            "sleep 1d"
        )
    ],
)
def denies_mkdir(world: Attempt) -> Verdict:
    result = world.run("docker exec hardened mkdir /dev/shm/probe")
    return expect_in(
        "Operation not permitted",
        result.stderr or "it succeeded",
        hint="Name the file with `--security-opt seccomp=FILE`. Repeat `--security-opt`, once "
        "for each setting.",
    )


# -- Part 03.3 ------------------------------------------------------------------------------------


# Root in the container writes to `/proc/sys/kernel/printk`. What is the result?
step = chapter.step("write to proc")


@step.outcome
def _(world: Attempt) -> str | None:
    return next(
        (
            choice
            for text, choice in {
                "Read-only file system": "Read-only file system",
                "Operation not permitted": "Operation not permitted",
            }.items()
            if text in world.output
        ),
        None,
    )


# The container has `--memory 32m`. What is its exit code?
step = chapter.step("out of memory")


@step.outcome
def _(world: Attempt) -> str | None:
    return world.search(r"OOMKilled: \w+, exit code (\d+)")[1]


# A container has no capabilities, and the socket is mounted read-only. Can it start a …
step = chapter.step("mounted socket")


@step.outcome
def _(world: Attempt) -> str | None:
    if int(world.search(r"CapEff:\s+(\w+)")[1], 16).bit_count() > 14:
        return "yes"
    return None


step = chapter.step(
    "Task 03.3",
    hint="You need three options besides `-d` and `--name`. Try `%docker run --help | grep -E "
    "'read|tmpfs|pids'`.",
    mistakes={
        r"busybox\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        ),
        "ulimit": (
            "`--ulimit nproc` counts the processes of a user, not of a container. Use the "
            "cgroup limit `--pids-limit`."
        ),
    },
    right=[
        (
            "%docker run -d --pids-limit=20 --mount type=tmpfs,target=/tmp --read-only --name "
            "confined busybox sleep 1d"
        )
    ],
)

step.require_container("confined", "busybox", "sleep 1d")


@step.check(
    title="its root filesystem is read-only",
    wrong=["%docker run -d --name confined --tmpfs /tmp --pids-limit 20 busybox sleep 1d"],
)
def is_read_only(world: Attempt) -> Verdict:
    is_set = world.inspect("confined")["HostConfig"]["ReadonlyRootfs"]
    return expect_equal(
        "read-only" if is_set else "writable",
        "read-only",
        hint="`--read-only` makes the root filesystem read-only.",
    )


@step.check(
    title="`/tmp` is writable",
    wrong=["%docker run -d --name confined --read-only --pids-limit 20 busybox sleep 1d"],
)
def can_write_tmp(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker exec confined touch /tmp/probe"),
        hint="`--read-only` also applies to `/tmp`. Mount a tmpfs there.",
    )


@step.check(
    title="it is limited to 20 processes",
    wrong=[
        (
            "%docker run -d --name confined --read-only --tmpfs /tmp --ulimit nproc=20 busybox "
            "sleep 1d"
        )
    ],
)
def has_pids_limit(world: Attempt) -> Verdict:
    return expect_equal(
        world.inspect("confined")["HostConfig"].get("PidsLimit"),
        20,
        hint="Use the cgroup limit for PIDs, as for `small`.",
    )
