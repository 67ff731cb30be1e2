"""The second incident of exercise 13: requests get lost between a swarm's port and its services."""

from __future__ import annotations

import re
import secrets
from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig, expect_output
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog.incidents.swarm_services import UPDATE, manager
from labkit.practice.drills.catalog.shop import CATALOG, GENUINE, SERVER
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_DOCKERFILE = """\
FROM busybox
COPY server catalog.txt /app/
RUN chmod +x /app/server && mkdir /data
ENV TOKEN=<token> DATA_DIR=/data
ENTRYPOINT ["/app/server"]
"""
_CREATE = "docker service create -d --no-resolve-image --dns-search . --update-monitor 1s"
_DEPLOY = f"""\
{_CREATE} --name <api> --network <back> -e PORT=<api_port> <app>:1 api
{_CREATE} --name <web> --network <back> -e PORT=<port> --publish target=<port> \\
  -e API_URL=http://<api>:<api_port> <app>:1 web
"""
# The tasks get new containers at a stop, whose logs have no trace of the earlier request.
_MONITORING = """\
docker --context manager-1 run --rm --network <back> --dns-search . busybox sh -c '\
for _ in $(seq 10); do \
timeout 4 wget -qO- <web>:<port> 2>&1 | grep -e <item> -e HTTP && break; sleep 0.5; done'
"""
_LOGS = "docker service logs --tail 2 <web>"
_QUESTION = (
    "One setting of a service is wrong. What is the wrong value: only the port, the address or "
    "the name?"
)


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    subnet = f"10.{random.randrange(30, 90)}.{random.randrange(256)}"
    return {
        "subnet": f"{subnet}.0/24",
        "old_address": f"{subnet}.{random.randrange(100, 250)}",
        "trial": f"{values['app']}-trial{random.randrange(100, 1000)}",
    }


def _judge_page(app: App) -> Iterator[Verdict]:
    ports = dig(manager(app).service(app["web"]).details, "Endpoint", "Ports", default=[])
    yield expect(bool(ports), expected="a published port", found="none")
    addresses = {machine["name"]: machine["address"] for machine in app.world.machines()}
    for node in ("manager-1", "worker-1"):
        # Any port will do: a student may have published the right one beside the wrong one.
        urls = [f"{addresses[node]}:{port.get('PublishedPort')}" for port in ports]
        script = " || ".join(f"timeout 3 wget -qO- {url}" for url in urls)
        yield expect_output(app.run("api", script)[0], f"{app['item']} {app['price']}")


def _judge_discovery(app: App) -> Iterator[Verdict]:
    for url in app.run("web", "echo $API_URL"):
        yield expect(
            app["api"] in url.stdout,
            expected="<web> finds every new task of <api>",
            found="it would not",
        )


def _judge_orders(app: App) -> Iterator[Verdict]:
    order = secrets.token_hex(4)
    with recording():
        results = app.run("web", 'echo "$API_URL"; cat /etc/hosts')
    for settings in results:
        url, _, hosts = settings.stdout.partition("\n")
        host = re.split("[:/?#]", url.removeprefix("http://"))[0]
        is_resolved = app["api"] in host and host not in hosts.split()
        yield expect(is_resolved, expected="", found="<web> would not follow them")
    with recording():
        app.run("web", f"timeout 3 wget -qO- 127.0.0.1:$PORT/?{order}")
        searches = app.run("api", f'grep {order} "$DATA_DIR/orders"')
    has_arrived = any(not search.exit_code for search in searches)
    yield expect(has_arrived, expected="", found="a new order has not arrived")


_PAGE = Goal("The published port of <web> offers <item> on both nodes", "", _judge_page)
_SURVIVES = Goal("That stays true when the tasks of <api> are replaced", "", _judge_discovery)
_ORDERS = Goal(
    "Each order reaches the tasks of <api>, wherever they are",
    "",
    _judge_orders,
    added_after="0.8.0",
)


def _inspect(service: str) -> str:
    return f"docker service inspect --pretty {service}"


_VARIANTS = (
    Variant(
        "discovery-target-port",
        breaks=_PAGE,
        cause="The routing mesh forwarded requests to a port on which no task listens.",
        hint="No request reaches <web>. Where does the mesh send it, and where does the task "
        "listen? `--publish-rm` takes a target port.",
        diagnose=f"{_LOGS}\n{_inspect('<web>')}",
        shows="(?s)listening.*<wrong_port>",
        edit=("target=<port>", "target=<wrong_port>"),
        repair=f"{UPDATE} --publish-rm <wrong_port> --publish-add target=<port> <web>",
        report="Both services run, but customers cannot connect to any node.",
        evidence=Evidence(_QUESTION, "<wrong_port>", _inspect("<web>")),
    ),
    Variant(
        "discovery-task-address",
        breaks=_PAGE,
        cause="<web> was configured with the address of a task that no longer exists, and not with "
        "the service's name.",
        hint="Whom does <web> call, and what has that address now? `--env-add` replaces a "
        "variable.",
        diagnose=f"{_LOGS}\ndocker service logs --tail 2 <api>",
        shows="(?s)request to http://<old_address>.*listening",
        edit=("http://<api>:", "http://<old_address>:"),
        repair=f"{UPDATE} --env-add API_URL=http://<api>:<api_port> <web>",
        report="The shop worked for months. Since a node was rebooted, customers get an error.",
        evidence=Evidence(_QUESTION, "<old_address>", _LOGS),
    ),
    Variant(
        "discovery-other-network",
        breaks=_PAGE,
        cause="The two services were on different overlays, and a name resolves only on a shared "
        "one.",
        hint="For whom does a service's name resolve? `docker service update --help` lists the "
        "options for networks.",
        diagnose=f"{_LOGS}\n{_inspect('<api>')}",
        shows="(?s)request to.*<trial>",
        edit=("<api> --network <back>", "<api> --network <trial>"),
        repair=f"{UPDATE} --network-rm <trial> --network-add <back> <api>",
        report="The new API passed all its tests. Since it went live, customers get an error.",
        evidence=Evidence(_QUESTION, "<trial>", _inspect("<api>")),
    ),
)

_SCENE = Scene(
    platform="swarm",
    workers=1,
    description="In the swarm of manager-1 and worker-1, customers reach the service <web> through "
    "the routing mesh. It calls the service <api>, at the address in its variable API_URL, over "
    "the overlay <back>. Monitoring has just requested the page.",
    files={
        "deploy.sh": _DEPLOY,
        "Dockerfile": _DOCKERFILE,
        "server": SERVER,
        "catalog.txt": CATALOG,
    },
    prepare="""
docker build -q -t <app>:1 .
docker network create -d overlay --attachable --subnet <subnet> <back>
docker network create -d overlay <trial>
""",
    deploy="sh deploy.sh",
    after_stop=_MONITORING,
    first_hint="Follow a request. `docker service logs` shows how far it got, and `docker service "
    "inspect --pretty` a service's ports, networks and variables.",
    goals=(_PAGE, _SURVIVES, GENUINE, _ORDERS),
    variants=_VARIANTS,
    draw=_draw,
)

INCIDENTS = (Incident("discovery", _SCENE, suffix="b", chapter="13", topic="swarm"),)
