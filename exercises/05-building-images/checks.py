"""The checks of exercise 05."""

import hashlib
from collections.abc import Iterator

from labkit.checks import Verdict, World, check, expect, expect_base, expect_in, fields_with
from labkit import incidents as incident


def in_no_layer(world: World, image: str, secret: str) -> Verdict:
    layers = world.layers_holding(image, secret.encode())
    return expect(
        not layers,
        expected="the secret in no layer",
        found=f"it is in layer {', '.join(map(str, layers))}",
        look=f"%lab view layers {image}",
    )


@check(
    title="Level 1: the image prints signs, without root",
    level=1,
    points=2,
    out_of=2,
    cell="level-1-signs",
    hint=[
        "The scripts use relative paths. COPY of a directory copies its contents, not its name.",
        "Which instruction has the fixed part of a command, and which the default argument?",
    ],
)
def signs(world: World) -> Iterator[Verdict]:
    has_default = expect_in("*** bread 2.50 ***", world.logs("default-sign"))
    yield (
        expect_base(world, "signs:2", "busybox:1.38")
        and has_default
        and expect_in("*** milk 1.30 ***", world.logs("milk-sign"))
    )
    user = (world.image("signs:2")["Config"].get("User") or "root").partition(":")[0]
    yield expect(user.isdecimal() and int(user), expected="a numeric user, not root", found=user)


@check(
    title="Level 1: new prices reuse the fonts, and the password stays out",
    level=1,
    points=2,
    out_of=2,
    cell="level-1-signs",
    hint=[
        "Which two files does the installation read? Copy only those before it.",
        "A pattern in .dockerignore must match the whole path from the build context.",
    ],
)
def context(world: World) -> Iterator[Verdict]:
    before, after = (world.in_layers(image, "/fonts/sans") for image in ("signs:1", "signs:2"))
    has_prices = expect(
        world.layers_holding("signs:2", b"milk 1.30"),
        expected="the new prices in signs:2",
        found="they are missing",
    )
    yield has_prices and expect(
        before and before == after,
        expected="the same fonts in both images",
        found="they were installed again" if before else "no fonts",
        look="%lab view layers signs:1 signs:2",
    )
    yield has_prices and in_no_layer(world, "signs:2", "hunter2")


def expect_download(world: World, image: str, token: str) -> Verdict:
    # A secret that is mounted as a variable keeps the line end of its file.
    lines = (f"{token}\n", f"{token}\n\n")
    customers = [hashlib.sha256(line.encode()).hexdigest()[:12] for line in lines]
    versions = world.in_layers(image, "/catalog.txt")
    return expect(
        versions and any(customer.encode() in versions[-1][1] for customer in customers),
        expected=f"/catalog.txt in {image}, downloaded with the token of that build",
        found="different content" if versions else "no such file",
    )


@check(
    title="Level 2: the build uses the token, and stores it nowhere",
    level=2,
    points=3,
    cell="level-3-catalog",
    hint=[
        "Of the three ways to give a build a value, which lasts for only one step?",
        "The script still needs its variable. And what else does `COPY . /` copy?",
    ],
)
def catalog(world: World) -> Verdict:
    image, token = "catalog:1", f"tk-{world.seed * 7919 + 104729:x}-9c41"
    steps, look = world.build_steps(image), f"docker history --no-trunc {image}"
    # The history has only the last stage, so a download in an earlier one is missing from it.
    downloads = [step for step in steps if step.startswith("RUN") and "download.sh" in step]
    return (
        expect_download(world, image, token)
        and in_no_layer(world, image, token)
        and expect(
            not fields_with([steps, world.image(image)["Config"]], token),
            expected="no token in the history or the environment",
            found="it is there",
            look=look,
        )
        and expect(
            downloads,
            expected="the last stage runs download.sh",
            found="the catalog comes from elsewhere",
            look=look,
        )
        and expect_download(world, "catalog:2", f"server-{token}")
    )


@check(
    title="Level 3: the label is printed",
    level=3,
    points=3.5,
    cell="incident-repair",
    hint=incident.hints("builds"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "builds")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=1.5,
    cell="incident-evidence",
    hint=incident.hints("builds", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "builds")
