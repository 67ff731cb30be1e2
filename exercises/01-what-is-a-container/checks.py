"""The checks of exercise 01."""

from collections.abc import Iterator

from labkit.checks import Verdict, World, check, expect, expect_equal, expect_in
from labkit import incidents as incident

MOUNTS = 'jail.run("cat /proc/mounts")'


def own_namespace(world: World, kind: str, purpose: str) -> Verdict:
    box = world.box("jail")
    return expect(
        box["namespaces"][kind] != box["host_namespaces"][kind],
        expected=f"its own namespace for {purpose}",
        found="the host's",
        look="a cell with only `jail` in it",
    )


def require_limits(world: World) -> None:
    enforced = {limit["name"] for limit in world.status()["limits"] if limit["holds"]}
    for name in ("memory", "pids"):
        if name not in enforced:
            raise world.not_gradable(f"this machine enforces no {name} limits")


def within_limits(world: World) -> Iterator[Verdict]:
    cgroup = world.cgroup("jail")
    require_limits(world)
    megabytes = (cgroup.get("memory_limit_bytes") or 0) / 2**20
    for limit, maximum, unit in (
        (megabytes, 24 + world.seed % 5 * 4, "MB"),
        (cgroup.get("pids_limit") or 0, 20 + world.seed % 7, "processes"),
    ):
        yield expect(
            0 < limit <= maximum,
            expected=f"at most {maximum} {unit}",
            found=f"{limit:g} {unit}" if limit else "no limit",
            look="jail.limits()",
        )


@check(
    title="Level 1: the jail has its own hostname and shared memory",
    level=1,
    points=1,
    out_of=2,
    cell="level-1-namespaces",
    hint=[
        "Part 2 of the chapter has a table of the eight namespaces. You need two of them.",
        "Unshare a namespace before you change anything in it.",
    ],
)
def hostname(world: World) -> Iterator[Verdict]:
    has_name = expect_equal(world.box("jail")["hostname"], "jail", look='jail.run("hostname")')
    yield own_namespace(world, "uts", "the hostname") and has_name
    yield own_namespace(world, "ipc", "shared memory and message queues")


@check(
    title="Level 2: the jail sees only its own processes",
    level=2,
    points=1,
    out_of=2,
    cell="level-2-isolation",
    hint=[
        "ps reads /proc. A new PID namespace needs a new proc mount, in its own mount namespace.",
        "Mount it below the directory that will become the root.",
    ],
)
def processes(world: World) -> Iterator[Verdict]:
    yield own_namespace(world, "pid", "process IDs")
    has_proc = expect_in("/proc", world.box("jail")["mounts"], look="jail.ps()")
    yield own_namespace(world, "mnt", "mounts") and has_proc


@check(
    title="Level 2: the host's files are unreachable, and /tmp is mounted",
    level=2,
    points=2,
    out_of=2,
    cell="level-2-isolation",
    hint=[
        "chroot leaves the old root mounted. Which system call replaces it?",
        "The arguments of mount are a source, a target and a type. A tmpfs accepts any source.",
    ],
)
def root(world: World) -> Iterator[Verdict]:
    box = world.box("jail")
    has_root = expect(
        box["pivoted"], expected="its own root mount", found="the host's, or only a chroot"
    )
    directories = {target.split("/")[1] for target in box["mounts"]}
    others = sorted(directories - {"", "proc", "dev", "sys", "tmp"})
    yield has_root and expect(
        not others, expected="no mounts from the host", found=", ".join(others), look=MOUNTS
    )
    kind = box["mount_types"].get("/tmp", "no mount of its own")
    yield has_root and expect(kind == "tmpfs", expected="/tmp in memory", found=kind, look=MOUNTS)


@check(
    title="Level 2: the jail can reach only itself",
    level=2,
    points=1,
    cell="level-2-isolation",
    hint=[
        "127.0.0.1 belongs to the loopback interface. Which state is it in?",
        "Look for the word loopback in help(Box).",
    ],
)
def network(world: World) -> Verdict:
    box = world.box("jail")
    return own_namespace(world, "net", "the network") and expect(
        box["interfaces"] == ["lo"] and box.get("lo_up"),
        expected="only lo, which is up",
        found=", ".join(box["interfaces"]) + ("" if box.get("lo_up") else " (lo is down)"),
        look='jail.run("ip link")',
    )


@check(
    title="Level 3: the jail's limits stopped the program",
    level=3,
    points=2,
    out_of=4,
    cell="level-3-cgroup",
    hint=[
        "A cgroup enforces limits. Set them before you run the program.",
        "Give jail.run the program and its argument as a list of two strings.",
    ],
)
def limits(world: World) -> Iterator[Verdict]:
    yield from within_limits(world)
    yield expect(
        world.cgroup("jail").get("oom_kills"),
        expected="an OOM kill",
        found="none",
        look="jail.limits()",
        weight=2,
    )


@check(
    title="Level 4: the shop is isolated and limited",
    level=4,
    points=4,
    cell="incident-repair",
    hint=incident.hints("isolation"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "isolation")


@check(
    title="Level 4: you found the evidence",
    level=4,
    points=2,
    cell="incident-evidence",
    hint=incident.hints("isolation", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "isolation")
