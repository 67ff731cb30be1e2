"""The container runtime, which starts and recovers containers and execs through the C core.

The daemon encodes a spec (spec_encoding.py), starts a shim (native.py) and communicates with it
over one socket (protocol.py). This module does the work of each start: it prepares the cgroup and
descriptors, waits for the shim's result, and rolls everything back on failure.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import signal
import socket
import time
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, LabkitError, SystemFailure
from labkit.base.linux.available_memory import total_processes
from labkit.base.linux.syscalls import memfd_create
from labkit.host.isolation.cgroups import Cgroup, CgroupDriver
from labkit.host.isolation.cgroups.creation_plan import CgroupPlan
from labkit.host.isolation.cgroups.limits import without_memory_warnings
from labkit.host.isolation.cgroups.processes import ProcessTable
from labkit.host.isolation.exit_status import SHIM_FILES, ExitStatus, read_exit
from labkit.host.isolation.memory_watcher import WATCH_FILE, MemoryWatch, MemoryWatcher
from labkit.host.isolation.native import SealedExecutable
from labkit.host.isolation.probe import in_initial_userns
from labkit.host.isolation.protocol import Message, connect
from labkit.host.isolation.shim import Shim
from labkit.host.isolation.shim_pool import Nursery
from labkit.host.isolation.spec import (
    ContainerSpec,
    HostNamespaces,
    IoSpec,
    NamespaceChoice,
    ProcessSpec,
    ResourceLimits,
    Rlimit,
)
from labkit.host.isolation.spec_encoding import FdTable, LaunchContext, encode
from labkit.host.isolation.start_errors import failure_from
from labkit.host.isolation.wirenumbers import Kind

if TYPE_CHECKING:
    from labkit.host.isolation.findings import Probe


Connect = Callable[[int], Awaitable[None]]
"""A callback that connects a container to its networks, given its network namespace descriptor."""

_STATE_HELD = 1  # of LK_STATE_* in native/protocol.h
_SPEC_FD = 4  # LK_SPEC_FD
_LIMIT_STEP = b"set a limit"  # native/groups.c
_STALE = frozenset((*SHIM_FILES, "exit.json", "timeline.bin", WATCH_FILE))
_DEFAULT_PROCESSES_MAX = 8192


def _can_use_prepared_netns(spec: ContainerSpec | None) -> bool:
    """Return whether the container can use a pre-created network namespace.

    Such a namespace is owned by the lab's user namespace.
    """
    if (
        spec is None
        or spec.remap is not None
        or spec.namespaces.get("user", NamespaceChoice.HOST) is not NamespaceChoice.HOST
    ):
        return False
    return spec.namespaces.get("net") is NamespaceChoice.NEW


def _start_network_setup(
    shim: Shim, connect: Connect | None
) -> asyncio.Task[BaseException | None] | None:
    """Run `connect` concurrently with the start if the shim has a pre-created network namespace.

    The task's result is the exception that `connect` raised, or None.
    """
    namespace = shim.take_network()
    if connect is None or namespace < 0:
        if namespace >= 0:
            os.close(namespace)
        return None

    async def connect_and_close() -> BaseException | None:
        try:
            await connect(namespace)
        except BaseException as error:  # noqa: BLE001 - raised where the start is awaited
            return error
        finally:
            os.close(namespace)
        return None

    return asyncio.ensure_future(connect_and_close())


async def connect_held(shim: Shim, connect: Connect) -> None:
    """Call `connect` with the network namespace of a process that is held before its exec."""
    try:
        namespace = os.open(f"/proc/{shim.init_pid}/ns/net", os.O_RDONLY | os.O_CLOEXEC)
    except OSError as error:
        raise SystemFailure(
            f"cannot enter the network namespace of process {shim.init_pid}: {error.strerror}"
        ) from error
    try:
        await connect(namespace)
    finally:
        os.close(namespace)


class Runtime:
    """The container runtime of one lab host, bound to one event loop.

    `host` has the lab host's namespaces (None means those of this process). `instance` names the
    lab's cgroups.
    """

    def __init__(
        self,
        *,
        host: HostNamespaces | None,
        instance: str,
        probe: Probe | None = None,
        cgroups: CgroupDriver | None = None,
        program: SealedExecutable | None = None,
    ) -> None:
        self.host = host
        self.cgroups = cgroups or CgroupDriver(instance, probe)
        self._program = program or SealedExecutable()
        self._nursery = Nursery(self._program, host, self.cgroups)
        self._userxattr = not in_initial_userns()
        self._processes = ProcessTable()
        self._memory_watcher: MemoryWatcher | None = None
        if "memory" not in self.cgroups.controllers:
            self._memory_watcher = MemoryWatcher(self._processes, self.cgroups.parent_memory_bytes)
        # A fork loop must leave the lab enough processes to report it and to stop it.
        self._default_processes = min(total_processes() * 3 // 4, _DEFAULT_PROCESSES_MAX)

    def close(self) -> None:
        """Stop the idle shims and close the shim executable. Containers keep running."""
        self._nursery.close()
        self._program.close()
        if self._memory_watcher is not None:
            self._memory_watcher.close()

    @property
    def helpers(self) -> list[int]:
        """The PIDs of the nursery and its idle shims, which belong to no container."""
        return self._nursery.pids

    def warm(self) -> None:
        """Pre-start shims in the background for the first container. Needs a running event loop."""
        self._nursery.warm()

    def warnings_for(self, limits: ResourceLimits) -> list[str]:
        """Return Docker's warning for each limit that this machine cannot enforce."""
        return self._remaining_warnings(self.cgroups.warnings_for(limits))

    def _remaining_warnings(self, warnings: Iterable[str]) -> list[str]:
        return without_memory_warnings(warnings) if self._memory_watcher else list(warnings)

    def _with_process_limit(self, limits: ResourceLimits) -> ResourceLimits:
        if limits.pids or "pids" not in self.cgroups.controllers:
            return limits
        return replace(limits, pids=self._default_processes)

    def _with_process_rlimit(self, process: ProcessSpec) -> ProcessSpec:
        """Limit processes without a cgroup. The kernel counts those of a user ID together."""
        has_limit = any(rlimit.name == "nproc" for rlimit in process.rlimits)
        if has_limit or "pids" in self.cgroups.controllers:
            return process
        default = Rlimit("nproc", self._default_processes, self._default_processes)
        return replace(process, rlimits=(*process.rlimits, default))

    def _replace_cgroup(self, shim: Shim, watch: MemoryWatch) -> None:
        """Measure what the container's cgroup has no controller for."""
        if "pids" not in self.cgroups.controllers:
            shim.process_table = self._processes
        if self._memory_watcher is not None:
            shim.watch_memory(self._memory_watcher, watch)

    # Starting ---------------------------------------------------------------------------------

    async def start(
        self,
        spec: ContainerSpec,
        io: IoSpec,
        directory: Path,
        *,
        hold: bool = False,
        connect: Connect | None = None,
    ) -> Shim:
        """Start a container. With `hold`, its process waits for Shim.release() just before exec.

        `connect` requires `hold`. It is called with a descriptor of the container's network
        namespace, usually while the root file system is still being set up, and completes before
        this method returns. If the start then fails, the caller must undo its effects.

        `directory` (mode 0700, created by the caller) receives shim.sock, shim.json, timeline.bin
        and, on exit, exit.json. Raises ContainerStartFailure with Docker's message, leaving only
        timeline.bin behind.
        """
        group = self.cgroups.open(f"{spec.cgroup_parent}/{spec.id}".lstrip("/"))
        cgroup_plan = self.cgroups.order(group.name, self._with_process_limit(spec.limits))
        try:
            shim = await self._launch(
                spec, spec.process, io, directory, group, cgroup_plan, hold, connect=connect
            )
        except BaseException:
            if not group.remove_nowait():
                await asyncio.to_thread(group.remove)
            raise
        finally:
            self._nursery.refill()
        watch = MemoryWatch(directory, set(), spec.cgroup_parent, spec.limits.memory_bytes)
        if self._memory_watcher is not None and watch.limit_bytes > 0:
            watch.save()
        self._replace_cgroup(shim, watch)
        return shim

    async def exec(
        self,
        container: object,
        process: ProcessSpec,
        io: IoSpec,
        directory: Path,
        *,
        hold: bool = False,
    ) -> Shim:
        """Start another process in the namespaces and cgroup of a running container.

        Raises Conflict if the container is not running, and otherwise the same errors as `start`.
        """
        assert isinstance(container, Shim), "a container of this runtime"
        if container.has_exited or not container.init_pid:
            raise Conflict("container is not running")
        group = container.group
        cgroup_plan = self.cgroups.entry(group.name)
        try:
            shim = await self._launch(
                None, process, io, directory, group, cgroup_plan, hold, container
            )
        finally:
            self._nursery.refill()
        if container.memory_watch is not None and not container.has_exited:
            self._replace_cgroup(shim, container.memory_watch)
        return shim

    async def _launch(
        self,
        spec: ContainerSpec | None,
        process: ProcessSpec,
        io: IoSpec,
        directory: Path,
        group: Cgroup,
        cgroup_plan: CgroupPlan,
        hold: bool,
        target: Shim | None = None,
        connect: Connect | None = None,
    ) -> Shim:
        for name in os.listdir(directory):
            if name in _STALE:
                os.unlink(directory / name)
        shim = Shim(directory, group, is_exec=spec is None, tty=process.tty)
        shim.translate = partial(self.cgroups.translate_warnings, cgroup_plan)
        shim.warnings = tuple(self._remaining_warnings(cgroup_plan.warnings))
        process = self._with_process_rlimit(process)
        try:
            await self._send_spec(shim, spec, process, io, cgroup_plan, hold, target)
            network_task = _start_network_setup(
                shim, connect if _can_use_prepared_netns(spec) else None
            )
            try:
                message = await shim.started
            finally:  # wait even on failure: a half-finished setup cannot be undone
                network_error = None if network_task is None else await network_task
            if message.kind == Kind.FAILED:
                raise self._start_error(message, shim, group, cgroup_plan)
            if network_error is not None:
                raise network_error
            if network_task is None and connect is not None:
                await connect_held(shim, connect)
        except BaseException:
            await self._roll_back_start(shim)
            raise
        return shim

    def _start_error(
        self, message: Message, shim: Shim, group: Cgroup, cgroup_plan: CgroupPlan
    ) -> LabkitError:
        step, _, detail = message.text.rstrip(b"\0").partition(b"\0")
        if step == _LIMIT_STEP:
            _, setting = cgroup_plan.writes[int(detail)]
            reason = OSError(-message.status, os.strerror(-message.status))
            return group.rejected_value_error(setting, reason)
        return failure_from(message.status, message.text, shim.steps, is_exec=shim.is_exec)

    async def _send_spec(
        self,
        shim: Shim,
        spec: ContainerSpec | None,
        process: ProcessSpec,
        io: IoSpec,
        cgroup_plan: CgroupPlan,
        hold: bool,
        target: Shim | None,
    ) -> None:
        name = shim.directory.name if spec is None else spec.id
        with contextlib.ExitStack() as stack:
            spec_fd = memfd_create("labkit-spec")
            stack.callback(os.close, spec_fd)
            fds = FdTable(first=_SPEC_FD)
            fds.add(spec_fd)
            context = self._build_launch_context(stack, fds, shim.directory, io, cgroup_plan)
            context.hold = hold
            if io.line is not None:
                context.client = fds.add(io.line)
            elif io.client is not None:
                daemon_socket, shim_socket = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
                shim.first_client = io.client, daemon_socket
                stack.callback(shim_socket.close)
                context.client = fds.add(shim_socket.fileno())
            if spec is not None:
                context.joins = {
                    kind: fds.add(choice)
                    for kind, choice in spec.namespaces.items()
                    if isinstance(choice, int)
                }
                context.within = {
                    index: fds.add(mount.within)
                    for index, mount in enumerate(spec.mounts)
                    if mount.within is not None
                }
                if spec.remap is not None:
                    context.remap_users = fds.add(spec.remap.users)
                    context.idmaps = {
                        index: context.remap_users
                        for index, mount in enumerate(spec.mounts)
                        if mount.mapped
                    }
            if target is not None:
                context.target_pid = target.init_pid
                context.target_pidfd = fds.add(target.duplicate_pidfd(stack))
            data = encode(spec, process, io, context, name)
            view = memoryview(data)
            while view:
                view = view[os.write(spec_fd, view) :]
            idle_shim = await self._nursery.take(container=_can_use_prepared_netns(spec))
            try:
                idle_shim.send_spec(fds.fds)
            except OSError as error:
                idle_shim.close()
                raise SystemFailure(f"cannot start a shim: {error.strerror}") from error
            shim.adopt_shim(idle_shim)  # its messages are buffered in the socket until now

    def _build_launch_context(
        self,
        stack: contextlib.ExitStack,
        fds: FdTable,
        directory: Path,
        io: IoSpec,
        cgroup_plan: CgroupPlan,
    ) -> LaunchContext:
        def open_directory(path: Path) -> int:
            fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
            stack.callback(os.close, fd)
            return fds.add(fd)

        try:
            context = LaunchContext(state=open_directory(directory), userxattr=self._userxattr)
            if io.log_path is not None:
                context.log, context.log_name = open_directory(io.log_path.parent), io.log_path.name
        except OSError as error:
            raise SystemFailure(f"cannot open {error.filename}: {error.strerror}") from error
        context.order = cgroup_plan
        program = self.cgroups.device_program(cgroup_plan)
        if program is not None:
            context.group_program = fds.add(program)
        context.cgroup_version = self.cgroups.version
        context.cgroup_hierarchies = self.cgroups.hierarchies
        return context

    async def _roll_back_start(self, shim: Shim) -> None:
        """Clean up what the shim left behind after a failed or cancelled start."""
        with contextlib.suppress(OSError):
            shim.signal_now(signal.SIGKILL)
        await asyncio.shield(shim.discard())

    # After a restart --------------------------------------------------------------------------

    async def recover(self, directory: Path) -> Shim | ExitStatus:
        """Reconnect to the shim in `directory`, or return its process's exit status if it has
        exited.

        If there is neither a shim nor a recorded status, remaining processes are killed and the
        status is 137, `shim died`.
        """
        try:
            record = json.loads((directory / "run.json").read_bytes())
            group = self.cgroups.open(str(record["group"]))
            is_exec = bool(record["exec"])
        except (OSError, ValueError, KeyError, TypeError):
            return read_exit(directory) or ExitStatus(137, time.time_ns(), error="never started")
        try:
            link = connect(directory)
        except OSError:
            return await self._clean_up_dead_shim(directory, group, is_exec=is_exec)
        shim = Shim(directory, group, is_exec=is_exec, tty=False)
        connection = shim.adopt(link)
        try:
            reply = await asyncio.wait_for(connection.request(Kind.HELLO), 5)
        except (OSError, TimeoutError, LabkitError):
            shim.detach()
            return await self._clean_up_dead_shim(directory, group, is_exec=is_exec)
        shim.adopt_process(reply)
        shim.started_at_ns = reply.b
        shim.is_held = reply.flags == _STATE_HELD
        with contextlib.suppress(OSError, ValueError, KeyError):
            identity = json.loads((directory / "shim.json").read_bytes())
            shim.pid, shim.tty = int(identity["pid"]), bool(identity["tty"])
        if not is_exec:
            watch = MemoryWatch(directory, set(), group.name.rpartition("/")[0])
            watch.load()
            self._replace_cgroup(shim, watch)
        return shim

    async def _clean_up_dead_shim(
        self, directory: Path, group: Cgroup, *, is_exec: bool
    ) -> ExitStatus:
        """Kill what remains of a dead shim's container; return the recorded exit status, or 137."""
        recorded = read_exit(directory)
        oom = False
        if not is_exec:
            watch = MemoryWatch(directory, set())
            watch.load()
            oom = watch.kills > 0 or group.oom_kills() > 0
            await asyncio.to_thread(group.remove)
        for name in SHIM_FILES:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(directory / name)
        if recorded is not None:
            return ExitStatus(recorded.code, recorded.finished_at_ns, oom)
        return ExitStatus(128 + signal.SIGKILL, time.time_ns(), oom, error="shim died")
