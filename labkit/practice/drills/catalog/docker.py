"""The shop as two containers, with faults in containers, images, volumes and networks."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import product
from typing import Any

from labkit.lessons.checks.checks import Verdict, expect, expect_all
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.leaks import (
    DISTINCTIVE_LENGTH,
    fields_with,
)
from labkit.practice.drills.catalog.shop import (
    AWAIT_API,
    CATALOG,
    GENUINE,
    KEEPS_ORDERS,
    NOT_ROOT,
    PAGE,
    READ_ONLY,
    SEED_VOLUME,
    SERVER,
    container_shells,
    expect_no_capabilities,
    expect_none,
    notices_outage,
    restart_of,
    tokens_of,
)
from labkit.practice.drills.instances import Shell
from labkit.practice.drills.model import App, Goal, Relapse, Scene, Variant, task

COMPANION = (
    "docker run -d --name <name> --network <network> --dns-search . --restart always -u <uid> "
    'busybox sh -c "<command>"'
)
DOCKERFILE = """\
FROM busybox
LABEL labkit.drill=<app>
COPY --chmod=755 server catalog.txt /app/
USER <uid>
ENTRYPOINT ["/app/server"]
"""

_DEPLOY = """\
docker rm -f <web> <api>
docker build -q -t <image> .
docker run -d --name <api> --pull never --restart unless-stopped \\
  --network <back> --env-file api.env \\
  -v <volume>:<data> \\
  <image> api
docker run -d --name <web> --pull never --restart always --dns-search . \\
  --network <front> --network <back> \\
  -p 127.0.0.1::<port> --env-file web.env \\
  <image> web
"""


def _shells(app: App, role: str) -> list[Shell]:
    return container_shells(app, filter(None, [app.world.find(app[role])]))


def _containers(app: App, role: str) -> list[Container]:
    return [app.world.container(app[role])]


def _settings(app: App, role: str) -> dict[str, Any]:
    return dict(app.world.inspect(app[role])["HostConfig"])


def _published(container: Container) -> set[str]:
    ports = container.details["NetworkSettings"].get("Ports") or {}
    return {port for port, bindings in ports.items() if bindings}


def _networks(container: Container) -> set[str]:
    return set(container.details["NetworkSettings"]["Networks"])


def expect_published(app: App, web: list[Container]) -> Verdict:
    """Return whether a port of the host leads to the web containers."""
    ports = sorted({port for container in web for port in _published(container)})
    return expect(
        f"{app['port']}/tcp" in ports,
        expected="<port>/tcp is published",
        found=f"no port of the host leads to the shop; published: {', '.join(ports) or 'none'}",
    )


def expect_isolated(app: App, api: list[Container]) -> Verdict:
    """Return whether the API containers are closed to the visitors' network and the host's."""
    public = _networks(app.world.container(app["client"])) | {"host"}
    private = {name for container in api for name in _networks(container)}
    ways = [f"<api> is on the network {name}, as visitors are" for name in sorted(public & private)]
    for other in [] if ways else app.world.containers(all=False):
        is_web = re.fullmatch(rf"{app['web']}(-\d+)?", other.name)
        if is_web or not private & _networks(other):
            continue
        if public & _networks(other):
            ways.append(f"{other.name} is on the networks of both the visitors and <api>")
        if ports := ", ".join(sorted(_published(other))):
            ways.append(f"{other.name} publishes {ports} from the network of <api>")
    return expect_none(ways, "no way to <api> without going through <web>")


def _health_command(container: Container) -> list[str]:
    kind, *words = (container.details["Config"].get("Healthcheck") or {}).get("Test") or ["NONE"]
    return {"CMD": words, "CMD-SHELL": ["sh", "-c", *words]}.get(kind, [])


def expect_healthy(containers: list[Container]) -> Verdict:
    """Return whether the engine reports the containers as healthy."""

    def health(container: Container) -> str:
        if not _health_command(container):
            return "it has no health check"
        return f"it is {(container.details['State'].get('Health') or {}).get('Status')}"

    return expect_all(
        map(health, containers),
        lambda status: status == "it is healthy",
        expected="healthy",
        empty="no container runs",
    )


def health_requirement(
    role: str, symptom: str, containers: Callable[[App, str], list[Container]]
) -> Goal:
    """Return the requirement that a role is healthy, by a check that can fail."""

    def judge(app: App) -> Iterator[Verdict]:
        instances = containers(app, role)
        yield expect_healthy(instances)
        for instance in instances:
            command = _health_command(instance)
            yield expect(
                notices_outage(partial(app.world.exec, instance.id), command),
                expected="a command that fails when the server is stopped or /healthz fails",
                found=f"`{shlex.join(command)}` does not notice",
            )

    title = f"A health check that requests /healthz reports <{role}> as healthy"
    # The engine's own check may run just while /healthz is switched off.
    return Goal(title, symptom, judge, wait_s=2.0)


def _judge_restart(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        policy = _settings(app, role)["RestartPolicy"]["Name"] or "no"
        yield expect(
            policy in ("always", "unless-stopped"),
            expected="a restart policy that also applies after a reboot",
            found=f"<{role}> has the policy `{policy}`, and would stay down",
        )


def _places_in_image(app: App, image: str, token: str) -> Iterator[str]:
    if fields_with(app.world.image(image)["Config"], token):
        yield "configuration"
    if fields_with(app.world.build_steps(image), token):
        yield "history"
    # Any short word occurs somewhere in the base image's programs.
    needle = token if len(token) >= DISTINCTIVE_LENGTH else f"TOKEN={token}"
    for number in app.world.layers_holding(image, needle.encode()):
        yield f"layer {number}"


def no_secret_requirement(containers: Callable[[App, str], list[Container]]) -> Goal:
    """Return the requirement that neither tier's image holds the token."""

    def judge(app: App) -> Iterator[Verdict]:
        images = {c.details["Image"] for c in containers(app, "web") + containers(app, "api")}
        for image, token in product(images, tokens_of(app)):
            places = ", ".join(_places_in_image(app, image, token))
            yield expect(
                not places,
                expected="the token in no layer, and in neither configuration nor history",
                found=f"it can be read from the image's {places}",
            )

    symptom = "A contractor who was given only our image knows the API's token."
    return Goal("The image does not contain the token", symptom, judge)


def _judge_image(app: App) -> Iterator[Verdict]:
    for role in ("web", "api"):
        with recording():
            [program] = app.run(role, "realpath /tmp/www/cgi-bin/index.cgi")
        path, details = program.stdout.strip(), app.world.inspect(app[role])
        mounts = (mount["Destination"].rstrip("/") for mount in details["Mounts"])
        is_mounted = any(f"{path}/".startswith(f"{mount}/") for mount in mounts)
        is_changed = any(change["Path"] == path for change in app.world.changes(app[role]))
        yield expect(
            not is_mounted and not is_changed,
            expected="the image's program",
            found=f"{path} in <{role}> does not come from its image",
        )
        image = app.world.image(details["Image"])["Config"]
        for key in ("Entrypoint", "User"):
            value = details["Config"].get(key) or None
            yield expect(
                value == (image.get(key) or None),
                expected=f"the image's {key.lower()}",
                found=f"<{role}> overrides the image's {key.lower()} with {value}",
            )
        yield expect(
            image.get("Entrypoint"), expected="an ENTRYPOINT", found="the image has no entrypoint"
        )


def _judge_hardening(app: App) -> Iterator[Verdict]:
    yield expect_no_capabilities(app)
    yield READ_ONLY.verdict(app)


def _judge_backup(app: App) -> Iterator[Verdict]:
    mounts = app.world.inspect(f"{app['app']}-audit")["Mounts"]
    yield expect_all(
        [mount for mount in mounts if mount.get("Name") == app["volume"]],
        lambda mount: not mount["RW"],
        expected="only read-only mounts of <volume>",
        describe=lambda mount: f"it is writable at {mount['Destination']}",
        empty="it is not mounted",
    )
    orders = app.world.exec(f"{app['app']}-audit", ["cat", "/audit/orders"])
    yield expect(
        app["first_order"] in orders.stdout,
        expected="the shop's orders",
        found="it cannot read /audit/orders",
    )


def _judge_log_rotation(app: App) -> Verdict:
    log = _settings(app, "web")["LogConfig"]
    options = log.get("Config") or {}
    return expect(
        log["Type"] == "local" or "max-size" in options,
        expected="a log that is kept, but cannot grow without limit",
        found=f"the driver {log['Type']} with {options or 'no options'}",
    )


_PUBLISHED = Goal(
    "The shop's port <port> is published on the host",
    "Other containers can open the shop, but my browser on the host cannot.",
    lambda app: expect_published(app, [app.world.container(app["web"])]),
)
ISOLATED = Goal(
    "Visitors cannot reach <api> directly",
    "A penetration tester talked to the API without going through the shop.",
    lambda app: expect_isolated(app, [app.world.container(app["api"])]),
)
_RESTARTS = Goal(
    "Both tiers come back after a crash or a reboot",
    "The shop works now, but after every reboot someone has to start a part of it by hand.",
    _judge_restart,
)
_HEALTHY = health_requirement(
    "web",
    "Monitoring raises an alarm about the shop all day, although customers can order.",
    _containers,
)
_LIMITED = Goal(
    "The memory of <api> is limited",
    "The API once used up the host's memory.",
    lambda app: expect(
        _settings(app, "api")["Memory"], expected="a memory limit", found="it has no limit"
    ),
)
_NO_SECRET = no_secret_requirement(_containers)
_SELF_CONTAINED = Goal(
    "The program, its entrypoint and its user come from the image",
    "The image works only with our own deploy.sh.",
    _judge_image,
)

_WEB_LOG = "docker logs --tail 2 <web>"
_API_LOG = "docker logs --tail 2 <api>"
_MOUNTS = "docker inspect -f '{{json .Mounts}}' <api>"
_NETWORKS = (
    "docker inspect -f '{{.Name}}:{{range $name, $_ := .NetworkSettings.Networks}} "
    "{{$name}}{{end}}' <web> <api>"
)
_BUILD = "docker build ."
_WEB_FLAGS = "--env-file web.env"
_CACHE = "--name <api> -e CACHE_MB=10 --memory {0} --memory-swap {0}"
_HEALTH = " --health-interval 1s --health-retries 1 --health-cmd 'wget -qO- 127.0.0.1:{}/healthz'"

# fmt: off
_FAULTS = (
    # Containers
    Variant("missing-variable", chapter="02", breaks=PAGE,
            cause="A variable's name is misspelled, so the server exits as soon as it starts.",
            hint="A container that keeps restarting has usually said why.",
            diagnose=_WEB_LOG, shows="API_URL is not set", edit=("API_URL=http", "APIURL=http"),
            report="We tidied up the settings yesterday, and since then nobody can order."),
    Variant("flag-after-image", chapter="02", breaks=PAGE,
            cause="Everything after the image name is an argument of the program, not a flag of "
                  "docker.",
            hint="Compare the arguments that the server received with those it expects.",
            diagnose=_API_LOG, shows="got: --init", edit=("<image> api", "<image> --init api"),
            in_state=True, spares_web=True,
            report="A colleague started the API again with one more option. No order has come in "
                   "since."),
    Variant("quoted-env-file", chapter="02", breaks=PAGE,
            cause="docker run --env-file keeps quotation marks, so the two tiers have different "
                  "tokens.",
            hint="Both tiers need the same token. Compare what the two processes really see.",
            diagnose="docker exec <web> env", shows='TOKEN="',
            edit=("<api_port>\nTOKEN=<token>", '<api_port>\nTOKEN="<token>"'), spares_web=True,
            report="We moved the settings out of a shell script without changing a value, and now "
                   "orders fail."),
    Variant("paused-container", chapter="02", breaks=PAGE,
            cause="The API's container is paused: its processes are frozen, and connections hang.",
            hint="Read the whole STATUS column.",
            diagnose="docker ps --filter name=<api>", shows="Paused",
            after=f"{AWAIT_API}\ndocker pause <api>",
            repair="docker unpause <api>", alone=True, needs=("freezer",),
            relapse=Relapse.of_container(
                "<api>", f"docker start <api>\n{AWAIT_API}\ndocker pause <api>", is_resumed=True),
            in_state=True, spares_web=True,
            report="The till has been waiting for the shop since last night's backup."),
    Variant("never-started", chapter="02", breaks=PAGE,
            cause="The API's container was created but never started.",
            hint="docker ps lists only running containers.",
            diagnose="docker ps -a --filter name=<api>", shows="Created",
            edit=("docker run -d --name <api>", "docker create --name <api>"),
            repair="docker start <api>", in_state=True, spares_web=True,
            report="The night shift says that everything is set up, but the first customer could "
                   "not order."),
    Variant("read-only-root", chapter="03", breaks=PAGE,
            cause="The root file system is read-only, and the server has no tmpfs for its "
                  "scratch files.",
            hint="Find out where the server wants to write, and why it cannot.",
            diagnose=_WEB_LOG, shows="Read-only file system",
            edit=(_WEB_FLAGS, f"{_WEB_FLAGS} --read-only"),
            healthy=(_WEB_FLAGS, f"{_WEB_FLAGS} --read-only --tmpfs /tmp"), keeps=(READ_ONLY,),
            in_state=True,
            report="The security team went over the shop on Friday. It has sold nothing since."),
    Variant("out-of-memory", chapter="03", breaks=PAGE,
            cause="The API's cache does not fit into its memory limit, so the kernel kills the "
                  "server.",
            hint="The log ends without an error. What do the exit code and Docker's events say?",
            diagnose="docker events --since 10m --until 0s --filter container=<api> --filter "
                     "event=oom",
            shows="container oom", edit=("--name <api>", _CACHE.format("8m")),
            healthy=("--name <api>", _CACHE.format("96m")), keeps=(_LIMITED,),
            needs=("memory",), repair="docker update --memory 96m --memory-swap 96m <api>",
            in_state=True, spares_web=True,
            report="We made the API faster and cheaper to run, and now no order gets through."),
    Variant("root-override", chapter="03", breaks=NOT_ROOT,
            cause="--user 0 overrides the image's unprivileged user.",
            hint="Ask each container who it is.",
            diagnose="docker exec <api> id", shows="uid=0",
            edit=("--env-file api.env", "--env-file api.env -u 0"),
            in_state=True),
    Variant("no-restart-policy", chapter="10", breaks=_RESTARTS,
            cause="on-failure restarts a container only after an error, and not when the host "
                  "starts.",
            hint="Compare the restart policies of the two containers.",
            diagnose="docker inspect -f '{{.HostConfig.RestartPolicy.Name}}' <api>",
            shows="on-failure",
            edit=("--restart unless-stopped", "--restart on-failure"),
            repair="docker update --restart unless-stopped <api>", in_state=True,
            report="After every reboot someone has to start a part of the shop by hand."),
    Variant("health-check-port", chapter="10", breaks=_HEALTHY,
            cause="The health check requests a port on which nothing listens.",
            hint="Docker keeps the output of the last health checks.",
            diagnose="docker inspect -f '{{json .State.Health.Log}}' <web>", shows="refused",
            edit=(_WEB_FLAGS, _WEB_FLAGS + _HEALTH.format("<wrong_port>")),
            healthy=(_WEB_FLAGS, _WEB_FLAGS + _HEALTH.format("<port>")), in_state=True,
            report="Monitoring raised alarms about the shop all day, even while customers were "
                   "ordering."),
    task("add-health-check", chapter="10",
         breaks=replace(_HEALTHY, symptom="Give <web> a health check that requests /healthz."),
         hint="See the --health flags in docker run --help. The image has wget.",
         healthy=(_WEB_FLAGS, _WEB_FLAGS + _HEALTH.format("<port>"))),
    task("harden-container", chapter="03",
         breaks=Goal("<web> has no capabilities and a read-only root file system",
                     "Run <web> without any capability and with a read-only root file system.",
                     _judge_hardening),
         hint="The server still needs somewhere to write: see --tmpfs.",
         healthy=(_WEB_FLAGS, f"{_WEB_FLAGS} --cap-drop ALL --read-only --tmpfs /tmp")),
    task("rotate-logs", chapter="10",
         breaks=Goal("The log of <web> is kept and rotated",
                     "The log of <web> once filled the disk. Limit its size.", _judge_log_rotation),
         hint="A logging driver takes its options from --log-opt.",
         healthy=(_WEB_FLAGS, f"{_WEB_FLAGS} --log-opt max-size=1m")),
    # Images
    Variant("not-executable", chapter="05", breaks=PAGE,
            cause="The program is copied into the image without permission to execute it.",
            hint="A container that never started has no log, but its state has an error.",
            diagnose="docker inspect -f '{{.State.Error}}' <api>", shows="permission denied",
            # Without WORKDIR, COPY would give the new directory this mode too: a second fault.
            edit=("COPY --chmod=755", "WORKDIR /app\nCOPY --chmod=644"),
            report="The first release from our new build server has taken the shop down.",
            topic="images"),
    Variant("entrypoint-path", chapter="05", breaks=PAGE,
            cause="ENTRYPOINT names a path to which nothing was copied.",
            hint="Compare the error of the container's start with the files in the image.",
            diagnose="docker inspect -f '{{.State.Error}}' <api>", shows="no such file",
            edit=('["/app/server"]', '["/usr/bin/server"]'),
            report="We rearranged the image to match our other projects, and the shop did not come "
                   "back.", topic="images"),
    Variant("shell-form-entrypoint", chapter="05", breaks=PAGE,
            cause="An ENTRYPOINT in shell form ignores the container's arguments.",
            hint="The container is given an argument. Does it arrive?",
            diagnose=_API_LOG, shows=r"got: \)", edit=('["/app/server"]', "/app/server"),
            report="Someone made the Dockerfile easier to read. The shop has been down since.",
            topic="images"),
    Variant("cmd-replaced", chapter="05", breaks=PAGE,
            cause="Arguments of docker run replace CMD; they are appended only to an ENTRYPOINT.",
            hint="Which program did the container try to start?",
            diagnose="docker inspect -f '{{.State.Error}}' <api>", shows="not found",
            edit=("ENTRYPOINT [", "CMD ["),
            report="The shop has been down since we adopted the Dockerfile from a tutorial.",
            topic="images"),
    Variant("dockerignore", chapter="05", breaks=PAGE,
            cause=".dockerignore keeps a file out of the build context that the Dockerfile copies.",
            hint="Does the image build? A file can be in the directory and not in the build "
                 "context.",
            diagnose=_BUILD, shows="catalog.txt", edit=("*.env\n", "*.env\n*.txt\n"),
            report="We wanted faster builds. Since that change, deployments leave us without a "
                   "shop.", topic="images"),
    Variant("user-before-run", chapter="05", breaks=PAGE,
            cause="A RUN instruction that needs root comes after USER.",
            hint="Build the image, and see which step fails and as whom it runs.",
            diagnose=_BUILD, shows="Permission denied",
            edit=("USER <uid>\n", "USER <uid>\nRUN mkdir /var/cache\n"),
            healthy=("USER <uid>\n", "RUN mkdir /var/cache\nUSER <uid>\n"),
            report="The last commit added one line. The shop has been offline since it was "
                   "deployed.", topic="images"),
    Variant("unknown-user", chapter="05", breaks=PAGE,
            cause="USER names an account that the image's /etc/passwd does not have.",
            hint="A container that never started has no log, but its state has an error.",
            diagnose="docker inspect -f '{{.State.Error}}' <api>", shows="unable to find user",
            edit=("USER <uid>\n", "USER shop\n"),
            report="We followed the auditor's advice about the image, and now there is no shop to "
                   "audit.", topic="images"),
    Variant("stale-tag", chapter="06", breaks=PAGE,
            cause="The build tags the image `latest`, but the containers ask for a version tag.",
            hint="Compare the images that exist with the one that the containers ask for.",
            diagnose="docker images <app>-server", shows="latest",
            edit=("-t <image> .", "-t <app>-server ."),
            report="The pipeline says that the build succeeded, yet there is no shop.",
            topic="images"),
    Variant("secret-in-layer", chapter="04", breaks=_NO_SECRET,
            cause="A file that a later instruction deletes is still in the layer that added it.",
            hint="An image is more than its final file system.",
            diagnose="docker history <image>", shows="rm /app/api.env",
            edit=("USER <uid>\n", "COPY api.env /app/\nRUN rm /app/api.env\nUSER <uid>\n",
                  "*.env\n", "web.env\n"),
            report="A scanner finds the API's token in our image, but we cannot find such a file "
                   "in it.", topic="images"),
    Variant("secret-in-env", chapter="05", breaks=_NO_SECRET,
            cause="ENV stores the token in the image's configuration, which everyone can read.",
            hint="An image has a configuration as well as layers.",
            diagnose="docker image inspect -f '{{.Config.Env}}' <image>", shows="TOKEN=",
            edit=("FROM busybox\nLABEL labkit.drill=<app>\n",
                  "FROM busybox\nLABEL labkit.drill=<app>\nENV TOKEN=<token>\n"), topic="images"),
    # Volumes
    Variant("volume-read-only", chapter="07", breaks=PAGE,
            cause="The volume is mounted read-only, so the API cannot record orders.",
            hint="Follow the error from tier to tier, then look at the mounts.",
            diagnose=_API_LOG, shows="Read-only file system",
            edit=("<volume>:<data>", "<volume>:<data>:ro"),
            in_state=True, spares_web=True,
            report="We wanted to protect the orders from accidents. Now customers cannot order.",
            topic="volumes"),
    Variant("volume-owner", chapter="07", breaks=PAGE,
            cause="A restore as root left the volume's files with an owner that the API is not.",
            hint="Compare the owner of the data with the user of the process.",
            diagnose="docker exec <api> sh -c 'id; ls -ln <data>'", shows=r"1 0 +0",
            after="docker run --rm --name <app>-setup --network none "
                  "-v <volume>:/data busybox chown -R 0:0 /data",
            repair="docker run --rm --network none -v <volume>:/data busybox chown -R <uid> /data",
            in_state=True, spares_web=True,
            report="We restored last night's backup, and every order has failed since.",
            topic="volumes"),
    Variant("volume-target", chapter="07", breaks=PAGE,
            cause="The volume is mounted at another path than the one that the API uses.",
            hint="Compare DATA_DIR with the container's mounts.",
            diagnose=_API_LOG, shows="is not a directory",
            edit=("<volume>:<data>", "<volume>:/mnt<data>"),
            in_state=True, spares_web=True,
            report="Orders have failed since we standardized the paths on this host.",
            topic="volumes"),
    Variant("volume-name", chapter="07", breaks=KEEPS_ORDERS,
            cause="A misspelled volume name makes Docker create a new, empty volume without a "
                  "warning.",
            hint="The data may still exist. List the volumes, and see which one is mounted.",
            diagnose=_MOUNTS, shows="<app>-date", edit=("<volume>:<data>", "<app>-date:<data>"),
            after="docker run --rm --name <app>-setup --network none "
                  "-v <app>-date:/data busybox chown <uid> /data",
            cancels=("volume-owner",), in_state=True,
            report="The API was started again by hand, and accounting cannot find the earlier "
                   "orders.", topic="volumes"),
    Variant("data-in-tmpfs", chapter="07", breaks=KEEPS_ORDERS,
            cause="The data directory is a tmpfs, which is empty at every start.",
            hint="What kind of file system holds the orders?",
            diagnose="docker exec <api> df <data>", shows="tmpfs",
            edit=("-v <volume>:<data>", "--tmpfs <data>:mode=1777"), cancels=("volume-owner",),
            in_state=True, report="Each time the API restarts, accounting loses all orders.",
            topic="volumes"),
    Variant("data-outside-volume", chapter="07", breaks=KEEPS_ORDERS,
            cause="The API writes to its container's writable layer, and the volume is unused.",
            hint="See which files the container has changed.",
            diagnose="docker diff <api>", shows="A .*/orders",
            edit=("DATA_DIR=<data>", "DATA_DIR=/tmp"),
            cancels=("volume-owner", "volume-read-only", "volume-target", "volume-name",
                     "data-in-tmpfs"),
            report="The nightly backup has not contained a new order for weeks.", topic="volumes"),
    Variant("mount-hides-files", chapter="07", breaks=PAGE,
            cause="A mount hides the files that the image has in the same directory.",
            hint="The image has the file that the container cannot find. What lies on top of it?",
            diagnose="docker inspect -f '{{.State.Error}} {{.HostConfig.Tmpfs}}' <web>",
            shows="no such file",
            edit=("<image> web", "--tmpfs /app <image> web"), in_state=True,
            report="We gave the shop some scratch space, and it has not come up since.",
            topic="volumes"),
    task("share-read-only", chapter="07",
         breaks=Goal("<app>-audit can read the orders and cannot change them",
                     "Keep a container <app>-audit running in which an auditor can read the live "
                     "orders as /audit/orders, but not change them.", _judge_backup),
         hint="Two containers can mount the same volume, each with its own options.",
         repair="docker run -d --name <app>-audit -v <volume>:/audit:ro busybox sleep 1d",
         topic="volumes"),
    # Networks
    Variant("no-shared-network", chapter="08", breaks=PAGE,
            cause="The two tiers share no network, so the API's name does not resolve.",
            hint="A container resolves only the names on its own networks.",
            diagnose=_NETWORKS, shows=r"<web>: <front>\n",
            edit=("--network <front> --network <back>", "--network <front>"),
            repair="docker network connect <back> <web>", in_state=True, spares_web=True,
            report="Each tier passed its own test, but no customer can order.", topic="networks"),
    Variant("localhost-url", chapter="08", breaks=PAGE,
            cause="In a container, localhost is that container, and not its neighbor or the host.",
            hint="Where does the web tier send its requests?",
            diagnose=_WEB_LOG, shows="localhost", edit=("http://<api>:", "http://localhost:"),
            spares_web=True,
            report="It works on the developer's laptop, without containers. Here every order "
                   "fails.", topic="networks"),
    Variant("loopback-bind", chapter="08", breaks=PAGE,
            cause="The API listens on its own loopback address, which no other container can "
                  "reach.",
            hint="An open port is not open to everyone. On which address does the API listen?",
            diagnose="docker exec <api> netstat -ltn", shows="127.0.0.1:<api_port>",
            edit=("PORT=<api_port>\n", "PORT=<api_port>\nBIND=127.0.0.1\n"), spares_web=True,
            report="The API's team swears that it answers, and the shop's team swears that it does "
                   "not.", topic="networks"),
    Variant("wrong-api-port", chapter="08", breaks=PAGE,
            cause="The API listens on its default port, and the web tier calls another.",
            hint="Compare the port that is called with the port that is open.",
            diagnose="docker exec <api> netstat -ltn", shows=":8000",
            edit=("PORT=<api_port>\n", ""),
            spares_web=True,
            report="We removed settings that looked unnecessary. Now the orders fail.",
            topic="networks"),
    Variant("renamed-container", chapter="08", breaks=PAGE,
            cause="The web tier calls the API by a name that no container or alias has.",
            hint="Read the name in the error letter by letter.",
            diagnose=_WEB_LOG, shows="bad address",
            edit=("http://<api>:", "http://<app>_<api_service>:"),
            spares_web=True,
            report="We copied the settings from an older installation, and no order gets through.",
            topic="networks"),
    Variant("stale-hosts-entry", chapter="08", breaks=PAGE,
            cause="An --add-host entry in /etc/hosts takes precedence over Docker's DNS server.",
            hint="To which address does the API's name resolve in the web tier, and who says so?",
            diagnose="docker exec <web> cat /etc/hosts", shows="127.0.0.2",
            edit=("--restart always", "--restart always --add-host <api>:127.0.0.2"),
            in_state=True, spares_web=True,
            report="Orders have failed since we moved the API here from another host.",
            topic="networks"),
    Variant("published-wrong-port", chapter="08", breaks=_PUBLISHED,
            cause="The published port leads to a container port on which nothing listens.",
            hint="A published port has two sides.",
            diagnose="docker port <web>", shows="<wrong_port>/tcp",
            edit=("::<port>", "::<wrong_port>"),
            in_state=True,
            report="Docker lists a port of the shop on this host, but my browser gets nothing from "
                   "it.", topic="networks"),
    Variant("expose-is-not-publish", chapter="08", breaks=_PUBLISHED,
            cause="--expose only documents a port; -p publishes it.",
            hint="Look for an arrow in the PORTS column.",
            diagnose="docker ps --filter name=<web> --format '{{.Names}} {{.Ports}}'",
            shows="<web> <port>/tcp",
            edit=("-p 127.0.0.1::<port>", "--expose <port>"), in_state=True,
            report="I was told that the shop's port is open, but I cannot find it on this host.",
            topic="networks"),
    Variant("api-on-public-network", chapter="08", breaks=ISOLATED,
            cause="The API is also attached to the visitors' network.",
            hint="Who is on which network?",
            diagnose=_NETWORKS, shows="<api>:.*<front>",
            edit=("  --network <back> ", "  --network <back> --network <front> "),
            cancels=("no-shared-network",), repair="docker network disconnect <front> <api>",
            in_state=True, topic="networks"),
)
# fmt: on

DOCKER = Scene(
    platform="docker",
    needs=("user-ids",),
    description="The container <web> serves the shop on port <port> and calls the container <api>.",
    files={
        "deploy.sh": _DEPLOY,
        "Dockerfile": DOCKERFILE,
        ".dockerignore": "*.env\n",
        "api.env": "PORT=<api_port>\nDATA_DIR=<data>\nTOKEN=<token>\n",
        "web.env": "PORT=<port>\nAPI_URL=http://<api>:<api_port>\nTOKEN=<token>\n",
        "catalog.txt": CATALOG,
        "server": SERVER,
    },
    prepare=SEED_VOLUME
    + """
docker network create <front>
docker network create <back_options> <back>
docker run -d --name <client> --network <front> --dns-search . --restart always busybox sleep 1d
""",
    companion=COMPANION,
    deploy="sh deploy.sh",
    redeploy="sh <directory>/deploy.sh",
    url="http://<web>:<port>",
    visit="docker exec <client>",
    first_hint="Start with what runs (docker ps -a), then read the logs of each tier in turn. "
    "If a container does not exist, run deploy.sh and read its errors.",
    roles=_shells,
    goals=(
        PAGE,
        GENUINE,
        KEEPS_ORDERS,
        NOT_ROOT,
        _PUBLISHED,
        ISOLATED,
        _RESTARTS,
        _NO_SECRET,
    ),
    variants=tuple(
        replace(fault, keeps=(_SELF_CONTAINED,)) if fault.topic == "images" else fault
        for fault in _FAULTS
    ),
    disturbance=restart_of(_containers),
)
