"""`--userns-remap`, which maps root in every container to an unprivileged user of the machine.

Docker gives a remapped engine a second store with changed owners. Here, images, layers and volumes
keep their owners on disk, and each container sees them through idmapped mounts (mount_setattr(2),
MOUNT_ATTR_IDMAP). Nothing is copied, and the setting can be changed at any time.
"""

from __future__ import annotations

import ctypes
import grp
import os
import pwd
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from shlex import quote

from labkit.base.errors import InvalidParameter, SystemFailure, Unavailable
from labkit.host.isolation.idmap import granted_ranges, map_lines, user_namespace
from labkit.host.isolation.spec import IdMapping

_DEFAULT_USER = "dockremap"
_DEFAULT_COUNT = 65_536
_FIRST_FREE = 100_000

_OPEN_TREE, _MOUNT_SETATTR = 428, 442  # the same numbers on every architecture
_AT_FDCWD, _AT_EMPTY_PATH = -100, 0x1000
_OPEN_TREE_CLONE, _OPEN_TREE_CLOEXEC = 1, os.O_CLOEXEC
_MOUNT_ATTR_IDMAP = 0x0010_0000


@dataclass(frozen=True, slots=True)
class Remapping:
    """The ID maps of remapped containers, and a descriptor of a user namespace with those maps."""

    uids: tuple[IdMapping, ...]
    gids: tuple[IdMapping, ...]
    users: int


def open_remapping(setting: str, store: Path) -> Remapping:
    """Create the remapping for `setting` (`default`, `user`, `user:group`, or numeric IDs).

    `store` is the layer directory. Raises InvalidParameter for a user without subordinate IDs, and
    Unavailable if the kernel or the file system does not support idmapped mounts.
    """
    return _open(*remapped_ranges(setting), store)


def open_range(first: int, store: Path) -> Remapping:
    """Create the remapping to the 65,536 IDs from `first` on. Raises Unavailable."""
    maps = (IdMapping(0, first, _DEFAULT_COUNT),)
    return _open(maps, maps, store)


def _open(uids: tuple[IdMapping, ...], gids: tuple[IdMapping, ...], store: Path) -> Remapping:
    userns_fd = user_namespace(map_lines(uids), map_lines(gids))
    try:
        _check_idmapped_mount(store, userns_fd)
    except OSError as error:
        os.close(userns_fd)
        raise Unavailable(
            f"userns-remap: {store} does not support idmapped mounts: {error.strerror}",
            hint="this needs Linux 5.19 and a file system such as ext4, xfs or btrfs; disable "
            "userns-remap, or put LABKIT_HOME on such a file system",
        ) from error
    return Remapping(uids, gids, userns_fd)


def remapped_ranges(
    setting: str, folder: Path = Path("/etc")
) -> tuple[tuple[IdMapping, ...], tuple[IdMapping, ...]]:
    """Return the UID and GID maps for `setting`, from /etc/subuid and /etc/subgid (subuid(5)).

    As in Docker, `default` means the user dockremap. If that user has no subordinate IDs, an
    unassigned range is used and the files are not modified.
    """
    user, colon, group = setting.partition(":")
    if not user or (colon and not group):
        raise InvalidParameter(f'invalid userns-remap "{setting}"', hint="user, or user:group")
    if setting == "default":
        user = group = _DEFAULT_USER
    else:
        user, group = _resolve_user_and_group(user, group)
    maps = []
    for kind, owner in (("uid", user), ("gid", group)):
        file = folder / f"sub{kind}"
        ranges = [(first, count) for name, first, count in granted_ranges(file) if name == owner]
        if not ranges and setting == "default":
            ranges = [(_first_unassigned_id(folder), _DEFAULT_COUNT)]
        if not ranges:
            first = _first_unassigned_id(folder)
            free_range = f"{first}-{first + _DEFAULT_COUNT - 1}"
            raise InvalidParameter(
                f'userns-remap: no sub{kind} ranges found for "{owner}" in {file}',
                hint=f"usermod --add-sub{kind}s {quote(free_range)} {quote(owner)}",
            )
        maps.append(_contiguous_mappings(ranges))
    return maps[0], maps[1]


def _resolve_user_and_group(user: str, group: str) -> tuple[str, str]:
    try:
        user_entry = pwd.getpwuid(int(user)) if user.isdecimal() else pwd.getpwnam(user)
    except KeyError:
        raise InvalidParameter(f'userns-remap: there is no user "{user}"') from None
    if not group:
        return user_entry.pw_name, user_entry.pw_name
    try:
        group_entry = grp.getgrgid(int(group)) if group.isdecimal() else grp.getgrnam(group)
    except KeyError:
        raise InvalidParameter(f'userns-remap: there is no group "{group}"') from None
    return user_entry.pw_name, group_entry.gr_name


def _contiguous_mappings(ranges: Iterable[tuple[int, int]]) -> tuple[IdMapping, ...]:
    maps, inside = [], 0
    for first, count in ranges:
        maps.append(IdMapping(inside, first, count))
        inside += count
    return tuple(maps)


def _first_unassigned_id(directory: Path) -> int:
    """Return the first ID above all ranges in /etc/subuid and /etc/subgid."""
    granted = [*granted_ranges(directory / "subuid"), *granted_ranges(directory / "subgid")]
    return max([_FIRST_FREE, *(first + count for _, first, count in granted)])


def _check_idmapped_mount(store: Path, userns_fd: int) -> None:
    """Check for idmapped mount support on a detached clone of `store`. Raises OSError."""
    release = os.uname().release.split(".")
    if (int(release[0]), int("".join(c for c in release[1] if c.isdigit()) or 0)) < (5, 19):
        raise OSError(0, f"Linux {os.uname().release} does not support overlays on idmapped layers")
    libc = ctypes.CDLL(None, use_errno=True)
    tree = libc.syscall(
        _OPEN_TREE, _AT_FDCWD, os.fsencode(store), _OPEN_TREE_CLONE | _OPEN_TREE_CLOEXEC
    )
    if tree < 0:
        raise SystemFailure(f"userns-remap: cannot open {store}: {os.strerror(ctypes.get_errno())}")
    try:
        # struct mount_attr: attr_set, attr_clr, propagation and userns_fd.
        attributes = (ctypes.c_uint64 * 4)(_MOUNT_ATTR_IDMAP, 0, 0, userns_fd)
        size = ctypes.sizeof(attributes)
        if libc.syscall(_MOUNT_SETATTR, tree, b"", _AT_EMPTY_PATH, attributes, size) < 0:
            code = ctypes.get_errno()
            raise OSError(code, os.strerror(code))
    finally:
        os.close(tree)
