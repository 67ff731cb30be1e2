"""`docker logs` (GET /containers/X/logs): reading json-file logs, oldest first, and following.

Each line of the file is one JSON object {"log", "stream", "time"}. `--tail` reads backwards
(LogFiles), so the last ten lines of a gigabyte cost one block. Following uses inotify on the
container's directory and ends when the container exits.
"""

from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from typing import TYPE_CHECKING, Self
from urllib.parse import quote_plus

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.host.engine.core.log_drivers import LogSource, can_be_read, log_attributes, log_file
from labkit.host.engine.logs.log_files import LogFiles
from labkit.host.engine.model.container import Container
from labkit.host.engine.model.filters import parse_time_ns
from labkit.host.engine.model.timestamps import format_time_fixed
from labkit.host.isolation.native import log_frames

if TYPE_CHECKING:
    from labkit.host.engine.core.container_table import ContainerTable
    from labkit.host.engine.core.directory_watcher import DirectoryWatcher
    from labkit.host.engine.core.host_paths import HostPaths


# The first half of the Engine API's 8-byte stream header; the size follows.
_FRAME_HEADERS = {"stdout": b"\x01\0\0\0", "stderr": b"\x02\0\0\0"}


@dataclass(frozen=True, slots=True)
class _LogOptions:
    """The query parameters of a logs request. Times are Unix nanoseconds; `tail` None is all."""

    stdout: bool = False
    stderr: bool = False
    follow: bool = False
    since_ns: int | None = None
    until_ns: int | None = None
    tail: int | None = None
    timestamps: bool = False
    details: bool = False


class LogStream(AsyncIterator[bytes]):
    """A stream of log bytes: framed, or raw for a terminal. `aclose` ends it."""

    def __init__(self, source: AsyncIterator[bytes], *, tty: bool) -> None:
        self._source = source
        self.tty = tty

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> bytes:
        return await self._source.__anext__()

    async def aclose(self) -> None:
        """Stop reading."""
        close = getattr(self._source, "aclose", None)
        if close is not None:
            await close()


class Logs:
    """The service behind `docker logs` on one host."""

    def __init__(
        self,
        containers: ContainerTable,
        folders: DirectoryWatcher,
        paths: HostPaths,
    ) -> None:
        self._containers = containers
        self._directory_watcher = folders
        self._paths = paths

    async def open(
        self,
        reference: str,
        *,
        stdout: bool = False,
        stderr: bool = False,
        follow: bool = False,
        since_ns: int | None = None,
        until_ns: int | None = None,
        tail: int | None = None,
        timestamps: bool = False,
        details: bool = False,
    ) -> LogStream:
        """Return a container's log as an async iterator of bytes, framed unless `.tty` is set.

        `tail` is the number of lines from the end, or None for all. Times are Unix nanoseconds.
        """
        options = _LogOptions(
            stdout=stdout,
            stderr=stderr,
            follow=follow,
            since_ns=since_ns,
            until_ns=until_ns,
            tail=tail,
            timestamps=timestamps,
            details=details,
        )
        container = self._containers.find(reference)
        if not (options.stdout or options.stderr):
            raise InvalidParameter("Bad parameters: you must choose at least one stream")
        if not can_be_read(container.host.log_config):
            raise Unsupported("configured logging driver does not support reading")
        render = _Renderer(options, container)
        return LogStream(self._stream(container, options, render), tty=container.config.tty)

    async def _stream(
        self, container: Container, options: _LogOptions, render: _Renderer
    ) -> AsyncIterator[bytes]:
        path = log_file(
            self._paths.container_dir(container.id), container.id, container.host.log_config
        )
        assert path is not None
        follow = options.follow and container.state.is_live
        log_changed = asyncio.Event()
        unwatch: Callable[[], None] | None = None
        if follow:
            # Watch before reading, so that no write in between is missed.
            unwatch = self._directory_watcher.watch(path.parent, log_changed.set)
        reader = LogFiles(path)
        try:
            await asyncio.to_thread(reader.open, options.tail, follow=follow)
            while not render.ended:
                # Both come before the read, so that neither the last lines nor a change during it
                # are missed.
                has_exited = not container.state.is_live
                log_changed.clear()
                chunk, is_at_end = await asyncio.to_thread(_next_chunk, reader, render)
                if chunk:
                    yield chunk
                if not is_at_end or render.ended:
                    continue
                if not follow or has_exited:
                    break
                await _wait_for_change(container, log_changed, options.until_ns)
                if options.until_ns is not None and time.time_ns() > options.until_ns:
                    follow = False
        finally:
            if unwatch is not None:
                unwatch()
            reader.close()


def log_source(container: Container) -> LogSource:
    """Return the container metadata for its log tag and attributes."""
    definition = container.definition
    return LogSource(
        id=container.id,
        name=container.name,
        image=definition.image,
        image_id=definition.image_id,
        labels=container.config.labels or {},
        env=container.config.env or (),
    )


class _Renderer:
    """A converter from log file lines to the client's stream, applying the request's options.

    The C core converts whole blocks without blocking the event loop. Lines are decoded in Python
    only when they carry details.
    """

    def __init__(self, options: _LogOptions, container: Container) -> None:
        self._streams = {
            name for name, is_requested in (("stdout", options.stdout), ("stderr", options.stderr))
            if is_requested
        }  # fmt: skip
        self._options = options
        self._tty = container.config.tty
        self._since_ns = options.since_ns
        self.ended = False
        attributes = log_attributes(container.host.log_config, log_source(container))
        self._details = (
            ",".join(
                f"{quote_plus(key)}={quote_plus(value)}"
                for key, value in sorted(attributes.items())
            )
            + " "
        ).encode()

    def __call__(self, lines: bytes) -> bytes:
        """Return the frames for a block of lines, and set `ended` once `until` is passed."""
        lines = self._in_period(lines)
        out: list[bytes] = []
        offset = 0
        if not self._options.details:
            frames, offset = log_frames(
                lines,
                stdout="stdout" in self._streams,
                stderr="stderr" in self._streams,
                raw=self._tty,
                timestamps=self._options.timestamps,
            )
            out.append(frames)
        # Decode the rest here: the C core stops at a line that the shim did not write.
        for line in lines[offset:].splitlines():
            self._add(line, out)
        return b"".join(out)

    def _in_period(self, lines: bytes) -> bytes:
        """Return the part of a block that lies between `since` and `until`.

        As in Docker, `since` applies only until the first line meets it, because the clock may have
        been set back afterwards.
        """
        if self._since_ns:
            lines = lines[_offset_of_time(lines, self._since_ns) :]
            if lines:
                self._since_ns = None
        if self._options.until_ns:
            end = _offset_of_time(lines, self._options.until_ns + 1)
            self.ended = end < len(lines)
            lines = lines[:end]
        return lines

    def _add(self, line: bytes, out: list[bytes]) -> None:
        """Decode one line and append its output to `out`, unless the options exclude it."""
        options = self._options
        try:
            record = json.loads(line)
            stream = record["stream"]
            text = record["log"].encode("utf-8", "surrogatepass")
            at_ns = parse_time_ns(record["time"], 0) if options.timestamps else 0
        except (ValueError, KeyError, TypeError, AttributeError, InvalidParameter):
            return  # a line cut off by a crash of the machine
        if stream not in self._streams:
            return
        if options.details:
            text = self._details + text
        if options.timestamps:
            text = format_time_fixed(at_ns).encode() + b" " + text
        if not self._tty:
            out.append(_FRAME_HEADERS[stream] + len(text).to_bytes(4, "big"))
        out.append(text)


def _time_ns(line: bytes) -> int | None:
    """Return when a line was logged, or None if a crash of the machine has cut it off."""
    try:
        return parse_time_ns(json.loads(line)["time"], 0)
    except (ValueError, KeyError, TypeError, AttributeError, InvalidParameter):
        return None


def _offset_of_time(lines: bytes, at_ns: int) -> int:
    """Return the offset of the first line logged at or after `at_ns`, or the block's length.

    Lines are in the order of their writing, so a block that begins and ends earlier is not decoded.
    """
    first, last = lines[: lines.find(b"\n")], lines[lines.rfind(b"\n", 0, -1) + 1 :]
    if all((_time_ns(line) or at_ns) < at_ns for line in (first, last)):
        return len(lines)
    offset = 0
    for line in lines.splitlines(keepends=True):
        if (_time_ns(line) or 0) >= at_ns:
            break
        offset += len(line)
    return offset


def _next_chunk(reader: LogFiles, render: _Renderer) -> tuple[bytes, bool]:
    """Return the rendered next lines, and whether they are the last so far.

    It reads twice, so that a short log needs no further turn in a thread to find its end.
    """
    lines = reader.read()
    more = lines and reader.read()
    return render(lines + more) if lines else b"", not more


async def _wait_for_change(
    container: Container, log_changed: asyncio.Event, until_ns: int | None
) -> None:
    """Wait until the log grows, the container exits or `until` passes."""
    waits = [
        asyncio.ensure_future(log_changed.wait()),
        asyncio.ensure_future(container.exited.wait()),
    ]
    # The extra millisecond makes the caller's check find that `until` has passed.
    timeout_s = None if until_ns is None else max((until_ns - time.time_ns()) / 1e9, 0) + 0.001
    try:
        await asyncio.wait(waits, timeout=timeout_s, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for task in waits:
            task.cancel()
