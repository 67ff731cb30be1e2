"""The extension's terminal sessions, and the records of those that have ended.

A terminal belongs to Jupyter's terminal manager, so JupyterLab lists it, any number of pages may
show it, and it survives page reloads and kernel restarts. A listener retains the end of its output,
because the manager drops a terminal as soon as its program exits.
"""

from __future__ import annotations

import asyncio
import contextlib
import secrets
import termios
from collections import OrderedDict
from typing import Any

from labkit.base.errors import Conflict, NotFound
from labkit.jupyter.server.request import TerminalRequest

_OUTPUT_CHARACTERS_MAX = 200_000
_ENDED_SESSIONS_MAX = 50
_POLL_INTERVAL_S = 0.02


class _Listener:
    """A terminado client that records output and exit, and requests no terminal size."""

    size: tuple[int | None, int | None] = (None, None)

    def __init__(self) -> None:
        self.text = ""
        self.ended = asyncio.Event()

    def on_pty_read(self, text: str) -> None:
        self.text = (self.text + text)[-_OUTPUT_CHARACTERS_MAX:]

    def on_pty_died(self) -> None:
        self.ended.set()


class TerminalSession:
    """A terminal session, which is kept as a record after its program has exited."""

    def __init__(self, name: str, request: TerminalRequest, terminal: Any) -> None:
        self.name = name
        self.request = request
        self._terminal = terminal
        self._listener = _Listener()
        self._was_detached = False
        terminal.clients.append(self._listener)
        for chunk in terminal.read_buffer:
            self._listener.on_pty_read(chunk)

    @property
    def is_running(self) -> bool:
        return not self._listener.ended.is_set()

    @property
    def is_attached(self) -> bool:
        """Return whether the client has put its terminal in raw mode, as it does once attached."""
        if not self.is_running:
            return False
        try:
            # The master side of a pty reports the settings of the other side.
            return not termios.tcgetattr(self._terminal.ptyproc.fd)[3] & termios.ICANON
        except (termios.error, ValueError, OSError):
            return False

    @property
    def exit_code(self) -> int | None:
        """The exit code in the shell's convention; None while running or if unknown."""
        if self.is_running:
            return None
        process = self._terminal.ptyproc
        if process.signalstatus:
            return 128 + int(process.signalstatus)
        return None if process.exitstatus is None else int(process.exitstatus)

    def describe(self) -> dict[str, Any]:
        """Return the session's JSON form for the API."""
        state = "running" if self.is_running else "left" if self._was_detached else "ended"
        return {
            "name": self.name,
            "words": list(self.request.words),
            "state": state,
            "attached": self.is_attached,
            "exit_code": self.exit_code,
            "text": "" if self.is_running else self._listener.text,
        }

    async def wait_ended(self, timeout_s: float) -> bool:
        """Wait for the program to exit and return whether it has."""
        with contextlib.suppress(asyncio.TimeoutError):
            await asyncio.wait_for(self._listener.ended.wait(), timeout_s)
        return not self.is_running

    async def wait_settled(self, timeout_s: float) -> None:
        """Wait up to `timeout_s` seconds until the container is attached or the client exits."""
        loop = asyncio.get_running_loop()
        deadline = loop.time() + timeout_s
        while self.is_running and not self.is_attached and loop.time() < deadline:
            await self.wait_ended(_POLL_INTERVAL_S)

    def leave(self) -> None:
        """Send the detach keys. Raises Conflict if no container is attached."""
        if not self.is_attached:
            raise Conflict(f"terminal {self.name} is not attached to a container")
        self._was_detached = True
        self._terminal.ptyproc.write(self.request.detach_keys)


class Sessions:
    """All sessions of one server, the last fifty of those that have ended included."""

    def __init__(self, manager: Any) -> None:
        self._manager = manager
        self._sessions: OrderedDict[str, TerminalSession] = OrderedDict()

    def create(self, request: TerminalRequest) -> TerminalSession:
        """Start the client in a new terminal."""
        # The name is part of saved notebooks; a later server must not give it to another terminal.
        name = f"docker_{secrets.token_hex(6)}"
        self._manager.create(
            name=name,
            shell_command=request.argv,
            cwd=request.cwd,
            extra_env=dict(request.environment),
        )
        session = TerminalSession(name, request, self._manager.terminals[name])
        self._sessions[name] = session
        self._evict_ended_sessions()
        return session

    def get(self, name: str) -> TerminalSession:
        """Return the session called `name`. Raises NotFound."""
        session = self._sessions.get(name)
        if session is None:
            raise NotFound(
                f"no terminal {name}", hint="it ended with its server; run the cell again"
            )
        return session

    def _evict_ended_sessions(self) -> None:
        ended = [name for name, session in self._sessions.items() if not session.is_running]
        for name in ended[: max(0, len(ended) - _ENDED_SESSIONS_MAX)]:
            del self._sessions[name]
