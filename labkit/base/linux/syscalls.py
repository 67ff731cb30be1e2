"""The Linux system calls that not every supported Python offers, through ctypes.

What `os` and `signal` contain depends on the C library that Python was built against: conda-forge's
builds lack pidfd_open, pidfd_send_signal, memfd_create and copy_file_range on any kernel. Here the
running system decides.

Namespaces are for single-threaded helper processes only: unshare(2) with a user or pid namespace
fails in a threaded one. Each function raises OSError with the kernel's errno, and its docstring
names the manual page.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import fcntl
import os
import socket
import struct
from collections.abc import Iterator, Sequence
from typing import Final

CLONE_FS: Final = 0x00000200
CLONE_NEWNS: Final = 0x00020000
CLONE_NEWCGROUP: Final = 0x02000000
CLONE_NEWUTS: Final = 0x04000000
CLONE_NEWIPC: Final = 0x08000000
CLONE_NEWUSER: Final = 0x10000000
CLONE_NEWPID: Final = 0x20000000
CLONE_NEWNET: Final = 0x40000000

MS_RDONLY: Final = 0x1
MS_NOSUID: Final = 0x2
MS_NODEV: Final = 0x4
MS_NOEXEC: Final = 0x8
MS_REMOUNT: Final = 0x20
MS_BIND: Final = 0x1000
MS_REC: Final = 0x4000
MS_PRIVATE: Final = 0x40000
MS_SLAVE: Final = 0x80000
MS_SHARED: Final = 0x100000
MNT_DETACH: Final = 2

_PR_SET_PDEATHSIG: Final = 1
_PR_SET_DUMPABLE: Final = 4
_PR_SET_SECCOMP: Final = 22
_SECCOMP_MODE_FILTER: Final = 2
_PR_CAPBSET_DROP: Final = 24
_PR_SET_NO_NEW_PRIVS: Final = 38
_PR_CAP_AMBIENT: Final = 47
_PR_CAP_AMBIENT_CLEAR_ALL: Final = 4
_ADDR_NO_RANDOMIZE: Final = 0x0040000
_TMPFS_MAGIC: Final = 0x01021994
_CAPABILITY_VERSION_3: Final = 0x20080522
_SYS_OPEN_TREE, _SYS_MOVE_MOUNT, _SYS_MOUNT_SETATTR = 428, 429, 442  # on every architecture
_SYS_PIDFD_SEND_SIGNAL, _SYS_PIDFD_OPEN = 424, 434  # likewise
_MFD_CLOEXEC: Final = 1
_AT_FDCWD, _AT_EMPTY_PATH, _AT_RECURSIVE = -100, 0x1000, 0x8000
_OPEN_TREE_CLONE, _MOVE_MOUNT_F_EMPTY_PATH, _MOUNT_ATTR_RDONLY = 1, 4, 1
_SYS_PIVOT_ROOT: Final = {"x86_64": 155, "aarch64": 41}
_SYS_RENAMEAT2: Final = {"x86_64": 316, "aarch64": 276}
_RENAME_EXCHANGE: Final = 2

_libc = ctypes.CDLL(None, use_errno=True)


def _checked(result: int, operation: str) -> int:
    if result < 0:
        error_number = ctypes.get_errno()
        raise OSError(error_number, f"{operation}: {os.strerror(error_number)}")
    return result


def pidfd_open(pid: int) -> int:
    """Return a close-on-exec descriptor that refers to a process (pidfd_open(2))."""
    # ctypes truncates silently, which would turn a huge number into another process.
    checked_pid = pid if 0 < pid < 1 << 31 else -1
    return _checked(_libc.syscall(_SYS_PIDFD_OPEN, checked_pid, 0), f"pidfd_open {pid}")


def pidfd_send_signal(pidfd: int, signal_number: int) -> None:
    """Send a signal to the process that `pidfd` refers to (pidfd_send_signal(2))."""
    checked_signal = signal_number if 0 <= signal_number < 1 << 31 else -1
    result = _libc.syscall(_SYS_PIDFD_SEND_SIGNAL, pidfd, checked_signal, None, 0)
    _checked(result, f"send signal {signal_number}")


def memfd_create(name: str) -> int:
    """Return a close-on-exec descriptor of a new file in memory (memfd_create(2))."""
    return _checked(_libc.memfd_create(os.fsencode(name), _MFD_CLOEXEC), f"memfd_create {name}")


def copy_file_range(source: int, target: int, count: int) -> int:
    """Copy up to `count` bytes (under 2 GiB) between two files, and return how many were copied.

    Both file offsets advance; 0 means the end of `source` (copy_file_range(2)).
    """
    while True:
        with contextlib.suppress(InterruptedError):
            copied = _libc.copy_file_range(source, None, target, None, ctypes.c_size_t(count), 0)
            # The files are on different file systems, or this is gVisor.
            if copied < 0 and ctypes.get_errno() in (errno.EXDEV, errno.ENOSYS):
                return os.sendfile(target, source, None, count)
            return _checked(copied, "copy_file_range")


def exchange_paths(first: os.PathLike[str], second: os.PathLike[str]) -> None:
    """Swap two files of any type atomically (renameat2(2))."""
    paths = (_AT_FDCWD, os.fsencode(first), _AT_FDCWD, os.fsencode(second))
    result = _libc.syscall(_SYS_RENAMEAT2[os.uname().machine], *paths, _RENAME_EXCHANGE)
    _checked(result, f"exchange {first} and {second}")


def unshare(flags: int) -> None:
    """Move this process into new namespaces (unshare(2))."""
    _checked(_libc.unshare(ctypes.c_int(flags)), f"unshare(0x{flags:x})")


def setns(descriptor: int, kind: int) -> None:
    """Enter the namespace of an open file of /proc/PID/ns (setns(2))."""
    _checked(_libc.setns(ctypes.c_int(descriptor), ctypes.c_int(kind)), f"setns(0x{kind:x})")


def mount(source: str, target: str, kind: str = "", flags: int = 0, data: str = "") -> None:
    """Mount a file system (mount(2))."""
    _checked(
        _libc.mount(
            os.fsencode(source),
            os.fsencode(target),
            kind.encode() or None,
            ctypes.c_ulong(flags),
            data.encode() or None,
        ),
        f"mount {source} on {target}",
    )


def umount(target: str, flags: int = 0) -> None:
    """Unmount a file system (umount2(2))."""
    _checked(_libc.umount2(os.fsencode(target), ctypes.c_int(flags)), f"umount {target}")


@contextlib.contextmanager
def clone_mount_writable(folder: str) -> Iterator[int]:
    """Yield a detached, recursive clone of the mount at `folder`, with its top mount writable.

    Uses open_tree(2) and mount_setattr(2), which need Linux 5.12.
    """
    flags = _OPEN_TREE_CLONE | _AT_RECURSIVE | os.O_CLOEXEC
    opened = _libc.syscall(_SYS_OPEN_TREE, _AT_FDCWD, os.fsencode(folder), flags)
    tree = _checked(opened, f"open_tree {folder}")
    try:
        _mount_setattr(tree, 0, 0, _MOUNT_ATTR_RDONLY)
        yield tree
    finally:
        os.close(tree)


@contextlib.contextmanager
def clone_mounts(path: str, *, read_only: bool | None = None) -> Iterator[int]:
    """Yield a detached, recursive clone of the mount at `path` that propagates no mount back.

    `read_only` makes all its mounts read-only or its top mount writable; None changes neither.
    """
    flags = _OPEN_TREE_CLONE | _AT_RECURSIVE | os.O_CLOEXEC
    opened = _libc.syscall(_SYS_OPEN_TREE, _AT_FDCWD, os.fsencode(path), flags)
    tree = _checked(opened, f"open_tree {path}")
    try:
        _mount_setattr(tree, _AT_RECURSIVE, _MOUNT_ATTR_RDONLY if read_only else 0, 0, MS_SLAVE)
        if read_only is False:
            _mount_setattr(tree, 0, 0, _MOUNT_ATTR_RDONLY)
        yield tree
    finally:
        os.close(tree)


def _mount_setattr(tree: int, flags: int, to_set: int, to_clear: int, propagation: int = 0) -> None:
    mount_attr = struct.pack("4Q", to_set, to_clear, propagation, 0)
    size = ctypes.c_size_t(len(mount_attr))
    result = _libc.syscall(_SYS_MOUNT_SETATTR, tree, b"", _AT_EMPTY_PATH | flags, mount_attr, size)
    _checked(result, "mount_setattr")


def attach_mounts(tree: int, target: str) -> None:
    """Attach a mount tree from `clone_mount_writable` at `target` (move_mount(2))."""
    destination = (_AT_FDCWD, os.fsencode(target))
    result = _libc.syscall(_SYS_MOVE_MOUNT, tree, b"", *destination, _MOVE_MOUNT_F_EMPTY_PATH)
    _checked(result, f"move_mount to {target}")


def pivot_root(new_root: str, put_old: str) -> None:
    """Change the root mount (pivot_root(2), for which glibc has no wrapper)."""
    number = _SYS_PIVOT_ROOT.get(os.uname().machine)
    if number is None:
        raise OSError(38, f"pivot_root: unknown machine {os.uname().machine}")
    _checked(
        _libc.syscall(ctypes.c_long(number), os.fsencode(new_root), os.fsencode(put_old)),
        f"pivot_root to {new_root}",
    )


def _prctl(option: int, argument: int, operation: str) -> None:
    zero = ctypes.c_ulong(0)
    _checked(
        _libc.prctl(ctypes.c_int(option), ctypes.c_ulong(argument), zero, zero, zero), operation
    )


def die_with_parent(signal_number: int = 9) -> None:
    """Request a signal when the parent exits (PR_SET_PDEATHSIG, prctl(2)); ID changes clear it."""
    _prctl(_PR_SET_PDEATHSIG, signal_number, "set parent-death signal")


def set_dumpable(dumpable: bool) -> None:
    """Set whether processes of the same user may trace this one (PR_SET_DUMPABLE, prctl(2))."""
    _prctl(_PR_SET_DUMPABLE, int(dumpable), "set dumpable")


def set_no_new_privs() -> None:
    """Prevent execve from granting privileges (PR_SET_NO_NEW_PRIVS, prctl(2))."""
    _prctl(_PR_SET_NO_NEW_PRIVS, 1, "set no_new_privs")


def install_seccomp_filter(program: Sequence[tuple[int, int, int, int]]) -> None:
    """Install a classic BPF program as a filter; call `set_no_new_privs` first (seccomp(2))."""
    code = ctypes.create_string_buffer(
        b"".join(struct.pack("HBBI", *instruction) for instruction in program)
    )
    sock_fprog = struct.pack("HP", len(program), ctypes.addressof(code))
    mode = ctypes.c_ulong(_SECCOMP_MODE_FILTER)
    _checked(_libc.prctl(ctypes.c_int(_PR_SET_SECCOMP), mode, sock_fprog), "set seccomp filter")


def disable_aslr() -> None:
    """Disable address space randomisation for programs started from now on (personality(2))."""
    _checked(_libc.personality(ctypes.c_ulong(_ADDR_NO_RANDOMIZE)), "personality")


def sync_file_system(path: str) -> None:
    """Flush the file system that contains the directory `path` (syncfs(2))."""
    dir_fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        _checked(_libc.syncfs(ctypes.c_int(dir_fd)), f"syncfs {path}")
    finally:
        os.close(dir_fd)


def is_in_memory(path: str) -> bool:
    """Return whether `path` is on a tmpfs (statfs(2))."""
    statfs = (ctypes.c_long * 16)()
    _checked(_libc.statfs(os.fsencode(path), statfs), f"statfs {path}")
    return bool(statfs[0] == _TMPFS_MAGIC)


def drop_bounding(number: int) -> None:
    """Take one capability out of the bounding set (PR_CAPBSET_DROP, prctl(2))."""
    _prctl(_PR_CAPBSET_DROP, number, f"drop capability {number}")


def drop_all_capabilities() -> None:
    """Empty every capability set, the bounding set included (capabilities(7))."""
    for number in range(64):
        try:
            drop_bounding(number)
        except OSError as error:
            if error.errno == 22:  # EINVAL: past the kernel's last capability
                break
            raise
    _prctl(_PR_CAP_AMBIENT, _PR_CAP_AMBIENT_CLEAR_ALL, "clear ambient capabilities")
    header = (ctypes.c_uint32 * 2)(_CAPABILITY_VERSION_3, 0)
    sets = (ctypes.c_uint32 * 6)()
    _checked(_libc.capset(header, sets), "capset")


def loopback_up() -> None:
    """Bring up `lo` of the present network namespace (netdevice(7): SIOCSIFFLAGS)."""
    request = struct.pack("16sh22x", b"lo", 0x1 | 0x40)  # IFF_UP | IFF_RUNNING
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as control:
        fcntl.ioctl(control, 0x8914, request)
