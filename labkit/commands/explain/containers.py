"""The examination of one container, and of a Compose project."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator, Sequence
from shlex import join, quote

from labkit.base.dockerapi.compose_labels import parse_dependencies
from labkit.client.diagnosis.docker_connection import walk_from_container
from labkit.client.diagnosis.docker_facts import SWARM_SERVICE, Container, Engines, docker_command
from labkit.client.diagnosis.docker_messages import advise
from labkit.client.diagnosis.docker_ports import reach_binding
from labkit.client.diagnosis.endings import describe_code, health_check_output
from labkit.client.diagnosis.engine_evidence import RULE_CHARACTERS, RULE_LINES
from labkit.client.diagnosis.findings import (
    Finding,
    Section,
    ago,
    doubt,
    note,
    quoted,
    secret_values,
    unix_time,
)
from labkit.client.diagnosis.health import Difference, has_just_restarted, project_differences
from labkit.client.diagnosis.logs import LINES_READ, last_error, last_lines, log_excerpt
from labkit.client.diagnosis.mentions import in_variables
from labkit.client.diagnosis.model import (
    BROWSER,
    Destination,
    Diagnosis,
    is_local,
    is_public_name,
    listed,
)
from labkit.client.diagnosis.mounts import container_filesystem, path_errors, paths_to_read
from labkit.client.diagnosis.processes import Process, explain_failure
from labkit.client.diagnosis.traffic import (
    CURRENT_S,
    DESTINATIONS_MAX,
    Traffic,
    attempts_in,
    container_traffic,
    traffic_findings,
    untried_findings,
)
from labkit.client.targets.selection import DEFAULT_NODE
from labkit.commands.advice.containers import describe_exit, explain_exit
from labkit.commands.compose import labels
from labkit.commands.explain.context import DELETED, Context
from labkit.commands.explain.exhaustion import exhaustion
from labkit.commands.explain.programs import (
    edited_files,
    file_findings,
    log_notes,
    logged_error,
    quoted_log,
    rebuilt_image,
)
from labkit.commands.explain.slips import likely_slips
from labkit.commands.explain.stale_images import explain_stale_container
from labkit.commands.explain.stale_settings import changed_env_files
from labkit.commands.explain.throttling import throttling

_SHIM_DIED = "shim died"
"""The engine's error for a container that ran, and whose exit it could not observe."""
_SCRATCH = re.compile(r"/(tmp|run|etc|dev|usr|var/(cache|log|run|tmp|lib/nginx))\b|.*(/\.|\.pyc$)")


def members(engines: Engines, project: str) -> list[Container]:
    """Return a project's containers. One that only runs the project's image has no hash."""
    containers = [item for item in engines.containers if item.label(labels.CONFIG_HASH)]
    return [item for item in containers if item.label(labels.PROJECT) == project]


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
        if absent := sorted(project.services.keys() - created):
            section.findings.append(doubt(f"no container exists for {listed(absent)}", command))
        if absent := sorted(project.disabled.keys() - created):
            text = f"a plain `up` leaves out {listed(absent)}, because of `profiles`"
            section.findings.append(doubt(text, command))
        if orphans := sorted(created - {*project.services, *project.disabled}):
            text = f"the file no longer has {listed(orphans)}: `up --remove-orphans` removes that"
            section.findings.append(note(text, command))
    return section


def examine_container(context: Context, container: Container) -> Section:
    """Return a container's section: what is outdated, what it cannot use, and then its state."""
    return _Examination(context, container).run()


def unused_volumes(context: Context) -> Iterator[Section]:
    """Yield the new named volumes that no container mounts, as a failed deployment leaves them."""
    node = context.facts.engine.lab_node or DEFAULT_NODE
    unused = context.engine(node).get("/volumes", filters={"dangling": ["true"]})
    for volume in unused.get("Volumes") or ():
        name, created = volume["Name"], volume.get("CreatedAt")
        is_new = created and time.time() - unix_time(created) < CURRENT_S
        if is_new and not re.fullmatch("[0-9a-f]{64}", name):
            text = (
                f"no container mounts the volume {name}, which was created "
                f"{ago(unix_time(created))}. If one should, it is missing or mounts something else"
            )
            command = f"{docker_command(node)} ps -a --filter volume={name}"
            yield Section(f"volume {name}", [doubt(text, command)])


def _group(container: Container) -> str:
    """Return what the replicas of a service have in common, or ""."""
    return container.label(SWARM_SERVICE) or container.label(labels.CONFIG_HASH)


class _Examination:
    def __init__(self, context: Context, container: Container) -> None:
        self._context, self._container, self._name = context, container, container.title
        self._engines, self._engine = context.facts.engines, context.engine(container.node)
        self._state = container.details["State"]
        self._inspect = f"{container.docker} inspect {container.name}"
        self._logs = f"{container.docker} logs {container.name}"
        error = self._state.get("Error")
        self._start_error = "" if error == _SHIM_DIED else error
        long_log = self._start_error or self._engine.log_lines(container.id, LINES_READ)
        self._log = last_lines(long_log, RULE_LINES)[-RULE_CHARACTERS:]
        self._errors = path_errors(self._log, container.config.get("WorkingDir") or "")
        self._files = context.facts.files(container, paths_to_read(container, self._errors))
        # The values of mounted secrets are not read, so they could not be masked.
        targets = [mount["Destination"] for mount in container.details["Mounts"]]
        targets += [mount.target for mount in self._files.mounts]
        self._may_quote = not any("secret" in target for target in targets)
        self._quotable_log = long_log if self._may_quote else ""

    def run(self) -> Section:
        context, container = self._context, self._container
        context.secrets |= secret_values(container.variables)
        section = Section(f"container {self._name}", group=_group(container))
        section.aspects = ["state", "health", "log", "image", "published ports"]
        section.aspects += ["mounts"] if self._files.users else []
        if self._engines.outbound(self._engines.owner(container).id) is not None:
            section.aspects.append("attempted connections")
        was_stopped = context.was_stopped(container)
        has_crashed = bool(self._state["ExitCode"]) and not was_stopped
        is_active = container.is_live or has_crashed
        traffic = [] if was_stopped else list(container_traffic(self._engines, container))
        section.needs = [key for item in traffic for key in item.path.targets]
        section.needs += [other.key for other, _ in self._dependencies(container)]
        filesystem = container_filesystem(container, self._files)
        awaited = [
            other for other, state in self._dependencies(container) if state == "service_healthy"
        ]
        causes = list(
            traffic_findings(
                traffic,
                self._logs,
                has_crashed=has_crashed,
                since_s=context.requested_s,
                awaited=awaited,
            )
        )
        if is_active or context.is_detailed:
            section.findings += self._outdated(section)
            causes += file_findings(context, filesystem, self._errors, is_failing=has_crashed)
        section.findings += causes
        is_explained = any(finding.is_fault for finding in causes)
        if not container.is_live:
            section.findings += self._not_running(is_explained, was_stopped)
            return section
        stats = f"{container.docker} stats --no-stream {container.name}"
        section.findings += throttling(context, container, self._name, stats, section)
        section.findings += exhaustion(context, container, self._name)
        section.findings += [*self._ports(), *self._health()]
        section.findings += log_notes(
            context, filesystem, self._quotable_log or self._log, self._logs
        )
        if not any(finding.is_fault for finding in section.findings):
            section.findings += self._untried(traffic)
            section.findings += self._replaced_server()
            quotable = self._log if self._may_quote else ""
            section.findings += likely_slips(context, container, quotable)
            section.findings += edited_files(context, container, self._name)
            for finding in logged_error(context, self._name, self._log, self._logs, traffic):
                text = f"{self._name} has logged an error, which may quote a mounted secret"
                section.findings.append(finding if self._may_quote else finding._replace(text=text))
            section.findings += self._storage()
        return section

    def _dependencies(self, container: Container) -> Iterator[tuple[Container, str]]:
        for need in parse_dependencies(container.label(labels.DEPENDS_ON)):
            for other in members(self._engines, container.label(labels.PROJECT)):
                if other.label(labels.SERVICE) == need["service"]:
                    yield other, need["condition"]

    def _outdated(self, section: Section) -> Iterator[Finding]:
        context, container = self._context, self._container
        if container.label(SWARM_SERVICE):
            yield from rebuilt_image(context, container, self._name, "`service update --image`")
        elif text := explain_stale_container(container.details, self._engine):
            tag = container.config["Image"]
            yield Finding(text, f"{self._inspect}; {container.docker} image inspect {tag}")
        if container.label(labels.CONFIG_HASH):
            files = context.compose_files(container)
            section.aspects += ["Compose files"] if files.project else []
            yield from files.changes(container)
            yield from files.variable_notes(container)
        else:
            yield from changed_env_files(container, context.facts.env_files(container))
        for name, value in container.variables.items():
            if re.fullmatch(r"([\"'])[^\"']*\1", value):
                text = f"in {self._name}, the quotation marks are part of the value of {name}"
                yield note(text, self._inspect)
        for mount in self._files.mounts:
            if not mount.outdated:
                continue
            filled_s = unix_time(self._engine.get(f"/volumes/{mount.source}")["CreatedAt"])
            image = self._engine.get(f"/images/{container.details['Image']}/json")
            if filled_s < unix_time(image["Created"]):
                yield Finding(
                    f"{mount} is older than the image of {self._name}, and hides the image’s "
                    f"version of {listed(mount.outdated)}. A volume is filled only while it is "
                    "empty: mount it only where the data is, or replace it if it has none",
                    f"{container.docker} volume inspect {mount.source}",
                )

    def _with_log(self, text: str) -> Finding:
        if not self._may_quote and self._log.strip():
            text += ". Its log is not shown here, because it may quote a mounted secret"
        return Finding(text, self._logs, output=log_excerpt(self._quotable_log))

    def _not_running(self, is_explained: bool, was_stopped: bool) -> Iterator[Finding]:
        container, code = self._container, self._state["ExitCode"]
        listing = f"{container.docker} ps -a"
        cause = None if is_explained else explain_exit(container.details, self._engine)
        restarts = ". Its restart policy starts it again" if container.state == "restarting" else ""
        if self._state.get("Error") == _SHIM_DIED:
            text = (
                f"{self._name} was running, and was killed together with the process that watched "
                f"it, as happens when its node or the lab goes down{restarts}"
            )
            yield Finding(text, self._inspect)
        elif error := self._start_error:
            cause = self._port_holder(error) or cause or advise(f"Error: {error}")
            yield Finding(f"{self._name} could not start: {cause or quoted(error)}", self._inspect)
        elif container.state not in ("exited", "restarting"):
            needs = [f"{other.name} ({state})" for other, state in self._dependencies(container)]
            waits = f"; it depends on {listed(needs)}" if needs else ""
            yield doubt(f"{self._name} {container.condition}{waits}", listing)
        elif was_stopped:
            yield doubt(cause or f"{self._name} was stopped or killed on request", listing)
        elif cause and code and not self._state.get("OOMKilled"):
            yield self._with_log(cause + restarts)
        elif cause:
            yield Finding(cause + restarts, self._inspect)
            yield from quoted_log(self._name, self._quotable_log, self._logs)
        elif code and not self._log.strip():
            yield Finding(describe_exit(container.details, self._engine) + restarts, listing)
        elif code:
            if not is_explained:
                yield from container_filesystem(container, self._files).missing(self._errors)
            yield self._with_log(f"{self._name} exited with {describe_code(code)}{restarts}")
        elif not self._is_awaited():
            argv = [container.details["Path"], *container.details["Args"]]
            text = (
                f"{self._name} exited with code 0, because its command, {quoted(join(argv))}, has "
                f"finished. A container runs only as long as its main process{restarts}"
            )
            yield Finding(text, listing, bool(restarts))
            if restarts or self._context.is_detailed or last_error(self._log):
                yield from quoted_log(self._name, self._quotable_log, self._logs)

    def _is_awaited(self) -> bool:
        expected = self._container, "service_completed_successfully"
        return any(expected in self._dependencies(other) for other in self._engines.containers)

    def _port_holder(self, error: str) -> str | None:
        if "port is already allocated" not in error:
            return None
        ports = {binding.host_port for binding in self._container.bindings}
        for other in self._engines.containers:
            taken = ports.intersection(binding.host_port for binding in other.bindings)
            if taken and other.is_live and other.node == self._container.node:
                return f"{other.title} already publishes port {listed(taken)}: choose another"
        return "its published port was taken then, and no container holds it now"

    def _health(self) -> Iterator[Finding]:
        container = self._container
        health = self._state.get("Health") or {}
        status = health.get("Status")
        is_failing = status != "healthy" or health.get("FailingStreak")
        if container.state == "paused":
            yield Finding(f"{self._name} is paused", f"{container.docker} ps")
        elif is_failing and (output := health_check_output(container.details)):
            state = "counts as healthy so far" if status == "healthy" else f"is {status}"
            text = f"{self._name} {state}: its health check runs inside it, and fails"
            lines = log_excerpt(output) if self._may_quote else ()
            if len(lines) == 1:
                text, lines = f"{text} with {quoted(output)}", ()
            cause = explain_failure(Process((), output, "the health check’s `test`"))
            is_starting = status == "starting"
            if "exceeded timeout" in output:
                cause = "it takes longer than its `timeout` (`--health-timeout`)"
            text += f": {cause}" if cause else ""
            yield Finding(text, self._inspect, not is_starting, is_starting, output=lines)
            yield from quoted_log(self._name, self._quotable_log, self._logs)
        if has_just_restarted(container):
            restarts, started_s = (
                container.details["RestartCount"],
                unix_time(self._state["StartedAt"]),
            )
            text = f"{self._name} exited, and its policy restarted it {ago(started_s)}"
            text += f" (restart {restarts})"
            yield self._with_log(text)._replace(is_fault=restarts > 2, is_unsettled=restarts <= 2)

    def _ports(self) -> Iterator[Finding]:
        container, failures = self._container, []
        if container.state == "paused":
            return
        for binding in container.bindings[:20]:
            to = Destination(binding.host_ip or "127.0.0.1", binding.host_port, binding.protocol)
            path = Diagnosis(BROWSER, to)
            reach_binding(path, self._engines, container, binding, to)
            failures.append(path.failure)
        for hop in filter(None, failures):  # beside a port that works, an unused one is harmless
            yield Finding(hop.finding, hop.command, all(failures))
        if failures or container.label(SWARM_SERVICE):
            return
        is_alone = set(container.endpoints) == {"bridge"}
        if re.search(r"(^| )-p \d+:\d+", " ".join(container.config.get("Cmd") or ())):
            text = (
                f"`-p` is part of the command of {self._name}: Docker’s options precede the image"
            )
            yield note(text, self._inspect)
        elif "none" in container.endpoints:
            yield note(f"{self._name} runs with `--network none`", self._inspect)
        elif container.addresses() and (is_alone or container.key in self._context.asked):
            sockets = self._engines.server(container).sockets
            if sockets and sockets.listeners and not self._context.status:
                yield note(
                    f"{self._name} listens on {listed(sockets.listeners)} and publishes no port; "
                    "a browser would need `-p` or `ports:`",
                    f"{container.docker} port {container.name}",
                )

    def _replaced_server(self) -> Iterator[Finding]:
        """Yield a command that has replaced the image's, if nothing serves the image's port."""
        container, engines = self._container, self._engines
        if not container.config.get("ExposedPorts"):
            return
        image = container.details["Image"]
        for other in engines.containers:  # a worker may share its image with the server
            if other.is_live and other.details["Image"] == image:
                sockets = engines.server(other).sockets
                if sockets is None or sockets.listeners:
                    return
        built, command = self._engine.image_config(image), container.config.get("Cmd")
        if command and built.get("ExposedPorts") and built.get("Cmd") not in (None, command):
            text = (
                f"{self._name} listens on no port, although its image exposes "
                f"{listed(built['ExposedPorts'])}. Its command, {quoted(join(command))}, has "
                f"replaced the image’s, {quoted(join(built['Cmd']))}"
            )
            yield doubt(text, self._inspect)

    def _untried(self, traffic: Sequence[Traffic]) -> Iterator[Finding]:
        """Yield the destinations that its variables name, and that no replica has used yet."""
        container, engines = self._container, self._engines
        paths = []
        for to in in_variables(container.variables, engines.names)[:DESTINATIONS_MAX]:
            is_inside = to.host in engines.names or not is_public_name(to.host)
            if self._is_meant_for_neighbor(to) if is_local(to.host) else is_inside:
                paths.append(walk_from_container(engines, container, to))
        paths = [path for path in paths if path.failure or container.key not in path.targets]
        rows = engines.outbound(engines.owner(container).id)
        if rows is None or self._context.status:
            paths = [path for path in paths if path.failure]
        attempts = attempts_in(rows or (), ())
        for other in engines.containers if paths and _group(container) else ():
            if other.is_live and _group(other) == _group(container):
                attempts += attempts_in(engines.outbound(other.id) or (), ())
        return untried_findings(paths, traffic, attempts, self._logs)

    def _is_meant_for_neighbor(self, to: Destination) -> bool:
        """Return whether a port on localhost is not a browser's, and a neighbor listens on it."""
        engines, container = self._engines, self._container
        if any(binding.host_port == to.port for binding in container.bindings):
            return False
        for other in engines.containers:
            is_near = any(engines.shares(container, other, name) for name in container.endpoints)
            sockets = engines.server(other).sockets if is_near and other is not container else None
            if sockets and any(listener.port == to.port for listener in sockets.listeners):
                return True
        return False

    def _storage(self) -> Iterator[Finding]:
        """Yield where the container has files that a new one would not have."""
        container, files = self._container, self._files
        unused = files.empty_mounts()
        if not (self._context.is_detailed or unused):
            return
        # Beside an empty volume that was meant for it, data elsewhere is no detail.
        meant = [mount for mount in unused if mount.kind != "tmpfs" and not mount.is_anonymous]
        remark = doubt if meant else note
        beside = f", while {meant[0]} is empty" if meant else ""
        remedy = "move that mount to this path" if meant else "mount a named volume at that path"
        for mount in files.mounts:
            entry, built = files.entries.get(mount.target), files.image.get(mount.target)
            if not (mount.is_anonymous and entry) or (built and built.names):
                continue
            names = [name for name in entry.names if not files.has_mount(f"{mount.target}/{name}")]
            if names:
                yield remark(
                    f"{self._name} has {listed(names)} in {mount}{beside}. After `rm` or `down`, a "
                    f"new container gets an empty one: if that is data to keep, {remedy}",
                    self._inspect,
                )
        changes = self._context.changes(container)
        parents = {change["Path"].rpartition("/")[0] for change in changes}
        paths = [change["Path"] for change in changes if change["Kind"] != DELETED]
        paths = [path for path in paths if path not in parents and not _SCRATCH.match(path)]
        if paths := [path for path in paths if not files.mount_at(path) and "-init" not in path]:
            yield remark(
                f"{self._name} has written {listed(paths)} outside any volume, so that is lost "
                f"when the container is removed or recreated{beside}",
                f"{container.docker} diff {container.name}",
            )
