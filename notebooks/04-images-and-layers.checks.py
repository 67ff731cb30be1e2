"""The requirements, waits and outcomes of chapter 04, and the answers that test them."""

import re
import tarfile
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory

from labkit.checks import (
    Attempt,
    Chapter,
    Premise,
    Verdict,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_output,
)

chapter = Chapter()
chapter.retire("40a741a5")
chapter.retire("07c57733 3a325e84 4525c257 67e13a1f 6cb81402 b1bcc142 bb06fb99 cba1a6d8 d4ea2584")
chapter.retire("7bc37682 839c2b16")
chapter.retire("1d1b1af7 bedce7be")
chapter.retire("6e7d34a4 80b7c407 c681f726")


def tags_of(world: Attempt, repository: str) -> list[str]:
    return world.read("docker image ls --format {{.Repository}}:{{.Tag}} " + repository).split()


# -- Part 04.1 ------------------------------------------------------------------------------------


# Two containers share one root directory. The first empties `etc/passwd`. What does the second …
step = chapter.step("shared root")


@step.outcome
def _(world: Attempt) -> str | None:
    size = int(world.search(r"(\d+) /shared/etc/passwd")[1])
    return "the original file" if size else "an empty file"


# Gap: %docker exec hand mount -t overlay overlay -o lowerdir=____,upperdir=upper,workdir=work …
step = chapter.step(
    "lower directories",
    hint="The form is `TOP:BOTTOM`.",
    mistakes={",": "A comma separates the mount options. Within `lowerdir`, use a colon."},
    undo=["docker exec hand umount merged"],
    right=["/lab/low2:/lab/low1"],
    failing=["low2,low1"],
)


@step.check(title="`merged` shows the files of both directories", wrong=["low2"])
def shows_both(world: Attempt) -> Verdict:
    return expect_equal(
        set(re.findall(r"merged/(\w):", world.output)),
        set("abcd"),
        hint="Name both lower directories, separated by a colon.",
    )


@step.check(title="`a` comes from `low2`", wrong=["low1:low2"])
def low2_is_on_top(world: Attempt) -> Verdict:
    return expect_equal(
        world.search(r"merged/a:(.*)")[1],
        "from low2",
        hint="The first directory in the list that has a file hides that file in the later ones.",
    )


# `b` is in a read-only lower directory. What does the kernel do when you remove it?
step = chapter.step("whiteout")


@step.outcome
def _(world: Attempt) -> str | None:
    listings = dict(re.findall(r"(?m)^(\w+):\n((?:.+\n?)*)", world.output))
    has_b = {name: re.findall(r"(?m)^(.).* b$", listing) for name, listing in listings.items()}
    if not has_b["low2"]:
        return "it removes low2/b"
    return "it creates a marker in upper" if has_b["upper"] == ["c"] else None


step = chapter.step(
    "Task 04.1",
    hint="Use `%docker exec`. OverlayFS records only the changes that go through its mount point.",
    mistakes={
        "upper/c": (
            "Do not change `upper` yourself. The kernel maintains it when you work in `merged`."
        )
    },
    undo=[
        (
            'docker exec hand sh -c \'umount merged; rm -rf upper/c; echo "from low2" > '
            "low2/c; mount -t overlay overlay -o "
            "lowerdir=low2:low1,upperdir=upper,workdir=work merged'"
        )
    ],
    right=["%docker exec -w /lab/merged hand sh -c 'unlink c'"],
)


@step.check(title="`low2/c` still exists", wrong=["%docker exec hand rm low2/c"])
def keeps_lower_file(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker exec hand ls low2/c"),
        hint="That changed the lower directory directly and bypassed the overlay. Use the "
        "path below `merged`.",
    )


@step.check(
    title="`upper/c` is a whiteout",
    wrong=["%docker exec hand sh -c ': > merged/c'", "%docker exec hand touch upper/c"],
)
def has_whiteout(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker exec hand stat -c %F upper/c"),
        "character special file",
        hint="The kernel creates a whiteout when you remove the file through the mount point "
        "`merged`.",
    )


# -- Part 04.2 ------------------------------------------------------------------------------------


# A container appends one byte to the 20 MB file from its image. How large is its writable …
def changes_of_cut(world: Attempt) -> list[str]:
    return world.read("docker diff cut").splitlines()


HAS_FILM = Premise(
    "`cut` to have the film", lambda world: "D /data/film" not in changes_of_cut(world)
)
HAS_COPY = Premise(
    "`cut` to have its own copy of the film", lambda world: "C /data/film" in changes_of_cut(world)
)

step = chapter.step("copy up", premises=[HAS_FILM])


@step.outcome
def _(world: Attempt) -> str | None:
    _value, unit = world.search(r"([\d.]+)([kM]?B) \(virtual").groups()
    return {"B": "1 byte", "kB": "one block of 4 kB", "MB": "20 MB"}[unit]


# Now `cut` deletes the film. How much disk space does that free?
step = chapter.step("delete copy", premises=[HAS_COPY])


@step.outcome
def _(world: Attempt) -> str | None:
    has_copy = world.search(r"[\d.]+([kM]?B) \(virtual")[1] == "MB"
    has_original = " 20000000 " in world.output
    if has_copy:
        return "none"
    return "20 MB" if has_original else "40 MB"


step = chapter.step(
    "Task 04.2",
    hint="The form is `%docker commit OPTIONS CONTAINER IMAGE`. Put the whole instruction in "
    "quotes.",
    mistakes={
        r"(?is)\A(?!.*(CMD|ENTRYPOINT)).*(--change|\s-c)": (
            "To set the command, give `--change` an instruction that begins with `CMD`."
        )
    },
    right=['%docker container commit -c \'CMD ["cat", "/tmp/now"]\' web web:1'],
)


@step.check(
    title="the image `web:1` exists", wrong=["%docker commit -c 'CMD cat /tmp/now' web web:2"]
)
def web_exists(world: Attempt) -> Verdict:
    return expect_in(
        "web:1", tags_of(world, "web"), hint="The form is `%docker commit OPTIONS CONTAINER IMAGE`."
    )


@step.check(
    title="it has the files of the container `web`",
    wrong=[
        """
        %docker create --name maker busybox
        %docker commit -c 'CMD cat /tmp/now' maker web:1
        """
    ],
)
def has_files_of_web(world: Attempt) -> Verdict:
    content = world.read("docker exec web cat /tmp/now")
    return expect_output(
        world.run("docker run --rm --entrypoint cat web:1 /tmp/now"),
        content,
        hint="Commit the container `web`. Only that one has `/tmp/now`.",
    )


@step.check(
    title="its default command is `cat /tmp/now`",
    wrong=["%docker commit web web:1", "%docker commit -c 'CMD [\"cat /tmp/now\"]' web web:1"],
)
def has_default_command(world: Attempt) -> Verdict:
    config = world.image("web:1")["Config"]
    command = " ".join((config.get("Entrypoint") or []) + (config.get("Cmd") or []))
    if not re.search(r"\bcat /tmp/now$", command):
        hint = ""
        if command == "sleep 1d":
            hint = (
                "Set it with `--change 'CMD …'`. Otherwise the image keeps the container's "
                "command, `sleep 1d`."
            )
        return expect_equal(command, "cat /tmp/now", hint=hint)
    result = world.run_image("web:1")
    hint = "In the JSON form, the program and each argument are separate strings."
    return expect_output(result, hint=hint if result.exit_code == 127 else "")


# -- Part 04.3 ------------------------------------------------------------------------------------


# We delete the 20 MB file and the password. How large is `film:2`, compared with `film:1`?
step = chapter.step("size after deletion")


@step.outcome
def _(world: Attempt) -> str | None:
    sizes = {tag: float(size) for tag, size in re.findall(r"film:(\d) ([\d.]+) ?MB", world.output)}
    growth = sizes["2"] - sizes["1"]
    if growth < -10:
        return "20 MB smaller"
    return "as large as before" if growth < 10 else "20 MB larger"


# What takes the additional space in `cinema:1`?
step = chapter.step(
    "diagnose size",
    hint="In part 2, one command listed the steps that made `film:1`.",
    right=["image history cinema:1"],
)
LARGE_CHMOD = re.compile(r"\dMB .*chmod")


@step.check(title="the output has the steps of `cinema:1`", wrong=["history film:1"])
def shows_steps(world: Attempt) -> Verdict:
    return expect(
        LARGE_CHMOD.search(world.output),
        expected="each step's size and command",
        found="other output",
        hint="Give `docker history` the image that has grown.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "a second copy of the film" if LARGE_CHMOD.search(world.output) else None


def files_in_layers(world: Attempt, image: str) -> set[str]:
    """Return the paths in all layers of an image, including those that a whiteout hides."""
    paths: set[str] = set()
    with TemporaryDirectory() as directory:
        saved = Path(directory, "image.tar")
        world.read(f'docker save -o "{saved}" {image}')
        with tarfile.open(saved) as archive:
            for blob in filter(tarfile.TarInfo.isfile, archive):
                content = archive.extractfile(blob)
                with suppress(tarfile.ReadError), tarfile.open(fileobj=content) as layer:
                    paths.update(layer.getnames())
    return paths


step = chapter.step(
    "Task 04.3",
    undo=["rm -rf kept"],
    hint="Every image that descends from `film:1` has its layer. Which image can you start from, "
    "and how does one file get there?",
    right=[
        """
        %docker run --name clean busybox mkdir /data
        %docker cp source:/data/trailer - | docker cp - clean:/data
        %docker commit clean film:clean
        """,
        r"""
        !printf 'FROM busybox\nCOPY --from=film:2 /data /data\n' > clean.Dockerfile
        %docker build -q -t film:clean - < clean.Dockerfile
        """,
    ],
)


@step.check(title="the image `film:clean` exists", wrong=["%docker commit source film:3"])
def clean_exists(world: Attempt) -> Verdict:
    return expect_in(
        "film:clean",
        tags_of(world, "film"),
        hint="The last argument of `docker commit` is the name of the new image.",
    )


@step.check(
    title="the image does not have the password",
    hint="Make a new container of `busybox`, put the trailer into it, and commit that.",
    wrong=["%docker commit source film:clean"],
)
def has_no_password(world: Attempt) -> Verdict:
    leaks = [path for path in files_in_layers(world, "film:clean") if path.endswith("/password")]
    if "hunter2" in str(world.image("film:clean")["Config"]):
        leaks.append("the password, in the image's configuration")
    return expect(
        not leaks,
        expected="no such file",
        found=", ".join(leaks),
        look="docker history film:clean",
        hint="`commit` and `tag` keep all existing layers.",
    )


@step.check(
    title="it has the trailer",
    hint="`docker cp` copies files out of a container and into one, even if neither runs.",
    wrong=["%docker tag busybox film:clean"],
)
def has_trailer(world: Attempt) -> Verdict:
    checksum = "docker run --rm --entrypoint sha256sum {} /data/trailer"
    return expect_output(
        world.run(checksum.format("film:clean")),
        world.read(checksum.format("film:2")),
        hint="`commit` stores the writable layer, and nothing that was mounted with `-v`.",
    )


@step.check(
    title="it shares the layer of `busybox`",
    hint="Start from a container of `busybox`, so that your layer lies on top of that image's.",
    wrong=["%docker export source | docker import - film:clean"],
)
def shares_base(world: Attempt) -> Verdict:
    base = world.image("busybox")["RootFS"]["Layers"]
    layers = dig(world.image("film:clean"), "RootFS", "Layers", default=[])
    return expect(
        layers[: len(base)] == base,
        expected="the layer of busybox at the bottom",
        found="another one",
        hint="A flattened layer is a new layer, even if it has the files of `busybox`.",
    )


# -- Part 04.4 ------------------------------------------------------------------------------------


# `film:2` uses every layer of `film:1`. What does removing `film:1` delete from the disk?
step = chapter.step("remove base image")


@step.outcome
def _(world: Attempt) -> str | None:
    if "Untagged: film:1" in world.output and "20MB" in world.output:
        return "no layer at all"
    return None


step = chapter.step(
    "Task 04.4",
    hint="Docker refused to remove the image's *last* tag.",
    undo=["docker tag $(docker inspect -f {{.Image}} viewer) film:2"],
    right=["%docker image tag film:2 film:stable\n%docker rmi film:2"],
)


@step.check(
    title="`film:stable` is the image of `viewer`", wrong=["%docker commit viewer film:stable"]
)
def is_same_image(world: Attempt) -> Verdict:
    return expect_equal(
        world.image("film:stable")["Id"],
        world.inspect("viewer")["Image"],
        hint="`docker tag` adds a name to an image, and creates no new one.",
    )


@step.check(title="the name `film:2` is gone", wrong=["%docker tag film:2 film:stable"])
def old_name_is_gone(world: Attempt) -> Verdict:
    tags = tags_of(world, "film")
    return expect(
        "film:2" not in tags,
        expected="no film:2",
        found=", ".join(tags),
        hint="`docker image rm` removes a tag.",
    )
