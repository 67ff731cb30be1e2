"""`python -m labkit.daemon.uml.migration own|machine|copy`: migrate a lab to the other kernel.

The UML kernel sees no owners or overlay attributes on the host's files, and the host cannot read
the UML disk. So a process on each side streams the state into the directory `move.arriving`. A
single rename commits the migration; until then nothing has changed. `copy` is for a daemon that
holds the lab's lock and has no disk yet: it fills a disk and removes nothing.
"""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from labkit.base.errors import Conflict, LabkitError, SystemFailure, Unsupported
from labkit.base.files.stored_file import lock_file
from labkit.base.lab import move_error
from labkit.base.lab.lab_state import AS_OWNER, COPIED, DISK, MOVED, has_state
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.syscalls import die_with_parent, memfd_create
from labkit.daemon.common import daemonize
from labkit.daemon.uml import migration_commit
from labkit.daemon.uml.supervisor import start
from labkit.host.isolation.anchor import find_anchor
from labkit.host.isolation.probe import probe

_LOW_SPACE_BYTES = 384 << 20
"""Slightly more than the space that a UML kernel leaves free on the host's disk."""
_REASON_BYTES = 1 << 16


def main(argv: Sequence[str]) -> int:
    """Run the migration and return the exit code. A failure is reported to the parent process."""
    (target,) = argv
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    try:
        if target != "copy":
            _lock(paths)
        _move(paths, target)
    except (LabkitError, OSError) as error:
        move_error.write_move_error(error)
        return 1
    return 0


def _lock(paths: LabPaths) -> None:
    """Lock the lab until this process exits. A concurrent start waits, as it does for another
    start.
    """
    paths.prepare()
    lock_file(os.open(paths.starting_lock, os.O_RDWR | os.O_CREAT, 0o600))
    try:
        daemonize.take_lock(paths)
    except daemonize.AlreadyRunning as error:
        raise Conflict(f"the lab is in use (pid {error.pid})", hint="labkit down") from None


def _move(paths: LabPaths, target: str) -> None:
    home, staging = paths.home, paths.home / migration_commit.ARRIVING
    if any(find_anchor(paths, host.name) for host in home.glob("hosts/*")):
        raise Conflict(
            "the lab was not taken down in the machine's kernel",
            hint="labkit down; labkit up --kernel machine; labkit down",
        )
    if target == "machine":
        _require_container_support(paths)
    migration_commit.finish(home)
    if not ((home / DISK).exists() if target == "machine" else has_state(home)):
        return  # already migrated: do not replace that state with an empty lab
    try:
        staging.mkdir(mode=0o700)
        if target == "machine":
            _transfer(paths.run, inner=("send", home), outer=("receive", staging))
        else:
            _transfer(paths.run, inner=("receive", staging), outer=("send", home))
            (staging / "kernel.log").unlink()
        if target == "copy":
            (home / COPIED).touch()
            (staging / DISK).rename(home / DISK)
            return
        if target == "own":
            (staging / MOVED).touch()
        migration_commit.commit(home)
    except (LabkitError, OSError) as error:
        # A full host disk can appear as a full or failed UML disk, or as a kernel exit.
        if shutil.disk_usage(home).free < _LOW_SPACE_BYTES:
            hint = "free some space, for example with docker system prune"
            raise SystemFailure(f"no space left in {home} for a second copy", hint=hint) from error
        raise
    finally:
        migration_commit.finish(home)


def _require_container_support(paths: LabPaths) -> None:
    features = probe(paths)
    if features.mode == "hollow":
        failed_check = features.reasons[0]
        raise Unsupported(
            f"nothing can run there: {failed_check.name}: {failed_check.found}",
            hint=failed_check.fix,
        )
    if not features.overlay:
        raise Unsupported(
            f"layers cannot be mounted on the file system of {paths.home}",
            hint="put LABKIT_HOME on ext4, xfs or btrfs first",
        )


def _transfer(run: Path, *, inner: tuple[str, Path], outer: tuple[str, Path]) -> None:
    """Stream the state between the UML kernel (`inner`) and the host (`outer`).

    Each side is a subcommand and a directory; the inner directory holds the kernel's disk.
    """
    inner_end, outer_end = socket.socketpair()
    with inner_end, outer_end, open(memfd_create("reasons"), "r+b") as error_output:
        work = {"command": [*AS_OWNER, *map(str, inner)], "folder": "/", "stream": True}
        guest = start(LabPaths(inner[1], run), work, "a lab moves", read_only=True)
        with subprocess.Popen(
            [*AS_OWNER, *outer],
            stdin=outer_end.fileno(),
            stdout=outer_end.fileno(),
            stderr=error_output,
            preexec_fn=die_with_parent,
        ) as host_process:
            outer_end.close()
            try:
                code = guest.finish(stream=inner_end, errors=error_output.fileno())
            finally:
                inner_end.close()
        if code or host_process.returncode:
            error_output.seek(0)
            raise move_error.parse_move_error(error_output.read(_REASON_BYTES))


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
