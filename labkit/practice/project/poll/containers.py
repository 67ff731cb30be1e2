"""The poll's own requirements on its image, and on its services."""

from __future__ import annotations

import re

from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.commands import recording
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.practice.project.compose import ComposeTrial
from labkit.practice.project.image_checks import expect_volume_kept
from labkit.practice.project.requirement import requirement
from labkit.practice.project.service_checks import expect_healthy, expect_private, health_status
from labkit.practice.project.trial import START_S, Trial
from labkit.practice.project.writes import ledger_of

REDIS_PING = r"(printf 'PING\r\nQUIT\r\n'; sleep 0.3) | timeout {wait_s} nc {host} {port}"
_GIVEN_GREETING = re.compile(r"(^|>)\s*Hello from a container[\s!.]*(<|$)", re.MULTILINE)


@requirement("The page has a greeting of your own")
def has_own_greeting(trial: Trial) -> Verdict:
    with recording():
        page = trial.page().strip()
    return expect(
        page and not _GIVEN_GREETING.search(page),
        expected="another greeting than `Hello from a container`",
        found=page.partition("\n")[0],
        hint="Change the greeting in the application's code, and save the file.",
    )


@requirement("A new container with the same volume has the votes")
def volume_keeps_votes(trial: Trial) -> Verdict:
    hint = "The application must store the votes in the directory that DATA_DIR names."
    if not trial.world.container(trial.name).env.get("DATA_DIR", "").startswith("/data"):
        hint = "The variable DATA_DIR says where the votes are stored. Set it to /data, with ENV."
    return expect_volume_kept(trial, hint)


@requirement("A vote is stored in Redis")
def uses_redis(trial: Trial) -> Verdict:
    ledger_of(trial).write()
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


def _states_no_port(trial: ComposeTrial) -> Verdict:
    redis = trial.services["redis"]
    is_open = redis.get("ports") or redis.get("network_mode") == "host"
    trial.blame(["redis"] if is_open else [], "ports", "network_mode")
    return expect_private(trial, ["redis has `ports`, or the host's network"] if is_open else [])


@requirement("Redis publishes no port", in_files=_states_no_port)
def is_redis_private(trial: ComposeTrial) -> Verdict:
    ports = {"6379"}  # a port of another service can expose it too
    for container in trial.world.containers(all=False):
        for bindings in (container.details["NetworkSettings"].get("Ports") or {}).values():
            ports.update(binding["HostPort"] for binding in bindings or ())
    pings = {port: REDIS_PING.format(host="127.0.0.1", port=port, wait_s=3) for port in ports}
    probes = [f"{ping} | sed 's/^/{port} /' &" for port, ping in pings.items()]
    replies = [line.split() for line in trial.visit(f"{' '.join(probes)} wait").stdout.splitlines()]
    exposed = sorted({words[0] for words in replies if words[1:2] in (["+PONG"], ["-NOAUTH"])})
    return expect_private(trial, [f"Redis answers on the host's port {p}" for p in exposed])


@requirement("The health check of web passes, and fails while Redis is down")
def notices_outage(trial: ComposeTrial) -> Verdict:
    if not (verdict := expect_healthy(trial)):
        return verdict
    trial.compose("stop redis")
    has_failed = health_status(trial)
    hint = "Request /healthz, and exit with an error unless its status is 200."
    if not has_failed and not trial.request("/healthz").exit_code:
        hint = "The application's /healthz must fail while Redis is down."
    return expect(has_failed, expected="it fails without Redis", found="it passes", hint=hint)
