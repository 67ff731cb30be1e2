"""`docker start`: launching a container's process, and handling its exit."""

from __future__ import annotations

import asyncio
import contextlib
import shutil
import time
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.container_states import SHARED_OOM
from labkit.base.errors import Conflict, LabkitError
from labkit.host.engine.containers import restart_policy
from labkit.host.engine.containers.health import initial_health, stop_health
from labkit.host.engine.core.rootfs import exit_code_of_failure, root_of
from labkit.host.engine.core.timelines import timeline, timeline_of
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.ports import ExitLike, ShimPort
from labkit.host.engine.networks.endpoints import require_networks
from labkit.host.engine.networks.sandbox import stop_recording
from labkit.host.engine.storage.subpaths import expected_subpaths, verify_subpaths

if TYPE_CHECKING:
    from labkit.host.engine.containers.deleter import ContainerDeleter
    from labkit.host.engine.containers.health import HealthChecks
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.tasks import Tasks
    from labkit.host.engine.core.timelines import Timelines
    from labkit.host.engine.core.trash import Trash
    from labkit.host.engine.logs.forwarder import LogForwarder
    from labkit.host.engine.networks.sandbox import NetworkSandboxes
    from labkit.host.engine.networks.table import NetworkTable
    from labkit.host.engine.process.namespaces import Namespaces
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.process.specs import SpecBuilder
    from labkit.host.engine.storage.mounts import Mounts
    from labkit.host.image.store.snapshots import Snapshotter


class ContainerStarter:
    """The service that starts containers and handles the exit of their main processes."""

    def __init__(
        self,
        containers: ContainerTable,
        discarding: ContainerDeleter,
        events: EventLog,
        forwarding: LogForwarder,
        health: HealthChecks,
        joining: NetworkSandboxes,
        mounts: Mounts,
        namespaces: Namespaces,
        networks: NetworkTable,
        paths: HostPaths,
        runtimes: Runtimes,
        snapshots: Snapshotter,
        specs: SpecBuilder,
        tasks: Tasks,
        timelines: Timelines,
        trash: Trash,
    ) -> None:
        self._containers = containers
        self._deleter = discarding
        self._events = events
        self._log_forwarder = forwarding
        self._health = health
        self._sandboxes = joining
        self._mounts = mounts
        self._namespaces = namespaces
        self._networks = networks
        self._paths = paths
        self._runtimes = runtimes
        self._snapshots = snapshots
        self._specs = specs
        self._tasks = tasks
        self._timelines = timelines
        self._trash = trash

    async def launch(self, container: Container, *, again: bool = False) -> None:
        """Start the container's process. The caller holds the lock; `again` marks a policy restart.

        A failure is stored in State.Error and ExitCode, and re-raised. Raises Conflict if the
        container is being removed: removal takes precedence.
        """
        if container.removing:
            raise Conflict("container is marked for removal and cannot be started")
        started_ns = time.monotonic_ns()
        try:
            shim = await self._start_process(container)
        except Exception as error:  # also after a fault of ours, nobody may be left waiting
            await self._record_start_failure(container, error)
            raise
        container.shim = shim
        container.exited.clear()
        earlier_restarts = container.state.restart_count if container.state.resume_as else 0
        state = container.state.changed(
            pid=shim.init_pid,
            exit_code=0,
            error="",
            oom_killed=False,
            started_at_ns=shim.started_at_ns or time.time_ns(),
            finished_at_ns=container.state.finished_at_ns,
            manually_stopped=False,
            resume_as="",
            restart_count=container.state.restart_count + 1 if again else earlier_restarts,
            backoff_ms=container.state.backoff_ms if again else 0,
            health=initial_health(container),
        )
        event = self._events.make("container", "start", container.id, container.attributes())
        events = (*self._mounts.mount_events(container), event)
        recorded = asyncio.ensure_future(
            self._containers.transit(container, "start", state, events=events)
        )
        self._timelines.add(container.id, timeline_of(container, shim, started_ns))
        try:
            await recorded
        except BaseException:
            # The client is sent an error if the start is not recorded, so the process must not
            # survive.
            with contextlib.suppress(LabkitError, OSError):
                await shim.signal(9)
            self._tasks.spawn(self._reap(container, shim), f"reap {container.name}")
            raise
        self._tasks.spawn(self.watch(container, shim), f"watch {container.name}")
        self._health.start(container)
        self._log_forwarder.start(container)

    async def cancel_restart(self, container: Container) -> None:
        """Abandon a restart, and remove the container now if it has AutoRemove (`--rm`)."""
        if container.host.auto_remove and not container.state.is_running:
            await self._deleter.delete(container, volumes=True)

    async def _start_process(self, container: Container) -> ShimPort:
        """Build the container's spec, and have a shim create its process from it."""
        definition = container.definition
        directory = self._paths.shim_dir(container.id)
        await self._log_forwarder.check_receiver(container)
        root = await root_of(self._snapshots, container)
        require_networks(self._networks, container)
        connect = self._sandboxes.connector(container)
        with self._namespaces.open_for_start(definition) as namespaces:
            attaches = [pending for pending in container.pending if not pending.is_closed]
            subpaths = await expected_subpaths(self._paths, definition.mounts)
            # The process must wait before its exec if anything has to happen first: attaching more
            # than the one client that IoSpec connects, verifying subpaths, or joining networks.
            hold = len(attaches) > 1 or bool(subpaths) or connect is not None
            client = None
            if attaches and not definition.config.tty:
                client = attaches[0].streams
            elif attaches:
                hold = True
            try:
                spec = await self._specs.container_spec(definition, root, namespaces, directory)
                shim = await self._runtimes.get(container.host.runtime).start(
                    spec,
                    replace(self._specs.io_spec(definition), client=client),
                    directory,
                    hold=hold,
                    connect=connect,
                )
            except BaseException:
                await self._sandboxes.leave(container)
                await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)
                raise
        self._sandboxes.record_outbound(container, shim)
        if attaches or hold:
            container.pending.clear()
            try:
                verify_subpaths(shim, subpaths)
                for pending in attaches:
                    await pending.connect(shim)
                if hold:
                    await shim.release()
            except BaseException:
                # The network failed, the program is missing or the caller was cancelled: nothing
                # ran.
                await self._sandboxes.leave(container)
                with contextlib.suppress(LabkitError, OSError):
                    await shim.signal(9)
                await shim.cleanup()
                await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)
                raise
        return shim

    async def _record_start_failure(self, container: Container, error: Exception) -> None:
        """Record a failed start, and remove the container if it has AutoRemove."""
        message = error.message if isinstance(error, LabkitError) else str(error)
        code = exit_code_of_failure(message)
        state = container.state.changed(
            exit_code=code,
            error=message,
            pid=0,
            finished_at_ns=container.state.finished_at_ns,
        )
        # A restarting container counts as running, so `docker wait` may still be waiting for it.
        was_restarting = container.state.status == "restarting"
        await self._containers.transit(container, "start-failed", state)
        if was_restarting:
            container.notify_waiters("not-running", "next-exit")
        for pending in container.pending:
            pending.abandon()
        container.pending.clear()
        steps = getattr(error, "steps", ())
        self._timelines.add(container.id, timeline(container, lambda: steps, 0))
        if container.is_removed_on_exit:
            await self._deleter.delete(container)

    async def _reap(self, container: Container, shim: ShimPort) -> None:
        await shim.wait()
        stop_recording(container)
        await shim.cleanup()
        container.shim = None
        container.exited.set()
        self._trash.discard(self._paths.shim_dir(container.id))

    async def watch(self, container: Container, shim: ShimPort) -> None:
        """Wait for the container's main process to exit, then handle the exit."""
        status = await shim.wait()
        async with container.lock:
            await self.handle_exit(container, shim, status)

    async def handle_exit(
        self, container: Container, shim: ShimPort | None, status: ExitLike
    ) -> None:
        """Record the exit of the main process, clean up, then restart or remove the container."""
        await stop_health(container)
        before = container.state
        finished_ns = status.finished_at_ns or time.time_ns()
        ran_ns = max(finished_ns - before.started_at_ns, 0)
        decision = restart_policy.after_exit(
            container.host.restart_policy, before, code=status.code, ran_ns=ran_ns
        )
        restart = decision.restart and not container.removing and not before.resume_as
        state = before.changed(
            pid=0,
            exit_code=status.code,
            error=status.error,
            oom_killed=status.oom_killed,
            finished_at_ns=finished_ns,
            backoff_ms=decision.wait_ms,
        )
        events = []
        # If the flag was already set, an exec was killed earlier and has reported the event.
        if status.oom_killed and not before.oom_killed:
            shared = {SHARED_OOM: "true"} if status.is_shared_oom else {}
            attributes = container.attributes(**shared)
            events.append(self._events.make("container", "oom", container.id, attributes))
        attributes = container.attributes(
            exitCode=str(status.code), execDuration=str(ran_ns // 1_000_000_000)
        )
        events.append(self._events.make("container", "die", container.id, attributes))
        action: Any = "die-restart" if restart else "die"
        # Run both concurrently: if the engine dies in between, exit.json still has the exit status.
        cleanup = asyncio.ensure_future(_clear_shim(shim))
        is_recorded = await self._containers.transit(
            container, action, state, events=tuple(events), is_fact=True
        )
        container.notify_waiters("not-running", "next-exit")
        await self._sandboxes.leave(container)
        await cleanup
        if shim is not None:
            self._containers.unmount(container, shim)
        container.shim = None
        await self._mounts.release_volumes(container)
        should_remove = container.is_removed_on_exit and not container.removing and not restart
        if not should_remove and is_recorded:  # otherwise its exit.json is the only record there is
            self._trash.discard(self._paths.shim_dir(container.id))
        container.exited.set()
        if restart:
            container.restart_timer = self._tasks.spawn(
                self._restart_after(container, decision.wait_ms), f"restart {container.name}"
            )
        elif should_remove:
            await self._deleter.delete(container, volumes=True)

    async def _restart_after(self, container: Container, wait_ms: int) -> None:
        await asyncio.sleep(wait_ms / 1000)
        async with container.lock:
            if container.state.status == "restarting":
                container.restart_timer = None
                # The failure is stored in the container's state; no client is waiting.
                with contextlib.suppress(LabkitError):
                    await self.launch(container, again=True)


async def _clear_shim(shim: ShimPort | None) -> None:
    if shim is not None:
        await shim.clear()
