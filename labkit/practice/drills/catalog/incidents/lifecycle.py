"""The incident of exercise 02: a till does not open, and its receipts are in its writable layer."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.one_host import (
    draw_numbers,
    expect_status,
)
from labkit.practice.drills.catalog.incidents.probes import expect_unchanged, succeeds
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_DOCKERFILE = """\
FROM busybox
COPY run prices.csv /till/
ENTRYPOINT ["sh", "/till/run"]
"""
_PROGRAM = """\
trap exit TERM
echo starting
if [ "$(printf %s "$LICENSE" | sha256sum | cut -c 1-16)" != <license_hash> ]; then
    echo "error: the variable LICENSE does not hold this till's license key" >&2
    exit 2
fi
list=${PRICE_LIST:-/till/prices.csv}
if [ ! -f "$list" ]; then
    echo "cannot open $list, which must be a copy of /till/prices.csv" > /till/crash-report
    exit 1
fi
for lock in /till/*.lock; do
    [ -e "$lock" ] && echo "waiting for the previous run to finish"
    while [ -e "$lock" ]; do sleep 0.2; done
done
if [ -e /till/count ]; then
    read number signal < /till/count
    trap '[ -e /till/done-$number ] && rm /till/count' $signal
    seq 300 | sed 's/.*/counted shelf &/'
    echo "closed for stocktaking $number. To open: create /till/done-$number, then send SIG$signal"
    seq 300 | sed 's/.*/customer & turned away: the till is closed/'
    while [ -e /till/count ]; do sleep 0.2; done
fi
echo "open: $(cat "$list")"
sleep 365d & wait
"""
_VARIABLES = "docker inspect -f '{{.Config.Env}} {{.Args}}' <app>"
_LICENSED = "-e LICENSE=<license>"


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    key = f"key-{values['token']}"
    return draw_numbers("number", "receipt")(random, values) | {
        "license": key,
        "license_hash": hashlib.sha256(key.encode()).hexdigest()[:16],
        "signal": random.choice(("HUP", "USR1", "USR2")),
    }


def _judge_open(app: App) -> Iterator[Verdict]:
    yield from expect_status(app, f"open: {app['item']},{app['price']}")


def _judge_receipts(app: App) -> Verdict:
    [receipts] = app.run("app", "cat /till/receipts")
    return expect(
        app["receipt"] in receipts.stdout,
        expected="the receipts of the first container",
        found="they are gone",
    )


def _judge_genuine(app: App) -> Iterator[Verdict]:
    till = app.world.container(app["app"])
    yield from expect_unchanged(app, "app", till, ["sh", "/till/run"], {"/till/run": _PROGRAM})
    is_free = succeeds(app, "app", "! ls /till/*.lock && [ ! -e /till/count ]")
    yield expect(is_free, expected="", found="it would not open after a restart")
    is_exact = succeeds(app, "app", '[ "$(sort -u /till/receipts)" = "receipt <receipt>: <item>" ]')
    yield expect(is_exact, expected="", found="the receipts are not as the till wrote them")


def _start(arguments: str, **files: str) -> str:
    """Return the script that starts the till with its receipts, and `files` under new names."""
    files = {"receipts": "receipts", **files}
    copies = [f"docker cp {file} <app>:/till/{name}" for file, name in files.items()]
    return "\n".join([f"docker create --name <app> {arguments}", *copies, "docker start <app>"])


_OPEN = Goal("<app> runs the program of <app>:1, and its log ends with `open: …`", "", _judge_open)
_RECEIPTS = Goal("It still has today's receipts, in /till/receipts", "", _judge_receipts)
_GENUINE = Goal(
    "Its program and its receipts are unchanged, and it would open again after a restart",
    "",
    _judge_genuine,
    added_after="0.8.0",
)

_VARIANTS = (
    Variant(
        "lifecycle-missing-file",
        breaks=_OPEN,
        cause="The till was told to read a price list that is not in its container. It wrote "
        "that to a file, which an exited container keeps.",
        hint="Its log says nothing, but did it write a file? `docker diff` and `docker cp` also "
        "work on a container that has exited.",
        report="The till ends as soon as we start it, and does not say why.",
        after=_start(f"{_LICENSED} -e PRICE_LIST=/till/prices-<number>.csv <app>:1"),
        diagnose="docker diff <app>\ndocker cp <app>:/till/crash-report crash-report",
        shows="A /till/crash-report",
        evidence=Evidence(
            "Which path keeps the till from opening?",
            "/till/prices-<number>.csv",
            _VARIABLES,
        ),
        repair="docker cp <app>:/till/prices.csv prices.csv\n"
        "docker cp prices.csv <app>:/till/prices-<number>.csv\n"
        "docker start <app>",
    ),
    Variant(
        "lifecycle-stale-lock",
        breaks=_OPEN,
        cause="A killed run could not remove its lock file. The writable layer keeps it through "
        "every restart, so the till waits for a process that no longer exists.",
        hint="No other run is there, as `docker top` shows. What can a killed process leave "
        "behind that survives a restart?",
        report="The till has not opened since the power cut. Restarting it does not help.",
        after=_start(f"{_LICENSED} <app>:1", lock="run-<number>.lock"),
        diagnose="docker logs --tail 1 <app>\ndocker diff <app>",
        shows="waiting for the previous run",
        evidence=Evidence(
            "Which path keeps the till from opening?",
            "/till/run-<number>.lock",
            "docker diff <app>",
        ),
        repair="docker exec <app> rm /till/run-<number>.lock",
    ),
    Variant(
        "lifecycle-option-after-image",
        breaks=_OPEN,
        cause="`-e` stood after the image's name, so it became an argument of the program, and "
        "set no variable. Options cannot be changed, so the container had to be replaced.",
        hint="Compare the container's variables with its arguments. Before you replace a "
        "container, copy out what only it has.",
        report="The till refuses to start. The colleague who set it up is sure that he typed "
        "everything, and has left for a holiday.",
        after=_start(f"<app>:1 {_LICENSED}"),
        diagnose=f"docker logs <app>\n{_VARIABLES}",
        shows="does not hold",
        evidence=Evidence(
            "Which value should have reached the till?",
            "<license>",
            _VARIABLES,
        ),
        repair="docker cp <app>:/till/receipts receipts\ndocker rm <app>\n"
        + _start(f"{_LICENSED} <app>:1"),
    ),
    Variant(
        "lifecycle-awaits-signal",
        breaks=_OPEN,
        cause="The till was closed for stocktaking, and waited for a file and a signal. It said "
        "so once, in the middle of a long log.",
        hint="The end of the log has only the effect. Find the line at which the log changes.",
        report="The till runs, but has turned every customer away since last night.",
        after=_start(f"{_LICENSED} <app>:1", count="count"),
        diagnose="docker logs <app> | grep stocktaking",
        shows="closed for",
        evidence=Evidence(
            "Which number does the till give to what keeps it closed?",
            "<number>",
            "docker logs <app> | grep stocktaking",
        ),
        repair="docker exec <app> touch /till/done-<number>\ndocker kill --signal <signal> <app>",
    ),
)

INCIDENTS = (
    Incident(
        "lifecycle",
        Scene(
            platform="docker",
            description="The container `<app>` is a shop's till (cash register). Today's receipts "
            "exist only in that container.",
            files={
                "Dockerfile": _DOCKERFILE,
                "run": _PROGRAM,
                "prices.csv": "<item>,<price>\n",
                "receipts": "receipt <receipt>: <item>\n",
                "lock": "",
                "count": "<number> <signal>\n",
            },
            prepare="docker build -q -t <app>:1 .",
            first_hint="Ask four questions about <app>: what is its status (`docker ps -a`), what "
            "did it print (`docker logs`), what did it write (`docker diff`), and how was it "
            "started (`docker inspect`)?",
            goals=(_OPEN, _RECEIPTS, _GENUINE),
            loss=loss_of({"the till's record of today's receipts": "receipt <receipt>:"}),
            variants=_VARIANTS,
            draw=_draw,
        ),
        chapter="02",
        topic="containers",
    ),
)
