"""The container spec: all the data that the C core needs to start a process.

Higher layers decide the policy (capabilities, mounts, limits); the core only applies it. Field
names follow config.json of the OCI runtime specification where possible
(https://github.com/opencontainers/runtime-spec, config.md and config-linux.md).
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, IntFlag
from pathlib import Path
from typing import Literal

NamespaceKind = Literal["mnt", "pid", "ipc", "uts", "net", "cgroup", "user"]
NAMESPACE_KINDS: tuple[NamespaceKind, ...] = ("mnt", "pid", "ipc", "uts", "net", "cgroup", "user")


class NamespaceChoice(Enum):
    """The source of one of a new process's namespaces: newly created, or the lab host's."""

    NEW = "new"
    HOST = "host"


@dataclass(frozen=True, slots=True)
class CapabilitySets:
    """The five sets of capabilities(7), each a frozenset of names such as `CAP_CHOWN`."""

    bounding: frozenset[str]
    permitted: frozenset[str]
    effective: frozenset[str]
    inheritable: frozenset[str] = frozenset()
    ambient: frozenset[str] = frozenset()


@dataclass(frozen=True, slots=True)
class Rlimit:
    """One resource limit (setrlimit(2)). The name has no prefix (`nofile`), and -1 is unlimited."""

    name: str
    soft: int
    hard: int


@dataclass(frozen=True, slots=True)
class ForeignCommand:
    """The commands with which another OCI runtime starts the process (native/foreign.c).

    `make` creates a container, or runs an exec in the foreground; `go` starts a created container.
    `hidden` is a mount to hide from that runtime.
    """

    make: tuple[str, ...]
    go: tuple[str, ...] = ()
    hidden: str = ""


@dataclass(frozen=True, slots=True)
class ProcessSpec:
    """The process to execute. User and group IDs are those inside the container's user
    namespace.
    """

    args: tuple[str, ...]
    env: tuple[str, ...] = ()
    cwd: str = "/"
    uid: int = 0
    gid: int = 0
    groups: tuple[int, ...] = ()
    capabilities: CapabilitySets | None = None
    rlimits: tuple[Rlimit, ...] = ()
    no_new_privs: bool = False
    seccomp: bytes | None = None
    """A classic BPF program for seccomp(2), compiled by `seccomp.compile_profile`."""
    apparmor: str = ""
    """The name of a loaded AppArmor profile (apparmor(7)), or "" for none."""
    umask: int = 0o022
    oom_score_adj: int | None = None
    tty: bool = False
    console_size: tuple[int, int] | None = None
    """The initial rows and columns of the pseudoterminal."""
    foreign: ForeignCommand | None = None


@dataclass(frozen=True, slots=True)
class RootSpec:
    """The root file system: an overlay (`lowers`, topmost first, and `upper`) or a plain directory.

    `upper` and `work` are None for a read-only overlay. Without `lowers`, `path` is used directly.
    """

    lowers: tuple[Path, ...] = ()
    upper: Path | None = None
    work: Path | None = None
    path: Path | None = None
    readonly: bool = False
    volatile: bool = False
    """True if writes may be lost on power failure: fsync(2) does nothing, and nothing is synced
    when the container exits. The kernel leaves a marker in `work` and refuses to mount the same
    `upper` again while it exists (overlayfs.rst, "Volatile mount").
    """
    kernel_defaults: bool = False
    """True to keep the kernel's defaults for `metacopy`, `redirect_dir` and `index`, for an `upper`
    that was created with them. If they are enabled, `upper` does not contain all changes and cannot
    be used as a layer.
    """


AccessTimes = Literal["noatime", "nodiratime", "strictatime"]


@dataclass(frozen=True, slots=True)
class Mount:
    """One mount in the container, applied in order. `target` is resolved within the root.

    `bind` takes `source`, a path on the lab host. `tmpfs` takes `data` (size=…,mode=…) and
    `source`, the name that df(1) shows. The other kinds take neither.
    """

    kind: Literal["bind", "tmpfs", "proc", "sysfs", "devpts", "mqueue", "cgroup"]
    target: str
    source: str = ""
    data: str = ""
    readonly: bool = False
    nosuid: bool = False
    nodev: bool = False
    noexec: bool = False
    nosymfollow: bool = False
    """True if symbolic links on this mount are not followed (Linux 5.10)."""
    recursive: bool = True
    top_only: bool = False
    """For a bind mount: whether `readonly` and similar flags skip the source's submounts."""
    access_times: tuple[AccessTimes, ...] = ()
    """The access time options, named as in mount(8); empty for the kernel's default."""
    propagation: Literal["private", "rprivate", "slave", "rslave", "shared", "rshared"] = "rprivate"
    create: Literal["dir", "file", "no"] = "dir"
    """The type of mount point to create if the target does not exist."""
    within: int | None = None
    """For a bind mount: a descriptor of the mount namespace of `source`, if not the lab host's."""
    mapped: bool = False
    """True if a remapped container gets an idmapped mount, so that files show the
    container's IDs.
    """


@dataclass(frozen=True, slots=True)
class Device:
    """A device node to provide at `path`, taken from `source` on the lab host."""

    path: str
    source: str
    permissions: str = "rwm"


@dataclass(frozen=True, slots=True)
class IdMapping:
    """One line of /proc/PID/uid_map (user_namespaces(7))."""

    inside: int
    outside: int
    count: int


@dataclass(frozen=True, slots=True)
class Remap:
    """The settings of a container whose root is an unprivileged user outside (`--userns-remap`).

    `users` is a descriptor of a user namespace with the container's ID maps. `stores` are the
    directories of its layers, which get idmapped mounts (mount_setattr(2)).
    """

    users: int
    stores: tuple[Path, ...]


@dataclass(frozen=True, slots=True)
class ThrottleDevice:
    """A block-device rate: bytes or operations per second for the device at `path`."""

    path: str
    rate: int


@dataclass(frozen=True, slots=True)
class ResourceLimits:
    """Limits to put on a cgroup; None or 0 means unlimited, as in Docker's HostConfig."""

    memory_bytes: int = 0
    memory_swap_bytes: int = 0
    """The limit on memory plus swap; -1 is unlimited swap (Docker's MemorySwap)."""
    memory_reservation_bytes: int = 0
    memory_swappiness: int = -1
    """The swappiness, from 0 to 100 (cgroup v1 only); -1 leaves it unchanged."""
    nano_cpus: int = 0
    cpu_quota_us: int = 0
    cpu_period_us: int = 0
    cpu_shares: int = 0
    cpuset_cpus: str = ""
    cpuset_mems: str = ""
    pids: int = 0
    blkio_weight: int = 0
    blkio_weight_devices: tuple[ThrottleDevice, ...] = ()
    """Per-device I/O weights; `rate` is a weight from 10 to 1000."""
    read_bps: tuple[ThrottleDevice, ...] = ()
    write_bps: tuple[ThrottleDevice, ...] = ()
    read_iops: tuple[ThrottleDevice, ...] = ()
    write_iops: tuple[ThrottleDevice, ...] = ()
    oom_kill_disable: bool = False
    device_rules: tuple[str, ...] = ()
    """Device cgroup rules such as `c 1:3 rwm`; the cgroup driver adds the default rules."""


@dataclass(frozen=True, slots=True)
class HostNamespaces:
    """Descriptors of the lab host's namespaces, in which a container starts.

    They stay open in the daemon for as long as the host lives.
    """

    mnt: int
    net: int
    user: int | None = None
    anchor_pid: int = 0


@dataclass(frozen=True, slots=True)
class ContainerSpec:
    """The complete spec of a container.

    `namespaces` maps each kind to NEW, HOST, or the descriptor of a namespace to join.
    """

    id: str
    process: ProcessSpec
    root: RootSpec
    mounts: tuple[Mount, ...] = ()
    devices: tuple[Device, ...] = ()
    masked_paths: tuple[str, ...] = ()
    readonly_paths: tuple[str, ...] = ()
    hostname: str = ""
    domainname: str = ""
    namespaces: Mapping[NamespaceKind, NamespaceChoice | int] = field(default_factory=dict)
    uid_map: tuple[IdMapping, ...] = ()
    gid_map: tuple[IdMapping, ...] = ()
    remap: Remap | None = None
    sysctls: Mapping[str, str] = field(default_factory=dict)
    limits: ResourceLimits = field(default_factory=ResourceLimits)
    init: bool = False
    """True if PID 1 is a small init that forwards signals and reaps zombies (`--init`)."""
    privileged: bool = False
    cgroup_parent: str = ""
    """The existing cgroup of a pod, in which this container's cgroup is created."""


class Streams(IntFlag):
    """The standard streams that a client is attached to, as the bits of native/protocol.h."""

    STDIN = 1
    STDOUT = 2
    STDERR = 4

    @classmethod
    def of(cls, *, stdin: bool, stdout: bool, stderr: bool) -> Streams:
        """Return the flags for the selected streams."""
        return cls((1 if stdin else 0) | (2 if stdout else 0) | (4 if stderr else 0))


@dataclass(frozen=True, slots=True)
class IoSpec:
    """The logging and standard stream settings of a process. The shim also serves attached
    clients.
    """

    log_path: Path | None = None
    """The path of the json-file log, or None for no log (`--log-driver none`)."""
    log_max_bytes: int = -1
    log_max_files: int = 1
    open_stdin: bool = False
    stdin_once: bool = False
    client: Streams | None = None
    """The streams of a first client that is connected before the process can write; Shim.attach()
    returns its connection. Not for a terminal, whose process must be held instead.
    """
    line: int | None = None
    """The descriptor of the first client's connection, which the shim then serves without the
    daemon.
    """


@dataclass(frozen=True, slots=True)
class Step:
    """One timed step of a process's start, for `%explain`.

    Times are CLOCK_MONOTONIC nanoseconds; `error` is an errno or 0.
    """

    name: str
    call: str
    detail: str
    start_ns: int
    end_ns: int
    by: Literal["daemon", "shim", "child"]
    error: int = 0
