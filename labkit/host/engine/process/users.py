"""Resolution of Docker's `--user` against the container's /etc/passwd and /etc/group.

The forms are `name`, `uid`, `name:group`, `uid:gid` and `:group`, with names and numbers mixed
freely. An unknown number is used as it is; an unknown name is an error. Supplementary groups come
from /etc/group if no group is given, and always from `--group-add`.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.host.engine.storage.root_files import RootFiles

_MAX_ID = (1 << 31) - 1
_CACHE_MAX = 256


@dataclass(frozen=True, slots=True)
class Identity:
    """A process's UID, GID and supplementary groups in the container, and its HOME."""

    uid: int = 0
    gid: int = 0
    groups: tuple[int, ...] = ()
    home: str = "/"


@dataclass(frozen=True, slots=True)
class _User:
    name: str
    uid: int
    gid: int
    home: str


@dataclass(frozen=True, slots=True)
class _Group:
    name: str
    gid: int
    members: tuple[str, ...]


_cache: dict[tuple[tuple[Path, ...], str, tuple[str, ...]], Identity] = {}


def _is_id(text: str) -> bool:
    """Return whether `text` is a valid ID. A larger number could wrap around to another user's."""
    return text.isascii() and text.isdecimal() and int(text) <= _MAX_ID


def _parse_passwd(text: str) -> list[_User]:
    users = []
    for line in text.splitlines():
        fields = line.split(":")
        if len(fields) >= 6 and _is_id(fields[2]) and _is_id(fields[3]):
            users.append(_User(fields[0], int(fields[2]), int(fields[3]), fields[5]))
    return users


def _parse_groups(text: str) -> list[_Group]:
    groups = []
    for line in text.splitlines():
        fields = line.split(":")
        if len(fields) >= 3 and _is_id(fields[2]):
            members = tuple(fields[3].split(",")) if len(fields) > 3 and fields[3] else ()
            groups.append(_Group(fields[0], int(fields[2]), members))
    return groups


def _parse_id(text: str) -> int | None:
    if not (text.isascii() and text.isdecimal()):  # isdecimal also accepts non-ASCII digits
        return None
    value = int(text)
    if value > _MAX_ID:
        raise InvalidParameter(f"uids and gids must be in range 0-{_MAX_ID}")
    return value


def _find_group(text: str, groups: Sequence[_Group], *, message: str) -> int:
    number = _parse_id(text)
    if number is None:
        number = next((group.gid for group in groups if group.name == text), None)
    if number is None:
        raise InvalidParameter(message, hint="the name must be in the image's /etc/group")
    return number


def _cache_key(
    files: RootFiles, user: str, group_add: Sequence[str]
) -> tuple[tuple[Path, ...], str, tuple[str, ...]] | None:
    layers = files.image_key("etc", "passwd", "group")
    return None if layers is None else (layers, user, tuple(group_add))


def is_user_cached(files: RootFiles, user: str, group_add: Sequence[str] = ()) -> bool:
    """Return whether `resolve_user` can use its cache, without reading the container's files."""
    return _cache_key(files, user, group_add) in _cache


def resolve_user(files: RootFiles, user: str, group_add: Sequence[str] = ()) -> Identity:
    """Return the identity that `user` specifies; "" is root with root's groups.

    The result is cached per image for containers that have not modified /etc.
    """
    key = _cache_key(files, user, group_add)
    if key is not None and key in _cache:
        return _cache[key]
    passwd, group = files.read_texts("/etc/passwd", "/etc/group")
    identity = _resolve(_parse_passwd(passwd), _parse_groups(group), user, group_add)
    if key is not None:
        if len(_cache) >= _CACHE_MAX:
            _cache.pop(next(iter(_cache)), None)
        _cache[key] = identity
    return identity


def _resolve(
    users: Sequence[_User], groups: Sequence[_Group], user: str, group_add: Sequence[str]
) -> Identity:
    user_part, _, group_part = user.partition(":")
    uid = _parse_id(user_part) if user_part else 0
    if uid is None:
        entry = next((item for item in users if item.name == user_part), None)
    else:  # a number is never a name, or an image could call root "1000"
        entry = next((item for item in users if item.uid == uid), None)
    if entry is not None:
        uid = entry.uid
    if uid is None:
        raise InvalidParameter(
            f"unable to find user {user_part}: no matching entries in passwd file",
            hint="use a name from the image's /etc/passwd, or a number",
        )
    gid = entry.gid if entry else 0
    extra: list[int] = []
    if group_part:
        gid = _find_group(
            group_part,
            groups,
            message=f"unable to find group {group_part}: no matching entries in group file",
        )
    elif entry is not None:
        extra = [group.gid for group in groups if entry.name in group.members and group.gid != gid]
    for name in group_add:
        extra.append(
            _find_group(
                name,
                groups,
                message=f"unable to find group {name}: no matching entries in group file",
            )
        )
    home = entry.home if entry and entry.home else "/"
    return Identity(uid, gid, tuple(dict.fromkeys(extra)), home)
