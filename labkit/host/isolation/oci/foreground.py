"""Foreground mode: relay a process's terminal and signals, and wait for its exit code."""

from __future__ import annotations

import os
import select
import signal
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from labkit.host.isolation.oci.console import Terminal

from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal

_NOT_FORWARDED = {
    signal.SIGCHLD,
    signal.SIGWINCH,
    signal.SIGURG,
    signal.SIGPIPE,
    signal.SIGTTIN,
    signal.SIGTTOU,
    signal.SIGKILL,
    signal.SIGSTOP,
    signal.SIGTSTP,
    signal.SIGCONT,
}


class Waiter:
    """A signal forwarder. It catches signals from construction, so none is lost before the process
    starts.
    """

    def __init__(self) -> None:
        self._signal_fd, write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
            if (
                number == signal.SIGCHLD
                or number not in _NOT_FORWARDED
                or number == signal.SIGWINCH
            ):
                try:
                    signal.signal(number, _noop_handler)
                except (OSError, ValueError):
                    continue
        # Python writes each signal's number to this pipe, but only if the signal has a handler.
        signal.set_wakeup_fd(write_fd, warn_on_full_buffer=False)

    def wait(self, pid: int, terminal: Terminal | None = None) -> int:
        """Forward signals and relay the terminal until `pid` exits; return its code, or 128 +
        signal.
        """
        handle = pidfd_open(pid)
        try:
            while True:
                watched = terminal.watched if terminal is not None else []
                sources: list[int] = [self._signal_fd, handle, *watched]
                ready = select.select(sources, [], [])[0]
                if terminal is not None:
                    for fd in ready:
                        if fd in watched:
                            terminal.copy(fd)
                if self._signal_fd in ready:
                    self._forward_signals(handle, terminal)
                if handle in ready:
                    return _reap(pid)
        finally:
            os.close(handle)

    def _forward_signals(self, handle: int, terminal: Terminal | None) -> None:
        for number in os.read(self._signal_fd, 256):
            if number == signal.SIGWINCH and terminal is not None:
                terminal.resize()
            elif number not in _NOT_FORWARDED:  # real-time signals have no signal.Signals member
                try:
                    pidfd_send_signal(handle, number)
                except ProcessLookupError:
                    return


def _noop_handler(number: int, frame: object) -> None:
    del number, frame


def _reap(pid: int) -> int:
    _, status = os.waitpid(pid, 0)
    code = os.waitstatus_to_exitcode(status)
    return 128 - code if code < 0 else code
