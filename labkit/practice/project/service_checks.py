"""The requirements on `web` and `redis` as services. Kubernetes' milestones share some of them."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from dataclasses import replace

from labkit.base.types import JsonDict
from labkit.lessons.checks.availability import expect_no_failures
from labkit.lessons.checks.checks import Verdict, check, eventually, expect
from labkit.lessons.checks.probes import expect_failing_health_check
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.practice.project.compose import ComposeTrial, StackTrial
from labkit.practice.project.image_checks import expect_page, expect_votes_survive
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.trial import PORT, START_S, Trial

REDIS_PING = r"(printf 'PING\r\nQUIT\r\n'; sleep 1) | timeout 3 nc {host} {port}"
_HEALTH_TIMEOUT_S = 30.0


@check(title="compose.yaml describes web and redis")
def has_compose_file(trial: ComposeTrial) -> bool:
    trial.load()
    return True


@check(title="stack.yaml describes web and redis")
def has_stack_file(trial: StackTrial) -> bool:
    trial.load()
    return True


@check(title="It starts, and the page answers on a published port")
def publishes(trial: ComposeTrial) -> Verdict:
    ports = [port["target"] for port in trial.services["web"].get("ports") or ()]
    if PORT not in ports:
        return expect(
            False,
            expected=f"web publishes its port {PORT}",
            found=f"it publishes {ports or 'none'}",
            hint=f'In `ports`, the host\'s port comes first: "8000:{PORT}".',
        )
    trial.deploy()
    return expect_page(trial) and trial.expect_available(trial.url, "Each replica must answer.")


@check(title="A vote is stored in Redis")
def uses_redis(trial: Trial) -> Verdict:
    trial.vote()
    eventually(lambda: expect(trial.shell("redis"), expected="", found=""), START_S / 3)
    keyspace = trial.shell("redis")(["redis-cli", "info", "keyspace"]).stdout
    if "Keyspace" not in keyspace:
        raise CannotJudge(
            "redis-cli cannot read your Redis",
            hint="if it has a password, give its container that in the variable REDISCLI_AUTH",
        )
    hint = "Give web the variable REDIS_HOST, with the value redis."
    if any(container.env.get("REDIS_HOST") for container in trial.containers("web")):
        hint = "The application must store the votes in the server that REDIS_HOST names."
    return expect("keys=" in keyspace, expected="a key after a vote", found="none", hint=hint)


@check(title="Redis publishes no port")
def is_redis_private(trial: ComposeTrial) -> Verdict:
    # The host's network, or a port of another service, can expose it too.
    ports = {"6379"}
    for container in trial.world.containers(all=False):
        for bindings in (container.details["NetworkSettings"].get("Ports") or {}).values():
            ports.update(binding["HostPort"] for binding in bindings or ())
    exposures = ["redis has `ports`"] if trial.services["redis"].get("ports") else []
    for port in sorted(ports):
        reply = trial.visit(REDIS_PING.format(host="127.0.0.1", port=port)).stdout
        if reply.startswith(("+PONG", "-NOAUTH")):
            exposures.append(f"Redis answers on the host's port {port}")
    return expect(
        not exposures,
        expected="only other services reach Redis",
        found="; ".join(exposures),
        hint="Services reach each other by name, without a port on the host.",
    )


@check(title="The votes survive when Redis is replaced")
def redis_keeps_votes(trial: ComposeTrial | KubeTrial) -> Verdict:
    storage = "PersistentVolumeClaim" if isinstance(trial, KubeTrial) else "named volume"
    hint = f"Redis must save to /data, and a {storage} must be mounted there."
    return expect_votes_survive(trial, trial.replace_redis, hint)


@check(title="The votes are not in a bind mount")
def has_no_bound_data(trial: ComposeTrial) -> Verdict:
    before = trial.vote()
    trial.compose("down --volumes")
    trial.compose("up -d")
    return expect(
        trial.votes() != before,
        expected="the votes are deleted with the volumes",
        found="they are still there",
        hint="A source that begins with ./ is a bind mount. Give a name, and list it in `volumes`.",
    )


@check(title="At least two replicas of web run", wait_s=START_S / 3)
def is_replicated(trial: Trial) -> Verdict:
    count = len(trial.shells("web"))
    return expect(count > 1, expected="2 or more running `replicas`", found=count)


@check(title="web waits until Redis is healthy")
def waits_for_redis(trial: ComposeTrial) -> Verdict:
    dependency = (trial.services["web"].get("depends_on") or {}).get("redis") or {}
    return expect(
        dependency.get("condition") == "service_healthy",
        expected="web depends on redis, with the condition service_healthy",
        found=dependency.get("condition", "it does not depend on redis"),
        hint="`depends_on` takes a condition, which needs a health check of redis.",
    )


@check(title="Redis is not healthy before it listens")
def tests_redis(trial: ComposeTrial) -> Verdict:
    config = trial.running("redis")[0].details["Config"]
    test = (config.get("Healthcheck") or {}).get("Test") or []
    verdict = expect_failing_health_check(trial.world, config["Image"], test, faults={})
    return replace(verdict, hint="Give redis a health check that runs `redis-cli -e ping`.")


@check(title="web starts again after a crash")
def restarts(trial: ComposeTrial) -> Verdict:
    before = trial.running("web")[0]
    # `docker kill` would count as a deliberate stop, after which no policy restarts it.
    if trial.on_host(f"kill -KILL {before.pid}").exit_code:
        raise CannotJudge("the check could not kill the process of web")

    def has_restarted() -> Verdict:
        container = trial.world.container(before.id)
        return expect(
            container.started_at != before.started_at,
            expected="web runs again after its process was killed",
            found=f"it is {container.state}",
            hint="Give it a restart policy.",
        )

    verdict = eventually(has_restarted, START_S / 4)
    if not verdict.passed:
        trial.set_up(f"docker start {before.id}")  # for the next requirement
    return verdict


@check(title="The health check of web passes, and fails while Redis is down")
def notices_outage(trial: ComposeTrial) -> Iterator[Verdict]:
    trial.page()
    web = trial.running("web")[0]
    form, *command = (web.details["Config"].get("Healthcheck") or {}).get("Test") or ["NONE"]
    if form == "NONE":
        yield expect(False, expected="a `healthcheck` for web", found="it has none")
        return
    shell = ["sh", "-c"] if form == "CMD-SHELL" else []
    line = shlex.join(["docker", "exec", web.name, *shell, *command])
    status = trial.attempt(line, timeout_s=_HEALTH_TIMEOUT_S).exit_code
    hint = "The image lacks that program." if status in (126, 127) else ""
    yield expect(not status, expected="it passes while the page works", found="it fails", hint=hint)
    if status:
        return
    trial.compose("stop redis")
    has_failed = trial.attempt(line, timeout_s=_HEALTH_TIMEOUT_S).exit_code
    hint = "Request /healthz, and exit with an error unless its status is 200."
    if not has_failed and not trial.request("/healthz").exit_code:
        hint = "The application's /healthz must fail while Redis is down."
    yield expect(has_failed, expected="it fails without Redis", found="it passes", hint=hint)


@check(title="No request fails while the tasks of web are replaced")
def updates_stack(trial: StackTrial) -> Verdict:
    hint = "Another task must serve while one stops, and that one must finish its requests."
    if not trial.running("web")[0].details["Config"].get("Healthcheck"):
        hint = "Swarm sends requests to a new task at once, unless it has a health check."
    with trial.measure(f"{trial.name}_web") as load:
        trial.update("web")
    return expect_no_loss(load, hint)


def expect_no_loss(load: JsonDict, hint: str) -> Verdict:
    """Judge the result of `Trial.measure`. A failure names its cause, if the record shows one."""
    causes = [cause["cause"] for cause in load["causes"]]
    if load["problem"] or set(causes) == {"machine"}:
        reason = load["problem"] or "requests timed out while the machine was overloaded"
        raise CannotJudge(reason, hint="check again")
    verdict = expect_no_failures(load["answered"], load["failed"], hint=hint)
    sentences = [cause["sentence"] for cause in load["causes"] if cause["cause"] != "unknown"]
    return replace(verdict, found="\n".join([verdict.found, *sentences]))
