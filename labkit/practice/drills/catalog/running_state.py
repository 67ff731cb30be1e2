# ruff: noqa: E501  (a sentence or a command line reads best unbroken)
"""Docker and Compose faults that no file shows: in containers, volumes, images and networks."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from labkit.lessons.checks.checks import Verdict, expect
from labkit.practice.drills.catalog import compose, docker
from labkit.practice.drills.catalog.shop import (
    AWAIT_API,
    KEEPS_ORDERS,
    PAGE,
    SERVER_PIDS,
    expect_order,
)
from labkit.practice.drills.model import App, Goal, Relapse, Variant


def _judge_catalog(app: App) -> Iterator[Verdict]:
    for result in app.run("api", 'echo "${CATALOG:-/app/catalog.txt}"'):
        path = result.stdout.strip()
        yield expect(path == "/app/catalog.txt", expected="/app/catalog.txt", found=path)
    name = f"{app['api']}-1" if app.scene.platform == "compose" else app["api"]
    paths = {change["Path"] for change in app.world.changes(name)}
    paths |= {mount["Destination"] for mount in app.world.inspect(name)["Mounts"]}
    yield expect(
        not paths & {"/app", "/app/catalog.txt"},
        expected="/app as it is in the image",
        found="it is changed or mounted, so a new container would not have this catalog",
    )


def _judge_recent_orders(app: App) -> Verdict:
    return expect_order(app, "<old_token>", "today's orders are missing")


_FROM_IMAGE = Goal("The catalog of <api> comes from its image", "", _judge_catalog)
_RECENT_ORDERS = Goal("Today's orders are kept too", "", _judge_recent_orders)
_IN_VOLUME = "docker run --rm --network none -v <volume>:/data busybox"
_SETUP_IN_VOLUME = _IN_VOLUME.replace("--rm", "--rm --name <app>-setup")
_OTHER_STORAGE = ("volume-name", "data-in-tmpfs")
_OLD_CATALOG = ("<item> <price>\n", "<item> 1.00\n")
_NEW_PRICE = "We deployed the new price of <price>, and the shop does not charge it."
_NETWORKS = "docker ps --filter name=<app> --format '{{.Names}} {{.Networks}}'"
_TUNNEL = "nc -ll -p <wrong_port> -e nc {} <api_port>"
_REPLACE_API = "docker rm -f <api>\ndocker run -d --name <api> --restart unless-stopped --network <back> --env-file api.env -v <volume>:<data> <image> api"
_STOP_SERVER = f"{AWAIT_API}\ndocker exec <api> sh -c 'kill -STOP {SERVER_PIDS}'"
_AWAIT_SERVICE = AWAIT_API.replace("<api>", "<api>-1")
_UP = "docker compose up -d"
_RECREATE_API = f"{_UP} --force-recreate <api_service>"


# fmt: off
def _common(prefix: str, api: str, back: str, isolated: Goal, replace_api: str) -> tuple[Variant, ...]:
    """Declare the faults that both platforms have. `api` is a container, and `back` its network."""
    return (
        Variant(f"{prefix}edited-container", chapter="04", breaks=PAGE,
                cause="The catalog was edited inside the container, in its writable layer, which a restart keeps.",
                hint="The files and the image are right. What does the container have that its image does not?",
                diagnose=f"docker diff {api}", shows="/app/catalog.txt",
                after=f"docker exec -u 0 {api} sh -c 'echo <item> 0.50 > /app/catalog.txt'",
                repair=replace_api, keeps=(_FROM_IMAGE,), spares_api=True, alone=not prefix,
                cancels=("compose-stale-image",),
                report="Saturday's sale is over, and the price should be <price> again. Restarting did not help.",
                topic="images"),
        Variant(f"{prefix}file-mode", chapter="07", breaks=PAGE,
                cause="An archiving job made the file of the orders read-only.",
                hint="Follow the error from tier to tier, then look at the file.",
                diagnose=f"docker exec {api} ls -l <data>", shows="-r--r--r--",
                after=f"{_SETUP_IN_VOLUME} chmod 444 /data/orders",
                repair=f"{_IN_VOLUME} chmod 644 /data/orders",
                cancels=_OTHER_STORAGE,
                report="No order has succeeded since accounting closed the month.",
                topic="volumes"),
        Variant(f"{prefix}nested-restore", chapter="07", breaks=KEEPS_ORDERS,
                cause="The backup was unpacked one directory too deep, so the API began a new file of orders.",
                hint="The data may still exist. Look at everything in the volume.",
                diagnose=f"docker exec {api} find <data> -type f", shows="<data>/backup/orders",
                after=f"{_SETUP_IN_VOLUME} sh -c 'cd /data; mkdir backup; cp orders backup/; chown -R <uid> backup; echo order <old_token> > orders'",
                repair=f"{_IN_VOLUME} sh -c 'cat /data/backup/orders >> /data/orders'",
                keeps=(_RECENT_ORDERS,), cancels=_OTHER_STORAGE,
                report="The restore reported success, but accounting sees only today's orders.",
                topic="volumes"),
        Variant(f"{prefix}visitor-on-private-network", chapter="08", breaks=isolated,
                cause="The visitors' container was connected to the API's network.",
                hint="The API is where it belongs. Who else is on its network?",
                diagnose=_NETWORKS, shows=f"<client> .*{back}",
                after=f"docker network connect {back} <client>",
                repair=f"docker network disconnect {back} <client>",
                report="Since a debugging session, <client> can open a connection to the API.",
                topic="networks"),
    )


_DOCKER = (
    *_common("", "<api>", "<back>", docker.ISOLATED, _REPLACE_API),
    Variant("stopped-process", chapter="02", breaks=PAGE,
            cause="The API's server got SIGSTOP. Its container runs and its port is open, but nothing answers.",
            hint="A running container is not a running server. Look at the state of its processes.",
            diagnose="docker exec <api> ps -o stat,args", shows=r"(?m)^T.*httpd",
            after=_STOP_SERVER,
            relapse=Relapse.of_container("<api>", f"docker start <api>\n{_STOP_SERVER}"),
            repair="docker restart <api>", alone=True,
            report="A colleague attached a profiler for a moment. Every container is up, and no order gets through."),
    Variant("old-image", chapter="06", breaks=PAGE,
            cause="The tag was built again, but a container keeps the image from which it was created.",
            hint="A tag can move. Compare the image of the container with the one that the tag names now.",
            diagnose="docker inspect -f '{{.Image}}' <api>\ndocker image inspect -f '{{.Id}}' <image>",
            shows=r"\A(\S+)\n(?!\1)sha256",
            edit=_OLD_CATALOG, after="docker build -q -t <image> .", repair=_REPLACE_API,
            keeps=(_FROM_IMAGE,), spares_api=True, alone=True, report=_NEW_PRICE, topic="images"),
    Variant("forgotten-tunnel", chapter="08", breaks=docker.ISOLATED,
            cause="A container from a debugging session is on both networks, and passes connections on to the API.",
            hint="Both tiers are where they belong. Account for every other container.",
            diagnose=_NETWORKS, shows="<app>-debug",
            after=f"docker run -d --name <app>-debug --network <front> --network <back> -u <uid> busybox {_TUNNEL.format('<api>')}",
            repair="docker rm -f <app>-debug",
            relapse=Relapse.of_container("<app>-debug", "docker start <app>-debug", is_resumed=True),
            report="A penetration tester found our API on port <wrong_port> of the visitors' network.",
            topic="networks"),
)
_COMPOSE = (
    *_common("compose-", "<api>-1", "<app>_back", compose.ISOLATED, _RECREATE_API),
    Variant("compose-stale-image", chapter="09", breaks=PAGE,
            cause="`up` builds an image only if there is none, so a changed file never reached the containers.",
            hint="The file is right. Is it what the container has, and when was its image built?",
            diagnose="docker exec <api>-1 cat /app/catalog.txt", shows=r"<item> 1\.00",
            edit=_OLD_CATALOG, repair=f"{_UP} --build", keeps=(_FROM_IMAGE,), spares_api=True,
            report=_NEW_PRICE),
    Variant("compose-stale-token", chapter="09", breaks=PAGE,
            cause="The secret's file was changed, but the API read it only at its start, and `up` saw no change.",
            hint="All files agree. When did each tier last read its token?",
            diagnose="docker compose logs --tail 2 <api_service>", shows="wrong token",
            # The quotation marks change nothing; they leave token.txt as the only match.
            edit=("=<token>\n", '="<token>"\n', "<token>\n", "<old_token>\n"),
            repair=_RECREATE_API,
            relapse=Relapse.of_container("<api>-1", f"docker restart <api>-1\n{_AWAIT_SERVICE}", files=("token.txt",)),
            report="We changed the token everywhere and deployed. Since then every order fails."),
    Variant("compose-stale-environment", chapter="09", breaks=PAGE,
            cause="The file was corrected and the service restarted, but only a new container gets new variables.",
            hint="The configuration looks right. Is it what the running container has?",
            diagnose="docker exec <web>-1 env", shows="API_URL=.*:<wrong_port>",
            edit=("<api_service>:<api_port>", "<api_service>:<wrong_port>"), repair=_UP,
            report="We found the mistake, corrected it and restarted everything. Orders still fail."),
    Variant("compose-volume-owner", chapter="07", breaks=PAGE,
            cause="A restore as root left the volume's files with an owner that the API is not.",
            hint="Compare the owner of the data with the user of the process.",
            diagnose="docker exec <api>-1 sh -c 'id; ls -ln <data>'", shows=r"1 0 +0",
            after=f"{_SETUP_IN_VOLUME} chown -R 0:0 /data",
            repair=f"{_IN_VOLUME} chown -R <uid> /data",
            report="We moved the project to this host with all its data, and every order fails."),
    Variant("compose-orphan", chapter="09", breaks=compose.ISOLATED,
            cause="A service was deleted from the file, but `up` leaves its container running unless told otherwise.",
            hint="Compare the project's containers with the services in its file.",
            diagnose=_NETWORKS, shows="<app>-debug-1",
            edit=("services:\n  <api_service>:\n",
                  f"services:\n  debug: {{image: busybox, command: {_TUNNEL.format('<api_service>')}, networks: [front, back], stop_grace_period: 0s}}\n  <api_service>:\n"),
            repair=f"{_UP} --remove-orphans",
            relapse=Relapse.of_container("<app>-debug-1", "docker start <app>-debug-1", is_resumed=True),
            report="We closed the hole that the penetration tester found, but she still reaches the API."),
    Variant("compose-extra-network", chapter="08", breaks=compose.ISOLATED,
            cause="The API's container was connected to the visitors' network by hand, which no file shows.",
            hint="Compare the networks in the file with those of the containers.",
            diagnose=_NETWORKS, shows="<api>-1 .*<front>",
            after="docker network connect <front> <api>-1", repair=_RECREATE_API,
            report="The file passed the security review, and still a visitor could talk to the API."),
    Variant("compose-disconnected", chapter="08", breaks=PAGE,
            cause="The web tier's container was disconnected from the API's network by hand.",
            hint="Compare the networks in the file with those of the containers.",
            diagnose=_NETWORKS, shows=r"<web>-1 <front>\n",
            after="docker network disconnect <app>_back <web>-1",
            repair=f"{_UP} --force-recreate <web_service>", cancels=("compose-extra-network",),
            report="Yesterday we rehearsed an outage. The rehearsal is over, and the outage is not."),
    Variant("compose-paused", chapter="02", breaks=PAGE,
            cause="The API's container is paused: its processes are frozen, and connections hang.",
            hint="Read the whole STATUS column.",
            diagnose="docker compose ps", shows="Paused",
            after="docker compose pause <api_service>",
            repair="docker compose unpause <api_service>", alone=True, needs=("freezer",),
            relapse=Relapse.of_container("<api>-1", f"docker start <api>-1\n{_AWAIT_SERVICE}\ndocker pause <api>-1", is_resumed=True),
            report="The snapshot job broke off last night, and no order has come in since."),
)
# fmt: on

DOCKER_FAULTS, COMPOSE_FAULTS = (
    tuple(replace(fault, in_state=True, spares_web=True) for fault in faults)
    for faults in (_DOCKER, _COMPOSE)
)
