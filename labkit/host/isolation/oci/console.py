"""A container's terminal, whose master is sent to a console socket or relayed by this process."""

from __future__ import annotations

import array
import contextlib
import os
import socket
from typing import Any, Self

from labkit.base.errors import SystemFailure


def send_master(path: str, master: int) -> None:
    """Send a terminal's master descriptor to the console socket at `path`.

    Raises SystemFailure if nothing is listening there.
    """
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as sock:
            directory_fd = os.open(os.path.dirname(path) or ".", os.O_PATH | os.O_DIRECTORY)
            try:
                # Connect through a descriptor: the path may be too long for a socket address.
                sock.connect(f"/proc/self/fd/{directory_fd}/{os.path.basename(path)}")
            finally:
                os.close(directory_fd)
            rights = array.array("i", [master])
            # A descriptor needs data to travel with; like runc, send the terminal's name.
            sock.sendmsg([b"/dev/ptmx"], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, rights)])
    except OSError as error:
        raise SystemFailure(f"console socket {path}: {(error.strerror or '').lower()}") from error


class Terminal:
    """A relay between this process's terminal, in raw mode, and a container's terminal master."""

    def __init__(self, master: int) -> None:
        self.master = master
        self._saved: list[Any] | None = None
        self._input_open = True

    def __enter__(self) -> Self:
        import termios
        import tty

        if os.isatty(0):
            self._saved = termios.tcgetattr(0)
            tty.setraw(0)
        self.resize()
        return self

    def __exit__(self, *_: object) -> None:
        import termios

        if self._saved is not None:
            termios.tcsetattr(0, termios.TCSADRAIN, self._saved)
        self.drain()

    def resize(self) -> None:
        """Set the container's terminal to the size of this process's terminal."""
        import fcntl
        import termios

        with contextlib.suppress(OSError):
            size = fcntl.ioctl(0, termios.TIOCGWINSZ, bytes(8))
            # Rows and columns of struct winsize; both are zero if the size was never set.
            if size[:4] != bytes(4):
                fcntl.ioctl(self.master, termios.TIOCSWINSZ, size)

    @property
    def watched(self) -> list[int]:
        """Descriptors to wait on."""
        return [self.master, *((0,) if self._input_open else ())]

    def copy(self, ready: int) -> None:
        """Copy the available data from descriptor `ready` to the other side."""
        try:
            data = os.read(ready, 65536)
        except OSError:  # EIO: the other end is closed
            data = b""
        if ready == self.master:
            _write_all(1, data)
            if not data:
                self._on_master_closed()
        elif data:
            _write_all(self.master, data)
        else:
            self._input_open = False

    def _on_master_closed(self) -> None:
        # No more output will arrive; SIGCHLD reports the process's exit.
        os.close(self.master)
        self.master = os.open("/dev/null", os.O_WRONLY | os.O_CLOEXEC)

    def drain(self) -> None:
        """Copy the output that the process wrote before it exited, and close the master."""
        os.set_blocking(self.master, False)
        with contextlib.suppress(OSError):
            while data := os.read(self.master, 65536):
                _write_all(1, data)
        os.close(self.master)


def _write_all(handle: int, data: bytes) -> None:
    view = memoryview(data)
    while view:
        view = view[os.write(handle, view) :]
