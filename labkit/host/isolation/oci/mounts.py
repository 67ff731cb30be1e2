"""Conversion of the mounts in config.json to labkit's mounts (config.md, mounts)."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, cast

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.host.isolation.spec import AccessTimes, Mount

_PROPAGATIONS = ("private", "rprivate", "slave", "rslave", "shared", "rshared")

# Option: (attribute, value). See mount(8), "filesystem-independent mount options". With the prefix
# r, an option also applies to all submounts (config.md, "Linux mount options").
_FLAGS: Mapping[str, tuple[str, bool]] = {
    "ro": ("readonly", True),
    "rw": ("readonly", False),
    "nosuid": ("nosuid", True),
    "suid": ("nosuid", False),
    "nodev": ("nodev", True),
    "dev": ("nodev", False),
    "noexec": ("noexec", True),
    "exec": ("noexec", False),
    "nosymfollow": ("nosymfollow", True),
    "symfollow": ("nosymfollow", False),
}
_TIMES: Mapping[str, AccessTimes] = {
    "noatime": "noatime",
    "nodiratime": "nodiratime",
    "strictatime": "strictatime",
}
SUPERBLOCK_OPTIONS = ("dirsync", "lazytime", "sync")
"""Options of a file system as a whole: a bind mount cannot change them."""
# Options that request the default, or that the kernel no longer supports (unsupported.py).
_WITHOUT_EFFECT = frozenset(
    [
        "async",
        "atime",
        "defaults",
        "diratime",
        "iversion",
        "loud",
        "mand",
        "noiversion",
        "nolazytime",
        "nomand",
        "norelatime",
        "nostrictatime",
        "relatime",
        "silent",
    ]
)
_KINDS: Mapping[str, str] = {
    "bind": "bind",
    "tmpfs": "tmpfs",
    "proc": "proc",
    "sysfs": "sysfs",
    "devpts": "devpts",
    "mqueue": "mqueue",
    "cgroup": "cgroup",
    "cgroup2": "cgroup",
}
_RECURSIVE = frozenset(
    f"r{option}" for option in (*_FLAGS, *_TIMES, "atime", "diratime", "relatime")
)
MOUNT_OPTIONS: tuple[str, ...] = tuple(
    sorted(
        {*_FLAGS, *_TIMES, *_RECURSIVE, *SUPERBLOCK_OPTIONS, *_WITHOUT_EFFECT, *_PROPAGATIONS}
        | {"bind", "rbind", "idmap", "ridmap"}
    )
)
"""Every option that is understood for any type, for `features`."""


def mounts_from(entries: Sequence[Mapping[str, Any]], bundle: str) -> tuple[Mount, ...]:
    """Convert the mounts in order; relative sources are relative to the bundle.

    Raises InvalidParameter for an invalid entry and Unsupported for an unsupported file system
    type.
    """
    return tuple(_mount(entry, bundle) for entry in entries)


def id_map_requests(entries: Sequence[Mapping[str, Any]]) -> list[int]:
    """Return the indexes of the idmapped mounts."""
    return [
        index
        for index, entry in enumerate(entries)
        if entry.get("uidMappings")
        or entry.get("gidMappings")
        or {"idmap", "ridmap"} & set(entry.get("options") or ())
    ]


def _mount(entry: Mapping[str, Any], bundle: str) -> Mount:
    target = entry.get("destination")
    if not isinstance(target, str) or not target:
        raise InvalidParameter("invalid mount: it has no destination")
    options = list(entry.get("options") or ())
    kind = str(entry.get("type") or "none")
    if kind == "bind" or {"bind", "rbind"} & set(options):
        return _bind(entry, target, options, bundle)
    if kind not in _KINDS:
        raise Unsupported(
            f"cannot mount {target}: file systems of type {kind} are not mounted for containers",
            hint="mount it on the host and use a bind mount",
        )
    parsed = _parse_options(options)
    return Mount(
        kind=cast(Any, _KINDS[kind]),
        target=target,
        source=str(entry.get("source") or "") if kind == "tmpfs" else "",
        data="" if _KINDS[kind] == "cgroup" else ",".join(parsed.data),
        **parsed.attributes,
    )


def _bind(entry: Mapping[str, Any], target: str, options: Sequence[str], bundle: str) -> Mount:
    source = entry.get("source")
    if not isinstance(source, str) or not source:
        raise InvalidParameter(f"invalid mount {target}: a bind mount needs a source")
    parsed = _parse_options(options)
    bind_options = ("bind", "rbind", "idmap", "ridmap", *SUPERBLOCK_OPTIONS)
    # File system data such as `mode=755` only causes a warning (unsupported.py); a misspelt option
    # is an error.
    unknown = [option for option in parsed.data if option not in bind_options and "=" not in option]
    if unknown:
        # The kernel would silently ignore the option on a bind mount.
        raise InvalidParameter(
            f"invalid mount {target}: a bind mount takes no option {unknown[0]!r}"
        )
    return Mount(
        kind="bind",
        target=target,
        source=os.path.normpath(os.path.join(bundle, source)),
        recursive="rbind" in options or "bind" not in options,
        top_only=not parsed.is_recursive,
        **parsed.attributes,
    )


class _MountOptions(NamedTuple):
    """Parsed mount options: fields of Mount, and the remaining data for the file system."""

    attributes: dict[str, Any]
    data: list[str]
    is_recursive: bool


def _parse_options(options: Sequence[str]) -> _MountOptions:
    attributes: dict[str, Any] = {}
    times: dict[str, AccessTimes] = {}
    data: list[str] = []
    is_recursive = False
    for option in options:
        base_option = option.removeprefix("r") if option in _RECURSIVE else option
        is_recursive = is_recursive or base_option != option
        if base_option in _FLAGS:
            name, value = _FLAGS[base_option]
            attributes[name] = value
        elif base_option in _TIMES:
            times[base_option] = _TIMES[base_option]
        elif option in _PROPAGATIONS:
            attributes["propagation"] = option
        elif option in ("unbindable", "runbindable"):
            raise Unsupported("unbindable mounts are not supported", hint="use private")
        elif option == "tmpcopyup":
            continue  # the image's files at the target are hidden, as with Docker's --tmpfs
        elif base_option not in _WITHOUT_EFFECT:
            data.append(option)
    return _MountOptions({**attributes, "access_times": tuple(times.values())}, data, is_recursive)
