"""The requirements, waits and outcomes of chapter 09, and the answers that test them."""

import json
import os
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
    expect_image,
    expect_in,
    expect_output,
)

chapter = Chapter()
chapter.retire("b174cab7")
chapter.retire("10ca9933 32f6b265 827a1024 9c83845c bd7527a1 cddf9a01 f8d83afa")
chapter.retire("0c01d08b 1fc9a8a5 7f675212 9d895e62 a21a6371 a4aaff52 c06cf97a f5881f89")
chapter.retire("65c5d232")

FOR_WEB_SERVER_TO_LISTEN = Wait(
    "the web server to listen",
    "docker exec web wget -qO- 127.0.0.1:8080/health",
    until="^ok",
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
    "docker exec counter-web-1 wget -qO- 127.0.0.1:8080/health",
    until="^ok",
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
FOR_PROXY_TO_ANSWER = Wait(
    "the proxy to answer", "curl -s localhost:{port}/visits", until=r"Visits: \d"
)


def expect_valid_file(world: Attempt, hint: str = "") -> Verdict:
    return expect_output(world.run("compose config -q"), hint=hint)


def service(world: Attempt, name: str, options: str = "") -> Any:
    """Return a service of the Compose file, as Compose reads it."""
    config = json.loads(world.read(f"compose {options} config --format json"))
    return dig(config, "services", name, default={})


def expect_project(world: Attempt, services: list[str]) -> Verdict:
    config = json.loads(world.read("compose config --format json"))
    has_name = expect_equal(config["name"], "counter", hint="The top-level key `name` sets it.")
    present = sorted(config.get("services") or {})
    has_all = set(services) <= set(present)
    return has_name and expect(has_all, expected=", ".join(services), found=", ".join(present))


def expect_shop_and_redis(world: Attempt) -> Verdict:
    context = dig(service(world, "web"), "build", "context", default="no build")
    is_built = expect_equal(
        Path(context).resolve(), Path("shop").resolve(), hint="`build` names the directory `shop`."
    )
    return is_built and expect_image(service(world, "redis").get("image", "no image"), "redis")


def expect_published(world: Attempt, name: str, target: int) -> Verdict:
    mappings = [
        f"{port.get('published', '')}:{port['target']}/{port.get('protocol', 'tcp')}"
        for port in service(world, name).get("ports", [])
    ]
    return expect_in(
        f"{world.variables['port']}:{target}",
        [mapping.removesuffix("/tcp") for mapping in mappings],
        hint="In an item of `ports`, the host's port, `${WEB_PORT}`, comes first. The second is "
        f"the port on which the container listens: {target}.",
    )


def replicas(settings: Any) -> Any:
    return settings.get("scale", dig(settings, "deploy", "replicas", default="no `scale`"))


def mounts(world: Attempt, name: str) -> list[str]:
    volumes = service(world, name).get("volumes", [])
    return [f"{mount.get('source', '')}:{mount['target'].rstrip('/')}" for mount in volumes]


def health_test(world: Attempt) -> str:
    kind, *words = dig(service(world, "redis"), "healthcheck", "test") or ["NONE"]
    return shlex.join(["sh", "-c", *words] if kind == "CMD-SHELL" else words)


def substitute(path: str, pattern: str, text: str) -> None:
    Path(path).write_text(re.sub(pattern, text, Path(path).read_text("utf-8")), "utf-8")


# -- Part 09.1 ------------------------------------------------------------------------------------


# The shop connects to the name `redis`. What does the page show?
step = chapter.step("unresolved name", waits=[FOR_WEB_SERVER_TO_LISTEN, FOR_REDIS_TO_ANSWER])


@step.outcome
def _(world: Attempt) -> str | None:
    if "Visits: 1" in world.output:
        return "Visits: 1"
    return "an error" if "error: 500" in world.output else None


# Gap: %docker run -d --name web ____ -p {port}:8080 shop:1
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
    return expect_in(
        "Visits:",
        world.output if world.typed else world.run("curl -sS -m 10 localhost:{port}/visits").output,
        hint="`web` must reach Redis under the name `redis`.",
    )


# The old containers are still running. Which message does the page show?
step = chapter.step("second script run")


@step.outcome
def _(world: Attempt) -> str | None:
    page = re.search(r"(shop, version 1|Welcome) from ", world.output)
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
def _(world: Attempt) -> str | None:
    # What is left keeps its ID, which the learner may have copied into the answer.
    world.run("docker network create app")
    sentence = None
    if world.find("redis") is None:
        world.run("docker volume rm -f {volume}")
        world.read("docker run -d --name redis --network app -v /data redis:8")
        world.variables["volume"] = world.inspect("redis")["Mounts"][0]["Name"]
        sentence = f"`redis` is a new container, with the volume `{world.variables['volume']}`."
    if world.find("web") is None:
        world.read("docker run -d --name web --network app -p {port}:8080 shop:1")
    world.run("docker start redis web")
    return sentence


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


TWO_SERVICES = """\
services:
  redis: {image: "redis:8"}
  web:
    build: {context: ./shop}
    ports: ["$WEB_PORT:8080"]
name: counter"""

step = chapter.step(
    "first file",
    hint="Follow the example. Below `services`, `web` needs `build` and `ports`, and `redis` "
    "needs `image`.",
    mistakes={
        r"\{port\}": (
            "port is a Python variable, which Compose cannot read. Use the environment variable."
        )
    },
    right=[TWO_SERVICES],
)


@step.check(title="The file is valid", wrong=[TWO_SERVICES.replace("$WEB_PORT", "{port}")])
def first_file_is_valid(world: Attempt) -> Verdict:
    return expect_valid_file(world)


@step.check(
    title="The project counter has the services redis and web",
    wrong=[TWO_SERVICES.removesuffix("name: counter"), TWO_SERVICES.replace("web:", "shop:")],
)
def has_two_services(world: Attempt) -> Verdict:
    return expect_project(world, ["redis", "web"])


@step.check(
    title="web is built from shop, and redis runs Redis",
    wrong=[TWO_SERVICES.replace("./shop", ".")],
)
def has_two_images(world: Attempt) -> Verdict:
    return expect_shop_and_redis(world)


@step.check(
    title="Port 8080 of web is published on WEB_PORT",
    wrong=[TWO_SERVICES.replace("8080", "80"), TWO_SERVICES.replace("8080", "8080/udp")],
)
def publishes_port(world: Attempt) -> Verdict:
    return expect_published(world, "web", 8080)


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


# Gap: the line below `environment:`
step = chapter.step(
    "environment",
    hint="Write an entry of a mapping, `KEY: VALUE`, or an item of a list, `- KEY=VALUE`.",
    right=["- MESSAGE=Welcome", "{MESSAGE: Welcome}", '\n      MESSAGE: "Welcome"'],
)


@step.check(title="The file is valid", wrong=["MESSAGE=Welcome"])
def environment_is_valid(world: Attempt) -> Verdict:
    return expect_valid_file(
        world, "The value must be a mapping, `KEY: VALUE`, or a list, `- KEY=VALUE`."
    )


@step.check(title="MESSAGE is Welcome in web", wrong=["{MESSAGE=Welcome}"])
def has_greeting(world: Attempt) -> Verdict:
    variables = service(world, "web").get("environment") or {}
    hint = ""
    if any(re.search("[:=]", name) for name in variables):
        hint = (
            "A mapping uses a colon and a space: `KEY: VALUE`. A list uses an equals "
            "sign: `- KEY=VALUE`."
        )
    return expect(
        variables.get("MESSAGE") == "Welcome",
        expected='{"MESSAGE": "Welcome"}',
        found=json.dumps(variables),
        hint=hint,
    )


# `web` has a new variable. `compose up -d` recreates …
step = chapter.step(
    "changed up",
    waits=[
        # The learner's first file may have given Redis settings that the chapter's lacks.
        Wait("Redis to match the file", "compose up -d redis", until="Recreated", count=0),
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
    right=["{type: volume, source: counts, target: /data}", "/scratch\n      - counts:/data"],
)


@step.check(title="The file is valid", wrong=["counts: /data"])
def volumes_are_valid(world: Attempt) -> Verdict:
    return expect_valid_file(world)


@step.check(title="redis mounts the volume counts", wrong=["./counts:/data"])
def mounts_counts(world: Attempt) -> Verdict:
    mounts = service(world, "redis").get("volumes", [])
    sources = [f"{mount['type']} {mount.get('source', 'without a name')}" for mount in mounts]
    return expect_in(
        "volume counts", sources, hint="The syntax is that of `docker run -v`: `NAME:PATH`."
    )


@step.check(title="It is writable at /data", wrong=["counts:/data:ro"])
def is_writable_at_data(world: Attempt) -> Iterator[Verdict]:
    volumes = service(world, "redis")["volumes"]
    targets = {
        mount["target"].rstrip("/"): mount for mount in volumes if mount.get("source") == "counts"
    }
    yield expect_in("/data", list(targets), hint="The path in the container comes after the name.")
    yield expect(
        not targets["/data"].get("read_only"),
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
    world.read("docker image inspect redis:8")  # without the image, any test would fail
    status = world.run(f"docker run --rm redis:8 timeout 10 {health_test(world)}").exit_code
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
    command = f"docker run --rm redis:8 timeout 20 sh -c '{script}' sh {health_test(world)}"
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


THREE_SERVICES = """\
name: counter
networks: {public: {}, back: {}}
volumes: {counts: {}}
services:
  redis: {image: "redis:8", volumes: ["counts:/data"], networks: [back]}
  web:
    build: ./shop
    scale: 3
    networks: [back, public]
  proxy:
    image: nginx:1.31
    ports: ["$WEB_PORT:80"]
    volumes: ["./proxy.conf:/etc/nginx/conf.d/default.conf"]
    networks: [public]"""

step = chapter.step(
    "three services",
    hint="Start from the previous file. You need two networks, and `web` joins both.",
    right=[THREE_SERVICES],
)


@step.check(
    title="The file is valid", wrong=[THREE_SERVICES.replace("[back, public]", "back, public")]
)
def networks_are_valid(world: Attempt) -> Verdict:
    return expect_valid_file(world)


@step.check(
    title="The project counter has the three services, with their images",
    wrong=[THREE_SERVICES.replace("proxy:", "nginx:")],
)
def has_three_services(world: Attempt) -> Verdict:
    return (
        expect_project(world, ["proxy", "redis", "web"])
        and expect_shop_and_redis(world)
        and expect_image(service(world, "proxy").get("image", "no image"), "nginx")
    )


@step.check(
    title="The proxy has the published port and its configuration",
    wrong=[THREE_SERVICES.replace(":80", ":8080"), THREE_SERVICES.replace("conf.d/", "")],
)
def configures_proxy(world: Attempt) -> Verdict:
    return expect_published(world, "proxy", 80) and expect_in(
        f"{Path('proxy.conf').absolute()}:/etc/nginx/conf.d/default.conf",
        mounts(world, "proxy"),
        hint="A bind mount is an item of the service's `volumes`: `./FILE:PATH`.",
    )


@step.check(
    title="web has three replicas and no published port",
    wrong=[THREE_SERVICES.replace("    scale: 3\n", "")],
)
def scales_web(world: Attempt) -> Iterator[Verdict]:
    web = service(world, "web")
    yield expect_equal(replicas(web), 3, hint="Set the service's key `scale`.")
    yield expect_equal(web.get("ports", []), [], hint="Only the proxy publishes a port.")


@step.check(
    title="redis keeps its data in counts, and is only on back",
    wrong=[THREE_SERVICES.replace("counts:/data", "/data")],
)
def configures_redis(world: Attempt) -> Iterator[Verdict]:
    yield expect_in("counts:/data", mounts(world, "redis"))
    yield expect_equal(list(service(world, "redis").get("networks", [])), ["back"])


@step.check(
    title="The proxy reaches web but not redis, and web reaches redis",
    wrong=[
        THREE_SERVICES.replace("[back, public]", "[back]"),
        THREE_SERVICES.replace("[back, public]", "[public]"),
        THREE_SERVICES.replace("[public]", "[back]"),
    ],
)
def separates_networks(world: Attempt) -> Verdict:
    proxy = set(service(world, "proxy").get("networks", []))
    web = set(service(world, "web").get("networks", []))
    return expect(
        proxy & web and "back" in web - proxy,
        expected="web on back and on another network, and the proxy only on that one",
        found=f"web on {', '.join(sorted(web))}; the proxy on {', '.join(sorted(proxy))}",
        hint="Two services can talk only if they share a network.",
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
    substitute("compose.yaml", r"scale: \d+", "scale: 3")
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
        replicas(service(world, "web")),
        3,
        hint="Leave the file as it is. An option overrides it for one command.",
    )


# -- Part 09.4 ------------------------------------------------------------------------------------


# Gap: MESSAGE: ____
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
    greeting = dig(web, "environment", "MESSAGE")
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
    greeting = dig(service(world, "web", "--env-file /dev/null"), "environment", "MESSAGE")
    return expect_equal(
        greeting, "Hello", hint="" if greeting else "Add a default to the variable."
    )


# !curl -sS localhost:{port}/visits
chapter.step("greeting on the page", waits=[FOR_PROXY_TO_ANSWER.before_line("curl")])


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


chapter.step("failing counter", waits=[FOR_WEB_SERVICE])


# `web` answers `/visits` with the error 500. What is your guess?
step = chapter.step(
    "find the cause",
    hint="Compare what the files ask for with what exists.",
    mistakes={
        "config": "The files are as you wrote them, which rules out two guesses. Test the third.",
        "logs.* web": "`web` cannot resolve a name, but that fits all three guesses.",
    },
    right=["ps", "logs -t redis"],
)


def shows_stopped_redis(world: Attempt) -> bool:
    """Return whether Redis has exited, has logged its end, or is missing from a whole listing."""
    if re.search(r"(?i)redis.*exited", world.output):
        return True
    if "ready to exit" in world.output.rpartition("Ready to accept")[2]:
        return True
    return world.typed.strip() == "ps" and "web" in world.output and "redis" not in world.output


@step.check(title="The output shows the cause", wrong=["config web", "logs web"])
def shows_cause(world: Attempt) -> Verdict:
    return expect(
        shows_stopped_redis(world),
        expected="evidence for one of the guesses",
        found="nothing that decides",
        hint="List all the project's containers. After the repair, first run the script again.",
    )


@step.outcome
def _(world: Attempt) -> str | None:
    return "the container of `redis` is not running" if shows_stopped_redis(world) else None


chapter.step("repair", waits=[FOR_REDIS_SERVICE.before_line("wget")])


FOR_API = Wait("the proxy to answer", "curl -s localhost:{port}/api/visits", until=r"Visits: \d")
chapter.step("front end", waits=[FOR_API.before_line("curl")])


ALL_FILES = "-f compose.yaml -f compose.override.yaml -f front.yaml"
CLOSE = "!echo GREETING=Closed > .env"

step = chapter.step(
    "Task 09.4",
    hint="Where does the greeting come from, and what does it take for a container to get another "
    "one? `%compose config` shows what `up` would create.",
    right=[f"!GREETING=Closed docker compose {ALL_FILES} up -d"],
)


@step.undo
def _(world: Attempt) -> None:
    os.environ.pop("GREETING", None)
    Path(".env").write_text("GREETING=Good evening\n", "utf-8")
    substitute("compose.override.yaml", "MESSAGE: .*", "MESSAGE: ${GREETING:-Hello}")
    world.run(f"compose {ALL_FILES} up -d")


@step.check(
    title="Every replica of web has the greeting Closed",
    hint=[
        "`MESSAGE` is interpolated from `GREETING`, which is in a file that is only yours.",
        "A container keeps its environment. Only `up` creates containers with the new one.",
    ],
    wrong=[f"{CLOSE}\n%compose restart web", "!echo MESSAGE=Closed >> .env\n%compose up -d web"],
)
def replicas_are_closed(world: Attempt) -> Verdict:
    labels = ["com.docker.compose.project=counter", "com.docker.compose.service=web"]
    greetings = {container.env.get("MESSAGE") for container in world.containers(label=labels)}
    return expect_equal(
        greetings,
        {"Closed"},
        hint="Does `%compose config` show the new greeting? If so, the containers are older.",
    )


@step.check(
    title="The shared files do not say Closed",
    wrong=[
        "!sed -i.bak 's/MESSAGE: .*/MESSAGE: Closed/' compose.override.yaml\n%compose up -d web"
    ],
)
def keeps_shared_files(world: Attempt) -> Verdict:
    shared = ("compose.yaml", "compose.override.yaml", "front.yaml")
    changed = [name for name in shared if "Closed" in Path(name).read_text("utf-8")]
    return expect(
        not changed,
        expected="the greeting outside these files",
        found=", ".join(changed),
        hint="That closes your colleagues' shops too. Compose also reads variables.",
    )


@step.check(
    title="/api/visits answers with that greeting",
    wait_s=10,
    hint="Name all three files with `-f` again, or tell `up` to change only the service `web`.",
    wrong=[f"{CLOSE}\n%compose up -d"],
)
def api_is_closed(world: Attempt) -> Verdict:
    return expect_output(
        world.run("curl -sSf -m 5 localhost:{port}/api/visits"),
        "Closed",
        hint="`up` made the whole project match the files that it read. Which did it not read?",
    )


# -- Part 09.5 ------------------------------------------------------------------------------------


NODE_IMAGE = """\
FROM node:26-slim
COPY --chown=1000 . /app/
WORKDIR /app/
USER 1000:1000
ENTRYPOINT ["node", "/app/server.js"]"""

step = chapter.step(
    "node image",
    hint="You need `FROM`, `WORKDIR`, `COPY --chown=1000`, `USER` and `CMD`, as in chapter 05.",
    right=[NODE_IMAGE],
)


def uid_of_user_1000(world: Attempt) -> str:
    """Return "1000", or "0" in a lab with one ID, where only the image's metadata tells more."""
    return world.run("docker run --rm --user 1000 --entrypoint id hello-app -u").stdout.strip()


@step.check(title="The image can be built", wrong=[NODE_IMAGE.replace(" . ", " app ")])
def node_image_builds(world: Attempt) -> Verdict:
    return expect_output(world.run("docker build -q -t hello-app app"))


@step.check(
    title="The files are in /app, and belong to user 1000",
    wrong=[NODE_IMAGE.replace(" . ", " server.js "), NODE_IMAGE.replace(" --chown=1000", "")],
)
def has_files(world: Attempt) -> Iterator[Verdict]:
    files = "/app/server.js /app/message.txt"
    owners = world.run(f"docker run --rm --entrypoint stat hello-app -c %u {files}")
    yield expect_output(owners, hint="Copy `.`, the whole build context.")
    hint = "`COPY --chown=UID` sets the owner."
    yield expect_equal(set(owners.stdout.split()), {uid_of_user_1000(world)}, hint=hint)
    history = world.run("docker history --no-trunc hello-app").stdout
    yield expect("chown" in history, expected="user 1000", found="root", hint=hint)


@step.check(
    title="A container runs node server.js in /app, with UID 1000",
    wrong=[NODE_IMAGE.replace("USER 1000:1000\n", ""), NODE_IMAGE.replace('"', "'")],
)
def runs_server(world: Attempt) -> Iterator[Verdict]:
    config = world.image("hello-app")["Config"]
    command = (config.get("Entrypoint") or []) + (config.get("Cmd") or [])
    words = [Path(word).name for word in " ".join(command).split()]
    yield expect(
        "node" in words and words[-1] == "server.js",
        expected="node server.js",
        found=" ".join(command),
        hint="Use the exec form: a JSON list, with each word in double quotes.",
    )
    yield expect_equal(Path(config.get("WorkingDir") or "/"), Path("/app"), hint="Set `WORKDIR`.")
    uid = world.run("docker run --rm --entrypoint node hello-app -p 'process.getuid()'")
    hint = "The image needs Node.js, and the instruction `USER`."
    yield expect_output(uid, uid_of_user_1000(world), hint=hint)
    user = (config.get("User") or "root").partition(":")[0]
    yield expect(user not in ("root", "0"), expected="user 1000", found="root", hint=hint)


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
    copy = world.run("docker run --rm --entrypoint cat hello-app /app/message.txt").stdout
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
