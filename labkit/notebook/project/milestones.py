"""The milestones and their requirements. notebooks/project.md states them for the learner."""

from __future__ import annotations

import secrets
import shlex
import shutil
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.base.polling import wait_until
from labkit.notebook.common import requirements
from labkit.notebook.grading.state.errors import Missing
from labkit.notebook.grading.state.image_archive import layers_holding
from labkit.notebook.project.compose import ComposeTrial, StackTrial
from labkit.notebook.project.kubernetes import ChartTrial, KubeTrial
from labkit.notebook.project.trial import PORT, START_S, Trial, Unmet, require, tail

__all__ = ["MILESTONES", "Milestone", "Requirement"]

_HOST = "poll.test"
_STOP_S = 8
_DRAIN_S = 3.0


@dataclass(frozen=True)
class Requirement(requirements.Requirement[Any]):
    """A requirement of a milestone. Its symptom is a hint.

    Those after an unmet gate are not checked. One that `needs_user_ids` is left out in a lab that
    runs containers only as root.
    """

    is_gate: bool = False
    needs_user_ids: bool = False


@dataclass(frozen=True)
class Milestone:
    """A step of the project, which applies one chapter."""

    number: int
    chapter: str
    title: str
    trial: type[Trial]
    requirements: tuple[Requirement, ...]

    @property
    def goals(self) -> list[Requirement]:
        """The requirements that the previous milestone does not meet already."""
        earlier = [m for m in MILESTONES[: self.number - 1] if m.trial is self.trial]
        known = {BUILDS} if self.number > 1 else set()
        known.update(*(milestone.requirements for milestone in earlier))
        return [requirement for requirement in self.requirements if requirement not in known]


def _requirement(
    title: str, hint: str, **flags: Any
) -> Callable[[Callable[[Any], object]], Requirement]:
    """Turn a function that raises Unmet into a requirement."""

    def declare(function: Callable[[Any], object]) -> Requirement:
        def judge(trial: Trial) -> str:
            try:
                function(trial)
            except Missing as error:
                problem = f"expected that {error.expected}, but {error.found}"
            except (Unmet, Conflict, NotFound, InvalidParameter) as error:
                problem = str(error)  # the last three: a container ended, or a file is unreadable
            else:
                return ""
            return problem.replace(trial.name, "poll") or requirements.UNMET

        return Requirement(title, hint, judge, **flags)

    return declare


def _require_in_all(trial: Trial, script: str, problem: str) -> None:
    """Require that a shell script succeeds in every instance of the application."""
    for service in ("web", "redis") if isinstance(trial, KubeTrial) else ("web",):
        trial.shell(service)
        for shell in trial.shells(service):
            require(not shell(["sh", "-c", script]).exit_code, f"{service} {problem}")


# -- the image -----------------------------------------------------------------------------------

BUILDS = _requirement(
    "The Dockerfile builds",
    "`touch Dockerfile` creates it. It holds instructions such as FROM, and no `%%docker` line. "
    "`docker build -t poll:1 .` shows the whole output.",
    is_gate=True,
)(Trial.build)


@_requirement(
    f"A container of the image serves the page on port {PORT}",
    "The image needs Flask, app.py, and a CMD that starts it.",
    is_gate=True,
)
def _serves(trial: Trial) -> None:
    trial.deploy()
    trial.page()


@_requirement(
    "The page has a greeting of your own", "Change GREETING in app.py, and save the file."
)
def _own_greeting(trial: Trial) -> None:
    require("Hello from a container" not in trial.page(), "it says: Hello from a container")


@_requirement(
    "The application does not run as root",
    "USER in a Dockerfile, or runAsUser in a Pod, selects another user.",
    needs_user_ids=True,
)
def _not_root(trial: Trial) -> None:
    # The server's own processes are read, because an entrypoint may have changed the user.
    script = """for process in /proc/[0-9]*; do
        grep -qsE '^(python|flask|gunicorn|redis)' $process/comm || continue
        ! grep -qs '^Uid:.0[^0-9]' $process/status || exit 1
    done"""
    _require_in_all(trial, script, "runs as root")


@_requirement(
    "A change to app.py does not install Flask again",
    "A changed file repeats every later step. Copy requirements.txt, install, then copy the rest.",
)
def _cached(trial: Trial) -> None:
    times = set()
    for version in (2, 3):
        image = _build_variant(trial, version, "app.py", f"\n# {trial.name} {version}\n")
        find = "/ -xdev -path */flask/__init__.py -exec stat -c %Y {} +"
        times.add(trial.run(f"docker run --rm -u 0 --entrypoint find {image} {find}"))
    require(len(times) == 1, "the second build ran pip again")


@_requirement(
    "A file .env with a password stays out of the image",
    "Copy only what is needed, or run `echo .env >> .dockerignore`. A later `rm` only hides it.",
)
def _no_secret(trial: Trial) -> None:
    password = secrets.token_hex(16)
    image = _build_variant(trial, 4, ".env", f"\nPASSWORD={password}\n")
    if trial.world.image(image)["RootFS"] != trial.world.image(trial.image)["RootFS"]:
        archive = trial.scratch / "image.tar"
        trial.set_up(f"docker save -o {shlex.quote(str(archive))} {image}")
        layers = layers_holding(archive.read_bytes(), password.encode())
        require(not layers, "a layer of the image has the password")


def _build_variant(trial: Trial, version: int, name: str, addition: str) -> str:
    """Build a copy of the project in which one file has an addition, and return the image."""
    context, image = trial.scratch / str(version), f"{trial.name}:{version}"
    ignore = shutil.ignore_patterns(".git", ".venv", "venv")
    try:
        shutil.copytree(trial.directory, context, symlinks=True, ignore=ignore)
        path = context / name
        content = path.read_bytes() if path.exists() else b""
        path.unlink(missing_ok=True)  # it may be a link to the learner's file
        path.write_bytes(content + addition.encode())
    except OSError as error:
        raise Unmet(f"cannot copy the project: {error}") from None
    trial.build(image, context)
    return image


@_requirement(
    "`docker stop` ends it cleanly",
    'SIGTERM goes to PID 1, so that must be Python and not a shell: CMD ["python", "app.py"].',
)
def _stops(trial: Trial) -> None:
    trial.run(f"docker stop -t {_STOP_S} {trial.name}")
    status = trial.world.container(trial.name).exit_code
    require(status == 0, f"it was killed, and has the exit status {status}")


@_requirement(
    "With a new volume at /data, a vote is counted",
    "A new volume copies the owner of the image's /data. Create it for your user, before USER.",
    is_gate=True,
)
def _votes_with_volume(trial: Trial) -> None:
    trial.deploy(f"-v {trial.name}:/data")
    trial.vote()


@_requirement(
    "A new container with the same volume has the votes",
    "The application writes to the directory in the variable DATA_DIR. Set it with ENV.",
)
def _volume_keeps_votes(trial: Trial) -> None:
    _require_votes_survive(trial, lambda: trial.deploy(f"-v {trial.name}:/data"))


def _require_votes_survive(trial: Trial, disturb: Callable[[], None]) -> None:
    before = trial.vote()
    disturb()
    after = trial.votes()
    require(after == before, f"the totals were {before}, and now are {after}")


# -- any deployment with Redis -------------------------------------------------------------------


def _loads(title: str, hint: str) -> Requirement:
    return _requirement(title, hint, is_gate=True)(lambda trial: trial.load())


@_requirement(
    "It starts, and the page answers on a published port",
    f"Publish the container's port {PORT}. REDIS_HOST is the name of the service.",
    is_gate=True,
)
def _publishes(trial: ComposeTrial) -> None:
    ports = [port["target"] for port in trial.services["web"].get("ports") or ()]
    require(PORT in ports, f"web does not publish its port {PORT}")
    trial.deploy()
    trial.page()


@_requirement(
    "A vote is stored in Redis",
    "Give web the variable REDIS_HOST, with the value redis.",
    is_gate=True,
)
def _uses_redis(trial: Trial) -> None:
    trial.vote()
    keys = trial.shell("redis")(["redis-cli", "dbsize"]).stdout.strip()
    require(keys.isdigit() and int(keys), "Redis is empty after a vote")


@_requirement("Redis publishes no port", "Services reach each other without `ports`.")
def _redis_private(trial: ComposeTrial) -> None:
    require(
        not trial.services["redis"].get("ports"), "anyone who reaches the host can change votes"
    )


@_requirement(
    "The votes survive when Redis is replaced",
    "Redis writes to /data. Mount a named volume there, or in Kubernetes a PersistentVolumeClaim.",
)
def _redis_keeps_votes(trial: ComposeTrial | KubeTrial) -> None:
    _require_votes_survive(trial, trial.replace_redis)


@_requirement("At least two replicas of web run", "Set `replicas`.")
def _replicated(trial: Trial) -> None:
    wait_until(lambda: len(trial.shells("web")) > 1, START_S / 3, every_s=0.5)
    require(len(trial.shells("web")) > 1, "only one runs")


# -- health --------------------------------------------------------------------------------------


@_requirement(
    "web waits until Redis is healthy",
    "Give redis a health check (`redis-cli ping`), and web a `depends_on` with a condition.",
)
def _waits_for_redis(trial: ComposeTrial) -> None:
    dependency = (trial.services["web"].get("depends_on") or {}).get("redis") or {}
    require(dependency.get("condition") == "service_healthy", "it does not wait for that")


@_requirement("web starts again after a crash", "Give it a restart policy.")
def _restarts(trial: ComposeTrial) -> None:
    before = trial.containers("web")[0]
    trial.world.exec(before.id, ["sh", "-c", "kill -INT 1"])  # Python ends with an exception

    def has_restarted() -> bool:
        return trial.world.container(before.id).started_at != before.started_at

    if not wait_until(has_restarted, START_S / 3, every_s=0.3):
        trial.deploy()
        raise Unmet("it stayed down")


@_requirement(
    "The health check of web passes, and fails while Redis is down",
    "Request /healthz. The official image has Python, but neither curl nor wget.",
)
def _notices_outage(trial: ComposeTrial) -> None:
    trial.page()
    health = trial.containers("web")[0].details["Config"].get("Healthcheck") or {}
    form, *command = health.get("Test") or ["NONE"]
    require(form != "NONE", "web has no health check")
    command = ["sh", "-c", *command] if form == "CMD-SHELL" else command
    result = trial.shell("web")(command)
    require(not result.exit_code, f"it fails although the page works: {tail(result.output, 2)}")
    trial.compose("stop redis")
    require(trial.shell("web")(command).exit_code, "it passes although no vote can be counted")


@_requirement(
    "No request fails while the tasks of web are replaced",
    "Swarm sends requests to a new task at once, unless it has a health check.",
)
def _updates_stack(trial: StackTrial) -> None:
    with trial.traffic():
        trial.update("web")


# -- Kubernetes ----------------------------------------------------------------------------------


@_requirement(
    "The cluster accepts them, and the Service web answers on port 80",
    "If a Pod does not start, repair that first. If all run, check each Service's selector, and "
    f"that web's targetPort is {PORT}.",
    is_gate=True,
)
def _service_answers(trial: KubeTrial) -> None:
    trial.deploy()
    trial.page()


@_requirement(
    "A Pod of web keeps answering for a few seconds after its deletion",
    "Nodes learn late that a Pod is going. A preStop hook that sleeps for 5 seconds covers that.",
)
def _drains(trial: KubeTrial) -> None:
    trial.kubectl("rollout status deployment/web --timeout=90s")
    pod = trial.pods("web")[0]
    request = f"timeout 1 wget -qO- http://{pod['status'].get('podIP')}:{PORT}/"
    wait_until(lambda: not trial.visit(request).exit_code, START_S, every_s=0.5)
    trial.kubectl(f"delete pod {pod['metadata']['name']} --wait=false")
    deleted_at = time.monotonic()  # a slow machine can only lengthen what is measured
    wait_until(lambda: bool(trial.visit(request).exit_code), _DRAIN_S, every_s=0.2)
    elapsed_s = time.monotonic() - deleted_at
    require(elapsed_s >= _DRAIN_S, f"it stopped after {elapsed_s:.1f} s")


@_requirement(
    "No request fails during a rollout",
    "A Pod without a readiness probe gets requests before it listens.",
)
def _rolls_out(trial: KubeTrial) -> None:
    trial.kubectl("rollout status deployment/web --timeout=90s")
    with trial.traffic():
        trial.kubectl("rollout restart deployment/web")
        trial.kubectl("rollout status deployment/web --timeout=150s")


@_requirement(
    "A release that cannot reach Redis gets no requests",
    "The readiness probe must request /healthz: an open port proves too little.",
)
def _holds_back_bad_release(trial: KubeTrial) -> None:
    def new_pods() -> list[dict[str, Any]]:
        return [pod for pod in trial.pods("web") if pod["metadata"]["name"] not in old]

    def is_listening() -> bool:
        addresses = filter(None, (pod["status"].get("podIP") for pod in new_pods()))
        requests = (f"timeout 3 wget -qO- http://{address}:{PORT}/" for address in addresses)
        return any("503" in trial.visit(request).stderr for request in requests)

    def is_ready() -> bool:
        return any(s["ready"] for p in new_pods() for s in p["status"].get("containerStatuses", ()))

    old = {pod["metadata"]["name"] for pod in trial.pods("web")}
    with trial.traffic():
        trial.kubectl("set env deployment/web REDIS_HOST=127.0.0.1")
        wait_until(is_listening, START_S, every_s=0.5)
        container = trial.pods("web")[0]["spec"]["containers"][0]
        probe = container.get("readinessProbe") or {}
        wait_s = probe.get("initialDelaySeconds", 0) + probe.get("periodSeconds", 0) + 2
        require(not wait_until(is_ready, min(wait_s, START_S), every_s=0.5), "its Pod became ready")


def _through_gateway(trial: KubeTrial, host: str) -> tuple[bool, str]:
    """Return whether the application answers for a host name, and else what went wrong."""
    for gateway in trial.world.objects("gateways.gateway.networking.k8s.io", trial.name):
        for address in gateway.get("status", {}).get("addresses") or ():
            url = f"http://{address['value']}/votes"
            response = trial.visit(f"timeout 3 wget -qO- --header Host:{host} {url}")
            return not response.exit_code, response.stderr.strip()
    return False, "the Gateway has no address; is its gatewayClassName nginx?"


@_requirement(
    f"A Gateway on port 80 sends requests for {_HOST} to web",
    "An HTTPRoute names the Gateway in parentRefs, and the Service and its port 80 in backendRefs.",
    is_gate=True,
)
def _routes(trial: KubeTrial) -> None:
    for kind in ("Gateway", "HTTPRoute"):
        require(any(obj["kind"] == kind for obj in trial.objects), f"there is no {kind}")

    def rejections() -> list[str]:
        return [
            f"the HTTPRoute has {condition['type']}=False: {condition.get('message', '')}"
            for route in trial.world.objects("httproutes.gateway.networking.k8s.io", trial.name)
            for parent in route.get("status", {}).get("parents") or ()
            for condition in parent["conditions"]
            if condition["status"] == "False"
        ]

    def is_routed() -> bool:
        return _through_gateway(trial, _HOST)[0]

    # A route is also rejected for a moment if it was created before its Service.
    wait_until(is_routed, START_S / 6, every_s=0.5)
    wait_until(lambda: is_routed() or bool(rejections()), START_S * 2, every_s=0.5)
    has_answered, error = _through_gateway(trial, _HOST)
    require(has_answered, "\n".join([error, *rejections()]))


@_requirement("Requests for other host names do not reach web", "Give the HTTPRoute `hostnames`.")
def _routes_one_host(trial: KubeTrial) -> None:
    require(not _through_gateway(trial, "other.test")[0], "web answers for other.test")


def _confined(title: str, hint: str, script: str, problem: str) -> Requirement:
    return _requirement(title, hint)(lambda trial: _require_in_all(trial, script, problem))


_LEAST_PRIVILEGE = (
    _confined(
        "The root file systems are read-only",
        "Set readOnlyRootFilesystem in each container's securityContext.",
        "grep -q '^[^ ]* / [^ ]* ro' /proc/mounts",
        "can write to its root file system",
    ),
    _confined(
        "The containers have no capabilities, and cannot gain privileges",
        "Drop ALL capabilities, and set allowPrivilegeEscalation to false.",
        "grep -q '^CapBnd:.0*$' /proc/1/status && grep -q '^NoNewPrivs:.1' /proc/1/status",
        "has capabilities, or may gain privileges",
    ),
    _confined(
        "The Pods have no token for the Kubernetes API",
        "Set automountServiceAccountToken to false in each Pod.",
        "test ! -e /var/run/secrets/kubernetes.io/serviceaccount/token",
        "has a token",
    ),
)


@_requirement(
    "Only web can connect to Redis",
    "A NetworkPolicy selects Redis' Pod, and allows ingress from the Pods of web.",
)
def _redis_isolated(trial: KubeTrial) -> None:
    reply = trial.visit(r"printf 'PING\r\nQUIT\r\n' | timeout 3 nc redis 6379").stdout
    require(not reply, "another Pod got an answer from Redis")


@_requirement("The value `replicas` sets the number of Pods of web", "Use {{ .Values.replicas }}.")
def _replicas_value(trial: ChartTrial) -> None:
    count = 1 if len(trial.pods("web")) > 1 else 2
    trial.upgrade(f"replicas={count}")
    wait_until(lambda: len(trial.pods("web")) == count, START_S / 3, every_s=0.5)
    actual = len(trial.pods("web"))
    require(actual == count, f"with --set replicas={count}, there are {actual}")


@_requirement(
    "The value `greeting` sets the page's heading",
    "Pass it to web in the variable GREETING. Pods are replaced only if their template changes.",
)
def _greeting_value(trial: ChartTrial) -> None:
    greeting = f"Hello-{secrets.token_hex(2)}"
    trial.upgrade(f"greeting={greeting}")
    trial.kubectl("rollout status deployment/web --timeout=150s")
    is_shown = wait_until(lambda: greeting in trial.page(), START_S / 3, every_s=0.5)
    require(is_shown, f"with --set greeting={greeting}, the page does not show it")


@_requirement("The value `image` sets the image of web", "Use {{ .Values.image }}.")
def _image_value(trial: ChartTrial) -> None:
    trial.values = "--set image=registry.example/poll:2"
    require(b"registry.example/poll:2" in trial.read()["chart"], f"{trial.values} has no effect")


_SERVICES = "The two services are named web and redis."
_COMPOSE = (
    BUILDS,
    _loads(
        "compose.yaml describes web and redis",
        f"{_SERVICES} `docker compose config` reads the file.",
    ),
    _publishes,
    _uses_redis,
)
_MANIFESTS = (
    BUILDS,
    _loads(
        "The manifests in k8s describe web and redis",
        "Each has a Deployment and a Service. A line `---` separates two objects in a file.",
    ),
    _service_answers,
    _uses_redis,
)
_STACK = _loads(
    "stack.yaml describes web and redis",
    "A stack has no `build`, and no condition in `depends_on`.",
)
_CHART = _loads(
    "The chart renders manifests for web and redis", "`helm template ./chart` shows them."
)

MILESTONES = (
    Milestone(1, "00", "Your first image", Trial, (BUILDS, _serves, _own_greeting)),
    Milestone(
        2,
        "05",
        "A good Dockerfile",
        Trial,
        (BUILDS, _serves, _not_root, _stops, _cached, _no_secret),
    ),
    Milestone(
        3,
        "07",
        "Data that survives",
        Trial,
        (BUILDS, _serves, _not_root, _votes_with_volume, _volume_keeps_votes),
    ),
    Milestone(4, "09", "Compose", ComposeTrial, (*_COMPOSE, _redis_private, _redis_keeps_votes)),
    Milestone(
        5, "10", "Health", ComposeTrial, (*_COMPOSE, _waits_for_redis, _restarts, _notices_outage)
    ),
    Milestone(
        6,
        "14",
        "A stack",
        StackTrial,
        (BUILDS, _STACK, _publishes, _uses_redis, _replicated, _updates_stack, _redis_keeps_votes),
    ),
    Milestone(7, "16", "Manifests", KubeTrial, (*_MANIFESTS, _replicated)),
    Milestone(
        8,
        "16",
        "A rollout without failed requests",
        KubeTrial,
        (*_MANIFESTS, _drains, _rolls_out, _holds_back_bad_release),
    ),
    Milestone(9, "17", "A route", KubeTrial, (*_MANIFESTS, _routes, _routes_one_host)),
    Milestone(10, "18", "A claim", KubeTrial, (*_MANIFESTS, _redis_keeps_votes)),
    Milestone(
        11,
        "21",
        "Least privilege",
        KubeTrial,
        (*_MANIFESTS, _not_root, *_LEAST_PRIVILEGE, _redis_isolated),
    ),
    Milestone(
        12,
        "23",
        "A chart",
        ChartTrial,
        (
            BUILDS,
            _CHART,
            _service_answers,
            _uses_redis,
            _replicas_value,
            _greeting_value,
            _image_value,
        ),
    ),
)
