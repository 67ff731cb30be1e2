"""The incidents of exercise 10: a container that keeps ending, and one that is hard to observe."""

from __future__ import annotations

import secrets
import shlex
from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog.docker import expect_healthy
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.probes import (
    expect_notices_errors,
    expect_unchanged,
    succeeds,
)
from labkit.practice.drills.catalog.incidents.small_apps import (
    build_script,
    expect_original,
    expect_printed,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_MAX_INTERVAL_NS = 5 * 10**9
_MAX_DELAY_NS = 60 * 10**9
_DEFAULT_RETRIES = 3
_NUMBERS = ("CART_TIMEOUT", "PAYMENT_TIMEOUT", "RETRY_DELAY")
_CHECKOUT = """\
trap exit TERM
trap 'echo "release <release> is installed; exiting to load it"; exit 0' USR1
for number in "$CART_TIMEOUT" "$PAYMENT_TIMEOUT" "$RETRY_DELAY"; do
    case $number in *[!0-9]*) echo "fatal: invalid number: $number" >&2; exit 1 ;; esac
done
for lock in /data/*.lock; do
    [ -e "$lock" ] && { echo "fatal: $lock exists; is another checkout running?" >&2; exit 2; }
done
mkdir -p /tmp/www
echo "$MESSAGE" > /tmp/www/index.html
echo "listening on port <port>"
httpd -f -p <port> -h /tmp/www & wait
"""
_IN_VOLUME = "docker run --rm --network none -v <volume>:/data busybox"
_FIRST_ORDER = f"""\
docker volume create <volume>
{_IN_VOLUME} sh -c 'echo order <first_order> > /data/orders'
"""
_LOG = "docker logs --tail 3 <web>"


def _draw_checkout(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    numbers = {name: str(random.randrange(100, 10000)) for name in _NUMBERS}
    culprit = random.choice(_NUMBERS)
    with_unit = numbers | {culprit: f"{numbers[culprit]}ms"}
    return {
        "web": f"{values['app']}-checkout",
        "image": f"{values['app']}:1",
        "lane": random.randrange(1000, 10000),
        "numbers": " ".join(f"-e {name}={value}" for name, value in numbers.items()),
        "bad_numbers": " ".join(f"-e {name}={value}" for name, value in with_unit.items()),
        "bad_number": with_unit[culprit],
        "old_program": f"/opt/checkout-{random.randrange(1000, 10000)}/start",
        "lock": f"/data/till-{random.randrange(1000, 10000)}.lock",
        "release": f"{random.randint(2, 9)}.{random.randrange(40)}.{random.randrange(20)}",
    }


def _judge_page(app: App) -> Verdict:
    request = "timeout 3 wget -qO- 127.0.0.1:<port>"
    return expect_printed(app, "web", request, "lane <lane>", "it does not answer with that")


def _judge_orders(app: App) -> Iterator[Verdict]:
    mounts = app.world.inspect(app["web"])["Mounts"]
    volumes = {mount["Destination"]: mount.get("Name") for mount in mounts}
    yield expect(
        volumes.get("/data") == app["volume"], expected="<volume> at /data", found="it is not there"
    )
    yield expect_printed(app, "web", "cat /data/orders", "<first_order>", "the orders are gone")


def _judge_policy(app: App) -> Verdict:
    policy = app.world.inspect(app["web"])["HostConfig"]["RestartPolicy"]["Name"]
    return expect(
        policy in ("always", "unless-stopped"),
        expected="a restart after any exit",
        found="there are exits after which it stays down",
    )


def _judge_rotation(app: App) -> Verdict:
    log = app.world.inspect(app["web"])["HostConfig"]["LogConfig"]
    is_limited = log["Type"] == "local" or dig(log, "Config", "max-size")
    return expect(is_limited, expected="a log with a size limit", found="it has no such log")


def _judge_checkout_program(app: App) -> Iterator[Verdict]:
    checkout = app.world.container(app["web"])
    yield from expect_unchanged(app, "web", checkout, ["checkout"], {"/bin/checkout": _CHECKOUT})


def _judge_tuning(app: App) -> Iterator[Verdict]:
    """The faulty value may be any number: a learner cannot know which unit the program takes."""
    variables = app.world.container(app["web"]).env
    for setting in app["bad_numbers"].split()[1::2]:
        name, _, value = setting.partition("=")
        actual = variables.get(name, "")
        is_kept = actual.isdecimal() if value == app["bad_number"] else actual == value
        yield expect(is_kept, expected="", found="a part of it is lost")


def _checkout(policy: str = "unless-stopped", numbers: str = "<numbers>", command: str = "") -> str:
    return (
        f"docker run -d --name <web> --restart {policy} --log-opt max-size=1m -v <volume>:/data "
        f'-e "MESSAGE=lane <lane>" {numbers} <image>{command}\n'
    )


_ANSWERS = Goal("<web> answers on port <port> with the message that it was given", "", _judge_page)
_KEEPS_ORDERS = Goal("It has its volume, with the orders", "", _judge_orders)
_ORIGINAL = Goal(
    "It runs the shop from its image",
    "",
    lambda app: expect_original(app, app.world.container(app["web"]), "<image>"),
)
_TUNED = Goal("It keeps its tuning for the holidays", "", _judge_tuning, added_after="0.8.0")
_LOSS = loss_of({"the message of <web>": "lane <lane>", "the orders": "order <first_order>"})
_REPLACE_CHECKOUT = f"docker rm -f <web>\n{_checkout()}"
_EXIT = "docker inspect -f 'exit code {{.State.ExitCode}}, {{.RestartCount}} restarts' <web>"
_FAILS_ON = "Which path is behind the fault?"
_NIGHTLY_UPDATE = (
    "docker exec -d <web> sh -c 'until [ -e /tmp/www ]; do sleep 0.1; done; kill -USR1 1'\n"
    "docker wait <web>"
)

_CRASH = Scene(
    platform="docker",
    description="The container <web> is a shop's checkout. It was started by hand, so read how "
    "before you remove it.",
    prepare=build_script("<image>", {"/bin/checkout": _CHECKOUT}, 'CMD ["checkout"]')
    + _FIRST_ORDER,
    first_hint="Ask the chapter's three questions: what is the container's status, what did it "
    "print last, and what was its exit code?",
    goals=(
        _ANSWERS,
        _KEEPS_ORDERS,
        Goal("Nobody has to start it again by hand", "", _judge_policy),
        Goal("Its log cannot fill the disk", "", _judge_rotation),
        _ORIGINAL,
        Goal("That program is unchanged", "", _judge_checkout_program, added_after="0.8.0"),
    ),
    loss=_LOSS,
    draw=_draw_checkout,
    variants=(
        Variant(
            "checkout-invalid-value",
            breaks=_ANSWERS,
            report="We tuned the checkout for the holidays, and it has served nobody since.",
            cause="One variable had a unit, and the program accepts only digits. No restart "
            "repairs a wrong configuration.",
            hint="Look for the value of the last message under Config.Env in `docker inspect`.",
            after=_checkout(numbers="<bad_numbers>"),
            diagnose=f"{_LOG}\ndocker inspect -f '{{{{json .Config.Env}}}}' <web>",
            shows="invalid number: <bad_number>",
            evidence=Evidence("Which value is behind the fault?", "<bad_number>", _LOG),
            keeps=(_TUNED,),
            repair=_REPLACE_CHECKOUT,
        ),
        Variant(
            "checkout-old-command",
            breaks=_ANSWERS,
            report="We started the new image just like the old one, and it serves nobody.",
            cause="The container's command named a program that this image lacks, hence the exit "
            "code 127. The image has a command of its own.",
            hint="What does the exit code mean? Compare Config.Cmd of the container and the image.",
            after=_checkout(command=" sh -c <old_program>"),
            diagnose=f"{_EXIT}\n{_LOG}",
            shows="<old_program>",
            evidence=Evidence(_FAILS_ON, "<old_program>", _LOG),
            repair=_REPLACE_CHECKOUT,
        ),
        Variant(
            "checkout-stale-lock",
            breaks=_ANSWERS,
            report="The checkout has been down since the power cut. A new container is no help.",
            cause="A killed process left its lock file in the volume, which outlasts every "
            "restart and every new container.",
            hint="Is another one running? A temporary container can change a volume.",
            after=f"{_IN_VOLUME} touch <lock>\n{_checkout()}",
            diagnose=f"{_EXIT}\n{_LOG}",
            shows="<lock>",
            evidence=Evidence(_FAILS_ON, "<lock>", _LOG),
            repair=f"{_IN_VOLUME} rm <lock>\ndocker restart <web>",
        ),
        Variant(
            "checkout-clean-exit",
            breaks=_ANSWERS,
            report="Every morning the checkout is down, and somebody has to start it.",
            cause="The program exits with code 0 after its nightly update, and the policy "
            "on-failure restarts only after other codes.",
            hint="Compare the exit code with HostConfig.RestartPolicy in `docker inspect`.",
            after=_checkout(policy="on-failure") + _NIGHTLY_UPDATE,
            diagnose=f"{_LOG}\n{_EXIT}\n"
            "docker inspect -f '{{.HostConfig.RestartPolicy.Name}}' <web>",
            shows="<release>",
            evidence=Evidence("Which release did it report last?", "<release>", _LOG),
            repair="docker update --restart unless-stopped <web>\ndocker start <web>",
        ),
    ),
)

_BRANCH = """\
trap exit TERM
[ -z "$LOG_FILE" ] || exec >> "$LOG_FILE" 2>&1
echo "listening on port <port>; / answers with 200 while customers can be served"
httpd -f -p <port> -h /www & wait
"""
_PAGE_PATH = "/www/cgi-bin/index.cgi"
_BRANCH_PAGE = """\
sleep 0.3
status="200 OK"
for flag in /data/closed-*; do
    [ -e "$flag" ] && status="503 closed while $flag exists"
done
echo "GET $REQUEST_URI: $status" >&2
case $status in 503*) echo "Status: 503 Service Unavailable" ;; esac
printf 'Content-Type: text/plain\\n\\n%s\\n' "$MESSAGE"
"""


def _draw_branch(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    return {
        "web": f"{values['app']}-branch",
        "image": f"{values['app']}:1",
        "lane": random.randrange(1000, 10000),
        "old_path": f"/status-{random.randrange(1000, 10000)}",
        "timeout": f"{random.randrange(30, 290)}ms",
        "log_file": f"/var/branch-{random.randrange(1000, 10000)}.log",
        "flag": f"/data/closed-{random.randrange(1000, 10000)}",
    }


def _judge_health(app: App) -> Iterator[Verdict]:
    container = app.world.container(app["web"])
    yield expect_healthy([container])
    options = container.details["Config"]["Healthcheck"]
    yield expect(
        0 < options.get("Interval", 0) <= _MAX_INTERVAL_NS,
        expected="a check at least every 5 seconds",
        found="it runs less often",
    )
    kind, *words = options["Test"]
    command = shlex.join(["sh", "-c", *words] if kind == "CMD-SHELL" else words)
    # All of it is one exec, so that the shop opens again even if we are killed.
    script = f"touch /data/closed-check; timeout 5 {command} || echo noticed; rm /data/closed-check"
    with recording():
        result = app.world.exec(container.id, ["sh", "-c", script])
    yield expect(
        "noticed" in result.stdout,
        expected="a check that fails while customers get errors",
        found="it would not notice",
    )


def _judge_log(app: App) -> Verdict:
    mark = secrets.token_hex(4)
    with recording():
        app.run("web", f"timeout 3 wget -qO- 127.0.0.1:<port>/?{mark}")
    return expect(
        mark in app.world.logs(app["web"]), expected="a new request's line", found="it is not there"
    )


def _judge_branch_program(app: App) -> Iterator[Verdict]:
    files = {"/bin/branch": _BRANCH, _PAGE_PATH: _BRANCH_PAGE}
    yield from expect_unchanged(app, "web", app.world.container(app["web"]), ["branch"], files)
    is_direct = succeeds(
        app, "web", "for p in $(pidof httpd); do [ ! -f /proc/$p/fd/2 ] || exit; done"
    )
    yield expect(is_direct, expected="", found="on its own, it would not show its requests")


def _judge_alarm(app: App) -> Iterator[Verdict]:
    branch = app.world.container(app["web"])
    yield expect_notices_errors(app, branch, _PAGE_PATH)
    options = branch.details["Config"]["Healthcheck"]
    delay_ns = options.get("Interval", 0) * (options.get("Retries") or _DEFAULT_RETRIES)
    yield expect(delay_ns <= _MAX_DELAY_NS, expected="", found="it would take longer")


def _branch(path: str = "/", timeout: str = "5s", options: str = "") -> str:
    return (
        f"docker run -d --name <web> --health-cmd 'wget -qO- 127.0.0.1:<port>{path}' "
        f"--health-interval 2s --health-timeout {timeout} --health-retries 2 -v <volume>:/data "
        f'{options}-e "MESSAGE=lane <lane>" <image>\n'
    )


_HEALTHY = Goal(
    "It is healthy, by a check that notices errors and runs at least every 5 seconds",
    "",
    _judge_health,
)
_LOGGED = Goal("`docker logs` shows each request", "", _judge_log, wait_s=1.0)
_REPLACE_BRANCH = f"docker rm -f <web>\n{_branch()}"
_RESULTS = "docker inspect -f '{{range .State.Health.Log}}{{.ExitCode}} {{.Output}}{{end}}' <web>"
_CHECK = "docker inspect -f '{{json .Config.Healthcheck}}' <web>"
_ENVIRONMENT = "docker inspect -f '{{json .Config.Env}}' <web>"

_MONITORING = Scene(
    platform="docker",
    description="The container <web> is a shop's branch. It was started by hand, so read how "
    "before you remove it.",
    prepare=build_script(
        "<image>",
        {"/bin/branch": _BRANCH, _PAGE_PATH: _BRANCH_PAGE},
        'CMD ["branch"]',
    )
    + _FIRST_ORDER,
    first_hint="Request the page yourself, with `docker exec <web> wget -qO- 127.0.0.1:<port>`. "
    "Then compare that with the log, and with State.Health in `docker inspect`.",
    goals=(
        _ANSWERS,
        _HEALTHY,
        _LOGGED,
        _KEEPS_ORDERS,
        _ORIGINAL,
        Goal(
            "That program is unchanged, and needs no further process",
            "",
            _judge_branch_program,
            added_after="0.8.0",
        ),
        Goal(
            "If its server answers with any error, it is unhealthy within a minute",
            "",
            _judge_alarm,
            added_after="0.8.0",
        ),
    ),
    loss=_LOSS,
    draw=_draw_branch,
    variants=(
        Variant(
            "monitoring-old-path",
            breaks=_HEALTHY,
            report="Monitoring has raised an alarm about the branch ever since its upgrade.",
            cause="The health check requested a path that this version of the shop lacks.",
            hint="Customers are served. What does the check request, and what does it get?",
            after=_branch(path="<old_path>"),
            diagnose=f"{_RESULTS}\n{_CHECK}",
            shows=r"(?s)404.*<old_path>",
            evidence=Evidence(_FAILS_ON, "<old_path>", _CHECK),
            repair=_REPLACE_BRANCH,
        ),
        Variant(
            "monitoring-short-timeout",
            breaks=_HEALTHY,
            report="We wanted to hear of problems sooner. Now monitoring raises an alarm all day.",
            cause="The health check's timeout was shorter than the time that a page takes.",
            hint="Customers are served. Read the output of the check's last results.",
            after=_branch(timeout="<timeout>"),
            diagnose=_RESULTS,
            shows="<timeout>",
            evidence=Evidence(
                "Which value is behind the fault? Write it with its unit, as Docker does.",
                "<timeout>",
                _RESULTS,
            ),
            repair=_REPLACE_BRANCH,
        ),
        Variant(
            "monitoring-log-file",
            breaks=_LOGGED,
            report="A customer complains about last night, and we find no trace of any visit.",
            cause="The program wrote its log to a file, and Docker records only stdout and stderr.",
            hint="The program does write a log. Which of its settings says where?",
            after=_branch(options="-e LOG_FILE=<log_file> "),
            diagnose=f"{_LOG}\n{_ENVIRONMENT}",
            shows="<log_file>",
            evidence=Evidence(_FAILS_ON, "<log_file>", _ENVIRONMENT),
            repair="docker exec <web> ln -sf /dev/stdout <log_file>\ndocker restart <web>",
        ),
        Variant(
            "monitoring-true-alarm",
            breaks=_ANSWERS,
            report="Monitoring has raised an alarm since the stocktaking. Can you turn it off?",
            cause="The alarm was right: a file that was left in the volume kept the shop closed. "
            "Docker only reports an unhealthy container.",
            hint="The check gets what a customer gets. The log says why.",
            after=f"{_IN_VOLUME} touch <flag>\n{_branch()}",
            diagnose=f"{_RESULTS}\n{_LOG}",
            shows="<flag>",
            evidence=Evidence(_FAILS_ON, "<flag>", _LOG),
            repair="docker exec <web> rm <flag>",
        ),
    ),
)

INCIDENTS = (
    Incident("checkout", _CRASH, suffix="a", chapter="10", topic="containers"),
    Incident("monitoring", _MONITORING, suffix="b", chapter="10", topic="containers"),
)
