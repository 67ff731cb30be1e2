"""A lesson's or the grader's lab with only one user ID, which stands in for every user and group.

The lessons' images have a non-root USER, and would not start otherwise. Any other lab refuses such
a container, because its files would not have the permissions that they have elsewhere.
"""

from __future__ import annotations

import errno
import os
from dataclasses import replace
from functools import cache
from pathlib import Path

from labkit.base.files.file_owners import can_set_owners
from labkit.base.lab.paths import LabPaths
from labkit.host.isolation.spec import ProcessSpec
from labkit.records.grader_mode import is_grading

UID_MAP = Path("/proc/self/uid_map")


def has_single_id(uid_map: Path = UID_MAP) -> bool:
    """Return whether only one user ID is mapped."""
    try:
        return sum(int(line.split()[2]) for line in uid_map.read_text().splitlines()) <= 1
    except FileNotFoundError:  # a kernel without user namespaces
        return False


@cache
def refuses_owners(directory: Path) -> bool:
    """Return whether a file system denies the lab's root a change of owner, as NFS does."""
    if os.geteuid() != 0 or has_single_id():
        return False  # no file system would allow it
    return can_set_owners(directory) is False


def lacks_user_ids(directory: Path) -> bool:
    """Return whether only root can own the files of containers that are stored in a directory."""
    return has_single_id() or refuses_owners(directory)


def shares_single_id(paths: LabPaths) -> bool:
    """Return whether all users of this daemon's containers run under one ID."""
    runs_lessons = paths.own != paths or is_grading()
    return runs_lessons and lacks_user_ids(paths.home)


def with_single_id(process: ProcessSpec) -> ProcessSpec:
    """Return the process under ID 0, with the capabilities of its intended user."""
    # Without no_new_privs, execve(2) gives UID 0 the whole bounding set.
    no_new_privs = process.no_new_privs or process.uid != 0
    env = process.env
    if any(entry.startswith("REDIS_VERSION=") for entry in env):
        env = (*env, "SKIP_DROP_PRIVS=1")  # or the official image exits when it changes its user
    return replace(process, env=env, uid=0, gid=0, groups=(), no_new_privs=no_new_privs)


def set_owner(fd: int, uid: int, gid: int, *, has_shared_id: bool) -> None:
    """Give a file to a container's user or group. With a shared ID, it is theirs already."""
    try:
        os.fchown(fd, uid, gid)
    except OSError as error:
        is_refused = error.errno in (errno.EINVAL, errno.EPERM, errno.ENOTSUP)
        if not (is_refused and has_shared_id):
            raise
