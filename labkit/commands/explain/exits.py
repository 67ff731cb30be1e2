"""Why a container does not run, or has been restarted."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from shlex import join

from labkit.client.diagnosis.docker_facts import (
    COMPOSE_SERVICE,
    SWARM_SERVICE,
    Container,
    docker_command,
)
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.docker_messages import advise
from labkit.client.diagnosis.endings import Ending, describe_code, ending_of, endings, just_ended
from labkit.client.diagnosis.findings import Finding, Severity, ago, quoted, unix_time
from labkit.client.diagnosis.health import has_just_restarted
from labkit.client.diagnosis.logs import LINES_READ, last_error
from labkit.client.diagnosis.model import listed
from labkit.client.diagnosis.processes import SHELLS
from labkit.commands.explain.context import Context
from labkit.commands.explain.observation import SHIM_DIED, Observation, dependencies
from labkit.commands.explain.output import output_findings
from labkit.commands.explain.programs import quoted_log

INTERRUPTED = (130, 137, 143)
"""The exit codes of the signals that come from outside, so that no log explains them."""
_AT_ONCE_S = 5.0
_DAEMONIZES = re.compile(
    r"(\bnginx|service \S+ start|ctl start| &|--daemonize yes)$|\bhttpd(?!.*-\w*[fD])( |$)"
)


def exit_findings(seen: Observation, *, is_explained: bool) -> Iterator[Finding]:
    """Yield why a container is not running. `is_explained` means that a cause is known already."""
    container = seen.container
    if seen.state.get("Error") == SHIM_DIED:
        text = (
            f"{seen.name} was running, and was killed together with the process that watched it, "
            f"as happens when its node or the lab goes down{_restarts(container)}"
        )
        yield seen.subject.fault(DockerKind.KILLED_WITH_NODE, text, seen.inspect)
    elif seen.start_error:
        yield _failed_start(seen, is_explained=is_explained)
    elif container.state not in ("exited", "restarting"):
        yield from _not_started(seen)
    elif finding := signal_finding(ending_of(container.details, seen.engine), container.docker):
        yield finding.with_evidence(text=finding.text + _restarts(container))
        if finding.kind is DockerKind.OUT_OF_MEMORY:
            yield from quoted_log(seen.name, seen.quotable_log, seen.logs, seen.subject)
    elif seen.state["ExitCode"]:
        yield from _failure(seen, is_explained=is_explained)
    else:
        yield from _success(seen)


def signal_finding(ending: Ending, docker: str) -> Finding | None:
    """Return an exit that a client or the kernel has caused. `docker` begins a command."""
    events, subject = f"{docker} events --since 1h --until 0s", ending.subject
    if text := ending.stop_timeout():
        return subject.doubt(DockerKind.STOP_TIMEOUT, text, events)
    if text := ending.out_of_memory():
        return subject.fault(DockerKind.OUT_OF_MEMORY, text, f"{docker} inspect {ending.name}")
    if text := ending.requested_signal():
        return subject.doubt(DockerKind.STOPPED, text, events)
    if ending.was_stopped:
        return subject.doubt(DockerKind.STOPPED, f"{ending.name} was stopped on request", events)
    return None


def recent_endings(
    context: Context, node: str, code: int, filters: dict[str, list[str]]
) -> Iterator[Finding]:
    """Yield why containers have just exited with a signal's code. `--rm` leaves only the events."""
    docker = docker_command(node)
    for ending in just_ended(context.engine(node), code, filters):
        if finding := signal_finding(ending, docker):
            yield finding
        else:
            text = (
                f"{ending.name} exited with {describe_code(ending.code)}; the engine sent no such "
                "signal, and recorded no lack of memory"
            )
            command = f"{docker} events --since 1h --until 0s"
            yield ending.subject.fault(DockerKind.UNEXPLAINED_EXIT, text, command)


def _restarts(container: Container) -> str:
    return ". Its restart policy starts it again" if container.state == "restarting" else ""


def _not_started(seen: Observation) -> Iterator[Finding]:
    container = seen.container
    if container.label(SWARM_SERVICE):  # Swarm creates it before the task's turn has come
        return
    needs = [f"{other.name} ({state})" for other, state in dependencies(seen.context, container)]
    waits = f"; it depends on {listed(needs)}" if needs else ""
    text = f"{seen.name} {container.condition}{waits}"
    yield seen.subject.doubt(DockerKind.NOT_STARTED, text, f"{container.docker} ps -a")


def _logged_cause(seen: Observation) -> str:
    causes = output_findings(seen.context, seen.container, seen.log)
    return next((finding.text for finding in causes), "")


def _failed_start(seen: Observation, *, is_explained: bool) -> Finding:
    error = seen.start_error
    cause = _port_holder(seen) if "port is already allocated" in error else ""
    if not (cause or is_explained):
        cause = _logged_cause(seen)
    cause = cause or advise(f"Error: {error}") or ""
    kind = DockerKind.START_FAILED if cause else DockerKind.UNEXPLAINED_EXIT
    text = f"{seen.name} could not start: {cause or quoted(error)}"
    return seen.subject.fault(kind, text, seen.inspect)


def _port_holder(seen: Observation) -> str:
    ports = {binding.host_port for binding in seen.container.bindings}
    for other in seen.context.facts.engines.containers:
        taken = ports.intersection(binding.host_port for binding in other.bindings)
        if taken and other.is_live and other.node == seen.container.node:
            return f"{other.title} already publishes port {listed(taken)}: choose another"
    return "its published port was taken then, and no container holds it now"


def _failure(seen: Observation, *, is_explained: bool) -> Iterator[Finding]:
    container, code = seen.container, seen.state["ExitCode"]
    kind, text = DockerKind.UNEXPLAINED_EXIT, f"{seen.name} exited with {describe_code(code)}"
    if not is_explained and code not in INTERRUPTED and (cause := _logged_cause(seen)):
        kind, text = DockerKind.FAILED, f"{text}: {cause}"
    elif not seen.log.strip():
        text += f" and printed nothing; its command was {quoted(join(container.argv))}"
    elif not is_explained:
        yield from seen.filesystem.missing(seen.errors)
    command = seen.logs if seen.log.strip() else f"{container.docker} ps -a"
    text += _restarts(container)
    yield seen.subject.fault(kind, text, command, output=seen.excerpt(seen.long_log))


def _success(seen: Observation) -> Iterator[Finding]:
    container, restarts = seen.container, _restarts(seen.container)
    run_s = unix_time(seen.state["FinishedAt"]) - unix_time(seen.state["StartedAt"])
    if run_s < _AT_ONCE_S and (cause := early_success(container)):
        text = f"{seen.name} exited with code 0: {cause}{restarts}"
        finding = seen.subject.fault(DockerKind.ENDED_AT_ONCE, text, seen.inspect)
    elif _is_awaited(seen):
        return
    else:
        text = (
            f"{seen.name} exited with code 0, because its command, {quoted(join(container.argv))}, "
            f"has finished. A container runs only as long as its main process{restarts}"
        )
        severity = Severity.FAULT if restarts else Severity.NOTE
        listing = f"{container.docker} ps -a"
        finding = seen.subject.finding(severity, DockerKind.FINISHED, text, listing)
    yield finding
    if finding.is_fault or seen.context.is_detailed or last_error(seen.log):
        yield from quoted_log(seen.name, seen.quotable_log, seen.logs, seen.subject)


def _is_awaited(seen: Observation) -> bool:
    """Return whether another service waits for this container to complete."""
    if not seen.container.label(COMPOSE_SERVICE):
        return False
    for other in seen.context.facts.engines.containers:
        for need, condition in dependencies(seen.context, other):
            if need.id == seen.container.id and condition == "service_completed_successfully":
                return True
    return False


def early_success(container: Container) -> str | None:
    """Return why a container's command would end at once without an error, or None."""
    config = container.config
    command = config.get("Cmd") or config.get("Entrypoint") or [""]
    program = posixpath.basename(command[0])
    if len(command) == 1 and program in (*SHELLS, "python", "python3", "node"):
        if config.get("OpenStdin") or config.get("Tty"):
            return None
        keep = "`tty: true`" if container.label(COMPOSE_SERVICE) else "`-it`"
        return (
            f"its command is {program}, which ends when it has no input. If it should stay up, "
            f"give it a command that keeps running, or {keep}"
        )
    if "&&" in command and SHELLS.isdisjoint(map(posixpath.basename, container.argv)):
        return f"no shell runs its command, so && reached {program} as text: use `sh -c '…'`"
    if _DAEMONIZES.search(" ".join(container.argv).strip()):
        return (
            "it looks as if its command puts the server in the background and ends, and the "
            "container ends with it. Keep the server in the foreground, as with "
            "`nginx -g 'daemon off;'` or `httpd -f`"
        )
    return None


def restart_findings(seen: Observation) -> Iterator[Finding]:
    """Yield what has ended an earlier run of a container that its restart policy has brought back.

    Such a run may have left its work half done, so that the next one skips it and looks well.
    """
    container, restarts = seen.container, seen.container.details.get("RestartCount")
    if not restarts:
        return
    started_s = unix_time(seen.state["StartedAt"])
    restarted = f"its policy restarted it {ago(started_s)} (restart {restarts})"
    if has_just_restarted(container):
        severity = Severity.FAULT if restarts > 2 else Severity.UNSETTLED
        text, output = f"{seen.name} exited, and {restarted}", seen.excerpt(seen.long_log)
        yield seen.subject.finding(severity, DockerKind.RESTARTED, text, seen.logs, output=output)
        return
    earlier_log = seen.engine.log_lines(container.id, LINES_READ, until_s=started_s)
    runs = endings(seen.engine.lifecycle_events(container=[container.id]))
    # The engine keeps only its latest events.
    has_failed = runs[0].code if runs else last_error(earlier_log)
    if has_failed:
        ending = f"exited with {describe_code(runs[0].code)}" if runs else "logged an error"
        text = (
            f"an earlier run of {seen.name} {ending}, and {restarted}. If that run had begun to "
            "set up its data, the data may be incomplete"
        )
        command = f"{seen.logs} --until {seen.state['StartedAt']}"
        output = seen.excerpt(earlier_log)
        yield seen.subject.doubt(DockerKind.EARLIER_FAILURE, text, command, output=output)
