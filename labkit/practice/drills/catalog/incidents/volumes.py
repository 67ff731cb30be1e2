"""The incident of exercise 07: a shop has lost its orders, or cannot record new ones."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.one_host import (
    draw_numbers,
    expect_status,
)
from labkit.practice.drills.catalog.incidents.probes import succeeds
from labkit.practice.drills.catalog.shop import KEEPS_ORDERS
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_DOCKERFILE = """\
FROM busybox
ENV DATA_DIR=<data>/db
RUN mkdir -p $DATA_DIR && chown <uid> $DATA_DIR
COPY shop /
USER <uid>
ENTRYPOINT ["sh", "/shop"]
"""
_PROGRAM = """\
trap exit TERM
echo "the orders are kept in $DATA_DIR/orders"
true >> $DATA_DIR/orders || exit 1
echo "found $(wc -l < $DATA_DIR/orders) orders"
echo open
sleep 365d & wait
"""
_MAX_ORDERS = 50
"""The shop has two, and a learner may add some to try it."""
_RUN = "docker run -d --name <app>"
_HEALTHY = f"{_RUN} -v <volume>:<data> <app>:1"
_REPLACE = f"docker rm -f <app>\n{_HEALTHY}"
_IN_VOLUME = "docker run --rm --network none -v <volume>:/volume busybox"
_SETUP = "docker run --rm --name <app>-setup --network none -v <volume>:/volume busybox"
_RECENT_IN_VOLUME = f"{_SETUP} sh -c 'echo order <recent_order> >> /volume/db/orders'"
_TAKE_ORDER = "docker exec <app> sh -c 'echo order <recent_order> >> <data>/db/orders'"
_MOUNTS = "docker inspect -f '{{json .Mounts}} {{json .HostConfig.Tmpfs}}' <app>"
_FIND_ORDERS = "docker exec <app> find /srv -name orders"
_WHERE = "At which path does the container have the file with the earlier orders?"


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    numbers = draw_numbers("old_uid", "number", "first_order", "recent_order")(random, values)
    return numbers | {
        "api": values["app"],
        "data": f"/srv/shop-{random.randrange(100, 1000)}",
        "volume": f"{values['app']}-store-{random.randrange(100, 1000)}",
    }


def _judge_orders(app: App) -> Iterator[Verdict]:
    yield from expect_status(app, "open")
    with recording():  # the commands would show where to look
        [orders] = app.run("app", "test -w <data>/db/orders && cat <data>/db/orders")
    yield expect(not orders.exit_code, expected="it can record an order", found="it cannot")
    for key, which in (("first_order", "earlier"), ("recent_order", "latest")):
        yield expect(
            f"order {app[key]}" in orders.stdout,
            expected="every order in the file that the shop uses",
            found=f"the {which} orders are missing",
        )
    yield KEEPS_ORDERS.verdict(app)


def _judge_user(app: App) -> Verdict:
    [user] = app.run("app", "id -u")
    return expect(user.stdout.strip() != "0", expected="another user", found="it runs as root")


def _judge_records(app: App) -> Iterator[Verdict]:
    is_closed = succeeds(
        app, "app", '[ -z "$(find -L <data>/db <data>/db/orders -maxdepth 0 -perm -002)" ]'
    )
    yield expect(is_closed, expected="", found="any user could change them")
    is_plausible = succeeds(
        app, "app", f"[ $(sort -u <data>/db/orders | wc -l) -le {_MAX_ORDERS} ]"
    )
    yield expect(is_plausible, expected="", found="the file has orders that the shop never took")


_ORDERS = Goal(
    "<app> runs <app>:1, has its old and new orders in its file, in a volume, and can add more",
    "",
    _judge_orders,
)
_NOT_ROOT = Goal("It does not run as root", "", _judge_user)
_TRUSTWORTHY = Goal(
    "Other users cannot change the orders, and none are made up",
    "",
    _judge_records,
    added_after="0.8.0",
)

_VARIANTS = (
    Variant(
        "volumes-owner",
        breaks=_ORDERS,
        cause="The restore kept the numeric owner that the files had on the old server, and the "
        "shop runs as another user.",
        hint="Compare the owner of the data with the image's user. A temporary container can "
        "mount the volume while the shop is down.",
        report="We moved the shop here from our old server, and it has not opened since.",
        after=f"{_RECENT_IN_VOLUME}\n{_SETUP} chown -R <old_uid> /volume/db\n{_HEALTHY}",
        diagnose=f"docker logs <app>\ndocker inspect -f '{{{{.Config.User}}}}' <app>\n"
        f"{_IN_VOLUME} ls -lnR /volume",
        shows="Permission denied",
        evidence=Evidence(
            "Under which user ID did the shop run on the old server?",
            "<old_uid>",
            f"{_IN_VOLUME} ls -lnR /volume",
        ),
        repair=f"{_IN_VOLUME} chown -R <uid> /volume/db\ndocker start <app>",
    ),
    Variant(
        "volumes-mount-point",
        breaks=_ORDERS,
        cause="The volume was mounted beside the shop's directory, so new orders went to the "
        "writable layer, which `docker rm` deletes.",
        hint="Compare the path in the log with the mounts. Where are today's orders, and what "
        "happens to them when you replace the container?",
        report="The shop was started again by hand this morning. It takes orders, but accounting "
        "finds only today's.",
        after=f"{_RUN} -v <volume>:/srv/shop-<number> <app>:1\n{_TAKE_ORDER}",
        diagnose=f"docker logs <app>\n{_MOUNTS}\ndocker diff <app>",
        shows="A <data>/db/orders",
        evidence=Evidence(_WHERE, "/srv/shop-<number>/db/orders", _FIND_ORDERS),
        repair="docker exec <app> sh -c 'cat <data>/db/orders >> /srv/shop-<number>/db/orders'\n"
        + _REPLACE,
    ),
    Variant(
        "volumes-restored-too-deep",
        breaks=_ORDERS,
        cause="The backup was unpacked with its own directory, one level too deep, so the shop "
        "began a new file.",
        hint="The mount is right. List everything that is in the volume, and keep today's orders.",
        report="The disk broke last night, and the restore reported no error. The shop takes "
        "orders, but accounting finds only today's.",
        after=f"{_SETUP} sh -c 'cd /volume; mkdir backup-<number>; mv db backup-<number>; "
        f"mkdir db; chown <uid> db'\n{_HEALTHY}\n{_TAKE_ORDER}",
        diagnose=f"docker logs <app>\n{_FIND_ORDERS}",
        shows="backup-",
        evidence=Evidence(_WHERE, "<data>/backup-<number>/db/orders", _FIND_ORDERS),
        repair="docker exec <app> sh -c 'cat <data>/backup-<number>/db/orders >> <data>/db/orders'",
    ),
    Variant(
        "volumes-hidden-by-tmpfs",
        breaks=_ORDERS,
        cause="A tmpfs was mounted inside the volume's mount point. The deeper mount hid the "
        "orders, and was empty at every start.",
        hint="The volume is mounted at the right path. Which kind of file system does `df` report "
        "for the shop's own directory? Look into the volume from another container.",
        report="A colleague made the shop faster. Now it has no orders at all after each start.",
        after=f"{_RECENT_IN_VOLUME}\n{_RUN} -v <volume>:<data> --tmpfs <data>/db:mode=1777 <app>:1",
        diagnose=f"docker logs <app>\n{_MOUNTS}\ndocker exec <app> df <data>/db",
        shows=r"(?s)found 0 orders.*tmpfs",
        evidence=Evidence(
            "What is the number of the first order that the shop ever took?",
            "<first_order>",
            f"{_IN_VOLUME} cat /volume/db/orders",
        ),
        repair=_REPLACE,
    ),
)

INCIDENTS = (
    Incident(
        "volumes",
        Scene(
            platform="docker",
            description="The container `<app>` is a shop. It appends each order to a file, which "
            "its log names.",
            files={"Dockerfile": _DOCKERFILE, "shop": _PROGRAM},
            prepare="docker build -q -t <app>:1 .\ndocker volume create <volume>\n"
            f"{_SETUP} sh -c 'mkdir /volume/db; echo order <first_order> > /volume/db/orders; "
            "chown -R <uid> /volume/db'",
            first_hint="Compare three things: the path in `docker logs <app>`, the container's "
            "mounts in `docker inspect <app>`, and what a temporary container finds in the volume.",
            goals=(_ORDERS, _NOT_ROOT, _TRUSTWORTHY),
            loss=loss_of(
                {
                    "the shop's latest order": "order <recent_order>",
                    "the shop's first order": "order <first_order>",
                }
            ),
            variants=_VARIANTS,
            draw=_draw,
            needs=("user-ids",),
        ),
        chapter="07",
        topic="volumes",
    ),
)
