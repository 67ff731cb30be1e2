"""The requirements, waits and outcomes of chapter 05, and the answers that test them."""

import json
import re
import secrets
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    expect,
    expect_equal,
    expect_in,
    expect_output,
)

chapter = Chapter()
chapter.retire("0fcb52c3")
chapter.retire("00705938 0c86357d 186f40fa 2c80184e 2dcbbcf1 314b1a24 5a7c19e2 748f69dc 765f528e")
chapter.retire("c372bf66 e9d23bd4 f2388157")
chapter.retire("dc8ef5c3")
chapter.retire("0061c04b 9934914a de322faa fa1689c9")
chapter.retire("d10c6288")
chapter.retire("294ccd3f")
chapter.retire("a1321165")
chapter.retire("338c26e4 3fc6cc36 48acdb98 7c4e4dd5 8e2018bf 962ae5e9 bc43b025 d5f737b5 f53b6571")


def expect_busybox_base(world: Attempt, image: str) -> Verdict:
    world.read("docker run --rm busybox true")  # pulls it, if the answer did not
    base = world.image("busybox")["RootFS"]["Layers"]
    layers = dig(world.image(image), "RootFS", "Layers", default=[])
    return expect(
        layers[: len(base)] == base,
        expected="the layers of busybox at the bottom",
        found="the layers of another image",
        look=f"docker history {image}",
        hint="The last `FROM` selects the base of the image.",
    )


def command_of(world: Attempt, image: str) -> list[str]:
    config = world.image(image)["Config"]
    return (config.get("Entrypoint") or []) + (config.get("Cmd") or [])


def expect_prints(world: Attempt, image: str, text: str) -> Verdict:
    """Run an image, and explain what is wrong with its command if it does not print `text`."""
    command = command_of(world, image)
    if command in ([], ["sh"], ["/bin/sh"]):
        hint = "The image has only its base image's command. Set one with `CMD`, in the last stage."
    elif " " in command[0]:
        hint = (
            f"Docker looks for a program named `{command[0]}`. "
            "In the JSON form, the program and each argument are separate strings."
        )
    else:
        hint = f"The container's command is `{json.dumps(command)}`."
    return expect_output(world.run_image(image), text, hint=hint)


def expect_prints_file(world: Attempt, image: str, name: str) -> Verdict:
    content = world.read(f"docker run --rm --entrypoint cat {image} /{name}")
    verdict = expect_prints(world, image, content.splitlines()[0])
    if not verdict.passed:
        return verdict
    command = " ".join(command_of(world, image))
    return expect_in(name, command, hint=f"The command must read the file `/{name}`.")


# -- Part 05.1 ------------------------------------------------------------------------------------


# Gap: CMD ["cat", "prices"]
step = chapter.step(
    "default command",
    hint="The command must run when a container starts, not during the build. See the table.",
    mistakes={
        r"\A\s*RUN.*\s*\Z": (
            "`RUN` runs its command once, during the build. A container would still start "
            "Alpine's default shell."
        ),
        r"\[\s*'": (
            "The list is JSON, which needs double quotes. With single quotes, a shell gets the "
            "text, brackets included."
        ),
    },
    right=["CMD cat prices", 'ENTRYPOINT ["cat", "/shop/prices"]'],
)


@step.check(
    title="a container prints the prices",
    wrong=[
        "CMD ['cat', 'prices']",
        "RUN cat prices",
        'CMD ["ls"]',
        'CMD ["cat prices"]',
        "CMD echo bread",
    ],
)
def prints_prices(world: Attempt) -> Verdict:
    # In a notebook of 0.5.0 or earlier, the cell names the image shop:1.
    image = "bakery:1" if world.read("docker image ls -q bakery:1") else "shop:1"
    return expect_prints(world, image, "bread 2.50")


# What has happened to the price list?
step = chapter.step(
    "diagnose prices",
    hint="A command after the image name replaces `CMD`. `find / -name NAME` searches for a file.",
    right=["run --rm bakery:2 ls / /shop", "history --no-trunc bakery:2"],
)
# The file in a listing, or the step that fails to enter its directory.
MISPLACED_PRICES = re.compile(r"(?m)(^|\s)\.?/?prices$|&& cd /shop")


@step.check(
    title="the output shows what became of the file",
    wrong=["run --rm bakery:2 ls /shop", "run --rm bakery:2"],
)
def finds_prices(world: Attempt) -> Verdict:
    return expect(
        MISPLACED_PRICES.search(world.output),
        expected="the file, or the steps of the build",
        found=world.output or "no output",
        hint="Search the whole of `bakery:2`, or read its history.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "it is in another directory" if MISPLACED_PRICES.search(world.output) else None


step = chapter.step(
    "Task 05.1",
    hint="You need three instructions: `FROM`, `RUN` and `CMD`. Test the image with `%docker "
    "run --rm greeter:1`.",
    mistakes={
        r"(?i)^(?![\s\S]*FROM)": "A Dockerfile begins with `FROM` and the base image.",
        r"CMD\s*\[\s*'": "The list after `CMD` is JSON, so it needs double quotes.",
    },
    right=[
        """
        from busybox:latest
        WORKDIR /
        RUN printf "welcome" >greeting
        ENTRYPOINT cat greeting
        """
    ],
    failing=["FORM busybox\nRUN echo welcome > /greeting\nCMD cat /greeting"],
)


@step.check(
    title="the base image is `busybox`",
    wrong=['FROM alpine\nRUN echo welcome > /greeting\nCMD ["cat", "/greeting"]'],
)
def greeter_has_base(world: Attempt) -> Verdict:
    return expect_busybox_base(world, "greeter:1")


@step.check(
    title="the image has the file `/greeting` with the word `welcome`",
    wrong=["FROM busybox\nCMD echo welcome > /greeting; cat /greeting"],
)
def has_greeting(world: Attempt) -> Verdict:
    result = world.run("docker run --rm --entrypoint cat greeter:1 /greeting")
    if result.exit_code:
        return expect_output(
            result,
            "welcome",
            hint="Write the file during the build, with `RUN` and a shell redirection (`>`).",
        )
    return expect_equal(result.stdout.strip().lower(), "welcome")


@step.check(
    title="a container prints that file by default",
    wrong=[
        'FROM busybox\nRUN echo welcome > /greeting\nCMD ["echo", "welcome"]',
        "FROM busybox\nRUN echo welcome > /greeting\nCMD ['cat', '/greeting']",
    ],
)
def prints_greeting(world: Attempt) -> Verdict:
    return expect_prints_file(world, "greeter:1", "greeting")


# -- Part 05.2 ------------------------------------------------------------------------------------


# We change the price and the date in `index.html` and build again. Which steps run again?
step = chapter.step("cache miss")


@step.outcome
def _(world: Attempt) -> str | None:
    cached = [
        bool(re.search(rf"{step}.*\n.*(CACHED|Using cache)", world.output))
        for step in ("WORKDIR", "COPY", "RUN apk")
    ]
    return {
        (True, False, True): "only COPY",
        (True, False, False): "COPY and everything after it",
        (False, False, False): "all of them",
    }.get((cached[0], cached[1], cached[2]))


# Gap: COPY packages.txt .
step = chapter.step(
    "copy order",
    hint="The form is `COPY SOURCE DESTINATION`. Which file does the next line read?",
    mistakes={
        r"COPY\s+\./?\s": (
            "That copies `index.html` too, so a new price still invalidates the installation."
        ),
        r"(COPY|ADD)\s+(\./)?shop/": (
            "The source is relative to the build context, which is already the folder `shop`."
        ),
        r"^\s*COPY\s+\S+\s*$": ("`COPY` also needs a destination. `.` is the working directory."),
    },
    right=["COPY *.txt /shop/", 'ADD ["packages.txt", "packages.txt"]'],
)


@step.check(
    title="the image has the packages of `packages.txt`",
    wrong=["COPY packages.txt", "COPY packages.txt /tmp/", "COPY shop/packages.txt ."],
)
def has_packages(world: Attempt) -> Verdict:
    result = world.run("docker build -q shop")
    if result.exit_code == 0:
        result = world.run(f"docker run --rm {result.stdout.split()[-1]} bash --version")
    return expect_output(
        result,
        hint="The next line reads `packages.txt` in the working directory, so that file must "
        "be copied there first.",
    )


@step.check(title="a change to the page does not repeat the installation", wrong=["COPY . ."])
def caches_installation(world: Attempt) -> Iterator[Verdict]:
    with tempfile.TemporaryDirectory() as context:
        shutil.copytree("shop", context, dirs_exist_ok=True)
        Path(context, "index.html").write_text(secrets.token_hex())
        result = world.run(f'docker build "{context}"')
    yield expect_output(result)
    yield expect(
        "Installing" not in result.output,
        expected="`apk add` from the cache, in a copy of `shop` with another page",
        found="it ran again",
        hint="Everything that is copied before `RUN` can invalidate it. Copy only the file "
        "that it reads.",
    )


step = chapter.step(
    "dockerignore",
    hint="Write one pattern on each line. `!ls -a shop` lists the build context.",
    mistakes={
        "(?m)^env$": "The dot is part of the file's name.",
        r"(?m)^\.?/?shop/": "A pattern starts at the build context, so leave out `shop/`.",
        r"(?m)^!\.env": "A pattern that begins with `!` is an exception: it includes the file.",
        r"(?m)^\S+,? +\S+$": "Each pattern needs a line of its own.",
    },
    right=[".env\ndump.sql", "*\n!index.html\n!packages.txt"],
)


@step.check(
    title="the password file is not in the image",
    wrong=["env", "!.env", "shop/.env", ".env dump.sql"],
)
def omits_password(world: Attempt) -> Verdict:
    build = world.run("docker build -q -t shop:6 shop")
    if build.exit_code:
        return expect_output(build)
    files = world.run("docker run --rm shop:6 ls -A").stdout.split()
    return expect(
        files and ".env" not in files,
        expected="the shop's files without the password file",
        found=", ".join(files),
        hint="Exclude the file that contains the password. `!ls -a shop` lists the build context.",
    )


@step.check(title="the database's copy is not in it", wrong=[".env"])
def omits_dump(world: Attempt) -> Verdict:
    files = world.read("docker run --rm shop:6 ls -A").split()
    return expect(
        "dump.sql" not in files,
        expected="the shop's files without `dump.sql`",
        found=", ".join(files),
        hint="Add a line with a pattern that matches `dump.sql`.",
    )


@step.check(title="the shop's own files are still in it", wrong=[".env\n*.sql\n*.html"])
def keeps_own_files(world: Attempt) -> Iterator[Verdict]:
    files = world.read("docker run --rm shop:6 ls -A").split()
    for name in ("index.html", "packages.txt"):
        yield expect_in(name, files, hint="That pattern also matches files that the image needs.")


step = chapter.step(
    "Task 05.2",
    hint="Search the options with `%docker build --help | grep cache`. The build context is the "
    "last argument.",
    mistakes={
        r"\s\.\s*$": "`.` is the current directory. The build context is `shop`.",
        r"^(?![\s\S]*no-cache)[\s\S]*--pull": (
            "`--pull` checks for a newer base image. If there is none, the builder still uses "
            "the cache."
        ),
    },
    right=["%docker image build -q --tag=shop:fresh ./shop --no-cache"],
    failing=["%docker build --no-cache -t shop:fresh ."],
)


@step.check(
    title="the image `shop:fresh` is built from the directory `shop`",
    wrong=["%docker build --no-cache shop"],
)
def is_built(world: Attempt) -> Verdict:
    tags = world.read("docker image ls --format {{.Repository}}:{{.Tag}} shop").split()
    if "shop:fresh" not in tags:
        return expect_in("shop:fresh", tags, hint="Name the image with `-t`.")
    return expect_output(
        world.run_image("shop:fresh"), "bread", hint="The build context is the last argument."
    )


def install_times(world: Attempt, image: str) -> list[str]:
    template = "'{{.CreatedAt}} {{.CreatedBy}}'"
    history = world.read(f"docker history --no-trunc --format {template} {image}")
    return [line for line in history.splitlines() if "apk add" in line]


@step.check(
    title="`apk add` ran again",
    wrong=["%docker build -t shop:fresh shop", "%docker tag shop:6 shop:fresh"],
)
def installs_again(world: Attempt) -> Verdict:
    if world.typed:
        is_quiet = not re.search(r"Step|CACHED", world.output)
        has_option = re.search(r"--no-cache(=true)?(\s|$)", world.typed)
        is_new = "Installing bash" in world.output or (is_quiet and has_option)
    else:  # it was built in a terminal
        is_new = install_times(world, "shop:fresh") != install_times(world, "shop:6")
    return expect(
        is_new,
        expected="a build that installs bash",
        found="the earlier layer was reused",
        hint="A new tag does not invalidate the cache. Disable the cache for this build.",
    )


# -- Part 05.3 ------------------------------------------------------------------------------------


chapter.step(
    "big image",
    waits=[
        Wait(
            "the server to listen", "docker logs prices", until="listening", container="prices"
        ).before_line("wget")
    ],
)


# A last step has deleted most of the compiler. How large is the new image?
step = chapter.step("deleted compiler")


@step.outcome
def _(world: Attempt) -> str | None:
    big = float(world.search(r"prices:big ([\d.]+) ?MB")[1])
    cleaned = float(world.search(r"prices:cleaned ([\d.]+) ?MB")[1])
    return "much-smaller" if cleaned < big - 1 else "as-large"


COMPILE = """\
FROM alpine
RUN apk add --no-cache gcc musl-dev
WORKDIR /src
COPY . .
RUN gcc -o server server.c
"""
TWO_STAGES = COMPILE + "FROM alpine\nCOPY --from=0 /src/server /bin/\n"
ON_SCRATCH = COMPILE + "FROM scratch\nCOPY --from=0 /src/server /bin/\n"
COMMAND = 'ENTRYPOINT ["/bin/server"]\nCMD ["8080"]'
SMALL_MB_MAX = 30

step = chapter.step(
    "Task 05.3",
    hint="There are two problems. Which file does a container need from the build? And which "
    "part of an image's command does the word `9000` replace?",
    mistakes={
        r"(?im)^\s*COPY\s+(?!--)\S*server\s": (
            "Stages do not share files. Without `--from`, `COPY` reads the build context."
        ),
        r"(?im)^\s*COPY\s+(\./)?prices/": (
            "The source is relative to the build context, which is already the folder `prices`."
        ),
    },
    right=[
        ON_SCRATCH.replace("gcc -o", "gcc -static -o") + COMMAND,
        TWO_STAGES + 'USER 1000\nENTRYPOINT ["sh", "-c", "exec server ${1:-8080}", "sh"]',
    ],
    failing=[
        TWO_STAGES.replace("--from=0 ", "") + COMMAND,
        TWO_STAGES.replace("COPY . .", "COPY prices/server.c .") + COMMAND,
    ],
)


def expect_serves(world: Attempt, image: str, argument: str, text: str, hint: str) -> Verdict:
    """Start an image, and ask for the prices on the port in `argument`, or else on 8080."""
    world.read("docker run --rm busybox true")  # a small image may have no wget of its own
    name, url = f"labkit-check-{secrets.token_hex(4)}", f"127.0.0.1:{argument or 8080}"
    request = f"for i in 1 2 3 4 5; do wget -T 2 -qO- {url} && exit; sleep 1; done; exit 1"
    try:
        result = world.run(f"docker run -d --name {name} {image} {argument}")
        if world.container(name).running:
            result = world.run(
                f"docker run --rm --network container:{name} busybox sh -c '{request}'"
            )
            if result.exit_code == 0:
                return expect_output(result, text, hint=hint)
        # Docker's error has the cause if the program did not start, and the log if it did.
        has_started = not world.inspect(name)["State"]["Error"]
        found = world.logs(name) if has_started else result.output
    finally:
        world.read(f"docker rm -f {name}")
    if "no such file or directory" in found:
        hint = (
            "Either the program is not at that path in the last stage, or that stage lacks its "
            "libraries. Use the same base image in both stages."
        )
    elif "usage: server" in found:
        hint = f"The server needs exactly one argument, its port. {hint}"
    return expect(False, expected=f"the prices at {url}", found=found or "no answer", hint=hint)


@step.check(
    title=f"the image is smaller than {SMALL_MB_MAX} MB",
    hint="Compile in a first stage. Then begin again with `FROM`, and copy only the program.",
    wrong=[COMPILE + "RUN rm -rf /usr/lib/gcc /usr/libexec/gcc\n" + COMMAND],
)
def is_small(world: Attempt) -> Verdict:
    size_mb = world.image("prices:small")["Size"] / 1e6
    return expect(
        size_mb < SMALL_MB_MAX,
        expected=f"less than {SMALL_MB_MAX} MB",
        found=f"{size_mb:.0f} MB",
        look="docker history prices:small",
        hint="The image has all layers of the last stage, even those whose files you deleted.",
    )


@step.check(
    title="without an argument, it serves the prices on port 8080",
    hint="The last stage needs its own `ENTRYPOINT` and `CMD`. It inherits none from the first.",
    wrong=[TWO_STAGES, TWO_STAGES + 'ENTRYPOINT ["server"]', ON_SCRATCH + COMMAND],
)
def serves_by_default(world: Attempt) -> Verdict:
    command = json.dumps(command_of(world, "prices:small"))
    hint = f"The last stage gives the container the command `{command}`."
    return expect_serves(world, "prices:small", "", "bread", hint)


@step.check(
    title="with the argument `9000`, it serves them on that port",
    hint="The program belongs in `ENTRYPOINT`, and its default argument in `CMD`.",
    wrong=[TWO_STAGES + 'CMD ["server", "8080"]', TWO_STAGES + "ENTRYPOINT server 8080"],
)
def serves_on_given_port(world: Attempt) -> Verdict:
    if world.image("prices:small")["Config"].get("Entrypoint"):
        hint = "`9000` replaces only `CMD`, and reaches only an `ENTRYPOINT` in the exec form."
    else:
        hint = "`9000` replaces all of `CMD`, so Docker looks for a program with that name."
    return expect_serves(world, "prices:small", "9000", "bread", hint)


@step.check(
    title="a new price in `server.c` gets into the next build",
    wrong=["FROM alpine\nCOPY --from=prices:big /server /bin/\n" + COMMAND],
)
def compiles_source(world: Attempt) -> Iterator[Verdict]:
    image = f"labkit-check-{secrets.token_hex(4)}"
    with tempfile.TemporaryDirectory() as context:
        shutil.copytree("prices", context, dirs_exist_ok=True)
        source = Path(context, "server.c")
        source.write_bytes(source.read_bytes().replace(b"bread", b"cake 4.00, bread"))
        yield expect_output(world.run(f'docker build -q -t {image} "{context}"'))
    hint = "The build must copy `server.c` and compile it, and not take a finished program."
    verdict = expect_serves(world, image, "", "cake 4.00", hint)
    world.run(f"docker rmi {image}")
    yield verdict


# -- Part 05.4 ------------------------------------------------------------------------------------


# The token is not in a file or in the container's environment. Can you still read it from the …
step = chapter.step("token in history")


@step.outcome
def _(world: Attempt) -> str | None:
    if "TOKEN=hunter2" in world.output:
        return "yes"
    return "no" if "LANGUAGE=en" in world.output else None
