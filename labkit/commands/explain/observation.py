"""What the rules on one container share: its log, its files and its connections."""

from __future__ import annotations

from collections.abc import Iterator
from functools import cached_property

from labkit.base.dockerapi.compose_labels import parse_dependencies
from labkit.client.diagnosis.docker_facts import Container, Engines
from labkit.client.diagnosis.engine_evidence import RULE_CHARACTERS, RULE_LINES
from labkit.client.diagnosis.findings import secret_values
from labkit.client.diagnosis.logs import LINES_READ, last_lines, log_excerpt
from labkit.client.diagnosis.mounts import (
    Filesystem,
    PathError,
    container_filesystem,
    path_errors,
    paths_to_read,
)
from labkit.client.diagnosis.traffic import Traffic, container_traffic
from labkit.commands.compose import labels
from labkit.commands.explain.context import Context

SHIM_DIED = "shim died"
"""The engine's error for a container that ran, and whose exit it could not observe."""


def members(engines: Engines, project: str) -> list[Container]:
    """Return a project's containers. One that only runs the project's image has no hash."""
    containers = [item for item in engines.containers if item.label(labels.CONFIG_HASH)]
    return [item for item in containers if item.label(labels.PROJECT) == project]


def dependencies(context: Context, container: Container) -> Iterator[tuple[Container, str]]:
    """Yield the containers in a container's `depends_on`, each with its condition."""
    for need in parse_dependencies(container.label(labels.DEPENDS_ON)):
        for other in members(context.facts.engines, container.label(labels.PROJECT)):
            if other.label(labels.SERVICE) == need["service"]:
                yield other, need["condition"]


class Observation:
    """One container. Each part is read when a rule first needs it, which keeps advice quick."""

    def __init__(self, context: Context, container: Container) -> None:
        self.context, self.container = context, container
        self.engine = context.engine(container.node)
        self.name, self.subject = container.title, container.subject
        self.state = container.details["State"]
        self.inspect = f"{container.docker} inspect {container.name}"
        self.logs = f"{container.docker} logs {container.name}"
        error = self.state.get("Error")
        self.start_error = "" if error == SHIM_DIED else error
        context.secrets |= secret_values(container.variables)

    @cached_property
    def long_log(self) -> str:
        return self.start_error or self.engine.log_lines(self.container.id, LINES_READ)

    @cached_property
    def log(self) -> str:
        """As much of the end of the log as the rules search."""
        return last_lines(self.long_log, RULE_LINES)[-RULE_CHARACTERS:]

    @cached_property
    def errors(self) -> list[PathError]:
        return path_errors(self.log, self.container.config.get("WorkingDir") or "")

    @cached_property
    def filesystem(self) -> Filesystem:
        files = self.context.facts.files(self.container, paths_to_read(self.container, self.errors))
        return container_filesystem(self.container, files)

    @cached_property
    def may_quote(self) -> bool:
        """Whether its output may be shown. Mounted secrets are not read, so cannot be masked."""
        targets = [mount["Destination"] for mount in self.container.details["Mounts"]]
        targets += [mount.target for mount in self.filesystem.files.mounts]
        return not any("secret" in target for target in targets)

    @property
    def quotable_log(self) -> str:
        return self.long_log if self.may_quote else ""

    def excerpt(self, log: str) -> tuple[str, ...]:
        """Return the telling lines of a log of this container, or why they are not shown."""
        if log.strip() and not self.may_quote:
            return ("Its log is not shown here, because it may quote a mounted secret",)
        return log_excerpt(log)

    @property
    def has_crashed(self) -> bool:
        return bool(self.state["ExitCode"]) and not self.context.was_stopped(self.container)

    @cached_property
    def traffic(self) -> list[Traffic]:
        if self.context.was_stopped(self.container):
            return []
        return list(container_traffic(self.context.facts.engines, self.container))
