"""The checks of exercise 03."""

import json
import re
from pathlib import Path

from labkit.checks import Missing, check, expect

MEMORY = 64 * 1024 * 1024
PIDS = 24
PAGE = "the page you need"


def need_limits(world):
    """A machine that cannot enforce a limit is no student's fault."""
    allowed_capabilities = {
        limit["name"]: limit["holds"] for limit in world.status().get("limits", [])
    }
    for name in ("memory", "pids"):
        if not allowed_capabilities.get(name, False):
            raise world.not_gradable(f"this machine enforces no {name} limits")


def require_program(world):
    """Fail the check unless `suspect` runs the program of the setup cell, which does the harm."""
    notebook = json.loads(Path(__file__).with_name("03-confinement.ipynb").read_text("utf-8"))
    sources = "".join("".join(cell["source"]) for cell in notebook["cells"])
    program = re.search(r'PROGRAM = r"""(.*?)"""', sources, re.DOTALL)[1]
    command = " ".join(world.container("suspect").command)
    if "".join(program.split()) not in "".join(command.split()):
        raise Missing(
            "suspect runs the unchanged PROGRAM",
            found="another command",
            look="docker inspect -f '{{.Config.Cmd}}' suspect",
        )


def serves(world):
    """Whether the page is there: a confined program that does not work is no solution."""
    require_program(world)
    answer = world.exec("suspect", ["wget", "-qO-", "http://127.0.0.1:8080/"])
    return expect(
        PAGE in answer.output,
        expected=f"a page that says “{PAGE}”",
        found=answer.output.strip()[:200] or "nothing",
        look="docker exec suspect wget -qO- 127.0.0.1:8080",
    )


@check(
    title="Level 1: memory and processes are limited, and the page is served",
    points=3,
    out_of=3,
    cell="confine",
    hint=[
        "docker run --help lists the cgroup limits: look for memory and pids.",
        "Example: %docker run -d --memory 128m --pids-limit 100 busybox sleep 600",
    ],
)
def limits(world):
    need_limits(world)
    cgroup = world.confinement("suspect")["cgroup"]
    memory, pids = cgroup["memory"]["limit_bytes"], cgroup["pids"]["limit"]
    yield serves(world)
    yield expect(
        0 < memory <= MEMORY,
        expected="at most 64 MiB of memory",
        found=f"{memory} bytes" if memory else "no limit",
        look="docker stats --no-stream suspect",
    )
    yield expect(
        0 < pids <= PIDS,
        expected="at most 24 processes",
        found=str(pids or "no limit"),
        look="docker inspect -f '{{.HostConfig.PidsLimit}}' suspect",
    )


@check(
    title="Level 2: it runs without root, on a read-only file system",
    points=4,
    out_of=4,
    cell="confine",
    hint=[
        "Make the root file system read-only, and mount a tmpfs where the program must write.",
        "A security option stops setuid programs from gaining privileges.",
        (
            "Example: %docker run --read-only --tmpfs /run --user 2000 --security-opt "
            "no-new-privileges busybox id"
        ),
    ],
)
def files(world):
    yield serves(world)
    root = world.exec("suspect", ["grep", " / ", "/proc/mounts"]).stdout.split()
    closed = len(root) > 3 and "ro" in root[3].split(",")
    yield expect(
        closed,
        expected="a read-only root file system",
        found="read-only" if closed else "a writable root file system",
        look="docker exec -u 0 suspect touch /bin/x",
    )
    confinement = world.confinement("suspect")
    # held["uid"] is the UID outside the user namespace, which is not 0 in a rootless lab.
    uids = world.exec("suspect", ["grep", "Uid:", "/proc/1/status"]).stdout.split()[1:]
    yield expect(
        uids and "0" not in uids,
        expected="not root",
        found=f"user {uids[0]}" if uids else "no user ID",
        look="docker exec suspect id",
    )
    yield expect(
        confinement["no_new_privs"],
        expected="no new privileges",
        found="setuid programs can gain privileges",
        look="docker exec suspect grep NoNewPrivs /proc/1/status",
    )


@check(
    title="Level 3: it has no capabilities, and a seccomp filter",
    points=3,
    out_of=3,
    cell="confine",
    hint=[
        (
            "An ordinary user has no effective capabilities, but the bounding set remains. The "
            "default seccomp profile is enough."
        ),
        (
            "Example: %docker run --cap-drop NET_RAW busybox grep Cap /proc/1/status. The name ALL "
            "means every capability."
        ),
    ],
)
def kernel(world):
    yield serves(world)
    confinement = world.confinement("suspect")
    left = sorted(
        {name for capability in confinement["capabilities"].values() for name in capability}
    )
    yield expect(
        not left,
        expected="no capability in any set",
        found=", ".join(left) or "none",
        look="docker exec suspect grep Cap /proc/1/status",
    )
    yield expect(
        confinement["seccomp"]["mode"] == "filter",
        expected="a seccomp filter",
        found=confinement["seccomp"]["mode"],
        look="docker exec suspect grep Seccomp /proc/1/status",
    )


@check(
    title="Level 3: you named the capability and the error",
    points=2,
    out_of=2,
    cell="answers",
    hint=[
        (
            "%lab verdict CONTAINER CALL shows what the filter does with a system call, and which "
            "capability changes that."
        ),
        "Example: %lab verdict suspect sethostname",
    ],
)
def walls(world):
    capability = str(world.answer("capability")).upper().removeprefix("CAP_")
    yield expect(
        capability == "SYS_ADMIN",
        expected="the capability that mount requires",
        found=capability,
        look="%lab verdict suspect mount",
    )
    error = str(world.answer("error")).upper()
    yield expect(
        error == "EPERM",
        expected="the error that a seccomp filter returns for a denied call",
        found=error,
        look="%lab verdict suspect mount",
    )
