"""A warm, single-threaded process that forks sandboxes on request.

Importing ipykernel, the daemon and the magics takes seconds; a fork of a process that has done so
takes a millisecond. Requests arrive as one packet each on the socket named on the command line,
with descriptors beside them:

    {"op": "sandbox", …}   [status, keeper, control, stdout, stderr, log]
    {"op": "kill", "pid": n}
    {"op": "warm up"}      [closed when the modules of _OFTEN_USED are imported]

On `status` the pid is sent at once and the exit code at the end (negative: a signal, as in
subprocess). The zygote ends when its socket closes, and everything it forked ends with it.
"""

from __future__ import annotations

import contextlib
import gc
import importlib
import json
import os
import pkgutil
import select
import signal
import socket
import sys
import tempfile
import threading
from collections.abc import Iterable, Iterator
from typing import Any

from labkit.base.linux.syscalls import die_with_parent
from labkit.grading.sandbox.plan import Plan
from labkit.grading.sandbox.processes import run_sandbox

_MAX_REQUEST = 1 << 20
_MAX_DESCRIPTORS = 8
_ALWAYS_USED = (
    "labkit.daemon.labkitd.server",
    "labkit.grading.sandbox.kernel",
    "labkit.jupyter.magics",
    # A kernel imports these when it starts, or at its first `!command`.
    "ipykernel.debugger",
    "IPython.core.completerlib",
    "IPython.extensions.storemagic",
    "pexpect.pty_spawn",
)
_OFTEN_USED = (
    "labkit.daemon",
    "labkit.host",
    "labkit.client",
    "labkit.commands",
    "labkit.lessons.cells",
    "labkit.lessons.recording",
    "labkit.cli.terminal",
    "labkit.jupyter.magics",
    "labkit.practice.drills",
    "labkit.grading.handin.instant",
)
"""The packages of which each sandbox needs a part. For a single replay, that part is cheaper."""


class _Zygote:
    def __init__(self, requests: socket.socket) -> None:
        self._requests = requests
        self._status: dict[int, socket.socket] = {}

    def run(self) -> None:
        """Serve requests until the grader closes the connection."""
        wake, signal_end = os.pipe2(os.O_CLOEXEC | os.O_NONBLOCK)
        signal.set_wakeup_fd(signal_end, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.signal(signal.SIGINT, signal.SIG_IGN)  # the grader handles Ctrl-C
        while True:
            ready, _, _ = select.select([self._requests.fileno(), wake], [], [])
            if wake in ready:
                os.read(wake, 512)
                self._reap()
            if self._requests.fileno() in ready:
                data, descriptors, _, _ = socket.recv_fds(
                    self._requests, _MAX_REQUEST, _MAX_DESCRIPTORS
                )
                if not data:
                    break
                self._handle(json.loads(data), descriptors)
        for pid in self._status:
            os.kill(pid, signal.SIGKILL)

    def _handle(self, request: dict[str, Any], descriptors: list[int]) -> None:
        if request["op"] == "kill":
            if request["pid"] in self._status:  # not reaped yet, so the pid is not reused
                os.kill(request["pid"], signal.SIGKILL)
            return
        if request["op"] == "warm up":
            _preload(module for package in _OFTEN_USED for module in _modules_of(package))
            os.close(descriptors[0])
            return
        status, *rest = descriptors
        pid = os.fork()
        if pid == 0:
            try:
                self._become(request, rest)
            except BaseException as error:  # noqa: BLE001 - a forked child must report and exit
                os.write(2, f"{type(error).__name__}: {error}\n".encode())
            finally:
                os._exit(70)
        for descriptor in rest:
            os.close(descriptor)
        channel = socket.socket(fileno=status)
        self._status[pid] = channel
        _send(channel, {"pid": pid})

    def _become(self, request: dict[str, Any], descriptors: list[int]) -> None:
        """Reset the inherited signal handlers and descriptors in the child, then run the
        request.
        """
        signal.set_wakeup_fd(-1)
        for number in (signal.SIGCHLD, signal.SIGINT):
            signal.signal(number, signal.SIG_DFL)
        die_with_parent()
        sys.dont_write_bytecode = True  # only now, or a checkout is compiled again in every run
        run_sandbox(Plan(**request["plan"]), _keep_only_fds(descriptors))

    def _reap(self) -> None:
        while self._status:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            channel = self._status.pop(pid, None)
            if channel is not None:
                _send(channel, {"exit": os.waitstatus_to_exitcode(status)})
                channel.close()


def _send(channel: socket.socket, message: dict[str, Any]) -> None:
    try:
        channel.send(json.dumps(message).encode())
    except OSError:
        return  # the requester is gone; its child is killed with its control socket


def _keep_only_fds(fds: list[int]) -> list[int]:
    """Close every descriptor above 2 except `kept`, which become 3, 4, …"""
    high = [os.dup(descriptor) for descriptor in fds]
    # Move the descriptors up first: one of them may occupy a target number.
    floor = max([*high, 3 + len(high)]) + 1
    parked = []
    for offset, descriptor in enumerate(high):
        os.dup2(descriptor, floor + offset)
        parked.append(floor + offset)
    for offset, descriptor in enumerate(parked):
        os.dup2(descriptor, 3 + offset, inheritable=False)
    os.closerange(3 + len(fds), os.sysconf("SC_OPEN_MAX"))
    return [3 + offset for offset in range(len(fds))]


def _modules_of(package: str) -> Iterator[str]:
    """Yield the names of a package and of every module in it."""
    yield package
    for module in pkgutil.iter_modules(getattr(sys.modules.get(package), "__path__", [])):
        if module.name != "__main__":
            yield from _modules_of(f"{package}.{module.name}")


def _preload(modules: Iterable[str]) -> None:
    """Import modules, so that no fork has to."""
    gc.disable()  # imports make many objects and hardly any garbage
    # ipykernel does without its debugger, which takes longer to import than the rest of it.
    sys.modules["debugpy"] = None  # type: ignore[assignment]
    for module in modules:
        with contextlib.suppress(ImportError):  # the fork that needs it reports a better error
            importlib.import_module(module)
    del sys.modules["debugpy"]
    assert threading.active_count() == 1, "a thread would not survive the forks"
    tempfile.tempdir = None  # each fork looks up its own TMPDIR
    gc.freeze()  # keeps the collector from touching, and so copying, what the forks share
    gc.enable()


def main(argv: list[str]) -> int:
    """Serve on the descriptor that the command line names."""
    requests = socket.socket(fileno=int(argv[1]))
    _preload(_ALWAYS_USED)
    _send(requests, {"ready": os.getpid()})
    _Zygote(requests).run()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv))
