"""`docker stop`, `docker kill` and `docker restart`: signalling a container's main process."""

from __future__ import annotations

import asyncio
import contextlib
import signal as signals
from typing import TYPE_CHECKING

from labkit.base.dockerapi.signals import parse_signal
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotModified, SystemFailure
from labkit.host.engine.model.container import Container

if TYPE_CHECKING:
    from labkit.host.engine.containers.start import ContainerStarter
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.events import EventLog


DEFAULT_GRACE_S = 10
_SUSPEND_GRACE_S = 2.0
"""A learner who returns to a lesson while its lab stops must wait this long."""
_KILL_TIMEOUT_S = 10


class ContainerStopper:
    """The service that stops, kills and restarts containers."""

    def __init__(
        self,
        containers: ContainerTable,
        events: EventLog,
        starter: ContainerStarter,
    ) -> None:
        self._containers = containers
        self._events = events
        self._starter = starter

    async def stop(
        self,
        reference: str,
        *,
        timeout: float | None = None,  # noqa: ASYNC109  # a grace period, not a deadline
        signal: str | None = None,
    ) -> None:
        """Stop a container (POST /containers/X/stop).

        `timeout` is the number of seconds before SIGKILL. None means the container's StopTimeout or
        10, and -1 waits indefinitely. Raises NotModified if the container is not running.
        """
        container = self._containers.find(reference)
        signum = _stop_signal(container, signal)
        container.endings += 1
        if not await self._stop(container, timeout, signum):
            raise NotModified(f"container {container.id} is already stopped")

    async def _stop(self, container: Container, timeout_s: float | None, signum: int) -> bool:
        """Stop the container, and return False if it was not running."""
        async with container.lock:
            if container.state.status == "restarting":
                await self._cancel_restart(container)
                return True
            if not container.state.is_live:
                return False
            # Before the signal, so that the restart policy does not undo the stop.
            container.state = container.state.changed(manually_stopped=True)
            await self._send_signal(container, signum)
        grace_s = _grace_s(container, timeout_s)
        if grace_s is None or grace_s > 0:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(grace_s):
                    await container.exited.wait()
        if not container.exited.is_set():
            async with container.lock:
                if container.state.is_live:
                    await self._send_signal(container, signals.SIGKILL)
            await _wait_for_exit(container)
        # An AutoRemove container is gone by now; its last event is `destroy`, as in Docker.
        if container.id in self._containers.by_id:
            await self._events.container_event(container, "stop")
        return True

    async def _cancel_restart(self, container: Container) -> None:
        """Stop a container that is waiting to restart, by cancelling the restart."""
        timer, container.restart_timer = container.restart_timer, None
        if timer is not None:
            timer.cancel()
        state = container.state.changed(manually_stopped=True, backoff_ms=0)
        await self._containers.transit(container, "give-up", state, is_fact=True)
        container.notify_waiters("not-running", "next-exit")

    async def _send_signal(self, container: Container, signum: int) -> None:
        """Signal the main process, and unpause a paused container so that it handles the signal."""
        assert container.shim is not None
        try:
            await container.shim.signal(signum)
        except (ProcessLookupError, Conflict):
            return  # it has just exited; the watcher will record that
        if container.state.status == "paused":
            await container.shim.resume()
            event = self._events.make("container", "unpause", container.id, container.attributes())
            await self._containers.transit(
                container, "unpause", container.state, events=(event,), is_fact=True
            )
        await self._events.container_event(container, "kill", signal=str(int(signum)))

    async def kill(self, reference: str, *, signal: str | None = None) -> None:
        """Send a signal (POST /containers/X/kill). For SIGKILL, wait until the process exits."""
        try:
            signum = parse_signal(signal or "SIGKILL")
        except InvalidParameter as error:
            raise InvalidParameter(
                f"cannot kill container: {reference}: {error.message}", hint=error.hint
            ) from None
        container = self._containers.find(reference)
        async with container.lock:
            if not container.state.is_live:
                raise Conflict(
                    f"cannot kill container: {reference}: container {container.id} is not running",
                    hint=f"`docker start {container.name}` starts it again",
                )
            stop_signal = container.config.stop_signal
            # As in moby's daemon/kill.go, any signal suspends the restart policy, unless the
            # container has a StopSignal and this is neither that signal nor SIGKILL.
            if signum == signals.SIGKILL or not stop_signal or parse_signal(stop_signal) == signum:
                container.state = container.state.changed(manually_stopped=True)
            if signum != signals.SIGKILL and container.state.status == "paused":
                assert container.shim is not None
                await container.shim.signal(signum)
                await self._events.container_event(container, "kill", signal=str(signum))
                return
            await self._send_signal(container, signum)
        if signum == signals.SIGKILL:
            await _wait_for_exit(container)

    async def force_kill(self, container: Container) -> None:
        """Kill the container without a grace period, for a forced removal."""
        async with container.lock:
            if container.state.status == "restarting":
                await self._cancel_restart(container)
                return
            if not container.state.is_live:
                return
            container.state = container.state.changed(manually_stopped=True)
            await self._send_signal(container, signals.SIGKILL)
        await _wait_for_exit(container)

    async def restart(
        self,
        reference: str,
        *,
        timeout: float | None = None,  # noqa: ASYNC109  # a grace period, not a deadline
        signal: str | None = None,
    ) -> None:
        """Stop the container if it is running, then start it (POST /containers/X/restart).

        Raises Conflict if another client stopped or removed it in the meantime: that request takes
        precedence. A kill only ends the grace period early.
        """
        container = self._containers.find(reference)
        signum = _stop_signal(container, signal)
        if container.removing:
            raise Conflict("container is marked for removal and cannot be started")
        stop_count = container.endings
        container.keep = True
        try:
            await self._stop(container, timeout, signum)
            async with container.lock:
                if container.endings != stop_count and not container.removing:
                    await self._starter.cancel_restart(container)
                    raise Conflict(
                        f"container {container.id} was stopped while it was being restarted",
                        hint=f"`docker start {container.name}` starts it",
                    )
                if not container.state.is_running:
                    await self._starter.launch(container)
        finally:
            container.keep = False
        await self._events.container_event(container, "restart")

    async def stop_all(self) -> None:
        """Stop all containers concurrently, each with its own grace period.

        The stop is not recorded as manual, so restart policies start the containers again with the
        engine.
        """

        async def stop_container(container: Container) -> None:
            with contextlib.suppress(LabkitError):
                grace_s = _SUSPEND_GRACE_S if container.state.resume_as else None
                await self._stop(container, grace_s, _stop_signal(container, None))
                if container.id in self._containers.by_id:
                    await self._containers.save_state(
                        container, container.state.changed(manually_stopped=False)
                    )

        await asyncio.gather(
            *(stop_container(container) for container in tuple(self._containers.by_id.values())
              if container.state.is_running)
        )  # fmt: skip
        if self._containers.unmounting:
            await asyncio.wait(tuple(self._containers.unmounting))


def _stop_signal(container: Container, signal: str | None) -> int:
    return parse_signal(signal or container.config.stop_signal or "SIGTERM")


def _grace_s(container: Container, timeout_s: float | None) -> float | None:
    """Return the grace period in seconds, or None to wait indefinitely."""
    grace_s = timeout_s if timeout_s is not None else container.config.stop_timeout
    if grace_s is None:
        return DEFAULT_GRACE_S
    return None if grace_s < 0 else grace_s


async def _wait_for_exit(container: Container) -> None:
    try:
        async with asyncio.timeout(_KILL_TIMEOUT_S):
            await container.exited.wait()
    except TimeoutError:
        raise SystemFailure(
            f"cannot kill container {container.id}: its process has not exited",
            hint="a process in uninterruptible sleep exits only after its kernel call returns",
        ) from None
