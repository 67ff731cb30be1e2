"""Options of the `local` volume driver: `docker volume create -o type=… -o o=… -o device=…`.

They are the arguments of mount(8). Docker's driver passes any type to the kernel. Here only a tmpfs
or a bind (`type=none o=bind`) is mounted, on the lab host. Other types are rejected when the volume
is created, because a lab has no block devices or file servers.
"""

from __future__ import annotations

import posixpath
from collections.abc import Mapping

from labkit.base.errors import InvalidParameter, Unsupported

_SUPPORTED_OPTIONS = frozenset({"type", "o", "device", "size"})
_REQUIRED_OPTIONS = {"device": ("type",), "type": ("device",), "o": ("device", "type")}
_FLAGS = frozenset(
    {"ro", "nosuid", "nodev", "noexec", "sync", "dirsync", "noatime", "nodiratime", "relatime",
     "bind", "rbind"}
)  # fmt: skip
_IGNORED = frozenset({"rw", "suid", "dev", "exec", "async", "defaults", "auto", "noauto"})
_TMPFS_KEYS = frozenset({"size", "mode", "uid", "gid", "nr_inodes", "nr_blocks", "mpol"})
_NETWORK_FILESYSTEMS = frozenset({"nfs", "nfs4", "cifs", "smb3", "sshfs", "glusterfs", "ceph"})

MountPlan = tuple[str, str, tuple[str, ...], str]
"""The source, type, flag names and data for mount(2)."""


def check_options(name: str, options: Mapping[str, str]) -> None:
    """Reject inconsistent options, with Docker's messages, and unsupported ones."""
    for key in options:
        if key not in _SUPPORTED_OPTIONS:
            raise InvalidParameter(f'create {name}: invalid option: "{key}"')
    for key, others in _REQUIRED_OPTIONS.items():
        for other in others:
            if key in options and other not in options:
                raise InvalidParameter(f'create {name}: missing required option: "{other}"')
    if "size" in options:
        raise InvalidParameter(f"create {name}: quota size requested but no quota support")
    if options:
        mount_plan(name, options)


def mount_plan(name: str, options: Mapping[str, str]) -> MountPlan:
    """Return the mount arguments for a volume's `options`. Raises Unsupported with the reason."""
    kind, device = options.get("type", ""), options.get("device", "")
    mount_options = [option for option in options.get("o", "").split(",") if option]
    if kind in _NETWORK_FILESYSTEMS or any(option.startswith("addr=") for option in mount_options):
        raise Unsupported(
            f"create {name}: a volume of type {kind or 'nfs'} needs a file server, and this lab "
            "cannot reach one",
            hint="use a named volume, a bind mount, or -o type=tmpfs -o device=tmpfs",
        )
    if kind == "tmpfs":
        flags, data = _split_options(name, mount_options, _TMPFS_KEYS)
        return device or "tmpfs", "tmpfs", flags, data
    if kind in ("none", "bind") or "bind" in mount_options or "rbind" in mount_options:
        flags, _ = _split_options(name, mount_options, frozenset())
        if not {"bind", "rbind"} & set(flags):
            flags = (*flags, "bind")
        if not device.startswith("/"):
            raise InvalidParameter(
                f"create {name}: the device of a bind must be an absolute path, not '{device}'"
            )
        return posixpath.normpath(device), "", flags, ""
    raise Unsupported(
        f"create {name}: a volume of type {kind} needs a block device; this lab supports only "
        "type tmpfs, and type none with o=bind",
        hint="use a named volume without options, or a bind mount",
    )


def _split_options(
    name: str, options: list[str], keys: frozenset[str]
) -> tuple[tuple[str, ...], str]:
    flags, data = [], []
    for option in options:
        if option in _FLAGS:
            flags.append(option)
        elif option.partition("=")[0] in keys and "=" in option:
            data.append(option)
        elif option not in _IGNORED:
            raise InvalidParameter(f'create {name}: unknown mount option "{option}"')
    return tuple(flags), ",".join(data)
