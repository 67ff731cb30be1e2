"""The thread-safe client that starts the zygote and requests sandboxes from it."""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import sys
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Self

from labkit.base.errors import SystemFailure
from labkit.base.variables import ENVIRONMENT
from labkit.grading.sandbox.plan import Plan
from labkit.grading.sandbox.session import ShellSession

_START_S = 300.0
"""Sized for User-Mode Linux on a busy machine; a process that cannot start ends at once."""
_NEEDED_VARIABLES = re.compile(r"PATH|HOME|LANG|TZ|TMPDIR|LD_LIBRARY_PATH|(PYTHON|LC_|LABKIT_).*")


@dataclass
class Child:
    """A process forked by the zygote. `_status` delivers its exit code once."""

    pid: int
    _status: socket.socket
    _zygote: Zygote
    _code: int | None = None

    def wait(self, timeout_s: float) -> int | None:
        """Return the exit code (negative for a signal), or None after `timeout_s` seconds."""
        if self._code is None:
            self._status.settimeout(timeout_s)
            try:
                data = self._status.recv(4096)
                self._code = int(json.loads(data)["exit"]) if data else -9
            except (TimeoutError, BlockingIOError):
                return None
            except OSError:
                self._code = -9
        return self._code

    def kill(self) -> None:
        """Kill the process and its descendants, and wait for it to exit."""
        if self._code is None and self.wait(0.001) is None:
            self._zygote.request({"op": "kill", "pid": self.pid}, [])
            self.wait(10)
        self._status.close()


class Zygote:
    """A handle on the zygote process. Use it as a context manager, or call `close`."""

    def __init__(self) -> None:
        parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._socket = parent_end
        # An empty entry would mean the working directory, which may be one of the grader's.
        python_path = (_package_parent(), os.getenv("PYTHONPATH"))
        # A fork keeps the zygote's first environment in /proc/self/environ, where a submission
        # could read the instructor's tokens.
        environment = {
            **{k: v for k, v in ENVIRONMENT.items() if _NEEDED_VARIABLES.fullmatch(k)},
            "OPENBLAS_NUM_THREADS": "1",  # a threaded process cannot unshare a user namespace
            "MALLOC_ARENA_MAX": "1",  # a thread's own arena counts towards the address space limit
            "PYTHONPATH": os.pathsep.join(filter(None, python_path)),
        }
        self._process = subprocess.Popen(
            [sys.executable, "-P", "-m", "labkit.grading.sandbox.zygote", str(child_end.fileno())],
            pass_fds=[child_end.fileno()],
            stdin=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
            env=environment,
            start_new_session=True,  # Ctrl-C at the terminal must not reach it
        )
        child_end.close()
        parent_end.settimeout(_START_S)
        try:
            ready = parent_end.recv(4096)
        except TimeoutError:
            ready = b""
        if not ready:
            parent_end.close()
            self._process.kill()
            detail = (self._process.communicate()[1] or b"").decode("utf-8", "replace")[-2000:]
            raise SystemFailure(f"the process that runs notebooks did not start: {detail}")
        parent_end.settimeout(None)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def pid(self) -> int:
        return self._process.pid

    def request(self, message: Mapping[str, object], descriptors: list[int]) -> None:
        """Send one request; a packet is sent whole, so no lock is needed."""
        try:
            socket.send_fds(self._socket, [json.dumps(message).encode()], descriptors)
        except OSError as error:
            raise SystemFailure(f"the process that runs notebooks is gone: {error}") from error

    def warm_up(self) -> None:
        """Wait until the zygote has imported all that sandboxes may need."""
        parent_end, child_end = socket.socketpair()
        with parent_end:
            with child_end:
                self.request({"op": "warm up"}, [child_end.fileno()])
            parent_end.recv(1)  # the zygote closes its end

    def sandbox(
        self, plan: Plan, *, log: int, cancelled: Callable[[], bool] = lambda: False
    ) -> tuple[Child, socket.socket, ShellSession]:
        """Fork a sandbox and return its keeper process, control socket and shell session."""
        session, shell_ends = _session(plan.output_bytes, cancelled)
        parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        request = {"op": "sandbox", "plan": asdict(plan)}
        child = self._launch(request, [child_end.detach(), *shell_ends, os.dup(log)])
        return child, parent_end, session

    def close(self) -> None:
        """End the zygote and everything it forked."""
        self._socket.close()
        try:
            self._process.wait(10)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()
        if self._process.stderr is not None:
            self._process.stderr.close()

    def _launch(self, request: Mapping[str, object], descriptors: list[int]) -> Child:
        parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        everything = [child_end.detach(), *descriptors]
        try:
            self.request(request, everything)
        finally:
            for descriptor in everything:
                os.close(descriptor)
        parent_end.settimeout(_START_S)
        data = parent_end.recv(4096)
        if not data:
            raise SystemFailure("the process that runs notebooks ended")
        return Child(int(json.loads(data)["pid"]), parent_end, self)


def _session(output_bytes: int, cancelled: Callable[[], bool]) -> tuple[ShellSession, list[int]]:
    parent_end, child_end = socket.socketpair(socket.AF_UNIX, socket.SOCK_STREAM)
    out_read, out_write = os.pipe2(os.O_CLOEXEC)
    err_read, err_write = os.pipe2(os.O_CLOEXEC)
    session = ShellSession(parent_end, out_read, err_read, output_bytes, cancelled)
    return session, [child_end.detach(), out_write, err_write]


def _package_parent() -> str:
    import labkit

    return str(Path(labkit.__file__).resolve().parent.parent)
