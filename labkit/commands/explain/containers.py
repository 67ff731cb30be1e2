"""The examination of one container, and of a Compose project."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from shlex import join, quote

from labkit.client.diagnosis.docker_connection import walk_from_container
from labkit.client.diagnosis.docker_facts import SWARM_SERVICE, Container, Engines
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.docker_ports import reach_binding
from labkit.client.diagnosis.findings import (
    Finding,
    Section,
    Severity,
    Subject,
    quoted,
)
from labkit.client.diagnosis.health import Difference, project_differences
from labkit.client.diagnosis.health_checks import describe_check, failed_check
from labkit.client.diagnosis.logs import last_lines, log_excerpt
from labkit.client.diagnosis.mentions import in_variables
from labkit.client.diagnosis.model import (
    BROWSER,
    Destination,
    Diagnosis,
    is_local,
    is_public_name,
    listed,
)
from labkit.client.diagnosis.processes import Process, explain_failure
from labkit.client.diagnosis.traffic import (
    DESTINATIONS_MAX,
    attempts_in,
    traffic_findings,
    untried_findings,
)
from labkit.commands.compose import labels
from labkit.commands.explain.context import Context
from labkit.commands.explain.exhaustion import exhaustion
from labkit.commands.explain.exits import exit_findings, restart_findings
from labkit.commands.explain.observation import Observation, dependencies, members
from labkit.commands.explain.output import named_connections
from labkit.commands.explain.programs import (
    edited_files,
    file_findings,
    log_notes,
    logged_error,
    quoted_log,
    rebuilt_image,
)
from labkit.commands.explain.slips import likely_slips
from labkit.commands.explain.stale_images import outdated_image
from labkit.commands.explain.stale_settings import changed_env_files
from labkit.commands.explain.storage import old_volumes, unsaved_data
from labkit.commands.explain.throttling import throttling


def compare_project(context: Context, name: str) -> Iterator[Difference]:
    """Yield the differences of a project from its files, or else from its containers' labels."""
    containers = members(context.facts.engines, name)
    project = context.compose_files(containers[-1]).project
    defined = project.services if project else [item.label(labels.SERVICE) for item in containers]
    command = f"docker compose -p {quote(name)} ps -a"
    return project_differences(containers, defined, context.was_stopped, command)


def examine_project(context: Context, name: str) -> Section:
    """Return a project's section, which has the services that lack a container."""
    containers = members(context.facts.engines, name)
    section = Section(f"project {name}", needs=[container.key for container in containers])
    project = context.compose_files(containers[-1]).project
    created = {container.label(labels.SERVICE) for container in containers}
    command = f"docker compose -p {quote(name)} ps -a"
    if project is not None:
        subject = Subject("project", name)
        if absent := sorted(project.services.keys() - created):
            text = f"no container exists for {listed(absent)}"
            section.findings.append(subject.doubt(DockerKind.NO_CONTAINER, text, command))
        if absent := sorted(project.disabled.keys() - created):
            text = f"a plain `up` leaves out {listed(absent)}, because of `profiles`"
            section.findings.append(subject.doubt(DockerKind.NO_CONTAINER, text, command))
        if orphans := sorted(created - {*project.services, *project.disabled}):
            text = f"the file no longer has {listed(orphans)}: `up --remove-orphans` removes that"
            section.findings.append(subject.note(DockerKind.ORPHAN, text, command))
    return section


def examine_container(context: Context, container: Container) -> Section:
    """Return a container's section: what is outdated, what it cannot use, and then its state."""
    seen, engines = Observation(context, container), context.facts.engines
    section = Section(f"container {seen.name}", group=_group(container))
    section.aspects = ["state", "health", "log", "image", "published ports"]
    section.aspects += ["mounts"] if seen.filesystem.files.users else []
    if engines.outbound(engines.owner(container).id) is not None:
        section.aspects.append("attempted connections")
    section.needs = [key for item in seen.traffic for key in item.path.targets]
    section.needs += [other.key for other, _ in dependencies(context, container)]
    if _is_worth_a_look(seen):
        section.findings += [*outdated(seen), *_odd_variables(seen), *old_volumes(seen)]
        if container.label(labels.CONFIG_HASH) and context.compose_files(container).project:
            section.aspects.append("Compose files")
    section.findings += failure_findings(seen)
    if container.is_live:
        _examine_running(seen, section)
    return section


def _is_worth_a_look(seen: Observation) -> bool:
    """Return whether a container's files and settings matter, unlike those of a finished job."""
    return seen.container.is_live or seen.has_crashed or seen.context.is_detailed


def _group(container: Container) -> str:
    """Return what the replicas of a service have in common, or ""."""
    return container.label(SWARM_SERVICE) or container.label(labels.CONFIG_HASH)


def outdated(seen: Observation) -> Iterator[Finding]:
    """Yield how a container lags behind its image's tag, its sources or its settings' files."""
    context, container = seen.context, seen.container
    if container.label(SWARM_SERVICE):
        yield from rebuilt_image(context, container, seen.name, "`service update --image`")
    else:
        yield from outdated_image(container, seen.engine)
    if container.label(labels.CONFIG_HASH):
        yield from context.compose_files(container).changes(container)
    else:
        yield from changed_env_files(container, context.facts.env_files(container))


def _odd_variables(seen: Observation) -> Iterator[Finding]:
    container = seen.container
    if container.label(labels.CONFIG_HASH):
        yield from seen.context.compose_files(container).variable_notes(container)
    for name, value in container.variables.items():
        if re.fullmatch(r"([\"'])[^\"']*\1", value):
            text = f"in {seen.name}, the quotation marks are part of the value of {name}"
            yield seen.subject.note(DockerKind.ODD_VARIABLE, text, seen.inspect)


def failure_findings(seen: Observation) -> Iterator[Finding]:
    """Yield the connections and files that a container cannot use, and why it does not run."""
    causes = list(_connections(seen))
    if _is_worth_a_look(seen):
        causes += file_findings(
            seen.context, seen.filesystem, seen.errors, is_failing=seen.has_crashed
        )
    yield from causes
    if not seen.container.is_live:
        yield from exit_findings(seen, is_explained=any(finding.is_fault for finding in causes))


def connection_faults(seen: Observation) -> list[Finding]:
    """Return the connections that a running container needs, and cannot make."""
    return [finding for finding in _connections(seen) if finding.is_fault]


def _connections(seen: Observation) -> Iterable[Finding]:
    context, container = seen.context, seen.container
    rows = context.facts.outbound(container.id)
    if rows is None and container.is_live and not context.facts.engine.lab_node:
        # Only the lab records attempts. Elsewhere, the end of the log has to name them.
        return named_connections(context, container, "", last_lines(seen.log, 3))
    if not context.is_asked and all(row["has_succeeded"] for row in rows or ()):
        return ()  # spares advice the reading of all other containers
    needs = dependencies(context, container)
    return traffic_findings(
        seen.traffic,
        seen.logs,
        has_crashed=seen.has_crashed,
        since_s=context.requested_s,
        awaited=[other for other, condition in needs if condition == "service_healthy"],
    )


def _examine_running(seen: Observation, section: Section) -> None:
    context, container, name = seen.context, seen.container, seen.name
    stats = f"{container.docker} stats --no-stream {container.name}"
    section.findings += throttling(context, container, name, stats, section)
    section.findings += exhaustion(context, container, name)
    section.findings += [*_ports(seen), *health_findings(seen), *restart_findings(seen)]
    section.findings += log_notes(
        context, seen.filesystem, seen.quotable_log or seen.log, seen.logs
    )
    if any(finding.is_fault for finding in section.findings):
        return
    section.findings += [*_untried(seen), *_replaced_server(seen)]
    section.findings += likely_slips(context, container, seen.log if seen.may_quote else "")
    section.findings += edited_files(context, container, name)
    for finding in logged_error(context, name, seen.log, seen.logs, seen.traffic, seen.subject):
        text = f"{name} has logged an error, which may quote a mounted secret"
        section.findings.append(finding if seen.may_quote else finding.with_evidence(text=text))
    section.findings += unsaved_data(seen)


def health_findings(seen: Observation) -> Iterator[Finding]:
    """Yield that a running container is paused, or why its health check fails."""
    container, health = seen.container, seen.state.get("Health") or {}
    status, check = health.get("Status"), failed_check(container.details)
    if container.state == "paused":
        text, listing = f"{seen.name} is paused", f"{container.docker} ps"
        unpause = f"{container.docker} unpause {container.name}"
        yield seen.subject.fault(DockerKind.PAUSED, text, listing, next_command=unpause)
    elif check and (status != "healthy" or health.get("FailingStreak")):
        output = check["Output"].strip()
        lines = log_excerpt(output) if seen.may_quote else ()
        state = "counts as healthy so far" if status == "healthy" else f"is {status}"
        result = describe_check(container.details, with_output=len(lines) == 1)
        cause = explain_failure(Process((), output, "the health check’s `test`"))
        if "exceeded timeout" in output:
            cause = "it takes longer than its `timeout` (`--health-timeout`)"
        yield seen.subject.finding(
            Severity.UNSETTLED if status == "starting" else Severity.FAULT,
            DockerKind.FAILING_HEALTH_CHECK,
            f"{seen.name} {state}: {result}. That runs inside it" + (f": {cause}" if cause else ""),
            seen.inspect,
            output=lines if len(lines) > 1 else (),
        )
        yield from quoted_log(seen.name, seen.quotable_log, seen.logs, seen.subject)


def _ports(seen: Observation) -> Iterator[Finding]:
    container, failures = seen.container, []
    if container.state == "paused":
        return
    for binding in container.bindings[:20]:
        to = Destination(binding.host_ip or "127.0.0.1", binding.host_port, binding.protocol)
        path = Diagnosis(BROWSER, to)
        reach_binding(path, seen.context.facts.engines, container, binding, to)
        failures.append(path.failure)
    # Beside a port that works, an unused one is harmless.
    severity = Severity.FAULT if all(failures) else Severity.NOTE
    for hop in filter(None, failures):
        yield seen.subject.finding(severity, DockerKind.DEAD_PORT, hop.finding, hop.command)
    if not (failures or container.label(SWARM_SERVICE)):
        yield from _unpublished(seen)


def _unpublished(seen: Observation) -> Iterator[Finding]:
    context, container, kind = seen.context, seen.container, DockerKind.UNPUBLISHED
    is_alone = set(container.endpoints) == {"bridge"}
    if re.search(r"(^| )-p \d+:\d+", " ".join(container.config.get("Cmd") or ())):
        text = f"`-p` is part of the command of {seen.name}: Docker’s options precede the image"
        yield seen.subject.note(kind, text, seen.inspect)
    elif "none" in container.endpoints:
        yield seen.subject.note(kind, f"{seen.name} runs with `--network none`", seen.inspect)
    elif container.addresses() and (is_alone or container.key in context.asked):
        sockets = context.facts.engines.server(container).sockets
        if sockets and sockets.listeners and not context.status:
            text = (
                f"{seen.name} listens on {listed(sockets.listeners)} and publishes no port; "
                "a browser would need `-p` or `ports:`"
            )
            yield seen.subject.note(kind, text, f"{container.docker} port {container.name}")


def _replaced_server(seen: Observation) -> Iterator[Finding]:
    """Yield a command that has replaced the image's, if nothing serves the image's port."""
    container, engines = seen.container, seen.context.facts.engines
    if not container.config.get("ExposedPorts"):
        return
    image = container.details["Image"]
    for other in engines.containers:  # a worker may share its image with the server
        if other.is_live and other.details["Image"] == image:
            sockets = engines.server(other).sockets
            if sockets is None or sockets.listeners:
                return
    built, command = seen.engine.image_config(image), container.config.get("Cmd")
    if command and built.get("ExposedPorts") and built.get("Cmd") not in (None, command):
        text = (
            f"{seen.name} listens on no port, although its image exposes "
            f"{listed(built['ExposedPorts'])}. Its command, {quoted(join(command))}, has "
            f"replaced the image’s, {quoted(join(built['Cmd']))}"
        )
        yield seen.subject.doubt(DockerKind.REPLACED_COMMAND, text, seen.inspect)


def _untried(seen: Observation) -> Iterator[Finding]:
    """Yield the destinations that its variables name, and that no replica has used yet."""
    container, engines = seen.container, seen.context.facts.engines
    paths = []
    for to in in_variables(container.variables, engines.names)[:DESTINATIONS_MAX]:
        is_inside = to.host in engines.names or not is_public_name(to.host)
        if _is_meant_for_neighbor(engines, container, to) if is_local(to.host) else is_inside:
            paths.append(walk_from_container(engines, container, to))
    paths = [path for path in paths if path.failure or container.key not in path.targets]
    rows = engines.outbound(engines.owner(container).id)
    if rows is None or seen.context.status:
        paths = [path for path in paths if path.failure]
    attempts = attempts_in(rows or (), ())
    for other in engines.containers if paths and _group(container) else ():
        if other.is_live and _group(other) == _group(container):
            attempts += attempts_in(engines.outbound(other.id) or (), ())
    return untried_findings(paths, seen.traffic, attempts, seen.logs, seen.subject)


def _is_meant_for_neighbor(engines: Engines, container: Container, to: Destination) -> bool:
    """Return whether a port on localhost is not a browser's, and a neighbor listens on it."""
    if any(binding.host_port == to.port for binding in container.bindings):
        return False
    for other in engines.containers:
        is_near = any(engines.shares(container, other, name) for name in container.endpoints)
        sockets = engines.server(other).sockets if is_near and other is not container else None
        if sockets and any(listener.port == to.port for listener in sockets.listeners):
            return True
    return False
