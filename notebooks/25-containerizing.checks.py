"""The requirements, waits and outcomes of chapter 25, and the answers that test them."""

import json
import re
import shlex
import shutil
import uuid
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from labkit.checks import (
    Attempt,
    Chapter,
    Missing,
    Verdict,
    Wait,
    dig,
    eventually,
    expect,
    expect_equal,
    expect_in,
    expect_output,
    expect_running,
    recording,
)

chapter = Chapter()

BOOKINGS = "curl -fsS -m 10 localhost:{port}/bookings"
LISTENING = Wait("the server to listen", "docker logs trial", until="listening", container="trial")


def text_of(path: str) -> str:
    try:
        return Path(path).read_text(encoding="utf-8-sig", errors="replace")
    except OSError as error:
        raise Missing(f"the file {path}", found=str(error.strerror)) from None


def expect_server(world: Attempt, image: str, address: str, hint: str) -> Iterator[Verdict]:
    """Judge an image's user, and the address on which its default command listens."""
    user = dig(world.image(image), "Config", "User") or "root"
    user_hint = "Put `USER 1000`, with the number and not a name, after the last `RUN`."
    yield expect_equal(user.partition(":")[0], "1000", hint=user_hint)
    name = f"labkit-check-{uuid.uuid4().hex[:8]}"

    def listens() -> Verdict:
        has_exited = not world.container(name).running
        log = world.logs(name)
        return expect(
            f"listening on {address}:" in log,
            expected=f"listening on {address}:3000",
            found=log[-600:] or "no output",
            hint=hint if "listening" in log else "Compare `CMD` and the files with the README.",
            final=has_exited or "listening" in log,
        )

    try:
        started = expect_output(world.run(f"docker run -d --name {name} {image}"))
        verdict = started and eventually(listens, 30)
    finally:
        with recording():
            world.run(f"docker rm -f {name}")
    yield verdict


# -- Part 25.1 ------------------------------------------------------------------------------------


TOOLS = """FROM node:26-slim AS build
RUN apt-get update && apt-get install -y --no-install-recommends make \\
    && rm -rf /var/lib/apt/lists/*
WORKDIR /app
"""
START = 'USER 1000\nEXPOSE 3000\nCMD ["node", "dist/server.js"]'
ONE_STAGE = f"{TOOLS}COPY . .\nRUN npm ci && make\n{START}"

step = chapter.step(
    "first dockerfile",
    hint="Install `make`, copy the files, and run the README's first two commands. Its last "
    "command is your `CMD`.",
)


@step.check(title="the Dockerfile builds", wrong=["FROM node:26-slim\nRUN make"])
def builds(world: Attempt) -> Verdict:
    result = world.run("docker build -t bookings:1 bookings")
    hint = "Install `make` with apt-get first." if "make: not found" in result.output else ""
    return expect_output(result, hint=hint)


@step.check(
    title="it starts the server from /app as user 1000, and exposes port 3000",
    wrong=[ONE_STAGE.replace("USER 1000\n", ""), ONE_STAGE.replace("dist/", "")],
)
def starts_server(world: Attempt) -> Iterator[Verdict]:
    config = world.image("bookings:1")["Config"]
    yield expect_equal(config.get("WorkingDir", "").rstrip("/"), "/app", hint="Set `WORKDIR`.")
    yield expect_in("3000/tcp", list(config.get("ExposedPorts") or ()), hint="Add `EXPOSE`.")
    yield from expect_server(
        world, "bookings:1", "127.0.0.1", "Keep the default address for the next experiment."
    )


step = chapter.step("first request", waits=[LISTENING.before_line("curl")])


@step.outcome
def _(world: Attempt) -> str | None:
    if "bookings is running" in world.output:
        return "the page"
    return "no answer" if "curl: (" in world.output else None


step = chapter.step(
    "find the cause",
    hint="Most servers print a line when they start, or an error when they give up.",
    mistakes={r"^(ps|port)\b": "That shows where Docker delivers, not where the server listens."},
    right=["container logs --tail 5 trial"],
)


@step.check(title="The output shows the cause", wrong=["ps -a", "port trial"])
def shows_cause(world: Attempt) -> Verdict:
    return expect(
        "127.0.0.1:3000" in world.output.split(),
        expected="evidence for one of the guesses",
        found="nothing that decides",
        hint="Read what the server in `trial` has printed.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "it listens on another address" if "127.0.0.1:3000" in world.output.split() else None


RUN = "%docker run -d --name bookings"
step = chapter.step(
    "Task 25.1",
    hint="The README names the variable for the address. Set it with `-e`.",
    right=[RUN + " --env LISTEN_ADDRESS=0.0.0.0 -P bookings:1"],
)


def host_port(world: Attempt) -> Any:
    return dig(world.inspect("bookings"), "NetworkSettings", "Ports", "3000/tcp", 0, "HostPort")


@step.check(title="`bookings` runs and publishes port 3000", wrong=[RUN + " bookings:1"])
def is_published(world: Attempt) -> Iterator[Verdict]:
    yield expect_running(world, "bookings")
    yield expect(host_port(world), expected="a host port", found="none", hint="Add `-p`.")


@step.check(title="it answers there", wait_s=30, wrong=[RUN + " -p {port}:3000 bookings:1"])
def answers(world: Attempt) -> Iterator[Verdict]:
    log = world.logs("bookings")
    yield expect(
        "127.0.0.1" not in log,
        expected="a server on all interfaces",
        found=log,
        hint="The README names the variable for the address.",
        final=True,
    )
    yield expect_output(world.run(f"curl -sS -m 5 localhost:{host_port(world)}"), "is running")


# -- Part 25.2 ------------------------------------------------------------------------------------


STAGES = f"""{TOOLS}COPY package.json package-lock.json ./
RUN --mount=type=cache,target=/root/.npm npm ci
COPY . .
RUN make
RUN npm prune --omit=dev
FROM node:26-slim
WORKDIR /app
COPY --from=build /app .
ENV LISTEN_ADDRESS=0.0.0.0
{START}"""

step = chapter.step(
    "Task 25.2",
    hint="In both stages, copy the two package files and run npm before you copy anything else. "
    "The second stage takes `dist` from the first with `COPY --from`.",
    right=[STAGES],
)


@step.check(
    title="it builds, with a cache mount for npm",
    wrong=[ONE_STAGE, STAGES.replace("/root/.npm", "/cache")],
)
def builds_with_cache(world: Attempt) -> Iterator[Verdict]:
    dockerfile = text_of("bookings/Dockerfile")
    mounts = re.findall(r"--mount=(\S+)", dockerfile.replace("\\\n", ""))
    has_own_cache_path = re.search(r"(?i)--cache\b|npm_config_cache|set cache\b", dockerfile)
    yield expect(
        any("type=cache" in mount and ("npm" in mount or has_own_cache_path) for mount in mounts),
        expected="a cache mount at /root/.npm",
        found=", ".join(mounts) or "no mount",
        hint="`--mount` goes between `RUN` and `npm ci`. Its `target` is npm's cache directory.",
    )
    yield expect_output(world.run("docker build -t bookings:2 bookings"))


@step.check(
    title="the image has the migrations, and no build tools",
    wrong=[STAGES.replace("RUN npm prune --omit=dev\n", "")],
)
def has_only_run_time_files(world: Attempt) -> Iterator[Verdict]:
    needed = ["dist/migrate.js", "migrations/001-bookings.sql"]
    paths = " ".join([*needed, "/usr/bin/make", "node_modules/typescript"])
    listing = world.run(f"docker run --rm --entrypoint ls bookings:2 -d {paths}").stdout
    present = [path for path in paths.split() if path in listing.splitlines()]
    for path in needed:
        yield expect_in(path, present, hint="`COPY` needs a directory's name as the target too.")
    yield expect_equal(present, needed, hint="Begin a new stage, and use `--omit=dev` for it.")


@step.check(
    title="it listens on all interfaces, as user 1000",
    wrong=[STAGES.replace("ENV LISTEN_ADDRESS=0.0.0.0\n", "")],
)
def listens_everywhere(world: Attempt) -> Iterator[Verdict]:
    yield from expect_server(world, "bookings:2", "0.0.0.0", "Use `ENV` in the last stage.")


@step.check(
    title="a change in src/ does not repeat `npm ci`",
    wrong=[STAGES.replace("package.json package-lock.json", ".")],
)
def installs_once(world: Attempt) -> Iterator[Verdict]:
    with TemporaryDirectory() as copy:
        shutil.copytree("bookings", copy, symlinks=True, dirs_exist_ok=True)
        Path(copy, "src/change.ts").write_text(f"// {uuid.uuid4()}\n")
        result = world.run(f"docker build --progress plain -t labkit-check {shlex.quote(copy)}")
    yield expect_output(result)
    world.read("docker rmi labkit-check")
    installs = set(re.findall(r"(?m)^(#\d+) \[.*\bnpm +ci\b", result.output))
    yield expect(installs, expected="a step with `npm ci`", found="none")
    yield expect(
        all(f"{number} CACHED" in result.output for number in installs),
        expected="`npm ci` comes from the cache",
        found="it ran again",
        hint="Copy only package.json and package-lock.json before it.",
    )


chapter.step("host port", waits=[LISTENING.before_line("--add-host")])


# -- Part 25.3 ------------------------------------------------------------------------------------


COMPOSE = """name: bookings
volumes: {pg: {}}
services:
  db:
    image: postgres:17
    env_file: [db.env]
    volumes: ["pg:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, bookings], interval: 1s, retries: 60}
  migrate:
    image: bookings:2
    env_file: [app.env]
    command: node dist/migrate.js
    depends_on: {db: {condition: service_healthy}}
  web:
    image: bookings:2
    env_file: [app.env]
    ports: ["${WEB_PORT}:3000"]
    depends_on: {migrate: {condition: service_completed_successfully}}"""

step = chapter.step(
    "Task 25.3",
    hint="Chapter 09 has `healthcheck`, `depends_on` and named volumes. `%compose config` shows "
    "what Compose understood, and `%compose logs` what went wrong.",
    right=[COMPOSE],
    undo=["compose -p bookings down -v -t 1"],
)


def configured(world: Attempt, *path: str) -> Any:
    return dig(json.loads(world.read("compose config --format json")), *path)


@step.check(
    title="the project `bookings` has three services, with settings from the files",
    wrong=[COMPOSE.replace("[db.env]", "[app.env]"), COMPOSE.replace("volumes: {pg: {}}\n", "")],
)
def has_services(world: Attempt) -> Iterator[Verdict]:
    yield expect_output(world.run("compose config -q"))
    yield expect_equal(configured(world, "name"), "bookings", hint="Set `name` at the top.")
    services = configured(world, "services") or {}
    for name in ("db", "migrate", "web"):
        yield expect_in(name, sorted(services))
        variable = "POSTGRES_PASSWORD" if name == "db" else "PGPASSWORD"
        variables = [key.removesuffix("_FILE") for key in services[name].get("environment") or ()]
        yield expect_in(variable, variables, hint=f"Give `{name}` the `env_file` that has it.")
    has_password = "only-for-development" in text_of("compose.yaml")
    yield expect(not has_password, expected="no password in compose.yaml", found="the password")


@step.check(title="the data is in a named volume", wrong=[COMPOSE.replace("/data", "")])
def keeps_data(world: Attempt) -> Verdict:
    mounts = configured(world, "services", "db", "volumes") or ()
    named = [mount for mount in mounts if mount["type"] == "volume" and mount.get("source")]
    return expect_in("/var/lib/postgresql/data", [mount["target"].rstrip("/") for mount in named])


@step.check(
    title="the migrations run between `db` and `web`",
    wrong=[COMPOSE.replace("completed_successfully", "started")],
)
def starts_in_order(world: Attempt) -> Iterator[Verdict]:
    services = configured(world, "services")
    for name, dependency, condition in (
        ("migrate", "db", "service_healthy"),
        ("web", "migrate", "service_completed_successfully"),
    ):
        yield expect_equal(
            dig(services, name, "depends_on", dependency, "condition"),
            condition,
            hint=f"`{name}` needs `depends_on` with a `condition` for `{dependency}`.",
        )
    # With the image's default command, `up` would wait for ever.
    command = [
        *(services["migrate"].get("entrypoint") or ()),
        *(services["migrate"].get("command") or ()),
    ]
    yield expect_in("migrate", " ".join(command), hint="Give `migrate` its own `command`.")


@step.check(title="`web` lists the bookings", wrong=[COMPOSE.replace("dist/", "")])
def lists_bookings(world: Attempt) -> Iterator[Verdict]:
    hint = "`%compose ps -a` and `%compose logs` show each service's ports and errors."
    yield expect_output(world.run("compose --progress quiet up -d"), hint=hint)
    yield eventually(lambda: expect_output(world.run(BOOKINGS), hint=hint), 20)


chapter.step(
    "first booking",
    waits=[Wait("`web` to answer", BOOKINGS, until="no bookings|seats").before_line("curl")],
)


# -- Part 25.4 ------------------------------------------------------------------------------------


step = chapter.step("naive restore")


@step.outcome
def _(world: Attempt) -> str | None:
    if "exit code 0" not in world.output:
        return None
    if "chess club:" in world.output:
        return "0, and the guest is back"
    return "0, and the guest is still lost" if "cancelled:" in world.output else None


PSQL = "compose exec -T db psql -q -U bookings"
DROP_TABLES = f'{PSQL} -c "DROP TABLE IF EXISTS bookings, migrations"'
RESTORE = f"{PSQL} < backup.sql"

step = chapter.step(
    "Task 25.4",
    hint="Run three commands in `db`: drop the database, create it, and feed the dump to `psql`.",
    right=[f"%{DROP_TABLES}\n%{RESTORE}"],
    undo=[
        "compose exec -T db createdb -U bookings bookings",
        DROP_TABLES,
        RESTORE,
        f"{PSQL} -c \"UPDATE bookings SET guest = 'cancelled'\"",
    ],
)


@step.check(
    title="the application lists the bookings of the dump",
    wait_s=3,
    wrong=[f"%{RESTORE}", f"%{DROP_TABLES}"],
)
def is_restored(world: Attempt) -> Iterator[Verdict]:
    result = world.run(BOOKINGS)
    yield expect(
        "cancelled" not in result.stdout,
        expected="no damaged row",
        found=result.stdout,
        hint="A dump does not remove what is there. Begin with an empty database.",
        final=True,
    )
    yield expect_output(result, "chess club", hint="Feed backup.sql to `psql` with `<`.")
