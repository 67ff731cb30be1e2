"""What the incidents on a swarm of simulated nodes share."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from labkit.judging.state.swarm import Task
from labkit.judging.state.world import Container, World
from labkit.practice.drills.catalog.incidents.small_apps import IN_DOCKER
from labkit.practice.drills.model import App, Shell

__all__ = ["IN_SWARM", "UPDATE", "manager", "running_tasks", "task_container"]

UPDATE = "docker service update -d --no-resolve-image"


def manager(app: App) -> World:
    """Return the swarm as its first manager sees it."""
    return app.world.on("manager-1")


def running_tasks(app: App, role: str) -> list[Task]:
    """Return the running tasks of a role's service."""
    return [task for task in manager(app).tasks(app[role]) if task.running]


def task_container(app: App, task: Task) -> Container:
    """Return the container of a running task. Raises Missing."""
    return app.world.on(task.node).container(
        task.details["Status"]["ContainerStatus"]["ContainerID"]
    )


def _task_shells(app: App, role: str) -> list[Shell]:
    """Return a shell in each running task of a role's service."""
    shells: list[Shell] = []
    for task in running_tasks(app, role):
        container = task.details["Status"]["ContainerStatus"]["ContainerID"]
        shells.append(partial(app.world.on(task.node).exec, container))
    return shells


IN_SWARM = replace(IN_DOCKER, name="swarm", shells=_task_shells)
"""A blank scenario, in which a role is the name of a service."""
