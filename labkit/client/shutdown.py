"""Shutdown of a lab and removal of its data."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.lab.lab_files import HOME, RUN, Layout
from labkit.base.lab.lab_state import AS_OWNER, ASKED
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.start_options import START_OPTIONS
from labkit.base.polling import wait_until
from labkit.client.client import LabClient
from labkit.client.selection import Selection
from labkit.client.spawn import daemon_environment, ensure_daemon, is_daemon_running
from labkit.client.upgrade_scripts import retire_scripts
from labkit.client.version_skew import VersionSkew

# Each container has a grace period (10 s by default) before it is killed; they stop in parallel.
SHUTDOWN_WAIT_S = 90.0


def take_down(paths: LabPaths, *, remove_data: bool = False) -> bool:
    """Stop every container, the lab host and the daemon. Return whether anything was running.

    A killed daemon may have left containers behind. Only a daemon can stop them cleanly, so one is
    started; if it fails, they are stopped without it. Raises SystemFailure if a process remains.
    """
    retire_scripts(paths)  # this is the first command after an update
    running = is_daemon_running(paths)
    with contextlib.suppress(OSError):
        (paths.run / START_OPTIONS).unlink(missing_ok=True)
        (paths.home / ASKED).unlink()
    if not running and not _has_leftover_processes(paths):
        return False
    try:
        if not running:
            with contextlib.suppress(VersionSkew):  # it was only slow to respond
                ensure_daemon(paths)
        shut_down_daemon(paths, remove_data=remove_data)
    except Unavailable:
        _stop_without_daemon(paths)
    return True


def _stop_without_daemon(paths: LabPaths) -> None:
    import subprocess

    teardown = subprocess.run(
        [sys.executable, "-P", "-m", "labkit.daemon.repair.teardown"],
        env=daemon_environment(paths),
        capture_output=True,
        text=True,
        check=False,
    )
    if teardown.returncode:
        raise SystemFailure(
            f"cannot stop the lab: {teardown.stderr.strip()}",
            hint="try again; restarting the machine also stops it",
        )


def shut_down_daemon(paths: LabPaths, *, remove_data: bool = False) -> None:
    """Stop a lab that responds, and keep the options it was started with. Raises LabkitError."""
    pid = _daemon_pid(paths)
    client = LabClient(Selection(paths))
    try:
        client.json(
            "POST", "/v1/shutdown", body={"stop_containers": True, "remove_data": remove_data}
        )
    finally:
        client.close()
    _wait_for_process(pid, paths)


def wait_for_exit(paths: LabPaths) -> None:
    """Wait for a daemon that is stopping. Raises SystemFailure."""
    _wait_for_process(_daemon_pid(paths), paths)


def _wait_for_process(pid: int | None, paths: LabPaths) -> None:
    if not wait_until(lambda: pid is None or not _is_alive(pid), SHUTDOWN_WAIT_S, every_s=0.02):
        raise SystemFailure(
            f"the daemon (pid {pid}) has not ended after {SHUTDOWN_WAIT_S:.0f} s",
            hint=f"see {paths.daemon_log}",
        )


def _has_leftover_processes(paths: LabPaths) -> bool:
    """Return whether hosts or control processes remain from a lab that was not shut down.

    The anchor's record is removed last, so it exists even if the anchor was killed too; containers
    keep running without it.
    """
    hosts = paths.home / "hosts"
    if hosts.is_dir() and any(hosts.glob("*/anchor.json")):
        return True
    # A control process writes its identity to its lock file and empties the file on exit.
    return any(lock.stat().st_size for lock in paths.home.glob("*/control.lock"))


def _daemon_pid(paths: LabPaths) -> int | None:
    try:
        return int(json.loads(paths.pid_file.read_text())["pid"])
    except (OSError, ValueError, KeyError, TypeError):
        return None


def _is_alive(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    try:
        # A zombie that has not been reaped yet counts as exited.
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (OSError, IndexError):
        return False


def remove_lab(paths: LabPaths) -> None:
    """Remove the lab's own files from LABKIT_HOME and LABKIT_RUN. The lab must be down.

    Raises SystemFailure naming the first path that could not be removed.
    """
    remove_files(paths.run, RUN)
    remove_files(paths.home, HOME)


def remove_files(directory: Path, layout: Layout) -> None:
    """Do what `remove_lab` does in one of the two directories."""
    if directory.is_symlink():
        return
    for path in layout.owned(directory):
        if path.is_symlink() or not path.is_dir():
            path.unlink(missing_ok=True)
        else:
            _remove_directory(path)
    layout.remove_empty_directories(directory)


def _remove_directory(directory: Path) -> None:
    # rmtree walks by descriptor and never follows a link out of the tree.
    with contextlib.suppress(OSError, RecursionError):
        shutil.rmtree(directory)
        return
    import subprocess

    # Its files may belong to a container's users. Anything this leaves behind is reported below.
    subprocess.run([*AS_OWNER, "remove", directory], capture_output=True, check=False)
    if directory.exists():
        shutil.rmtree(directory, onerror=_chmod_and_retry)


def _chmod_and_retry(function: Callable[..., Any], path: str, info: Any) -> None:
    """Retry a failed removal after chmod; overlayfs leaves work directories with mode 000."""
    try:
        parent = os.path.dirname(path)
        os.chmod(parent, 0o700)
        if function in (os.open, os.scandir, os.rmdir):
            os.chmod(path, 0o700, follow_symlinks=True)
            shutil.rmtree(path)
        else:
            function(path)
    except OSError as error:
        raise SystemFailure(
            f"cannot remove {path}: {error.strerror}",
            hint="a process may still be using it; check with `labkit status`, stop it with "
            "`labkit down`",
        ) from info[1]
