"""The requirements, waits and outcomes of chapter 01, and the answers that test them."""

import re
import socket

from labkit import Box
from labkit.checks import (
    Attempt,
    Chapter,
    Premise,
    Verdict,
    expect,
    expect_all,
    expect_equal,
    expect_in,
    expect_running,
)

chapter = Chapter()
chapter.retire("2d03a2a9")
chapter.retire("0762f8bc 113b0970 4ec93c1d 50636d37 56a82073 5ebdb67b 8071285f a7bf0aa5 b4443385")
chapter.retire("b8039765 b8fc28da")
chapter.retire("671f72b5")
chapter.retire("0fd2f37a 1f237bd0 a8321faa d1c301fb")
chapter.retire("1255a008 393e1b39 4ac121cf 6df06447 f9f7c5db")


def listed_processes(world: Attempt) -> list[dict[str, str]]:
    """Return the rows that `ps` printed, by column title."""
    lines = [line.strip() for line in world.output.splitlines() if line.strip()]
    for index, line in enumerate(lines):
        titles = line.split()
        if "PID" in titles:
            rows = [row.split(maxsplit=len(titles) - 1) for row in lines[index + 1 :]]
            return [dict(zip(titles, row, strict=False)) for row in rows]
    return []


# -- Part 01.1 ------------------------------------------------------------------------------------


# Gap: %box run ____
step = chapter.step(
    "first command",
    hint="The container had its own hostname and its own list of processes.",
    mistakes={
        "^uname( -r)?$": (
            "A container shares the host's kernel, so this prints the same with and without "
            "isolation."
        ),
        "whoami|^id": "The user is root with and without isolation.",
    },
    right=["ps", "uname -n"],
)


@step.check(title="the output tells the box from a container", wrong=["uname -r", "whoami"])
def shows_the_host(world: Attempt) -> Verdict:
    hostname = world.read("host hostname")
    return expect(
        hostname in world.output.split() or "labkit" in world.output,
        expected="something of the host's that the container did not see",
        found=world.output,
        hint="Choose a command whose result differed between the container and the host.",
    )


# The box sets the hostname inside its chroot. Where does the hostname change?
step = chapter.step("hostname in chroot")


@step.outcome
def _(world: Attempt) -> str | None:
    in_box, on_host = world.output.split()
    if in_box != "broken":
        return None
    return "on the whole host" if on_host == in_box else "only in the box"


# After these three system calls, what does `ls /` show in the box?
step = chapter.step("chroot escape")


@step.outcome
def _(world: Attempt) -> str | None:
    names = set(world.output.split())  # BusyBox has neither /run nor /sbin
    if {"run", "sbin"} <= names:
        return "the host's root directory"
    return "still the BusyBox files" if {"bin", "etc"} <= names else None


step = chapter.step(
    "Task 01.1",
    hint="`%host chroot --help` shows the order of the arguments.",
    mistakes={
        r"^\s*!?chroot": "Begin the line with `%host`, so that the command runs on the lab host.",
        r"chroot\s+tree": (
            "Write `{tree}` with braces. Without them, `chroot` looks for a directory named `tree`."
        ),
        r"chroot.*\{tree\}.*\{tree\}": (
            "Inside the new root, the file is `/etc/passwd`. The path `{tree}` does not exist "
            "there."
        ),
    },
    right=["%host chroot \"{tree}\" /bin/sh -c 'cd etc; cat passwd'"],
    failing=["%host chroot tree cat /etc/passwd", "%host chroot {tree} cat {tree}/etc/passwd"],
)


@step.check(title="the output is BusyBox's `/etc/passwd`", wrong=["%host cat /etc/passwd"])
def prints_passwd(world: Attempt) -> Verdict:
    users = world.read("host cat {tree}/etc/passwd").splitlines()
    return expect_all(
        users,
        lambda line: line in world.output.splitlines(),
        expected="every line of BusyBox's file in the output",
        describe=lambda line: f"no line {line}",
        hint="`cat FILE` prints a file. Outside the new root, `/etc/passwd` is the host's "
        "own "
        "file.",
    )


@step.check(
    title="the command runs with another root directory", wrong=["%host cat {tree}/etc/passwd"]
)
def uses_chroot(world: Attempt) -> Verdict:
    return expect_in(
        "chroot",
        world.typed,
        hint="That reads the file from outside. Run the command under `chroot`, where the "
        "file is `/etc/passwd`.",
    )


# -- Part 01.2 ------------------------------------------------------------------------------------


# After `unshare pid`, what does `ps` inside the box list?
step = chapter.step("pid namespace")


@step.outcome
def _(world: Attempt) -> str | None:
    if "labkit-anchor" in world.output:
        return "all processes of the host"
    return "only the box's own processes" if "labkit-box" in world.output else None


# The box repeats the escape from part 1. What does `ls /` show now?
step = chapter.step("second escape")


@step.outcome
def _(world: Attempt) -> str | None:
    names = set(world.output.split())  # BusyBox has neither /run nor /sbin
    if {"run", "sbin"} <= names:
        return "the host's root directory"
    return "still the BusyBox files" if {"bin", "etc"} <= names else None


# Which network interfaces exist in a new network namespace?
step = chapter.step(
    "network namespace",
    hint="Write `%box unshare` and the type of the namespace.",
    mistakes={
        "network": "The type has a shorter name. See the table at the start of this part.",
        "%host": "That starts another process. The box must make this call itself, with `%box`.",
    },
    right=['box.unshare("net")'],
    failing=["%box unshare network"],
)


@step.undo
def _(world: Attempt) -> None:
    box = world.variables["box"] = Box("mine")
    box.unshare("uts", "pid", "mnt")
    box.sethostname("box")
    tree = world.variables["tree"] = box.rootfs("busybox")
    box.mount(tree, tree, flags=["bind"])
    box.mount("proc", tree + "/proc", "proc", flags=["nosuid", "nodev", "noexec"])
    box.pivot_root(tree)


@step.check(
    title="the box has its own network namespace",
    wrong=["%box unshare ipc", "%host unshare --net true"],
)
def has_network_namespace(world: Attempt) -> Verdict:
    own = [kind for kind, is_own in world.variables["box"].isolated().items() if is_own]
    return expect(
        "net" in own,
        expected="a network namespace",
        found=f"the namespaces {', '.join(own)}",
        hint="Find the type for the network in the table at the start of this part.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    if ",UP" in world.output:
        return "copies of the host's"
    return "only lo, which is down" if "LOOPBACK" in world.output else None


step = chapter.step(
    "Task 01.2",
    hint="You need a new PID namespace, a child process that enters it, and a new `/proc`. See "
    "`%host unshare --help`.",
    mistakes={
        r"^\s*!?unshare": (
            "Begin the line with `%host`, so that the command runs on the lab host."
        ),
        r"^(?![\s\S]*(--fork|--kill-child|\s-[a-z]*f))": (
            "Only children enter a new PID namespace. `--fork` runs the program as a child."
        ),
    },
    right=[
        "%host unshare -fp --mount-proc ps aux",
        "processes = %host unshare --mount-proc --fork --pid ps -ef\nprint(processes)",
    ],
)


@step.check(
    title="`ps` prints a list of processes", wrong=["%host unshare --pid --fork --mount-proc true"]
)
def lists_processes(world: Attempt) -> Verdict:
    return expect(
        listed_processes(world),
        expected="a table with the column PID",
        found=world.output or "no output",
        hint="Run `ps -e` as the last argument of `%host unshare`.",
    )


@step.check(
    title="the list has none of the host's processes",
    wrong=["%host unshare --pid --fork ps -e", "%host unshare --fork ps -e"],
)
def hides_the_host(world: Attempt) -> Verdict:
    count = len(listed_processes(world))
    return expect(
        count <= 2 and "labkit" not in world.output,
        expected="only `ps`",
        found=f"{count} processes",
        hint="`ps` must be in a new PID namespace, and must read a new `/proc`. The host's "
        "`/proc` lists the host's processes.",
    )


@step.check(
    title="`ps` is PID 1", wrong=["%host unshare --pid --fork --mount-proc sh -c 'ps -e; true'"]
)
def ps_is_first(world: Attempt) -> Verdict:
    commands = {row.get("PID"): list(row.values())[-1] for row in listed_processes(world)}
    first = commands.get("1", "not listed")
    return expect(
        re.match(r"(\S*/)?ps\b", first),
        expected="PID 1 is ps",
        found=f"PID 1 is {first}",
        hint="Only children enter a new PID namespace, and the first child becomes PID 1. "
        "That child must be `ps`.",
    )


# -- Part 01.3 ------------------------------------------------------------------------------------


# A program in the box uses more than 64 MB. What happens?
step = chapter.step("memory limit")


@step.outcome
def _(world: Attempt) -> str | None:
    if re.search(r"oom_kills: [1-9]", world.output):
        return "the kernel kills it"
    return None


# A second container joins the network namespace of `sleeper`. Which processes does it see?
def has_no_other_guest(world: Attempt) -> bool:
    if world.find("guest") is None:
        return True
    return bool(world.inspect("guest")["HostConfig"]["NetworkMode"].startswith("container:"))


step = chapter.step(
    "shared network",
    premises=[Premise("the name `guest` for its own container", has_no_other_guest)],
)


@step.outcome
def _(world: Attempt) -> str | None:
    commands = " ".join(list(row.values())[-1] for row in listed_processes(world))
    if "sleep 2d" not in commands:
        return None
    if "labkit" in commands:
        return "all processes of the host"
    return "its own and those of sleeper" if "sleep 1d" in commands else "only its own"


# Where does `customer` get that name from?
step = chapter.step(
    "diagnose hostname",
    hint="Which type of namespace holds the hostname? Read its link inside the container.",
    right=["exec customer ls -l /proc/1/ns", "inspect -f '{{.HostConfig.UTSMode}}' customer"],
)


def shows_shared_uts(output: str) -> bool:
    """Return whether two equal links, or Docker's record, show the host's UTS namespace."""
    links = re.findall(r"uts:\[\d+\]", output)
    if len(links) > 1:
        return len(set(links)) == 1
    return bool(re.search(r'(?m)^host$|"UTSMode": ?"host"', output))


@step.check(
    title="the output shows where `customer` keeps its hostname",
    wrong=["exec customer readlink /proc/self/ns/net", "exec sleeper readlink /proc/self/ns/uts"],
)
def shows_uts_namespace(world: Attempt) -> Verdict:
    return expect(
        shows_shared_uts(world.output),
        expected="the namespace that holds the hostname of `customer`",
        found="other output",
        hint="`docker exec customer` can run `readlink` on a link in `/proc/self/ns`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the container is in a namespace of the host" if shows_shared_uts(world.output) else None


START_SLEEPER = "docker run -d --name sleeper --memory 64m --pids-limit 64 busybox sleep 1d"

step = chapter.step(
    "Task 01.3",
    hint="Where does the kernel keep a container's hostname, and who has the right to change it?",
    mistakes={
        r"docker\s+exec(?!.*privileged)": (
            "Docker withholds this right from root in the container. Root on the lab host has it."
        ),
        r"\bunshare\b": "`unshare` creates another namespace. You need the one that `sleeper` has.",
    },
    right=["%host nsenter --uts=/proc/{pid}/ns/uts sh -c 'hostname demo'"],
    failing=["%docker exec sleeper hostname demo"],
)


@step.undo
def _(world: Attempt) -> str | None:
    if world.read("host hostname") == "demo":
        world.read(f"host hostname {socket.gethostname()}")
    world.run("docker rm -f demo")
    sleeper = world.find("sleeper")
    name = world.inspect("sleeper")["Config"]["Hostname"] if sleeper and sleeper.running else "demo"
    is_replaced = name == "demo"
    if is_replaced:
        world.run("docker rm -f sleeper")
        world.read(START_SLEEPER)
    world.variables["pid"] = world.inspect("sleeper")["State"]["Pid"]
    if is_replaced:
        return f"`sleeper` is a new container, with the PID {world.variables['pid']}."
    world.read(f"host nsenter --target {{pid}} --uts hostname {name}")
    return None


@step.check(
    title="`sleeper` is the same container, and runs",
    wrong=[
        """
        %docker rm -f sleeper
        %docker run -d --name sleeper --hostname demo busybox sleep 1d
        """
    ],
)
def keeps_running(world: Attempt) -> Verdict:
    return expect_running(world, "sleeper") and expect(
        world.inspect("sleeper")["Config"]["Hostname"] != "demo",
        expected="the container that was running",
        found="a new one",
        hint="Replacing a container ends its program. Change the one that runs.",
    )


@step.check(
    title="the lab host keeps its name",
    hint="`nsenter` enters only the namespaces that you name. Which type has the hostname?",
    wrong=["%host nsenter --target {pid} --net hostname demo"],
)
def spares_host(world: Attempt) -> Verdict:
    return expect(
        world.read("host hostname") != "demo",
        expected="its own name",
        found="demo",
        hint="That ran in the host's namespace. Its name returns when you run the cell again.",
    )


@step.check(
    title="the hostname in `sleeper` is `demo`",
    hint=[
        "In part 2, one type of namespace kept a new hostname inside the box.",
        "Run `hostname demo` with `nsenter`, in the container's UTS namespace.",
    ],
    wrong=["%host unshare --uts hostname demo"],
)
def has_hostname(world: Attempt) -> Verdict:
    return expect_equal(world.read("docker exec sleeper hostname"), "demo")
