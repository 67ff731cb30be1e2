"""Daemonization: the single-instance lock, the pid file and detaching from the terminal.

The lock is an flock(2) on a file in LABKIT_HOME. It guards the state, is released however the
process ends, and contains the holder's pid. The pid file in LABKIT_RUN has the same information for
programs that only read.
"""

from __future__ import annotations

import contextlib
import json
import os
import signal
import sys
import time
from pathlib import Path

from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.files.stored_file import lock_file, replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.source_identity import lab_identity
from labkit.base.version import __version__
from labkit.daemon.common.sockets import is_listening

_LOCK_WAIT_S = 10.0
_LOCK_PAUSE_S = 0.02


class AlreadyRunning(LabkitError):
    """Another daemon serves this lab; its pid is in `pid` (0 when it has not written it yet)."""

    exit_code = 0

    def __init__(self, pid: int, home: Path) -> None:
        holder = f"pid {pid}" if pid else "just starting"
        super().__init__(f"labkitd is already running for {home} ({holder})")
        self.pid = pid


def process_start_ticks(pid: int) -> int:
    """Return the start time of `pid` in clock ticks since boot (proc_pid_stat(5), field 22).

    A pid may be reused, but a pid with its start time identifies one process. Raises
    ProcessLookupError when there is no such process.
    """
    try:
        text = Path(f"/proc/{pid}/stat").read_text()
    except OSError as error:
        raise ProcessLookupError(pid) from error
    # Count from field 3: the command name before it may contain spaces and ")".
    return int(text.rpartition(")")[2].split()[19])


def take_lock(paths: LabPaths) -> int:
    """Acquire the lab's lock and return the descriptor that holds it.

    A daemon that is shutting down no longer responds but holds the lock until it has written its
    state, so this waits for it. Raises AlreadyRunning if another daemon holds the lock and responds
    (or the wait times out), and SystemFailure if the lock file cannot be created.
    """
    path = paths.home / "labkitd.lock"
    try:
        lock = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC | os.O_NOFOLLOW, 0o600)
    except OSError as error:
        raise SystemFailure(f"cannot lock {path}: {error.strerror}") from error
    deadline = time.monotonic() + _LOCK_WAIT_S
    while not lock_file(lock, timeout_s=0):
        if is_listening(paths.docker_socket) or time.monotonic() > deadline:
            holder = os.pread(lock, 64, 0)
            os.close(lock)
            pid = int(holder) if holder.isdigit() else 0
            raise AlreadyRunning(pid, paths.home)
        time.sleep(_LOCK_PAUSE_S)
    # Truncate only now: O_TRUNC would have erased the pid of a daemon that holds the lock.
    os.ftruncate(lock, 0)
    os.pwrite(lock, str(os.getpid()).encode(), 0)
    return lock


def write_pid(paths: LabPaths) -> None:
    """Write the pid file atomically: the process, its start, and the code that it runs."""
    record = {
        "pid": os.getpid(),
        "start_ticks": process_start_ticks(os.getpid()),
        "started_at": time.time(),
        "version": __version__,
        "source": lab_identity(),
    }
    text = json.dumps(record) + "\n"
    replace_file(paths.pid_file, text, mode=0o644, durable=False, follow_symlinks=False)


def remove_runtime_files(paths: LabPaths) -> None:
    """Remove the daemon's sockets and its pid file."""
    for path in (paths.docker_socket, paths.lab_socket, paths.pid_file):
        with contextlib.suppress(OSError):
            path.unlink()


class StartupReporter:
    """A one-shot pipe on which the detached daemon reports its start to its parent."""

    def __init__(self, pipe: int | None) -> None:
        self._pipe = pipe

    def __call__(self, code: int, text: str = "") -> None:
        if self._pipe is None:
            return
        with contextlib.suppress(OSError):
            os.write(self._pipe, json.dumps([code, text]).encode())
        os.close(self._pipe)
        self._pipe = None


def detach(*, wanted: bool) -> StartupReporter:
    """Detach from the terminal. The parent process exits with the code of the first report.

    Returns a callable `report(code, text)`: code 0 once the daemon listens, or else the error. If
    `wanted` is false, the process stays attached and reports are discarded.
    """
    if not wanted:
        return StartupReporter(None)
    read_end, write_end = os.pipe2(os.O_CLOEXEC)
    sys.stdout.flush()
    sys.stderr.flush()
    if os.fork():  # still a few megabytes and one thread: nothing heavy has been imported
        os.close(write_end)
        with open(read_end, "rb") as reader:
            output = reader.read()
        code, text = json.loads(output) if output else (1, "labkitd died while starting")
        if text:
            sys.stderr.write(text + "\n")
            sys.stderr.flush()
        os._exit(code)
    os.close(read_end)
    os.setsid()
    os.chdir("/")
    signal.signal(signal.SIGHUP, signal.SIG_IGN)
    null = os.open(os.devnull, os.O_RDWR | os.O_CLOEXEC)
    for descriptor in (0, 1, 2):
        os.dup2(null, descriptor)
    os.close(null)
    return StartupReporter(write_end)
