"""First drills: one container, one fault, and a repair with the commands of one chapter."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.expectations import (
    expect_command,
    expect_in,
    expect_output,
    expect_running,
)
from labkit.practice.drills.catalog.docker import expect_published
from labkit.practice.drills.catalog.shop import container_shells
from labkit.practice.drills.model import App, Goal, Scene, Variant

STARTER = "starter"
"""The name that these scenes share."""
_PROGRAM = """\
trap exit TERM
[ -n "$PRICE" ] || { echo "error: the variable PRICE is not set" >&2; exit 1; }
mkdir -p /tmp/www
echo "<item> $PRICE" > /tmp/www/index.html
echo "selling <item> at $PRICE on port <port>, with the orders in /data"
httpd -f -p <port> -h /tmp/www & wait
"""
_DOCKERFILE = """\
FROM busybox
ARG PRICE
ENV PRICE=$PRICE
COPY shop /shop
EXPOSE <port>
CMD ["sh", "/shop"]
"""
_BUILD = "docker build -q -t <app>:1 --build-arg PRICE=<price> ."
_RUN = "docker run -d --name <app>"
_REPLACE = f"docker stop <app>\ndocker rm <app>\n{_RUN}"
_HOW_TO_REPLACE = "To replace a container, `docker stop` and `docker rm` it, and run a new one."


def _judge_page(app: App) -> Iterator[Verdict]:
    yield replace(expect_running(app.world, app["app"]), hint="")  # a drill gives hints on request
    [page] = app.run("app", "timeout 3 wget -qO- 127.0.0.1:<port>")
    yield expect_output(page, f"{app['item']} {app['price']}")


def _judge_command(app: App) -> Verdict:
    return expect_command(app.world.container(app["app"]).command, "sh /shop")


def _judge_version(app: App) -> Verdict:
    container = app.world.container(app["app"])
    is_new = container.details["Image"] == app.world.image(f"{app['app']}:2")["Id"]
    return expect(is_new, expected="the image with the new price", found=container.image)


def _judge_orders(app: App) -> Iterator[Verdict]:
    [orders] = app.run("app", "cat /data/orders")
    yield expect_output(orders, app["first_order"])
    mounts = app.world.inspect(app["app"])["Mounts"]
    yield expect_in(
        f"{app['volume']}:/data", [f"{m.get('Name')}:{m['Destination']}" for m in mounts]
    )


_SELLS = Goal("<app> runs, and its page offers <item> at <price>", "", _judge_page)
_OWN_COMMAND = Goal("The shop is the container's main process", "", _judge_command)
_NEW_VERSION = Goal("<app> uses the newest version of its image", "", _judge_version)
_ORDERS = Goal("/data/orders is the file in the volume <volume>", "", _judge_orders)
_PUBLISHED = Goal(
    "Its port <port> is published on the host",
    "",
    lambda app: expect_published(app, [app.world.container(app["app"])]),
)


def _starter(script: str, fault: Variant) -> Scene:
    return Scene(
        name=STARTER,
        platform="docker",
        description="One container, `<app>`, should serve a shop's page on port <port>.",
        files={"Dockerfile": _DOCKERFILE, "shop": _PROGRAM},
        prepare=script,
        first_hint="`docker ps -a` lists all containers, and `docker logs <app>` shows its output.",
        roles=lambda app, role: container_shells(app, [app.world.container(app[role])]),
        goals=(_SELLS,),
        variants=(fault,),
    )


# fmt: off
STARTERS = (
    _starter(f"{_BUILD}\n{_RUN} <app>:1\ndocker stop <app>", Variant(
        "first-stopped", chapter="00", breaks=_SELLS,
        cause="The container was stopped. It still exists, and can run again.",
        hint="Read the STATUS column. `docker --help` lists what you can do with a container.",
        diagnose="docker ps -a --filter name=<app>", shows="Exited", repair="docker start <app>",
        report="The shop has been closed since last night's maintenance.")),
    _starter(f"{_BUILD}\n{_RUN} --init <app>:1 sleep 1d", Variant(
        "first-wrong-command", chapter="00", breaks=_SELLS,
        cause="A command after the image's name replaces the image's own, so the shop never "
              "started.",
        hint=f"Read the COMMAND column: the image has a command of its own. {_HOW_TO_REPLACE}",
        diagnose="docker ps --filter name=<app>", shows="sleep", repair=f"{_REPLACE} <app>:1",
        keeps=(_OWN_COMMAND,), report="Docker says that the shop is up, but there is no page.")),
    _starter(f"docker build -q -t <app>:1 .\n{_RUN} <app>:1\ndocker wait <app>", Variant(
        "first-missing-variable", chapter="02", breaks=_SELLS,
        cause="The shop needs the variable PRICE, and exits without it.",
        hint=f"Its log says what it lacks, and `-e` supplies that. {_HOW_TO_REPLACE}",
        diagnose="docker logs <app>", shows="PRICE is not set",
        repair=f"{_REPLACE} -e PRICE=<price> <app>:1",
        report="The shop ends as soon as we start it.")),
    _starter(f"{_BUILD.replace('<price>', '1.00')}\n{_BUILD.replace(':1', ':2')}\n"
             f"{_RUN} <app>:1", Variant(
        "first-old-image", chapter="00", breaks=_NEW_VERSION,
        cause="A container keeps the image from which it was created, also after a restart.",
        hint=f"Compare the container's image with `docker images`. {_HOW_TO_REPLACE}",
        diagnose="docker ps --filter name=<app>", shows="<app>:1", repair=f"{_REPLACE} <app>:2",
        topic="images",
        report="We built an image with the new price, but the shop still charges the old one.")),
    _starter(f"{_BUILD}\ndocker volume create <volume>\n{_RUN} -v <volume>:/date <app>:1\n"
             "docker exec <app> sh -c 'echo order <first_order> > /date/orders'", Variant(
        "first-mount-point", chapter="07", breaks=_ORDERS,
        cause="The volume is mounted at another path than the one that the shop reads.",
        hint=f"Compare the path in the log with the container's mounts. {_HOW_TO_REPLACE}",
        diagnose="docker inspect -f '{{json .Mounts}}' <app>", shows="/date",
        repair=f"{_REPLACE} -v <volume>:/data <app>:1", topic="volumes",
        report="Our orders are safe in a volume, but the shop does not find them.")),
    _starter(f"{_BUILD}\n{_RUN} -p 127.0.0.1::<wrong_port> <app>:1", Variant(
        "first-wrong-port", chapter="08", breaks=_PUBLISHED,
        cause="The published port leads to a port of the container on which nothing listens.",
        hint=f"Compare the port in the log with the PORTS column. {_HOW_TO_REPLACE}",
        diagnose="docker port <app>", shows="<wrong_port>/tcp",
        repair=f"{_REPLACE} -p 127.0.0.1::<port> <app>:1", topic="networks",
        report="Docker lists a port of the shop on this host, but my browser gets nothing.")),
)
# fmt: on
