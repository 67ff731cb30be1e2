"""The `start`, `stop`, `restart`, `kill`, `pause`, `unpause`, `rm` and `wait` commands."""

from __future__ import annotations

import queue
import threading
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError, NotModified
from labkit.commands.compose.execution.hooks import run_hooks
from labkit.commands.compose.execution.task_runner import (
    ParallelTask,
    ReportProgress,
    run_parallel,
    run_tasks,
)
from labkit.commands.compose.invocation import check_services, service_dependencies
from labkit.commands.compose.output.progress import DONE, FAILED, WORKING
from labkit.commands.compose.planning.down import stop_in_order
from labkit.commands.compose.planning.plan import (
    COMPLETED,
    HEALTHY,
    READY,
    Container,
    Plan,
    Remove,
    Start,
    Wait,
    dependents,
    topological_order,
)
from labkit.commands.compose.subcommands.down import executor_for

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall
    from labkit.commands.compose_file.model import Project


def _execute_plan(call: ComposeCall, project: Project | None, name: str, plan: Plan) -> int:
    board = call.board()
    executor = executor_for(call, project, name)
    seconds = int(call.flags.get("wait-timeout") or 0)
    if seconds:
        executor.set_wait_timeout(seconds)
    try:
        executor.execute_plan(plan, board, at_most=call.at_most)
    finally:
        board.close()
    return 0


def start(call: ComposeCall) -> int:
    """Start stopped containers in the order of their dependencies."""
    project, name, containers = call.members(call.args, dependencies=True)
    if not containers:
        subject = f'service "{call.args[0]}"' if call.args else f'project "{name}"'
        raise CommandError(
            f"{subject} has no container to start",
            hint=f"`{call.program} up -d` creates the containers",
        )
    plan = Plan()
    _start_in_order(plan, project, containers)
    if call.flags["wait"]:
        services = sorted({container.service for container in containers})
        for service in services:
            names = tuple(
                container.name for container in containers if container.service == service
            )
            conditions = [
                _dependency(project, other, service).get("condition") for other in services
            ]
            condition = COMPLETED if COMPLETED in conditions else READY
            plan.add(Wait(service, condition, names), range(len(plan)))
    return _execute_plan(call, project, name, plan)


def _start_in_order(plan: Plan, project: Project | None, containers: Sequence[Container]) -> None:
    """Add steps that start the stopped containers in dependency order."""
    dependencies = service_dependencies(project, containers)
    started: dict[str, list[int]] = {}
    names: dict[str, list[str]] = {service: [] for service in dependencies}
    for container in containers:
        names.setdefault(container.service, []).append(container.name)
    for service in topological_order({name: dependencies.get(name, ()) for name in names}):
        after: list[int] = []
        for dependency in dependencies.get(service, ()):
            after += started.get(dependency, [])
            spec = _dependency(project, service, dependency)
            if spec.get("condition") in (HEALTHY, COMPLETED) and names.get(dependency):
                is_required = spec.get("required", True)
                wait = Wait(dependency, spec["condition"], tuple(names[dependency]), is_required)
                after.append(plan.add(wait, started.get(dependency, ())))
        started[service] = [
            plan.add(Start(service, container.name), after)
            for container in containers
            if container.service == service and not container.is_up
        ]


def _dependency(project: Project | None, service: str, dependency: str) -> Mapping[str, Any]:
    """Return a service's `depends_on` entry for `dependency`, which is empty if there is none."""
    if project is None or service not in project.services:
        return {}
    depends_on = project.services[service].get("depends_on") or {}
    return depends_on.get(dependency) or {}


def stop(call: ComposeCall) -> int:
    """Stop running containers without removing them."""
    project, name, containers = call.members(call.args)
    plan = Plan()
    stop_in_order(
        plan,
        [container for container in containers if container.is_up],
        service_dependencies(project, containers),
    )
    return _execute_plan(call, project, name, plan)


def restart(call: ComposeCall) -> int:
    """Restart containers, and those of dependents with `depends_on.restart`."""
    project, _, containers = call.containers()
    project_services = {
        container.service
        for container in containers
        if project is None or container.service in project.services
    }
    services = call.args or sorted(project_services)
    check_services(
        call.args,
        {container.service for container in containers} | set(project.services if project else ()),
    )
    if call.args and not call.flags["no-deps"] and project is not None:
        restart_dependencies = {
            service: [
                dependency
                for dependency, spec in (definition.get("depends_on") or {}).items()
                if (spec or {}).get("restart")
            ]
            for service, definition in project.services.items()
        }
        services = sorted(dependents(restart_dependencies, services))
    selected = [container for container in containers if container.service in services]
    dependencies = service_dependencies(project, containers)
    order = topological_order({name: dependencies.get(name, ()) for name in services})
    tasks: list[tuple[ParallelTask, list[int]]] = []
    numbers: dict[str, list[int]] = {}
    timeout = {"t": call.flags["timeout"] if call.flags.given("timeout") else None}
    for service in order:
        after = [
            number
            for dependency in dependencies.get(service, ())
            for number in numbers.get(dependency, ())
        ]
        numbers[service] = []
        for container in selected:
            if container.service == service:
                numbers[service].append(len(tasks))
                hooks = project.services.get(service) or {} if project is not None else {}
                work = _container_task(
                    call, container, "restart", "Restarting", "Started", timeout, hooks
                )
                tasks.append((work, after))
    board = call.board()
    try:
        run_tasks(tasks, board, at_most=call.at_most)
    finally:
        board.close()
    return 0


def _container_task(
    call: ComposeCall,
    container: Container,
    verb: str,
    running_status: str,
    done_status: str,
    query: dict[str, Any] | None,
    hooks: Mapping[str, Any] = MappingProxyType({}),
) -> ParallelTask:
    """Return a task that posts `verb` for a container, between its service's lifecycle hooks."""

    def work(report: ReportProgress, _cancelled: threading.Event) -> None:
        label = f"Container {container.name}"
        report(label, running_status, WORKING)
        if not call.is_dry:
            try:
                run_hooks(
                    call.client,
                    container.id,
                    hooks.get("pre_stop") or () if container.is_up else (),
                )
                call.client.request("POST", f"/containers/{container.id}/{verb}", query=query)
                run_hooks(call.client, container.id, hooks.get("post_start") or ())
            except NotModified:
                pass
            except LabkitError:
                report(label, "Error", FAILED)
                raise
        report(label, done_status, DONE)

    return work


def _post_to_all(
    call: ComposeCall,
    containers: Sequence[Container],
    verb: str,
    running_status: str,
    done_status: str,
    query: dict[str, Any] | None,
) -> int:
    """Post `verb` for all containers in parallel."""
    board = call.board()
    try:
        work = [
            _container_task(call, container, verb, running_status, done_status, query)
            for container in containers
        ]
        run_parallel(work, board, at_most=call.at_most)
    finally:
        board.close()
    return 0


def kill(call: ComposeCall) -> int:
    """Send a signal to running containers."""
    if call.removes_orphans:
        _, name, containers = call.containers(call.args, one_off=True)
    else:
        _, name, containers = call.members(call.args, one_off=True)
    running = [container for container in containers if container.is_up]
    if not running:
        raise CommandError(f'no container to kill in project "{name}"')
    query = {"signal": call.flags["signal"]}
    return _post_to_all(call, running, "kill", "Killing", "Killed", query)


def pause(call: ComposeCall) -> int:
    """Pause running containers."""
    _, _, containers = call.members(call.args)
    running = [container for container in containers if container.state == "running"]
    return _post_to_all(call, running, "pause", "Pausing", "Paused", None)


def unpause(call: ComposeCall) -> int:
    """Resume paused containers."""
    _, _, containers = call.members(call.args)
    paused = [container for container in containers if container.state == "paused"]
    return _post_to_all(call, paused, "unpause", "Unpausing", "Unpaused", None)


def remove(call: ComposeCall) -> int:
    """Remove stopped containers."""
    flags = call.flags
    project, name, containers = call.members(call.args)
    if flags["stop"]:
        plan = Plan()
        stop_in_order(
            plan,
            [container for container in containers if container.is_up],
            service_dependencies(project, containers),
        )
        _execute_plan(call, project, name, plan)
    else:
        containers = [container for container in containers if not container.is_up]
    if not containers:
        call.surface.err("No stopped containers\n")
        return 0
    message = f"Going to remove {', '.join(container.name for container in containers)}"
    if flags["force"]:
        call.surface.out(f"{message}\n")
    elif call.surface.ask(f"? {message} (y/N) ", flag="--force").strip().lower() not in (
        "y",
        "yes",
    ):
        return 0
    plan = Plan()
    for container in containers:
        plan.add(Remove(container, volumes=flags["volumes"]))
    return _execute_plan(call, project, name, plan)


def wait(call: ComposeCall) -> int:
    """Wait until the services' containers have exited, and return the last exit code."""
    _, name, containers = call.containers(call.args)
    running = [container for container in containers if container.is_up]
    if not running:
        raise CommandError(f'no containers for project "{name}"')
    exits: queue.SimpleQueue[tuple[str, int]] = queue.SimpleQueue()

    def watch(container: Container) -> None:
        code = 1
        try:
            with call.client.open("POST", f"/containers/{container.id}/wait") as stream:
                code = int(next(iter(stream.json_lines()))["StatusCode"])
        except (LabkitError, OSError, StopIteration):
            pass  # the container or the engine is gone
        finally:
            exits.put((container.id, code))

    for container in running:
        threading.Thread(target=watch, args=(container,), daemon=True).start()
    code = 0
    for _ in running:
        container_id, code = exits.get()
        call.surface.out(f'container "{container_id}" exited with status code {code}\n')
    if call.flags["down-project"]:
        from labkit.commands.compose import main

        args = [f"--dry-run={call.is_dry}", "-p", name, "down"]
        main(args, client=call.client, surface=call.surface, cwd=call.cwd)
    return code
