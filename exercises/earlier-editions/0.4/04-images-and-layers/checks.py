"""The checks of exercise 04."""

from labkit.checks import check, expect, fields_with

PAGES = [f"/srv/page{number}" for number in range(1, 7)]


def is_number(answer, number):
    """Whether an answer is that number, typed as one or as text."""
    return str(answer).strip() == str(number)


def read_file(world, image, path):
    """The content of a file as a container of the image sees it, or None."""
    folder, _, name = path.rpartition("/")
    entries = world.layers(image, folder or "/")["folders"][folder or "/"]["entries"]
    layer = next((entry["layer"] for entry in entries if entry["name"] == name), 0)
    return dict(world.in_layers(image, path)).get(layer)


def numbers(world):
    """Path → the layer it is seen from, in library:1."""
    folders = world.layers("library:1", "/srv", "/app")["folders"]
    return {
        f"{folder}/{entry['name']}": entry["layer"]
        for folder in ("/srv", "/app")
        for entry in folders[folder]["entries"]
    }


@check(
    title="Level 1: you found the layers and the wasted bytes",
    points=3,
    out_of=3,
    cell="level-1",
    hint=[
        "In the details of %lab view layers library:1, the number before a file is its layer.",
        (
            "A file is hidden if a higher layer deleted or replaced it. The archives of docker "
            "save have exact sizes."
        ),
        "Example: %docker save -o image.tar busybox, then !tar -tvf image.tar",
    ],
)
def origins(world):
    existing = numbers(world)
    for key, path in (("menu", "/srv/menu"), ("state", "/app/state")):
        answer = world.answer(key)
        yield expect(
            is_number(answer, existing[path]),
            expected=f"the number of the layer that {path} comes from",
            found=repr(answer),
            look="%lab view layers library:1",
        )
    wasted = sum(layer["wasted"] for layer in world.layers("library:1")["layers"])
    answer = world.answer("wasted")
    yield expect(
        is_number(answer, wasted),
        expected="the total size of the hidden files",
        found=repr(answer),
        look="%lab view layers library:1",
    )


@check(
    title="Level 2: you found the deleted token",
    points=3,
    out_of=1,
    cell="level-2",
    hint=[
        "docker save writes every layer as an archive, and manifest.json lists them, lowest first.",
        (
            "Example: !mkdir image && tar -xf image.tar -C image, then !tar -xOf "
            "image/blobs/sha256/DIGEST etc/passwd"
        ),
    ],
)
def token(world):
    answer = str(world.answer("token")).strip()
    contents = [data.decode().strip() for _, data in world.in_layers("library:1", "/app/token")]
    yield expect(
        answer in contents,
        expected="the content of /app/token",
        found=repr(answer),
        look="docker save -o library.tar library:1",
    )


@check(
    title="Level 2: library:clean has the same files and no token",
    points=3,
    out_of=1,
    cell="level-2",
    hint=[
        "A container sees only the merged file system, without deleted files.",
        (
            "Example: %docker create --name demo busybox, %docker export -o demo.tar demo, %docker "
            "import demo.tar demo:flat"
        ),
    ],
)
def clean(world):
    world.image("library:clean")
    # Any unrelated image lacks the token, so that only counts once the content is the same.
    for path in ("/srv/menu", *PAGES):
        here = read_file(world, "library:clean", path)
        if here != read_file(world, "library:1", path):
            yield expect(
                False,
                expected=f"{path} as in library:1",
                found="no such file" if here is None else "different content",
                look="docker run --rm library:clean ls -l /srv",
            )
            return
    # The token is as readable under another name, or in the configuration.
    tokens = {data.strip() for _, data in world.in_layers("library:1", "/app/token")} - {b""}
    metadata = [world.image("library:clean")["Config"], world.build_steps("library:clean")]
    places = {f"layer {number}" for number, _ in world.in_layers("library:clean", "/app/token")}
    for secret in tokens:
        places |= {f"layer {number}" for number in world.layers_holding("library:clean", secret)}
        if fields_with(metadata, secret.decode(errors="replace")):
            places.add("the configuration or history")
    yield expect(
        not places,
        expected="the token nowhere in the image",
        found=f"it is in {', '.join(sorted(places))}",
        look="%lab view layers library:clean library:1",
    )


@check(
    title="Level 3: you found the difference between the versions",
    points=3,
    out_of=3,
    cell="level-3",
    hint=[
        (
            "%lab view layers library:1 library:2 compares the layers, and marks files whose "
            "content differs with ~."
        ),
        (
            "Example: %docker image inspect -f '{{json .RootFS.Layers}}' busybox lists DiffIDs, "
            "lowest first."
        ),
    ],
)
def difference(world):
    other = world.layers("library:1", other="library:2")["other"]
    changed = [file for file in other["differences"]["files"] if file["how"] == "changed"]
    answer = world.answer("same")
    yield expect(
        is_number(answer, other["shared"]),
        expected="the number of the highest layer that both have",
        found=repr(answer),
        look="%lab view layers library:1 library:2",
    )
    answer = world.answer("file")
    yield expect(
        "/" + str(answer).strip().lstrip("/") in [file["path"] for file in changed],
        expected="the file whose content differs",
        found=repr(answer),
        look="%lab view layers library:1 library:2",
    )
    added_bytes = {other["layers"][file["after"]["layer"] - 1]["diff_id"] for file in changed}
    answer = world.answer("diff_id")
    # Docker itself shows short ids: twelve digits say as much.
    start = str(answer).strip().removeprefix("sha256:")
    yield expect(
        len(start) >= 12
        and any(file.removeprefix("sha256:").startswith(start) for file in added_bytes),
        expected="the DiffID of the layer of library:2 with that file",
        found=repr(answer),
        look="docker image inspect -f '{{json .RootFS.Layers}}' library:2",
    )
