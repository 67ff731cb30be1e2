"""`docker exec`: starting extra processes in a running container, and monitoring them.

Most execs last a few milliseconds, and the client then asks for the exit code. Work that no client
waits for is therefore deferred. An exec that has exited by then needs no database row, because the
row only lets the next engine find execs that are still running.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import shutil
import time
from collections.abc import Mapping
from dataclasses import asdict
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, SystemFailure
from labkit.base.types import JsonDict
from labkit.host.engine.core.container_table import network_owner_of
from labkit.host.engine.core.rootfs import exit_code_of_failure, root_of
from labkit.host.engine.core.timelines import timeline_of
from labkit.host.engine.model import streams as sessions
from labkit.host.engine.model.container import Container, Exec
from labkit.host.engine.model.execs import ExecConfig, ExecStart, exec_dir_name
from labkit.host.engine.model.go_json import read
from labkit.host.engine.model.ports import ExitLike, ShimPort
from labkit.host.engine.model.streams import Attachment
from labkit.host.engine.process import specs
from labkit.host.engine.process.users import is_user_cached, resolve_user
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.isolation.spec import IoSpec, Streams

if TYPE_CHECKING:
    from pathlib import Path

    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.host_paths import HostPaths
    from labkit.host.engine.core.records import Records
    from labkit.host.engine.core.tasks import Tasks
    from labkit.host.engine.core.timelines import Timelines
    from labkit.host.engine.core.trash import Trash
    from labkit.host.engine.process.runtimes import Runtimes
    from labkit.host.engine.process.specs import SpecBuilder
    from labkit.host.image.store.snapshots import Snapshotter


_MAX_FINISHED_EXECS = 50
_DEFER_S = 0.005


class ExecMonitor:
    """The monitor of the processes that Execs has started."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        paths: HostPaths,
        records: Records,
        runtimes: Runtimes,
        tasks: Tasks,
        timelines: Timelines,
        trash: Trash,
    ) -> None:
        self._containers = containers
        self._events = events
        self._paths = paths
        self._records = records
        self._runtimes = runtimes
        self._tasks = tasks
        self._timelines = timelines
        self._trash = trash

    def directory_of(self, process: Exec) -> Path:
        """Return the state directory of the exec's shim."""
        return self._paths.container_dir(process.container.id) / exec_dir_name(process.id)

    def mark_started(self, process: Exec, shim: ShimPort) -> JsonDict:
        """Mark the exec as running and return its start event, to pass to `monitor`."""
        process.shim, process.pid, process.running = shim, shim.init_pid, True
        process.started_at_ns = shim.started_at_ns or time.time_ns()
        self._timelines.add(process.id, _timeline(process, shim, process.began_ns))
        return self._event(process, f"exec_start: {process.command_text}")

    async def monitor(self, process: Exec, event: JsonDict, *, at_once: bool = False) -> None:
        """Publish the start event and wait for the exit in a background task.

        With `at_once`, the start is stored before this returns, because the response states that
        the exec is running.
        """
        try:
            if at_once:
                await self._record_start(process, event)
        finally:
            self._tasks.spawn(
                self._wait_for_exit(process, None if at_once else event),
                f"exec in {process.container.name}",
            )

    async def _wait_for_exit(self, process: Exec, event: JsonDict | None) -> None:
        shim = process.shim
        assert shim is not None
        try:
            if event is not None:
                await asyncio.sleep(_DEFER_S)
                with contextlib.suppress(SystemFailure):  # it runs even if the write fails
                    await self._record_start(process, event)
            await self._handle_exit(process, await shim.wait())
            await shim.cleanup()
        except asyncio.CancelledError:
            # The engine is closing. The next one finds the shim or its exit status in its
            # directory.
            if not process.is_recorded and process.exit_code is None:
                self._records.write_soon(_insert_statement(process))
            shim.detach()
            raise
        self._trash.discard(self.directory_of(process))

    def _event(self, process: Exec, action: str, **extra: str) -> JsonDict:
        container = process.container
        attributes = container.attributes(execID=process.id, **extra)
        return self._events.make("container", action, container.id, attributes)

    async def _record_start(self, process: Exec, event: JsonDict) -> None:
        refresh_exit_status(process)
        try:
            if process.running:
                process.is_recorded = True
                await self._records.write(
                    _insert_statement(process), self._events.insert_statement(event)
                )
            else:
                self._records.write_soon(self._events.insert_statement(event))
        finally:  # the start happened, even if the disk is full
            self._events.publish(event)

    async def _handle_exit(self, process: Exec, status: ExitLike) -> None:
        """Record an exec's exit. The exit code is kept for `inspect` while the container runs."""
        process.exit_code, process.running, process.pid = status.code, False, 0
        process.shim = None
        if process.is_recorded:
            await asyncio.sleep(_DEFER_S)
        self._evict_finished(process.container)
        await self._report_oom(process.container, status)
        event = self._event(process, "exec_die", exitCode=str(status.code))
        if process.is_recorded:
            await self._records.write_irreversible(
                ("DELETE FROM execs WHERE id = ?", (process.id,)),
                self._events.insert_statement(event),
            )
        else:
            self._records.write_soon(self._events.insert_statement(event))
        self._events.publish(event)

    async def _report_oom(self, container: Container, status: ExitLike) -> None:
        """Mark the container as OOM-killed if the exec was: they share one memory limit."""
        if status.oom_killed and container.state.is_live and not container.state.oom_killed:
            await self._containers.save_state(container, container.state.changed(oom_killed=True))
            await self._events.container_event(container, "oom")

    def _evict_finished(self, container: Container) -> None:
        """Drop the oldest finished execs, so that frequent health probes do not fill memory."""
        finished = [
            process for process in container.execs.values() if process.exit_code is not None
        ]
        for process in finished[:-_MAX_FINISHED_EXECS]:
            container.execs.pop(process.id, None)
            self._containers.execs.pop(process.id, None)

    async def restore(self, stored: Mapping[str, Any]) -> None:
        """Resume monitoring an exec that was running before the engine restarted."""
        container = self._containers.by_id.get(stored["container"])
        if container is None:
            return
        values: dict[str, Any] = {
            name: tuple(value) if isinstance(value, list) else value
            for name, value in stored["config"].items()
        }
        process = Exec(
            stored["id"], container, ExecConfig(**values), started=True, is_recorded=True
        )
        process.started_at_ns = stored["started_at_ns"]
        container.execs[process.id] = process
        self._containers.execs[process.id] = process
        directory = self.directory_of(process)
        recovered = await self._runtimes.default.recover(directory)
        if isinstance(recovered, ExitLike):
            await self._handle_exit(process, recovered)
            await asyncio.to_thread(shutil.rmtree, directory, ignore_errors=True)
            return
        process.shim, process.pid, process.running = recovered, recovered.init_pid, True
        self._tasks.spawn(self._wait_for_exit(process, None), f"exec in {container.name}")


def refresh_exit_status(process: Exec) -> None:
    """Update the exec with an exit status that its shim has already reported."""
    status = None if process.shim is None else process.shim.poll_exit()
    if status is not None:
        process.exit_code, process.running, process.pid = status.code, False, 0


def _insert_statement(process: Exec) -> tuple[str, tuple[str, ...]]:
    stored = {
        "id": process.id,
        "container": process.container.id,
        "config": asdict(process.config),
        "pid": process.pid,
        "started_at_ns": process.started_at_ns,
    }
    # The container may be in the middle of its removal.
    return (
        "INSERT INTO execs(id, container, body) SELECT ?, id, ? FROM containers WHERE id = ?",
        (process.id, json.dumps(stored), process.container.id),
    )


def _timeline(process: Exec, shim: ShimPort, began_ns: int) -> JsonDict:

    timeline = timeline_of(process.container, shim, began_ns)
    timeline["argv"] = list(process.config.cmd or ())
    timeline["processes"] = [
        {"role": "shim", "pid": shim.pid},
        {"role": "exec", "pid": shim.init_pid},
    ]
    return timeline


class Execs:
    """The execs of one host's containers."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        follower: ExecMonitor,
        runtimes: Runtimes,
        snapshots: Snapshotter,
        specs: SpecBuilder,
    ) -> None:
        self._containers = containers
        self._events = events
        self._monitor = follower
        self._runtimes = runtimes
        self._snapshots = snapshots
        self._specs = specs

    def _find(self, exec_id: str) -> Exec:
        process = self._containers.execs.get(exec_id)
        if process is None:
            raise NotFound(f"No such exec instance: {exec_id}")
        return process

    def check(self, exec_id: str) -> None:
        """Raise Conflict unless the exec's container is running."""
        require_running(self._find(exec_id).container)

    async def create(self, reference: str, body: Mapping[str, Any]) -> JsonDict:
        """Create an exec (POST /containers/X/exec)."""
        config = read(ExecConfig, body, name="ExecOptions")
        container = self._containers.find(reference)
        require_running(container, reference)
        if not config.cmd:
            raise InvalidParameter("no exec command specified")
        if config.user:  # an unknown user is the request's error, not the process's
            files = RootFiles(await root_of(self._snapshots, container))
            if not is_user_cached(files, config.user):
                await asyncio.to_thread(resolve_user, files, config.user)
            # The container may have stopped during the awaits.
            require_running(container, reference)
        process = Exec(new_id(), container, config)
        container.execs[process.id] = process
        self._containers.execs[process.id] = process
        await self._events.container_event(
            container, f"exec_create: {process.command_text}", execID=process.id
        )
        return {"Id": process.id}

    async def start(
        self, exec_id: str, body: Mapping[str, Any], line: int | None = None
    ) -> Attachment | None:
        """Start an exec (POST /exec/ID/start) and return its session, or None if `Detach` is set.

        `line` is the file descriptor of the client's connection. If it is given, the shim gets a
        copy, closes it on exit, and this returns None. It cannot be used with a terminal.
        """
        options = read(ExecStart, body or {}, name="ExecStartOptions")
        process = self._find(exec_id)
        container = process.container
        if process.exit_code is not None and process.started:
            raise Conflict(f"Error: Exec command {exec_id} has already run")
        if process.started:
            raise Conflict(f"Error: Exec command {exec_id} is already running")
        require_running(container)
        # Set before the first await, so that a concurrent start of the same exec is refused.
        process.started = True
        session: Attachment | None = None
        size = options.console_size or process.config.console_size
        config = process.config
        async with container.lock:
            require_running(container)
            if options.detach:
                shim = await self._start_process(process, size, hold=False)
                event = self._monitor.mark_started(process, shim)
                await self._monitor.monitor(process, event, at_once=True)
            elif line is not None:
                client = Streams.of(
                    stdin=config.attach_stdin,
                    stdout=config.attach_stdout,
                    stderr=config.attach_stderr,
                )
                process.launching = asyncio.get_running_loop().create_future()
                try:
                    shim = await self._start_process(
                        process, size, hold=False, client=client, client_fd=line
                    )
                    event = self._monitor.mark_started(process, shim)
                finally:
                    process.launching.set_result(None)
                    process.launching = None
                await self._monitor.monitor(process, event)
            else:
                _, session = await self.launch_attached(
                    process,
                    size,
                    stdin=config.attach_stdin,
                    stdout=config.attach_stdout or config.tty,
                    # A terminal has one output stream, which carries stderr too.
                    stderr=config.attach_stderr and not config.tty,
                )
        return session

    async def launch_attached(
        self,
        process: Exec,
        size: tuple[int, ...] | None,
        *,
        stdin: bool,
        stdout: bool,
        stderr: bool,
    ) -> tuple[ShimPort, Attachment]:
        """Start an exec with a session connected beforehand, so that no output is lost."""
        tty = process.config.tty
        client = None if tty else Streams.of(stdin=stdin, stdout=stdout, stderr=stderr)
        shim = await self._start_process(process, size, hold=tty, client=client)
        session: Attachment | None = None
        try:
            session = await sessions.attach_to_shim(
                shim, stdin=stdin, stdout=stdout, stderr=stderr, tty=tty
            )
            if tty:
                await shim.release()
        except BaseException as error:
            if session is not None:
                session.leave()
            with contextlib.suppress(LabkitError, OSError):
                await shim.signal(9)
            await shim.cleanup()
            await self._record_start_failure(process, error)
            raise
        await self._monitor.monitor(process, self._monitor.mark_started(process, shim))
        return shim, session

    async def _record_start_failure(self, process: Exec, error: BaseException) -> None:
        """Record a failure to start as the exec's exit code, and delete its directory."""
        process.exit_code = (
            exit_code_of_failure(error.message) if isinstance(error, LabkitError) else 126
        )
        await asyncio.to_thread(
            shutil.rmtree, self._monitor.directory_of(process), ignore_errors=True
        )

    async def _start_process(
        self,
        process: Exec,
        size: tuple[int, ...] | None,
        *,
        hold: bool,
        client: Streams | None = None,
        client_fd: int | None = None,
    ) -> ShimPort:
        """Build the exec's spec, and have a new shim create its process in the container."""
        container, config = process.container, process.config
        assert container.shim is not None
        request = specs.ExecRequest(
            args=config.cmd or (),
            env=config.env or (),
            user=config.user,
            working_dir=config.working_dir,
            tty=config.tty,
            privileged=config.privileged,
            console_size=(size[0], size[1]) if size and len(size) == 2 and all(size) else None,
        )
        directory = self._monitor.directory_of(process)
        process.began_ns = time.monotonic_ns()
        owner = self._containers.by_id.get(
            network_owner_of(self._containers, process.container.definition).id
        )
        if owner is not None and owner.outbound is not None:
            environment = [*(container.config.env or ()), *(config.env or ())]
            owner.outbound.add_exec(process.command_text, environment)
        try:
            if config.working_dir and not config.working_dir.startswith("/"):
                raise InvalidParameter(
                    "OCI runtime exec failed: exec failed: Cwd must be an absolute path"
                )
            root = await root_of(self._snapshots, container)
            spec = await self._specs.exec_process(container, root, request, directory)
            return await self._runtimes.get(container.host.runtime).exec(
                container.shim,
                spec,
                IoSpec(
                    open_stdin=config.attach_stdin,
                    stdin_once=config.attach_stdin,
                    client=client,
                    line=client_fd,
                ),
                directory,
                hold=hold,
            )
        except BaseException as error:
            await self._record_start_failure(process, error)
            raise

    async def inspect(self, exec_id: str) -> JsonDict:
        """Return the details of an exec (GET /exec/ID/json)."""
        process = self._find(exec_id)
        if process.launching is not None:  # the client can get output before the shim reports to us
            await asyncio.shield(process.launching)
        refresh_exit_status(process)
        config = process.config
        argv = config.cmd or ("",)
        return {
            "ID": process.id,
            "Running": process.running,
            "ExitCode": process.exit_code,
            "ProcessConfig": {
                "tty": config.tty,
                "entrypoint": argv[0],
                "arguments": list(argv[1:]),
                "privileged": config.privileged,
                **({"user": config.user} if config.user else {}),
            },
            "OpenStdin": config.attach_stdin,
            "OpenStderr": config.attach_stderr,
            "OpenStdout": config.attach_stdout,
            "CanRemove": False,
            "ContainerID": process.container.id,
            "DetachKeys": config.detach_keys,
            "Pid": process.pid,
        }

    async def resize(self, exec_id: str, *, rows: int, columns: int) -> None:
        """Resize an exec's terminal (POST /exec/ID/resize)."""
        process = self._find(exec_id)
        if process.shim is None:
            raise Conflict(f"cannot resize exec {exec_id}: it is not running")
        if process.config.tty:
            await process.shim.resize(rows, columns)


def require_running(container: Container, called: str = "") -> None:
    """Raise Conflict unless the container is running. `called` is the user's reference to it."""
    status = container.state.status
    if status == "paused":
        raise Conflict(
            f"Container {called or container.id} is paused, unpause the container before exec",
            hint=f"run `docker unpause {container.name}` first",
        )
    if status == "restarting":
        raise Conflict(
            f"Container {container.id} is restarting, wait until the container is running"
        )
    if status != "running" or container.shim is None:
        raise Conflict(
            f"container {container.id} is not running",
            hint=f"run `docker start {container.name}` first",
        )
