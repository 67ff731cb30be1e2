"""Starting and stopping a control process, and reading its startup result."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import IO, NamedTuple

from labkit.base.errors import SystemFailure
from labkit.base.linux.descriptors import wait_readable
from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal
from labkit.base.variables import ENVIRONMENT
from labkit.daemon.controlplane.directory import ClusterDirectory

START_S = 60.0
_STOP_S = 10.0


class PreloadedProcess(NamedTuple):
    """A process that has loaded its code and waits for a cluster. `begin` is its stdin."""

    pid: int
    said: IO[bytes]
    begin: IO[bytes]


def spawn_warm(folder: ClusterDirectory, serve: str) -> PreloadedProcess:
    """Start a process that imports `serve` and waits. Raises SystemFailure."""
    child_stdin, begin = os.pipe2(os.O_CLOEXEC)
    try:
        pid, status_pipe = spawn(folder, serve, stdin=child_stdin)
    except BaseException:
        os.close(begin)
        raise
    finally:
        os.close(child_stdin)
    return PreloadedProcess(pid, status_pipe, open(begin, "wb", buffering=0))


def await_end(warm: PreloadedProcess) -> None:
    """Wait for an unused preloaded process to exit."""
    with warm.said:
        warm.said.read()
    with contextlib.suppress(ChildProcessError):
        os.waitpid(warm.pid, 0)


def spawn(
    folder: ClusterDirectory, *words: str, stdin: int = subprocess.DEVNULL
) -> tuple[int, IO[bytes]]:
    """Start a control process; return its PID and its status pipe. Raises SystemFailure."""
    read_end, write_end = os.pipe2(os.O_CLOEXEC)
    environment = {
        **ENVIRONMENT,
        "LABKIT_HOME": str(folder.paths.home),
        "LABKIT_RUN": str(folder.paths.run),
    }
    # Also capture output from before logging is set up, and from the interpreter itself.
    log = os.open(folder.log, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o600)
    try:
        process = subprocess.Popen(
            [
                sys.executable,
                # Keep the working directory off sys.path.
                "-P",
                "-m",
                "labkit.daemon.controlplane",
                folder.name,
                str(write_end),
                *words,
            ],
            stdin=stdin,
            stdout=log,
            stderr=log,
            env=environment,
            cwd="/",
            pass_fds=[write_end],
            start_new_session=True,
        )
    except OSError as error:
        os.close(read_end)
        raise SystemFailure(f"cannot start {folder.name}: {error.strerror}") from error
    finally:
        os.close(write_end)
        os.close(log)
    process.returncode = 0  # it may outlive this process; see `reap`
    return process.pid, open(read_end, "rb")


def reap(pid: int) -> None:
    """Reap a child that has exited."""
    with contextlib.suppress(ChildProcessError):  # an earlier labkitd's
        os.waitpid(pid, os.WNOHANG)


def read_startup_result(said: IO[bytes]) -> bytes | None:
    """Return a process's startup result, or None on timeout."""
    if not wait_readable(said.fileno(), START_S):
        return None
    return said.read()


def shares_user_namespace(pid: int) -> bool:
    """Return whether a process is in our user namespace, and so can enter the lab's nodes."""
    with contextlib.suppress(OSError):
        own = os.stat("/proc/self/ns/user").st_ino
        return os.stat(Path("/proc", str(pid), "ns/user")).st_ino == own
    return False


def end_process(folder: ClusterDirectory) -> None:
    """Stop the process that holds the lock: SIGTERM first, SIGKILL after a timeout."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        holder = folder.holder()
        if holder is None:
            return
        try:
            handle = pidfd_open(holder.pid)
        except ProcessLookupError:
            continue
        try:
            # Check again with the pidfd open: the PID may have been reused.
            if folder.holder() == holder:
                pidfd_send_signal(handle, number)
                if wait_readable(handle, _STOP_S):
                    return
        finally:
            os.close(handle)
    raise SystemFailure(f"the control process of {folder.name} did not exit")
