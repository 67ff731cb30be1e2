"""GET /services/X/logs and /tasks/X/logs: task logs from several nodes, merged into one stream."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import AsyncIterator, Callable, Sequence

from aiohttp import web

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.types import Json
from labkit.cluster.control import Object
from labkit.cluster.control.executor import Logs
from labkit.cluster.swarm.objects import EMPTY, Task
from labkit.cluster.swarm.states import TaskState
from labkit.daemon.api.docker.streams import send_bytes
from labkit.daemon.http.call import Call
from labkit.daemon.http.routing import Route, get
from labkit.daemon.swarm.api.lookup import find
from labkit.daemon.swarm.api.manager import Manager

_LOG = logging.getLogger("labkit.swarm")
_POLL_INTERVAL_S = 0.3
_MAX_BUFFERED_LINES = 256
"""The lines buffered for a slow client before back-pressure reaches the nodes."""


async def service_logs(call: Call[Manager]) -> web.StreamResponse:
    """Stream the logs of all tasks of a service."""
    view = call.state.view
    service = find(view, "services", call.params["id"]).value
    template = service.spec["TaskTemplate"]
    return await _send(call, template, lambda: view.by("tasks", "service", service.id))


async def task_logs(call: Call[Manager]) -> web.StreamResponse:
    """Stream the log of one task."""
    task = find(call.state.view, "tasks", call.params["id"])
    return await _send(call, task.value.spec, lambda: [task])


async def _send(
    call: Call[Manager], template: Json, tasks: Callable[[], Sequence[Object]]
) -> web.StreamResponse:
    tty = bool((template.get("ContainerSpec") or EMPTY).get("TTY"))
    output = _Output(call.state, tasks, _request(call), details=call.flag("details"), tty=tty)
    kind = "raw" if tty else "multiplexed"
    return await send_bytes(call.request, output.lines(), f"application/vnd.docker.{kind}-stream")


def _request(call: Call[Manager]) -> Logs:
    stdout, stderr = call.flag("stdout"), call.flag("stderr")
    if not stdout and not stderr:
        raise InvalidParameter("Bad parameters: you must choose at least one stream")
    tail = call.text("tail") or "all"
    return Logs(
        stdout=stdout,
        stderr=stderr,
        follow=call.flag("follow"),
        since=(call.nanoseconds("since") or 0) / 1e9,
        until=(call.nanoseconds("until") or 0) / 1e9,
        timestamps=call.flag("timestamps"),
        tail=int(tail) if tail.isdecimal() else -1,
    )


class _Output:
    """The merged logs of several tasks, read concurrently."""

    def __init__(
        self,
        manager: Manager,
        tasks: Callable[[], Sequence[Object]],
        request: Logs,
        *,
        details: bool,
        tty: bool,
    ) -> None:
        self._manager = manager
        self._tasks = tasks
        self._request = request
        self._details = details
        self._tty = tty
        self._buffer: asyncio.Queue[bytes] = asyncio.Queue(_MAX_BUFFERED_LINES)
        self._readers: dict[str, asyncio.Task[None]] = {}

    async def lines(self) -> AsyncIterator[bytes]:
        """Yield lines until the logs end or, with `follow`, until the client disconnects."""
        reading = asyncio.create_task(self._read_all())
        try:
            while True:
                taking = asyncio.create_task(self._buffer.get())
                await asyncio.wait((taking, reading), return_when=asyncio.FIRST_COMPLETED)
                if taking.done():
                    yield taking.result()
                    continue
                taking.cancel()
                while not self._buffer.empty():
                    yield self._buffer.get_nowait()
                return
        finally:
            for task in (reading, *self._readers.values()):
                task.cancel()
            await asyncio.gather(reading, *self._readers.values(), return_exceptions=True)

    async def _read_all(self) -> None:
        while True:
            for stored in self._tasks():
                task: Task = stored.value
                has_started = task.status.state >= TaskState.STARTING and task.node_id
                if has_started and task.id not in self._readers:
                    self._readers[task.id] = asyncio.create_task(self._read(task))
            if not self._request.follow:
                await asyncio.gather(*self._readers.values())
                return
            await asyncio.sleep(_POLL_INTERVAL_S)  # an update creates new tasks

    async def _read(self, task: Task) -> None:
        # The Docker CLI reads these details to put the task and node before each line.
        attributes = (
            f"com.docker.swarm.node.id={task.node_id},com.docker.swarm.service.id="
            f"{task.service_id},com.docker.swarm.task.id={task.id} "
        ).encode()
        try:
            stream = await self._manager.open_log(task.node_id, task.id, self._request)
        except LabkitError as error:
            _LOG.info("no output of %s: %s", task.name, error)
            return
        try:
            with contextlib.suppress(LabkitError):
                while (frame := await stream.read()) is not None:
                    channel, line = frame
                    if self._details:
                        line = self._detailed(attributes, line)
                    if not self._tty:
                        # Docker's multiplexed format; see api/docker/frames.py.
                        line = bytes([channel, 0, 0, 0]) + len(line).to_bytes(4, "big") + line
                    await self._buffer.put(line)
        finally:
            await stream.close()

    def _detailed(self, attributes: bytes, line: bytes) -> bytes:
        """Insert the attributes into a line, after the timestamp if there is one."""
        if not self._request.timestamps:
            return attributes + line
        time, _, rest = line.partition(b" ")
        return time + b" " + attributes + rest


ROUTES: tuple[Route, ...] = (
    get("/services/{id}/logs", service_logs),
    get("/tasks/{id}/logs", task_logs),
)
