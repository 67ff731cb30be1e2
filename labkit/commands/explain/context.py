"""What the examinations of one question share."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial

from labkit.base.types import Json
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.endings import ending_of
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.commands.compose.labels import CONFIG_FILES, PROJECT
from labkit.commands.explain.stale_settings import ComposeFiles

ADDED, DELETED = 1, 2
"""Two kinds of change in a container's writable layer, as the Engine API numbers them."""


@dataclass
class Context:
    """The facts, and what is known about the symptom."""

    facts: Facts
    is_detailed: bool = False
    """True if the question names something, whose harmless details may then be the answer."""
    requested_s: float = 0
    """When the question's HTTP request was sent, or 0."""
    status: int = 0
    """The status of its response."""
    asked: Sequence[str] = ()
    """The keys of the objects that the question names."""
    is_asked: bool = True
    """False if the findings are for advice or a view."""
    secrets: set[str] = field(default_factory=set)
    _compose_files: dict[tuple[str, str], ComposeFiles] = field(default_factory=dict)
    _was_stopped: dict[str, bool] = field(default_factory=dict)
    _changes: dict[str, list[Json]] = field(default_factory=dict)

    def engine(self, node: str) -> EngineEvidence:
        return EngineEvidence(partial(self.facts.engine_of, node))

    def was_stopped(self, container: Container) -> bool:
        """Return whether a container has exited because it was stopped or killed on request."""
        if container.state != "exited":
            return False
        if container.id not in self._was_stopped:
            ending = ending_of(container.details, self.engine(container.node))
            self._was_stopped[container.id] = ending.was_stopped or bool(ending.requested_signal())
        return self._was_stopped[container.id]

    def changes(self, container: Container) -> list[Json]:
        """Return the paths that `docker diff` lists for a container."""
        if container.id not in self._changes:
            rows = self.engine(container.node).get(f"/containers/{container.id}/changes")
            self._changes[container.id] = list(rows)
        return self._changes[container.id]

    def compose_files(self, container: Container) -> ComposeFiles:
        key = container.label(PROJECT), container.label(CONFIG_FILES)
        return self._compose_files.setdefault(key, ComposeFiles(container))
