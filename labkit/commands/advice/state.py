"""Advice on the state of the container or service that a line names.

This module decides only when to look, and which findings to show. The rules are those of `explain`.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Collection, Iterable, Sequence
from functools import partial
from itertools import islice

from labkit.base.types import Json
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.docker_facts import COMPOSE_SERVICE, Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.endings import KILLED, is_kill_or_crash
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import Finding, Subject, try_next, unix_time
from labkit.client.targets.selection import DEFAULT_NODE
from labkit.commands.explain.containers import (
    connection_faults,
    failure_findings,
    health_findings,
    outdated,
)
from labkit.commands.explain.exits import INTERRUPTED, early_success, recent_endings
from labkit.commands.explain.named import Rules, findings_of
from labkit.commands.explain.observation import Observation
from labkit.commands.explain.output import RUN_OPTION, output_findings
from labkit.commands.explain.stale_images import changed_sources

_RECENT_S = 60.0
_WATCH_S = 1.5
_EXPLAINED = (
    DockerKind.START_FAILED,
    DockerKind.STOP_TIMEOUT,
    DockerKind.OUT_OF_MEMORY,
    DockerKind.FAILED,
    DockerKind.ENDED_AT_ONCE,
)
"""The exits whose cause is known."""
_UNEXPLAINED = (
    DockerKind.UNEXPLAINED_EXIT,
    DockerKind.STOPPED,
    DockerKind.FINISHED,
    DockerKind.KILLED_WITH_NODE,
)


def findings_at(engine: EngineEvidence, subject: Subject, rules: Rules) -> list[Finding]:
    """Return what these rules find, and may show, on an object of the engine."""
    with Facts(engine.client.selection, engine.client) as facts:
        return findings_of(facts, subject, rules)


def first_advice(findings: Sequence[Finding]) -> str | None:
    return try_next(findings[0]) if findings else None


def container_at(engine: EngineEvidence, details: Json) -> Container:
    return Container(details, _node(engine))


def _node(engine: EngineEvidence) -> str:
    return engine.client.lab_node or DEFAULT_NODE


def _observed(
    engine: EngineEvidence, details: Json, rule: Callable[[Observation], Iterable[Finding]]
) -> list[Finding]:
    container = container_at(engine, details)
    return findings_at(
        engine, container.subject, lambda context: rule(Observation(context, container))
    )


def exit_advice(findings: Sequence[Finding], also: Collection[DockerKind] = ()) -> str | None:
    """Return a container's exit after its cause. Without one, it must be of the kinds `also`."""
    exits = [item for item in findings if item.kind in (*_EXPLAINED, *_UNEXPLAINED)]
    if not exits:
        return None
    ending = exits[0]
    causes = [item for item in findings[: findings.index(ending)] if item.is_fault]
    if causes or ending.kind in _EXPLAINED:
        ending = ending.with_evidence(output=())  # the log has nothing to add
    elif ending.kind not in also:
        return None
    return ". ".join(map(try_next, [*causes[:1], ending])).replace("?. ", "? ")


def explain_exit(
    details: Json, engine: EngineEvidence, also: Collection[DockerKind] = ()
) -> str | None:
    """Return why a container is not running, if that is known or of the kinds `also`."""
    if not details or container_at(engine, details).is_live:
        return None
    return exit_advice(_observed(engine, details, failure_findings), also)


def explain_not_running(details: Json, engine: EngineEvidence) -> str | None:
    """Return whatever is known about the exit of a container that the user takes for running."""
    return explain_exit(details, engine, _UNEXPLAINED)


def explain_output(details: Json, output: str, engine: EngineEvidence) -> str | None:
    """Return the cause that the output of a container's failed process shows, or None."""
    container = container_at(engine, details)
    return first_advice(
        findings_at(
            engine,
            container.subject,
            lambda context: islice(output_findings(context, container, output), 1),
        )
    )


def explain_outdated(details: Json, engine: EngineEvidence) -> str | None:
    """Return how a container lags behind its image's tag, its sources or its settings' files."""
    return first_advice(_observed(engine, details, outdated))


def explain_stale_image(tag: str, mounted: Sequence[str], engine: EngineEvidence) -> str | None:
    """Return which sources have changed since a tag was built, apart from the `mounted` ones."""
    image = Subject("image", tag)
    return first_advice(
        findings_at(engine, image, lambda _: changed_sources(image, tag, mounted, engine))
    )


def explain_health(details: Json, engine: EngineEvidence) -> str | None:
    """Return why a container's health check fails, or None."""
    return first_advice(_observed(engine, details, health_findings))


def explain_log(name: str, engine: EngineEvidence) -> str | None:
    """Return why a container has exited, or why its connections fail."""
    details = engine.inspect(name)
    if not details:  # it was removed since, or the engine does not answer
        return None
    if details["State"]["Status"] == "running":
        return first_advice(_observed(engine, details, connection_faults)[-1:])
    is_silent = details["State"]["ExitCode"] and engine.has_empty_log(name)
    return explain_exit(details, engine, _UNEXPLAINED if is_silent else ())


def explain_recent_exit(name: str, engine: EngineEvidence) -> str | None:
    """Return why a container has just exited in the background, where its output went unseen."""
    details = engine.inspect(name)
    if not details:
        return None
    container, state = container_at(engine, details), details["State"]
    was_watched = container.config.get("AttachStdout") and not container.label(COMPOSE_SERVICE)
    if was_watched or time.time() - unix_time(state["FinishedAt"]) > _RECENT_S:
        return None
    has_failed = state["ExitCode"] not in (0, *INTERRUPTED)
    return explain_exit(details, engine, [DockerKind.UNEXPLAINED_EXIT] if has_failed else ())


def watch_start(name: str, engine: EngineEvidence) -> str | None:
    """Return why a new container has exited. Wait for that only if its settings suggest it."""
    details = engine.inspect(name)
    if not details:
        return None
    container = container_at(engine, details)
    command = " ".join(container.config.get("Cmd") or ())
    has_password = re.search("_PASSWORD|_AUTH_METHOD", " ".join(container.variables))
    lacks_password = command in ("postgres", "mysqld", "mariadbd") and not has_password
    if lacks_password or RUN_OPTION.match(command) or early_success(container):
        age_s = time.time() - unix_time(details["State"]["StartedAt"])
        engine.wait_for_exit(name, min(_WATCH_S, _WATCH_S - age_s))
    elif container.state == "running":
        return None
    return explain_recent_exit(name, engine)


def _just_ended(engine: EngineEvidence, code: int, filters: dict[str, list[str]]) -> list[Finding]:
    rules = partial(recent_endings, node=_node(engine), code=code, filters=filters)
    return findings_at(engine, Subject("node", _node(engine)), rules)


def explain_slow_stop(engine: EngineEvidence, **filters: list[str]) -> str | None:
    """Return which of the containers that a line has just stopped had to be killed, or None."""
    findings = _just_ended(engine, KILLED, filters)
    return first_advice([item for item in findings if item.kind is DockerKind.STOP_TIMEOUT])


def explain_signalled_run(image: str, code: int, engine: EngineEvidence) -> str | None:
    """Return why a `run` has just ended with the code of a kill or a crash, or None."""
    if not is_kill_or_crash(code):
        return None
    return first_advice(_just_ended(engine, code, {"image": [image]}))
