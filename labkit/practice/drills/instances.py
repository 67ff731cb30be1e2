"""Finding the running containers of an application's part, on each platform."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Literal

from labkit.base.types import Json
from labkit.lessons.checks.state.engine_view import Container, ExecResult
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.checks.state.swarm import Task
from labkit.lessons.checks.state.world import World

Platform = Literal["docker", "compose", "swarm", "kubernetes"]
Shell = Callable[[Sequence[str]], ExecResult]
"""A function that runs a command in one running container."""
FIRST_MANAGER = "manager-1"


def find_shells(world: World, platform: Platform, app: str, name: str) -> list[Shell]:
    """Return a shell in each running instance of a container, service, Pod or workload.

    `app` is the Compose project or the namespace. A swarm is one of simulated nodes.
    """
    if platform == "docker":
        return shells_in(world, [world.container(name)])
    if platform == "compose":
        return shells_in(world, [compose_container(world, app, name)])
    if platform == "swarm":
        tasks = [task for task in world.on(FIRST_MANAGER).tasks(name) if task.running]
        return [partial(world.on(task.node).exec, container_id(task)) for task in tasks]
    shells: list[Shell] = []
    for pod in world.objects("pods", app):
        metadata = pod["metadata"]
        is_live = pod["status"].get("phase") == "Running" and "deletionTimestamp" not in metadata
        if is_live and name in (metadata["name"], _workload_of(pod)):
            shells.append(partial(world.pod_exec, metadata["name"], namespace=app))
    return shells


def shells_in(world: World, containers: Iterable[Container]) -> list[Shell]:
    """Return a shell for each of the containers that runs. Raises Missing for a paused one."""
    shells: list[Shell] = []
    for container in containers:
        if container.state == "paused":
            raise Missing(f"{container.name} runs", found=f"{container.name} is paused")
        if container.state == "running":
            shells.append(partial(world.exec, container.id))
    return shells


def compose_container(world: World, project: str, service: str) -> Container:
    """Return the container of a Compose service, even if it has exited. Raises Missing."""
    labels = {"project": project, "service": service, "oneoff": "False"}
    filters = [f"com.docker.compose.{key}={value}" for key, value in labels.items()]
    if containers := world.containers(label=filters):
        return containers[0]
    expected = f"a container of the service {service}"
    raise Missing(expected, found=f"the Compose project {project} has none")


def container_id(task: Task) -> str:
    """Return the ID of a running task's container."""
    return str(task.details["Status"]["ContainerStatus"]["ContainerID"])


def _workload_of(pod: Json) -> str:
    """Return the name of a Pod's Deployment, or of its other controller, or ""."""
    metadata = pod["metadata"]
    for owner in metadata.get("ownerReferences") or ():
        template_hash = (metadata.get("labels") or {}).get("pod-template-hash", "")
        return str(owner["name"]).removesuffix(f"-{template_hash}")
    return ""
