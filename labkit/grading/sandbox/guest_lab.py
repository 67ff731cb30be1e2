"""Sandboxes inside User-Mode Linux, for a grader that stays on the machine's kernel.

The kernel has one processor, so it runs one lab at a time. A crash therefore costs one replay, and
the next lab boots a new kernel.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass, replace
from multiprocessing.connection import Connection
from pathlib import Path
from typing import Any, cast

from labkit.base.errors import Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.shared_packages import shared_package_directory
from labkit.base.output.sanitize import for_terminal
from labkit.client.module_wait import wait_for_modules
from labkit.client.selection import Selection
from labkit.client.spawn import daemon_environment
from labkit.client.storage import hold_grader_store
from labkit.grading.sandbox.interface import BaseLab, BaseLabFactory, SandboxState
from labkit.grading.sandbox.lab import ID_BASE
from labkit.grading.sandbox.launcher import Zygote
from labkit.grading.sandbox.outer_index import INDEX_SOCKET, OuterIndex, uses_index
from labkit.grading.sandbox.session import CellOutcome
from labkit.grading.sandbox.work_directory import WorkFolder
from labkit.lessons.checks.exercise import Exercise, Limits
from labkit.lessons.checks.state.errors import Missing
from labkit.records.course.notebook_file import Attachment

_TIME_FACTOR = 4.0
"""How much longer each time limit is, because processes start slowly in this kernel."""
_POLL_S = 0.25
_REPLY_S = 600.0
"""The time for a reply beyond the request's own limit; after that, the kernel counts as hung."""
_STOP_S = 30.0
_MAX_REPLY_BYTES = 256 << 20
_TAIL_BYTES = 1000


class _Kernel:
    """A running kernel with `guest_server.py`. Its sockets are in the directory `run`."""

    def __init__(self, home: Path, run: Path, store: Path, index: Path) -> None:
        self.paths = LabPaths(home, run)
        self.cancelled: Callable[[], bool] = lambda: False
        self._log = run.with_suffix(".log")
        shutil.rmtree(run, ignore_errors=True)
        python = [sys.executable, "-P", "-m"]
        argv = [*python, "labkit.daemon.uml.run", f"--serve={run}", f"--share-socket={index}"]
        ours, theirs = socket.socketpair()
        with theirs, open(self._log, "wb") as log:
            self._process = subprocess.Popen(
                [*argv, *python, "labkit.grading.sandbox.guest_server", str(store)],
                cwd="/",
                env=daemon_environment(self.paths),
                stdin=theirs.fileno(),
                stdout=log,
                stderr=log,
                start_new_session=True,  # Ctrl-C at the terminal must not reach it
            )
        self._connection = Connection(ours.detach())

    @property
    def is_running(self) -> bool:
        return not self._connection.closed and self._process.poll() is None

    def call(self, name: str, on_check: Callable[[], None] = lambda: None, **arguments: Any) -> Any:
        """Return the result of one of the server's methods. Raises Unavailable or Missing."""
        timeout_s = _REPLY_S + (arguments.get("timeout_s") or 0)
        try:
            reply = self._exchange((name, arguments), timeout_s)
            while "check" in reply:
                on_check()
                reply = self._exchange(("resume", {}), timeout_s)
        except BaseException:
            self.stop()  # the next request would get this one's reply
            raise
        if "missing" in reply:
            expected, found, look = reply["missing"]
            raise Missing(expected, found=found, look=look)
        if "error" in reply:
            raise Unavailable(reply["error"])
        return reply["value"]

    def _exchange(self, request: object, timeout_s: float) -> Any:
        try:
            self._connection.send(request)
            for _ in range(int(timeout_s / _POLL_S)):
                if self._connection.poll(_POLL_S):
                    return json.loads(self._connection.recv_bytes(_MAX_REPLY_BYTES))
                if self.cancelled():
                    raise Unavailable("interrupted")
        except (EOFError, OSError, ValueError):
            self.stop()
            raise self._failure() from None
        raise Unavailable(f"the grader's own kernel did not answer within {timeout_s:g} s")

    def _failure(self) -> Unavailable:
        output = self._log.read_bytes()[-_TAIL_BYTES:].decode(errors="replace")
        reason, _, hint = for_terminal(output).strip().partition("\n  next: ")
        reason = reason.removeprefix("labkit: ") or "the grader's own kernel has ended"
        return Unavailable(reason, hint=hint or None)

    def stop(self) -> None:
        self._connection.close()
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(_STOP_S)
        self._process.kill()
        self._process.wait()


@dataclass
class _GuestSession:
    """A shell in the kernel. Its clock runs slower, as its processes do."""

    _kernel: _Kernel

    @property
    def trips(self) -> list[tuple[str, str]]:
        return [(kind, detail) for kind, detail in self._kernel.call("trips")]

    def run(
        self, source: str, timeout_s: float | None, on_check: Callable[[], None] = lambda: None
    ) -> CellOutcome:
        timeout_s = None if timeout_s is None else timeout_s * _TIME_FACTOR
        fields = self._kernel.call("run", on_check, source=source, timeout_s=timeout_s)
        outcome = CellOutcome(**fields)
        outcome.seconds /= _TIME_FACTOR
        return outcome

    def decide(self, request: dict[str, Any], timeout_s: float) -> dict[str, Any]:
        timeout_s *= _TIME_FACTOR
        return dict(self._kernel.call("decide", request=request, timeout_s=timeout_s))


@dataclass
class _GuestLab(BaseLab):
    session: _GuestSession
    limits: Limits
    has_daemon: bool
    directory: Path
    _kernel: _Kernel
    _turn: ExitStack

    time_factor = _TIME_FACTOR

    @property
    def sockets(self) -> Sequence[str]:
        paths = self._kernel.paths
        return (str(paths.docker_socket), str(paths.lab_socket)) if self.has_daemon else ()

    def wait_ready(self, timeout_s: float = 60.0) -> None:
        self._kernel.call("wait_ready", timeout_s=timeout_s * _TIME_FACTOR)

    def daemon_pid(self) -> int:
        """Return the kernel's PID: the machine's load reaches the daemon through it."""
        return int((self._kernel.paths.run / "kernel" / "pid").read_text())

    def shut_down(self, timeout_s: float = 15.0) -> None:
        self._kernel.call("shut_down", timeout_s=timeout_s * _TIME_FACTOR)

    def answers(self) -> dict[str, Any]:
        return dict(self._kernel.call("answers"))

    def state(self) -> SandboxState:
        return cast(SandboxState, self._kernel.call("state"))

    def close(self) -> list[str]:
        with self._turn, suppress(Unavailable):  # a kernel that has ended leaves nothing
            if self._kernel.call("close"):
                self._kernel.stop()  # whatever is left must not meet the next submission
        return []


class GuestLabFactory(BaseLabFactory):
    """A factory for labs in User-Mode Linux. Raises Unavailable if that does not start.

    Images are on the kernel's disk; the store `images` has only packages and records.
    """

    id_base = ID_BASE
    in_own_kernel = True

    def __init__(self, user: Selection, *, images: Path) -> None:
        self.user = user
        self._images = images
        self._lock = threading.Lock()
        images.mkdir(parents=True, exist_ok=True, mode=0o711)
        shared_package_directory(images).mkdir(exist_ok=True)
        wait_for_modules()
        with ExitStack() as stack:
            stack.enter_context(hold_grader_store(images))
            # TMPDIR may be too long for a socket's path.
            parent = Path("/tmp") if os.access("/tmp", os.W_OK) else None  # noqa: S108
            self._work = stack.enter_context(closing(WorkFolder(parent))).path
            self._index = stack.enter_context(closing(OuterIndex(self._work)))
            self._kernel = self._boot()
            stack.callback(lambda: self._kernel.stop())
            # While it boots, compile what it will import: it is slow, and cannot write bytecode.
            with Zygote() as zygote:
                zygote.warm_up()
            self._controllers = frozenset(self._kernel.call("describe"))
            self._resources = stack.pop_all()

    def _boot(self) -> _Kernel:
        home = self.user.paths.own.home
        return _Kernel(home, self._work / "run", self._images, self._work / INDEX_SOCKET)

    @property
    def has_user_ids(self) -> bool:
        return True

    @property
    def controllers(self) -> frozenset[str]:
        return self._controllers

    def warm_up(self) -> None:
        """Do nothing: the kernel's zygote is always warm, also after a new boot."""

    def open(
        self,
        exercise: Exercise,
        *,
        limits: Limits | None = None,
        prepare_images: bool = False,
        attachments: Sequence[Attachment] = (),
        cancelled: Callable[[], bool] = lambda: False,
    ) -> BaseLab:
        """Start a lab, after the previous one has been closed. Raises Unavailable."""
        limits = limits or exercise.limits
        if uses_index(exercise, prepare_images=prepare_images):
            self._index.socket_path()
        with ExitStack() as turn:
            turn.enter_context(self._lock)
            if cancelled():
                raise Unavailable("interrupted")
            if not self._kernel.is_running:
                self._kernel.stop()
                self._kernel = self._boot()
            kernel = self._kernel
            kernel.cancelled = cancelled
            directory = kernel.call(
                "open",
                exercise=replace(exercise, checks=()),
                limits=limits,
                prepare_images=prepare_images,
                attachments=attachments,
            )
            session = _GuestSession(kernel)
            return _GuestLab(session, limits, exercise.lab, Path(directory), kernel, turn.pop_all())

    def close(self) -> None:
        self._resources.close()
