"""Attached sessions: copying streams between a container and a surface, and handling interrupts."""

from __future__ import annotations

import contextlib
import itertools
import os
import select
import threading
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, BinaryIO

from labkit.base.errors import CommandError, LabkitError
from labkit.records.exam_journal import note_input

if TYPE_CHECKING:
    from labkit.client import Client, HijackedStream
    from labkit.client.errors import ApiError
    from labkit.commands.surface import Surface


DETACH_KEYS = b"\x10\x11"  # ctrl-p ctrl-q
# The error of `attach` and `exec` on detach; `run` and `start` exit silently with 0.
DETACH_MESSAGE = "read escape sequence"
_STOP_TIMEOUT_S = 3
_CHUNK = 1 << 15


class Detached(Exception):
    """The user detached from the session; the container keeps running."""


def check_terminal(surface: Surface, *, stdin: bool, tty: bool) -> None:
    """Raise CommandError if a TTY is requested but stdin is not a terminal."""
    if tty and stdin and not surface.is_terminal:
        raise CommandError(
            "the input device is not a TTY",
            hint="omit -t, or use a %docker line of its own or a terminal: labkit docker …",
        )


def parse_detach_keys(text: str) -> bytes:
    """Convert keys such as `ctrl-p,ctrl-q` to the bytes that a terminal sends. Raises
    CommandError.
    """
    if not text:
        return DETACH_KEYS
    keys = bytearray()
    for key in text.split(","):
        if len(key) == 1:
            keys += key.encode()
        elif key.lower().startswith("ctrl-") and len(key) == 6 and 64 <= ord(key[5].upper()) <= 95:
            keys.append(ord(key[5].upper()) - 64)
        else:
            raise CommandError(f"invalid detach keys: Unknown character: '{key}'")
    return bytes(keys)


def not_upgraded(error: ApiError) -> CommandError:
    """Return the Docker CLI's error for an engine that refuses to upgrade a request to a stream."""
    return CommandError(
        f"unable to upgrade to tcp, received {error.status}", hint=error.hint or error.message
    )


class _DetachKeyMatcher:
    """A matcher that finds the detach sequence in the input, even across reads."""

    def __init__(self, keys: bytes) -> None:
        self.keys = keys
        self.held = b""

    def feed(self, data: bytes) -> tuple[bytes, bool]:
        """Return the bytes to forward, and whether the detach sequence is complete."""
        data = self.held + data
        index = data.find(self.keys)
        if index >= 0:
            return data[:index], True
        partial = 0
        for size in range(min(len(self.keys) - 1, len(data)), 0, -1):
            if data.endswith(self.keys[:size]):
                partial = size
                break
        self.held = data[len(data) - partial :] if partial else b""
        return data[: len(data) - partial], False


class _StdinCopier:
    """A stoppable thread that copies stdin to a container."""

    def __init__(self, source: BinaryIO, stream: HijackedStream, keys: bytes | None) -> None:
        self.source = source
        self.stream = stream
        self.watch = _DetachKeyMatcher(keys) if keys else None
        self.detached = threading.Event()
        self.wake_read, self.wake_write = os.pipe()
        self.thread = threading.Thread(target=self.run, name="labkit-stdin", daemon=True)

    def start(self) -> None:
        self.thread.start()

    def stop(self) -> None:
        with contextlib.suppress(OSError):
            os.write(self.wake_write, b".")
        self.thread.join(timeout=1)
        if not self.thread.is_alive():
            os.close(self.wake_read)
            os.close(self.wake_write)

    def chunks(self) -> Iterator[bytes]:
        try:
            descriptor = self.source.fileno()
        except (OSError, AttributeError, ValueError):
            while data := self.source.read(_CHUNK):
                yield data
            return
        while True:
            ready, _, _ = select.select([descriptor, self.wake_read], [], [])
            if self.wake_read in ready:
                return
            data = os.read(descriptor, _CHUNK)
            if not data:
                return
            note_input(data)
            yield data

    def run(self) -> None:
        try:
            for data in self.chunks():
                if self.watch is not None:
                    data, should_detach = self.watch.feed(data)
                    if data:
                        self.stream.write(data)
                    if should_detach:
                        self.detached.set()
                        self.stream.close()
                        return
                else:
                    self.stream.write(data)
            self.stream.close_stdin()
        except OSError:
            pass  # the container has exited; the output loop handles that


def raw_terminal(
    surface: Surface, client: Client, path: str
) -> contextlib.AbstractContextManager[None]:
    """Put the surface's terminal in raw mode and post its size to `path`/resize.

    Without a terminal, the context manager does nothing.
    """

    def resize(rows: int, columns: int) -> None:
        with contextlib.suppress(LabkitError):
            client.request("POST", f"{path}/resize", query={"h": rows, "w": columns})

    return surface.raw_mode(resize)


def forward_signals(
    client: Client, container: str, surface: Surface
) -> contextlib.AbstractContextManager[None]:
    """Forward signals to the container, if the surface has its own process."""

    def send(name: str) -> None:
        with contextlib.suppress(LabkitError):
            client.request("POST", f"/containers/{container}/kill", query={"signal": name})

    return surface.forwarding(send)


def pump(
    stream: HijackedStream,
    surface: Surface,
    *,
    tty: bool,
    stdin: BinaryIO | None = None,
    detach_keys: bytes | None = None,
    interrupt: Callable[[], bool] | None = None,
) -> None:
    """Copy a session's streams until the container's side closes.

    `interrupt` is called on KeyboardInterrupt and detaches by returning False; without it, the
    exception propagates. Raises Detached if the user detached.
    """
    copier = _StdinCopier(stdin, stream, detach_keys) if stdin is not None else None
    if copier is not None:
        copier.start()
    try:
        while True:
            try:
                if not _show_next(stream, surface, tty):
                    break
            except KeyboardInterrupt:
                if interrupt is None:
                    raise
                if not interrupt():
                    raise Detached from None
    finally:
        stream.close()
        if copier is not None:
            copier.stop()
    if copier is not None and copier.detached.is_set():
        raise Detached


def _show_next(stream: HijackedStream, surface: Surface, tty: bool) -> bool:
    if tty:
        data = stream.read_raw()
        if data:
            surface.out_bytes(data)
        return bool(data)
    frame = stream.read_frame()
    if frame is None:
        return False
    kind, data = frame
    if kind == 2:
        surface.err_bytes(data)
    elif kind == 3:
        raise CommandError(f"error from daemon in stream: {data.decode(errors='replace')}")
    else:
        surface.out_bytes(data)
    return True


def proxy_interrupts(client: Client, container: str, surface: Surface) -> Callable[[], bool]:
    """Return the interrupt handler of a foreground session, which sends SIGINT to the container.

    In a notebook, the second interrupt detaches. In a terminal, the third ends the client with an
    error, as in the Docker CLI.
    """
    count = itertools.count(1)

    def interrupt() -> bool:
        number = next(count)
        if surface.is_terminal and number >= 3:
            raise CommandError("\ngot 3 SIGTERM/SIGINTs, forcefully exiting")
        if not surface.is_terminal and number >= 2:
            surface.hint(
                "detached; the container is still running. See its output with "
                f"`{surface.program} logs {container[:12]}`, remove it with "
                f"`{surface.program} rm -f {container[:12]}`"
            )
            return False
        with contextlib.suppress(LabkitError):
            client.request("POST", f"/containers/{container}/kill", query={"signal": "INT"})
        return True

    return interrupt


def stop_on_interrupt(client: Client, container: str) -> Callable[[], bool]:
    """Return the interrupt handler of `run` in a cell: SIGINT, and SIGKILL if that is ignored."""

    def interrupt() -> bool:
        query = {"signal": "INT", "t": _STOP_TIMEOUT_S}
        with contextlib.suppress(LabkitError):  # it may have exited meanwhile
            client.request("POST", f"/containers/{container}/stop", query=query)
        return True

    return interrupt
