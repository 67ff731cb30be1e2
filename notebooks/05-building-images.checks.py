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
    ExecResult,
    Verdict,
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


# Gap: .env
step = chapter.step(
    "dockerignore",
    hint="Exclude the file that contains the password. `!ls -a shop` lists the build context.",
    mistakes={
        "^env$": "The dot is part of the file's name.",
        r"^\.?/?shop/": "A pattern starts at the build context, so leave out `shop/`.",
        "^!": "A pattern that begins with `!` is an exception: it includes the file.",
    },
    right=[".env", "**/.env*", "*.env"],
)


@step.check(title="the password file is not in the image", wrong=["env", "!.env", "shop/.env"])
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


@step.check(title="the shop's own files are still in it", wrong=[".env\n*.html"])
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


# The first stage uses Debian, and the last uses the much smaller BusyBox. How large is the …
step = chapter.step("multi-stage size")


@step.outcome
def _(world: Attempt) -> str | None:
    size = float(world.search(r"prices:product ([\d.]+) ?MB")[1])
    return "about as large as BusyBox" if size < 30 else "about as large as Debian"


# Is the image with a single `RUN` smaller?
step = chapter.step("single run")


@step.outcome
def _(world: Attempt) -> str | None:
    sizes = {tag: float(size) for tag, size in re.findall(r"size:(\w+) ([\d.]+) ?MB", world.output)}
    return "yes" if sizes["one"] < sizes["two"] - 1 else "no"


# What does a container of this image print?
step = chapter.step("entrypoint and cmd")


@step.outcome
def _(world: Attempt) -> str | None:
    return world.output.strip()


TEXTS = """\
FROM debian
WORKDIR /texts
RUN bash --version > version; bash --help > help
"""
SMALL = f"""{TEXTS}\
FROM busybox:latest
WORKDIR /manual
COPY --from=0 /texts .
"""
COMMAND = 'ENTRYPOINT ["cat"]\nCMD ["version"]'

step = chapter.step(
    "Task 05.3",
    hint="There are two problems. When must `bash` run, if the image is not to contain it? And "
    "which part of an image's command does the word `help` replace?",
    mistakes={
        r"(?im)^\s*COPY\s(?!.*--from)": (
            "Stages do not share files. Without `--from`, `COPY` reads the build context."
        ),
        r'RUN\s*\[.*">"': "The exec form has no shell, so `>` writes no file. Use the shell form.",
    },
    right=[SMALL + 'ENTRYPOINT ["sh", "-c", "cat ${1:-version}", "sh"]'],
    failing=[SMALL.replace("--from=0 ", "") + COMMAND],
)


def expect_text_of_bash(world: Attempt, option: str, result: ExecResult, hint: str) -> Verdict:
    text = world.read(f"docker run --rm debian bash {option}")
    return expect_output(result, hint=hint) and expect(
        result.stdout.strip() == text,
        expected=f"the output of Debian's `bash {option}`",
        found="the output below" if result.stdout else "no output",
        hint=hint,
    )


@step.check(
    title="the image does not contain Debian",
    hint="Write each text to a file in a first stage, and copy the files into a `busybox` stage.",
    wrong=[TEXTS + COMMAND],
)
def omits_debian(world: Attempt) -> Verdict:
    debian = world.image("debian")["RootFS"]["Layers"]
    layers = dig(world.image("manual:1"), "RootFS", "Layers", default=[])
    return expect(
        debian[0] not in layers,
        expected="a small base image",
        found="the layers of debian",
        look="docker history manual:1",
        hint="Only the last stage becomes the image.",
    )


@step.check(
    title="without an argument, it prints the version",
    hint="The last stage needs its own command, which prints a file that you copied there.",
    wrong=[SMALL + 'CMD ["bash", "--version"]', SMALL + 'ENTRYPOINT ["cat"]\nCMD ["help"]'],
)
def prints_version(world: Attempt) -> Verdict:
    hint = f"The container's command is `{json.dumps(command_of(world, 'manual:1'))}`."
    return expect_text_of_bash(world, "--version", world.run_image("manual:1"), hint)


@step.check(
    title="with the argument `help`, it prints the help",
    hint=[
        "The argument replaces `CMD`, and is appended to an `ENTRYPOINT` in the exec form.",
        "If the entrypoint is `cat`, an argument is the name of a file.",
    ],
    wrong=[SMALL + 'CMD ["cat", "version"]', SMALL + "ENTRYPOINT cat version"],
)
def prints_help(world: Attempt) -> Verdict:
    hint = "Which program does the word `help` reach, or does it become the program?"
    return expect_text_of_bash(world, "--help", world.run("docker run --rm manual:1 help"), hint)


# -- Part 05.4 ------------------------------------------------------------------------------------


# The token is not in a file or in the container's environment. Can you still read it from the …
step = chapter.step("token in history")


@step.outcome
def _(world: Attempt) -> str | None:
    if "TOKEN=hunter2" in world.output:
        return "yes"
    return "no" if "LANGUAGE=en" in world.output else None
