"""The container service, with one method for each container operation of the Engine API."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Mapping
from dataclasses import fields, replace
from typing import TYPE_CHECKING, Any

from labkit.base.errors import (
    Conflict,
    InvalidParameter,
    LabkitError,
    NotFound,
    NotModified,
    SystemFailure,
)
from labkit.base.types import JsonDict
from labkit.host.engine.containers import validation as validate
from labkit.host.engine.containers.health import stop_health
from labkit.host.engine.containers.names import check_name
from labkit.host.engine.containers.unsupported import unchanged
from labkit.host.engine.core.events import EventLog
from labkit.host.engine.model.container import Container, State
from labkit.host.engine.model.go_json import read
from labkit.host.engine.model.host_config import HostConfig, RestartPolicy, UpdateConfig
from labkit.host.engine.process.limits import limits_of

if TYPE_CHECKING:
    from labkit.host.engine.containers.attach import Attachments
    from labkit.host.engine.containers.create import ContainerCreator
    from labkit.host.engine.containers.health import HealthChecks
    from labkit.host.engine.containers.remove import ContainerRemover
    from labkit.host.engine.containers.start import ContainerStarter
    from labkit.host.engine.containers.stop import ContainerStopper
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.networks.sandbox import NetworkSandboxes
    from labkit.host.engine.reports.inspection import ContainerInspector
    from labkit.host.engine.reports.listing import ContainerLister
    from labkit.host.engine.reports.processes import Processes
    from labkit.host.engine.reports.stats_sampler import StatsSampler


class Containers:
    """The containers of one host. A reference is an ID, a name or an unambiguous ID prefix.

    Methods raise the exceptions of labkit.base.errors, with Docker's messages. Every change is
    stored in the database before the method returns.
    """

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        records: Records,
        health: HealthChecks,
        joining: NetworkSandboxes,
        creator: ContainerCreator,
        starter: ContainerStarter,
        stopper: ContainerStopper,
        remover: ContainerRemover,
        attachments: Attachments,
        inspection: ContainerInspector,
        listing: ContainerLister,
        processes: Processes,
        sampler: StatsSampler,
    ) -> None:
        self._containers = containers
        self._events = events
        self._health = health
        self._sandboxes = joining
        self._records = records
        self._starter = starter
        self.create = creator.create
        self.stop = stopper.stop
        self.kill = stopper.kill
        self.restart = stopper.restart
        self.stop_all = stopper.stop_all
        self.remove = remover.remove
        self.prune = remover.prune
        self.attach = attachments.attach
        self.resize = attachments.resize
        self.inspect = inspection.inspect
        self.look = inspection.inspect_status
        self.changes = inspection.changes
        self.list = listing.list
        self.top = processes.top
        self.stats = processes.stats
        self.stats_pair = sampler.pair

    # -- start, pause ------------------------------------------------------------------------------

    async def start(self, reference: str) -> None:
        """Start a container (POST /containers/X/start)."""
        container = self._containers.find(reference)
        async with container.lock:
            state = container.state
            if container.removing or state.status in ("removing", "dead"):
                raise Conflict("container is marked for removal and cannot be started")
            if state.status == "paused":
                raise Conflict("cannot start a paused container, try unpause instead")
            if state.is_running:
                raise NotModified(f"container {container.id} is already running")
            await self._starter.launch(container)

    async def pause(self, reference: str) -> None:
        """Freeze a container's processes (POST /containers/X/pause)."""
        container = self._containers.find(reference)
        async with container.lock:
            await self._freeze(container)
            event = self._events.make("container", "pause", container.id, container.attributes())
            try:
                await self._containers.transit(container, "pause", container.state, events=(event,))
            except SystemFailure:
                assert container.shim is not None
                await container.shim.resume()
                self._health.start(container)
                raise

    async def pause_briefly(self, reference: str) -> None:
        """Pause a container without storing that, so that a restart of the engine resumes it."""
        container = self._containers.find(reference)
        async with container.lock:
            await self._freeze(container)
            self._containers.transit_in_memory(container, "pause")
            await self._events.container_event(container, "pause")

    async def _freeze(self, container: Container) -> None:
        _require_running(container)
        if container.state.status == "paused":
            raise Conflict(f"Container {container.id} is already paused")
        assert container.shim is not None
        await stop_health(container)  # first: a frozen probe would never finish
        try:
            await container.shim.pause()
        except BaseException:
            self._health.start(container)
            raise

    async def unpause(self, reference: str) -> None:
        """Resume a paused container (POST /containers/X/unpause)."""
        container = self._containers.find(reference)
        async with container.lock:
            if container.state.status != "paused" or container.shim is None:
                raise Conflict(f"Container {container.id} is not paused")
            await container.shim.resume()
            event = self._events.make("container", "unpause", container.id, container.attributes())
            await self._containers.transit(
                container, "unpause", container.state, events=(event,), is_fact=True
            )
            self._health.start(container)

    # -- rename, update, wait ----------------------------------------------------------------------

    async def rename(self, reference: str, new_name: str) -> None:
        """Rename a container (POST /containers/X/rename)."""
        container = self._containers.find(reference)
        if not new_name.removeprefix("/"):
            raise InvalidParameter("Neither old nor new names may be empty")
        try:
            name = check_name(new_name)
        except InvalidParameter as error:
            # Docker prepends the slash of its internal names before it validates.
            message = (
                error.message.replace("(", "(/", 1)
                if not new_name.startswith("/")
                else error.message
            )
            raise InvalidParameter(f"Error when allocating new name: {message}") from None
        async with container.lock:
            old_name = container.name
            if name == old_name:
                raise InvalidParameter(
                    "Renaming a container with the same name as its current name"
                )
            try:
                self._containers.claim_name(name, container.id)
            except Conflict as error:
                raise Conflict(f"Error when allocating new name: {error.message}") from None
            event = self._events.make(
                "container",
                "rename",
                container.id,
                {**container.attributes(), "name": name, "oldName": f"/{old_name}"},
            )
            try:
                await self._records.write(
                    ("UPDATE containers SET name = ? WHERE id = ?", (name, container.id)),
                    EventLog.insert_statement(event),
                )
            except BaseException:
                self._containers.by_name.pop(name, None)
                raise
            container.name = name
            self._containers.by_name.pop(old_name, None)
            self._events.publish(event)
            await self._sandboxes.update_dns_names(container)

    async def update(self, reference: str, body: Mapping[str, Any]) -> JsonDict:
        """Change a container's resource limits or restart policy (POST /containers/X/update)."""
        update = read(UpdateConfig, body, name="UpdateConfig")
        requested = read(HostConfig, body, name="UpdateConfig")
        container = self._containers.find(reference)
        async with container.lock:
            if container.removing:
                raise Conflict(
                    f"Cannot update container {container.id}: container is marked for removal"
                )
            host = _apply_update(container, update)
            validate.check_resources(host)
            _check_swap(container, update)
            warnings = unchanged(container.host, requested)
            previous = container.definition
            # The record comes first, because the kernel's limits cannot always be changed back.
            await self._containers.save_definition(container, replace(previous, host=host))
            if container.shim is not None and container.state.is_live:
                try:
                    warnings += await container.shim.update(limits_of(host))
                except (LabkitError, OSError):
                    await self._containers.save_definition(container, previous)
                    raise
            await self._events.container_event(container, "update")
        return {"Warnings": warnings}

    async def record_event(self, reference: str, action: str, **attributes: str) -> None:
        """Record an event that only the client's connection can observe, such as a detach.

        Does nothing if the container has been removed.
        """
        with contextlib.suppress(NotFound):
            container = self._containers.find(reference)
            await self._events.container_event(container, action, **attributes)

    async def wait(self, reference: str, *, condition: str = "not-running") -> Awaitable[JsonDict]:
        """Wait for a container (POST /containers/X/wait), in two steps.

        The first await checks the container (404) and the condition (400) and registers the
        waiter: send the HTTP headers then. Awaiting the result gives `{"StatusCode": n}` once
        the condition (`not-running`, `next-exit`, `removed`) holds.
        """
        container = self._containers.find(reference)
        state: State = container.state
        match condition:
            case "not-running":
                future = container.waiter("not-running")
                if not state.is_running:
                    future.set_result({"StatusCode": state.exit_code})
                return future
            case "next-exit":
                return container.waiter("next-exit")
            case "removed":
                return container.waiter("removed")
        raise InvalidParameter(f'invalid condition: "{condition}"')


def _require_running(container: Container) -> None:
    """Raise Conflict if the container has no process or is restarting."""
    if container.state.status == "restarting":
        raise Conflict(
            f"Container {container.id} is restarting, wait until the container is running"
        )
    if not container.state.is_live or container.shim is None:
        raise Conflict(f"container {container.id} is not running")


def _check_swap(container: Container, update: UpdateConfig) -> None:
    host = container.host
    # This applies without a swap limit too: Docker then compares with 0.
    if update.memory and not update.memory_swap and host.memory_swap < update.memory:
        raise InvalidParameter(
            f"Cannot update container {container.id}: "  # noqa: S608
            "Memory limit should be smaller than already set memoryswap limit, update the "
            "memoryswap at the same time",
            hint="set both; --memory-swap is memory plus swap: --memory 128m --memory-swap 256m",
        )


def _apply_update(container: Container, update: UpdateConfig) -> HostConfig:
    """Return the container's HostConfig with the values set in the update applied."""
    host = container.host
    changes: dict[str, Any] = {
        field.name: getattr(update, field.name)
        for field in fields(UpdateConfig)
        if getattr(update, field.name)
        and not isinstance(getattr(update, field.name), RestartPolicy)
    }
    # In Docker's API, 0 and any negative value remove the limit; only null leaves it unchanged.
    if update.pids_limit is not None and update.pids_limit <= 0:
        changes["pids_limit"] = None
    policy = update.restart_policy
    if policy.name:
        if host.auto_remove and policy.name != "no":
            raise InvalidParameter(
                "Restart policy cannot be updated because AutoRemove is enabled for the container"
            )
        validate.check_restart_policy(policy)
        changes["restart_policy"] = policy
    if update.nano_cpus and (host.cpu_quota or host.cpu_period):
        raise InvalidParameter(
            "Conflicting options: Nano CPUs cannot be updated as CPU Quota or Period has already "
            "been set"
        )
    if (update.cpu_quota or update.cpu_period) and host.nano_cpus and not update.nano_cpus:
        raise InvalidParameter(
            "Conflicting options: CPU Quota or Period cannot be updated as NanoCPUs has already "
            "been set"
        )
    return replace(host, **changes)
