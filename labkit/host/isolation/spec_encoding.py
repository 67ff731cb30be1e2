"""The binary encoding of the container spec, which native/wire.c decodes.

A message is a header followed by records, in native byte order; native/wire.h describes the layout.
Sizes are validated here, because oversized data would otherwise be silently truncated
(CVE-2021-43784 was a length overflow).
"""

from __future__ import annotations

import os
import resource
import struct
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import Final

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.capabilities import capability_mask
from labkit.host.isolation.cgroups.creation_plan import CgroupPlan
from labkit.host.isolation.cgroups.limits import Setting
from labkit.host.isolation.spec import (
    ContainerSpec,
    Device,
    IdMapping,
    IoSpec,
    Mount,
    NamespaceChoice,
    ProcessSpec,
)
from labkit.host.isolation.wirenumbers import Create, GroupFlag, MountFlag, MountKind, SpecFlag, Tag

_FIRST_FD = 3
CLONE_FLAGS: Final = {
    "mnt": 0x00020000,
    "cgroup": 0x02000000,
    "uts": 0x04000000,
    "ipc": 0x08000000,
    "user": 0x10000000,
    "pid": 0x20000000,
    "net": 0x40000000,
}
_MOUNT_KINDS = {kind.name.lower(): kind for kind in MountKind}
_CREATE = {create.name.lower(): create for create in Create}
# MS_SLAVE and MS_SHARED of linux/mount.h; 0 leaves the propagation unchanged.
_PROPAGATION = {"private": 0, "slave": 1 << 19, "shared": 1 << 20}
# RLIMIT_OFILE is BSD's name for RLIMIT_NOFILE, and the resource module lacks RLIMIT_LOCKS.
_RLIMITS = {
    name.removeprefix("RLIMIT_").lower(): int(getattr(resource, name))
    for name in dir(resource)
    if name.startswith("RLIMIT_") and name != "RLIMIT_OFILE"
} | {"locks": 10}
_INFINITY = (1 << 64) - 1
MAX_MESSAGE_BYTES: Final = 16 << 20
"""A safety limit against exhausting memory. The kernel has its own limit on arguments and
environment (a quarter of the stack limit).
"""
_TOO_LARGE = "argument list too long: the container's spec exceeds 16 MiB"
_MAGIC, _VERSION = 0x50534B4C, 1
_RECORD = struct.Struct("=HHI")


def text(value: str | os.PathLike[str], what: str) -> bytes:
    """Encode a NUL-terminated C string.

    Raises InvalidParameter, naming the field `what`, if the value contains a NUL byte.
    """
    data = os.fsencode(value)
    if b"\0" in data:
        raise InvalidParameter(f"invalid {what}: it contains a NUL byte")
    return data + b"\0"


class Message:
    """A builder for a spec message. Raises InvalidParameter if the message grows too large."""

    def __init__(self) -> None:
        self._parts: list[bytes] = []
        self._size = 16

    def record(self, tag: int, body: bytes) -> None:
        if len(body) >= MAX_MESSAGE_BYTES or self._size + len(body) >= MAX_MESSAGE_BYTES:
            raise InvalidParameter(_TOO_LARGE)
        self._parts += (_RECORD.pack(tag, 0, len(body)), body)
        self._size += 8 + len(body)

    def text(self, tag: int, value: str | os.PathLike[str], what: str) -> None:
        if os.fspath(value):
            self.record(tag, text(value, what))

    def texts(self, tag: int, values: Iterable[str], what: str) -> None:
        body = b"".join([text(value, what) for value in values])
        if body:
            self.record(tag, body)

    def add_records(self, records: bytes) -> None:
        """Append records that were already encoded by another message."""
        self._size += len(records)
        if self._size > MAX_MESSAGE_BYTES:
            raise InvalidParameter(_TOO_LARGE)
        self._parts.append(records)

    def records(self) -> bytes:
        return b"".join(self._parts)

    def finish(self) -> bytes:
        return struct.pack("=IIII", _MAGIC, _VERSION, self._size, 0) + b"".join(self._parts)


class FdTable:
    """The file descriptors to pass to a shim, with the numbers they will have there."""

    def __init__(self, *, first: int = _FIRST_FD) -> None:
        self.fds: list[int] = []
        self._first = first

    def add(self, fd: int) -> int:
        """Add a descriptor and return its number in the shim."""
        self.fds.append(fd)
        return self._first + len(self.fds) - 1


@dataclass(slots=True)
class LaunchContext:
    """The descriptors and options with which a process is started.

    Descriptors are numbered as in the shim; -1 means none.
    """

    state: int
    log: int = -1
    host_mnt: int = -1
    host_net: int = -1
    cgroup_directory: int = -1
    cgroup_tasks: tuple[int, ...] = ()
    order: CgroupPlan | None = None
    """The cgroup for the shim to create or join. Starts without a shim pass it already open, in
    `cgroup_tasks` and `cgroup_directory`.
    """
    group_program: int = -1
    target_pidfd: int = -1
    target_pid: int = 0
    joins: dict[str, int] = field(default_factory=dict)
    hold: bool = False
    userxattr: bool = False
    cgroup_version: int = 0
    """The cgroup version, 1 or 2; 0 if no cgroup file system can be mounted in the container."""
    cgroup_hierarchies: tuple[str, ...] = ()
    log_name: str = ""
    client: int = -1
    """The first client's socket (IoSpec.client)."""
    detached: tuple[int, int, int, int] | None = None
    """For a process without a shim (oci/): the socket that it waits on, then its stdio."""
    kept: tuple[int, ...] = ()
    """The descriptors that the process inherits as 3 and above."""
    stop_built: bool = False
    """True if the process pauses once before pivot_root, for OCI hooks."""
    idmaps: dict[int, int] = field(default_factory=dict)
    """The user namespace of each idmapped mount, by mount index."""
    within: dict[int, int] = field(default_factory=dict)
    """The source's mount namespace for each bind mount from another namespace, by mount index."""
    remap_users: int = -1
    """For a remapped container: the user namespace for the idmapped mounts of its layers."""


def encode(
    spec: ContainerSpec | None, process: ProcessSpec, io: IoSpec, around: LaunchContext, name: str
) -> bytes:
    """Encode the start message for a container, or for an exec if `spec` is None.

    `name` is the ID written to shim.json. Raises InvalidParameter for a value that cannot be
    encoded.
    """
    message = Message()
    message.record(Tag.BASICS, _encode_basics(spec, process, io, around))
    message.text(Tag.ID, name, "id")
    message.text(Tag.CWD, process.cwd, "working directory")
    message.text(Tag.LOG_NAME, around.log_name, "log name")
    if not process.args:
        raise InvalidParameter("no command specified")
    message.texts(Tag.ARGS, process.args, "argument")
    message.texts(Tag.ENV, process.env, "environment variable")
    if process.groups:
        message.record(Tag.GROUPS, struct.pack(f"={len(process.groups)}I", *process.groups))
    for limit in process.rlimits:
        if limit.name not in _RLIMITS:
            raise InvalidParameter(f"invalid ulimit type: {limit.name}")
        soft, hard = (_INFINITY if v < 0 else v for v in (limit.soft, limit.hard))
        message.record(Tag.RLIMIT, struct.pack("=IIQQ", _RLIMITS[limit.name], 0, soft, hard))
    message.text(Tag.APPARMOR, process.apparmor, "AppArmor profile")
    if process.seccomp:
        message.record(Tag.SECCOMP, process.seccomp)
    for fd in around.cgroup_tasks:
        message.record(Tag.CGROUP, struct.pack("=i", fd))
    if around.order is not None:
        _add_cgroup_records(message, around.order, around.group_program)
    for kind, fd in around.joins.items():
        message.record(Tag.JOIN, struct.pack("=Ii", CLONE_FLAGS[kind], fd))
    if process.foreign is not None:
        message.texts(Tag.FOREIGN_MAKE, process.foreign.make, "runtime's arguments")
        message.texts(Tag.FOREIGN_GO, process.foreign.go, "runtime's arguments")
        message.text(Tag.FOREIGN_HIDDEN, process.foreign.hidden, "path")
    if around.client >= 0 and io.client is not None:
        message.record(Tag.CLIENT, struct.pack("=iI", around.client, io.client))
    if around.detached is not None:
        message.record(Tag.DETACHED, struct.pack("=iiii", *around.detached))
    for fd in around.kept:
        message.record(Tag.KEEP, struct.pack("=i", fd))
    if spec is not None:
        _add_container_records(message, spec, around)
    return message.finish()


@lru_cache(maxsize=64)
def _group_records(
    directories: tuple[int, ...], flags: int, writes: tuple[tuple[int, Setting], ...]
) -> bytes:
    message = Message()
    for number in directories:
        message.record(Tag.GROUP_FOLDER, struct.pack("=II", number, flags))
    for directory, setting in writes:
        head = struct.pack("=HH", directory, 1 if setting.missing else 0)
        texts = text(setting.file, "file") + text(setting.value, "limit")
        message.record(Tag.GROUP_WRITE, head + texts)
    return message.records()


@lru_cache(maxsize=64)
def _path_records(tag: int, paths: tuple[str, ...]) -> bytes:
    message = Message()
    for path in paths:
        message.text(tag, path, "path")
    return message.records()


def _add_cgroup_records(message: Message, cgroup_plan: CgroupPlan, program: int) -> None:
    message.text(Tag.GROUP_NAME, cgroup_plan.name, "control group")
    flags = (GroupFlag.MAKE if cgroup_plan.make else 0) | (
        GroupFlag.UNIFIED if cgroup_plan.unified else 0
    )
    message.add_records(_group_records(cgroup_plan.folders, flags, cgroup_plan.writes))
    if program >= 0:
        message.record(Tag.GROUP_PROGRAM, struct.pack("=i", program))


@lru_cache(maxsize=64)
def _capabilities(names: frozenset[str]) -> int:
    return capability_mask(names)


def _encode_basics(
    spec: ContainerSpec | None, process: ProcessSpec, io: IoSpec, context: LaunchContext
) -> bytes:
    flags = 0
    for condition, bit in (
        (context.hold, SpecFlag.HOLD),
        (process.tty, SpecFlag.TTY),
        (spec is not None and spec.init, SpecFlag.INIT),
        (process.no_new_privs, SpecFlag.NO_NEW_PRIVS),
        (spec is not None and spec.root.readonly, SpecFlag.READONLY_ROOT),
        (io.open_stdin, SpecFlag.OPEN_STDIN),
        (io.stdin_once, SpecFlag.STDIN_ONCE),
        (spec is not None and spec.privileged, SpecFlag.PRIVILEGED),
        (spec is None, SpecFlag.EXEC),
        (process.capabilities is not None, SpecFlag.HAS_CAPS),
        (process.oom_score_adj is not None, SpecFlag.HAS_OOM),
        (context.userxattr, SpecFlag.USERXATTR),
        (context.stop_built, SpecFlag.STOP_BUILT),
        (spec is not None and spec.root.volatile, SpecFlag.VOLATILE),
        (spec is not None and spec.root.kernel_defaults, SpecFlag.OVERLAY_DEFAULTS),
    ):
        flags |= bit if condition else 0
    clone = 0
    if spec is not None:
        for kind, choice in spec.namespaces.items():
            clone |= CLONE_FLAGS[kind] if choice is NamespaceChoice.NEW else 0
        if not clone & CLONE_FLAGS["mnt"]:
            raise InvalidParameter("a container needs a mount namespace of its own")
    sets = process.capabilities
    masks = [0] * 5
    if sets is not None:
        names = (sets.bounding, sets.permitted, sets.effective, sets.inheritable, sets.ambient)
        masks = [_capabilities(frozenset(capability_set)) for capability_set in names]
    rows, columns = process.console_size or (0, 0)
    # struct lk_basics of native/wire.h.
    return struct.pack(
        "=IIQIIiHHiiiiiiiiqQQQQQ",
        flags,
        process.umask,
        clone,
        process.uid,
        process.gid,
        process.oom_score_adj or 0,
        min(max(rows, 0), 0xFFFF),
        min(max(columns, 0), 0xFFFF),
        context.state,
        context.log,
        context.target_pidfd,
        context.target_pid,
        context.host_mnt,
        context.host_net,
        context.cgroup_directory,
        max(io.log_max_files, 1),
        io.log_max_bytes,
        *masks,
    )


@lru_cache(maxsize=256)  # most containers have most of their mounts in common
def _mount_record(mount: Mount, cgroup_version: int, hierarchies: tuple[str, ...]) -> bytes:
    """Return the record for a mount, or b"" for a cgroup mount on a host without cgroups."""
    kind, source = mount.kind, mount.source
    number = _MOUNT_KINDS.get(kind, 0)
    if kind == "cgroup":
        if cgroup_version == 0:
            return b""
        number = _MOUNT_KINDS[f"cgroup{cgroup_version}"]
        source = " ".join(hierarchies)
    base = mount.propagation.removeprefix("r")
    flags = (
        (MountFlag.RDONLY if mount.readonly else 0)
        | (MountFlag.NOSUID if mount.nosuid else 0)
        | (MountFlag.NODEV if mount.nodev else 0)
        | (MountFlag.NOEXEC if mount.noexec else 0)
        | (MountFlag.RECURSIVE if mount.recursive else 0)
        | (MountFlag.PROPAGATE_RECURSIVE if mount.propagation.startswith("r") else 0)
        | (MountFlag.NOSYMFOLLOW if mount.nosymfollow else 0)
        | (MountFlag.TOP_ONLY if mount.top_only else 0)
        | sum(MountFlag[option.upper()] for option in mount.access_times)
    )
    head = struct.pack("=BBHII", number, _CREATE[mount.create], 0, flags, _PROPAGATION[base])
    target = os.path.normpath("/" + mount.target.lstrip("/"))
    texts = (
        text(target, "mount target")
        + text(source, "mount source")
        + text(mount.data, "mount options")
    )
    message = Message()
    message.record(Tag.MOUNT, head + texts)
    return message.records()


@lru_cache(maxsize=64)
def _device_records(devices: tuple[Device, ...]) -> bytes:
    message = Message()
    for device in devices:
        node = os.path.normpath("/" + device.path.lstrip("/"))
        message.record(Tag.DEVICE, text(node, "device path") + text(device.source, "device"))
    return message.records()


def _map_text(mappings: Sequence[IdMapping]) -> str:
    return "".join(f"{m.inside} {m.outside} {m.count}\n" for m in mappings)


_IPC_SYSCTLS = frozenset(
    f"kernel/{name}"
    for name in (
        "msgmax",
        "msgmnb",
        "msgmni",
        "sem",
        "shmall",
        "shmmax",
        "shmmni",
        "shm_rmid_forced",
    )
)


def _encode_sysctl_path(spec: ContainerSpec, key: str) -> bytes:
    """Encode a sysctl's path below /proc/sys.

    Only sysctls of the container's own namespaces are accepted, since any other would affect the
    whole machine (sysctl(7), namespaces(7)).
    """
    file = key if "/" in key else key.replace(".", "/")
    parts = file.split("/")
    private_namespaces = {
        kind for kind, choice in spec.namespaces.items() if choice is not NamespaceChoice.HOST
    }
    if "" in parts or "." in parts or ".." in parts:
        raise InvalidParameter(f"invalid sysctl name: {key}")
    if (
        ("net" in private_namespaces and parts[0] == "net")
        or ("ipc" in private_namespaces and (file in _IPC_SYSCTLS or file.startswith("fs/mqueue/")))
        or ("uts" in private_namespaces and file == "kernel/domainname")
    ):
        return text(file, "sysctl")
    raise InvalidParameter(
        f'sysctl "{key}" is not in a separate kernel namespace',
        hint="net.* belongs to a network namespace; kernel.shm*, kernel.msg*, kernel.sem and "
        "fs.mqueue.* to an ipc namespace; all others affect the whole machine",
    )


def _add_container_records(message: Message, spec: ContainerSpec, context: LaunchContext) -> None:
    message.text(Tag.HOSTNAME, spec.hostname, "hostname")
    message.text(Tag.DOMAINNAME, spec.domainname, "domainname")
    root = spec.root
    for lower in root.lowers:
        message.text(Tag.LOWER, lower, "layer path")
    for tag, path in ((Tag.UPPER, root.upper), (Tag.WORK, root.work), (Tag.ROOT, root.path)):
        if path is not None:
            message.text(tag, path, "root path")
    if not root.lowers and root.path is None:
        raise InvalidParameter("the container has no root file system")
    for index, mount in enumerate(spec.mounts):
        record = _mount_record(mount, context.cgroup_version, context.cgroup_hierarchies)
        if record:
            message.add_records(record)
            if index in context.idmaps:
                message.record(Tag.IDMAP, struct.pack("=i", context.idmaps[index]))
            if index in context.within:
                message.record(Tag.WITHIN, struct.pack("=i", context.within[index]))
    message.add_records(_device_records(tuple(spec.devices)))
    message.add_records(_path_records(Tag.MASKED, tuple(spec.masked_paths)))
    message.add_records(_path_records(Tag.READONLY, tuple(spec.readonly_paths)))
    for key, value in spec.sysctls.items():
        message.record(Tag.SYSCTL, _encode_sysctl_path(spec, key) + text(value, "sysctl"))
    message.text(Tag.UID_MAP, _map_text(spec.uid_map), "id map")
    message.text(Tag.GID_MAP, _map_text(spec.gid_map), "id map")
    if spec.remap is not None:
        stores = b"".join(text(store, "layer directory") for store in spec.remap.stores)
        message.record(Tag.REMAP, struct.pack("=i", context.remap_users) + stores)
