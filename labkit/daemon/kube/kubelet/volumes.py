"""The volumes of a node's pods: directories that are bound into containers.

/var/lib/docker/kubelet/pods/UID/NAME     emptyDir, image volumes, and files of each container
/var/lib/docker/kubelet/memory/UID/NAME   volumes from API objects and in-memory emptyDir:
                                          a tmpfs, so no Secret is written to disk
/var/lib/docker/kubelet/volumes/pvc-UID   the data of a claim: LABKIT_HOME/kube/volumes on all nodes

Files from API objects are behind the symlink `..data`, which is swapped atomically: containers see
all of a ConfigMap's old values or all of its new ones.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import shutil
import stat
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.base.hostfs import ensure_host_path_writable
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.volume_files import File, nested_mount_points
from labkit.cluster.kube.volumes import UNSUPPORTED_SOURCES, VOLUME_ROOT
from labkit.daemon.workloads.node_mounts import (
    bind_directory,
    ensure_tmpfs,
    path_on_node,
    unmount_tmpfs,
)
from labkit.host.isolation.node_root import unshared_note
from labkit.host.isolation.spec import HostNamespaces
from labkit.kubeapi.quantity import amount

__all__ = ["Volumes", "host_path_problem"]


_KUBELET_DIR = "/var/lib/docker/kubelet"
_MEMORY = f"{_KUBELET_DIR}/memory"
_CONTAINER_FILES = "container.files"
"""No volume can have this name. The kubelet would follow a link that a container put there."""
_SECCOMP_DIR = "/var/lib/kubelet/seccomp"
_PROFILE_BYTES_MAX = 1 << 20


class Volumes:
    """The volume manager of one node."""

    def __init__(self, host: HostNamespaces, provisioned: Path | None = None) -> None:
        """Create the volume manager. `provisioned` is the directory in the lab's home that holds
        the data of claims.
        """
        self._host = host
        self._provisioned = provisioned
        self._bind_lock = asyncio.Lock()

    def _local_path(self, path: str) -> Path:
        """Translate a path on the node to a path that this process can open."""
        return path_on_node(self._host, path)

    async def open(self) -> None:
        """Ensure that the tmpfs is mounted on the node. Raises SystemFailure."""
        await ensure_tmpfs(self._host, _MEMORY)
        if self._provisioned is not None and self._provisioned.is_dir():
            await self.mount_provisioned({"hostPath": {"path": VOLUME_ROOT}})

    # -- paths -------------------------------------------------------------------------------------

    def source(self, pod: Json, volume: Json) -> str:
        """Return the directory or file on the node that is bind-mounted into containers.

        Raises Unsupported for a volume type that lab nodes do not provide.
        """
        if "hostPath" in volume:
            return str(volume["hostPath"]["path"])
        for kind in ("gitRepo", *UNSUPPORTED_SOURCES):
            if kind in volume:
                raise Unsupported(
                    f"volume {volume['name']}: this lab does not support {kind} volumes"
                )
        in_memory = "image" not in volume and (
            "emptyDir" not in volume or volume["emptyDir"].get("medium") == "Memory"
        )
        return self._volume_dir(pod["metadata"]["uid"], volume["name"], in_memory=in_memory)

    @staticmethod
    def _volume_dir(uid: str, name: str, *, in_memory: bool) -> str:
        return f"{_MEMORY}/{uid}/{name}" if in_memory else f"{_KUBELET_DIR}/pods/{uid}/{name}"

    # -- set-up ------------------------------------------------------------------------------------

    async def mount_sized_tmpfs(self, pod: Json, volume: Json) -> None:
        """Give an in-memory emptyDir with a `sizeLimit` its own tmpfs of that size."""
        limit = volume["emptyDir"].get("sizeLimit")
        if limit and volume["emptyDir"].get("medium") == "Memory":
            await ensure_tmpfs(self._host, self.source(pod, volume), size=amount(str(limit)))

    def make_empty(self, pod: Json, volume: Json) -> None:
        """Create an emptyDir. An existing one keeps its files."""
        directory = self._local_path(self.source(pod, volume))
        group = (pod["spec"].get("securityContext") or {}).get("fsGroup")
        directory.mkdir(parents=True, exist_ok=True)
        # With the setgid bit, new files belong to the fsGroup too.
        directory.chmod(0o2777 if group is not None else 0o777)
        if group is not None:
            os.chown(directory, -1, int(group))

    def exists(self, pod: Json, volume: Json) -> bool:
        """Return whether a volume has been set up."""
        return self._local_path(self.source(pod, volume)).exists()

    def populate(self, pod: Json, volume: Json, copy_files: Callable[[Path], None]) -> None:
        """Create a volume with the files that `copy_files` writes: all of them, or no volume."""
        directory = self._local_path(self.source(pod, volume))
        staging = directory.with_name(f".{directory.name}")
        shutil.rmtree(staging, ignore_errors=True)
        staging.mkdir(mode=0o755, parents=True)
        copy_files(staging)
        staging.rename(directory)

    async def mount_provisioned(self, volume: Json) -> None:
        """Mount the provisioned volumes on the node if this hostPath volume is among them.

        Neither a PersistentVolume nor a container then holds the path of the lab's home.
        """
        is_provisioned = Path(volume["hostPath"]["path"]).is_relative_to(VOLUME_ROOT)
        if is_provisioned and self._provisioned is not None:
            async with self._bind_lock:
                await bind_directory(self._host, self._provisioned, VOLUME_ROOT)

    def check_path(self, volume: Json) -> None:
        """Check or create a hostPath for its `type`. Raises InvalidParameter as the
        kubelet does.
        """
        source, path_type = volume["hostPath"]["path"], volume["hostPath"].get("type") or ""
        path = self._local_path(source)
        try:
            if path_type == "DirectoryOrCreate" and not path.exists():
                ensure_host_path_writable(source, self._host.mnt, make=True)
                path.mkdir(mode=0o755, parents=True, exist_ok=True)
                if volume.get("isClaimed"):
                    path.chmod(0o777)
            elif path_type == "FileOrCreate" and not path.exists():
                ensure_host_path_writable(source, self._host.mnt)
                path.touch(0o644)
        except OSError as error:
            raise InvalidParameter(f"cannot create {source}: {error.strerror}") from error
        if "localVolume" in volume and not path.exists():
            problem = f'local volume "{volume["localVolume"]}": path "{source}" does not exist'
        elif problem := host_path_problem(path, path_type):
            problem = f"hostPath type check failed: {problem}"
        if problem:
            note = self.unshared_note(volume)
            raise InvalidParameter(f"{problem} ({note})" if note else problem)

    def unshared_note(self, volume: Json) -> str:
        """Explain why a hostPath is empty although the machine has that path, or return ""."""
        source = volume["hostPath"]["path"]
        return unshared_note(source, str(self._local_path(source)))

    def write(self, pod: Json, volume: Json, files: Sequence[File]) -> None:
        """Atomically replace a volume's files, like the kubelet's AtomicWriter."""
        directory = self._local_path(self.source(pod, volume))
        group = (pod["spec"].get("securityContext") or {}).get("fsGroup")
        directory.mkdir(parents=True, exist_ok=True)
        # The volume is mounted read-only, so the runtime cannot create mount points in it.
        for point in nested_mount_points(pod, volume["name"]):
            if not (directory / point.partition("/")[0]).is_symlink():
                _make_directories(directory, Path(point).parts, 0o755)
        data_link = directory / "..data"
        if data_link.is_symlink() and _has_same_files(data_link, files):
            return
        stamp = time.strftime("..%Y_%m_%d_%H_%M_%S", time.gmtime())
        new_dir = directory / f"{stamp}.{time.time_ns() % 10**10}"
        for file in files:
            path = _inside(new_dir, file.path)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(file.text)
            mode = file.mode
            if group is not None:
                os.chown(path, -1, int(group))
                mode |= 0o440
            if file.owner is not None:
                try:
                    os.chown(path, file.owner, -1)
                except OSError:  # a rootless lab may lack this ID, and the pod needs its token
                    mode |= 0o444
            path.chmod(mode)
        new_dir.mkdir(exist_ok=True)
        old_target = os.readlink(data_link) if data_link.is_symlink() else ""
        link = directory / "..data_tmp"
        link.unlink(missing_ok=True)
        link.symlink_to(new_dir.name)
        link.rename(data_link)
        top_level = {file.path.partition("/")[0] for file in files}
        for name in top_level:
            if not os.path.lexists(directory / name):
                (directory / name).symlink_to(f"..data/{name}")
        for entry in directory.iterdir():
            if entry.is_symlink() and entry != data_link and entry.name not in top_level:
                entry.unlink()
        if old_target:
            shutil.rmtree(directory / old_target, ignore_errors=True)

    def sizes(self, pod: Json) -> dict[str, int]:
        """Return the disk usage in bytes of each emptyDir of a pod."""
        usage = {}
        for volume in pod["spec"].get("volumes") or ():
            if "emptyDir" in volume:
                directory = self._local_path(self.source(pod, volume))
                usage[volume["name"]] = sum(_size(path) for path in directory.rglob("*"))
        return usage

    async def remove(self, uid: str) -> None:
        """Unmount and remove all volumes of a pod."""
        memory_dir = self._local_path(f"{_MEMORY}/{uid}")
        for directory in memory_dir.iterdir() if memory_dir.is_dir() else ():
            if directory.is_mount():
                await unmount_tmpfs(self._host, f"{_MEMORY}/{uid}/{directory.name}")
        await asyncio.to_thread(self._remove, uid)

    def _remove(self, uid: str) -> None:
        for directory in (f"{_MEMORY}/{uid}", f"{_KUBELET_DIR}/pods/{uid}"):
            shutil.rmtree(self._local_path(directory), ignore_errors=True)

    # -- files of containers --------------------------------------------------

    def own_file(self, uid: str, name: str, text: str = "") -> str:
        """Create a file to bind into a container, such as its termination log; return its path."""
        source = self._volume_dir(uid, _CONTAINER_FILES, in_memory=False)
        directory = self._local_path(source)
        directory.mkdir(parents=True, exist_ok=True)
        path = directory / name
        path.write_text(text)
        # The container may run as any user.
        path.chmod(0o666)
        return f"{source}/{name}"

    def node_hosts(self) -> str:
        """Return the node's own /etc/hosts, or "" if it has none."""
        try:
            return self._local_path("/etc/hosts").read_text(errors="replace")
        except OSError:
            return ""

    def seccomp_profile(self, name: str) -> str:
        """Return the text of a Localhost seccomp profile on the node. Raises InvalidParameter."""
        source = f"{_SECCOMP_DIR}/{name}"
        _inside(self._local_path(_SECCOMP_DIR), name)
        path, reason = self._local_path(source), "no such file on this node"
        try:
            if path.is_file():
                with path.open("rb") as file:
                    data = file.read(_PROFILE_BYTES_MAX)
                return json.dumps(dict(json.loads(data)))
        except (OSError, TypeError, ValueError, RecursionError) as error:
            reason = f"it must be a JSON object of at most 1 MiB: {error}"
        raise InvalidParameter(f'cannot load seccomp profile "{source}": {reason}')

    def write_hosts(self, uid: str, text: str) -> str:
        """Write the /etc/hosts that a pod's containers share, and return its path."""
        source = self._volume_dir(uid, "etc.hosts", in_memory=False)  # not a valid volume name
        path, data = self._local_path(source), text.encode()
        path.parent.mkdir(parents=True, exist_ok=True)
        # It is overwritten in place and never empty, because running containers read it.
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o644), "wb") as file:
            os.fchmod(file.fileno(), 0o644)
            file.write(data)
            file.truncate()
        return source

    def remove_own_file(self, uid: str, name: str) -> None:
        """Remove a file that `own_file` created, if it exists."""
        (self._local_path(self._volume_dir(uid, _CONTAINER_FILES, in_memory=False)) / name).unlink(
            missing_ok=True
        )

    def read_own_file(self, uid: str, name: str, most: int) -> str:
        """Return the end of a file that `own_file` created, or "" if it does not exist."""
        path = self._local_path(self._volume_dir(uid, _CONTAINER_FILES, in_memory=False)) / name
        try:
            with path.open("rb") as file:
                file.seek(max(0, path.stat().st_size - most))
                return file.read(most).decode("utf-8", "replace")
        except OSError:
            return ""

    def sub_path(self, source: str, path: str) -> str:
        """Return the path of a volume's subPath. Raises InvalidParameter if it leaves the
        volume.
        """
        volume_dir = self._local_path(source)
        _inside(volume_dir, path)
        opened = self._local_path(f"{source}/{path}")
        if not opened.is_relative_to(volume_dir):  # through a chain of links
            raise InvalidParameter(f"{path!r} is outside its volume")
        try:
            if not opened.exists():
                mode = stat.S_IMODE(volume_dir.stat().st_mode)
                _make_directories(volume_dir, opened.relative_to(volume_dir).parts, mode)
        except OSError as error:
            raise InvalidParameter(f"cannot create subPath {path!r}: {error.strerror}") from error
        return f"{source}/{path.strip('/')}"


def host_path_problem(path: Path, wanted: str) -> str:
    """Return the kubelet's error message for a hostPath of the wrong type, or ""."""
    # `path` is /proc/PID/root/PATH, and the user knows only PATH.
    display_path = f"/{str(path).partition('/root/')[2]}"
    checks = {
        "Directory": (path.is_dir, "a directory"),
        "DirectoryOrCreate": (path.is_dir, "a directory"),
        "File": (path.is_file, "a file"),
        "FileOrCreate": (path.is_file, "a file"),
        "Socket": (path.is_socket, "a socket file"),
        "CharDevice": (path.is_char_device, "a character device"),
        "BlockDevice": (path.is_block_device, "a block device"),
    }
    if wanted not in checks:
        return ""
    check, description = checks[wanted]
    return "" if check() else f"{display_path} is not {description}"


def _make_directories(root: Path, names: Sequence[str], mode: int) -> None:
    """Create nested directories with exactly this mode. A container's symlink is not followed."""
    with contextlib.ExitStack() as descriptors:
        parent = os.open(root, os.O_DIRECTORY)
        descriptors.callback(os.close, parent)
        for name in names:
            is_new = False
            with contextlib.suppress(FileExistsError):
                os.mkdir(name, dir_fd=parent)
                is_new = True
            parent = os.open(name, os.O_DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
            descriptors.callback(os.close, parent)
            if is_new:
                os.fchmod(parent, mode)


def _size(path: Path) -> int:
    try:
        # st_blocks is in units of 512 bytes on every file system, and leaves out a file's holes.
        return path.lstat().st_blocks * 512
    except OSError:  # the pod removed it in the meantime
        return 0


def _inside(root: Path, path: str) -> Path:
    parts = Path(path.lstrip("/")).parts
    if ".." in parts or not parts:
        raise InvalidParameter(f"{path!r} is outside its volume")
    current = root
    for part in parts:
        current = current / part
        if current.is_symlink() and os.path.isabs(os.readlink(current)):
            raise InvalidParameter(f"{path!r} is outside its volume")
    return current


def _has_same_files(directory: Path, files: Sequence[File]) -> bool:
    """Return whether a directory already holds exactly these files."""
    try:
        existing = {
            str(path.relative_to(directory)): path.read_bytes()
            for path in directory.rglob("*")
            if path.is_file()
        }
    except OSError:
        return False
    return existing == {file.path: file.text for file in files}
