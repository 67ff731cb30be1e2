"""A pseudo-terminal for an interactive command on the lab host or a node."""

from __future__ import annotations

import asyncio
import contextlib
import os
import termios
from collections.abc import Sequence

from labkit.base.errors import SystemFailure

_CHUNK = 1 << 16
_WAIT_S = 0.1


class PseudoTerminal:
    """Both ends of a new terminal. Raises SystemFailure if the machine has none left."""

    def __init__(self) -> None:
        try:
            self._master, self._slave = os.openpty()
        except OSError as error:
            raise SystemFailure(f"cannot open a terminal: {error.strerror}") from error
        os.set_blocking(self._master, False)

    def wrap(self, argv: Sequence[str]) -> list[str]:
        """Return a command line that runs `argv` on this terminal, in a session of its own."""
        # The first terminal that a session leader opens becomes its controlling terminal.
        return ["/bin/sh", "-c", 'exec "$@" <>"$0" >&0 2>&0', os.ttyname(self._slave), *argv]

    async def read(self) -> bytes:
        """Return the next output, or b"" after a short wait without any."""
        loop, readable = asyncio.get_running_loop(), asyncio.Event()
        loop.add_reader(self._master, readable.set)
        try:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(readable.wait(), _WAIT_S)
            return os.read(self._master, _CHUNK)
        except OSError:
            return b""
        finally:
            loop.remove_reader(self._master)

    async def write(self, keys: bytes) -> None:
        """Type keys, waiting while the terminal's input is full."""
        while keys:
            try:
                keys = keys[os.write(self._master, keys) :]
            except BlockingIOError:
                await asyncio.sleep(_WAIT_S)

    def resize(self, rows: int, columns: int) -> None:
        """Set the window's size."""
        termios.tcsetwinsize(self._master, (rows, columns))

    def close(self) -> None:
        """Hang up."""
        os.close(self._master)
        os.close(self._slave)
