"""The Linux primitives behind containers, for use in your own notebook or script.

Each function is one system call, or one file of /proc or of a control group, on the process that
calls it; its docstring names the manual page. They raise OSError with the kernel's own errno.

A Jupyter kernel has threads: `unshare("user")` and `setns` into a user or
mount namespace fail in it (EINVAL), so `labkit.Box` does these in a single-threaded helper
process for you. In a script that forks, they work here directly:

    import os
    from labkit import isolation

    if (child := os.fork()) == 0:
        isolation.unshare("uts")
        isolation.sethostname("box")
        os.execlp("hostname", "hostname")
    os.waitpid(child, 0)

A process of the lab is identified by the PID that `docker inspect`, `%host ps` and `Box.pid` show.
If the lab runs in its own kernel, that PID is not valid on this machine, so the daemon is
queried.
"""

from __future__ import annotations

import os
import socket
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.base.lab.paths import LabPaths
from labkit.base.linux import syscalls
from labkit.host.isolation.capabilities import (
    ALL_CAPABILITIES,
    DEFAULT_CAPABILITIES,
    normalize_capability,
)
from labkit.host.isolation.confinement import cgroups_of, confinement_of, syscall_verdict
from labkit.host.isolation.seccomp.profile import load_profile

__all__ = [
    "ALL_CAPABILITIES",
    "DEFAULT_CAPABILITIES",
    "MOUNT_FLAGS",
    "NAMESPACES",
    "capabilities",
    "cgroups",
    "confinement",
    "drop_capabilities",
    "mount",
    "namespaces",
    "no_new_privileges",
    "pivot_root",
    "seccomp_verdict",
    "sethostname",
    "setns",
    "umount",
    "unshare",
]

NAMESPACES: dict[str, int] = {
    "mnt": syscalls.CLONE_NEWNS,
    "pid": syscalls.CLONE_NEWPID,
    "ipc": syscalls.CLONE_NEWIPC,
    "uts": syscalls.CLONE_NEWUTS,
    "net": syscalls.CLONE_NEWNET,
    "cgroup": syscalls.CLONE_NEWCGROUP,
    "user": syscalls.CLONE_NEWUSER,
}
"""The kinds of namespace and their clone flags (namespaces(7))."""

MOUNT_FLAGS: dict[str, int] = {
    "ro": syscalls.MS_RDONLY,
    "nosuid": syscalls.MS_NOSUID,
    "nodev": syscalls.MS_NODEV,
    "noexec": syscalls.MS_NOEXEC,
    "remount": syscalls.MS_REMOUNT,
    "bind": syscalls.MS_BIND,
    "rec": syscalls.MS_REC,
    "private": syscalls.MS_PRIVATE,
}
"""The flags of mount(2) by name."""


def _clone_flags(kinds: Iterable[str]) -> int:
    flags = 0
    for kind in kinds:
        if kind not in NAMESPACES:
            raise InvalidParameter(
                f"unknown namespace kind {kind!r}",
                hint=f"the kinds are {', '.join(NAMESPACES)}",
            )
        flags |= NAMESPACES[kind]
    return flags


def _inspect_in_own_kernel(pid: int | str) -> dict[str, Any] | None:
    """Return the daemon's description of a process that runs in the lab's own kernel.

    Return None for a process of this machine: the lab uses the machine's kernel, or the process is
    the caller or its child.
    """
    paths = LabPaths.from_environment()  # noqa: TID251 - an entrance
    if pid == "self" or int(pid) == os.getpid() or not paths.lab_socket.exists():
        return None
    try:
        parent = Path(f"/proc/{int(pid)}/stat").read_text().rpartition(")")[2].split()[1]
    except OSError:
        parent = ""
    if parent == str(os.getpid()):
        return None
    from labkit.client import LabClient
    from labkit.client.errors import ConnectFailed
    from labkit.client.selection import Selection

    client = LabClient(Selection(paths))
    try:
        if client.json("GET", "/v1/status").get("kernel") != "own":
            return None
        process: dict[str, Any] = client.json("GET", f"/v1/processes/{int(pid)}")
        return process
    except ConnectFailed:  # a daemon that was killed leaves its socket
        return None
    finally:
        client.close()


def unshare(*kinds: str) -> None:
    """Move the calling process into new namespaces (unshare(2)).

    `pid` applies to the next child, not to the caller (pid_namespaces(7)). Needs CAP_SYS_ADMIN,
    except for `user`, which grants it inside the new namespace (user_namespaces(7)).
    """
    syscalls.unshare(_clone_flags(kinds))


def setns(pid: int, *kinds: str) -> None:
    """Enter namespaces of another process (setns(2)), as `nsenter` and `docker exec` do.

    A pidfd refers to the process, so PID reuse cannot select another one (pidfd_open(2)). Raises
    ProcessLookupError if it has exited, Unsupported if it runs in another kernel.
    """
    if _inspect_in_own_kernel(pid) is not None:
        raise Unsupported(
            f"process {pid} runs in the lab's own kernel: nothing on this machine can enter it",
            hint=f"%host nsenter -t {pid} …, or docker exec",
        )
    descriptor = syscalls.pidfd_open(pid)
    try:
        syscalls.setns(descriptor, _clone_flags(kinds))
    finally:
        os.close(descriptor)


def namespaces(pid: int | str = "self") -> dict[str, int]:
    """Return the inode number of each namespace of a process (proc_pid_ns(5)).

    Equal numbers mean the same namespace.
    """
    if (process := _inspect_in_own_kernel(pid)) is not None:
        return dict(process["namespaces"])
    return {kind: os.stat(f"/proc/{pid}/ns/{kind}").st_ino for kind in NAMESPACES}


def sethostname(name: str) -> None:
    """Set the host name of the current UTS namespace (sethostname(2), uts_namespaces(7))."""
    socket.sethostname(name)


def mount(
    source: str, target: str, fstype: str = "", flags: Sequence[str] = (), data: str = ""
) -> None:
    """Mount a file system, or with the flag `bind` a directory, at `target` (mount(2)).

    `flags` are keys of MOUNT_FLAGS. `data` holds the file system's options, such as
    `lowerdir=a,upperdir=b,workdir=c` for overlay.
    """
    bits = 0
    for flag in flags:
        if flag not in MOUNT_FLAGS:
            raise InvalidParameter(
                f"unknown mount flag {flag!r}", hint=f"flags are {', '.join(MOUNT_FLAGS)}"
            )
        bits |= MOUNT_FLAGS[flag]
    syscalls.mount(source, target, fstype, bits, data)


def umount(target: str, *, detach: bool = False) -> None:
    """Unmount `target` (umount2(2)). With `detach`, a busy mount is removed once it is unused."""
    syscalls.umount(target, syscalls.MNT_DETACH if detach else 0)


def pivot_root(new_root: str, put_old: str) -> None:
    """Make the mount `new_root` the root of the mount namespace (pivot_root(2)).

    The old root moves to `put_old`, a directory below it. Call `chdir("/")` and `umount(…,
    detach=True)` afterwards.
    """
    syscalls.pivot_root(new_root, put_old)


def capabilities(pid: int | str = "self") -> dict[str, list[str]]:
    """Return the five capability sets of a process (capabilities(7), proc_pid_status(5))."""
    return dict(confinement(pid)["capabilities"])


def drop_capabilities(*names: str) -> None:
    """Remove capabilities from the bounding set (prctl(2), PR_CAPBSET_DROP).

    This process and its children can never regain them through execve. Needs CAP_SETPCAP.
    """
    for name in names:
        syscalls.drop_bounding(ALL_CAPABILITIES.index(normalize_capability(name)))


def no_new_privileges() -> None:
    """Prevent execve from granting privileges (prctl(2), PR_SET_NO_NEW_PRIVS).

    Set-user-ID bits and file capabilities are ignored from now on. This cannot be undone.
    """
    syscalls.set_no_new_privs()


def confinement(pid: int | str = "self") -> dict[str, Any]:
    """Return the restrictions on a process: capabilities, seccomp, IDs, ID maps and masked paths.

    See proc_pid_status(5), proc_pid_uid_map(5) and proc_pid_mountinfo(5).
    """
    if (process := _inspect_in_own_kernel(pid)) is not None:
        return dict(process["confinement"])
    return confinement_of(os.getpid() if pid == "self" else int(pid))


def cgroups(pid: int | str = "self") -> dict[str, str]:
    """Return a process's control group in each hierarchy; "" is cgroup v2 (cgroups(7))."""
    if (process := _inspect_in_own_kernel(pid)) is not None:
        return dict(process["cgroups"])
    return cgroups_of(pid)


def seccomp_verdict(
    call: str,
    arguments: Sequence[int] = (),
    *,
    capabilities: Iterable[str] = DEFAULT_CAPABILITIES,
    profile: str | None = None,
) -> dict[str, Any]:
    """Return what a container's seccomp filter does with a system call, and why (seccomp(2)).

    `profile` is a path, "unconfined", or None for Docker's default policy. The filter is compiled
    and evaluated; the system call is not made.
    """
    granted = [normalize_capability(name) for name in capabilities]
    return syscall_verdict(load_profile(profile), granted, call, arguments)
