"""The `down` command."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.commands.compose import labels
from labkit.commands.compose.convert.desired_state import orphans
from labkit.commands.compose.execution.dry_run import DryRunExecutor
from labkit.commands.compose.execution.executor import PlanExecutor
from labkit.commands.compose.execution.images import find_image
from labkit.commands.compose.invocation import service_dependencies
from labkit.commands.compose.planning.down import plan_down
from labkit.commands.compose.planning.observe import containers_of
from labkit.commands.compose_file.select import without_unused

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall
    from labkit.commands.compose.planning.plan import Container
    from labkit.commands.compose_file.model import Project


def executor_for(call: ComposeCall, project: Project | None, name: str) -> PlanExecutor:
    """Return an executor for stopping and removing containers. `project` may be None."""
    from labkit.commands.compose_file.model import Project

    if project is None:
        project = Project(name=name, working_dir=call.cwd, files=(), services={})
    flags = call.flags
    timeout_s = flags.get("timeout") if flags.given("timeout") else None
    return (DryRunExecutor if call.is_dry else PlanExecutor)(
        call.client, project, timeout_s=timeout_s
    )


def down(call: ComposeCall) -> int:
    """Stop and remove containers and networks, and on request volumes and images."""
    flags = call.flags
    if flags["rmi"] not in ("", "all", "local"):
        raise CommandError(f'invalid value for --rmi: "{flags["rmi"]}"', hint="use all or local")
    project, name = call.project_or_name()
    containers = containers_of(call.client, name)
    selected = _select_containers(call, containers, project)
    networks, volumes, images = [], [], []
    if not call.args:
        networks = _owned_resources(call, "networks", name)
        volumes = _owned_resources(call, "volumes", name) if flags["volumes"] else []
    if project is not None:  # what an earlier version of the file created stays
        used = project if call.options["all-resources"] else without_unused(project)
        networks = sorted({spec["name"] for spec in used.networks.values()} & set(networks))
        volumes = sorted({spec["name"] for spec in used.volumes.values()} & set(volumes))
    if flags["rmi"]:
        images = _images(call, project, selected)
    plan = plan_down(
        selected,
        service_dependencies(project, containers),
        networks=networks,
        volumes=volumes,
        images=images,
        anonymous_volumes=flags["volumes"],
    )
    if not plan.steps:
        call.surface.err(f'Warning: No resource found to remove for project "{name}".\n')
        return 0
    board = call.board()
    try:
        executor_for(call, project, name).execute_plan(plan, board, at_most=call.at_most)
    finally:
        board.close()
    return 0


def _select_containers(
    call: ComposeCall, containers: list[Container], project: Project | None
) -> list[Container]:
    known_services = {*project.services, *project.disabled} if project is not None else set()
    if call.args:
        from labkit.commands.compose.invocation import check_services

        check_services(call.args, known_services | {container.service for container in containers})
        return [
            container
            for container in containers
            if container.service in call.args and not container.is_one_off
        ]
    if project is None:
        return containers
    with_orphans = call.removes_orphans
    orphan_ids = (
        {container.id for container in orphans(containers, known_services)}
        if with_orphans
        else set()
    )
    # Services of an inactive profile are removed only if they or their profile are named.
    return [
        container
        for container in containers
        if container.id in orphan_ids
        or (container.service in project.services and (with_orphans or not container.is_one_off))
    ]


def _owned_resources(call: ComposeCall, kind: str, project: str) -> list[str]:
    """Return the networks or volumes with the project's label, which external ones never have."""
    query = {"filters": labels.project_filter(project)}
    listed = call.client.json("GET", f"/{kind}", query=query)
    if kind == "volumes":
        listed = listed.get("Volumes") or []
    return sorted(str(resource["Name"]) for resource in listed)


def _images(call: ComposeCall, project: Project | None, containers: list[Container]) -> list[str]:
    """Return the images to remove. With `--rmi local`, only those without an explicit `image:`."""
    if project is None:
        if call.flags["rmi"] == "local":
            return []
        return sorted({container.image for container in containers if container.image})
    naming = call.naming(project.name)
    candidates = {
        naming.image(service, name)
        for name, service in project.services.items()
        if (not call.args or name in call.args)
        and (call.flags["rmi"] == "all" or not service.get("image"))
    }
    return sorted(name for name in candidates if find_image(call.client, name) is not None)
