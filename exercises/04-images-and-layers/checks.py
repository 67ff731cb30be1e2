"""The checks of exercise 04."""

from collections.abc import Iterator

from labkit.checks import Verdict, World, check, expect, expect_all, expect_equal, fields_with

ORIGINAL, CLEAN = "library:1", "library:clean"
FILES = {"/srv/menu": "menu of today\n", **{f"/srv/page{n}": f"page {n}\n" for n in range(1, 7)}}


def layer_of(world: World, image: str, path: str) -> int:
    """Return the layer from which a container sees a file, or 0."""
    directory, _, name = path.rpartition("/")
    for entry in world.layers(image, directory)["folders"][directory]["entries"]:
        if entry["name"] == name:
            return int(entry["layer"])
    return 0


def read_file(world: World, image: str, path: str) -> bytes | None:
    return dict(world.in_layers(image, path)).get(layer_of(world, image, path))


def tokens(world: World) -> list[str]:
    return [data.decode().strip() for _, data in world.in_layers(ORIGINAL, "/app/token")]


def expect_answer(world: World, key: str, value: object, description: str) -> Verdict:
    answer = str(world.answer(key)).strip()
    return expect(answer.lstrip("/") == str(value).lstrip("/"), expected=description, found=answer)


@check(
    title="Level 1: you found the layers and the hidden file",
    points=3,
    out_of=3,
    cell="level-1-layers",
    hint=[
        "In the details of `%lab view layers library:1`, the number before a file is its layer.",
        "A file is hidden if a higher layer deleted or replaced it. Compare the layers' sizes.",
    ],
)
def origins(world: World) -> Iterator[Verdict]:
    for key, path in (("menu", "/srv/menu"), ("state", "/app/state")):
        yield expect_answer(world, key, layer_of(world, ORIGINAL, path), f"the layer of {path}")
    yield expect_answer(world, "hidden", "/app/cache", "the largest hidden file")


@check(
    title="Level 2: you found the newer token",
    points=3,
    cell="level-2-token",
    hint=[
        "`docker save` writes every layer as an archive. Their names do not show their order.",
        "Example: `!tar -xOf image/blobs/sha256/DIGEST etc/passwd`",
    ],
)
def token(world: World) -> Verdict:
    return expect_answer(world, "token", tokens(world)[-1], "the last content of /app/token")


@check(
    title="Level 2: library:clean works as before, without the tokens",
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
    has_files = expect_all(
        FILES,
        lambda path: read_file(world, CLEAN, path) == FILES[path].encode(),
        expected=f"/srv as in {ORIGINAL}",
        describe=lambda path: f"{path} is missing or differs",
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
        command = " ".join(config.get("Cmd") or ["no command"]).removeprefix("/bin/sh -c ")
        directory = "/" + (config.get("WorkingDir") or "").strip("/")
        yield expect_equal(f"{command} in {directory}", "cat menu in /srv")


@check(
    title="Level 3: you found the difference between the versions",
    points=3,
    out_of=3,
    cell="level-3",
    hint=[
        "`%lab view layers library:1 library:2` marks files whose content differs with ~.",
        "`docker image inspect` lists the DiffIDs under RootFS, lowest first.",
    ],
)
def difference(world: World) -> Iterator[Verdict]:
    other = world.layers(ORIGINAL, other="library:2")["other"]
    yield expect_answer(world, "same", other["shared"], "the highest layer that both have")
    path = f"/srv/page{world.seed % 6 + 1}"
    yield expect_answer(world, "file", path, "the file whose content differs")
    diff_id = other["layers"][layer_of(world, "library:2", path) - 1]["diff_id"]
    # Docker itself shortens IDs to twelve digits.
    digits = str(world.answer("diff_id")).strip().removeprefix("sha256:")
    yield expect(
        len(digits) >= 12 and diff_id.startswith(f"sha256:{digits}"),
        expected="the DiffID of the layer of library:2 with that file",
        found=digits,
    )
