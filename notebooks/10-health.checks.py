"""The requirements, waits and outcomes of chapter 10, and the answers that test them."""

import json
import re
import secrets
import shlex
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    eventually,
    expect,
    expect_equal,
    expect_image,
    expect_in,
    expect_output,
    expect_running,
    passes_health_check,
)

chapter = Chapter()
chapter.retire("2d4cef30")
chapter.retire("04c3e70f 06bbb3c2 1a132de0 62716785 8bdd43a6 990c01c7 bfd77723")
chapter.retire("00a1c4af 444b2e2b 44556e04 a5a61ef5 ad522d2c c7b3c797")
chapter.retire("67f39460 ecbc1558")
chapter.retire("568c022a")
chapter.retire("28fa04ba")
chapter.retire("0ea09c37 15e0f628 54fe0d4c 5c36ce7f e6099e2a")


def log_option(world: Attempt, container: str, name: str) -> str:
    return str(
        dig(world.inspect(container), "HostConfig", "LogConfig", "Config", name, default="not set")
    )


def in_bytes(size: str) -> float:
    match = re.fullmatch(r"(\d*\.?\d+) ?([kmg]?)i?b?", size.lower())
    if match is None:
        return 0
    return float(match[1]) * {"": 1, "k": 1e3, "m": 1e6, "g": 1e9}[match[2]]


def beside_shop(config: Any, fault: str, timeout_s: int) -> str:
    """Return a command that runs the health check of `config` once, in a shop with a fault."""
    kind, *words = config["Healthcheck"]["Test"]
    test = shlex.join(["sh", "-c", *words] if kind == "CMD-SHELL" else words)
    script = (
        "python shop.py > /tmp/log & until grep -qs listens /tmp/log; do sleep 0.1; done; "
        f'timeout {timeout_s} "$@" || exit 1'
    )
    return f"docker run --rm -e FAULT={fault} shop:1 sh -c '{script}' sh {test}"


def expect_notices_hang(world: Attempt, config: Any) -> Verdict:
    status = world.run(beside_shop(config, "hang", 2)).exit_code
    return expect(
        status == 1,
        expected="a failure, beside a shop that hangs",
        found=f"exit status {status}",
        hint="A server that hangs still has its process and its files. Test what a client needs: "
        "an answer.",
    )


def expect_healthy(world: Attempt, container: str, *, hint: str = "") -> Verdict:
    health = world.inspect(container)["State"].get("Health")
    if not health:
        return expect(False, expected="healthy", found="no health check", final=True)
    found = health["Status"]
    last = dig(health, "Log", -1)
    if last:
        found += f"; the last check exited with status {last['ExitCode']}\n{last['Output']}"
    return expect(
        health["Status"] == "healthy",
        expected="healthy",
        found=found.strip(),
        hint=hint,
        final=health["FailingStreak"] >= 5,
    )


def restart_policy(world: Attempt, container: str) -> Any:
    return world.inspect(container)["HostConfig"]["RestartPolicy"]


# -- Part 10.1 ------------------------------------------------------------------------------------


chapter.step(
    "stderr only",
    waits=[
        Wait(
            "the second quote",
            "docker logs quotes",
            until="quote 2",
            timeout_s=30,
            container="quotes",
        ).before_line("docker logs")
    ],
)


step = chapter.step(
    "Task 10.1",
    hint="See --log-opt in %docker run --help. Repeat it for each KEY=VALUE.",
    mistakes={
        "--max-": "max-size and max-file are options of the driver. Pass each with --log-opt.",
        r"=\w+,": "Each KEY=VALUE needs its own --log-opt.",
    },
    right=[
        (
            "%docker create --name=bounded --log-driver local --log-opt=max-file=3 "
            "--log-opt=max-size=1MB busybox:latest echo started\n"
            "%docker start bounded"
        )
    ],
    failing=[
        "%docker run --name bounded --max-size 1m --max-file 3 busybox echo started",
        "%docker run --name bounded --log-opt max-size=1m,max-file=3 busybox echo started",
    ],
)


@step.check(
    title="The container bounded exists",
    wrong=[
        (
            "%docker run --rm --name bounded --log-opt max-size=1m --log-opt max-file=3 busybox "
            "echo started"
        )
    ],
)
def exists(world: Attempt) -> Verdict:
    return expect_in(
        "bounded",
        [container.name for container in world.containers()],
        hint="Name it with `--name`. Leave out `--rm`, which removes the container and its log.",
    )


@step.check(
    title="It uses the image busybox",
    wrong=[
        (
            "%docker run --name bounded --log-opt max-size=1m --log-opt max-file=3 alpine echo "
            "started"
        )
    ],
)
def uses_busybox(world: Attempt) -> Verdict:
    return expect_image(world.container("bounded").image, "busybox")


@step.check(
    title="Its log says started",
    wait_s=5,
    wrong=["%docker run --name bounded --log-opt max-size=1m --log-opt max-file=3 busybox"],
)
def logs_started(world: Attempt) -> Verdict:
    is_running = world.container("bounded").running
    log = world.logs("bounded").strip()
    return expect(
        log == "started",
        expected="started",
        found=log or "an empty log",
        final=not is_running,
        hint="Run the container, with `echo started` after the image.",
    )


@step.check(
    title="The log has at most three files",
    wrong=["%docker run --name bounded --log-opt max-size=1m busybox echo started"],
)
def has_three_files(world: Attempt) -> Verdict:
    return expect_equal(
        log_option(world, "bounded", "max-file"), "3", hint="`max-file` is the number of files."
    )


@step.check(
    title="Each file is limited to 1m",
    wrong=[
        (
            "%docker run --name bounded --log-opt max-size=3m --log-opt max-file=3 busybox echo "
            "started"
        )
    ],
)
def limits_each_file(world: Attempt) -> Verdict:
    size = log_option(world, "bounded", "max-size")
    return expect(
        1_000_000 <= in_bytes(size) <= 1_048_576,
        expected="1m",
        found=size,
        hint="The log option `max-size` limits each file.",
    )


# -- Part 10.2 ------------------------------------------------------------------------------------


chapter.step(
    "removed exit code",
    waits=[
        Wait(
            "the last event",
            "docker events --since 5m --until 0s --filter container=crashed",
            until="destroy",
            timeout_s=20,
        ).before_line("docker events")
    ],
)


# %docker run -d --name naive shop:1
chapter.step(
    "hang server",
    waits=[
        Wait(
            "the web server to answer",
            "docker exec naive wget -T 2 -qO- 127.0.0.1:8080/health",
            until="^ok",
            timeout_s=30,
            container="naive",
        ).before_line("naive wget -qO- 127")
    ],
)


# The request timed out. Which status does `docker ps` show?
step = chapter.step("hung status")


@step.outcome
def _(world: Attempt) -> str | None:
    row = next((line for line in world.output.splitlines() if line.split()[-1:] == ["naive"]), "")
    return next((status for status in ("unhealthy", "Exited", "Up") if status in row), None)


# Gap: %docker run -d --name watched --health-cmd '____' \
step = chapter.step(
    "health command",
    hint="A good check does what a client does.",
    right=["wget -q -O /dev/null http://127.0.0.1:8080/"],
)


@step.check(
    title="The check passes while the server works",
    wait_s=10,
    wrong=["wget -T 1 -qO- 127.0.0.1"],
)
def passes_while_working(world: Attempt) -> Verdict:
    return expect_healthy(
        world,
        "watched",
        hint="The command must exit with code 0 when the server answers. Try it with `%docker "
        "exec watched`.",
    )


@step.check(
    title="The check fails while the server hangs", wrong=["test -d /proc/1", "test -f shop.py"]
)
def fails_while_hanging(world: Attempt) -> Verdict:
    return expect_notices_hang(world, world.inspect("watched")["Config"])


# %docker ps --filter name=watched
chapter.step(
    "healthy status",
    waits=[
        Wait(
            "the first successful check",
            "docker inspect -f '{{.State.Health.Status}}' watched",
            until="^healthy",
            timeout_s=30,
        )
    ],
)


# Now this server hangs too. What does Docker do with an unhealthy container?
step = chapter.step(
    "unhealthy container",
    waits=[
        Wait(
            "two checks to fail",
            "docker inspect -f '{{.State.Health.Status}}' watched",
            until="unhealthy",
        ).before_line("docker ps")
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    state = re.search(r"(\w+), (\d+) restarts", world.output)
    if not state:
        return None
    if int(state[2]):
        return "it restarts it"
    if state[1] == "exited":
        return "it stops it"
    return "it only reports the status" if "(unhealthy)" in world.output else None


CHECKED = "FROM shop:1\nHEALTHCHECK --timeout=2000ms --interval=10s CMD "
REQUEST = "wget -q -O /dev/null http://127.0.0.1:8080/ || exit 1"

step = chapter.step(
    "Task 10.2",
    hint="You need `FROM` and `HEALTHCHECK`, with two options from the table.",
    mistakes={"--health-": "In a Dockerfile, the options have no `health-`."},
    right=[CHECKED + REQUEST],
    failing=[CHECKED.replace("--", "--health-") + REQUEST],
)


@step.check(
    title="The image is the shop with a health check",
    wrong=["FROM shop:1", CHECKED.replace("shop:1", "busybox:1.38") + REQUEST],
)
def has_check(world: Attempt) -> Iterator[Verdict]:
    config = world.image("shop:checked")["Config"]
    yield expect_equal(
        config.get("Cmd"),
        world.image("shop:1")["Config"]["Cmd"],
        hint="Start from `shop:1`. The check's `CMD` belongs on the line of `HEALTHCHECK`.",
    )
    test = dig(config, "Healthcheck", "Test", 1)
    yield expect(test, expected="a `HEALTHCHECK` with a command", found=test or "none")


@step.check(
    title="The check runs every 10 seconds, for at most 2",
    wrong=[f"FROM shop:1\nHEALTHCHECK --interval=10s CMD {REQUEST}"],
)
def has_timing(world: Attempt) -> Iterator[Verdict]:
    settings = world.image("shop:checked")["Config"]["Healthcheck"]
    for name, expected in {"Interval": "10s", "Timeout": "2s"}.items():
        seconds = (settings.get(name) or 30e9) / 1e9
        yield expect_equal(f"{seconds:g}s", expected, hint=f"Set `--{name.lower()}`, before `CMD`.")


@step.check(title="It passes while the shop works", wrong=[CHECKED + "wget -qO- 127.0.0.1"])
def passes_in_image(world: Attempt) -> Verdict:
    return expect_output(
        world.run(beside_shop(world.image("shop:checked")["Config"], "none", 20)),
        hint="The image has `wget`, which needs `-O-` here, and the shop listens on port 8080.",
    )


@step.check(title="It fails while the shop hangs", wrong=[CHECKED + "test -d /tmp"])
def fails_in_image(world: Attempt) -> Verdict:
    return expect_notices_hang(world, world.image("shop:checked")["Config"])


# -- Part 10.3 ------------------------------------------------------------------------------------


# %docker inspect -f '{{.State.Status}} after {{.RestartCount}} restarts' retried
chapter.step(
    "restart count",
    waits=[
        Wait(
            "the last attempt to fail",
            "docker inspect -f '{{.State.Status}} after {{.RestartCount}} restarts' retried",
            until="exited after 3",
            timeout_s=30,
        )
    ],
)


chapter.step(
    "restart always",
    waits=[
        Wait(
            "Docker to react",
            "docker inspect -f '{{.State.Status}} {{.RestartCount}}' eager",
            until="exited|[1-9]",
            timeout_s=30,
        ).before_line("docker inspect")
    ],
)


FOR_SECOND_START = Wait("the shop to start again", "compose logs web", until="listens", count=2)
chapter.step("compose restart", waits=[FOR_SECOND_START.before_line("compose logs")])


FOR_RESTARTS = Wait(
    "some restarts", "docker inspect -f '{{.RestartCount}}' shop", until=r"^([3-9]|\d\d+)$"
)
chapter.step("crashing shop", waits=[FOR_RESTARTS.before_line("docker inspect")])


# `shop` restarts again and again, and its log is empty. What is your guess?
step = chapter.step(
    "find the cause",
    hint="Each guess would leave another exit code.",
    mistakes={"^logs": "An empty log fits all three guesses. How did the process end?"},
    right=[
        "inspect -f '{{.State.ExitCode}}' shop",
        "events --since 5m --until 0s --filter container=shop",
    ],
)


def shows_clean_exit(world: Attempt) -> bool:
    """Return whether `inspect`, `events` or `ps` has shown the exit code 0."""
    if "ExitCode" in world.typed:  # a template can print the number alone
        return bool(re.search(r"\b0\b", world.output))
    return bool(re.search(r"(?i)exit ?code\W+0\b|Restarting \(0\)", world.output))


@step.check(title="The output shows how the process ended", wrong=["logs shop"])
def shows_cause(world: Attempt) -> Verdict:
    return expect(
        shows_clean_exit(world),
        expected="the exit code of `shop`",
        found="nothing that decides",
        hint="`docker inspect` has it under `.State`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "its command ends without an error" if shows_clean_exit(world) else None


FOR_SHOP = Wait("the shop to listen", "docker logs shop", until="listens", container="shop")
chapter.step("repair", waits=[FOR_SHOP.before_line("docker logs")])


TIRELESS = "%docker run -d --name tireless --health-interval 2s"
PROBE = "wget -T 2 -qO- 127.0.0.1:8080/health"
WATCHDOG = (
    "%docker run -d --name tireless --restart always shop:1 sh -c "
    f"'python shop.py & until {PROBE}; do sleep 1; done; while {PROBE}; do sleep 1; done'"
)

step = chapter.step(
    "Task 10.3",
    hint="What makes a restart policy act? And what can a health check do, besides reporting?",
    right=[
        f"{TIRELESS} --restart always --health-cmd 'if ! {PROBE}; then kill -INT 1; fi' shop:1",
        WATCHDOG,
    ],
)


@step.check(
    title="The shop tireless answers",
    wait_s=10,
    wrong=["%docker create --name tireless shop:1"],
)
def tireless_answers(world: Attempt) -> Iterator[Verdict]:
    yield expect_running(world, "tireless")
    yield expect_image(world.container("tireless").image, "shop")
    yield expect_output(
        world.run(f"docker exec tireless {PROBE}"), hint="Keep the image's own command and port."
    )


@step.check(
    title="Its health check leaves a working shop alone",
    wrong=[f"{TIRELESS} --restart always --health-interval 5s --health-cmd 'kill 1' shop:1"],
)
def is_left_alone(world: Attempt) -> Verdict:
    shop = world.container("tireless")
    passes_health_check(world, shop.id, dig(shop.details, "Config", "Healthcheck", "Test") or [])
    has_answered = world.run(f"docker exec tireless sh -c 'sleep 1; {PROBE}'").exit_code == 0
    return expect(
        has_answered and world.container("tireless").started_at == shop.started_at,
        expected="the same shop, after a run of its health check",
        found="it has ended",
        hint="End the shop only if a request fails.",
    )


@step.check(
    title="After a hang, it answers again",
    hint=[
        "A health check is a shell command in the container, so it can send a signal to PID 1.",
        "Give the request a time limit, and run it more often than the default of 30 seconds.",
        "`REQUEST || kill 1` ends the shop with the exit code 0. Which policies restart it then?",
    ],
    wrong=[
        f"{TIRELESS} --restart always --health-cmd '{PROBE}' shop:1",
        f"{TIRELESS} --restart on-failure --health-cmd '{PROBE} || kill 1' shop:1",
    ],
)
def recovers(world: Attempt) -> Verdict:
    set_fault = "docker exec tireless wget -T 5 -qO- --post-data {} 127.0.0.1:8080/fault"

    def answers_again() -> Verdict:
        shop = world.container("tireless")
        if shop.state == "exited":
            policy = restart_policy(world, "tireless")["Name"]
            return expect(
                False,
                expected="a restart",
                found=f"it exited with the code {shop.exit_code}",
                hint="The shop has ended, but its policy did not start it again.",
                final=shop.exit_code == 0 and policy not in ("always", "unless-stopped"),
            )
        # A shop that is ending answers the requests in flight, so one answer proves nothing.
        return expect_output(
            world.run(f"docker exec tireless sh -c '{PROBE} && sleep 1 && {PROBE}'"),
            hint="The check sent `hang` to `/fault`. What should end the shop?",
        )

    world.read(set_fault.format("hang"))
    verdict = eventually(answers_again, 20)
    if not verdict.passed and world.container("tireless").running:
        world.read(set_fault.format("none"))  # so that Check can try again
    return verdict


# -- Part 10.4 ------------------------------------------------------------------------------------

REPOSITORY = "localhost:{port}/total"
CURL = "curl -sS -m 10 --noproxy '*'"
MANIFEST_TYPES = (
    "application/vnd.oci.image.index.v1+json, application/vnd.oci.image.manifest.v1+json, "
    "application/vnd.docker.distribution.manifest.v2+json"
)
CATALOG = CURL + " localhost:{port}/v2/_catalog"


def ask_registry(world: Attempt, path: str) -> Any:
    url = f"localhost:{world.variables['port']}/v2/total/{path}"
    return json.loads(world.read(f"{CURL} -H 'Accept: {MANIFEST_TYPES}' {url}"))


def pushed_tags(world: Attempt) -> list[str]:
    return sorted(ask_registry(world, "tags/list").get("tags") or [])


FOR_REGISTRY = Wait("the registry to answer", CATALOG, until="repositories", container="releases")
chapter.step("registry", waits=[FOR_REGISTRY.after_cell()])

step = chapter.step("failed test")


@step.outcome
def _(world: Attempt) -> str | None:
    listing = re.search(r'"tags": ?(\[.*\])', world.output)
    if listing is None or "12" in world.output.splitlines():
        return None
    return "1.0 and 1.1" if {"1.0", "1.1"} <= set(json.loads(listing[1])) else None


STOP = "set -e\n"
GUARD = 'if docker pull -q "$REGISTRY/total:$1"; then exit 1; fi\n'
TEST = "docker build -q -t total:candidate .\ndocker run --rm total:candidate 3 4 | grep -x 12\n"
PUSH = 'docker tag total:candidate "$REGISTRY/total:$1"\ndocker push -q "$REGISTRY/total:$1"\n'
PROMOTE = PUSH.replace("$1", "stable")

step = chapter.step(
    "Task 10.4",
    hint="`pipeline.sh` has four of the steps. What must come before them, what after them, and "
    "what ends the script when a step fails?",
    mistakes={"%docker": "`%docker` works only in a notebook. In a script, write `docker`."},
    # To discard the tags of an attempt, a new registry gets only the earlier versions.
    undo=[
        "docker rm -f -v releases",
        "docker run -d --name releases -p {port}:5000 registry:3",
        f"lab until repositories -- {CATALOG}",
        f"docker push {REPOSITORY}:1.0",
        f"docker push {REPOSITORY}:1.1",
    ],
    right=[
        STOP + TEST + GUARD + PUSH + PROMOTE,
        """
        curl -s --noproxy '*' "$REGISTRY/v2/total/tags/list" | grep -F "\\"$1\\"" && exit 2
        docker build -q -t total:candidate . || exit
        [ "$(docker run --rm total:candidate 3 4)" = 12 ] || exit
        for tag in "$1" stable; do
            docker tag total:candidate "$REGISTRY/total:$tag"
            docker push -q "$REGISTRY/total:$tag" || exit
        done
        """,
    ],
    failing=[STOP + "%" + TEST],
)


@step.check(title="The registry has total:1.2", wrong=[STOP + GUARD + TEST + PROMOTE])
def has_version(world: Attempt) -> Verdict:
    return expect_in(
        "1.2", pushed_tags(world), hint="Push `$REGISTRY/total:$1`. `$1` is the script's argument."
    )


@step.check(
    title="That version calculates the right total",
    wrong=[PUSH.replace("total:candidate", "$REGISTRY/total:1.1")],
)
def multiplies(world: Attempt) -> Verdict:
    return expect_output(
        world.run(f"docker run -q --rm --pull always {REPOSITORY}:1.2 5 6"),
        "30",
        hint="Version 1.2 must be built from the repaired `total.sh`, which the cell above writes.",
    )


@step.check(
    title="The registry has total:stable",
    wrong=[STOP + GUARD + TEST + PUSH + PROMOTE.splitlines()[0]],
)
def has_stable(world: Attempt) -> Verdict:
    return expect_in(
        "stable",
        pushed_tags(world),
        hint="You need two commands: `docker tag` adds a name on your machine, and `docker push` "
        "sends it to the registry.",
    )


@step.check(
    title="stable is the same image as 1.2",
    wrong=[STOP + TEST + PUSH + PROMOTE.replace("total:candidate", "$REGISTRY/total:1.1")],
)
def promotes_tested_image(world: Attempt) -> Verdict:
    return expect(
        ask_registry(world, "manifests/stable") == ask_registry(world, "manifests/1.2"),
        expected="one image with both tags",
        found="two different images",
        hint="Give the image that you have tested the tag `stable` too, and do not build again.",
    )


def expect_refused(world: Attempt, program: str, version: str, hint: str) -> Verdict:
    """Run the script on another program, with a temporary registry that has only version 1.0."""
    name = f"labkit-check-{secrets.token_hex(4)}"
    world.read(f"docker run -d --name {name} -p 127.0.0.1::5000 registry:3")
    registry = "localhost:" + world.read(f"docker port {name} 5000").rpartition(":")[2]

    def contents() -> list[str]:
        paths = ("tags/list", "manifests/1.0")
        request = f"{CURL} -H 'Accept: {MANIFEST_TYPES}' {registry}/v2/total"
        return [world.read(f"{request}/{path}") for path in paths]

    try:
        world.read(f"lab until repositories -- {CURL} {registry}/v2/_catalog")
        world.read(f"docker tag {REPOSITORY}:1.2 {registry}/total:1.0")
        world.read(f"docker push -q {registry}/total:1.0")
        world.read(f"docker rmi {registry}/total:1.0")
        before = contents()
        with tempfile.TemporaryDirectory() as directory:
            shutil.copytree(".", directory, dirs_exist_ok=True)
            Path(directory, "total.sh").write_text(program, "utf-8")
            result = world.run(f'cd "{directory}" && REGISTRY={registry} sh release.sh {version}')
        is_unchanged = contents() == before
    finally:
        world.read(f"docker rm -f -v {name}")
        world.run(f"docker rmi {registry}/total:{version} {registry}/total:stable")
    has_pushed_nothing = expect(is_unchanged, expected="no push", found="a push", hint=hint)
    return has_pushed_nothing and expect(
        result.exit_code,
        expected="an exit code other than 0",
        found="0",
        hint="A CI service looks only at the exit code. End the script with `exit 1`.",
    )


@step.check(
    title="For a program that fails the test, it pushes nothing, and fails",
    wrong=[GUARD + TEST + PUSH + PROMOTE],
)
def refuses_broken_program(world: Attempt) -> Verdict:
    hint = "Test before you push. A shell goes on after a failed line, unless it has `set -e`."
    return expect_refused(world, 'expr "$1" "+" "$2"\n', "1.1", hint)


@step.check(
    title="For a version that exists, it pushes nothing, and fails",
    wrong=[
        STOP + TEST + PUSH + PROMOTE,
        STOP + GUARD.replace("exit 1", "exit 0") + TEST + PUSH + PROMOTE,
    ],
)
def refuses_existing_version(world: Attempt) -> Verdict:
    hint = "A registry lets you overwrite a tag. Ask for the version first, and stop if it exists."
    return expect_refused(world, 'expr "$2" "*" "$1"\n', "1.0", hint)
