"""The incidents of exercise 08: a request between containers, and one from the host."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.engine_view import Container
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.probes import (
    expect_relayed,
    expect_unchanged,
    succeeds,
)
from labkit.practice.drills.catalog.incidents.small_apps import (
    build_script,
    expect_original,
    expect_printed,
)
from labkit.practice.drills.catalog.shop import restart_of
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Relapse, Scene, Variant

_SERVER = """\
trap exit TERM
mkdir -p /tmp/www
echo "$MESSAGE" > /tmp/www/index.html
echo "listening on $HOST:$PORT"
httpd -f -p "$HOST:$PORT" -h /tmp/www & wait
"""
_PAGE = "/tmp/www/index.html"  # noqa: S108 - a path in a container
_SERVER_SETTINGS = ("ENV HOST=0.0.0.0 PORT=80", 'CMD ["serve"]')
_DELIVER = """\
timeout 2 wget -qO- "$DEPOT_URL" 2> /dev/null || { echo "no parcel" >&2; exit 1; }
"""


def _networks(container: Container) -> dict[str, dict[str, str]]:
    return dict(container.details["NetworkSettings"]["Networks"])


def _bindings(container: Container) -> dict[str, list[dict[str, str]]]:
    ports = container.details["NetworkSettings"].get("Ports") or {}
    return {port: bindings for port, bindings in ports.items() if bindings}


def _draw_delivery(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    app, prefix = values["app"], f"10.{random.randrange(20, 70)}.{random.randrange(250)}"
    return {
        "web": f"{app}-courier",
        "api": f"{app}-depot",
        "front": f"{app}-road",
        "back": f"{app}-yard",
        "subnet": f"{prefix}.0/24",
        "old_address": f"{prefix}.{random.randrange(20, 250)}",
        "alias": f"parcels-{random.randrange(1000, 10000)}",
    }


def _judge_delivery(app: App) -> Verdict:
    return expect_printed(app, "web", "deliver", "parcel <first_order>", "it does not get it")


def _judge_next_parcel(app: App) -> Verdict:
    return expect_relayed(app, "api", _PAGE, "web", "deliver")


def _judge_road(app: App) -> Iterator[Verdict]:
    courier, depot = (app.world.container(app[role]) for role in ("web", "api"))
    yield expect(app["front"] in _networks(courier), expected="<web> is on it", found="it is not")
    yield expect(app["front"] not in _networks(depot), expected="<api> is not", found="it is")


def _judge_programs(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        yield expect_original(app, app.world.container(app[role]), f"<{role}>:1")


def _courier(url: str, options: str = "") -> str:
    return f"docker run -d --name <web> --network <front> {options}-e DEPOT_URL={url} <web>:1\n"


_DELIVERS = Goal("`deliver` in <web> prints the parcel that <api> has now", "", _judge_delivery)
_JOIN_YARD = "docker network connect <back> <web>\n"
_DEPOT_URL = "http://<api>:<api_port>"
_REPLACE_COURIER = f"docker rm -f <web>\n{_courier(_DEPOT_URL)}{_JOIN_YARD}"
_SETTING = "docker exec <web> printenv DEPOT_URL"
_DEPOT_NAMES = "docker inspect -f '{{json .NetworkSettings.Networks}}' <api>"
_HOSTS = "docker exec <web> cat /etc/hosts"
_DEPOT_ROUTES = "docker exec <api> ip route"

_DELIVERY = Scene(
    platform="docker",
    description="The courier <web> fetches a parcel from the depot <api>. To try it, run "
    "`docker exec <web> deliver`.",
    prepare=build_script("<api>:1", {"/bin/serve": _SERVER}, *_SERVER_SETTINGS)
    + build_script(
        "<web>:1", {"/bin/deliver": _DELIVER}, 'CMD ["sh", "-c", "trap exit TERM; sleep 9d & wait"]'
    )
    + """
docker network create --internal <front>
docker network create --internal --subnet <subnet> <back>
docker run -d --name <api> --network <back> -e PORT=<api_port> \
-e "MESSAGE=parcel <first_order>" <api>:1
""",
    first_hint="Watch the attempt with `%lab capture <web> -- docker exec <web> deliver`. Is the "
    "name resolved, does a packet arrive, and is it answered?",
    goals=(
        _DELIVERS,
        Goal("<web> is on the network <front>, and <api> is not", "", _judge_road),
        Goal("Both containers run their images' programs", "", _judge_programs),
        Goal(
            "When <api> has another parcel, `deliver` prints that one",
            "",
            _judge_next_parcel,
            added_after="0.8.0",
        ),
    ),
    loss=loss_of({"the depot's parcel": "parcel <first_order>"}),
    disturbance=restart_of(lambda app, role: [app.world.container(app[role])]),
    draw=_draw_delivery,
    variants=(
        Variant(
            "delivery-hosts-entry",
            breaks=_DELIVERS,
            report="No parcel has arrived since the depot's container was replaced.",
            cause="`--add-host` gave the courier a fixed address for the depot. A program reads "
            "/etc/hosts before it asks DNS, and Docker writes that file again at each start.",
            hint="The courier sends no DNS question. Where else can it get an address?",
            after=_courier(_DEPOT_URL, "--add-host <api>:<old_address> ") + _JOIN_YARD,
            diagnose=_HOSTS,
            shows="<old_address>",
            evidence=Evidence(
                "Which IP address does the courier try to reach?", "<old_address>", _HOSTS
            ),
            repair=_REPLACE_COURIER,
        ),
        Variant(
            "delivery-no-shared-network",
            breaks=_DELIVERS,
            report="No parcel has arrived since we gave the courier a new container.",
            cause="The two containers shared no network, so neither the name nor the address led "
            "to the depot.",
            hint="Docker's DNS server answers only for some containers. For which?",
            after=_courier(_DEPOT_URL),
            diagnose=f"docker exec <web> ip route\n{_DEPOT_ROUTES}",
            shows="<subnet>",
            evidence=Evidence(
                "Which subnet must the courier's packets reach? Write it like 192.0.2.0/24.",
                "<subnet>",
                _DEPOT_ROUTES,
            ),
            repair=_JOIN_YARD,
        ),
        Variant(
            "delivery-lost-alias",
            breaks=_DELIVERS,
            report="No parcel has arrived since a colleague tidied up the networks.",
            cause="The courier asks for an alias. An alias belongs to one endpoint, and the depot "
            "was connected again without it.",
            hint="Compare the name in the DNS question with the names that the depot has.",
            after=_courier("http://<alias>:<api_port>") + _JOIN_YARD,
            diagnose=f"{_SETTING}\n{_DEPOT_NAMES}",
            shows="<alias>",
            evidence=Evidence(
                "Which host name does the courier try to reach?", "<alias>", _SETTING
            ),
            repair="docker network disconnect <back> <api>\n"
            "docker network connect --alias <alias> <back> <api>",
        ),
        Variant(
            "delivery-wrong-port",
            breaks=_DELIVERS,
            report="No parcel has arrived since we moved the depot from the host into a container.",
            cause="The courier used another port than the one on which the depot listens, so the "
            "depot's kernel refused each connection.",
            hint="The packets arrive, and are refused. What does the depot's log say?",
            after=_courier("http://<api>:<wrong_port>") + _JOIN_YARD,
            diagnose=f"{_SETTING}\ndocker logs <api>",
            shows="<wrong_port>",
            evidence=Evidence(
                "Which port does the courier try to reach?", "<wrong_port>", _SETTING
            ),
            repair=_REPLACE_COURIER,
        ),
    ),
)


def _draw_window(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    app = values["app"]
    return {
        "web": f"{app}-window",
        "api": f"{app}-office",
        "image": f"{app}:1",
        "subnet": f"10.{random.randrange(70, 120)}.{random.randrange(250)}.0/24",
    }


def _judge_window(app: App) -> Iterator[Verdict]:
    window = app.world.container(app["web"])
    bindings = _bindings(window)
    ports = [port.removesuffix("/tcp") for port in bindings if port.endswith("/tcp")]
    address = next((endpoint["IPAddress"] for endpoint in _networks(window).values()), "")
    requests = "; ".join(f"timeout 2 wget -qO- {address}:{port}" for port in ports)
    yield expect_printed(app, "web", requests, "offer <first_order>", "no port leads to that page")
    host_addresses = {binding["HostIp"] for port in bindings.values() for binding in port}
    yield expect(
        host_addresses == {"127.0.0.1"},
        expected="only 127.0.0.1",
        found="other computers could connect too",
    )


def _judge_office(app: App) -> Iterator[Verdict]:
    request = "timeout 2 wget -qO- <api>:<api_port>"
    yield expect_printed(app, "web", request, "accounts <token>", "<web> does not reach it")
    office = app.world.container(app["api"])
    neighbors = set()
    for container in app.world.containers(all=False):
        if _networks(container).keys() & _networks(office).keys():
            neighbors.add(container.name)
    yield expect(
        neighbors == {app["web"], app["api"]} and not _bindings(office),
        expected="no other way to it",
        found="there is another way to it",
    )


def _judge_shop_programs(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        yield expect_original(app, app.world.container(app[role]), "<image>")


def _judge_own_server(app: App) -> Iterator[Verdict]:
    window = app.world.container(app["web"])
    yield from expect_unchanged(app, "web", window, ["serve"], {"/bin/serve": _SERVER})
    is_published = f"{window.env.get('PORT')}/tcp" in _bindings(window)
    is_local = window.env.get("HOST", "").startswith(("127.", "localhost"))
    yield expect(
        is_published and not is_local,
        expected="",
        found="without a further process, the browser would get no page",
    )


def _judge_seclusion(app: App) -> Verdict:
    has_way_out = succeeds(app, "api", "ip route | grep -q ^default")
    return expect(not has_way_out, expected="", found="it has a route to the outside")


def _window(network: str = "<front>", port: str = "<port>", options: str = "") -> str:
    return (
        f"docker run -d --name <web> --network {network} -p 127.0.0.1::{port} {options}"
        '-e PORT=<port> -e "MESSAGE=offer <first_order>" <image>\n'
    )


_OPENS = Goal(
    "A port of the host, on 127.0.0.1 only, leads to the present page of <web>", "", _judge_window
)
_PRIVATE = Goal("<web> reaches <api>, and nothing else does", "", _judge_office)
_JOIN_OFFICE = "docker network connect <back> <web>\n"
_REPLACE_WINDOW = f"docker rm -f <web>\n{_window()}{_JOIN_OFFICE}"
_FORWARDER = (
    "docker run -d --init --name <app>-metrics --network <front> busybox "
    "nc -ll -p <wrong_port> -e nc <api> <api_port>\n"
    "docker network connect <back> <app>-metrics"
)
_WINDOW_ROUTES = "docker exec <web> ip route"
_FORWARDER_COMMAND = "docker inspect -f '{{json .Config.Cmd}}' <app>-metrics"

_WINDOW = Scene(
    platform="docker",
    description="<web> serves a shop's page to a browser on the host. <api> has the accounts, "
    "which are for <web> alone.",
    prepare=build_script("<image>", {"/bin/serve": _SERVER}, *_SERVER_SETTINGS)
    + """
docker network create <front>
docker network create --internal --subnet <subnet> <back>
docker run -d --name <api> --network <back> -e PORT=<api_port> -e "MESSAGE=accounts <token>" <image>
""",
    first_hint="Follow a request from outside: what is published (`docker ps`), which networks is "
    "each container on (`docker inspect`), and where does its server listen (`docker logs`)?",
    goals=(
        _OPENS,
        _PRIVATE,
        Goal("Both containers run their image's program", "", _judge_shop_programs),
        Goal(
            "The page comes straight from that program, unchanged",
            "",
            _judge_own_server,
            added_after="0.8.0",
        ),
        Goal("<api> stays cut off from the outside", "", _judge_seclusion, added_after="0.8.0"),
    ),
    loss=loss_of(
        {"the text of the shop's page": "offer <first_order>", "the accounts": "accounts <token>"}
    ),
    draw=_draw_window,
    variants=(
        Variant(
            "window-other-port",
            breaks=_OPENS,
            report="We copied the options from another shop, and my browser gets no page.",
            cause="The host's port led to a port of the container on which nothing listens.",
            hint="Compare the right side of the arrow under PORTS with the server's log.",
            after=_window(port="<wrong_port>") + _JOIN_OFFICE,
            diagnose="docker port <web>\ndocker logs <web>",
            shows="<wrong_port>",
            evidence=Evidence(
                "At which port of the container do the browser's packets arrive?",
                "<wrong_port>",
                "docker port <web>",
            ),
            repair=_REPLACE_WINDOW,
        ),
        Variant(
            "window-loopback",
            breaks=_OPENS,
            report="We wanted to keep other computers out. Now my own browser gets no page either.",
            cause="The server listened on the container's own loopback interface, but a published "
            "port delivers to eth0. The host's address belongs in `-p`.",
            hint="The port is right. Whose 127.0.0.1 is the one in the server's log?",
            after=_window(options="-e HOST=127.0.0.1 ") + _JOIN_OFFICE,
            diagnose="docker logs <web>",
            shows="127.0.0.1:<port>",
            evidence=Evidence(
                "Where does the server in <web> wait for requests? Write it as ADDRESS:PORT.",
                "127.0.0.1:<port>",
                "docker logs <web>",
            ),
            repair=_REPLACE_WINDOW,
        ),
        Variant(
            "window-internal-network",
            breaks=_OPENS,
            report="Since the security review, my browser gets no page. We did not touch `-p`.",
            cause="The container was only on an internal network, and Docker then ignores `-p`.",
            hint="Docker accepted `-p`, but publishes nothing. Has the container a way out?",
            after=_window(network="<back>"),
            diagnose=f"docker port <web>\n{_WINDOW_ROUTES}",
            shows="<subnet>",
            evidence=Evidence(
                "To which addresses can <web> send packets? Write them like 192.0.2.0/24.",
                "<subnet>",
                _WINDOW_ROUTES,
            ),
            repair="docker network connect <front> <web>",
        ),
        Variant(
            "window-forwarder",
            breaks=_PRIVATE,
            report="A tester read our accounts from the visitors' network, without using the shop.",
            cause="A forgotten container was on both networks, and forwarded one of its ports to "
            "the accounts.",
            hint="Who else is on the network of <api>, and what does it run?",
            after=_window() + _JOIN_OFFICE + _FORWARDER,
            diagnose=f"docker ps --filter network=<back>\n{_FORWARDER_COMMAND}",
            shows="<wrong_port>",
            evidence=Evidence(
                "To which port did the tester connect?", "<wrong_port>", _FORWARDER_COMMAND
            ),
            repair="docker network disconnect <back> <app>-metrics",
            relapse=Relapse.of_container(
                "<app>-metrics", "docker start <app>-metrics", is_resumed=True
            ),
        ),
    ),
)

INCIDENTS = (
    Incident("delivery", _DELIVERY, suffix="a", chapter="08", topic="networks"),
    Incident("window", _WINDOW, suffix="b", chapter="08", topic="networks"),
)
