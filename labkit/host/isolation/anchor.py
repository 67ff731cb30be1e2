"""The anchor process, which keeps a lab host's namespaces alive, and functions to enter them.

A lab host consists of a mount, a network and a UTS namespace (and a user namespace when rootless),
owned by one small C process, native/anchor.c, which outlives the daemon. Containers start inside
it. There, /var/lib/docker and /var/run/docker.sock are at their standard paths, while the machine's
own file systems are unchanged. The lab host ceases to exist when the anchor exits.
"""

from __future__ import annotations

import contextlib
import os
import signal
import socket
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import SystemFailure, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.descriptors import wait_readable
from labkit.base.linux.syscalls import pidfd_open, pidfd_send_signal
from labkit.host.isolation import idmap
from labkit.host.isolation.cgroups.processes import kill_all
from labkit.host.isolation.outbound import open_exit_pipe, stop_outbound
from labkit.host.isolation.process_record import read_process_record, write_process_record
from labkit.host.isolation.shim_file import shim_path
from labkit.host.isolation.spec import HostNamespaces

if TYPE_CHECKING:
    from labkit.host.isolation.findings import Probe


CLONE_NEWNS, CLONE_NEWUTS, CLONE_NEWUSER, CLONE_NEWNET = 0x20000, 0x4000000, 0x10000000, 0x40000000
_PR_SET_DUMPABLE = 4
_NAME = b"labkit-anchor "
_READY_TIMEOUT_S = 20.0


def _record_path(paths: LabPaths, node: str) -> Path:
    return paths.host_data(node).parent / "anchor.json"


def _socket_for(paths: LabPaths, node: str) -> Path:
    return paths.docker_socket if node == "default" else paths.run / "nodes" / node / "docker.sock"


def start_anchor(
    paths: LabPaths,
    node: str = "default",
    probe: Probe | None = None,
    *,
    hostname: str | None = None,
    mounts: Sequence[tuple[Path, str]] = (),
) -> HostNamespaces:
    """Start the lab host `node`, unless it is already running, and return its namespaces.

    `mounts` lists extra directories to bind-mount, as (source on the machine, target on the lab
    host). Raises SystemFailure, naming the step that the kernel refused.
    """
    existing = find_anchor(paths, node)
    if existing is not None:
        return existing
    rootless = probe.mode == "rootless" if probe is not None else os.geteuid() != 0
    data = paths.host_data(node)
    for directory in (paths.home, paths.run, data.parent, data):
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
    mount_args = ["bind", str(data), "/var/lib/docker", "link", str(_socket_for(paths, node))]
    mount_args.append("/var/run/docker.sock")
    for source, target in mounts:
        mount_args += ["bind", str(source), target]
    parent_socket, child_socket = socket.socketpair()
    with parent_socket, child_socket, contextlib.ExitStack() as stack:
        ready_fd = child_socket.fileno()
        userns = [stack.enter_context(idmap.unmapped_user_namespace())] if rootless else []
        exit_pipe = stack.enter_context(open(open_exit_pipe(paths, node), "rb"))
        kind = str(userns[0]) if userns else "machine"
        args = ["anchor", "hold", hostname or host_name(node), str(ready_fd), kind, *mount_args]
        process = subprocess.Popen(
            [f"labkit-anchor {node}", *args],
            executable=shim_path(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
            pass_fds=[ready_fd, exit_pipe.fileno(), *userns],
            start_new_session=True,
        )
        child_socket.close()
        try:
            _await_ready(parent_socket, process.pid, node)
            write_process_record(_record_path(paths, node), process.pid)
            host = _open_namespaces(process.pid, with_user=rootless)
        except BaseException:
            process.kill()
            process.wait()
            raise
    # The anchor outlives this process; any wait for children may reap it.
    process.returncode = 0
    return host


def restart_anchor(paths: LabPaths, node: str, host: HostNamespaces) -> None:
    """Replace a killed anchor with a new process in the namespaces that `host` keeps open.

    Containers, networks and mounts are unaffected, and `host` is updated to refer to the new
    process. Raises SystemFailure, naming the step that the kernel refused.
    """
    parent_socket, child_socket = socket.socketpair()
    with parent_socket, child_socket, open(open_exit_pipe(paths, node), "rb") as exit_pipe:
        fds = [child_socket.fileno(), host.mnt, host.net]
        args = ["anchor", "rejoin", host_name(node), *map(str, fds)]
        process = subprocess.Popen(
            [f"labkit-anchor {node}", *args],
            executable=shim_path(),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
            pass_fds=[*fds, exit_pipe.fileno()],
            start_new_session=True,
        )
        child_socket.close()
        try:
            _await_ready(parent_socket, process.pid, node)
            write_process_record(_record_path(paths, node), process.pid)
        except BaseException:
            process.kill()
            process.wait()
            raise
    process.returncode = 0
    # All users of these namespaces read the anchor's PID from this object.
    object.__setattr__(host, "anchor_pid", process.pid)


def host_name(node: str) -> str:
    """Return a node's hostname. The lab host has the machine's, as `docker info` reports it."""
    return os.uname().nodename if node == "default" else node


def _await_ready(channel: socket.socket, pid: int, node: str) -> None:
    channel.settimeout(_READY_TIMEOUT_S)
    try:
        status = channel.recv(1)
        if status == b"u":
            idmap.write_maps(pid, idmap.root_mapping("uid"), idmap.root_mapping("gid"))
            channel.sendall(b"m")
            status = channel.recv(1)
        if status == b"r":
            return
        text = channel.recv(4096) if status == b"e" else b""
    except TimeoutError:
        raise SystemFailure(f"lab host {node} did not start in {_READY_TIMEOUT_S:.0f} s") from None
    number, _, step = text.partition(b"\0")
    reason = os.strerror(int(number)) if number.isdigit() else "its process ended"
    raise SystemFailure(
        f"cannot start lab host {node}: {step.decode(errors='replace') or 'anchor'}: {reason}",
        hint="run `labkit doctor` to see what this machine supports",
    )


def _open_namespaces(pid: int, *, with_user: bool) -> HostNamespaces:
    fds: list[int] = []
    try:
        for kind in ("mnt", "net", *(("user",) if with_user else ())):
            fds.append(os.open(f"/proc/{pid}/ns/{kind}", os.O_RDONLY | os.O_CLOEXEC))  # noqa: PERF401
    except OSError as error:
        for fd in fds:
            os.close(fd)
        raise SystemFailure(f"cannot open the lab host's namespaces: {error.strerror}") from error
    user = fds[2] if with_user else None
    return HostNamespaces(mnt=fds[0], net=fds[1], user=user, anchor_pid=pid)


def _running_pid(paths: LabPaths, node: str) -> int | None:
    """Return the PID of this home's anchor, or None if it is not running."""
    record = read_process_record(_record_path(paths, node))
    if record is None:
        return None
    pid = int(record["pid"])
    try:
        with open(f"/proc/{pid}/cmdline", "rb") as file:
            return pid if file.read().startswith(_NAME) else None
    except OSError:
        return None


def find_anchor(paths: LabPaths, node: str = "default") -> HostNamespaces | None:
    """Return the namespaces of the running lab host `node`, or None if it is not running."""
    pid = _running_pid(paths, node)
    if pid is None:
        return None
    our_inode = os.stat("/proc/self/ns/user").st_ino
    try:
        anchor_inode = os.stat(f"/proc/{pid}/ns/user").st_ino
        return _open_namespaces(pid, with_user=anchor_inode != our_inode)
    except (OSError, SystemFailure):
        return None


def should_be_running(paths: LabPaths, node: str = "default") -> bool:
    """Return whether the lab host was started and not stopped, even if its anchor has died."""
    return _record_path(paths, node).exists()


def stop_anchor(paths: LabPaths, node: str = "default", *, timeout_s: float = 5.0) -> None:
    """Stop the lab host `node` by killing every process in it, which destroys its namespaces.

    Its data is kept. Does nothing if it is not running. Raises SystemFailure if the anchor does not
    exit in time.
    """
    stop_outbound(paths, node)
    pid = _running_pid(paths, node)
    if pid is not None:
        pidfd = None
        with contextlib.suppress(OSError):
            pidfd = pidfd_open(pid)
        kill_all(_processes_inside(pid), lambda: _processes_inside(pid), signal.SIGKILL)
        if pidfd is not None:
            try:
                if _running_pid(paths, node) == pid:
                    pidfd_send_signal(pidfd, signal.SIGKILL)
                if not wait_readable(pidfd, timeout_s):
                    raise SystemFailure(f"lab host {node} (process {pid}) did not exit")
            finally:
                os.close(pidfd)
        with contextlib.suppress(OSError):
            os.waitpid(pid, os.WNOHANG)  # if it was our child
    with contextlib.suppress(OSError):
        _record_path(paths, node).unlink()


def _processes_inside(anchor: int) -> list[int]:
    """Return the PIDs that share the anchor's mount namespace, such as `%%host` commands
    and shims.
    """
    try:
        anchor_inode = os.stat(f"/proc/{anchor}/ns/mnt").st_ino
    except OSError:
        return []
    pids = []
    for name in os.listdir("/proc"):
        if name.isdecimal() and int(name) not in (anchor, os.getpid()):
            with contextlib.suppress(OSError):
                if os.stat(f"/proc/{name}/ns/mnt").st_ino == anchor_inode:
                    pids.append(int(name))
    return pids


def enter_user_namespace(host: HostNamespaces) -> None:
    """Enter a rootless lab host's user namespace as root. The process must be single-threaded.

    Does nothing on a rootful lab host. Raises SystemFailure if the kernel refuses.
    """
    if host.user is None:
        return
    threads = len(os.listdir("/proc/self/task"))
    if threads > 1:
        raise SystemFailure(
            f"cannot enter the lab's user namespace: this process has {threads} threads",
            hint="enter the namespace before starting any thread",
        )
    import ctypes

    libc = ctypes.CDLL(None, use_errno=True)
    if libc.setns(host.user, CLONE_NEWUSER) < 0:
        code = ctypes.get_errno()
        raise SystemFailure(f"cannot enter the lab's user namespace: {os.strerror(code)}")
    os.setresgid(0, 0, 0)
    os.setresuid(0, 0, 0)
    # Changing IDs makes a process non-dumpable, so another user owns its /proc files. Undo that.
    libc.prctl(_PR_SET_DUMPABLE, 1, 0, 0, 0)


def host_namespace_flags(host: HostNamespaces) -> int:
    """Return the setns(2) flags for entering the lab host.

    The user namespace is omitted if this process is already in it, since rejoining it fails.
    """
    flags = CLONE_NEWNS | CLONE_NEWNET | CLONE_NEWUTS
    with contextlib.suppress(OSError):
        our_inode = os.stat("/proc/self/ns/user").st_ino
        if os.stat(f"/proc/{host.anchor_pid}/ns/user").st_ino != our_inode:
            flags |= CLONE_NEWUSER
    return flags


def host_command(
    host: HostNamespaces, argv: Sequence[str], *, cwd: str = "/"
) -> tuple[list[str], tuple[int, ...]]:
    """Return the command that runs `argv` on the lab host, and the descriptors to pass to it.

    The caller closes the descriptors after spawning the command. As in a shell, its exit status is
    127 if `argv` is not found, and 126 if it is not executable. Raises Unavailable if the lab host
    is not running.
    """
    try:
        pidfd = pidfd_open(host.anchor_pid)
    except OSError as error:
        raise Unavailable(
            "the lab host is not running: its process was killed",
            hint="run `labkit down` and `labkit up`, then start the containers again",
        ) from error
    flags = str(host_namespace_flags(host))
    command = [str(shim_path()), "anchor", "enter", str(pidfd), flags, cwd, *argv]
    return command, (pidfd,)
