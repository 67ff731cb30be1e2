"""The requirements, waits and outcomes of chapter 14, and the answers that test them."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path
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
    expect_no_failures,
    expect_output,
    expect_service,
    expect_tasks,
)

chapter = Chapter()
chapter.retire("3465ab4b")
chapter.retire("1532dc40 55f6fe66 6e546fe4 75bf9747 aa0b9bad b1e09a02 b1e09a04 b1e09a05 b1e09a07")
chapter.retire("b1e09a08 b1e09a10 bcd38d39 bd7ca768 c4115adc e948f515 effefac7")
chapter.retire("03bc451f 30158e1e 334b0b61 975bd538 cc6776b2 dd78cbc4")
chapter.retire("2cbe0a9d")
chapter.retire("254c105e")

FOR_SHOP_TO_ANSWER = Wait(
    "the shop to answer",
    "labkit load shop --seconds 0.6 --path /health",
    until=r"^shop +[1-9]\d+ +0 ",
)
FOR_TASK_OF_DB_TO_RUN = Wait(
    "the task of db to run",
    "docker service ps -f desired-state=running db",
    until="Running +Running",
    count=1,
)


def health_test(world: Attempt) -> str:
    kind, *words = world.image("shop:3")["Config"]["Healthcheck"]["Test"]
    return shlex.join(["sh", "-c", *words] if kind == "CMD-SHELL" else words)


def container_spec(world: Attempt, service: str) -> Any:
    return world.service(service).details["Spec"]["TaskTemplate"]["ContainerSpec"]


def update_setting(world: Attempt, name: str) -> Any:
    return dig(world.service("shop").details, "Spec", "UpdateConfig", name)


def failed_share(world: Attempt) -> float | None:
    row = re.search(r"^shop +(\d+) +(\d+) ", world.output, re.MULTILINE)
    return int(row[2]) / (int(row[1]) + int(row[2])) if row else None


def expect_same_shop(world: Attempt) -> Verdict:
    image = container_spec(world, "shop")["Image"].partition("@")[0]
    return expect_equal(
        f"{world.service('shop').replicas} of {image}",
        "3 of shop:3",
        hint="Change only the update settings.",
    )


# -- Part 14.1 ------------------------------------------------------------------------------------


# %docker service create -d --name shop …
chapter.step(
    "create service",
    waits=[
        Wait(
            "the tasks of shop to run",
            "docker service ps -f desired-state=running shop",
            until="Running +Running",
            count=3,
        ).before_line("%lab load"),
        FOR_SHOP_TO_ANSWER.before_line("%lab load"),
    ],
)


# All three tasks are replaced at once. How many requests fail during the update?
step = chapter.step("all at once")


@step.outcome
def _(world: Attempt) -> str | None:
    share = failed_share(world)
    if share is None:
        return None
    if share == 0:
        return "none"
    return "some, but less than 10%" if share < 0.1 else "10% or more"


# One task is replaced at a time. How many requests fail now?
step = chapter.step("one at a time", waits=[FOR_SHOP_TO_ANSWER])


@step.outcome
def _(world: Attempt) -> str | None:
    share = failed_share(world)
    if share is None:
        return None
    return "some" if share else "none"


VERSION_3 = "FROM shop:1\nENV VERSION=3\nHEALTHCHECK --retries=8 --interval=0.5s CMD "
REQUEST = "wget -q -O /dev/null http://127.0.0.1:8080/health"

step = chapter.step(
    "health check",
    hint="You need `FROM`, `ENV` and `HEALTHCHECK OPTIONS CMD COMMAND`. The image has `wget`.",
    right=[VERSION_3 + REQUEST],
)


@step.check(title="The image is version 3 of the shop", wrong=["FROM shop:1"])
def is_version_3(world: Attempt) -> Iterator[Verdict]:
    config = world.image("shop:3")["Config"]
    yield expect_equal(
        config.get("Cmd"),
        world.image("shop:1")["Config"]["Cmd"],
        hint="Start from `shop:1`. The check's `CMD` belongs on the line of `HEALTHCHECK`.",
    )
    yield expect_in("VERSION=3", config["Env"], hint="Write `ENV NAME=VALUE`.")


@step.check(
    title="A health check runs every 500 ms, with 8 retries",
    wrong=[VERSION_3.replace(" --interval=0.5s", "") + REQUEST],
)
def has_timing(world: Attempt) -> Verdict:
    settings = dig(world.image("shop:3"), "Config", "Healthcheck")
    found = "no health check"
    if settings:
        interval_ms = (settings.get("Interval") or 30e9) / 1e6
        found = f"--interval={interval_ms:g}ms --retries={settings.get('Retries') or 3}"
    return expect_equal(
        found, "--interval=500ms --retries=8", hint="The form is `HEALTHCHECK OPTIONS CMD COMMAND`."
    )


@step.check(title="The check fails before the shop listens", wrong=[VERSION_3 + "true"])
def fails_without_server(world: Attempt) -> Verdict:
    result = world.run(f"docker run --rm --no-healthcheck shop:3 timeout 5 {health_test(world)}")
    return expect(
        result.exit_code != 0,
        expected="a failure",
        found="exit status 0",
        hint="That command succeeds without a server. The check must request a page.",
    )


@step.check(
    title="It succeeds every time while the shop answers",
    wrong=[VERSION_3 + "wget -qO- 127.0.0.1", VERSION_3 + "wget -q 127.0.0.1:8080/health"],
)
def succeeds_with_server(world: Attempt) -> Verdict:
    script = (
        "python shop.py > /tmp/log & until grep -qs listens /tmp/log; do sleep 0.1; done; "
        '"$@" && "$@"'
    )
    result = world.run(
        f"docker run --rm --no-healthcheck shop:3 timeout 20 sh -c '{script}' "
        f"sh {health_test(world)}"
    )
    hint = ""
    if "can't open" in result.output:
        hint = "`wget` tries to save the page in a file. Use `-O /dev/null` or `-O-`."
    elif re.search("refused|bad address", result.output):
        hint = "The check runs inside the container, so the shop is at `127.0.0.1`, port 8080."
    return expect_output(result, hint=hint)


# You roll out version 3, again one task at a time. How many requests fail?
step = chapter.step("healthy rollout", waits=[FOR_SHOP_TO_ANSWER])


@step.outcome
def _(world: Attempt) -> str | None:
    share = failed_share(world)
    if share is None:
        return None
    return "some" if share else "none"


step = chapter.step(
    "Task 14.1",
    hint="Search the options: `%docker service update --help | grep -A1 order`. The service's "
    "name comes last.",
    mistakes={
        r"(?s)\A(?!.*--update-order).*--rollback-order": (
            "That sets the order for rollbacks. Updates have an option of their own."
        ),
        "--update-order[ =]stop-first": (
            "stop-first is the default, which stops the old task first."
        ),
        "service +create": "The service exists already. Change it with docker service update.",
    },
    undo=[
        (
            "docker service update -d --no-resolve-image --image shop:3 --replicas 3 "
            "--update-order stop-first --rollback-order stop-first shop"
        )
    ],
    right=["%docker service update -q shop --update-order=start-first"],
    failing=[
        (
            "%docker service create -d --name shop --no-resolve-image --update-order start-first "
            "shop:3"
        )
    ],
)


@step.check(
    title="An update starts each new task first",
    wrong=[
        "%docker service update -d --rollback-order start-first shop",
        "%docker service update -d --update-order stop-first shop",
    ],
)
def starts_first(world: Attempt) -> Verdict:
    return expect_equal(
        update_setting(world, "Order"),
        "start-first",
        hint="Search the options: `%docker service update --help | grep -A1 order`.",
    )


@step.check(
    title="The shop still has three replicas of shop:3",
    wrong=["%docker service update -d --replicas 4 --update-order start-first shop"],
)
def order_keeps_shop(world: Attempt) -> Verdict:
    return expect_same_shop(world)


# -- Part 14.2 ------------------------------------------------------------------------------------


# You roll out version 4 and do not watch the update. How many clients get the 500 error?
step = chapter.step("broken version")


@step.outcome
def _(world: Attempt) -> str | None:
    share = failed_share(world)
    has_errors = "answered 500" in world.output
    if share is None:
        return None
    if "update paused" in world.output and not has_errors:
        return "none"
    if not has_errors:
        return None
    if share > 0.7:
        return "all of them"
    return "about one in three" if share > 0.15 else None


chapter.step(
    "stuck update",
    waits=[
        Wait(
            "the update to begin", "docker service ps kiosk", until="shop:5 .*Pending"
        ).before_line("service inspect")
    ],
)


# The state stays `updating`, however long you wait. What is your guess?
step = chapter.step(
    "stuck task",
    hint="You listed the tasks of `shop` after version 4. This service is named `kiosk`.",
    right=["service ps kiosk --no-trunc --format '{{.Name}} {{.Error}}'"],
)


@step.check(
    title="The output has the new task's whole error",
    wrong=["service logs kiosk", "service ps kiosk"],
)
def shows_error(world: Attempt) -> Verdict:
    return expect(
        "per node limit" in world.output,
        expected="the complete error of a task of kiosk",
        found="an output without it",
        hint="`docker service ps` lists tasks, and shortens errors unless you add `--no-trunc`.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the new task finds no node" if "no suitable node" in world.output else None


# %docker network create -d overlay --attachable back
chapter.step(
    "shared alias",
    waits=[
        Wait(
            "the four tasks to become healthy",
            "docker service ps old new",
            until="Running +Running",
            count=4,
        ).before_line("service ps"),
        Wait(
            "the name to resolve to all tasks",
            "docker exec ann nslookup store",
            until="^Address: ",
            count=4,
            container="ann",
        ).after_cell(),
    ],
)


# A client requests `http://store` 200 times. How many replies come from the new version?
step = chapter.step("canary share")


@step.outcome
def _(world: Attempt) -> str | None:
    counts = {
        version: int(count)
        for count, version in re.findall(r"(\d+) shop, version (\d)", world.output)
    }
    if sum(counts.values()) < 190 or set(counts) != {"3", "5"}:
        return None
    return "about 50" if counts["5"] < 75 else "about 100"


UPDATE = "%docker service update -d shop"
ROLLBACK = "--update-failure-action rollback"
TOLERANCE = "--update-max-failure-ratio"
CRASH_S = 20

step = chapter.step(
    "Task 14.2",
    hint="Imagine the first 20 seconds after the first new task has started. What must Swarm "
    "still be doing, and what must it not have done yet?",
    mistakes={r"(delay|monitor)[ =]+\d+(\s|$)": "A duration needs a unit, such as 5s."},
    undo=[
        (
            "docker service update -d --no-resolve-image --image shop:3 --replicas 3 "
            "--update-parallelism 1 --update-delay 0s --update-monitor 200ms "
            "--update-failure-action pause --rollback-parallelism 1 --rollback-delay 0s "
            f"{TOLERANCE} 0 shop"
        )
    ],
    right=[f"{UPDATE} --update-delay=21s\n{UPDATE} {ROLLBACK} --update-monitor=1m"],
    failing=[f"{UPDATE} --update-delay 30 {ROLLBACK}"],
)


def update_seconds(world: Attempt, name: str) -> float:
    return float(update_setting(world, name) or 0) / 1e9


@step.check(title="The shop still has three replicas of shop:3", wrong=[f"{UPDATE} --replicas 4"])
def policy_keeps_shop(world: Attempt) -> Verdict:
    return expect_same_shop(world)


@step.check(
    title="A crash after 20 seconds counts as a failed update",
    hint="`--update-monitor` must be longer than the time until the crash.",
    wrong=[f"{UPDATE} --update-delay 30s {ROLLBACK}"],
)
def monitors_tasks(world: Attempt) -> Verdict:
    monitor_s = update_seconds(world, "Monitor")
    return expect(
        monitor_s >= CRASH_S,
        expected="a task that is still watched when it crashes",
        found=f"Swarm watches it for {monitor_s:g} s",
        hint="After that time, Swarm replaces a crashed task with another of the same version.",
    )


@step.check(
    title="Until then, only one task is replaced",
    hint="`--update-delay` holds back the next task. The monitor period does not.",
    wrong=[
        f"{UPDATE} --update-monitor 30s {ROLLBACK}",
        f"{UPDATE} --update-monitor 30s --update-delay 30s --update-parallelism 2 {ROLLBACK}",
    ],
)
def replaces_one_task(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(
        update_setting(world, "Parallelism") or "all",
        1,
        hint="This is how many tasks an update replaces at a time.",
    )
    delay_s = update_seconds(world, "Delay")
    yield expect(
        delay_s >= CRASH_S,
        expected="no second new task before the crash",
        found=f"the next task follows {delay_s:g} s after the first is healthy",
        hint="Swarm goes on to the next task while it still watches the first.",
    )


@step.check(
    title="A failed update is rolled back",
    wrong=[
        f"{UPDATE} --update-monitor 30s --update-delay 30s",
        f"{UPDATE} --update-monitor 30s --update-delay 30s {ROLLBACK} {TOLERANCE} 0.5",
    ],
)
def rolls_back(world: Attempt) -> Iterator[Verdict]:
    yield expect_equal(
        update_setting(world, "FailureAction"),
        "rollback",
        hint="A paused update waits for you. Another action does not.",
    )
    ratio = update_setting(world, "MaxFailureRatio") or 0
    yield expect(
        ratio < 1 / 3,
        expected="one failed task of three ends the update",
        found=f"a share of {ratio:g} may fail",
        hint=f"Set `{TOLERANCE}` to 0.",
    )


# -- Part 14.3 ------------------------------------------------------------------------------------


# task = %docker --context worker-1 ps -q --latest -f name=db
chapter.step("read secret", waits=[FOR_TASK_OF_DB_TO_RUN])


# On which of the three nodes does the search find the password?
step = chapter.step("secret on disk", waits=[FOR_TASK_OF_DB_TO_RUN])


@step.outcome
def _(world: Attempt) -> str | None:
    names = ("manager-1", "worker-1", "worker-2")
    with_password = tuple(name for name in names if f"{name}: not found" not in world.output)
    is_complete = "/var/lib/docker/swarm/" in world.output
    choices = {
        names: "on all three",
        names[:2]: "on the manager and on worker-1",
        ("worker-1",): "on worker-1 only",
    }
    return choices.get(with_password) if is_complete else None


# Gap: --secret-add ____ db
step = chapter.step(
    "rotate secret",
    hint="The source is the new secret, and the target is the old file name.",
    undo=[
        "docker service update -q --secret-rm db-password --secret-rm db-password-2 db",
        "docker service update -q --secret-add db-password db",
    ],
    right=["src=db-password-2,target=/run/secrets/db-password"],
)


@step.check(title="db has the new secret", wrong=["source=db-password,target=db-password-2"])
def has_new_secret(world: Attempt) -> Verdict:
    mounted = container_spec(world, "db").get("Secrets") or []
    return expect_equal(
        [secret["SecretName"] for secret in mounted],
        ["db-password-2"],
        hint="The source is the name of the new secret.",
    )


@step.check(title="Its file is /run/secrets/db-password", wrong=["db-password-2"])
def keeps_file_name(world: Attempt) -> Verdict:
    name = container_spec(world, "db")["Secrets"][0]["File"]["Name"]
    return expect_equal(
        Path("/run/secrets", name),
        Path("/run/secrets/db-password"),
        hint="The target names the file. By default, it is named after the secret.",
    )


# task = %docker --context worker-1 ps -q --latest -f name=db
chapter.step("read new secret", waits=[FOR_TASK_OF_DB_TO_RUN])


step = chapter.step(
    "Task 14.3",
    hint="Search the options: `%docker service create --help | grep -i config`. Separate source "
    "and target with a comma.",
    mistakes={
        "--secret": "greeting is a config, not a secret. Configs have their own option.",
        "create.*--config-add": (
            "--config-add belongs to service update. This command creates a service."
        ),
    },
    right=[
        (
            "%docker service create -d --name banner "
            "--config=target=/etc/motd,src=greeting,mode=0444 -e MESSAGE_FILE=/etc/motd shop:1"
        ),
        (
            "%docker service create -d --name banner --replicas 2 -e MESSAGE_FILE=/etc/motd "
            "--config src=greeting,target=/etc/motd,uid=1000,mode=0400 shop:1"
        ),
    ],
    failing=[
        (
            "%docker service create -d --name banner --secret source=greeting,target=/etc/motd "
            "shop:1"
        ),
        (
            "%docker service create -d --name banner --config-add "
            "source=greeting,target=/etc/motd shop:1"
        ),
    ],
)


@step.check(
    title="The service banner exists",
    wrong=[
        ("%docker service create -d --name motd --config source=greeting,target=/etc/motd shop:1")
    ],
)
def banner_exists(world: Attempt) -> Verdict:
    return expect_service(world, "banner")


@step.check(
    title="Its image is shop:1",
    wrong=[
        (
            "%docker service create -d --name banner --config source=greeting,target=/etc/motd "
            "busybox sleep 600"
        )
    ],
)
def banner_is_shop(world: Attempt) -> Verdict:
    return expect_image(container_spec(world, "banner")["Image"], "shop:1")


@step.check(
    title="It has the config greeting",
    wrong=["%docker service create -d --name banner shop:1"],
)
def has_config(world: Attempt) -> Verdict:
    configs = container_spec(world, "banner").get("Configs") or []
    return expect_in(
        "greeting",
        [config["ConfigName"] for config in configs],
        hint="Search the options: `%docker service create --help | grep -i config`.",
    )


@step.check(
    title="The config is at /etc/motd",
    wrong=["%docker service create -d --name banner --config greeting shop:1"],
)
def config_is_motd(world: Attempt) -> Verdict:
    configs = container_spec(world, "banner")["Configs"]
    return expect_in(
        Path("/etc/motd"),
        [Path("/", config["File"]["Name"]) for config in configs],
        hint="The target is the file's path. Separate source and target with a comma.",
    )


@step.check(
    title="MESSAGE_FILE names that file",
    wrong=["%docker service create -d --name banner --config src=greeting,target=/etc/motd shop:1"],
)
def reads_motd(world: Attempt) -> Verdict:
    variables = container_spec(world, "banner").get("Env") or []
    return expect_in("MESSAGE_FILE=/etc/motd", variables, hint="Set the variable with `-e`.")


@step.check(
    title="Its task is running",
    wait_s=30,
    wrong=[
        (
            "%docker service create -d --name banner --config source=greeting,target=/etc/motd "
            "--constraint node.role==none -e MESSAGE_FILE=/etc/motd shop:1"
        )
    ],
)
def banner_runs(world: Attempt) -> Verdict:
    wanted = [task for task in world.tasks("banner") if task.details["DesiredState"] == "running"]
    return expect_tasks(world, "banner", len(wanted) or 1)


@step.check(
    title="It answers with that file",
    wait_s=10,
    wrong=[
        (
            "%docker service create -d --name banner -e MESSAGE_FILE=/etc/motd "
            "--config source=greeting,target=/etc/motd,mode=0400 shop:1"
        )
    ],
)
def banner_answers(world: Attempt) -> Verdict:
    task = next((task for task in world.tasks("banner") if task.running), None)
    if task is None:
        return expect(False, expected="a running task", found="none")
    node, container = world.on(task.node), task.details["Status"]["ContainerStatus"]["ContainerID"]
    text = node.exec(container, ["cat", "/etc/motd"])
    page = node.exec(container, ["sh", "-c", "wget -T 2 -qO- 127.0.0.1:${PORT:-8080}"])
    is_readable = expect_output(text, hint="The shop's user must be able to read it.")
    return is_readable and expect_output(page, text.stdout.strip())


# -- Part 14.4 ------------------------------------------------------------------------------------


DEMO = "docker stack services demo"

chapter.step(
    "deploy again",
    waits=[
        Wait("the second task", DEMO, until=" 2/2 ").before_line("# before"),
        Wait("the deployment", DEMO, until=" 1/1 ").before_line("# after"),
    ],
)


STACK = """\
secrets:
  password: {external: true, name: db-password-2}
services:
  shop:
    image: shop:3
    deploy: {mode: replicated, replicas: 3}
    secrets: [password]
    ports: ["$SHOP_PORT:8080"]"""

step = chapter.step(
    "Task 14.4",
    hint="The top-level keys are `services` and `secrets`. The service needs `image`, `ports`, "
    "`deploy` and `secrets`.",
    right=[STACK],
    failing=[STACK.replace("deploy: {mode: replicated, replicas: 3}", "replicas: 3")],
)


@step.check(
    title="town_shop runs shop:3 with the secret",
    wrong=[STACK.replace("    secrets: [password]\n", "")],
)
def has_image_and_secret(world: Attempt) -> Verdict:
    spec = container_spec(world, "town_shop")
    return expect_image(spec["Image"], "shop:3") and expect_in(
        "db-password-2",
        [secret["SecretName"] for secret in spec.get("Secrets") or []],
        hint="Declare the secret at the top level, and list it in the service.",
    )


@step.check(title="It has three replicas", wrong=[STACK.replace(", replicas: 3", "")])
def has_replicas(world: Attempt) -> Verdict:
    return expect_equal(
        world.service("town_shop").replicas,
        3,
        hint="The number of tasks is the value of `replicas`, below the key `deploy`.",
    )


@step.check(
    title="It answers every request on SHOP_PORT", wait_s=30, wrong=[STACK.replace("8080", "80")]
)
def stack_answers(world: Attempt) -> Iterator[Verdict]:
    ports = dig(world.service("town_shop").details, "Spec", "EndpointSpec", "Ports", default=[])
    published = [f"{port.get('PublishedPort', '')}:{port['TargetPort']}" for port in ports]
    expected = f"{world.variables['port']}:8080"
    yield expect(
        expected in published,
        expected=expected,
        found=", ".join(published) or "no published port",
        hint="`${SHOP_PORT}` comes before the colon, and the container's port after it.",
        final=True,
    )
    yield expect_tasks(world, "town_shop", 3)
    [load] = world.rows("lab load town_shop --seconds 2")
    yield expect_no_failures(int(load["ANSWERED"]), int(load["FAILED"]))
