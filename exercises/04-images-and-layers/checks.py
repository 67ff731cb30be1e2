"""The checks of exercise 04."""

from collections.abc import Iterator

from labkit.checks import (
    Verdict,
    World,
    check,
    expect,
    expect_all,
    expect_equal,
    expect_in,
    fields_with,
    layer_of,
    recording,
)
from labkit import incidents as incident

ORIGINAL, CLEAN = "library:1", "library:clean"
FILES = {"/srv/menu": "menu of today\n", **{f"/srv/page{n}": f"page {n}\n" for n in range(1, 7)}}


def read_file(world: World, image: str, path: str) -> bytes | None:
    return dict(world.in_layers(image, path)).get(layer_of(world, image, path))


def expect_menu(world: World, argv: list[str]) -> Verdict:
    """Run the image's command, which needs more of the image than /srv."""
    look = f"docker run --rm {CLEAN}"
    if not layer_of(world, CLEAN, "/bin/sleep"):  # a trial container needs that program
        has_cat = layer_of(world, CLEAN, "/bin/cat")
        return expect(has_cat, expected="it prints the menu", found="it has no cat", look=look)
    with recording(), world.disturber.trial_container(CLEAN) as trial:
        return expect_in("menu of today", world.exec(trial, argv).output, look=look)


def tokens(world: World) -> list[str]:
    return [data.decode().strip() for _, data in world.in_layers(ORIGINAL, "/app/token")]


@check(
    title="Level 1: you found the newer token",
    level=1,
    points=3,
    cell="level-2-token",
    hint=[
        "`docker save` writes every layer as an archive. Their names do not show their order.",
        "Example: `!tar -xOf image/blobs/sha256/DIGEST etc/passwd`",
    ],
)
def token(world: World) -> Verdict:
    answer, newer = str(world.answer("token")).strip(), tokens(world)[-1]
    return expect(answer == newer, expected="the last content of /app/token", found=answer)


@check(
    title="Level 2: library:clean works as before, without the tokens",
    level=2,
    points=3,
    out_of=2,
    cell="level-2-clean",
    hint=[
        "An exported container has only the merged files: no deleted ones, and no configuration.",
        "Compare `Config` in `docker image inspect` of both images. `--change` can be repeated.",
    ],
)
def clean(world: World) -> Iterator[Verdict]:
    config = world.image(CLEAN)["Config"]
    entries = world.layers(CLEAN, "/srv")["folders"]["/srv"]["entries"]
    present = {f"/srv/{entry['name']}" for entry in entries}
    others = {path for path in present - FILES.keys() if read_file(world, CLEAN, path) is not None}
    has_files = expect_all(
        [*FILES, *others],
        lambda path: path in FILES and read_file(world, CLEAN, path) == FILES[path].encode(),
        expected=f"/srv as in {ORIGINAL}",
        describe=lambda path: f"{path} is missing, new or different",
    )
    places: set[str] = set()
    for secret in tokens(world):
        places.update(f"layer {number}" for number in world.layers_holding(CLEAN, secret.encode()))
        if fields_with([config, world.build_steps(CLEAN)], secret):
            places.add("the configuration or history")
    is_clean = has_files and expect(
        not places, expected="no token in the image", found=f"one in {', '.join(sorted(places))}"
    )
    yield is_clean
    if is_clean:
        argv = [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]
        command = " ".join(argv or ["no command"]).removeprefix("/bin/sh -c ")
        directory = "/" + (config.get("WorkingDir") or "").strip("/")
        yield expect_equal(f"{command} in {directory}", "cat menu in /srv") and expect_menu(
            world, argv
        )


@check(
    title="Level 3: version 3 is right",
    level=3,
    points=4,
    cell="incident-repair",
    hint=incident.hints("layers"),
    wait_s=3,
)
def incident_repair(world: World) -> Verdict:
    return incident.judge_repair(world, "layers")


@check(
    title="Level 3: you found the evidence",
    level=3,
    points=2,
    cell="incident-evidence",
    hint=incident.hints("layers", for_evidence=True),
)
def incident_evidence(world: World) -> Verdict:
    return incident.judge_evidence(world, "layers")
