"""The incident of exercise 04: an image's second version is faulty, and has no Dockerfile."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping
from random import Random

from labkit.lessons.checks.checks import Verdict, expect
from labkit.lessons.checks.state.commands import recording
from labkit.practice.drills.catalog.incidents.losses import loss_of
from labkit.practice.drills.catalog.incidents.one_host import draw_numbers
from labkit.practice.drills.model import App, Evidence, Goal, Incident, Scene, Variant

_PAGES = ("start", "lost", *(f"page_{letter}" for letter in "abcdefghij"))
_SLACK_BYTES = 1_000_000
_DOCKERFILE = """\
FROM busybox AS first
COPY setup /
RUN sh /setup
CMD ["cat", "/srv/page-<start>"]

FROM first
COPY update /
RUN sh /update
# a further step
"""
_SETUP = f"""\
mkdir -p /srv
for number in {" ".join(f"<{page}>" for page in _PAGES)}; do
    echo "page $number of <app>" > /srv/page-$number
done
rm /setup
"""
_UPDATE = """\
echo "<item> <price>" > /srv/offer-<offer>
rm /update
"""
_STEP = "# a further step"
_COMMAND = """--change 'CMD ["cat", "/srv/page-<start>"]'"""
_CREATE = "docker create --name <app>-work <app>:2"
_REMOVE = "docker rm <app>-work"
_HISTORY = "docker history --no-trunc --format '{{.Size}} {{.CreatedBy}}' <app>:2"
_LISTINGS = "docker run --rm <app>:1 ls /srv\ndocker run --rm <app>:2 ls /srv"
_COMMANDS = "docker image inspect -f '{{json .Config.Cmd}}' <app>:1 <app>:2"


def _draw(random: Random, values: Mapping[str, str]) -> dict[str, object]:
    numbers = draw_numbers("offer", "number", *_PAGES)(random, values)
    return numbers | {"side": random.choice(("east", "west"))}


def _judge_image(app: App) -> Iterator[Verdict]:
    image = f"{app['app']}:3"
    entries = app.world.layers(image, "/srv")["folders"]["/srv"]["entries"]
    layers = {entry["name"]: entry["layer"] for entry in entries}
    pages = {f"page-{app[page]}" for page in _PAGES}
    yield expect(pages <= layers.keys(), expected="every page", found="not all are there")
    contents = {
        f"page-{app['lost']}": f"page {app['lost']} of {app['app']}\n",
        f"offer-{app['offer']}": f"{app['item']} {app['price']}\n",
    }
    for name, content in contents.items():
        versions = dict(app.world.in_layers(image, f"/srv/{name}"))
        yield expect(
            versions.get(layers.get(name, 0)) == content.encode(),
            expected="the pages, and the current offer",
            found="one of these files is missing or has other content",
        )
    details = app.world.image(image)
    command = " ".join(details["Config"].get("Cmd") or ())
    yield expect(
        command.endswith(f"cat /srv/page-{app['start']}"),
        expected="the default command of version 1",
        found=command or "no command",
    )
    growth = details["Size"] - app.world.image(f"{app['app']}:1")["Size"]
    yield expect(
        growth <= _SLACK_BYTES, expected="at most 1 MB more", found=f"{growth / 1e6:.1f} MB more"
    )


def _judge_container(app: App) -> Iterator[Verdict]:
    image, mark = f"{app['app']}:3", secrets.token_hex(4)
    config = app.world.image(image)["Config"]
    command = [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]
    numbers = [app[page] for page in _PAGES]
    with recording(), app.world.disturber.trial_container(image) as trial:
        pages = app.world.exec(trial, ["cat", *(f"/srv/page-{number}" for number in numbers)])
        change = f"echo {mark} > /srv/page-{app['start']}"
        app.world.exec(trial, ["sh", "-c", change], user="0")
        printed = app.world.exec(trial, ["timeout", "5", *command])
    yield expect(
        pages.stdout.splitlines() == [f"page {number} of {app['app']}" for number in numbers],
        expected="",
        found="at least one page has other content",
    )
    yield expect(
        printed.stdout.strip() == mark, expected="", found="the command does something else"
    )


_WORKS = Goal(
    "In a container of <app>:3, the pages and the default command work as in version 1",
    "",
    _judge_container,
    added_after="0.8.0",
)
_RELEASED = Goal(
    "An image <app>:3 has every page and the current offer in /srv, has the default command of "
    "version 1, and is at most 1 MB larger than that",
    "",
    _judge_image,
)

_VARIANTS = (
    Variant(
        "layers-hidden-file",
        breaks=_RELEASED,
        cause="One layer added a large file, and the next only hid it with a whiteout.",
        hint="No container sees what takes the space. Which layer is large, and what did the next "
        "one do? A flattened image loses its configuration.",
        report="Version 2 has only one more small file, but takes twice as long to download.",
        edit=(
            "rm /update",
            "head -c 3000000 /dev/urandom > /srv/dump-<number>\nrm /update",
            _STEP,
            "RUN rm /srv/dump-<number>",
        ),
        diagnose=_HISTORY,
        shows="rm /srv/dump",
        evidence=Evidence("Which file is to blame? Give its path.", "/srv/dump-<number>", _HISTORY),
        repair=f"{_CREATE}\ndocker export -o flat.tar <app>-work\n"
        f"docker import {_COMMAND} flat.tar <app>:3\n{_REMOVE}",
    ),
    Variant(
        "layers-whiteout",
        breaks=_RELEASED,
        cause="The update deleted a page. A whiteout hides it in version 2, but the lower layer, "
        "which version 1 shares, still has it.",
        hint="What did the top layer remove? `docker cp` works in both directions with a "
        "container that was only created, and `docker commit` makes that an image.",
        report="Since version 2, some customers say that a link of ours leads nowhere.",
        edit=("rm /update", "rm /update /srv/page-<lost>"),
        diagnose=_LISTINGS,
        shows="page-<lost>",
        evidence=Evidence(
            "Which file is this about? Give its name, without the directory.",
            "page-<lost>",
            _LISTINGS,
        ),
        repair="docker create --name <app>-old <app>:1\n"
        f"docker cp <app>-old:/srv/page-<lost> page\n{_CREATE}\n"
        "docker cp page <app>-work:/srv/page-<lost>\n"
        f"docker commit <app>-work <app>:3\n{_REMOVE} <app>-old",
    ),
    Variant(
        "layers-configuration",
        breaks=_RELEASED,
        cause="The layers were right, but the configuration had a shell as the default command, "
        "as after committing a container in which someone worked by hand.",
        hint="An image is more than its layers. Compare the rest of the two versions.",
        report="A container of version 2 prints nothing at all, although every file is there.",
        edit=(_STEP, 'CMD ["sh"]'),
        diagnose=_COMMANDS,
        shows='"sh"',
        evidence=Evidence(
            "Which file should a container print? Give its path.", "/srv/page-<start>", _COMMANDS
        ),
        repair=f"{_CREATE}\ndocker commit {_COMMAND} <app>-work <app>:3\n{_REMOVE}",
    ),
    Variant(
        "layers-writable-layer",
        breaks=_RELEASED,
        cause="The correction was made in one container's writable layer, and never became part "
        "of an image.",
        hint="Which container has the correction, and where is it stored? A committed image takes "
        "over the container's command.",
        report="A colleague corrected the offer's price on this host yesterday. But every new "
        "container of version 2 has the wrong price again.",
        edit=('"<item> <price>"', '"<item> 0.01"'),
        after="docker run -d --init --name <app>-east <app>:2 sleep 365d\n"
        "docker run -d --init --name <app>-west <app>:2 sleep 365d\n"
        "docker exec <app>-<side> sh -c 'echo <item> <price> > /srv/offer-<offer>'",
        diagnose="docker diff <app>-east\ndocker diff <app>-west",
        shows="C /srv/offer",
        evidence=Evidence(
            "What is the right price?", "<price>", "docker exec <app>-<side> cat /srv/offer-<offer>"
        ),
        repair=f"docker commit {_COMMAND} <app>-<side> <app>:3",
    ),
)

INCIDENTS = (
    Incident(
        "layers",
        Scene(
            platform="docker",
            description="The image <app>:1 has a shop's pages in /srv. Version 2, <app>:2, should "
            "add only an offer. Nobody has a Dockerfile for them.",
            files={"Dockerfile": _DOCKERFILE, "setup": _SETUP, "update": _UPDATE},
            prepare="docker build -q --target first -t <app>:1 .\ndocker build -q -t <app>:2 .",
            first_hint="Compare the versions with `%lab view layers <app>:1 <app>:2`, `docker "
            "history` and `docker image inspect`. Does any container use them?",
            goals=(_RELEASED, _WORKS),
            loss=loss_of({"the current offer": "<item> <price>"}),
            variants=_VARIANTS,
            draw=_draw,
        ),
        chapter="04",
        topic="images",
    ),
)
