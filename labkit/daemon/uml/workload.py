"""The workload of the UML kernel: labkitd, or a single command."""

from __future__ import annotations

import gc
import os
import runpy
import signal
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Protocol

from labkit.daemon.uml.relay import Relay

_RESTARTS_MAX = 3


class Workload(Protocol):
    """The workload that the UML kernel runs. `pid` is its process."""

    pid: int

    def attach(self, carrier: Relay) -> None:
        """Attach the relay to the host, which is usable from now on."""

    def ended(self, status: int) -> None:
        """Handle the workload's exit, given its wait(2) status."""


class Daemon:
    """The labkitd workload, which is restarted if it exits without shutting the lab down."""

    def __init__(self, arguments: Sequence[str], home: Path) -> None:
        self._arguments = arguments
        self._home = home
        self._starts = 0
        self._relay: Relay | None = None
        self.pid = 0
        self._start()

    def _start(self) -> None:
        """Fork labkitd from this process, which has already loaded Python and half its modules."""
        self._starts += 1
        gc.freeze()  # pages that the garbage collector does not touch stay shared
        self.pid = os.fork()
        if self.pid:
            return
        code = 1
        try:
            os.setsid()
            # Close PID 1's connections, which could not end while the child held them.
            signal.set_wakeup_fd(-1)
            signal.signal(signal.SIGCHLD, signal.SIG_DFL)
            os.closerange(3, max(map(int, os.listdir("/proc/self/fd"))) + 1)
            sys.argv[1:] = self._arguments
            runpy.run_module("labkit.daemon", run_name="__main__")
        except SystemExit as end:
            code = end.code if isinstance(end.code, int) else 1
        except BaseException as error:  # noqa: BLE001  # the child must exit here
            print(f"labkitd: {error!r}", file=sys.stderr, flush=True)
        finally:
            os._exit(code)

    def attach(self, carrier: Relay) -> None:
        """Keep the relay, to report labkitd's exit."""
        self._relay = carrier

    def ended(self, status: int) -> None:
        """Restart labkitd if containers are still running, or else tell the host that it ended."""
        is_lab_running = any(self._home.glob("hosts/*/anchor.json"))
        if is_lab_running and self._starts <= _RESTARTS_MAX:
            self._arguments = [word for word in self._arguments if word != "--repair"]
            self._start()
        else:
            _report_exit(self._relay, status)


class Command:
    """A single command whose output and exit code are sent to the host.

    With `stream`, its stdin and stdout are one connection, which the host provides.
    """

    def __init__(self, words: Sequence[str], folder: str, *, stream: bool = False) -> None:
        self._has_stream = stream
        self._argv = words
        self._cwd = folder
        self._relay: Relay | None = None
        self.pid = 0

    def attach(self, carrier: Relay) -> None:
        """Start the command."""
        self._relay = carrier
        outputs = [
            carrier.dial("stream" if self._has_stream else "output 1"),
            carrier.dial("output 2"),
        ]
        process = subprocess.Popen(
            self._argv,
            cwd=self._cwd,
            stdin=outputs[0].fileno() if self._has_stream else subprocess.DEVNULL,
            stdout=outputs[0].fileno(),
            stderr=outputs[1].fileno(),
        )
        self.pid = process.pid
        process.returncode = 0  # PID 1 reaps all children
        for output in outputs:
            output.close()

    def ended(self, status: int) -> None:
        """Send the exit code to the host, which disconnects after reading the remaining output."""
        _report_exit(self._relay, status)


def _report_exit(relay: Relay | None, status: int) -> None:
    assert relay is not None
    code = os.waitstatus_to_exitcode(status)
    relay.dial(f"exit {code if code >= 0 else 128 - code}").detach()
