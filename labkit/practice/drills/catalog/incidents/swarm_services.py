"""What the incidents on a swarm of simulated nodes share."""

from __future__ import annotations

from labkit.lessons.checks.state.engine_view import Container
from labkit.lessons.checks.state.swarm import Task
from labkit.lessons.checks.state.world import World
from labkit.practice.drills.instances import FIRST_MANAGER, container_id
from labkit.practice.drills.model import App

UPDATE = "docker service update -d --no-resolve-image"


def manager(app: App) -> World:
    """Return the swarm as its first manager sees it."""
    return app.world.on(FIRST_MANAGER)


def running_tasks(app: App, role: str) -> list[Task]:
    """Return the running tasks of a role's service."""
    return [task for task in manager(app).tasks(app[role]) if task.running]


def task_container(app: App, task: Task) -> Container:
    """Return the container of a running task. Raises Missing."""
    return app.world.on(task.node).container(container_id(task))
