"""The requirements, waits and outcomes of chapter 00, and the answers that test them."""

import re
import secrets
from collections.abc import Iterator
from pathlib import Path

from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    eventually,
    expect,
    expect_equal,
    expect_in,
    expect_output,
    expect_running,
)

chapter = Chapter()
chapter.retire("97c2e0f1")
chapter.retire("baae1668")
chapter.retire("8f51cdec 9fc0a2a9 b52bbe5b")

FOR_APPLICATION_TO_START = Wait(
    "the application to start",
    "docker logs --since $(docker inspect -f {{.State.StartedAt}} hello) hello",
    until="Running on",
    timeout_s=180,
    container="hello",
)


# -- Part 00.1 ------------------------------------------------------------------------------------


# Now Ben signs, with the same command. Which names does it print?
step = chapter.step("second guest")


@step.outcome
def _(world: Attempt) -> str | None:
    names = tuple(re.findall(r"^(Ada|Ben)$", world.output, re.MULTILINE))
    return {("Ben",): "only Ben", ("Ada", "Ben"): "Ada and Ben"}.get(names)


# Which of the host's running programs can `sleeper` see?
step = chapter.step("first view")


@step.outcome
def _(world: Attempt) -> str | None:
    return "only its own" if re.search(r"sleeper.* its own [^;\n]*\bpid ", world.output) else None


# What happens when your colleague runs `app.py`?
step = chapter.step("colleague runs app")


@step.outcome
def _(world: Attempt) -> str | None:
    if "No module named 'flask'" in world.output:
        return "it stops with an error"
    return None


# %docker run -d --name hello -p 5000 -v .:/app --init python:slim sh /app/start.sh
chapter.step("flask server", waits=[FOR_APPLICATION_TO_START.before_line("%lab open")])


# Gap: return "<h1>____</h1>"
step = chapter.step("greeting", hint="Any short greeting will do.", right=["Grüezi!"])


@step.check(title="`app.py` is valid Python", wrong=['"Hi"'])
def is_valid_python(world: Attempt) -> Verdict:
    found = "no syntax error"
    try:
        compile(Path("app.py").read_bytes(), "app.py", "exec")
    except SyntaxError as error:
        found = f"line {error.lineno}: {error.msg}"
    hint = ""
    if '"' in world.typed:
        hint = "The text is already in quotation marks, so leave out any of your own."
    return expect_equal(found, "no syntax error", hint=hint)


@step.check(title="the page has a new text", wrong=["Hello from a container"])
def has_new_text(world: Attempt) -> Verdict:
    page = Path("app.py").read_text("utf-8", errors="replace").partition("return")[2]
    text = re.sub(r"</?h1>", "", page.partition("\n")[0]).strip(" \"'")
    return expect(
        text not in ("", "Hello from a container"),
        expected="a text of your own",
        found=text or "no text",
        hint="Choose a text that differs from the first one.",
    )


# %docker restart hello
chapter.step("restart", waits=[FOR_APPLICATION_TO_START.before_line("%lab open")])


step = chapter.step(
    "Task 00.1",
    hint="Begin with `%docker`, then a command, then the name of the container.",
    undo=["docker start hello"],
    right=["%docker container stop -t 1 hello"],
    failing=["%docker stop"],
)


@step.undo
def _(world: Attempt) -> None:
    if world.find("hello") is None:
        world.read(
            "docker run -d --name hello -p 5000 -v .:/app --init python:slim sh /app/start.sh"
        )


@step.check(title="`hello` still exists", wrong=["%docker rm -f hello"])
def still_exists(world: Attempt) -> Verdict:
    names = [container.name for container in world.containers()]
    return expect_in(
        "hello",
        names,
        hint="No container has that name now. It comes back when you run this cell again.",
    )


@step.check(title="`hello` has stopped", wrong=["%docker restart hello"])
def has_stopped(world: Attempt) -> Verdict:
    return expect_equal(
        world.container("hello").state,
        "exited",
        hint="`docker stop NAME` ends a container's program, and keeps the container.",
    )


# -- Part 00.2 ------------------------------------------------------------------------------------


chapter.step(
    "colleague runs image",
    waits=[
        Wait(
            "the application to start",
            "docker --context colleague logs hello",
            until="Running on|Error|No such file",
        ).before_line("logs hello")
    ],
)


chapter.step(
    "start preview",
    waits=[
        Wait(
            "`preview`", "docker inspect -f {{.State.Status}} preview", until="exited"
        ).before_line("docker ps")
    ],
)


# What has stopped `preview`?
step = chapter.step(
    "diagnose preview",
    hint="On `colleague`, you read what a container in the background had printed.",
    right=["container logs --tail 3 preview", "run --rm hello:2"],
)
MISSING_PAGE = "No such file or directory: '/app/page.html'"


@step.check(title="the output has the program's error", wrong=["ps -a", "logs hello:2"])
def shows_error(world: Attempt) -> Verdict:
    return expect(
        MISSING_PAGE in world.output,
        expected="what `preview` printed",
        found="other output",
        hint="`docker logs` takes the name of a container, even of one that has stopped.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "a file is not in the image" if MISSING_PAGE in world.output else None


WITH_FLASK = "FROM python:slim\nRUN pip install flask\n"
START = '\nCMD ["python", "/app/app.py"]'

step = chapter.step(
    "Task 00.2a",
    hint="List what the application needs: Python, Flask, its files and a command. The table at "
    "the start of this part has an instruction for each.",
    mistakes={
        r"(?im)^COPY\s+(\./)?update": "`COPY` already reads from `update`. Leave out that name.",
        r"(?im)^RUN\s+python.*app\.py": (
            "`RUN` starts the server during the build, which then never ends. Use `CMD`."
        ),
    },
    right=[
        "FROM hello:1\nCOPY . /app/",
        WITH_FLASK + "WORKDIR /app\nCOPY app.py .\nCOPY page.html .\nCMD python app.py",
    ],
    failing=[WITH_FLASK + "COPY update /app/" + START],
)


@step.check(title="the image has Flask", wrong=["FROM python:slim\nCOPY . /app/" + START])
def has_flask(world: Attempt) -> Verdict:
    return expect_output(
        world.run('docker run --rm --entrypoint python hello:3 -c "import flask"'),
        hint="Begin with an image that has Python, and install Flask with `RUN`.",
    )


@step.check(
    title="it has the page, where `app.py` looks for it",
    wrong=[WITH_FLASK + "COPY app.py /app/" + START, WITH_FLASK + "COPY . /code/" + START],
)
def has_page(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker run --rm --entrypoint cat hello:3 /app/page.html"),
        hint="`COPY FILE /app/` copies one file into `/app`, and `COPY . /app/` the whole folder.",
    )


@step.check(
    title="a container of it shows that page",
    wrong=[WITH_FLASK + "COPY . /app/", "FROM hello:1\nCOPY page.html /app/"],
)
def shows_page(world: Attempt) -> Verdict:
    name = f"labkit-check-{secrets.token_hex(4)}"
    request = "import urllib.request as u; print(u.urlopen('http://127.0.0.1:5000').read())"

    def answers() -> Verdict:
        if not world.container(name).running:
            return expect(
                False,
                expected="a server that runs",
                found=world.logs(name) or "the container ended without a message",
                hint="`CMD` must start `app.py`, at the path to which you copied it.",
                final=True,
            )
        page = world.run(f'docker exec {name} python -c "{request}"')
        return expect(
            "Version 2" in page.stdout,
            expected="Version 2",
            found="another page" if page.exit_code == 0 else "no answer",
            hint="The image also needs the new `app.py`, from the folder `update`.",
            final=page.exit_code == 0,
        )

    try:
        started = world.run(f"docker run -d --name {name} hello:3")
        hint = "In `CMD`, write each word in double quotes of its own."
        return expect_output(started, hint=hint) and eventually(answers, 30)
    finally:
        world.read(f"docker rm -f {name}")


chapter.step(
    "start repaired",
    waits=[
        Wait(
            "the application to start",
            "docker logs repaired",
            until="Running on",
            container="repaired",
        ).before_line("%lab open")
    ],
)


RUN = "%docker run -d --name second"

step = chapter.step(
    "Task 00.2",
    hint="Compare `hello` of part 1 with your image. What does each of them get right?",
    right=[
        f"{RUN} --init --publish=5000 -v ./app.py:/app/app.py:ro hello:1",
        f"{RUN} -p 5000 -v .:/code hello:1 python /code/app.py",
    ],
)


@step.check(title="there is a container named `second`", wrong=["%docker run -d hello:1"])
def exists(world: Attempt) -> Verdict:
    return expect_in(
        "second",
        [container.name for container in world.containers()],
        hint="`--name` gives a container its name.",
    )


@step.check(
    title="its image has Flask already",
    hint="You have built an image with Flask in it: `hello:1`.",
    wrong=[f"{RUN} -v .:/app python:slim python /app/app.py"],
)
def has_flask_in_image(world: Attempt) -> Verdict:
    container = world.container("second")
    return expect(
        container.details["Image"] == world.image("hello:1")["Id"],
        expected="the image in which you installed Flask",
        found=container.image,
        hint="Any other image would have to download Flask.",
    )


@step.check(title="it runs the application", wrong=["%docker create --name second hello:1"])
def runs_application(world: Attempt) -> Iterator[Verdict]:
    command = " ".join(world.container("second").command)
    yield expect(
        command.endswith("app.py"),
        expected="python /app/app.py",
        found=command,
        hint="Name no command, because the image has one.",
    )
    yield expect_running(world, "second")


@step.check(
    title="your browser can reach it",
    hint="Publish the port that `app.py` names, with `-p`.",
    wrong=[f"{RUN} -v .:/app hello:1", f"{RUN} -p 8000 -v .:/app hello:1"],
)
def publishes_port(world: Attempt) -> Verdict:
    published = world.read("docker port second")
    return expect(
        "5000/tcp" in published,
        expected="a way to the application's port",
        found=published or "no published port",
        hint="A container has its own ports. On which one does the application wait?",
    )


@step.check(
    title="it reads the `app.py` that you edit",
    hint=[
        "`COPY` put a copy of the file into the image. How did part 1 share the file itself?",
        "A folder that you share with `-v` hides what the image has at that path.",
    ],
    wrong=[f"{RUN} -p 5000 hello:1", f"{RUN} -p 5000 -v .:/code hello:1"],
)
def reads_shared_file(world: Attempt) -> Verdict:
    details = world.inspect("second")
    argument = " ".join(world.container("second").command).split()[-1]
    script = Path(details["Config"]["WorkingDir"] or "/", argument)
    shared = [
        Path(mount["Source"], script.relative_to(mount["Destination"])).resolve()
        for mount in details["Mounts"]
        if script.is_relative_to(mount["Destination"])
    ]
    return expect(
        Path("app.py").resolve() in shared,
        expected="the file in your folder",
        found=f"the container's own {script}",
        hint="An edit does not change an image that is already built.",
    )
