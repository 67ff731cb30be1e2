"""The checks of exercise 03."""

import re
from collections.abc import Iterator

from labkit.checks import Missing, Verdict, World, check, eventually, expect, expect_in, recording
from labkit import incidents as incident

INSTALLER_CAPABILITIES = 0b1001


def require_unchanged(world: World, name: str, script: str) -> None:
    """Fail the check unless a container has the vendor's image, and no mount hides `script`."""
    details = world.inspect(name)
    if details["Image"] != world.image("converter:1")["Id"]:
        raise Missing(f"{name} runs converter:1", found="another image")
    is_hidden = any(mount["Destination"] == script for mount in details["Mounts"])
    if is_hidden or any(change["Path"] == script for change in world.changes(name)):
        raise Missing(f"the vendor's {script}", found="another file in its place")


def expect_default_filter(world: World, name: str) -> Verdict:
    host = world.inspect(name)["HostConfig"]
    options = [option for option in host.get("SecurityOpt") or () if option.startswith("seccomp")]
    return expect(
        not host["Privileged"] and all(option.endswith("builtin") for option in options),
        expected="Docker's seccomp filter",
        found="another filter, or none",
    )


@check(
    title="Level 1: the running container has both limits",
    level=1,
    points=1,
    out_of=2,
    cell="level-1-update",
    hint=[
        "A cgroup's limits can change while its processes run.",
        "`--memory-swap` is memory plus swap, so it cannot be less than `--memory`.",
    ],
)
def limits(world: World) -> Iterator[Verdict]:
    enforced = {limit["name"] for limit in world.status()["limits"] if limit["holds"]}
    for name in ("memory", "pids"):
        if name not in enforced:
            raise world.not_gradable(f"this machine enforces no {name} limits")
    if "in-use" not in world.container("office").labels:
        raise Missing("the container that the given cell started", found="a new one")
    cgroup = world.confinement("office")["cgroup"]
    memory, pids = cgroup["memory"]["limit_bytes"] / 2**20, cgroup["pids"]["limit"]
    yield expect(
        0 < memory <= 64,
        expected="at most 64 MB",
        found=f"{memory:g} MB" if memory else "no limit",
        look="docker stats --no-stream office",
    )
    yield expect(0 < pids <= 24, expected="at most 24 processes", found=pids or "no limit")


@check(
    title="Level 2: the converter works without privileges",
    level=2,
    points=3,
    out_of=4,
    cell="level-2-confined",
    hint=[
        "If it exits, `docker logs confined` says where it could not write.",
        "`docker diff office` lists what it writes. Only one directory is needed for its work.",
    ],
)
def confined(world: World) -> Iterator[Verdict]:
    world.require_user_ids()
    require_unchanged(world, "confined", "/convert.sh")
    command = " ".join(world.container("confined").command)
    if not re.fullmatch(r"(/bin/)?sh /?convert\.sh", command):
        raise Missing("the image's default command", found=command)
    confinement = world.confinement("confined")
    works = eventually(lambda: expect_in("converted test.txt", world.logs("confined")), 10)
    if not works:
        yield works
        return
    user = world.exec("confined", ["id", "-u"]).stdout.strip()
    yield expect(user != "0", expected="another user than root", found=f"user {user}")
    yield expect(
        confinement["no_new_privs"],
        expected="no new privileges",
        found="setuid programs can gain privileges",
    )
    capabilities = sorted(set().union(*confinement["capabilities"].values()))
    yield expect_default_filter(world, "confined") and expect(
        not capabilities, expected="no capability in any set", found=", ".join(capabilities)
    )
    is_read_only = world.inspect("confined")["HostConfig"]["ReadonlyRootfs"]
    filesystem = world.exec("confined", ["sh", "-c", 'stat -f -c %T "$SPOOL"']).stdout.strip()
    yield expect(
        is_read_only and filesystem == "tmpfs",
        expected="a read-only root, and its work in memory",
        found=f"its work is on {filesystem}" if is_read_only else "a writable root",
    )


@check(
    title="Level 3: the installer succeeds with the fewest capabilities",
    level=3,
    points=3,
    cell="level-3-installer",
    hint=[
        "Begin with no capability, read the error, and add one at a time.",
        "Who owns the directory when the second error occurs?",
    ],
)
def installer(world: World) -> Verdict:
    world.require_user_ids()
    require_unchanged(world, "installer", "/install.sh")
    container = world.container("installer")
    paths = [change["Path"] for change in world.changes("installer")]
    paths += [mount["Destination"] for mount in container.details["Mounts"]]
    has_run = "install.sh" in " ".join(container.command) and {"/srv", "/srv/archive"} & {*paths}
    # A container can print anything, so the installer runs once more with the same privileges.
    host = container.details["HostConfig"]
    privileges = {field: host.get(field) for field in ("CapAdd", "CapDrop")}
    user = container.details["Config"].get("User", "")
    with (
        recording(),
        world.disturber.trial_container("converter:1", user=user, **privileges) as trial,
    ):
        output = world.exec(trial, ["sh", "/install.sh"]).output
    bounding_set = re.search(r"CapBnd:\s+([0-9a-f]+)", output)
    mask = int(bounding_set[1], 16) if bounding_set else 0
    return (
        expect_in("installed", world.logs("installer"), look="docker logs installer")
        and expect(has_run, expected="the installer has run", found="it has installed nothing")
        and expect_default_filter(world, "installer")
        and expect_in("installed", output)
        and expect(
            mask == INSTALLER_CAPABILITIES,
            expected="only the capabilities that it needs",
            found=f"{mask.bit_count()} capabilities",
        )
    )


@check(
    title="Level 4: the archiver works, and is still confined",
    level=4,
    points=3.5,
    cell="incident-repair",
    hint=incident.hints("confinement"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "confinement")


@check(
    title="Level 4: you found the evidence",
    level=4,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("confinement", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "confinement")
