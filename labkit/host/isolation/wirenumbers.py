"""The constants that Python and C share in the messages of native/wire.h and protocol.h.

This is their only definition: native/make_numbers.py generates C enums from it at build time. Never
change the meaning of a number; append new ones.
"""

from __future__ import annotations

from enum import IntEnum


class Tag(IntEnum):
    """The type of a record in an encoded spec."""

    BASICS = 1
    ID = 2
    HOSTNAME = 3
    DOMAINNAME = 4
    CWD = 5
    LOG_NAME = 6
    ARGS = 7
    ENV = 8
    GROUPS = 9
    RLIMIT = 10
    SECCOMP = 11
    LOWER = 12
    UPPER = 13
    WORK = 14
    ROOT = 15
    MOUNT = 16
    DEVICE = 17
    MASKED = 18
    READONLY = 19
    SYSCTL = 20
    UID_MAP = 21
    GID_MAP = 22
    JOIN = 23
    CGROUP = 24
    DETACHED = 25
    KEEP = 26
    IDMAP = 27  # follows the mount it belongs to
    GROUP_NAME = 28
    GROUP_FOLDER = 29
    GROUP_WRITE = 30
    GROUP_PROGRAM = 31
    FOREIGN_MAKE = 32
    FOREIGN_GO = 33
    FOREIGN_HIDDEN = 34
    REMAP = 35
    CLIENT = 36
    APPARMOR = 37
    WITHIN = 38  # follows the mount it belongs to


class SpecFlag(IntEnum):
    """Bits of a spec's `flags`."""

    HOLD = 1 << 0
    TTY = 1 << 1
    INIT = 1 << 2
    NO_NEW_PRIVS = 1 << 3
    READONLY_ROOT = 1 << 4
    OPEN_STDIN = 1 << 5
    STDIN_ONCE = 1 << 6
    PRIVILEGED = 1 << 7
    EXEC = 1 << 8
    HAS_CAPS = 1 << 9
    HAS_OOM = 1 << 10
    USERXATTR = 1 << 11
    STOP_BUILT = 1 << 12  # pause before pivot_root, for the hooks of an OCI bundle
    VOLATILE = 1 << 13  # writes to the root file system may be lost on power failure
    OVERLAY_DEFAULTS = 1 << 14  # the upper directory may refer to data in the lower ones


class MountKind(IntEnum):
    """The file system type of a mount."""

    BIND = 1
    TMPFS = 2
    PROC = 3
    SYSFS = 4
    DEVPTS = 5
    MQUEUE = 6
    CGROUP1 = 7  # source: the directory names of the hierarchies
    CGROUP2 = 8


class Create(IntEnum):
    """The type of mount point to create if a mount's target is missing."""

    NO = 0
    DIR = 1
    FILE = 2


class MountFlag(IntEnum):
    """Bits of a mount's `flags`."""

    RDONLY = 1 << 0
    NOSUID = 1 << 1
    NODEV = 1 << 2
    NOEXEC = 1 << 3
    RECURSIVE = 1 << 4
    PROPAGATE_RECURSIVE = 1 << 5
    NOSYMFOLLOW = 1 << 6
    TOP_ONLY = 1 << 7
    NOATIME = 1 << 8
    NODIRATIME = 1 << 9
    STRICTATIME = 1 << 10


class GroupFlag(IntEnum):
    """Bits of the `flags` of a cgroup directory record."""

    MAKE = 1 << 0
    UNIFIED = 1 << 1


class Kind(IntEnum):
    """The type of a packet between the daemon and a shim: requests are below 64, events from 64."""

    HELLO = 1
    ATTACH = 2
    RELEASE = 3
    RESIZE = 4
    CLOSE_STDIN = 5
    WAIT_LOG = 6
    ACKNOWLEDGE = 7
    QUIT = 8
    HELD = 64
    STARTED = 65
    FAILED = 66
    EXITED = 67
    NETWORK = 68
