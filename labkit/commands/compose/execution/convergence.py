"""Convergence of services to the Compose file, shared by `up`, `create`, `scale` and `run`."""

from __future__ import annotations

import contextlib
import hashlib
import os
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from shlex import quote
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, Conflict
from labkit.base.files.stored_file import lock_file
from labkit.base.types import JsonDict
from labkit.commands.compose.convert import desired_state
from labkit.commands.compose.convert.resources import resources
from labkit.commands.compose.execution.dry_run import DryRunExecutor
from labkit.commands.compose.execution.executor import PlanExecutor
from labkit.commands.compose.execution.images import ensure_images
from labkit.commands.compose.invocation import is_true
from labkit.commands.compose.output.progress import DONE, ProgressWriter
from labkit.commands.compose.planning.observe import observe
from labkit.commands.compose.planning.plan import Action, Container, Plan, Resource, State, Stop
from labkit.commands.compose.planning.up import Goal, plan_up
from labkit.commands.compose_file.model import Project

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall


_CONFLICT_RETRY_DELAY_S = 0.2


@dataclass(frozen=True, slots=True)
class UpOptions:
    """The options of `up` and related commands, as given on the command line.

    `services` are the named services (empty: all); the project's other services are their
    dependencies. `recreate` and `recreate_dependencies` are `changed`, `always` or `never`. `build`
    and `pull` are passed to `ensure_images`. `says_yes` confirms all prompts.
    """

    services: Sequence[str] = ()
    recreate: str = "changed"
    recreate_dependencies: str = "changed"
    scales: Mapping[str, int] = field(default_factory=dict)
    build: bool | None = None
    pull: str = ""
    quiet_pull: bool = False
    remove_orphans: bool = False
    keep_anonymous_volumes: bool = True
    says_yes: bool = False
    start: bool = True
    wait: bool = False
    wait_timeout_s: int = 0
    timeout_s: int | None = None


@dataclass(slots=True)
class CreatedServices:
    """The result of the create phase: the executor, and `rest`, the plan that starts the
    containers.
    """

    actor: PlanExecutor
    rest: Plan


def converge(call: ComposeCall, project: Project, wish: UpOptions) -> PlanExecutor:
    """Create, recreate, remove and start containers as the options require. Raises the
    first error.
    """
    board = call.board()
    try:
        created = create_services(call, project, wish, board)
        start_services(call, created, wish, board)
    finally:
        board.close()
    return created.actor


def create_services(
    call: ComposeCall, project: Project, wish: UpOptions, board: ProgressWriter
) -> CreatedServices:
    """Run the create phase: prepare images, networks, volumes and containers, but start nothing."""
    names = list(project.services)
    images = ensure_images(
        call,
        project,
        names,
        board,
        build=wish.build,
        pull=wish.pull,
        quiet=wish.quiet_pull,
    )
    hashes = desired_state.hashes(project)
    last_conflict: tuple[Action | None, Conflict] | None = None
    renewed: set[str] = set()
    with _project_lock(call, project):
        while True:
            state = observe(call.client, project.name, volumes=bool(project.volumes))
            if last_conflict is None:
                _check_external_resources(call, project, names, state)
                renewed = _volumes_to_recreate(
                    call, project, names, state, assume_yes=wish.says_yes
                )
            plan = plan_up(_goal(call, project, wish, names, images, hashes, state, renewed), state)
            if last_conflict is not None and last_conflict[0] in plan.actions:
                raise last_conflict[1]  # the name belongs to an object outside this project
            executor = (DryRunExecutor if call.is_dry else PlanExecutor)(
                call.client,
                project,
                images=images,
                hashes=hashes,
                state=state,
                timeout_s=wish.timeout_s,
                inherit=wish.keep_anonymous_volumes,
            )
            _report_unchanged(board, plan, state, names)
            create_plan, start_plan = plan.split_phases()
            try:
                executor.execute_plan(create_plan, board, at_most=call.at_most)
            except Conflict as error:
                # Another client, perhaps on another host, is creating the same objects: plan again.
                last_conflict = executor.failed, error
                time.sleep(_CONFLICT_RETRY_DELAY_S)
                continue
            return CreatedServices(executor, start_plan)


def start_services(
    call: ComposeCall, made: CreatedServices, wish: UpOptions, board: ProgressWriter
) -> None:
    """Start the created containers in dependency order."""
    if wish.wait_timeout_s:
        made.actor.set_wait_timeout(wish.wait_timeout_s)
    made.actor.execute_plan(made.rest, board, at_most=call.at_most)


def _goal(
    call: ComposeCall,
    project: Project,
    options: UpOptions,
    names: Sequence[str],
    images: Mapping[str, tuple[str, JsonDict]],
    hashes: Mapping[str, str],
    state: State,
    renewed: Collection[str],
) -> Goal:
    naming = call.naming(project.name)
    services = [
        desired_state.service_goal(
            project,
            name,
            naming,
            config_hash=hashes[name],
            image=str(images[name][1].get("Id") or ""),
            scales=options.scales,
            recreate=options.recreate
            if not options.services or name in options.services
            else options.recreate_dependencies,
        )
        for name in names
    ]
    orphaned = desired_state.orphans(state.containers, {*project.services, *project.disabled})
    ignores_orphans = is_true(project.environment.get("COMPOSE_IGNORE_ORPHANS"))
    if orphaned and not options.remove_orphans and not ignores_orphans:
        orphan_names = " ".join(container.name for container in orphaned)
        call.warn(
            f"Found orphan containers ([{orphan_names}]) for this project. If you removed or "
            "renamed this "
            "service in your compose file, you can run this command with the --remove-orphans flag "
            "to clean it up."
        )
    networks, volumes = _required_resources(call, project, names)
    return Goal(
        services=services,
        networks=networks,
        volumes=volumes,
        orphans=orphaned if options.remove_orphans else (),
        renewed=renewed,
        start=options.start,
        wait=options.wait,
    )


def _required_resources(
    call: ComposeCall, project: Project, names: Sequence[str]
) -> tuple[list[Resource], list[Resource]]:
    """Return the non-external networks and volumes that the services use (all with
    --all-resources).
    """
    if call.options["all-resources"]:
        all_volumes = resources(project, "volumes", project.volumes)
        return resources(project, "networks", project.networks), all_volumes
    used = [project.services[name] for name in names]
    networks = {key for service in used for key in service.get("networks") or ()}
    volumes = {
        str(mount.get("source"))
        for service in used
        for mount in service.get("volumes") or ()
        if mount.get("type") == "volume" and mount.get("source")
    }
    return resources(project, "networks", networks), resources(project, "volumes", volumes)


def ensure_networks_and_volumes(
    call: ComposeCall, project: Project, names: Sequence[str], board: ProgressWriter
) -> None:
    """Create the missing networks and volumes of the services, and nothing else."""
    with _project_lock(call, project):
        state = observe(call.client, project.name)
        _check_external_resources(call, project, names, state)
        networks, volumes = _required_resources(call, project, names)
        # Keep a network whose configuration differs, because containers may be attached to it.
        networks = [network for network in networks if network.name not in state.networks]
        plan = plan_up(Goal((), networks, volumes), state)
        (DryRunExecutor if call.is_dry else PlanExecutor)(call.client, project).execute_plan(
            plan, board
        )


def _is_swarm_worker(call: ComposeCall) -> bool:
    """Return whether the engine is a worker, which lists an overlay only once it uses it."""
    swarm = call.client.json("GET", "/info").get("Swarm") or {}
    return swarm.get("LocalNodeState") == "active" and not swarm.get("ControlAvailable")


def _check_external_resources(
    call: ComposeCall, project: Project, names: Sequence[str], state: State
) -> None:
    """Raise CommandError if an external network or volume does not exist."""
    services = [project.services[name] for name in names]
    ids = {entry[0] for entry in state.networks.values()}
    for key in sorted({key for service in services for key in service.get("networks") or ()}):
        network = project.networks.get(key) or {}
        name = str(network.get("name") or key)
        is_listed = name in state.networks or name in ids
        if network.get("external") and not is_listed and not _is_swarm_worker(call):
            raise CommandError(
                f"network {name} declared as external, but could not be found",
                hint=f"create it first: docker network create {quote(name)}",
            )
    mounts = [mount for service in services for mount in service.get("volumes") or ()]
    for key in sorted(
        {str(mount.get("source")) for mount in mounts if mount.get("type") == "volume"}
    ):
        volume = project.volumes.get(key) or {}
        name = str(volume.get("name") or key)
        if volume.get("external") and name not in state.volumes:
            raise CommandError(
                f'external volume "{name}" not found',
                hint=f"create it first: docker volume create {quote(name)}",
            )


def _volumes_to_recreate(
    call: ComposeCall, project: Project, names: Sequence[str], state: State, *, assume_yes: bool
) -> set[str]:
    """Return the volumes whose configuration has changed and that the user agrees to recreate.

    A volume cannot be modified, and recreating it loses its data.
    """
    confirmed = set()
    for resource in _required_resources(call, project, names)[1]:
        current_hash = state.volumes.get(resource.name)
        if not current_hash or current_hash == resource.config_hash:
            continue
        message = (
            f'Volume "{resource.name}" exists but doesn\'t match configuration in compose file.'
        )
        if assume_yes:
            confirmed.add(resource.name)
        elif call.surface.interactive and not call.is_dry:
            question = f"? {message} Recreate (data will be lost)? (y/N) "
            answer = call.surface.ask(question, flag="--yes").strip().lower()
            confirmed |= {resource.name} if answer in ("y", "yes") else set()
        else:
            call.warn(f"{message} It is used unchanged; --yes recreates it and deletes its data.")
    return confirmed


def _report_unchanged(
    board: ProgressWriter, plan: Plan, state: State, names: Sequence[str]
) -> None:
    """Report running containers that the plan leaves alone, so that the list is complete."""
    touched = {
        container.name
        for action in plan.actions
        for container in (_stopped_container(action),)
        if container is not None
    }
    for existing in state.containers:
        if (
            existing.service in names
            and existing.is_up
            and not existing.is_one_off
            and existing.name not in touched
        ):
            board.report(f"Container {existing.name}", "Running", DONE)


def _stopped_container(action: object) -> Container | None:
    return action.container if isinstance(action, Stop) else None


@contextlib.contextmanager
def _project_lock(call: ComposeCall, project: Project) -> Iterator[None]:
    """Hold a file lock so that only one of this user's commands creates a project's containers.

    The kernel releases the lock if its holder is killed.
    """
    directory = call.selection.paths.client_state / "compose"
    try:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        name = hashlib.sha256(f"{call.client.address}\0{project.name}".encode()).hexdigest()[:16]
        descriptor = os.open(directory / name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError:
        yield  # no lock directory; the engine still rejects duplicate container names
        return
    try:
        notice = f" Waiting for another compose command on project {project.name}\n"
        lock_file(descriptor, on_wait=lambda: call.surface.err(notice))
        yield
    finally:
        os.close(descriptor)
