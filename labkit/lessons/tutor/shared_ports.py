"""Lending a host port to an earlier part of a chapter when a later part's container holds it.

A learner who goes back needs the port again. Starting the earlier part afresh would move their
later work to the trash, so labkit only stops that container, and starts it again when they return.
"""

from __future__ import annotations

import re

from labkit.client import ownership
from labkit.client.targets.selection import selected_engine
from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.outline.lesson import Lesson, Step
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.journal import ChapterJournal

_PUBLISHED = re.compile(r"(?:-p|--publish)[ =](?:[\d.]+:)?\{(\w+)\}:")


def port_holder(world: Attempt, port: int) -> Container | None:
    """Return the running container that publishes a port of the host."""
    for container in world.containers(all=False):
        for bindings in (container.details["NetworkSettings"].get("Ports") or {}).values():
            if any(binding["HostPort"] == str(port) for binding in bindings or ()):
                return container
    return None


def creating_step(world: Attempt, lesson: Lesson, container: Container) -> Step | None:
    """Return the step whose cell, check or undoing created a container."""
    steps = {step.id: step for step in lesson.steps}
    for entry in ownership.entries(f"chapter:{lesson.number}", world.selection.paths):
        if entry.id == container.id:
            return steps.get(entry.step.partition("/")[0])
    return None


def lend_ports(world: Attempt, lesson: Lesson, step: Step, journal: ChapterJournal) -> None:
    """Stop the later parts' containers that hold a port which `step` needs."""
    source = step.source
    if step.gap and step.gap.undo_actions:  # they create the part's containers again
        source = "\n".join(other.source for other in lesson.steps if other.part == step.part)
    for name in set(_PUBLISHED.findall(source)):
        port = world.variables.get(name)
        if not isinstance(port, int) or not (holder := port_holder(world, port)):
            continue
        creator = creating_step(world, lesson, holder)
        if (creator is None or creator.part > step.part) and _stop(world, holder):
            if port not in journal.lent_ports.values():
                journal.lent_ports[holder.id] = port
            print(f"Part {step.part} needs port {port}, so {holder.name} is stopped for now.")


def return_ports(world: Attempt, journal: ChapterJournal) -> None:
    """Start the containers that `lend_ports` has stopped."""
    while journal.lent_ports:
        container_id, port = journal.lent_ports.popitem()
        container = world.find(container_id)
        if container is None or container.running:
            continue
        if (holder := port_holder(world, port)) and _stop(world, holder):
            print(f"Part {journal.part} needs port {port} again, so {holder.name} is stopped.")
        if not world.run(f"docker start {container_id}").exit_code:
            print(f"{container.name} runs again.")


def _stop(world: Attempt, container: Container) -> bool:
    """Stop a container, unless that would remove it or it is on another engine than the lab's."""
    if (
        container.details["HostConfig"].get("AutoRemove")
        or not selected_engine(world.selection).node
    ):
        return False
    return not world.run(f"docker stop {container.id}").exit_code
