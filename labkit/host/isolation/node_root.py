"""The root file system of a simulated node: a directory of its own, with mounts from the machine.

The node's mount namespace is pivoted into that directory and the machine's tree is detached, so
`..` and symbolic links on the node cannot name a file of the machine. A plain directory, unlike an
overlay, works without root and on any file system, and can be copied with the lab's home.

Trees are cloned where the machine is visible and attached from inside the node, so mount points are
resolved there too. All functions block.
"""

from __future__ import annotations

import contextlib
import errno
import os
import shlex
import stat
from collections.abc import Callable, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from labkit.base.linux import syscalls
from labkit.base.linux.hostfs import is_read_only_hostfs

if TYPE_CHECKING:
    from labkit.host.isolation.spec import HostNamespaces


_T = TypeVar("_T")

_PROGRAMS = ("/usr", "/bin", "/sbin", "/lib", "/lib32", "/lib64", "/libx32")
_LIBRARY_CACHE = "/etc/ld.so.cache"
_PROGRAM_SETTINGS = ("/etc/alternatives", _LIBRARY_CACHE, "/etc/ssl/certs")
"""What the machine's programs need from /etc, and which must follow their upgrades."""
SYSTEM_PATHS = (*_PROGRAMS, "/etc", "/proc", "/sys", "/dev", "/run", "/var/lib/docker", "/var/run")
"""The paths that a mount must not cover."""
_NEVER_SHARED = ("/var/lib/docker", "/var/log", "/var/run", "/run", "/dev", "/proc")
"""The paths with which a workload means the node's files, not the machine's."""
_DIRECTORIES = {
    **dict.fromkeys(
        ("etc", "home", "mnt", "opt", "run", "srv", "var", "var/lib", "var/log"), 0o755
    ),
    "root": 0o700,
    "tmp": 0o1777,
    "var/tmp": 0o1777,
}
_COPIED = ("os-release", "passwd", "group", "nsswitch.conf", "resolv.conf", "localtime", "timezone",
           "protocols", "services")  # fmt: skip
"""The files of the machine's /etc that a new node gets a copy of."""


@dataclass(frozen=True, slots=True)
class NodeMount:
    """A directory or file of the machine, and the path at which a node sees it."""

    source: str
    target: str
    read_only: bool = False


def has_root(host: HostNamespaces, root: Path) -> bool:
    """Return whether `switch_root` has completed on this node."""
    view = Path(f"/proc/{host.anchor_pid}/root")
    try:
        return view.samefile(root) and (view / "proc/self").exists()
    except OSError:
        return False


def switch_root(host: HostNamespaces, root: Path, hostname: str, docker_socket: Path) -> None:
    """Make the directory `root` the root of a node that has just started. Raises OSError."""
    files = _initial_files(hostname)
    links = {path: os.readlink(path) for path in _PROGRAMS if os.path.islink(path)}
    links |= {"/var/run": "../run", "/run/docker.sock": str(docker_socket)}
    read_only = [
        path
        for path in (*_PROGRAMS, *_PROGRAM_SETTINGS)
        if path not in links and os.path.exists(path)
    ]
    # Devices can be written through a read-only mount, but no file can be added beside them.
    mounts = [NodeMount(path, path, read_only=True) for path in (*read_only, "/dev")]
    mounts += [NodeMount(path, path) for path in ("/var/lib/docker", "/sys", "/proc")]

    def switch() -> None:
        syscalls.setns(host.mnt, syscalls.CLONE_NEWNS)
        with contextlib.ExitStack() as stack:
            *trees, proc = [(mount, stack.enter_context(_clone(mount))) for mount in mounts]
            # pivot_root(2) needs a mount point. With "." twice, it stacks the old root on the new
            # one, from where it can be detached.
            syscalls.mount(str(root), str(root), flags=syscalls.MS_BIND)
            os.chdir(root)
            syscalls.pivot_root(".", ".")
            syscalls.umount(".", syscalls.MNT_DETACH)
            os.chdir("/")
            _create_directories()
            _mount_tmpfs("/run", 0o755)
            _create_files(files, links)
            for mount, tree in trees:
                try:
                    _attach_tree(tree, mount.target)
                except FileNotFoundError:
                    # A sandbox's mount of a file that ldconfig has since replaced cannot be mounted
                    # again. Without the cache, the loader searches its default directories.
                    if mount.target != _LIBRARY_CACHE:
                        raise
            if os.path.isdir("/dev/shm"):  # noqa: S108 - on the node
                _mount_tmpfs("/dev/shm", 0o1777)  # noqa: S108
            _attach_tree(proc[1], "/proc")  # last: `has_root` looks for it

    _in_thread(switch)


def attach(host: HostNamespaces, mounts: Iterable[NodeMount]) -> dict[NodeMount, OSError]:
    """Mount on a node what it does not see yet, and return the errors of the mounts that failed."""
    # Parents first, or a later mount would cover an earlier one.
    ordered = sorted(mounts, key=lambda mount: mount.target.count("/"))
    errors: dict[NodeMount, OSError] = {}

    def attach_all() -> None:
        # Without root, only a mount namespace of the lab's own user namespace can be cloned from.
        syscalls.unshare(syscalls.CLONE_NEWNS)
        with contextlib.ExitStack() as stack:
            trees = {}
            for mount in ordered:
                try:
                    trees[mount] = stack.enter_context(_clone(mount))
                except OSError as error:
                    errors[mount] = error
            syscalls.setns(host.mnt, syscalls.CLONE_NEWNS)
            attached: list[str] = []
            for mount, tree in trees.items():
                try:
                    attached.append(_attach_tree(tree, mount.target, attached))
                except OSError as error:
                    errors[mount] = error

    _in_thread(attach_all)
    return errors


def make_read_only(host: HostNamespaces, paths: Iterable[Path]) -> None:
    """Make those of these directories read-only that a host sees. Raises OSError."""

    def cover() -> None:
        syscalls.setns(host.mnt, syscalls.CLONE_NEWNS)
        for path in map(os.path.realpath, paths):
            if os.path.isdir(path) and not os.statvfs(path).f_flag & os.ST_RDONLY:
                with syscalls.clone_mounts(path, read_only=True) as tree:
                    syscalls.attach_mounts(tree, path)

    _in_thread(cover)


def detach(host: HostNamespaces, target: str) -> None:
    """Unmount `target` on a node, if it is a mount point. Raises OSError."""

    def unmount() -> None:
        syscalls.setns(host.mnt, syscalls.CLONE_NEWNS)
        try:
            syscalls.umount(os.path.realpath(target), syscalls.MNT_DETACH)
        except OSError as error:
            if error.errno not in (errno.EINVAL, errno.ENOENT):
                raise

    _in_thread(unmount)


def unshared_note(path: str, on_node: str) -> str:
    """Explain why `path` is missing or empty on a node but not on the machine, or return "".

    `on_node` is the path through which this process opens the node's file.
    """
    if any(map(Path(path).is_relative_to, _NEVER_SHARED)):
        return ""
    try:
        if _has_content(on_node) or not _has_content(path):
            return ""
    except OSError:
        return ""
    directory = path if os.path.isdir(path) else os.path.dirname(path)
    return (
        f"the node has its own file system and does not see this machine's {path}; "
        f"to share it, run `labkit nodes mount {shlex.quote(directory)}`"
    )


def _has_content(path: str) -> bool:
    if not os.path.isdir(path):
        return os.path.exists(path)
    with os.scandir(path) as entries:
        return any(entries)


def _in_thread(work: Callable[[], _T]) -> _T:
    """Call `work` in a thread of its own, which may change its namespace and root."""

    def run() -> _T:
        # Threads share their root and working directory, and setns(2) refuses to change the mount
        # namespace of one that does.
        syscalls.unshare(syscalls.CLONE_FS)
        os.umask(0o022)
        return work()

    with ThreadPoolExecutor(1, "node-root") as executor:
        return executor.submit(run).result()


def _clone(mount: NodeMount) -> contextlib.AbstractContextManager[int]:
    if not mount.read_only and is_read_only_hostfs(Path(mount.source)):
        return syscalls.clone_mounts(mount.source, read_only=False)
    return syscalls.clone_mounts(mount.source, read_only=mount.read_only or None)


def _attach_tree(tree: int, target: str, machine_directories: Sequence[str] = ()) -> str:
    """Attach a tree at `target` unless it is visible there, and return the resolved target."""
    path = Path(os.path.realpath(target))
    source_stat = os.fstat(tree)
    if path.exists():
        gains_write = os.statvfs(path).f_flag & ~os.statvfs(tree).f_flag & os.ST_RDONLY
        if os.path.samestat(path.stat(), source_stat) and not gains_write:
            return str(path)
    elif any(map(path.is_relative_to, machine_directories)):
        raise OSError(errno.ENOENT, "its mount point would be created in a shared directory")
    elif stat.S_ISDIR(source_stat.st_mode):
        path.mkdir(parents=True)
    else:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
    syscalls.attach_mounts(tree, str(path))
    return str(path)


def _mount_tmpfs(path: str, mode: int) -> None:
    syscalls.mount("tmpfs", path, "tmpfs", syscalls.MS_NOSUID | syscalls.MS_NODEV, f"mode={mode:o}")


def is_initial_file(hostname: str, path: str, content: bytes) -> bool:
    """Return whether a file of a node is as a new node has it."""
    if path in ("/etc/machine-id", *_PROGRAM_SETTINGS):  # random, or a mount point
        return True
    return _initial_files(hostname).get(path) == content


def _initial_files(hostname: str) -> dict[str, bytes]:
    files = {
        "/etc/hostname": f"{hostname}\n".encode(),
        "/etc/hosts": f"127.0.0.1 localhost\n::1 localhost\n127.0.1.1 {hostname}\n".encode(),
        "/etc/machine-id": f"{os.urandom(16).hex()}\n".encode(),
    }
    for name in _COPIED:
        with contextlib.suppress(OSError):
            files[f"/etc/{name}"] = Path("/etc", name).read_bytes()
    return files


def _create_directories() -> None:
    for name, mode in _DIRECTORIES.items():
        with contextlib.suppress(FileExistsError):
            os.mkdir(f"/{name}")
            os.chmod(f"/{name}", mode)


def _create_files(files: Mapping[str, bytes], links: Mapping[str, str]) -> None:
    """Create the missing files and links; what was changed on the node stays."""
    for path, content in files.items():
        with contextlib.suppress(FileExistsError), open(path, "xb") as file:
            file.write(content)
    for path, target in {**links, "/etc/mtab": "../proc/self/mounts"}.items():
        with contextlib.suppress(FileExistsError):
            os.symlink(target, path)
