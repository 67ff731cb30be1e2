"""The shop that every scene runs: its program, its seeded values and its common requirements."""

from __future__ import annotations

import re
import secrets
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from random import Random

from labkit.base.errors import NotFound
from labkit.base.polling import wait_until
from labkit.lessons.checks.checks import Verdict, expect, expect_all
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.errors import Missing
from labkit.practice.drills.instances import Shell, shells_in
from labkit.practice.drills.model import App, Companion, Disturbance, Goal

SERVER = Path(__file__).with_name("server.sh").read_text(encoding="utf-8")
SERVER_PIDS = "$(for p in /proc/[0-9]*; do [ $p/cwd -ef /tmp/www ] && basename $p; done)"
"""A shell expression for the processes of the shop's HTTP server, in its container."""
AWAIT_API = (
    "docker exec <api> sh -c "
    "'for _ in $(seq 300); do nc 127.0.0.1 <api_port> -e true && break; sleep 0.1; done'"
)
"""A script that returns once the server in the container of the API listens."""
RECOVERY_S = 90.0
"""How long the tiers may take to run again after a disturbance."""
WRONG_PAGE = "not the current catalog"
CATALOG = "<item> <price>\n"
# A build that is killed can leave its helper created but unrecorded. Under a name that the drill
# has reserved, the helper is still removed, and with it the volume that it holds.
SEED_VOLUME = """
docker volume create <volume>
docker run --rm --name <app>-setup --network none -v <volume>:/data busybox sh -c \
"echo order <first_order> > /data/orders; chown -R <uid> /data"
"""

_SHOPS = {
    "bakery": "baguette", "cinema": "ticket", "dairy": "butter", "florist": "tulips",
    "garage": "tire", "grocer": "apples", "kiosk": "magazine", "museum": "poster",
    "nursery": "fern", "pizzeria": "calzone", "roastery": "espresso", "tailor": "jacket",
}  # fmt: skip
_PROXY = Companion(
    "proxy",
    "<front>",
    # Debian's build of httpd has no proxy mode, so a CGI script passes requests on.
    "cd /tmp; mkdir -p cgi-bin; { echo '#!/bin/sh'; "
    "echo 'page=`timeout 3 wget -qO- <url>/?$QUERY_STRING` || echo Status: 502 Bad Gateway'; "
    "echo 'echo Content-Type: text/plain; echo; echo $page'; } > cgi-bin/index.cgi; "
    "chmod +x cgi-bin/index.cgi; exec httpd -f -p <port>",
    "Visitors come through the reverse proxy <proxy>.",
)
_COMPANIONS = (
    _PROXY,
    Companion(
        "monitor",
        "<front>",
        "while sleep 10; do timeout 3 wget -qO- <url>/healthz; done",
        "<monitor> polls the shop's /healthz.",
        listens=False,
    ),
    Companion(
        "wiki",
        "<back>",
        "echo Staff only > /tmp/index.html; exec httpd -f -p <port> -h /tmp",
        "<wiki> serves a page for the staff.",
    ),
)


def draw_values(random: Random) -> dict[str, str]:
    """Return one drill's names, ports and topology. Every object's name begins with `app`."""
    shop = random.choice(sorted(_SHOPS))
    app = f"{shop}{random.randrange(100, 1000)}"
    port, api_port, wrong_port = random.sample(range(3000, 9900, 10), 3)
    web = random.choice(("web", "front", "store", "portal"))
    api = random.choice(("api", "orders", "backend", "stock"))
    values = {
        "app": app,
        "web_service": web,
        "api_service": api,
        "web": f"{app}-{web}",
        "api": f"{app}-{api}",
        "client": f"{app}-client",
        "front": f"{app}-{random.choice(('public', 'edge', 'dmz'))}",
        "back": f"{app}-{random.choice(('private', 'core', 'inner'))}",
        "volume": f"{app}-data",
        "image": f"{app}-server:1.{random.randrange(10)}",
        "data": random.choice(("/data", "/srv/orders", "/var/lib/shop")),
        "port": port,
        "api_port": api_port,
        "wrong_port": wrong_port,
        "uid": random.randrange(1001, 2000),
        "replicas": random.randint(2, 3),
        "token": f"{random.getrandbits(48):012x}",
        "old_token": f"{random.getrandbits(48):012x}",
        "first_order": f"{random.getrandbits(32):08x}",
        "item": _SHOPS[shop],
        "price": f"{random.randint(2, 40)}.{random.randint(10, 99)}",
    }
    roles = [companion.role for companion in _COMPANIONS if random.random() < 0.5]
    values |= {role: f"{app}-{role}" for role in roles}
    values["back_options"] = random.choice(("", "--internal"))
    values["min_pods"] = len(["client", "web", "api", *roles])
    return {name: str(value) for name, value in values.items()}


def companions_of(values: Mapping[str, str]) -> list[Companion]:
    """Return the companions in a drill's topology."""
    return [companion for companion in _COMPANIONS if companion.role in values]


def entry_url(web_url: str, values: Mapping[str, str]) -> str:
    """Return the address that visitors request: the proxy's if there is one, on the same port."""
    return re.sub(r"<web\w*>", "<proxy>", web_url) if _PROXY.role in values else web_url


def expect_none(violations: Iterable[str], expected: str) -> Verdict:
    """Return a verdict that passes if a search for violations has found none."""
    found = "\n".join(dict.fromkeys(violations))
    return expect(not found, expected=expected, found=found)


def expect_order(app: App, order: str, problem: str) -> Verdict:
    """Return whether each instance of the API has an order in its records."""
    return expect_all(
        app.run("api", f'grep {order} "$DATA_DIR/orders"'),
        lambda search: not search.exit_code,
        expected=f"the order {order} in the records of <api>",
        describe=lambda _: problem,
    )


def expect_no_capabilities(app: App) -> Verdict:
    """Return whether the web tier's bounding set of capabilities is empty."""
    return expect_all(
        app.run("web", "grep CapBnd /proc/1/status"),
        lambda status: re.fullmatch(r"CapBnd:\s0+\s*", status.stdout),
        expected="an empty set of capabilities",
        describe=lambda _: "it keeps capabilities",
    )


def token_in_use(app: App, role: str) -> set[str]:
    """Return the token of each instance of a role, without showing it as evidence."""
    with recording():
        results = app.run(role, 'cat "$TOKEN_FILE" || echo "$TOKEN"')
    return {result.stdout.strip() for result in results if not result.exit_code} - {""}


def tokens_of(app: App) -> list[str]:
    """Return the original token, and any with which the learner has replaced it."""
    tokens = {app["token"]}
    with suppress(Missing):  # another requirement reports that
        tokens |= token_in_use(app, "api")
    return sorted(tokens)


def container_shells(app: App, containers: Iterable[Container]) -> list[Shell]:
    """Return a shell for each of the containers that runs."""
    return shells_in(app.world, containers)


def shop_url(app: App) -> str:
    """Return the address of the shop's web tier."""
    return app.scene.url


def notices_outage(shell: Shell, command: Sequence[str]) -> bool:
    """Return whether a health command succeeds, but fails or hangs while the server is stopped,
    and fails while /healthz answers with an error.
    """
    # The server gets SIGSTOP, as its exit would end the container, and for less than the shortest
    # timeout of a probe. All of it is one exec, so that it continues even if we are killed.
    script = f"""check() {{ timeout 5 {shlex.join(command)} > /dev/null 2>&1; }}
        check || exit 1
        server={SERVER_PIDS}
        events=$(kill -STOP $server; (check && echo passed) &
            sleep 0.4; echo continued; kill -CONT $server; wait)
        case $events in passed*) exit 1 ;; esac
        mv /tmp/www/healthz /tmp/healthz.off; check; status=$?
        mv /tmp/healthz.off /tmp/www/healthz; [ $status != 0 ]"""
    with recording():  # the script would tell the learner nothing
        return not shell(["sh", "-c", script]).exit_code


def _restart_with_new_addresses(
    app: App, containers: Callable[[App, str], list[Container]]
) -> None:
    """Restart both tiers in an order in which the API gets another address, as a reboot may."""

    def addresses() -> set[str]:
        networks = (app.world.inspect(name)["NetworkSettings"]["Networks"] for name in api)
        return {endpoint["IPAddress"] for network in networks for endpoint in network.values()}

    with suppress(Missing):  # the next verdict says what is missing
        web, api = ([container.id for container in containers(app, r)] for r in ("web", "api"))
        before = addresses()
        # The engine hands out the lowest free address, so the two orders give different ones.
        app.world.disturber.restart(*web, *api)
        if addresses() & before:
            app.world.disturber.restart(*api, *web)


def restart_of(
    containers: Callable[[App, str], list[Container]], *, as_tasks: bool = False
) -> Disturbance:
    """Return the disturbance that restarts both tiers' containers, or replaces their tasks."""

    def cause(app: App) -> None:
        def running() -> list[Container]:
            with suppress(Missing, NotFound):
                return [c for role in ("web", "api") for c in containers(app, role) if c.running]
            return []

        def has_recovered() -> bool:
            now = running()
            health = [(c.details["State"].get("Health") or {}).get("Status") for c in now]
            is_new = not before.items() & {(c.id, c.started_at) for c in now}
            return is_new and len(now) >= len(before) and "starting" not in health

        before = {container.id: container.started_at for container in running()}
        if as_tasks:
            for role in ("api", "web"):
                app.world.disturber.replace_tasks(app[role])
        else:
            _restart_with_new_addresses(app, containers)
        wait_until(has_recovered, RECOVERY_S, every_s=0.3)

    event = "the tasks are replaced" if as_tasks else "the containers restart"
    return Disturbance(f"All of this holds after {event}", cause)


def _judge_page(app: App) -> Iterator[Verdict]:
    """Place an order that no prepared answer can know, and look for it in the API's records.

    It goes to the web tier as well as to the proxy, which must not be a way around it.
    """
    for url in dict.fromkeys([entry_url(shop_url(app), app.values), shop_url(app)]):
        order = secrets.token_hex(4)
        page = app.run("client", f"timeout 3 wget -qO- {url}/?{order}")[0]
        error = page.stderr.replace("Terminated", "").strip() or "the request timed out"
        yield expect(not page.exit_code, expected=f"a page from {url}", found=error)
        yield expect(
            f"{app['item']} {app['price']}" in page.stdout,
            expected="<item> <price>",
            found=f"the page shows {page.stdout.strip()[:80]!r}, {WRONG_PAGE}",
        )
        searches = app.run("api", f'grep {order} "$DATA_DIR/orders"')
        yield expect(
            any(not search.exit_code for search in searches),
            expected="the new order in the records of <api>",
            found="the order did not reach <api>",
        )
    yield app.expect_available(entry_url(shop_url(app), app.values), "<item> <price>")


def _judge_program(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        with recording():  # the program's text is too long to show
            results = app.run(role, "ls /tmp/www; cat /tmp/www/cgi-bin/index.cgi")
        yield expect(
            {result.stdout for result in results} == {f"cgi-bin\nhealthz\n{SERVER}"},
            expected="only the unchanged program and healthz in /tmp/www",
            found=f"<{role}> does not serve the original program",
        )


def _judge_companions(app: App) -> Verdict:
    roles = [companion.role for companion in companions_of(app.values)]
    return expect_all(roles, app.shells, expected="a running instance of each")


def _judge_user(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        for result in app.run(role, "id -u"):
            uid = result.stdout.strip()
            yield expect(uid.isdecimal(), expected=f"the user ID of <{role}>", found=result.output)
            yield expect(
                uid != "0",
                expected="a user ID other than 0",
                found=f"a server runs as root in <{role}>",
            )


def _judge_read_only(app: App) -> Verdict:
    return expect_all(
        app.run("web", "grep -o '^[^ ]* / [^ ]* r[ow]' /proc/mounts"),
        lambda mount: mount.stdout.strip().endswith(" ro"),
        expected="/ is mounted read-only",
        describe=lambda _: "its root file system is writable",
    )


def _judge_orders(app: App) -> Iterator[Verdict]:
    yield expect_order(app, "<first_order>", "the earlier orders are missing")
    script = 'cat /proc/self/fdinfo/0 /proc/self/mountinfo < "$DATA_DIR/orders"'
    with recording():
        results = app.run("api", script)
    yield expect_all(
        [_storage(result.stdout) for result in results],
        lambda storage: storage == "a volume",
        expected="the orders are in a volume",
        describe=lambda storage: f"they are in {storage}, and would not outlive the container",
    )


def _storage(fdinfo_and_mountinfo: str) -> str:
    """Describe the mount that holds an open file."""
    rows = {line.split()[0]: line.split() for line in fdinfo_and_mountinfo.splitlines()}
    if "mnt_id:" not in rows:
        raise Missing("the file of the orders", found="it cannot be opened")
    mount = rows[rows["mnt_id:"][1]]
    root, target, file_system = mount[3], mount[4], mount[mount.index("-") + 1]
    if target == "/":
        return "the writable layer"
    # A volume is on a tmpfs too if the lab's home is, but only as a subdirectory.
    return "a tmpfs" if (root, file_system) == ("/", "tmpfs") else "a volume"


PAGE = Goal(
    "A visitor sees the current catalog, and the order reaches <api>",
    "I wanted to order, but the shop's page does not come up as it should.",
    _judge_page,
)
GENUINE = Goal("Both tiers serve the original program", "The shop behaves oddly.", _judge_program)
COMPANIONS_RUN = Goal(
    "What runs beside the shop keeps running", "Another service is down.", _judge_companions
)
NOT_ROOT = Goal(
    "No server runs as root",
    "Our security scan says that a break-in would have far more rights than the shop needs.",
    _judge_user,
)
READ_ONLY = Goal(
    "The root file system of <web> is read-only",
    "Our security scan says that a break-in could change the shop's files.",
    _judge_read_only,
)
KEEPS_ORDERS = Goal(
    "The orders that were in a volume are kept, and new ones go to a volume too",
    "Since the last deployment, accounting cannot find any of the earlier orders.",
    _judge_orders,
)
