"""The requirements, waits and outcomes of chapter 09, and the answers that test them."""

import json
import re
import shlex
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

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
chapter.retire("b174cab7")
chapter.retire("10ca9933 32f6b265 827a1024 9c83845c bd7527a1 cddf9a01 f8d83afa")

FOR_WEB_SERVER_TO_LISTEN = Wait(
    "the web server to listen",
    "docker exec web netstat -ltn",
    until=":80 ",
    timeout_s=30,
    container="web",
)
FOR_REDIS_TO_ANSWER = Wait(
    "Redis to answer",
    "docker exec redis redis-cli ping",
    until="PONG",
    timeout_s=30,
    container="redis",
)
FOR_WEB_SERVICE = Wait(
    "the web server to listen",
    "docker exec counter-web-1 netstat -ltn",
    until=":80 ",
    timeout_s=30,
    container="counter-web-1",
)
FOR_REDIS_SERVICE = Wait(
    "Redis to answer",
    "docker exec counter-redis-1 redis-cli ping",
    until="PONG",
    timeout_s=30,
    container="counter-redis-1",
)
FOR_PROXY_TO_ANSWER = Wait("the proxy to answer", "curl -s localhost:{port}", until=r"Visits: \d")
PROJECT = "--filter label=com.docker.compose.project=counter"


def expect_valid_file(world: Attempt, hint: str = "") -> Verdict:
    return expect_output(world.run("compose config -q"), hint=hint)


def service(world: Attempt, name: str, options: str = "") -> Any:
    """Return a service of the Compose file, as Compose reads it."""
    config = json.loads(world.read(f"compose {options} config --format json"))
    return dig(config, "services", name, default={})


def health_test(world: Attempt) -> str:
    kind, *words = dig(service(world, "redis"), "healthcheck", "test") or ["NONE"]
    return shlex.join(["sh", "-c", *words] if kind == "CMD-SHELL" else words)


def substitute(path: str, pattern: str, text: str) -> None:
    Path(path).write_text(re.sub(pattern, text, Path(path).read_text("utf-8")), "utf-8")


# -- Part 09.1 ------------------------------------------------------------------------------------


# Gap: COPY index.cgi /www/cgi-bin/index.cgi
step = chapter.step(
    "copy script",
    hint="You need the instruction that takes a file from the build context: INSTRUCTION SOURCE "
    "DESTINATION.",
    mistakes={
        "^RUN (cp|mv) ": (
            "RUN executes a command inside the image, which does not have the file yet."
        ),
        "web/": (
            "The source is relative to the build context, which is already the directory web."
        ),
    },
    right=["COPY index.cgi /www/cgi-bin/", "ADD . /www/cgi-bin"],
)


@step.check(
    title="The image can be built",
    wrong=[
        "RUN cp index.cgi /www/cgi-bin/",
        "COPY web/index.cgi /www/cgi-bin/",
        "COPY index.cgi /www/",
    ],
)
def builds(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker build -q -t counter web"),
        hint="The form is `COPY SOURCE DESTINATION`, and the next line needs the file at "
        "`/www/cgi-bin/index.cgi`.",
    )


@step.check(
    title="The script is at /www/cgi-bin/index.cgi", wrong=["COPY . /www/cgi-bin/index.cgi"]
)
def has_script(world: Attempt) -> Verdict:
    return expect_output(
        world.run("docker run --rm counter cat /www/cgi-bin/index.cgi"),
        "INCR visits",
        hint="The source is the script itself, and the destination is the path that the "
        "web server runs.",
    )


# The script in `web` connects to the name `redis`. What does the page show?
step = chapter.step("unresolved name", waits=[FOR_WEB_SERVER_TO_LISTEN, FOR_REDIS_TO_ANSWER])


@step.outcome
def _(world: Attempt) -> str | None:
    page = re.search(r"Visits: (1|unknown)\b", world.output)
    return page[0] if page else None


# Gap: %docker run -d --name web ____ -p {port}:80 counter
step = chapter.step(
    "shared network",
    hint="web must join the same network as redis. See %docker run --help | grep network.",
    waits=[FOR_WEB_SERVER_TO_LISTEN.before_line("curl"), FOR_REDIS_TO_ANSWER.before_line("curl")],
    right=["--net app"],
    failing=["app"],
)


@step.check(title="web is on the network app", wrong=["--network bridge"])
def joins_app(world: Attempt) -> Verdict:
    return expect_in(
        "app",
        list(world.inspect("web")["NetworkSettings"]["Networks"]),
        hint="`web` must join the same network as `redis`. See `%docker run --help | grep "
        "network`.",
    )


@step.check(title="The page counts visits", wrong=["--network app --add-host redis:127.0.0.1"])
def counts_visits(world: Attempt) -> Verdict:
    visits = world.search(r"Visits: (\w+)")
    return expect(
        visits[1].isdecimal(),
        expected="a number of visits",
        found=visits[0],
        hint="`web` must reach Redis under the name `redis`.",
    )


# The old containers are still running. Which greeting does the page show?
step = chapter.step("second script run")


@step.outcome
def _(world: Attempt) -> str | None:
    page = re.search(r"(Hello|Welcome) from ", world.output)
    return page[1] if page else None


# %docker rm -f -v web redis
chapter.step(
    "replace by hand",
    waits=[FOR_WEB_SERVER_TO_LISTEN.before_line("curl"), FOR_REDIS_TO_ANSWER.before_line("curl")],
)


step = chapter.step(
    "Task 09.1",
    hint="See %docker rm --help and %docker network --help. You need two commands.",
    mistakes={
        r"\A\s*%?docker network (rm|remove) app": (
            "Docker does not remove a network that is in use. Remove the containers first."
        ),
        r"(?s)\A(?!.*(-v?f|--force|stop|kill)).*docker (container )?rm .*(web|redis)": (
            "docker rm refuses a running container. Stop it first, or add -f."
        ),
    },
    right=[
        """
        %docker stop web redis
        %docker container rm web redis
        %docker volume rm {volume}
        %docker network remove app
        """
    ],
    failing=["%docker rm -v web redis", "%docker network rm app\n%docker rm -fv web redis"],
)


@step.undo
def _(world: Attempt) -> None:
    world.run("docker rm -f -v web redis")
    world.run("docker volume rm -f {volume}")
    world.run("docker network create app")
    world.read("docker run -d --name redis --network app -v /data redis")
    world.read("docker run -d --name web --network app -p {port}:80 counter")
    world.variables["volume"] = world.inspect("redis")["Mounts"][0]["Name"]


@step.check(title="The containers web and redis are gone", wrong=["%docker stop web redis"])
def removes_containers(world: Attempt) -> Verdict:
    return expect_equal(
        [name for name in ("web", "redis") if world.find(name)],
        [],
        hint="Both must be removed, not only stopped. See `%docker rm --help`.",
    )


@step.check(
    title="The anonymous volume is gone", wrong=["%docker rm -f web redis\n%docker network rm app"]
)
def removes_anonymous_volume(world: Attempt) -> Verdict:
    names = {volume["Name"] for volume in world.volumes()}
    return expect_equal(
        names & {str(world.variables["volume"])},
        set(),
        hint="By default, `docker rm` keeps anonymous volumes. See `%docker rm --help`.",
    )


@step.check(title="The network app is gone", wrong=["%docker rm -fv web redis"])
def removes_network(world: Attempt) -> Verdict:
    names = world.read("docker network ls --format {{.Name}}").split()
    return expect(
        "app" not in names,
        expected="no network `app`",
        found=", ".join(names),
        hint="See `%docker network --help`.",
    )


# -- Part 09.2 ------------------------------------------------------------------------------------


# Gap: - ____
step = chapter.step(
    "ports",
    hint='An entry of ports has the form "HOST_PORT:CONTAINER_PORT".',
    mistakes={
        r"\{port\}": (
            "port is a Python variable, which Compose cannot read. Use the environment variable."
        )
    },
    right=["$WEB_PORT:80", '{target: 80, published: "${WEB_PORT}"}'],
)


@step.check(title="The file is valid", wrong=['"{port}:80"'])
def ports_are_valid(world: Attempt) -> Verdict:
    return expect_valid_file(
        world, 'An entry of `ports` has the form `"HOST_PORT:CONTAINER_PORT"`.'
    )


@step.check(
    title="Port 80 of web is published on WEB_PORT",
    wrong=['"${WEB_PORT}:8080"', '"80:${WEB_PORT}"', '"80"'],
)
def publishes_port(world: Attempt) -> Verdict:
    mappings = service(world, "web").get("ports", [])
    ports = [f"{mapping.get('published', '')}:{mapping['target']}" for mapping in mappings]
    return expect_equal(
        ports,
        [f"{world.variables['port']}:80"],
        hint="The host's port, `${WEB_PORT}`, comes first. The second is the port on which "
        "the container listens: 80.",
    )


# %compose up -d
chapter.step(
    "first up",
    waits=[
        FOR_WEB_SERVICE.before_line("curl"),
        FOR_REDIS_SERVICE.before_line("curl"),
    ],
)


# We run `compose up -d` again, with no change. What happens?
step = chapter.step("unchanged up")


@step.outcome
def _(world: Attempt) -> str | None:
    states = dict(
        re.findall(r"Container counter-(web|redis)-1 +(\w+)", world.output)
    )  # the last of each
    is_recreated = "Recreate" in world.output and states == {"web": "Started", "redis": "Started"}
    if states == {"web": "Running", "redis": "Running"}:
        return "nothing"
    return "the containers are recreated" if is_recreated else None


# Gap: environment: ____
step = chapter.step(
    "environment",
    hint="Write a mapping, {KEY: VALUE}, or a list, [KEY=VALUE].",
    right=["[GREETING=Welcome]", '\n      GREETING: "Welcome"'],
)


@step.check(title="The file is valid", wrong=["GREETING=Welcome"])
def environment_is_valid(world: Attempt) -> Verdict:
    return expect_valid_file(
        world, "The value must be a mapping, `{KEY: VALUE}`, or a list, `[KEY=VALUE]`."
    )


@step.check(title="GREETING is Welcome in web", wrong=["{GREETING=Welcome}"])
def has_greeting(world: Attempt) -> Verdict:
    variables = service(world, "web").get("environment") or {}
    hint = ""
    if any(re.search("[:=]", name) for name in variables):
        hint = (
            "A mapping uses a colon and a space: `{KEY: VALUE}`. A list uses an equals "
            "sign: `[KEY=VALUE]`."
        )
    return expect(
        variables.get("GREETING") == "Welcome",
        expected='{"GREETING": "Welcome"}',
        found=json.dumps(variables),
        hint=hint,
    )


# `web` has a new variable. `compose up -d` recreates …
step = chapter.step(
    "changed up",
    waits=[
        FOR_WEB_SERVICE.before_line("curl"),
        FOR_REDIS_SERVICE.before_line("curl"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    states = dict(
        re.findall(r"Container counter-(web|redis)-1 +(\w+)", world.output)
    )  # the last of each
    choices = {("Started", "Running"): "only web", ("Started", "Started"): "both containers"}
    if "Welcome" in world.output:
        return choices.get((states.get("web", ""), states.get("redis", "")))
    return None


# After `compose down` and `compose up -d`, the counter …
step = chapter.step(
    "down and up",
    waits=[
        FOR_WEB_SERVICE.before_line("# after"),
        FOR_REDIS_SERVICE.before_line("# after"),
    ],
)


@step.outcome
def _(world: Attempt) -> str | None:
    counts = [int(count) for count in re.findall(r"Visits: (\d+)", world.output)]
    if len(counts) != 2:
        return None
    if counts[1] == 1:
        return "restarts at 1"
    return "continues" if counts[1] > counts[0] else None


# Gap: - ____
step = chapter.step(
    "named volume",
    hint="The syntax is that of docker run -v: NAME:PATH.",
    mistakes={
        r"^\w+: /": "Leave out the space. With it, YAML reads a mapping instead of a string.",
        r"^\.?/.*:": (
            "A source that begins with / or ./ is a host path. Start with the volume's name."
        ),
    },
    right=["{type: volume, source: counts, target: /data}"],
)


@step.check(title="The file is valid", wrong=["counts: /data"])
def volumes_are_valid(world: Attempt) -> Verdict:
    return expect_valid_file(world)


@step.check(title="redis mounts the volume counts", wrong=["./counts:/data"])
def mounts_counts(world: Attempt) -> Verdict:
    mounts = service(world, "redis").get("volumes", [])
    sources = [f"{mount['type']} {mount.get('source', 'without a name')}" for mount in mounts]
    return expect_equal(
        sources, ["volume counts"], hint="The syntax is that of `docker run -v`: `NAME:PATH`."
    )


@step.check(title="It is writable at /data", wrong=["counts:/data:ro"])
def is_writable_at_data(world: Attempt) -> Iterator[Verdict]:
    [mount] = service(world, "redis")["volumes"]
    yield expect_equal(
        mount["target"].rstrip("/"), "/data", hint="The path in the container comes after the name."
    )
    yield expect(
        not mount.get("read_only"),
        expected="writable",
        found="read-only",
        hint="Redis must be able to write to `/data`.",
    )


# %compose --progress quiet up -d
chapter.step(
    "kept counter",
    waits=[
        FOR_WEB_SERVICE.before_line("# before"),
        FOR_REDIS_SERVICE.before_line("# before"),
        FOR_WEB_SERVICE.before_line("# after"),
        FOR_REDIS_SERVICE.before_line("# after"),
    ],
)


step = chapter.step(
    "Task 09.2",
    hint="%compose --help lists a command that executes a program in a running container.",
    mistakes={
        "compose run(?!.*-h )": (
            "compose run starts a new container, in which no Redis server is running."
        ),
        "compose.*counter-redis|docker exec redis": (
            "Compose commands take the service's name. Docker commands take the container's name."
        ),
        r"exec( -\w+)* web\b": (
            "The container of `web` has no `redis-cli`. Name the service `redis`."
        ),
    },
    undo=["compose exec -T redis redis-cli set visits 2"],
    right=["%docker compose -p counter exec -T redis redis-cli SET visits 1000"],
    failing=[
        "%compose exec web redis-cli set visits 1000",
        "%compose run --rm redis redis-cli set visits 1000",
        "%compose exec counter-redis-1 redis-cli set visits 1000",
    ],
)


@step.check(title="The counter is 1000", wrong=["%compose exec redis redis-cli get visits"])
def sets_counter(world: Attempt) -> Verdict:
    visits = world.read("compose exec -T redis redis-cli get visits")
    return expect(
        visits.isdecimal() and int(visits) >= 1000,
        expected="1000",
        found=visits or "no value",
        look="%compose exec redis redis-cli get visits",
    )


@step.check(
    title="The command uses Compose",
    wrong=["%docker exec counter-redis-1 redis-cli set visits 1000"],
)
def uses_compose(world: Attempt) -> Verdict:
    return expect_in(
        "compose",
        world.typed or "compose",  # a command in a terminal leaves no evidence
        hint="That works, but needs the container's name. A Compose command takes the "
        "name of the service.",
    )


# -- Part 09.3 ------------------------------------------------------------------------------------


# Compose starts `redis` first, then `report`. The report …
step = chapter.step("start order")


@step.outcome
def _(world: Attempt) -> str | None:
    lines = world.output.splitlines()
    if "1" in lines and "refused" in world.output:
        return "fails"
    return "succeeds" if "0" in lines else None


# Gap: test: ____
step = chapter.step(
    "health check",
    hint="Which of the three commands needs an answer from the server?",
    right=["[CMD, redis-cli, ping]"],
)


@step.check(title="The file is valid", wrong=["[CMD, redis-cli, ping"])
def healthcheck_is_valid(world: Attempt) -> Verdict:
    return expect_valid_file(world)


@step.check(
    title="The test fails while Redis is not running",
    wrong=["test -d /data", "redis-cli --version"],
)
def fails_without_server(world: Attempt) -> Verdict:
    world.read("docker image inspect redis")  # without the image, any test would fail
    status = world.run(f"docker run --rm redis timeout 10 {health_test(world)}").exit_code
    return expect(
        status != 0,
        expected="a failure",
        found=f"exit status {status}",
        hint="That command also succeeds without a server, so `report` would start too early. "
        "The test must talk to Redis.",
    )


@step.check(title="The test succeeds when Redis answers", wrong=["ping"])
def succeeds_with_server(world: Attempt) -> Verdict:
    script = '(redis-server & until redis-cli ping; do sleep 0.1; done) > /dev/null 2>&1; "$@"'
    command = f"docker run --rm redis timeout 20 sh -c '{script}' sh {health_test(world)}"
    return expect_output(
        world.run(command),
        hint="That command fails although Redis is ready, so `report` would never start.",
    )


# We use `--scale web=3` with one published port. What happens?
step = chapter.step("scale with port")


@step.outcome
def _(world: Attempt) -> str | None:
    replicas = len(re.findall(r"^counter-web-\d+ .* Up ", world.output, re.MULTILINE))
    if replicas == 1 and "already allocated" in world.output:
        return "only one replica starts"
    return "three replicas share the port" if replicas == 3 else None


# Gap: networks: ____
step = chapter.step(
    "networks", hint="A service can join several networks.", right=["\n      - back\n      - front"]
)


@step.check(title="The file is valid", wrong=["front, back"])
def networks_are_valid(world: Attempt) -> Verdict:
    return expect_valid_file(
        world, "Write a list of the file's networks, as the other services do."
    )


@step.check(title="The proxy can reach web", wrong=["[back]"])
def joins_front(world: Attempt) -> Verdict:
    networks = list(service(world, "web").get("networks", []))
    return expect(
        "front" in networks,
        expected="a network in common with `proxy`",
        found=", ".join(networks),
        hint="Two services can talk only if they share a network. Which one is `proxy` on?",
    )


@step.check(title="web can reach redis", wrong=["[front]"])
def joins_back(world: Attempt) -> Verdict:
    networks = list(service(world, "web")["networks"])
    return expect(
        "back" in networks,
        expected="a network in common with `redis`",
        found=", ".join(networks),
        hint="Two services can talk only if they share a network. Which one is `redis` on?",
    )


# %compose --progress quiet down
chapter.step("proxy requests", waits=[FOR_PROXY_TO_ANSWER.before_line("curl")])


step = chapter.step(
    "Task 09.3",
    hint="See --scale in %compose up --help, and remember -d.",
    mistakes={
        "--replicas": "--replicas is an option of Swarm services. Compose takes SERVICE=NUMBER.",
        "scale[ =](web )?2": "Write the service and the number as one argument: SERVICE=NUMBER.",
    },
    right=["%compose scale web=2"],
    failing=["%compose up -d --replicas 2", "%compose scale web 2"],
)


@step.undo
def _(world: Attempt) -> None:
    substitute("compose.yaml", "scale: .*", "scale: 3")
    world.run("compose up -d")


@step.check(
    title="web has two containers, and both run",
    wrong=["%compose up -d --scale web=1", "%docker stop counter-web-3"],
)
def has_two_replicas(world: Attempt) -> Verdict:
    labels = ["com.docker.compose.project=counter", "com.docker.compose.service=web"]
    states = [container.state for container in world.containers(label=labels)]
    return expect_equal(
        states,
        ["running", "running"],
        look="%compose ps -a web",
        hint="See `--scale` in `%compose up --help`, or `%compose scale --help`.",
    )


@step.check(
    title="The file still says scale: 3",
    wrong=["!sed -i.bak 's/scale: 3/scale: 2/' compose.yaml\n%compose up -d"],
)
def keeps_file(world: Attempt) -> Verdict:
    return expect_equal(
        service(world, "web").get("scale"),
        3,
        hint="Leave the file as it is. An option overrides it for one command.",
    )


# -- Part 09.4 ------------------------------------------------------------------------------------


# Gap: GREETING: ____
step = chapter.step(
    "variable default", hint="The form is ${NAME:-DEFAULT}.", right=['"${GREETING-Hello}"']
)


@step.check(title="The file is valid", wrong=["${GREETING:Hello}"])
def override_is_valid(world: Attempt) -> Verdict:
    return expect_valid_file(world, "The form is `${NAME:-DEFAULT}`.")


@step.check(
    title="The greeting comes from .env", wrong=["${GREETING:+Hello}", "Hello", "Good evening"]
)
def reads_env_file(world: Attempt) -> Verdict:
    with tempfile.NamedTemporaryFile("w") as variables:
        print("GREETING=Ahoy", file=variables, flush=True)
        web = service(world, "web", f"--env-file {shlex.quote(variables.name)}")
    greeting = dig(web, "environment", "GREETING")
    return expect(
        greeting == "Ahoy",
        expected="Ahoy, if the file says GREETING=Ahoy",
        found=greeting or "no greeting",
        hint="The value must be that of `GREETING` if it is set. `${NAME:-default}` does that.",
    )


@step.check(
    title="Without .env, the greeting is Hello", wrong=["${GREETING}", "${GREETING:?Hello}"]
)
def has_default(world: Attempt) -> Verdict:
    result = world.run("compose --env-file /dev/null config -q")
    if result.exit_code:
        return expect_output(result, hint="Add a default to the variable.")
    greeting = dig(service(world, "web", "--env-file /dev/null"), "environment", "GREETING")
    return expect_equal(
        greeting, "Hello", hint="" if greeting else "Add a default to the variable."
    )


# %compose --progress quiet up -d
chapter.step("merged config", waits=[FOR_PROXY_TO_ANSWER.before_line("curl")])


# Which of the two passwords does `docker inspect` show?
step = chapter.step("visible password")


@step.outcome
def _(world: Attempt) -> str | None:
    choices = {
        (True, True): "both",
        (True, False): "the one in the variable",
        (False, False): "neither",
    }
    if "/run/secrets/password" in world.output:
        return choices.get(("in-the-open" in world.output, "correct horse" in world.output))
    return None


step = chapter.step(
    "Task 09.4",
    hint="See %compose down --help.",
    undo=["compose up -d"],
    right=["%compose down\n%docker volume rm counter_counts"],
)


@step.check(title="The containers are gone", wrong=["%compose stop"])
def project_has_no_containers(world: Attempt) -> Verdict:
    return expect_equal(
        world.read("docker ps -a --format {{.Names}} " + PROJECT).split(),
        [],
        hint="They must be removed, not only stopped. Use the opposite of `up`.",
    )


@step.check(title="The networks are gone", wrong=["%compose rm -sf"])
def project_has_no_networks(world: Attempt) -> Verdict:
    return expect_equal(
        world.read("docker network ls --format {{.Name}} " + PROJECT).split(),
        [],
        hint="Removing containers leaves their networks. Use the opposite of `up`.",
    )


@step.check(title="The volume is gone", wrong=["%compose down"])
def project_has_no_volumes(world: Attempt) -> Verdict:
    return expect_equal(
        world.read("docker volume ls -q " + PROJECT).split(),
        [],
        hint="By default, `down` keeps named volumes. See `%compose down --help`.",
    )


# -- Part 09.5 ------------------------------------------------------------------------------------


# %compose --progress quiet -f dev.yaml up -d --build
chapter.step(
    "development server",
    waits=[
        Wait("the server to answer", "curl -s localhost:{port}", until="version").before_line(
            "curl"
        )
    ],
)


# We change the text to `version 2` and run `up -d` again. The server returns …
step = chapter.step("up without build")


@step.outcome
def _(world: Attempt) -> str | None:
    page = re.search(r"^version [12]$", world.output, re.MULTILINE)
    return page[0] if page and "Running" in world.output else None


# watcher = %compose -f dev.yaml watch --no-up > watch.log 2>&1 &
chapter.step(
    "watch",
    waits=[
        Wait("Compose Watch to start", "cat watch.log", until="Watch enabled").before_line("echo"),
        Wait("the container to restart", "curl -s localhost:{port}", until="version 3").before_line(
            "curl"
        ),
    ],
)


step = chapter.step(
    "Task 09.5",
    hint="See %compose up --help for the option that builds first. -f dev.yaml comes before up.",
    mistakes={
        r"(?s)\A(?!.*\bup\b).*restart": "restart reuses the container and its old image.",
        r"(?s)\A(?!.*dev\.yaml)": "Without -f dev.yaml, Compose uses compose.yaml.",
    },
    right=["%compose -f dev.yaml build\n%compose -f dev.yaml up -d"],
)


@step.undo
def _(world: Attempt) -> None:
    world.run("compose down -v")
    substitute("app/message.txt", r"version \d", "version 1")
    world.run("compose -f dev.yaml up -d --build")
    substitute("app/message.txt", r"version \d", "version 3")


@step.check(
    title="The image hello-app contains the edit",
    wrong=["%compose -f dev.yaml up -d", "%compose -f dev.yaml restart", "%compose build"],
)
def image_has_edit(world: Attempt) -> Verdict:
    world.image("hello-app")
    copy = world.run("docker run --rm hello-app cat /app/message.txt").stdout
    is_current = copy.strip() == Path("app/message.txt").read_text("utf-8").strip()
    return expect(
        is_current,
        expected="your current app/message.txt",
        found="the version below",
        hint="See `%compose up --help` for the option that builds first. `-f dev.yaml` comes "
        "before `up`.",
    )


@step.check(title="The container runs the new image", wrong=["%compose -f dev.yaml build"])
def runs_new_image(world: Attempt) -> Iterator[Verdict]:
    container = world.container("hello-app-1")
    yield expect_equal(
        container.details["Image"][:19],
        world.image("hello-app")["Id"][:19],
        hint="`build` only creates the image. `up` recreates the container from it.",
    )
    yield expect_equal(container.state, "running")
