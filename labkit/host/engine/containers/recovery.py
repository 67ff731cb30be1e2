"""Restoring containers when the engine starts, like dockerd's live restore.

For each database row: a running shim is monitored again; an exit status written while the engine
was down becomes the container's exit; a shim that was starting when the engine died is released or
cleaned up; a container in `removing` is removed. A directory or writable layer without a row comes
from an interrupted create and is deleted. Finally, restart policies are applied.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import re
import shutil
import time
from typing import TYPE_CHECKING

from labkit.base.dockerapi.container_states import Change
from labkit.base.errors import LabkitError, Unsupported
from labkit.host.engine.containers import restart_policy
from labkit.host.engine.containers.health import initial_health
from labkit.host.engine.core.records import StoredContainer
from labkit.host.engine.model.container import Container, Definition, State
from labkit.host.engine.model.execs import EXEC_DIR_PREFIX, exec_dir_name
from labkit.host.engine.model.ports import ExitLike, ShimPort
from labkit.host.engine.process import specs
from labkit.host.engine.process.limits import limits_of

if TYPE_CHECKING:
    from labkit.host.engine.containers.deleter import ContainerDeleter
    from labkit.host.engine.containers.execs import ExecMonitor
    from labkit.host.engine.containers.health import HealthChecks
    from labkit.host.engine.containers.start import ContainerStarter
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.core.tasks import Tasks
    from labkit.host.engine.logs.forwarder import LogForwarder
    from labkit.host.engine.networks.sandbox import NetworkSandboxes
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.storage.mounts import Mounts
    from labkit.host.image.store.snapshots import Snapshotter


_CONTAINER_ID = re.compile(r"[0-9a-f]{64}")
_KILLED = (137, 143)
"""The exit codes after SIGKILL and SIGTERM."""
_LOG = logging.getLogger("labkit.engine")


class ContainerRecovery:
    """The one-time restoration of a host's containers at engine start."""

    def __init__(
        self,
        containers: ContainerTable,
        discarding: ContainerDeleter,
        events: EventLog,
        follower: ExecMonitor,
        forwarding: LogForwarder,
        health: HealthChecks,
        joining: NetworkSandboxes,
        mounts: Mounts,
        paths: HostPaths,
        records: Records,
        runtimes: Runtimes,
        snapshots: Snapshotter,
        starter: ContainerStarter,
        tasks: Tasks,
    ) -> None:
        self._containers = containers
        self._deleter = discarding
        self._events = events
        self._exec_monitor = follower
        self._log_forwarder = forwarding
        self._health = health
        self._sandboxes = joining
        self._mounts = mounts
        self._paths = paths
        self._records = records
        self._runtimes = runtimes
        self._snapshots = snapshots
        self._starter = starter
        self._tasks = tasks
        self._resumes = False

    async def recover(self, *, resumes: bool = False) -> None:
        """Reconcile the in-memory state with the database, the files and the running processes.

        With `resumes`, what was killed with the lab is marked for `Suspension`, and no restart
        policy starts what the user has stopped.
        """
        self._resumes = resumes
        stored = self._records.load_containers()
        for row in stored:
            container = self._load_container(row)
            self._containers.by_id[container.id] = container
            self._containers.by_name[container.name] = container.id
        await asyncio.to_thread(self._remove_orphan_files)
        directories = await asyncio.to_thread(self._list_directories)
        running_execs = self._records.load_execs()
        await asyncio.gather(
            *(
                self._recover_container(container, directories.get(container.id))
                for container in tuple(self._containers.by_id.values())
            )
        )
        # Only now is it known which containers are live: an unrecorded start may have been adopted.
        await asyncio.to_thread(self._remove_orphan_cgroups)
        for body in running_execs:
            await self._exec_monitor.restore(body)
        # After the recorded execs have been restored, or they would be killed as orphans.
        for identifier, names in directories.items():
            await self._remove_orphan_execs(identifier, names)
        self._tasks.spawn(asyncio.to_thread(specs.warm_up), "warm up")
        for container in tuple(self._containers.by_id.values()):
            state = container.state
            if resumes and (state.resume_as or state.manually_stopped):
                continue
            if _should_start(container):
                self._tasks.spawn(self._start(container), f"start {container.name}")

    def _load_container(self, row: StoredContainer) -> Container:
        definition = self._mounts.with_volume_paths(Definition.from_json(row.definition))
        container = Container(definition, row.name, State(**row.state))
        for state, at_ns, action in row.history:
            container.history.append(Change(state, at_ns, action))  # type: ignore[arg-type]
        return container

    def _remove_orphan_files(self) -> None:
        """Delete the directories and layers of containers whose creation was not recorded."""
        directories = {entry.name for entry in (self._paths.data / "containers").iterdir()}
        for identifier in directories.union(self._snapshots.containers()):
            if identifier not in self._containers.by_id:
                _LOG.info("discarding partly created container %s", identifier[:12])
                with contextlib.suppress(OSError, LabkitError):
                    self._deleter.delete_files(identifier)

    def _list_directories(self) -> dict[str, set[str]]:
        """Return the file names in each container's directory, by container ID."""
        base = self._paths.data / "containers"
        return {entry.name: set(os.listdir(entry)) for entry in base.iterdir() if entry.is_dir()}

    async def _remove_orphan_execs(self, identifier: str, names: set[str]) -> None:
        """Kill execs whose start was not recorded: it was never confirmed to a client."""
        container = self._containers.by_id.get(identifier)
        recorded = set() if container is None else {exec_dir_name(key) for key in container.execs}
        for name in names - recorded:
            if name.startswith(EXEC_DIR_PREFIX):
                directory = self._paths.container_dir(identifier) / name
                recovered = await self._runtimes.default.recover(directory)
                if not isinstance(recovered, ExitLike):
                    with contextlib.suppress(OSError, LabkitError):
                        await recovered.signal(9)
                    await recovered.cleanup()
                await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)

    def _remove_orphan_cgroups(self) -> None:
        """Remove cgroups left by starts that were interrupted before a shim existed."""
        cgroups = self._runtimes.default.cgroups
        live = {
            container.id for container in self._containers.by_id.values() if container.state.is_live
        }
        for name in cgroups.names():
            # Boxes have cgroups in the same parent, with names that are not container IDs.
            if _CONTAINER_ID.fullmatch(name) and name not in live:
                _LOG.info("discarding the control group of container %s", name[:12])
                cgroups.open(name).remove()

    async def _recover_container(self, container: Container, names: set[str] | None) -> None:
        """Restore one container. `names` lists its directory, or is None if that is gone."""
        try:
            async with container.lock:
                if names is None or container.state.status in ("removing", "dead"):
                    # After a power failure the database may be behind the files (see records.py).
                    if container.state.is_live:
                        self._containers.transit_in_memory(container, "die")
                    elif container.state.status == "restarting":
                        self._containers.transit_in_memory(container, "give-up")
                    await self._deleter.delete(container)
                else:
                    await self._recover_process(container, has_shim="shim" in names)
                    # The engine may have died between recording the exit and removing the
                    # container.
                    needs_removal = (
                        container.is_removed_on_exit and container.state.status == "exited"
                    )
                    if needs_removal and container.id in self._containers.by_id:
                        await self._deleter.delete(container, volumes=True)
        except (LabkitError, OSError) as error:
            _LOG.warning("recovering container %s: %s", container.name, error)

    async def _recover_process(self, container: Container, *, has_shim: bool) -> None:
        directory = self._paths.shim_dir(container.id)
        if not has_shim:
            if container.state.is_live:
                await self._handle_missed_exit(container, _LostExitStatus())
            return
        recovered = await self._runtimes.get(container.host.runtime).recover(directory)
        if isinstance(recovered, ExitLike):
            if container.state.is_live:
                await self._handle_missed_exit(container, recovered)
            else:
                # The start was never recorded, so it was never confirmed to a client.
                await self._sandboxes.leave(container)
                await asyncio.to_thread(self._remove_shim_directory, container)
            return
        # Set this first, so that `close` detaches from the shim whatever happens next.
        container.shim = recovered
        container.exited.clear()
        try:
            await self._sandboxes.restore(container, recovered)
        except (LabkitError, OSError) as error:
            _LOG.warning("cannot restore the network of container %s: %s", container.name, error)
        # The engine died before it recorded this start, and the process may still be held.
        if not container.state.is_live:
            await recovered.release()
            state = container.state.changed(
                pid=recovered.init_pid,
                exit_code=0,
                error="",
                started_at_ns=recovered.started_at_ns or time.time_ns(),
                health=initial_health(container),
            )
            event = self._events.make("container", "start", container.id, container.attributes())
            await self._containers.transit(container, "start", state, events=(event,), is_fact=True)
        await _apply_record(container, recovered)
        self._tasks.spawn(self._starter.watch(container, recovered), f"watch {container.name}")
        if container.state.status != "paused":
            self._health.start(container)
        self._log_forwarder.start(container)

    async def _handle_missed_exit(self, container: Container, status: ExitLike) -> None:
        if self._resumes and status.code in _KILLED and not status.oom_killed:
            container.mark_interrupted()
        await self._starter.handle_exit(container, None, status)

    def _remove_shim_directory(self, container: Container) -> None:
        shutil.rmtree(self._paths.shim_dir(container.id), ignore_errors=True)

    async def _start(self, container: Container) -> None:
        async with container.lock:
            if container.state.status in ("exited", "restarting"):
                # The failure is stored in the container's state; no client is waiting.
                with contextlib.suppress(LabkitError):
                    await self._starter.launch(
                        container, again=container.state.status == "restarting"
                    )


class _LostExitStatus:
    """The exit status of a process that left no trace, not even its shim's directory."""

    # 128 + SIGKILL, as for a process that was killed.
    code = 137
    oom_killed = False
    is_shared_oom = False
    error = "the container's processes and their records are gone"

    @property
    def finished_at_ns(self) -> int:
        return time.time_ns()


async def _apply_record(container: Container, shim: ShimPort) -> None:
    """Undo or finish a pause, an unpause or an update during which the engine died."""
    try:
        with contextlib.suppress(Unsupported):  # there is no freezer
            await (shim.pause() if container.state.status == "paused" else shim.resume())
        await shim.update(limits_of(container.host))
    except (LabkitError, OSError) as error:
        _LOG.warning("cannot restore the cgroup of container %s: %s", container.name, error)


def _should_start(container: Container) -> bool:
    if container.state.status == "restarting":
        return True
    return container.state.status == "exited" and restart_policy.should_start_with_engine(
        container.host.restart_policy, container.state
    )
