"""The checks of exercise 01."""

from labkit.checks import check, expect

MEMORY = 32 * 1024 * 1024


def has_own(box, kind):
    """Whether a box's namespace of one kind differs from the host's."""
    return box["namespaces"][kind] != box["host_namespaces"][kind]


def own_namespace(world, kind):
    """The jail's namespace of one kind must differ from the host's."""
    isolated = has_own(world.box("jail"), kind)
    return expect(
        isolated,
        expected=f"its own {kind} namespace",
        found="its own" if isolated else "the host's",
        look="run a cell with only `jail` in it: it lists its own namespaces",
    )


def need_limits(world):
    """A machine that cannot enforce a limit is no student's fault."""
    holds = {limit["name"]: limit["holds"] for limit in world.status().get("limits", [])}
    for name in ("memory", "pids"):
        if not holds.get(name, False):
            raise world.not_gradable(f"this machine enforces no {name} limits")


@check(
    title="Level 1: the jail has its own hostname",
    points=2,
    out_of=2,
    cell="level-1",
    hint=[
        "A hostname belongs to a UTS namespace. Unshare that namespace before you set the name.",
        'Example: box = Box("demo"); box.unshare("uts"); box.sethostname("demo")',
    ],
)
def hostname(world):
    yield own_namespace(world, "uts")
    box = world.box("jail")
    # Without a namespace of its own the name is the host's: renaming the host earns nothing.
    yield expect(
        has_own(box, "uts") and box["hostname"] == "jail",
        expected="hostname jail, its own",
        found=box["hostname"] if has_own(box, "uts") else f"the host's hostname, {box['hostname']}",
        look='jail.run("hostname")',
    )


@check(
    title="Level 2: the jail sees only its own processes",
    points=2,
    out_of=3,
    cell="level-2",
    hint=[
        "ps reads /proc. A new PID namespace needs a new proc mount, in its own mount namespace.",
        'Example, after unsharing pid and mnt: box.mount("proc", tree + "/proc", "proc")',
    ],
)
def processes(world):
    yield own_namespace(world, "pid")
    yield own_namespace(world, "mnt")
    box = world.box("jail")
    yield expect(
        has_own(box, "mnt") and "/proc" in box["mounts"],
        expected="a fresh proc mounted at /proc",
        found=(", ".join(box["mounts"]) or "no mounts") if has_own(box, "mnt") else "the host's",
        look='jail.run("cat /proc/mounts")',
    )


@check(
    title="Level 2: the host's files are unreachable",
    points=2,
    out_of=2,
    cell="level-2",
    hint=[
        (
            "chroot leaves the old root mounted. pivot_root replaces it, but the new root must be "
            "a mount point."
        ),
        (
            'Example: tree = box.rootfs("busybox"); box.mount(tree, tree, flags=["bind"]); '
            "box.pivot_root(tree)"
        ),
    ],
)
def root(world):
    box = world.box("jail")
    leftovers = [
        target
        for target in box["mounts"]
        if not target.startswith(("/proc", "/dev", "/sys", "/tmp")) and target != "/"
    ]
    yield expect(
        box["pivoted"],
        expected="its own root, set with pivot_root",
        found="the host's root mount, or only a chroot",
        look='jail.run("cat /proc/mounts")',
    )
    yield expect(
        box["pivoted"] and not leftovers,
        expected="no mounts from the host",
        found=", ".join(leftovers) or "nothing",
        look='jail.run("cat /proc/mounts")',
    )


@check(
    title="Level 2: the network has only a working lo",
    points=1,
    out_of=2,
    cell="level-2",
    hint=[
        "In a new network namespace, the loopback interface is down.",
        'Example: box.unshare("net"); box.lo_up()',
    ],
)
def network(world):
    yield own_namespace(world, "net")
    box = world.box("jail")
    yield expect(
        box["interfaces"] == ["lo"] and box.get("lo_up", False),
        expected="lo alone, up",
        found=", ".join(box["interfaces"]) + ("" if box.get("lo_up") else " (lo is down)"),
        look='jail.run("ip link")',
    )


@check(
    title="Level 3: the limits are enforced",
    points=2,
    out_of=2,
    cell="level-3",
    hint=[
        "A cgroup enforces limits. jail.limits() shows what the kernel has.",
        'Example: box.cgroup(memory="100m", pids=50)',
    ],
)
def limits(world):
    group = world.box("jail")["cgroup"]
    need_limits(world)
    memory, pids = group.get("memory_limit_bytes"), group.get("pids_limit")
    yield expect(
        memory is not None and 0 < memory <= MEMORY,
        expected="at most 32 MiB of memory",
        found="no limit" if not memory else f"{memory} bytes",
        look="jail.limits()",
    )
    yield expect(
        pids is not None and 0 < pids <= 20,
        expected="at most 20 processes",
        found="no limit" if not pids else str(pids),
        look="jail.limits()",
    )


@check(
    title="Level 3: the memory limit killed the program, and you recorded its exit code",
    points=2,
    out_of=2,
    cell="level-3",
    hint=[
        "A process that a signal kills has the exit code 128 plus the number of the signal.",
        'Example: result = box.run(["false"]); answer("exit-code", result.exit_code)',
    ],
)
def killed(world):
    group = world.box("jail")["cgroup"]
    need_limits(world)
    yield expect(
        (group.get("oom_kills") or 0) >= 1,
        expected="at least one kill by the memory limit",
        found=f"{group.get('oom_kills') or 0} kills",
        look="jail.limits()",
    )
    answer = world.answer("exit-code")
    yield expect(
        str(answer).strip() == "137",
        expected="the exit code of a process ended by SIGKILL",
        found=repr(answer),
        look="the exit_code of what jail.run returned",
    )


@check(
    title="Level 3: Docker creates the same container",
    points=2,
    out_of=4,
    cell="docker",
    hint=[
        "docker run --help lists flags for the hostname, the memory limit and the PID limit.",
        (
            "Example: %docker run -d --name demo --hostname demo --memory 100m --pids-limit 50 "
            "busybox sleep 600"
        ),
    ],
)
def twin(world):
    container = world.container("twin")
    yield expect(container.running, expected="running", found=container.state, look="docker ps -a")
    host = container.details["HostConfig"]
    yield expect(
        container.details["Config"]["Hostname"] == "jail",
        expected="hostname jail",
        found=container.details["Config"]["Hostname"],
        look="docker exec twin hostname",
    )
    yield expect(
        0 < container.memory_bytes <= MEMORY,
        expected="at most 32 MiB of memory",
        found=f"{container.memory_bytes} bytes" if container.memory_bytes else "no limit",
        look="docker inspect -f '{{.HostConfig.Memory}}' twin",
    )
    yield expect(
        0 < (host.get("PidsLimit") or 0) <= 20,
        expected="at most 20 processes",
        found=str(host.get("PidsLimit") or "no limit"),
        look="docker inspect -f '{{.HostConfig.PidsLimit}}' twin",
    )
