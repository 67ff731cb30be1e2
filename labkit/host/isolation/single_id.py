"""A lesson's or the grader's lab with only one user ID, which stands in for every user and group.

The lessons' images have a non-root USER, and would not start otherwise. Any other lab refuses such
a container, because its files would not have the permissions that they have elsewhere.
"""

from __future__ import annotations

import errno
import os
from dataclasses import replace
from pathlib import Path

from labkit.base.paths import LabPaths
from labkit.host.isolation.spec import ProcessSpec

__all__ = ["UID_MAP", "has_single_id", "set_owner", "shares_single_id", "with_single_id"]

UID_MAP = Path("/proc/self/uid_map")


def has_single_id(uid_map: Path = UID_MAP) -> bool:
    """Return whether only one user ID is mapped."""
    try:
        return sum(int(line.split()[2]) for line in uid_map.read_text().splitlines()) <= 1
    except FileNotFoundError:  # a kernel without user namespaces
        return False


def shares_single_id(paths: LabPaths) -> bool:
    """Return whether all users of this daemon's containers run under one ID."""
    runs_lessons = paths.own != paths or bool(os.environ.get("LABKIT_GRADING"))
    return runs_lessons and has_single_id()


def with_single_id(process: ProcessSpec) -> ProcessSpec:
    """Return the process under ID 0, with the capabilities of its intended user."""
    # Without no_new_privs, execve(2) gives UID 0 the whole bounding set.
    no_new_privs = process.no_new_privs or process.uid != 0
    return replace(process, uid=0, gid=0, groups=(), no_new_privs=no_new_privs)


def set_owner(fd: int, uid: int, gid: int) -> None:
    """Give a file to a container's user or group. With a shared ID, it is theirs already."""
    try:
        os.fchown(fd, uid, gid)
    except OSError as error:
        if error.errno != errno.EINVAL or not shares_single_id(LabPaths.from_environment()):
            raise
