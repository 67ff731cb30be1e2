"""The requirements, waits and outcomes of chapter 09, and the answers that test them."""

import json
import os
import re
import secrets
import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from labkit import SAMPLES
from labkit.checks import (
    Attempt,
    Chapter,
    Verdict,
    Wait,
    dig,
    eventually,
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
chapter.retire("065f313f 0fcc91ce 1a163ae1 39f817f8 3e51f78e 4d88338f 5e1c7b42 949b0cd0 ae956e6b")
chapter.retire("b4047145 bddc90dd d181ab2b ee7b6f36")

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
    return has_name and expect(
        has_all,
        expected=", ".join(services),
        found=", ".join(present),
        hint="The keys below `services` are the names of the services. Later cells use them.",
    )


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


def edited(text: str) -> str:
    """Return an answer that leaves compose.yaml with this text, as the editor would."""
    return f"%%writefile compose.yaml\n{text}"


def substitute(path: str, pattern: str, text: str) -> None:
    Path(path).write_text(re.sub(pattern, text, Path(path).read_text("utf-8")), "utf-8")


# -- Part 09.1 ------------------------------------------------------------------------------------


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
    "Task 09.2a",
    hint="The script built the directory `shop`, published its port 8080, and ran `redis:8`. "
    "The example has the keys for all but the build.",
    mistakes={
        r"\{port\}": (
            "port is a Python variable, which Compose cannot read. Use the environment variable."
        )
    },
    right=[
        TWO_SERVICES,
        TWO_SERVICES.replace('"$WEB_PORT:8080"', '{target: 8080, published: "${WEB_PORT}"}'),
    ],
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


def with_environment(value: str) -> str:
    return edited(TWO_SERVICES.replace("    ports", f"    environment: {value}\n    ports"))


step = chapter.step(
    "Task 09.2b",
    hint="The script used `-e MESSAGE=Welcome`. Below `environment`, write an entry of a "
    "mapping, `KEY: VALUE`, or an item of a list, `- KEY=VALUE`.",
    right=[with_environment("[MESSAGE=Welcome]"), with_environment('{MESSAGE: "Welcome"}')],
)


@step.check(title="The file is valid", wrong=[with_environment("MESSAGE=Welcome")])
def environment_is_valid(world: Attempt) -> Verdict:
    return expect_valid_file(
        world, "The value must be a mapping, `KEY: VALUE`, or a list, `- KEY=VALUE`."
    )


@step.check(
    title="MESSAGE is Welcome in web",
    wrong=[
        with_environment("{MESSAGE=Welcome}"),
        edited(TWO_SERVICES.replace('"redis:8"', '"redis:8", environment: [MESSAGE=Welcome]')),
    ],
)
def has_greeting(world: Attempt) -> Verdict:
    variables = service(world, "web").get("environment") or {}
    hint = "`environment` belongs below `web`, in the same column as `build`. Save the file."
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
        # The learner's edit may have changed Redis too.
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


chapter.step(
    "down and up",
    waits=[
        FOR_WEB_SERVICE.before_line("# after"),
        FOR_REDIS_SERVICE.before_line("# after"),
    ],
)


def with_volume(mount: str, declared: str = "volumes: {counts: {}}") -> str:
    services = with_environment("[MESSAGE=Welcome]")
    return services.replace('"redis:8"', f'"redis:8", volumes: [{mount}]') + f"\n{declared}"


step = chapter.step(
    "Task 09.2c",
    hint="Follow the example: one `volumes` belongs to the service `redis`, and one to the file.",
    right=[
        with_volume("{type: volume, source: counts, target: /data}"),
        with_volume("counts:/data/:rw"),
    ],
)


@step.check(
    title="The file is valid",
    wrong=[with_volume("counts: /data"), with_volume("counts:/data", declared="")],
)
def volumes_are_valid(world: Attempt) -> Verdict:
    result = world.run("compose config -q")
    hint = "Write `NAME:PATH` without a space. With one, YAML reads a mapping instead of a string."
    if "undefined volume" in result.output:
        hint = "Declare the volume too, below a key `volumes` that is not indented."
    return expect_output(result, hint=hint if "volume" in result.output else "")


@step.check(title="redis mounts the volume counts", wrong=[with_volume("./counts:/data")])
def mounts_counts(world: Attempt) -> Verdict:
    mounts = service(world, "redis").get("volumes", [])
    sources = [f"{mount['type']} {mount.get('source', 'without a name')}" for mount in mounts]
    return expect_in(
        "volume counts",
        sources,
        hint="`redis` needs an item `NAME:PATH`. With `./`, the source is a directory instead.",
    )


@step.check(title="It is writable at /data", wrong=[with_volume("counts:/data:ro")])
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


# We use `--scale web=3` with one published port. What happens?
step = chapter.step("scale with port")


@step.outcome
def _(world: Attempt) -> str | None:
    replicas = len(re.findall(r"^counter-web-\d+ .* Up ", world.output, re.MULTILINE))
    if replicas == 1 and "already allocated" in world.output:
        return "only one replica starts"
    return "three replicas share the port" if replicas == 3 else None


THREE_SERVICES = """\
%%writefile compose.yaml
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
    "Task 09.3a",
    hint="Only `proxy` publishes a port, and it mounts `./proxy.conf`. You need two networks, "
    "and `web` joins both.",
    right=[
        THREE_SERVICES.replace("scale: 3", "deploy: {replicas: 3}")
        .replace("[back, public]", "[back, default]")
        .replace("    networks: [public]", ""),
        THREE_SERVICES,
    ],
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
    wrong=[
        THREE_SERVICES.replace("    scale: 3\n", ""),
        THREE_SERVICES.replace("scale: 3", 'scale: 3\n    ports: ["$WEB_PORT:8080"]'),
    ],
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
    yield expect_in("counts:/data", mounts(world, "redis"), hint="Keep the volume of part 2.")
    networks = list(service(world, "redis").get("networks", []))
    yield expect_equal(networks, ["back"], hint="List only `back` in the `networks` of `redis`.")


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
    if "back" in proxy:
        hint = "On `back`, the proxy can reach `redis`. It needs another network."
    elif "back" not in web:
        hint = "`web` must join `back`, or it cannot reach `redis`."
    else:
        hint = "The proxy reaches `web` only over a shared network. A service can list several."
    return expect(
        proxy & web and "back" in web - proxy,
        expected="web on back and on another network, and the proxy only on that one",
        found=f"web on {', '.join(sorted(web))}; the proxy on {', '.join(sorted(proxy))}",
        hint=hint,
    )


# %compose --progress quiet down
chapter.step("proxy requests", waits=[FOR_PROXY_TO_ANSWER.before_line("curl")])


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


CLOSE = "!echo GREETING=Closed > .env"

step = chapter.step(
    "Task 09.4a",
    hint="Where does the greeting come from, and how does a container get another "
    "one? `%compose config` shows what `up` would create.",
    right=["!GREETING=Closed docker compose up -d", f"{CLOSE}\n%compose up -d web"],
)


@step.undo
def _(world: Attempt) -> None:
    os.environ.pop("GREETING", None)
    Path(".env").write_text("GREETING=Good evening\n", "utf-8")
    substitute("compose.override.yaml", "MESSAGE: .*", "MESSAGE: ${GREETING:-Hello}")
    world.run("compose up -d")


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
    shared = ("compose.yaml", "compose.override.yaml")
    changed = [name for name in shared if "Closed" in Path(name).read_text("utf-8")]
    return expect(
        not changed,
        expected="the greeting outside these files",
        found=", ".join(changed),
        hint="That closes your colleagues' shops too. Compose also reads variables.",
    )


PRODUCTION = """\
FROM node:26-slim
COPY . /src
RUN cd /src && npm ci && npm run build
FROM nginx:1.31
COPY --from=0 /src/dist/ /srv/front/
COPY nginx.conf /etc/nginx/nginx.conf
USER 1000:1000"""

step = chapter.step(
    "Task 09.4",
    hint="You need two stages, as for the price server in chapter 05. The README has the commands "
    "of the first, and the two paths of the second.",
    mistakes={
        r"(?im)^\s*COPY\s+(?!--)\S*dist": (
            "`dist` exists only in the stage that compiled it. Name that stage with `--from`."
        ),
        r"(?is)\A(?!.*npm (ci|i|install)\b).*npm run": (
            "The compiler is one of the packages, so install them first, with `npm ci`."
        ),
    },
    right=[
        PRODUCTION,
        PRODUCTION.replace("npm run build", "node build.js").replace(
            "COPY nginx.conf /etc/nginx/nginx.conf", "COPY --from=0 /src/nginx.conf /etc/nginx"
        ),
    ],
    failing=[PRODUCTION.replace("--from=0 /src/", ""), PRODUCTION.replace("npm ci && ", "")],
)


def expect_answers(world: Attempt, image: str, url: str, hint: str) -> Verdict:
    """Start an image, and request `url` in its network namespace."""
    name = f"labkit-check-{secrets.token_hex(4)}"
    request = f"docker run --rm --network container:{name} busybox:1.38-musl wget -T 5 -qO- {url}"

    def answers() -> Verdict:
        if not world.container(name).running:
            log = world.logs(name) or "it exited without a message"
            return expect(False, expected="a server that runs", found=log, hint=hint, final=True)
        result = world.run(request)
        has_answered = "server returned" in result.output
        return expect(
            result.exit_code == 0,
            expected=f"an answer at {url}",
            found=result.output,
            hint=hint,
            final=has_answered,
        )

    try:
        started = world.run(f"docker run -d --name {name} {image}")
        return expect_output(started, hint=hint) and eventually(answers, 20)
    finally:
        world.read(f"docker rm -f {name}")


def expect_user_1000(world: Attempt, image: str) -> Verdict:
    user = (world.image(image)["Config"].get("User") or "root").partition(":")[0]
    return expect_equal(
        f"user {user}", "user 1000", hint="Select that user with `USER`, near the end."
    )


@step.check(
    title="The image is based on nginx, and has no Node.js",
    wrong=[PRODUCTION.partition("\nFROM nginx")[0]],
)
def has_no_node(world: Attempt) -> Verdict:
    base = world.image("nginx:1.31")["RootFS"]["Layers"]
    layers = dig(world.image("front:production"), "RootFS", "Layers", default=[])
    return expect(
        layers[: len(base)] == base,
        expected="the layers of nginx:1.31 at the bottom",
        found="the layers of another image",
        hint="Compile in a first stage. The last `FROM` selects the base of the image.",
    )


@step.check(
    title="It has the front end's configuration",
    wrong=[PRODUCTION.replace("/etc/nginx/nginx.conf", "/etc/nginx/conf.d/default.conf")],
)
def has_configuration(world: Attempt) -> Verdict:
    result = world.run("docker run --rm --entrypoint cat front:production /etc/nginx/nginx.conf")
    return expect(
        "location /api/" in result.stdout,
        expected="the file that leads `/api/` to `web`",
        found="another /etc/nginx/nginx.conf",
        hint="Copy `nginx.conf` to the path that the README names, in the last stage.",
    )


@step.check(title="It runs as user 1000", wrong=[PRODUCTION.removesuffix("USER 1000:1000")])
def production_has_user(world: Attempt) -> Verdict:
    return expect_user_1000(world, "front:production")


@step.check(
    title="It serves the compiled page, and only that",
    wrong=[
        PRODUCTION.replace("/src/dist/", "/src/src/"),
        PRODUCTION.replace("/srv/front/", "/usr/share/nginx/html/"),
        PRODUCTION + '\nCMD ["nginx"]',
        PRODUCTION + "\nCOPY --from=0 /src/node_modules /srv/front/node_modules",
    ],
)
def serves_compiled_page(world: Attempt) -> Iterator[Verdict]:
    listing = world.run("docker run --rm --entrypoint ls front:production /srv/front")
    yield expect_output(listing, hint="The README names the directory that nginx serves.")
    yield expect_equal(
        sorted(listing.stdout.split()),
        ["index.html", "main.js"],
        hint="`/srv/front` needs the contents of `dist`, the result of the build, and no more.",
    )
    hint = "The base image's own command starts nginx in the foreground, so you need no `CMD`."
    yield expect_answers(world, "front:production", "127.0.0.1/main.js", hint)


FOR_API = Wait("the proxy to answer", "curl -s localhost:{port}/api/visits", until=r"Visits: \d")
chapter.step("front end", waits=[FOR_API.before_line("grep script")])


# -- Part 09.5 ------------------------------------------------------------------------------------


DEVELOPMENT = """\
FROM node:26-slim
COPY --chown=1000 . /app/
RUN cd /app && npm ci
WORKDIR /app/
USER 1000:1000
ENTRYPOINT ["node", "/app/build.js", "--dev"]"""

step = chapter.step(
    "Task 09.5a",
    hint="Begin like the first stage of your production image. Instead of compiling during the "
    "build, start the README's command for development when the container starts.",
    mistakes={
        r"(?im)^\s*RUN.*--dev": (
            "`RUN` starts the server during the build, which then never ends. Use `CMD`."
        )
    },
    right=[
        DEVELOPMENT,
        DEVELOPMENT.replace(" --chown=1000", "").replace("npm ci", "npm ci && chown -R 1000 ."),
    ],
)


@step.check(
    title="The source code is in /app, and belongs to user 1000",
    wrong=[DEVELOPMENT.replace("/app", "/code"), DEVELOPMENT.replace(" --chown=1000", "")],
)
def has_source(world: Attempt) -> Iterator[Verdict]:
    owner = world.run("docker run --rm --entrypoint stat front:dev -c %u /app/src/main.jsx")
    yield expect_output(owner, hint="Copy `.`, the whole build context, to `/app`.")
    # In a lab with one user ID, that is 0, and only the image's history tells more.
    uid = world.read("docker run --rm --user 1000 --entrypoint id front:dev -u")
    history = world.read("docker history --no-trunc front:dev")
    yield expect(
        owner.stdout.strip() == uid and "chown" in history,
        expected="user 1000",
        found="another owner",
        hint="`COPY --chown=UID` sets the owner.",
    )


@step.check(title="It runs as user 1000", wrong=[DEVELOPMENT.replace("USER 1000:1000\n", "")])
def development_has_user(world: Attempt) -> Verdict:
    return expect_user_1000(world, "front:dev")


@step.check(
    title="The development server answers on port 3000",
    wrong=[DEVELOPMENT.replace(" && npm ci", ""), DEVELOPMENT.replace(', "--dev"', "")],
)
def serves_for_development(world: Attempt) -> Verdict:
    if world.run("docker run --rm --entrypoint ls front:dev /app/node_modules").exit_code:
        hint = "The server needs its packages. Install them in `/app`, with `npm ci`."
    else:
        hint = "The container must run the README's command for development, in `/app`."
    return expect_answers(world, "front:dev", "127.0.0.1:3000/main.js", hint)


COMPILED_CODE = "curl -s localhost:{port}/main.js"
chapter.step(
    "development server",
    waits=[Wait("the server to answer", COMPILED_CODE, until="Fresh").before_line("%lab open")],
)


# We change the heading, and run `up -d` again. The server returns …
step = chapter.step("up without build")


@step.outcome
def _(world: Attempt) -> str | None:
    heading = world.search(r"(?m)^Fresh (\w+)$")[1]
    return {"bread": "version 1", "cake": "version 2"}.get(heading)


chapter.step(
    "watch",
    waits=[
        Wait("Compose Watch to start", "cat watch.log", until="Watch enabled").before_line("sed"),
        Wait("the edit to arrive", COMPILED_CODE, until="Fresh pizza").before_line("curl"),
    ],
)


RELEASE = "%compose -f compose.yaml -f production.yaml"

step = chapter.step(
    "Task 09.5",
    hint="Which file gives `proxy` the production image? And when was that image built?",
    right=[
        f"{RELEASE} build proxy\n{RELEASE} up -d",
        (
            "%docker build -q -t front:production front\n"
            "%compose -f compose.yaml -f compose.override.yaml -f production.yaml up -d"
        ),
    ],
    failing=["%compose -f production.yaml up -d --build proxy web"],
    mistakes={
        r"(?s)\A(?!.*compose\.yaml).*-f": (
            "With `-f`, Compose reads only the files that you name. Name `compose.yaml` first."
        )
    },
)


@step.check(
    title="The image front:production contains the edit",
    wrong=[f"{RELEASE} up -d", "%compose -f compose.yaml -f dev.yaml up -d --build"],
)
def image_has_edit(world: Attempt) -> Verdict:
    heading = re.search("<h1>(.*)</h1>", Path("front/src/main.jsx").read_text("utf-8"))
    code = world.run("docker run --rm --entrypoint cat front:production /srv/front/main.js").stdout
    # The compiler writes other characters as escape sequences.
    words = re.findall(r"[A-Za-z]+(?: [A-Za-z]+)*", heading[1] if heading else "")
    return expect(
        all(text in code for text in words),
        expected="the heading of your front/src/main.jsx",
        found="an older heading",
        hint="`up` builds only an image that is missing. Add `--build`, with `production.yaml`.",
    )


@step.check(title="The service proxy runs that image", wrong=[f"{RELEASE} build proxy"])
def runs_new_image(world: Attempt) -> Iterator[Verdict]:
    container = world.container("counter-proxy-1")
    yield expect(
        container.details["Image"] == world.image("front:production")["Id"],
        expected="the new front:production",
        found=f"another image, which was named {container.image}",
        hint="`build` only creates the image. `up` with `production.yaml` replaces the container.",
    )
    yield expect_equal(container.state, "running")


@step.undo
def _(world: Attempt) -> None:
    # The next attempt needs the image from before the edit, and the development container.
    with tempfile.TemporaryDirectory() as context:
        shutil.copytree("front", context, dirs_exist_ok=True)
        shutil.copy(SAMPLES / "front/src/main.jsx", Path(context, "src"))
        world.run(f'docker build -q -t front:production "{context}"')
    world.run("compose -f compose.yaml -f dev.yaml up -d")
