"""The requirements, waits and outcomes of chapter 02, and the answers that test them."""

import re
import secrets
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    eventually,
    expect,
    expect_equal,
    expect_image,
    expect_in,
    expect_output,
    expect_running,
)

chapter = Chapter()
chapter.retire("4b32978b")
chapter.retire("112c6655 245eddca 69966b50 7359fc5f 82e259e6 8be70ed1 9be659d6 a06bcb77 a96a53ae")
chapter.retire("ad12f3fc bbf562b1 de82a2b8 e614e931 edd3448a f520f47d")
chapter.retire("c801b59e 95a18c32 b48abcfe 21efaacb 60f9a052")
chapter.retire("2b887097 3abf0aa8 3d7e36fd 91180a6d ca8c9891")
chapter.retire("2dfbd1fb")
chapter.retire("81f26716")
chapter.retire("09d8d819 15da34ec c96b4f2e")


def state_of(world: Attempt, name: str) -> str:
    container = world.find(name)
    return container.state if container else "removed"


# -- Part 02.1 ------------------------------------------------------------------------------------


# Alpine's default command is `/bin/sh`. What does the container do when this shell has no input?
step = chapter.step("default shell")


@step.outcome
def _(world: Attempt) -> str | None:
    return next(
        (
            choice
            for text, choice in {
                "Exited (0)": "it exits immediately",
                " Up ": "it waits forever",
            }.items()
            if text in world.output
        ),
        None,
    )


# Gap: %docker run -d --name awake alpine ____
step = chapter.step(
    "keep awake",
    hint="Any program that waits or loops will do, such as `sleep` with a long time.",
    mistakes={"^(/bin/)?sh$": "This is the default command: without input, the shell exits."},
    right=[
        "tail -f /dev/null",
        "sh -c 'while true; do sleep 1; done'",
        "sleep infinity",
        "sleep 3600",
    ],
)


@step.check(title="`awake` is still running after a second", wrong=["sh", "echo hello"])
def keeps_running(world: Attempt) -> Verdict:
    time.sleep(1)
    return expect_running(world, "awake")


@step.check(title="its command lasts an hour or more", wrong=["sleep 100"])
def lasts_an_hour(world: Attempt) -> Verdict:
    command = " ".join(world.container("awake").command)
    sleeps = re.findall(r"\bsleep (\d*\.?\d+)([smhd]?)", command)
    units = {"m": 60, "h": 3600, "d": 86400}
    seconds = sum(float(number) * units.get(unit, 1) for number, unit in sleeps)
    is_endless = not sleeps or re.search(r"\b(while|until|tail)\b", command)
    return expect(
        is_endless or seconds >= 3600,
        expected="3600 seconds or more",
        found=f"{seconds:g} seconds",
        hint="The container exits when this sleep ends. `sleep` counts seconds, or takes a "
        "unit: `m`, `h` or `d`.",
    )


# The program `nosuchcommand` does not exist. What is the exit code of `docker run alpine …
step = chapter.step("unknown command")


@step.outcome
def _(world: Attempt) -> str | None:
    return str(world.statuses[0][1]) if "nosuchcommand" in world.output else None


# %docker start two-steps
chapter.step(
    "start created",
    waits=[
        Wait(
            "the greeting", "docker logs two-steps", until="started", container="two-steps"
        ).before_line("docker logs")
    ],
)


step = chapter.step(
    "Task 02.1",
    hint="`%docker create --help` lists the options for the name and the environment.",
    mistakes={
        r"alpine\s+-": (
            "Options go before the image name. Everything after it is the container's command."
        )
    },
    right=['%docker container create --env "COLOR=blue" --name=prepared alpine:latest sleep 1d'],
)


@step.check(
    title="a container named `prepared` exists", wrong=["%docker create -e COLOR=blue alpine"]
)
def exists(world: Attempt) -> Verdict:
    return expect_in(
        "prepared",
        [container.name for container in world.containers()],
        hint="Set the name with `--name`. Options go before the image name.",
    )


@step.check(
    title="its image is `alpine`", wrong=["%docker create --name prepared -e COLOR=blue busybox"]
)
def uses_alpine(world: Attempt) -> Verdict:
    return expect_image(world.container("prepared").image, "alpine")


@step.check(
    title="it has never been started", wrong=["%docker run --name prepared -e COLOR=blue alpine"]
)
def never_started(world: Attempt) -> Verdict:
    return expect_equal(
        world.container("prepared").state,
        "created",
        hint="Use only `docker create`. Both `run` and `start` start the container.",
    )


@step.check(
    title="its variable `COLOR` is `blue`",
    wrong=["%docker create --name prepared alpine -e COLOR=blue"],
)
def has_variable(world: Attempt) -> Verdict:
    return expect_equal(
        world.container("prepared").env.get("COLOR"),
        "blue",
        hint="The form is `-e NAME=VALUE`, before the image name. Names and values are "
        "case-sensitive.",
    )


# -- Part 02.2 ------------------------------------------------------------------------------------


# %docker logs --tail 3 quotes
chapter.step(
    "log tail",
    waits=[
        Wait("three lines in the log", "docker logs quotes", until="quote 3:", container="quotes")
    ],
)


# What happens when you run `docker exec quotes sh`?
step = chapter.step("exec shell")


@step.outcome
def _(world: Attempt) -> str | None:
    shells = [line for line in world.output.splitlines() if line.split()[-1:] == ["sh"]]
    if "is not running" in world.output:
        return "the container stops"
    if "while true" in world.output and not shells:
        return "the shell exits immediately"
    return None


# Container `one` writes `/note.txt`. Can container `two` read the file?
step = chapter.step("separate files")


@step.outcome
def _(world: Attempt) -> str | None:
    return {1: "no" if "No such file" in world.output else None, 2: "yes"}.get(
        world.output.count("remember the milk")
    )


step = chapter.step(
    "Task 02.2",
    hint="`touch PATH` creates an empty file. `%docker exec --help` shows how to run it in a "
    "container.",
    mistakes={
        r"docker\s+(container\s+)?run": (
            "`run` creates a new container. The file must be in the existing container `two`."
        ),
        "^[^'\"]*>": (
            "Your own shell handles `>`, outside the container. Use `touch`, or quote the "
            "command for `sh -c`."
        ),
        r"\bmkdir\b": "`mkdir` creates a directory. `touch` creates an empty file.",
    },
    undo=["docker exec two rm -rf /tmp/checked"],
    right=[
        "%docker container exec two sh -c ': > /tmp/checked'",
        "!touch empty\n%docker cp empty two:/tmp/checked",
    ],
)


@step.check(
    title="`/tmp/checked` is a file in the container `two`",
    wrong=[
        "%docker exec two mkdir /tmp/checked",
        "%docker run --rm alpine touch /tmp/checked",
        "%docker exec one touch /tmp/checked",
    ],
)
def is_file(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker exec two stat -c %F /tmp/checked"),
        "regular",
        hint="The command must run in the existing container `two`. `touch PATH` creates a file.",
    )


@step.check(title="the file is empty", wrong=["%docker exec two sh -c 'echo > /tmp/checked'"])
def is_empty(world: Attempt) -> Verdict:
    size = world.read("docker exec two stat -c %s /tmp/checked")
    return expect_equal(
        f"size {size}",
        "size 0",
        hint="`echo` writes at least a line break. `touch` writes nothing.",
    )


# -- Part 02.3 ------------------------------------------------------------------------------------


# A container runs `sleep 1d`. How long does `docker stop` take?
step = chapter.step("slow stop")


@step.outcome
def _(world: Attempt) -> str | None:
    value, unit = world.search(r"Wall time: ([\d.]+) ?(\w+)").groups()
    if unit == "ms":
        return "less than a second"
    return "about ten seconds" if unit == "s" and float(value) >= 9 else None


# %docker run -d --name server alpine sh -c 'trap "echo reloading" HUP; trap "echo goodbye; …
chapter.step(
    "signal handlers",
    waits=[
        Wait(
            "the signal handlers", "docker logs server", until="ready", container="server"
        ).before_line("docker kill"),
        Wait(
            "`server` to handle SIGHUP", "docker logs server", until="reloading", container="server"
        ).before_line("docker stop"),
    ],
)


chapter.step(
    "stop mailer",
    waits=[
        Wait("`mailer` to start", "docker logs mailer", until="ready").before_line(
            "docker restart"
        ),
        Wait("`mailer` to start again", "docker logs mailer", until="ready", count=2).before_line(
            "docker logs"
        ),
    ],
)


# What keeps `send.sh` from saving its queue?
step = chapter.step(
    "diagnose mailer",
    hint="In part 2, you listed the processes of `quotes` in two ways.",
    right=["top mailer", "container exec mailer ps -o pid,ppid,args"],
)
BOTH_SCRIPTS = re.compile(r"(?s)sh /mail/start\.sh.*sh /mail/send\.sh")


@step.check(title="the output lists the processes of `mailer`", wrong=["logs mailer", "ps"])
def lists_processes(world: Attempt) -> Verdict:
    return expect(
        BOTH_SCRIPTS.search(world.output),
        expected="each process with its command",
        found="other output",
        hint="Run `ps` inside the container, or use `docker top`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "it does not receive the signal" if BOTH_SCRIPTS.search(world.output) else None


SEND = "sh /mail/send.sh"

step = chapter.step(
    "Task 02.3a",
    hint="Docker signals only PID 1. When the script has logged its line, which program should "
    "have that PID?",
    mistakes={
        r"docker\s+exec": "The script runs inside the container. Use the shell's own `exec`.",
        r"exec\s+\S*send\.sh": "`send.sh` is not executable by itself, so let `sh` run it.",
        r"(?s)\bexec\b.*\becho\b": "Nothing runs after `exec`, because the shell is then gone.",
    },
    right=[
        "#!/bin/sh\nset -e\nprintf 'starting\\n' >&2\ncd /mail\nexec /bin/sh send.sh",
        f"echo starting\n{SEND} &\ntrap 'kill $!; wait' TERM\nwait",
    ],
)


def log_of_one_run(world: Attempt) -> list[str]:
    """Run the learner's start script, stop it when it is ready, and return its log."""
    name = f"labkit-check-{secrets.token_hex(4)}"

    def is_ready() -> Verdict:
        has_ended, log = not world.container(name).running, world.logs(name)
        return expect("ready" in log, expected="ready", found=log, final=has_ended)

    try:
        world.read(f"docker run -d --name {name} -v ./mail:/mail:ro alpine sh /mail/start-2.sh")
        eventually(is_ready, 10)
        world.read(f"docker stop -t 3 {name}")
        return world.logs(name).splitlines()
    finally:
        world.read(f"docker rm -f {name}")


@step.check(
    title="it logs `starting`, and runs `send.sh`",
    wrong=[f"exec {SEND}\necho starting", "echo starting\nexec /mail/send.sh"],
)
def starts_mailer(world: Attempt) -> Iterator[Verdict]:
    log = log_of_one_run(world)
    yield expect_in("starting", log, hint="Print that word first, for example with `echo`.")
    yield expect_in("ready", log, hint=f"`{SEND}` runs the program. Keep it in the foreground.")


@step.check(
    title="`send.sh` saves its queue when the container is stopped",
    wrong=[f"echo starting\n{SEND}\nexit", f"echo starting\n{SEND} &\nexec sleep 1d"],
)
def saves_queue(world: Attempt) -> Verdict:
    if "&" in Path("mail/start-2.sh").read_text("utf-8", errors="replace").replace(">&", ""):
        hint = "A program in the background is not PID 1, so Docker does not signal it."
    else:
        hint = "The shell is still PID 1, and does not pass the signal on. Replace it."
    return expect_in("queue saved", log_of_one_run(world), hint=hint)


chapter.step(
    "stop repaired mailer",
    waits=[
        Wait("`mailer-2` to start", "docker logs mailer-2", until="ready").before_line(
            "docker stop"
        )
    ],
)


# We stop the container `one` and start it again. Does `/note.txt` still exist?
step = chapter.step("file after restart")


@step.outcome
def _(world: Attempt) -> str | None:
    return next(
        (
            choice
            for text, choice in {"remember the milk": "yes", "No such file": "no"}.items()
            if text in world.output
        ),
        None,
    )


FOR_CHECKOUT = Wait(
    "`checkout`'s signal handlers",
    "docker logs --since $(docker inspect -f {{.State.StartedAt}} checkout) checkout",
    until="ready",
    container="checkout",
)
chapter.step("start checkout", waits=[FOR_CHECKOUT.after_cell()])

CHECKOUT = (
    'orders="$RANDOM $RANDOM"; trap "exit 1" TERM; trap "echo $orders > /tmp/orders; exit 0" QUIT; '
    "echo ready; while true; do sleep 1d & wait; done"
)
QUIT = "%docker kill --signal QUIT checkout\n%docker wait checkout"

step = chapter.step(
    "Task 02.3",
    hint="Read the two `trap` commands. What does each signal do to the orders?",
    mistakes={
        r"stop\s+checkout": "`docker stop` sends SIGTERM. What does this program do then?",
        r"docker\s+exec.*\bcat\b": "`exec` needs a running container. `docker cp` does not.",
    },
    undo=["rm -f orders"],
    right=[f"{QUIT}\n%docker container cp checkout:/tmp/orders ."],
    failing=[
        "%docker stop checkout\n%docker cp checkout:/tmp/orders orders",
        f"{QUIT}\n%docker exec checkout cat /tmp/orders > orders",
    ],
)


@step.undo
def _(world: Attempt) -> str | None:
    if state_of(world, "checkout") == "running" and world.logs("checkout").count("ready") == 1:
        return None
    world.run("docker rm -f checkout")
    world.read(f"docker run -d --name checkout alpine sh -c '{CHECKOUT}'")
    world.read("lab until ready -- docker logs checkout")
    return "`checkout` is a new container, and runs."


def saved_orders(world: Attempt) -> str:
    """Return the orders in the writable layer of `checkout`, or "" if it has saved none."""
    with TemporaryDirectory() as directory:
        copy = Path(directory, "orders")
        world.run(f'docker cp checkout:/tmp/orders "{copy}"')
        return copy.read_text("utf-8").strip() if copy.exists() else ""


@step.check(
    title="`checkout` has ended, and still exists", wait_s=3, wrong=["%docker rm -f checkout"]
)
def has_ended(world: Attempt) -> Verdict:
    state = state_of(world, "checkout")
    return expect(
        state == "exited",
        expected="exited",
        found=state,
        hint="Send a signal that ends the program. Removing the container deletes its files.",
        final=state == "removed",
    )


@step.check(
    title="it saved the orders that it had in memory",
    hint="`docker kill` and `docker stop` can send any signal, with `--signal`.",
    wrong=[
        "%docker stop checkout",
        "%docker restart checkout\n%lab until --count 2 ready -- docker logs checkout\n" + QUIT,
    ],
)
def has_saved(world: Attempt) -> Verdict:
    has_started_once = world.logs("checkout").count("ready") == 1
    return expect(
        has_started_once and saved_orders(world),
        expected="the first orders in /tmp/orders",
        found="no such file" if has_started_once else "a second start, with other orders",
        hint="What is in memory ends with the process. Which handler writes it to a file first?",
    )


@step.check(
    title="your file `orders` has them",
    hint="`docker cp` also works on a stopped container.",
    wrong=[QUIT, f"{QUIT}\n%docker logs checkout > orders"],
)
def has_copy(world: Attempt) -> Verdict:
    copy = Path("orders")
    return expect_equal(
        copy.read_text("utf-8", errors="replace").strip() if copy.is_file() else "no such file",
        saved_orders(world),
        hint="The program has ended, but its writable layer is still there.",
    )


# -- Part 02.4 ------------------------------------------------------------------------------------


step = chapter.step(
    "Task 02.4",
    hint="First list the IDs with `%docker ps` and a label filter. Then pass them to `%docker "
    "rm` with `$(…)`.",
    mistakes={
        r"\A\s*%docker rm\s+\$\(.*\)\s*\Z": (
            "`docker rm` refuses to remove a running container unless you add `-f`."
        ),
        r"^(?!.*\bps\b).*\brm\b.*--filter": (
            "`docker rm` has no filters. Select the containers with `docker ps -q`, and pass "
            "its output with `$(…)`."
        ),
    },
    right=[
        "%docker kill job-a\n%docker container prune --force --filter label=stage=test",
        "%docker container ls --all --quiet -f label=stage=test | xargs docker rm --force",
    ],
    failing=[
        "%docker rm $(docker ps -aq --filter label=stage=test)",
        "%docker rm -f --filter label=stage=test",
    ],
)


@step.undo
def _(world: Attempt) -> str | None:
    # The others keep their IDs, which the learner may have copied into the answer.
    jobs = {
        "job-a": "run -d --name job-a --label stage=test alpine sleep 1d",
        "job-b": "run -d --name job-b --label stage=live alpine sleep 1d",
        "job-c": "create --name job-c --label stage=test alpine",
    }
    replaced = []
    for name, command in jobs.items():
        state = state_of(world, name)
        if state == "removed":
            world.read(f"docker {command}")
            replaced.append(f"`{name}`")
        elif state == "exited" and command.startswith("run"):
            world.read(f"docker start {name}")
    return f"These are back, with new IDs: {', '.join(replaced)}." if replaced else None


@step.check(
    title="`job-b` is still running", wrong=["%docker rm -f $(docker ps -aq --filter label=stage)"]
)
def keeps_live_job(world: Attempt) -> Verdict:
    return expect_equal(
        state_of(world, "job-b"),
        "running",
        hint="Select only the label's value `test`: `--filter label=KEY=VALUE`.",
    )


@step.check(
    title="the running container `job-a` is removed",
    wrong=["%docker container prune -f --filter label=stage=test"],
)
def removes_running_job(world: Attempt) -> Verdict:
    return expect_equal(
        state_of(world, "job-a"),
        "removed",
        hint="`prune` does not remove running containers, and `docker rm` does so only with `-f`.",
    )


@step.check(
    title="the container `job-c`, which never ran, is removed",
    wrong=["%docker rm -f $(docker ps -q --filter label=stage=test)"],
)
def removes_created_job(world: Attempt) -> Verdict:
    return expect_equal(
        state_of(world, "job-c"),
        "removed",
        hint="Without `-a`, `docker ps` omits containers that are not running.",
    )


# -- Part 02.5 ------------------------------------------------------------------------------------


chapter.step(
    "attach",
    waits=[
        Wait(
            "`parrot` to read its input",
            "docker inspect -f {{.State.Status}} parrot",
            until="exited",
        ).before_line("docker ps")
    ],
)

chapter.step(
    "zombie",
    waits=[
        Wait("`sleep 1` to end", "docker exec untidy ps -o stat", until="Z").before_line("ps -o")
    ],
)


step = chapter.step(
    "Task 02.5",
    hint="In part 3, one option put another program in the place of PID 1.",
    right=["%docker container create --init --name tidy alpine sleep 1d\n%docker start tidy"],
)
step.require_container("tidy", "alpine", "sleep 1d")


@step.check(title="its PID 1 reaps zombies", wrong=["%docker run -d --name tidy alpine sleep 1d"])
def has_init(world: Attempt) -> Verdict:
    return expect(
        world.inspect("tidy")["HostConfig"].get("Init"),
        expected="an init process",
        found="your command is PID 1",
        hint="`sleep` collects no exit codes. Docker's init process does.",
    )
