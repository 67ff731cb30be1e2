"""Streaming of the output of a project's containers, including those that start later."""

from __future__ import annotations

import contextlib
import queue
import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from http.client import HTTPException
from typing import TYPE_CHECKING, Any, Protocol

from labkit.base.errors import LabkitError
from labkit.commands.compose import labels
from labkit.commands.docker.container.logs import joined, timestamp

if TYPE_CHECKING:
    from labkit.client import Client, StreamResponse
    from labkit.commands.compose.output.log_printer import LogPrinter
    from labkit.commands.compose.planning.plan import Container


_POLL_INTERVAL_S = 0.2
_QUEUE_SIZE = 256
"""The maximum number of unprinted chunks. When the queue is full, the readers block."""
# The errors that a read raises when another thread has closed the stream.
_CLOSED_STREAM_ERRORS = (OSError, ValueError, AttributeError, HTTPException, LabkitError)


@dataclass(frozen=True, slots=True)
class ContainerExit:
    """The exit of a container, which its restart policy may start again."""

    id: str
    name: str
    service: str
    code: int


class _Stream(Protocol):
    def abort(self) -> None: ...

    def close(self) -> None: ...


class LogFollower:
    """A reader of container streams: it reads in threads and prints in the caller's thread.

    Containers of `services` (empty: all) that start later are followed too. `shown` maps a
    container name to the prefix of its lines.
    """

    def __init__(
        self,
        client: Client,
        project: str,
        printer: LogPrinter,
        shown: Callable[[str], str],
        services: Iterable[str] = (),
    ) -> None:
        self.client = client
        self.project = project
        self.printer = printer
        self.shown = shown
        self.services = frozenset(services)
        self.timestamps = False  # whether the engine stamps the lines of later containers
        self._queue: queue.Queue[tuple[str, Any]] = queue.Queue(_QUEUE_SIZE)
        self._streams: dict[str, _Stream] = {}
        self._open_streams = 0
        self._closed = False
        self._exits: list[ContainerExit] = []
        # Containers attached before their start, whose start event must not open a second stream.
        self._awaited: set[str] = set()
        # The log time at which each container's next run begins; None is the start of the log.
        self._last_exit_times: dict[str, str | None] = {}

    # -- streams -------------------------------------------------------------------------------

    def attach(self, container: Container) -> None:
        """Attach to a container before it starts, so that none of its output is missed."""
        self._awaited.add(container.id)
        query = {"stream": True, "stdout": True, "stderr": True}
        stream = self.client.hijack(f"/containers/{container.id}/attach", query=query)
        tty = self._has_tty(container.id)
        chunks = _raw(stream.read_raw) if tty else stream.frames()
        self._read(container.id, self.shown(container.name), stream, chunks)

    def logs(self, container: str, name: str, query: Mapping[str, Any]) -> None:
        """Start following a container's log."""
        self._read(container, self.shown(name), *self._open_log(container, query))

    def print_log(self, container: str, name: str, query: Mapping[str, Any]) -> None:
        """Print the log that a container has so far. That needs no thread."""
        stream, chunks = self._open_log(container, query)
        name = self.shown(name)
        with stream, contextlib.suppress(HTTPException, ConnectionResetError):  # the engine is gone
            for kind, data in joined(chunks):
                self.printer.feed(name, kind, data)
        self.printer.end(name)

    def _open_log(
        self, container: str, query: Mapping[str, Any]
    ) -> tuple[StreamResponse, Iterable[tuple[int, bytes]]]:
        params = {"stdout": True, "stderr": True, **query}
        with contextlib.ExitStack() as on_error:
            stream = self.client.open("GET", f"/containers/{container}/logs", query=params)
            on_error.callback(stream.close)
            # Before API 1.42, the type is the same with and without a terminal.
            is_framed = "multiplexed" in stream.headers.get("Content-Type", "")
            tty = not is_framed and self._has_tty(container)
            on_error.pop_all()
        return stream, ((1, data) for data in stream.chunks()) if tty else stream.frames()

    def _has_tty(self, container: str) -> bool:
        details = self.client.json("GET", f"/containers/{container}/json")
        return bool((details.get("Config") or {}).get("Tty"))

    def _read(
        self, key: str, name: str, stream: _Stream, chunks: Iterable[tuple[int, bytes]]
    ) -> None:
        self.printer.register(name)
        self._streams[key] = stream
        self._open_streams += 1

        def read() -> None:
            with contextlib.suppress(*_CLOSED_STREAM_ERRORS):
                for kind, data in chunks:
                    self._enqueue("data", (name, kind, data))
            stream.close()
            self._enqueue("end", (key, name))

        threading.Thread(target=read, name=f"labkit-follow-{name}", daemon=True).start()

    def _enqueue(self, kind: str, payload: Any) -> None:
        """Queue a message for the caller's thread. Gives up if the queue is full after `close`."""
        while True:
            try:
                self._queue.put((kind, payload), timeout=_POLL_INTERVAL_S)
                return
            except queue.Full:
                if self._closed:
                    return

    def watch(self) -> None:
        """Subscribe to the start and exit events of the project's containers."""
        filters = {**labels.member_filter(self.project), "type": {"container": True}}
        stream = self.client.open("GET", "/events", query={"filters": filters})
        self._streams["events"] = stream

        def read() -> None:
            with contextlib.suppress(*_CLOSED_STREAM_ERRORS):
                for event in stream.json_lines():
                    self._enqueue("event", event)
            stream.close()

        threading.Thread(target=read, name="labkit-follow-events", daemon=True).start()

    # -- the caller's thread -------------------------------------------------------------------

    @property
    def is_idle(self) -> bool:
        """Return whether all container streams have ended and all output has been printed."""
        return not self._open_streams and self._queue.empty()

    def has_drained(self, containers: Iterable[str]) -> bool:
        """Return whether the streams of these container ids have ended and all output is
        printed.
        """
        return self._queue.empty() and not any(
            container_id in self._streams for container_id in containers
        )

    def drain(self) -> None:
        """Print all queued output."""
        while not self._queue.empty():
            self._process_next(0)

    def run(self, *, until: Callable[[], bool] | None = None) -> Iterable[ContainerExit]:
        """Print output until all streams end or `until` returns true, and yield container exits."""
        while True:
            self._process_next(_POLL_INTERVAL_S)
            while self._exits and self._queue.empty():
                yield self._exits.pop(0)
            if until() if until is not None else self.is_idle:
                return

    def _process_next(self, wait_s: float) -> None:
        try:
            kind, payload = self._queue.get(timeout=wait_s) if wait_s else self._queue.get_nowait()
        except queue.Empty:
            return
        if kind == "data":
            self.printer.feed(*payload)
        elif kind == "end":
            key, name = payload
            self._open_streams -= 1
            self._streams.pop(key, None)
            self.printer.end(name)
        else:
            self._handle_event(payload)

    def _handle_event(self, event: Mapping[str, Any]) -> None:
        actor = event.get("Actor") or {}
        attributes, container_id = actor.get("Attributes") or {}, str(actor.get("ID") or "")
        service, name = attributes.get(labels.SERVICE, ""), str(attributes.get("name") or "")
        if self._closed or attributes.get(labels.ONE_OFF) == "True":
            return
        if event.get("Action") == "create":
            self._last_exit_times[container_id] = None
        elif event.get("Action") == "die":
            self._last_exit_times[container_id] = _format_timestamp(int(event.get("timeNano") or 0))
            code = int(attributes.get("exitCode") or 0)
            self._exits.append(ContainerExit(container_id, name, service, code))
        elif event.get("Action") != "start" or (self.services and service not in self.services):
            return
        elif container_id in self._awaited:
            self._awaited.discard(container_id)
        elif container_id not in self._streams:
            with contextlib.suppress(LabkitError):  # the container may have been removed
                since = self._previous_exit_time(container_id)
                query = {"follow": True, "since": since, "timestamps": self.timestamps}
                self.logs(container_id, name, query)

    def _previous_exit_time(self, container: str) -> str | None:
        """Return when a container's previous run ended, or None if this is its first run.

        The start event's time cannot be used, because the first output may be older. A short run
        may also have ended before the event is read; FinishedAt then belongs to this run, not to
        the previous one.
        """
        if container in self._last_exit_times:
            return self._last_exit_times[container]
        state = self.client.json("GET", f"/containers/{container}/json")["State"]
        started, ended = str(state["StartedAt"]), str(state["FinishedAt"])
        if ended.startswith("0001"):
            return None
        return min(timestamp(started) or "", timestamp(ended) or "")

    def close(self) -> None:
        """Close all streams. The containers keep running."""
        self._closed = True
        for stream in list(self._streams.values()):
            stream.abort()


def _format_timestamp(time_ns: int) -> str:
    """Format an event time as the API's `since` parameter."""
    return f"{time_ns // 1_000_000_000}.{time_ns % 1_000_000_000:09}"


def _raw(read: Callable[[], bytes]) -> Iterable[tuple[int, bytes]]:
    while data := read():
        yield 1, data
