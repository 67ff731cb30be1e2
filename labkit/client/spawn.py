"""On-demand start of a single, detached daemon."""

from __future__ import annotations

import contextlib
import json
import os
import socket
import sys
import threading
import time
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError, SystemFailure, Unavailable, Unsupported
from labkit.base.files.disk_space import WAY_OUT, adjust_reserve, full_disk_message, has_room
from labkit.base.files.stored_file import lock_file
from labkit.base.lab.lab_state import COPYING, REFUSAL
from labkit.base.lab.paths import LabPaths
from labkit.base.variables import ENVIRONMENT
from labkit.client.engine_api import EngineApi
from labkit.client.selection import Selection
from labkit.client.version_skew import find_version_skew
from labkit.records.grader_mode import is_grading

if TYPE_CHECKING:
    import subprocess


_POLL_S = 0.01
_LOG_LINES = 12
_TAIL_BYTES = 8192


def is_daemon_running(paths: LabPaths, *, timeout_s: float = 2.0) -> bool:
    """Return whether the lab's engine responds to a ping, without starting it."""
    if not paths.docker_socket.exists():
        return False
    client = EngineApi.of_lab(Selection(paths), timeout_s=timeout_s)
    try:
        client.ping()
    except (LabkitError, OSError):
        return False
    finally:
        client.close()
    return True


def has_daemon_died(paths: LabPaths) -> bool:
    """Return whether the daemon has ended without removing its socket, as after a kill.

    A cluster's API server then still answers, but its kubelets are gone.
    """
    with socket.socket(socket.AF_UNIX) as connection:
        connection.setblocking(False)
        try:
            connection.connect(str(paths.lab_socket))
        except OSError as error:
            return isinstance(error, ConnectionRefusedError)
    return False


def ensure_daemon(
    paths: LabPaths,
    wait_s: float = 90.0,
    options: Sequence[str] = (),
    settings: Mapping[str, str] | None = None,
) -> LabPaths:
    """Start the lab's daemon unless it is running, and wait until it responds.

    `options` are arguments of `python -m labkit.daemon`, and `settings` are further variables for
    it; both are ignored if it is already running.
    Concurrent callers start only one daemon. Raises Unavailable, with the last lines of the
    daemon's log, as soon as it exits during startup or if it has not responded after `wait_s`
    seconds. The default is long because imports are a hundred times slower on an emulated CPU, and
    a busy host is slow to boot the lab's own kernel. Raises VersionSkew if it runs other code.
    """
    if sys.platform != "linux":
        raise Unsupported(
            "cannot start the lab: its daemon needs Linux",
            hint="here %docker and %compose are clients of Docker Desktop, and so is %kubectl "
            "--context docker-desktop; for the whole lab, run labkit's container image",
        )
    was_running = is_daemon_running(paths)
    if was_running and not find_version_skew(paths):
        return paths
    if not was_running:
        _start_daemon(paths, wait_s, options, settings or {})
    # Also after a start: the daemon that responds may be one that was too busy for the first ping.
    if skew := find_version_skew(paths):
        raise skew
    return paths


def _start_daemon(
    paths: LabPaths, wait_s: float, options: Sequence[str], settings: Mapping[str, str]
) -> None:
    paths.prepare()
    if not is_grading():
        adjust_reserve(paths.own.home)
    deadline = time.monotonic() + wait_s
    with _startup_lock(paths.starting_lock, deadline):
        if is_daemon_running(paths):  # another caller started it while we waited
            return
        if not _read_copy_notice(paths)[1]:
            (paths.run / COPYING).unlink(missing_ok=True)  # an earlier daemon's
        (paths.run / REFUSAL).unlink(missing_ok=True)
        daemon = _spawn(paths, options, settings)
        exited = threading.Event()
        # Reap in a thread, so a daemon that exits before this process leaves no zombie.
        threading.Thread(
            target=_reap, args=(daemon, exited), name="labkit-reaper", daemon=True
        ).start()
        notice_printed = False
        while True:
            is_up = is_daemon_running(paths)
            # Also report a finished copy: a short one may start and end during one ping.
            notice, is_copying = _read_copy_notice(paths)
            if notice and not notice_printed:
                print(f"labkit: {notice} …", file=sys.stderr, flush=True)
                notice_printed = True
            if is_up:
                return
            if exited.is_set():
                raise _startup_error("the daemon ended while starting", paths)
            if is_copying:
                deadline = time.monotonic() + wait_s
            if time.monotonic() > deadline:
                raise _startup_error(f"the daemon did not answer within {wait_s:g} s", paths)
            time.sleep(_POLL_S)


def _read_copy_notice(paths: LabPaths) -> tuple[str, bool]:
    """Return the daemon's notice about a copy during startup, and whether it is still running."""
    try:
        with open(paths.run / COPYING, encoding="utf-8") as file:
            notice = file.read()
            return notice, not lock_file(file, shared=True, timeout_s=0)
    except OSError:
        return "", False


@contextlib.contextmanager
def _startup_lock(path: Path, deadline: float) -> Iterator[None]:
    """Hold an advisory lock on `path`; it is released by the kernel even when we are killed."""
    try:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
    except OSError as error:
        raise SystemFailure(f"cannot create {path}: {error.strerror}") from error
    try:
        # If the other starter hangs, proceeding is better than failing.
        lock_file(descriptor, timeout_s=deadline - time.monotonic())
        yield
    finally:
        os.close(descriptor)


def run_module(paths: LabPaths, module: str, *args: str) -> str:
    """Run a Python module with a lab selected, and return its output. Raises SystemFailure."""
    import subprocess

    process = subprocess.run(
        [sys.executable, "-P", "-m", module, *args],
        env=daemon_environment(paths),
        input="",
        capture_output=True,
        errors="replace",
        check=False,
    )
    if process.returncode:
        last_line = process.stderr.strip().rpartition("\n")[2]
        raise SystemFailure(last_line or f"{module} ended with status {process.returncode}")
    return process.stdout


def daemon_environment(paths: LabPaths, base: Mapping[str, str] = ENVIRONMENT) -> dict[str, str]:
    """Return the environment in which a Python process finds this lab and this labkit."""
    environment = {
        **base,
        "LABKIT_HOME": str(paths.home),
        "LABKIT_RUN": str(paths.run),
    }
    package_root = Path(__file__).resolve().parents[2]
    if package_root.name not in ("site-packages", "dist-packages"):
        python_path = environment.get("PYTHONPATH")
        environment["PYTHONPATH"] = os.pathsep.join(filter(None, [str(package_root), python_path]))
    return environment


def _spawn(
    paths: LabPaths, options: Sequence[str], settings: Mapping[str, str]
) -> subprocess.Popen[bytes]:
    """Start `python -m labkit.daemon` in a session of its own.

    Not with os.posix_spawn: conda-forge's Python lacks its `setsid`.
    """
    import subprocess  # most commands find the daemon running, and save this import

    # The daemon writes its own log. Output from before logging is set up, or from a failure of
    # Python itself, goes to a file next to it.
    try:
        output_fd = os.open(_startup_log(paths), os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        with open(output_fd, "wb") as output:
            return subprocess.Popen(
                # -P: ignore a labkit directory or a json.py next to the notebook.
                [sys.executable, "-P", "-m", "labkit.daemon", *options],
                env={**daemon_environment(paths), **settings},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
    except OSError as error:
        raise SystemFailure(
            f"cannot start the daemon: {error.strerror}", hint="run labkit doctor"
        ) from error


def _startup_log(paths: LabPaths) -> Path:
    return paths.daemon_log.with_suffix(".start")


def _reap(daemon: subprocess.Popen[bytes], exited: threading.Event) -> None:
    """Set `exited` when the daemon fails; status 0 means that another daemon serves this lab."""
    if daemon.wait():
        exited.set()


def _startup_error(reason: str, paths: LabPaths) -> Unavailable:
    if not has_room(paths.home):  # the error could not be logged, so the log's last lines are stale
        return Unavailable(
            f"cannot start the lab: {full_disk_message(paths.own.home)}", hint=WAY_OUT
        )
    with contextlib.suppress(OSError, ValueError, TypeError):
        message, hint = json.loads((paths.run / REFUSAL).read_text())
        return Unavailable(f"cannot start the lab: {message}", hint=str(hint))
    lines = []
    for file in (_startup_log(paths), paths.daemon_log):
        with contextlib.suppress(OSError):
            lines = file.read_bytes()[-_TAIL_BYTES:].decode(errors="replace").splitlines()
        if lines:
            break
    lines = lines[-_LOG_LINES:]
    tail = "".join(f"\n  {line}" for line in lines)
    return Unavailable(
        f"cannot start the lab: {reason}{':' + tail if tail else ''}",
        hint=f"run labkit doctor to see what is missing; the full log is {paths.daemon_log}",
    )
