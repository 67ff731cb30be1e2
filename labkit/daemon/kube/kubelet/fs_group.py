"""The change of a claimed volume's group to a pod's `fsGroup`, as the kubelet makes it."""

from __future__ import annotations

import contextlib
import os
import stat
from functools import partial

from labkit.host.image.confined_fs import open_in_root
from labkit.host.image.layers.walk import walk

_FILE_BITS = 0o660
_DIRECTORY_BITS = 0o770 | stat.S_ISGID
"""With the setgid bit, new files belong to the group too."""
_ENTRY_FLAGS = os.O_PATH | os.O_NOFOLLOW | os.O_CLOEXEC


def give_to_group(root: int, group: int, policy: str | None) -> None:
    """Let a group read and write a tree, without following links or mounts. Raises OSError."""
    status = os.fstat(root)
    root_matches = status.st_gid == group and status.st_mode & _DIRECTORY_BITS == _DIRECTORY_BITS
    if root_matches and policy == "OnRootMismatch":
        return
    for _, _, parent, name in walk(root, left_out=partial(_is_outside, root)):
        with contextlib.suppress(FileNotFoundError):  # another pod may be using the volume
            _change_entry(parent, name, group)
    # The root comes last, so that OnRootMismatch repeats a change that was interrupted.
    _change_entry(root, ".", group)


def _is_outside(root: int, path: str) -> bool:
    try:
        os.close(open_in_root(root, path, _ENTRY_FLAGS, cross_mounts=False))
    except OSError:
        return True
    return False


def _change_entry(parent: int, name: str, group: int) -> None:
    # The descriptor pins the file, which a container could otherwise replace with a link.
    fd = os.open(name, _ENTRY_FLAGS, dir_fd=parent)
    try:
        mode = os.fstat(fd).st_mode
        os.chown(name, -1, group, dir_fd=parent, follow_symlinks=False)
        if not stat.S_ISLNK(mode):
            bits = _DIRECTORY_BITS if stat.S_ISDIR(mode) else _FILE_BITS
            os.chmod(f"/proc/self/fd/{fd}", stat.S_IMODE(mode) | bits)
    finally:
        os.close(fd)
