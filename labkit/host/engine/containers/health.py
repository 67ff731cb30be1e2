"""HEALTHCHECK: periodic probes that set the status to starting, healthy or unhealthy.

A probe is an exec. Exit code 0 is a success, 1 a failure, and anything else an error that counts as
a failure. After `retries` consecutive failures the container is unhealthy; failures in the start
period do not count until the first success. The last five results are kept, each with up to 4 KiB
of output.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.ids import new_id
from labkit.base.dockerapi.quantities import format_duration
from labkit.base.errors import LabkitError, SystemFailure
from labkit.host.engine.containers.execs import require_running
from labkit.host.engine.model.config import Healthcheck
from labkit.host.engine.model.container import Container, Exec
from labkit.host.engine.model.execs import ExecConfig
from labkit.host.engine.model.timestamps import format_time

if TYPE_CHECKING:
    from labkit.host.engine.containers.execs import Execs
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog
    from labkit.host.engine.core.tasks import Tasks
    from labkit.host.engine.model.ports import ShimPort
    from labkit.host.engine.model.streams import Attachment


# The defaults of HEALTHCHECK (moby's daemon/health.go).
_INTERVAL_NS = 30_000_000_000
_TIMEOUT_NS = 30_000_000_000
_START_INTERVAL_NS = 5_000_000_000
_RETRIES = 3
_LOG_LENGTH = 5
_OUTPUT_BYTES = 4096


def probe_command(health: Healthcheck | None, shell: tuple[str, ...] | None) -> tuple[str, ...]:
    """Return the argv of the health probe, or an empty tuple if there is no health check."""
    if health is None or not health.test or health.test[0] == "NONE":
        return ()
    if health.test[0] == "CMD-SHELL":
        return (*(shell or ("/bin/sh", "-c")), *health.test[1:])
    return health.test[1:]


def initial_health(container: Container) -> dict[str, Any] | None:
    """Return the health state of a starting container, keeping the previous run's probe log."""
    if not probe_command(container.config.healthcheck, container.config.shell):
        return None
    log = (container.state.health or {}).get("Log", [])
    return {"Status": "starting", "FailingStreak": 0, "Log": log}


class HealthChecks:
    """The health monitor of one host's running containers."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        tasks: Tasks,
        execs: Execs,
    ) -> None:
        self._containers = containers
        self._events = events
        self._tasks = tasks
        self._execs = execs

    def start(self, container: Container) -> None:
        """Start probing a container after a start, an unpause or an engine restart."""
        argv = probe_command(container.config.healthcheck, container.config.shell)
        if not argv or container.health is not None:
            return
        if container.state.health is None:
            container.state = container.state.changed(health=initial_health(container))
        probe = partial(self._probe_loop, container, argv)
        container.health = self._tasks.supervise(f"health of {container.name}", probe)

    async def _probe_loop(self, container: Container, argv: tuple[str, ...]) -> None:
        health = container.config.healthcheck or Healthcheck()
        # Measured from the container's start, so an engine restart gives no new start period.
        start_period_end_ns = container.state.started_at_ns + health.start_period_ns
        while container.state.is_live:
            status = (container.state.health or {}).get("Status", "starting")
            in_start_period = status == "starting" and time.time_ns() < start_period_end_ns
            interval = (
                (health.start_interval_ns or _START_INTERVAL_NS)
                if in_start_period
                else (health.interval_ns or _INTERVAL_NS)
            )
            await asyncio.sleep(interval / 1e9)
            if container.state.status != "running":
                continue
            started_ns = time.time_ns()
            code, output = await self._probe(container, argv, health.timeout_ns or _TIMEOUT_NS)
            await self._record_result(
                container,
                {
                    "Start": format_time(started_ns),
                    "End": format_time(time.time_ns()),
                    "ExitCode": code,
                    "Output": output,
                },
                retries=health.retries or _RETRIES,
                counts=started_ns >= start_period_end_ns,
            )

    async def _probe(
        self, container: Container, argv: tuple[str, ...], timeout_ns: int
    ) -> tuple[int, str]:
        """Return a probe's exit code and output. A probe that cannot start counts as a failure."""
        try:
            return await self._run_probe(container, argv, timeout_ns=timeout_ns)
        except LabkitError as error:
            return -1, error.message
        except OSError as error:  # out of file descriptors or memory
            return -1, f"cannot run the health check: {error.strerror or error}"

    async def _record_result(
        self,
        container: Container,
        entry: dict[str, Any],
        *,
        retries: int,
        counts: bool,
    ) -> None:
        """Store a probe's result, and publish an event if the health status changes."""
        before = container.state.health or {"Status": "starting", "FailingStreak": 0, "Log": []}
        status, streak = before["Status"], before["FailingStreak"]
        if entry["ExitCode"] == 0:
            status, streak = "healthy", 0
        elif counts or status != "starting":
            streak += 1
            if streak >= retries:
                status = "unhealthy"
        health = {
            "Status": status,
            "FailingStreak": streak,
            "Log": [*before["Log"], entry][-_LOG_LENGTH:],
        }
        async with container.lock:
            if not container.state.is_live:
                return
            # The new state is visible even if the disk is full; the next result retries the write.
            with contextlib.suppress(SystemFailure):
                await self._containers.save_state(container, container.state.changed(health=health))
        if status != before["Status"]:
            await self._events.container_event(container, f"health_status: {status}")

    async def _run_probe(
        self, container: Container, argv: tuple[str, ...], *, timeout_ns: int
    ) -> tuple[int, str]:
        """Run a health probe and return its exit code and the start of its output.

        A probe that times out is killed. Its output so far is returned, as the only evidence about
        a hanging server. Cancellation also kills the probe.
        """
        config = ExecConfig(cmd=argv, attach_stdout=True, attach_stderr=True)
        process = Exec(new_id(), container, config, started=True)
        await self._events.container_event(
            container, f"exec_create: {process.command_text}", execID=process.id
        )
        async with container.lock:
            require_running(container)
            shim, session = await self._execs.launch_attached(
                process, None, stdin=False, stdout=True, stderr=True
            )
        output = bytearray()
        try:
            async with asyncio.timeout(timeout_ns / 1e9):
                await _collect_output(session, output)
                status = await shim.wait()
        except TimeoutError:
            await _kill(shim)
            suffix = f": {_decode_output(output)}" if output else ""
            return -1, f"Health check exceeded timeout ({format_duration(timeout_ns)}){suffix}"
        except asyncio.CancelledError:
            await _kill(shim)
            raise
        finally:
            await session.close()
        return status.code, _decode_output(output)


async def stop_health(container: Container) -> None:
    """Stop probing a container that has exited or is paused.

    As in Docker, it becomes unhealthy, so that a client waiting for `healthy` does not see a stale
    status.
    """
    monitor, container.health = container.health, None
    if monitor is not None:
        monitor.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await monitor
    if container.state.health:
        health = {**container.state.health, "Status": "unhealthy"}
        container.state = container.state.changed(health=health)


async def _kill(shim: ShimPort) -> None:
    with contextlib.suppress(OSError, LabkitError):
        await shim.signal(9)


async def _collect_output(session: Attachment, output: bytearray) -> None:
    """Append the payload of Docker's stream frames to `output`, up to the output limit."""
    frames = bytearray()
    while chunk := await session.reader.read(65536):
        frames += chunk
        # A frame's 8-byte header ends with the size of its payload (Engine API, "Stream format").
        while len(frames) >= 8 and len(frames) >= 8 + (size := int.from_bytes(frames[4:8], "big")):
            # Keep more than the limit, so that _decode_output can tell that there was more.
            if len(output) <= _OUTPUT_BYTES:
                output += frames[8 : 8 + size]
            del frames[: 8 + size]


def _decode_output(output: bytearray) -> str:
    text = output[:_OUTPUT_BYTES].decode("utf-8", "replace")
    return text + "..." if len(output) > _OUTPUT_BYTES else text
