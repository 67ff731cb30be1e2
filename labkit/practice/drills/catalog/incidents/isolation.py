"""The incident of exercise 01: a container lacks a namespace or a limit that its neighbor has."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import partial
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.one_host import expect_own_program
from labkit.practice.drills.catalog.incidents.probes import succeeds
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_DOCKERFILE = """\
FROM busybox
COPY serve /
ENTRYPOINT ["sh", "/serve"]
"""
_PROGRAM = """\
trap exit TERM
awk 'BEGIN { x = "x"; while (length(x) < 10000000) x = x x }' 2> /dev/null
echo "the daily report ended with exit code $?"
httpd -p <port> -h /tmp && echo "the web server runs" || echo "no web server on port <port>"
sleep 365d & wait
"""
_NAMESPACES = ("pid", "net", "ipc", "uts", "mnt")
_LIMITS = {"Memory": "memory limit", "PidsLimit": "process limit"}
_RUN = "docker run -d --name <app>"
_PLAN = "--memory <megabytes>m --pids-limit <processes>"
_REPLACE = f"docker rm -f <app>\n{_RUN} {_PLAN} <app>:1"
_SETTINGS = "docker inspect -f '{{.Name}} {{.HostConfig.Memory}} {{.HostConfig.PidsLimit}}' <app> "
_SETTINGS += "<neighbor>"
_WHICH_NUMBER = "Which number in the shop's settings is to blame? Give it as `docker inspect` does."


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    return {
        "neighbor": f"{values['app']}-neighbor",
        "megabytes": random.randrange(96, 200),
        "processes": random.randrange(30, 100),
        "few_bytes": 4096 * random.randrange(1600, 2400),
        "many_processes": random.randrange(20_000, 32_000),
    }


def _differences(app: App) -> Iterator[tuple[str, str]]:
    """Yield each namespace that the shop shares and each limit that is off, with a description."""
    own = app.world.namespaces_of(app["app"])
    others = (app.world.namespaces_of(app["neighbor"]), app.world.host_namespaces())
    for kind in _NAMESPACES:
        if any(own[kind] == other[kind] for other in others):
            yield kind, f"it shares its {kind} namespace"
    settings = app.world.inspect(app["app"])["HostConfig"]
    plan = {"Memory": int(app["megabytes"]) * 2**20, "PidsLimit": int(app["processes"])}
    for key, limit in _LIMITS.items():
        if settings.get(key) != plan[key]:
            yield key, f"its {limit} is not that of the plan"


def _judge_isolation(fault: str, app: App) -> Iterator[Verdict]:
    """Describe every difference except `fault`, which the student is to find."""
    for name in (app["app"], app["neighbor"]):
        is_running = app.world.container(name).running
        yield expect(is_running, expected="both run", found=f"{name} does not run")
    for kind, description in _differences(app):
        found = "the two containers still differ" if kind == fault else description
        yield expect(False, expected="what its neighbor has", found=found)


def _judge_programs(app: App) -> Iterator[Verdict]:
    for name in (app["app"], app["neighbor"]):
        yield from expect_own_program(app, name, f"{app['app']}:1")
    yield expect(
        f"--password={app['token']}" in app.world.container(app["neighbor"]).command,
        expected="the neighbor's own container",
        found="it was replaced",
    )


def _judge_server(app: App) -> Iterator[Verdict]:
    networks = app.world.inspect(app["app"])["NetworkSettings"]["Networks"]
    yield expect(networks.keys() - {"none"}, expected="", found="it is on no network")
    is_listening = succeeds(app, "app", "nc 127.0.0.1 <port> -e true")
    yield expect(is_listening, expected="", found="no web server runs in it")


_SERVES = Goal(
    "Customers can reach the web server of <app>", "", _judge_server, 10.0, added_after="0.8.0"
)


def _isolated(fault: str) -> Goal:
    title = "<app> has namespaces of its own, and the same limits as <neighbor>"
    return Goal(title, "", partial(_judge_isolation, fault))


def _compare(kind: str) -> str:
    link = f"readlink /proc/self/ns/{kind}"
    return f"docker exec <app> {link}\ndocker exec <neighbor> {link}"


_VARIANTS = (
    Variant(
        "isolation-processes",
        breaks=_isolated("pid"),
        cause="The shop was started in its neighbor's PID namespace, so it saw that customer's "
        "processes with their arguments.",
        hint="Which programs can the shop see?",
        report="The other customer says that someone from the shop knows their password.",
        after=f"{_RUN} {_PLAN} --pid container:<neighbor> <app>:1",
        diagnose=f"{_compare('pid')}\ndocker exec <app> ps",
        shows="--password",
        evidence=Evidence("What is that password?", "<token>", "docker exec <app> ps"),
        repair=_REPLACE,
    ),
    Variant(
        "isolation-network",
        breaks=_isolated("net"),
        cause="The shop was started in its neighbor's network namespace, where the port of its "
        "web server was taken.",
        hint="Two containers can normally use the same port. Which namespace makes that possible?",
        report="Our container runs, but our customers get another company's page.",
        after="docker exec <neighbor> sh -c 'for _ in $(seq 300); do "
        "nc 127.0.0.1 <port> -e true && break; sleep 0.1; done'\n"
        f"{_RUN} {_PLAN} --network container:<neighbor> <app>:1",
        diagnose=f"docker logs <app>\n{_compare('net')}",
        shows="no web server",
        evidence=Evidence(
            "What does the shop ask the kernel for in vain? Give its number.",
            "<port>",
            "docker logs <app>",
        ),
        repair=_REPLACE,
    ),
    Variant(
        "isolation-memory",
        breaks=_isolated("Memory"),
        cause="The shop's cgroup allowed far less memory than the plan, so the kernel killed the "
        "report.",
        hint="What did the exit code in its log mean in the chapter?",
        report="Our daily report is never finished. The other customer's always is.",
        after=f"{_RUN} --memory <few_bytes> --pids-limit <processes> <app>:1",
        diagnose=f"docker logs <app>\n{_SETTINGS}",
        shows="daily report ended",
        evidence=Evidence(_WHICH_NUMBER, "<few_bytes>", _SETTINGS),
        repair=_REPLACE,
    ),
    Variant(
        "isolation-process-limit",
        breaks=_isolated("PidsLimit"),
        cause="The shop's cgroup allowed so many processes that it could fill the host's table.",
        hint="Namespaces decide what a container sees. What decides how much it may use?",
        report="Last night a script of the shop ran wild, and for an hour nobody on this host "
        "could start a program.",
        after=f"{_RUN} --memory <megabytes>m --pids-limit <many_processes> <app>:1",
        diagnose=_SETTINGS,
        shows="<many_processes>",
        evidence=Evidence(_WHICH_NUMBER, "<many_processes>", _SETTINGS),
        repair=_REPLACE,
    ),
)

INCIDENTS = (
    Incident(
        "isolation",
        Scene(
            platform="docker",
            description="A host runs the image <app>:1 for two customers, who pay for the same "
            "plan: the shop `<app>`, and `<neighbor>`, which is set up correctly.",
            files={"Dockerfile": _DOCKERFILE, "serve": _PROGRAM},
            prepare="docker build -q -t <app>:1 .\n"
            f"docker run -d --name <neighbor> {_PLAN} <app>:1 --password=<token>",
            first_hint="Compare the two containers: their output (`docker logs`), their namespaces "
            "(`%lab view namespaces all`), and `Memory` and `PidsLimit` in `docker inspect`.",
            goals=(
                Goal("Both run the image's program, and <neighbor> is kept", "", _judge_programs),
                _SERVES,
            ),
            loss=loss_of({"the settings of <neighbor>": "--password=<token>"}),
            variants=_VARIANTS,
            draw=_draw,
        ),
        chapter="01",
        topic="containers",
    ),
)
