"""The incidents of exercise 09: a project's settings, and the order in which it starts."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import PurePosixPath
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import dig
from labkit.lessons.checks.state.engine_view import Container
from labkit.practice.drills.catalog.docker import expect_published
from labkit.practice.drills.catalog.incidents.losses import loss_of_program
from labkit.practice.drills.catalog.incidents.probes import (
    expect_notices_errors,
    expect_relayed,
    succeeds,
)
from labkit.practice.drills.catalog.incidents.small_apps import (
    build_script,
    draw_variable,
    expect_original,
    expect_printed,
    service_container,
)
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_SHOP_FILE = """\
name: <app>
services:
  <web_service>:
    image: <app>-front:1
    ports:
      - "127.0.0.1::<port>"
    environment:
      API_URL: http://<api_service>:<api_port>
      TOKEN: ${<variable>}
  <api_service>:
    image: <app>-prices:1
    environment:
      TOKEN_FILE: /run/secrets/<secret>
    secrets:
      - <secret>
secrets:
  <secret>:
    file: token.txt
"""
_OVERRIDE_FILE = """\
services:
  <web_service>:
    environment:
      LOG_LEVEL: info
"""
_PRICES = """\
trap exit TERM
token=$(cat "$TOKEN_FILE") || exit
mkdir -p /www
echo "<item> <price>" > "/www/$token"
echo "listening on port <api_port>"
httpd -f -p <api_port> -h /www & wait
"""
_FRONT = """\
trap exit TERM
echo "listening on port <port>"
httpd -f -p <port> -h /www & wait
"""
_FRONT_PAGE = """\
page=$(timeout 2 wget -qO- "$API_URL/$TOKEN") || {
    echo "no price from $API_URL" >&2
    echo "Status: 502 Bad Gateway"
}
printf 'Content-Type: text/plain\\n\\n%s\\n' "$page"
"""
_VISIT = "wget -qO- 127.0.0.1:<port>"
_SERVE = 'CMD ["serve"]'


def _draw_settings(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    return {
        "variable": draw_variable(random, "TOKEN", "KEY", "SECRET", "PASSWORD"),
        "secret": f"token-{random.randrange(1000, 10000)}",
        "profile": f"trial-{random.randrange(1000, 10000)}",
    }


def _judge_price(app: App) -> Verdict:
    return expect_printed(app, "web", f"timeout 4 {_VISIT}", "<item> <price>", "it shows no price")


def _judge_source(app: App) -> Iterator[Verdict]:
    yield expect_relayed(app, "api", "/www/*", "web", f"timeout 4 {_VISIT}")
    is_open = succeeds(app, "api", "timeout 3 wget -qO- 127.0.0.1:<api_port>/ | grep -F <price>")
    yield expect(not is_open, expected="", found="it answers without a token")


def _judge_ports(app: App) -> Iterator[Verdict]:
    yield expect_published(app, [service_container(app, "<web_service>")])
    bindings = service_container(app, "<api_service>").details["HostConfig"].get("PortBindings")
    yield expect(not bindings, expected="<api_service> publishes nothing", found="it does")


def _judge_shop_programs(app: App) -> Iterator[Verdict]:
    yield expect_original(app, service_container(app, "<web_service>"), "<app>-front:1")
    yield expect_original(app, service_container(app, "<api_service>"), "<app>-prices:1")


_SHOWS_PRICE = Goal("The page of <web_service> shows the price", "", _judge_price)
_CONFIG = "docker compose config"
_API_LOG = "docker compose logs <api_service>"

_SETTINGS = Scene(
    platform="compose",
    description="In the Compose project <app>, the service <web_service> gets a price from the "
    "service <api_service>, which demands a token.",
    visit=f"docker exec <web>-1 {_VISIT}",
    files={
        "compose.yaml": _SHOP_FILE,
        "compose.override.yaml": _OVERRIDE_FILE,
        ".env": "<variable>=<token>\n",
        "token.txt": "<token>\n",
    },
    prepare=build_script("<app>-prices:1", {"/bin/serve": _PRICES}, _SERVE)
    + build_script(
        "<app>-front:1", {"/bin/serve": _FRONT, "/www/cgi-bin/index.cgi": _FRONT_PAGE}, _SERVE
    ),
    deploy="docker compose up -d",
    redeploy="docker compose --project-directory <directory> up -d",
    first_hint="Start with `ps -a`, `logs` and `config` of docker compose. A file browser may not "
    "show files whose names begin with a dot; `ls -a` does.",
    goals=(
        _SHOWS_PRICE,
        Goal("Only <web_service> publishes its port", "", _judge_ports),
        Goal("Both services run their images' programs", "", _judge_shop_programs),
        Goal(
            "The price comes from <api_service> at each visit, and only with a token",
            "",
            _judge_source,
            added_after="0.8.0",
        ),
    ),
    loss=loss_of_program("<api_service>", "/bin/serve", "<item> <price>"),
    draw=_draw_settings,
    variants=(
        Variant(
            "settings-unset-variable",
            breaks=_SHOWS_PRICE,
            report="A new colleague set the project up from our notes, and the page is an error.",
            cause=".env did not define the variable that compose.yaml uses, so Compose put an "
            "empty string in its place.",
            hint="Look at the configuration as Compose sees it. Where should the token come from?",
            edit=("<variable>=", "TOKEN="),
            diagnose=f"{_CONFIG} <web_service>",
            shows="<variable>",
            evidence=Evidence(
                "Which name does Compose warn about?",
                "<variable>",
                f"{_CONFIG} <web_service>",
            ),
        ),
        Variant(
            "settings-override-file",
            breaks=_SHOWS_PRICE,
            report="The page has been an error since a developer deployed from her own checkout.",
            cause="Compose merges compose.override.yaml in by itself, and that file replaced the "
            "API's address.",
            hint="The running container differs from compose.yaml. What else does Compose read?",
            edit=(
                "LOG_LEVEL: info\n",
                "LOG_LEVEL: info\n      API_URL: http://localhost:<wrong_port>\n",
            ),
            diagnose=f"{_CONFIG} <web_service>",
            shows="localhost:<wrong_port>",
            evidence=Evidence(
                "At which port does <web_service> ask for the price?",
                "<wrong_port>",
                f"{_CONFIG} <web_service>",
            ),
        ),
        Variant(
            "settings-secret-name",
            breaks=_SHOWS_PRICE,
            report="The page has been an error since we gave everything simpler names.",
            cause="A secret is mounted under its own name. It was renamed, and the program still "
            "looked for the old file.",
            hint="One service has exited. Compare its last message with its mounts.",
            edit=("- <secret>\nsecrets:\n  <secret>:", "- token\nsecrets:\n  token:"),
            diagnose=_API_LOG,
            shows="<secret>",
            evidence=Evidence(
                "Which path does a log complain about?", "/run/secrets/<secret>", _API_LOG
            ),
        ),
        Variant(
            "settings-profile",
            breaks=_SHOWS_PRICE,
            report="The deployment reports no error, and yet the page is one.",
            cause="The API belonged to a profile, and such a service starts only on request.",
            hint="Compare the services in the files with those that have a container.",
            edit=(
                "LOG_LEVEL: info\n",
                "LOG_LEVEL: info\n  <api_service>:\n    profiles:\n      - <profile>\n",
            ),
            diagnose=f"docker compose ps -a\n{_CONFIG} --profiles",
            shows="<profile>",
            evidence=Evidence(
                "Which name in the project's files, other than a service's, is behind the fault?",
                "<profile>",
                f"{_CONFIG} --profiles",
            ),
        ),
    ),
)

_HEALTH_CHECK = """\
    healthcheck:
      test: wget -qO- 127.0.0.1:<port>
      interval: 1s
      retries: 3
"""
_ORDER_WAITS = """\
    depends_on:
      web:
        condition: service_healthy
"""
_REPORT_WAITS = """\
    depends_on:
      order:
        condition: service_completed_successfully
"""
_ROUTINE_FILE = f"""\
name: <app>
services:
  web:
    image: <app>-web:1
    volumes:
      - orders:<data>
{_HEALTH_CHECK}\
  order:
    image: <app>-order:1
{_ORDER_WAITS}\
  report:
    image: <app>-report:1
    volumes:
      - orders:<data>:ro
{_REPORT_WAITS}\
volumes:
  orders:
"""
_DAIRY = """\
trap exit TERM
mkdir -p <data>
rm -f <data>/orders
echo "listening on port <port>, with today's orders in <data>"
httpd -f -p <port> -h /www & wait
"""
# The start ends with the first request, and not after a delay, which a slow machine would hide.
_DAIRY_PAGE = """\
if mkdir /tmp/catalog 2> /dev/null; then
    echo "not ready: loading the catalog" >&2
    echo "Status: 503 Service Unavailable"
elif [ -n "$QUERY_STRING" ]; then
    echo "order $QUERY_STRING" >> <data>/orders
fi
printf 'Content-Type: text/plain\\n\\nok\\n'
"""
_ORDER = """\
sleep 1
wget -qO- "web:<port>/?<first_order>" || { echo "run <run> failed: no order placed"; exit 1; }
"""
_REPORT = """\
cat <data>/orders || { echo "run <run> failed: nothing to report"; exit 1; }
"""


def _draw_routine(random: Random, _values: Mapping[str, str]) -> dict[str, object]:
    return {
        "run": random.randrange(10000, 100000),
        "old_data": f"/srv/orders-{random.randrange(1000, 10000)}",
    }


def _judge_report(app: App) -> Verdict:
    report = service_container(app, "report")
    return expect(
        app["first_order"] in app.world.logs(report.name),
        expected="the order in its log",
        found="it has not printed the order",
    )


def _judge_sequence(app: App) -> Iterator[Verdict]:
    conditions = {"order": "web:service_healthy", "report": "order:service_completed_successfully"}
    for service, condition in conditions.items():
        job = service_container(app, service)
        yield expect(
            condition in job.labels.get("com.docker.compose.depends_on", ""),
            expected=f"{service} waits for what it needs",
            found="its present container may start too early",
        )
    web = service_container(app, "web")
    test = " ".join(dig(web.details, "Config", "Healthcheck", "Test", default=[]))
    yield expect(
        f":{app['port']}" in test,
        expected="web counts as ready only when it answers a request",
        found="order may start too early",
    )


def _places_of_orders(app: App, container: Container) -> set[str]:
    """Return the paths on the host at which a container's mounts have the file of the orders."""
    orders = PurePosixPath(app["data"], "orders")
    return {
        str(mount["Source"] / orders.relative_to(mount["Destination"]))
        for mount in container.details["Mounts"]
        if mount.get("Source") and orders.is_relative_to(mount["Destination"])
    }


def _judge_next_morning(app: App) -> Iterator[Verdict]:
    web, report = (service_container(app, service) for service in ("web", "report"))
    yield expect(
        _places_of_orders(app, web) & _places_of_orders(app, report),
        expected="",
        found="report would not find a new order",
    )
    yield expect_notices_errors(app, web, "/www/cgi-bin/index.cgi")


def _judge_routine_programs(app: App) -> Iterator[Verdict]:
    for service in ("web", "order", "report"):
        yield expect_original(app, service_container(app, service), f"<app>-{service}:1")


_REPORTS = Goal("report prints the standing order", "", _judge_report)
_LOGS = "docker compose logs"
_FAILED_RUN = Evidence("What is the number of the run that failed?", "<run>", _LOGS)
_HEALTH = "docker inspect -f '{{json .Config.Healthcheck.Test}}' <app>-web-1"
_MOUNTS = "docker inspect -f '{{json .Mounts}}' <app>-report-1"

_ROUTINE = Scene(
    platform="compose",
    description="Each morning, the Compose project <app> starts the server web. The job order "
    "places a standing order there, and the job report prints the day's orders from a volume.",
    files={"compose.yaml": _ROUTINE_FILE},
    prepare=build_script(
        "<app>-web:1", {"/bin/serve": _DAIRY, "/www/cgi-bin/index.cgi": _DAIRY_PAGE}, _SERVE
    )
    + build_script("<app>-order:1", {"/bin/order": _ORDER}, 'CMD ["order"]')
    + build_script("<app>-report:1", {"/bin/report": _REPORT}, 'CMD ["report"]'),
    deploy="docker compose up -d --force-recreate",
    redeploy="docker compose --project-directory <directory> up -d --force-recreate",
    first_hint="`ps -a` of docker compose shows how far each service got, and `logs -t` shows what "
    "happened in which order.",
    goals=(
        _REPORTS,
        Goal("That does not depend on luck or on a second attempt", "", _judge_sequence),
        Goal("The services run their images' programs", "", _judge_routine_programs),
        Goal(
            "web keeps running, and tomorrow's order would be reported without any help",
            "",
            _judge_next_morning,
            added_after="0.8.0",
        ),
    ),
    loss=loss_of_program("order", "/bin/order", "run <run> failed"),
    draw=_draw_routine,
    variants=(
        Variant(
            "routine-started-is-not-ready",
            breaks=_REPORTS,
            report="There is no report in the morning. When I start it again by hand, it works.",
            cause="A plain `depends_on` waits only until a container has started. The order needs "
            "a health check of web, and the condition service_healthy.",
            hint="The server was running when the order came. Was it ready, and who would know?",
            edit=(_HEALTH_CHECK, "", _ORDER_WAITS, "    depends_on:\n      - web\n"),
            diagnose=_LOGS,
            shows="run <run> failed",
            evidence=_FAILED_RUN,
        ),
        Variant(
            "routine-health-port",
            breaks=_REPORTS,
            report="There has been no report since the server's last upgrade.",
            cause="The health check asked a port on which nothing listens. So web never became "
            "healthy, and the jobs never started.",
            hint="The jobs are waiting for web. Compare what they wait for with its log.",
            edit=("127.0.0.1:<port>\n", "127.0.0.1:<wrong_port>\n"),
            diagnose=f"docker compose ps -a\n{_LOGS} web\n{_HEALTH}",
            shows="<wrong_port>",
            evidence=Evidence(
                "Which number in compose.yaml is behind the fault?", "<wrong_port>", _HEALTH
            ),
        ),
        Variant(
            "routine-reversed-jobs",
            breaks=_REPORTS,
            report="The milk is delivered every day, but the report never lists it.",
            cause="The dependency pointed the wrong way, so the report ran before the order. It "
            "must wait for the order with service_completed_successfully.",
            hint="Which job ran first? A job never becomes healthy: it ends.",
            edit=(
                _REPORT_WAITS,
                "",
                _ORDER_WAITS,
                f"{_ORDER_WAITS}      report:\n        condition: service_started\n",
            ),
            diagnose=f"{_LOGS} -t",
            shows="run <run> failed",
            evidence=_FAILED_RUN._replace(command=f"{_LOGS} -t"),
        ),
        Variant(
            "routine-mount-point",
            breaks=_REPORTS,
            report="The report has been empty since we gave its job a new image.",
            cause="The report had the volume at another path than the one that its program reads.",
            hint="The jobs ran in the right order. Where does the report look for the orders?",
            edit=("orders:<data>:ro", "orders:<old_data>:ro"),
            diagnose=f"{_LOGS} report\n{_MOUNTS}",
            shows=r"(?s)nothing to report.*<old_data>",
            evidence=Evidence(
                "In which directory could the report have found the orders?", "<old_data>", _MOUNTS
            ),
        ),
    ),
)

INCIDENTS = (
    Incident("settings", _SETTINGS, suffix="a", chapter="09", topic="compose"),
    Incident("routine", _ROUTINE, suffix="b", chapter="09", topic="compose"),
)
