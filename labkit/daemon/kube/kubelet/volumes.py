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
import errno
import json
import os
import stat
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from pathlib import Path

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.base.files.extraction import Extractor
from labkit.base.kubeapi.quantity import amount
from labkit.base.linux.hostfs import ensure_host_path_writable
from labkit.base.types import Json
from labkit.cluster.kube.kubelet.volume_files import File, nested_mount_points
from labkit.cluster.kube.volumes import UNSUPPORTED_SOURCES, VOLUME_ROOT
from labkit.daemon.kube.kubelet.fs_group import give_to_group
from labkit.host.engine.storage.node_mounts import (
    bind_directory,
    ensure_tmpfs,
    path_on_node,
    unmount_tmpfs,
)
from labkit.host.image.confined_fs import (
    O_DIRECTORY_FLAGS,
    ConfinedRoot,
    proc_path,
    resolve_in_root,
)
from labkit.host.image.layers.walk import walk
from labkit.host.isolation.node_root import unshared_note
from labkit.host.isolation.single_id import set_owner
from labkit.host.isolation.spec import HostNamespaces

_KUBELET_DIR = "/var/lib/docker/kubelet"
_MEMORY = f"{_KUBELET_DIR}/memory"
_CONTAINER_FILES = "container.files"
"""No volume can have this name. The kubelet would follow a link that a container put there."""
_SECCOMP_DIR = "/var/lib/kubelet/seccomp"
_PROFILE_BYTES_MAX = 1 << 20
_HOST_PATH_TYPES = {
    "Directory": (stat.S_IFDIR, "a directory"),
    "DirectoryOrCreate": (stat.S_IFDIR, "a directory"),
    "File": (stat.S_IFREG, "a file"),
    "FileOrCreate": (stat.S_IFREG, "a file"),
    "Socket": (stat.S_IFSOCK, "a socket file"),
    "CharDevice": (stat.S_IFCHR, "a character device"),
    "BlockDevice": (stat.S_IFBLK, "a block device"),
}


class Volumes:
    """The volume manager of one node."""

    def __init__(
        self, host: HostNamespaces, provisioned: Path | None = None, *, has_shared_id: bool = False
    ) -> None:
        """Create the volume manager. `provisioned` is the directory in the lab's home that holds
        the data of claims.
        """
        self._host = host
        self._provisioned = provisioned
        self._has_shared_id = has_shared_id
        self._bind_lock = asyncio.Lock()

    def _local_path(self, path: str) -> Path:
        """Translate a path on the node for a test of its type. `_files` opens and changes files."""
        return path_on_node(self._host, path)

    @property
    def _files(self) -> ConfinedRoot:
        """The node's file system, in which a pod with a hostPath volume can plant links."""
        return ConfinedRoot(self._local_path("/"))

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
        """Create an emptyDir. One that is set up keeps its files, its mode and its group.

        This runs again while the pod's containers do, and PostgreSQL stops if its directory's mode
        is widened. The directory alone proves no finished set-up, which may fail or be killed.
        """
        source = self.source(pod, volume)
        marker = f"{os.path.dirname(source)}/.{volume['name']}.ready"
        if self.exists(pod, volume) and self._files.mode(marker):
            return
        group = (pod["spec"].get("securityContext") or {}).get("fsGroup")
        with self._files.directory(source) as directory:
            # With the setgid bit, new files belong to the fsGroup too.
            os.fchmod(directory, 0o2777 if group is not None else 0o777)
            if group is not None:
                _set_group(directory, int(group), self._has_shared_id)
        self._files.open_file(marker, write=True).close()

    def exists(self, pod: Json, volume: Json) -> bool:
        """Return whether a volume has been set up."""
        return bool(self._files.mode(self.source(pod, volume)))

    def populate(self, pod: Json, volume: Json, copy_files: Callable[[Path], None]) -> None:
        """Create a volume with the files that `copy_files` writes: all of them, or no volume."""
        pod_dir, name = os.path.split(self.source(pod, volume))
        staging = f".{name}"
        self._files.discard(f"{pod_dir}/{staging}")
        with self._files.directory(pod_dir) as parent:
            os.mkdir(staging, 0o755, dir_fd=parent)
            copy_files(Path(proc_path(parent, staging)))  # which follows no link at this name
            os.rename(staging, name, src_dir_fd=parent, dst_dir_fd=parent)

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
        files = self._files
        try:
            if path_type == "DirectoryOrCreate" and not files.mode(source):
                ensure_host_path_writable(source, self._host.mnt, make=True)
                with files.directory(source) as directory:
                    if volume.get("isClaimed"):
                        os.fchmod(directory, 0o777)
            elif path_type == "FileOrCreate" and not files.mode(source):
                ensure_host_path_writable(source, self._host.mnt)
                files.open_file(source, write=True).close()
        except OSError as error:
            raise InvalidParameter(f"cannot create {source}: {error.strerror}") from error
        if "localVolume" in volume and not files.mode(source):
            problem = f'local volume "{volume["localVolume"]}": path "{source}" does not exist'
        elif problem := host_path_problem(self._local_path(source), path_type):
            problem = f"hostPath type check failed: {problem}"
        if problem:
            note = self.unshared_note(volume)
            raise InvalidParameter(f"{problem} ({note})" if note else problem)

    def change_group(self, source: str, group: int, policy: str | None) -> str:
        """Give the files of a claimed volume to a group. Return why that is impossible, or ""."""
        if self._has_shared_id:
            return ""  # every container owns them already
        try:
            with self._files.open("/") as root, self._files.open(source, O_DIRECTORY_FLAGS) as fd:
                on_machine = Path("/", resolve_in_root(root, source))
                if os.path.exists(on_machine) and on_machine.samefile(proc_path(fd, ".")):
                    return f"{source} is shared with your machine, so change its permissions there"
                give_to_group(fd, group, policy)
        except OSError as error:
            return _group_refusal(error)
        return ""

    def unshared_note(self, volume: Json) -> str:
        """Explain why a hostPath is empty although the machine has that path, or return ""."""
        source = volume["hostPath"]["path"]
        return unshared_note(source, str(self._local_path(source)))

    def write(self, pod: Json, volume: Json, files: Sequence[File]) -> None:
        """Atomically replace a volume's files, like the kubelet's AtomicWriter."""
        group = (pod["spec"].get("securityContext") or {}).get("fsGroup")
        with (
            self._files.directory(self.source(pod, volume)) as directory,
            closing(Extractor(directory)) as extractor,
        ):
            inside = ConfinedRoot(proc_path(directory, "."))
            with os.scandir(directory) as entries:
                links = {entry.name for entry in entries if entry.is_symlink()}
            # The volume is mounted read-only, so the runtime cannot create mount points in it.
            for point in nested_mount_points(pod, volume["name"]):
                if point.partition("/")[0] not in links:
                    inside.make_directories(point)
            if "..data" in links and _has_same_files(inside, files):
                return
            stamp = time.strftime("..%Y_%m_%d_%H_%M_%S", time.gmtime())
            new_dir = f"{stamp}.{time.time_ns() % 10**10}"
            inside.make_directories(new_dir)
            for file in files:
                with extractor.new_file(f"{new_dir}/{_relative(file.path)}") as opened:
                    opened.write(file.text)
                    _set_owner_and_mode(opened.fileno(), file, group, self._has_shared_id)
            old_dir = resolve_in_root(directory, "..data") if "..data" in links else ""
            extractor.symlink("..data", new_dir)
            top_level = {_relative(file.path).parts[0] for file in files}
            for name in top_level.difference(os.listdir(directory)):
                extractor.symlink(name, f"..data/{name}")
            for name in links - top_level - {"..data"}:
                inside.discard(name)
            if old_dir:
                inside.discard(old_dir)

    def sizes(self, pod: Json) -> dict[str, int]:
        """Return the disk usage in bytes of each emptyDir of a pod."""
        usage = {}
        for volume in pod["spec"].get("volumes") or ():
            if "emptyDir" in volume:
                usage[volume["name"]] = _disk_usage(self._files, self.source(pod, volume))
        return usage

    async def remove(self, uid: str) -> None:
        """Unmount and remove all volumes of a pod."""
        memory_dir, mounted = f"{_MEMORY}/{uid}", []
        with contextlib.suppress(OSError), self._files.open(memory_dir, O_DIRECTORY_FLAGS) as fd:
            mounted = [name for name in os.listdir(fd) if _is_mount(fd, name)]
        for name in mounted:
            await unmount_tmpfs(self._host, f"{memory_dir}/{name}")
        await asyncio.to_thread(self._remove, uid)

    def _remove(self, uid: str) -> None:
        for directory in (f"{_MEMORY}/{uid}", f"{_KUBELET_DIR}/pods/{uid}"):
            self._files.discard(directory)

    # -- files of containers --------------------------------------------------

    def own_file(self, uid: str, name: str, text: str = "") -> str:
        """Create a file to bind into a container, such as its termination log; return its path."""
        source = self._own_file_path(uid, name)
        self._overwrite(source, text, 0o666)  # the container may run as any user
        return source

    def _own_file_path(self, uid: str, name: str) -> str:
        return f"{self._volume_dir(uid, _CONTAINER_FILES, in_memory=False)}/{name}"

    def _overwrite(self, source: str, text: str, mode: int) -> None:
        """Write a file in place and never empty it first, because running containers read it."""
        self._files.make_directories(os.path.dirname(source))
        with self._files.open_file(source, write=True) as file:
            os.fchmod(file.fileno(), mode)
            file.write(text.encode())
            file.truncate()

    def node_hosts(self) -> str:
        """Return the node's own /etc/hosts, or "" if it has none."""
        try:
            with self._files.open_file("/etc/hosts") as file:
                return file.read().decode(errors="replace")
        except OSError:
            return ""

    def seccomp_profile(self, name: str) -> str:
        """Return the text of a Localhost seccomp profile on the node. Raises InvalidParameter."""
        source = f"{_SECCOMP_DIR}/{_relative(name)}"
        try:
            with self._files.open_file(source) as file:
                return json.dumps(dict(json.loads(file.read(_PROFILE_BYTES_MAX))))
        except FileNotFoundError:
            reason = "no such file on this node"
        except (OSError, TypeError, ValueError, RecursionError) as error:
            reason = f"it must be a JSON object of at most 1 MiB: {error}"
        raise InvalidParameter(f'cannot load seccomp profile "{source}": {reason}')

    def write_hosts(self, uid: str, text: str) -> str:
        """Write the /etc/hosts that a pod's containers share, and return its path."""
        source = self._volume_dir(uid, "etc.hosts", in_memory=False)  # not a valid volume name
        self._overwrite(source, text, 0o644)
        return source

    def remove_own_file(self, uid: str, name: str) -> None:
        """Remove a file that `own_file` created, if it exists."""
        self._files.discard(self._own_file_path(uid, name))

    def read_own_file(self, uid: str, name: str, most: int) -> str:
        """Return the end of a file that `own_file` created, or "" if it does not exist."""
        try:
            with self._files.open_file(self._own_file_path(uid, name)) as file:
                file.seek(max(0, os.fstat(file.fileno()).st_size - most))
                return file.read(most).decode("utf-8", "replace")
        except OSError:
            return ""

    def sub_path(self, source: str, path: str) -> str:
        """Return the path of a volume's subPath. Raises InvalidParameter if it leaves the
        volume.
        """
        relative = str(_relative(path))
        try:
            with self._files.open("/") as root, self._files.open(source) as volume:
                resolved = Path(resolve_in_root(root, f"{source}/{relative}"))
                if not resolved.is_relative_to(resolve_in_root(root, source)):
                    raise InvalidParameter(f"{path!r} is outside its volume")
                inside = ConfinedRoot(proc_path(volume, "."))
                if not inside.mode(relative):
                    inside.make_directories(relative, stat.S_IMODE(os.fstat(volume).st_mode))
        except OSError as error:
            raise InvalidParameter(f"cannot create subPath {path!r}: {error.strerror}") from error
        return f"{source}/{path.strip('/')}"


def host_path_problem(path: Path, wanted: str) -> str:
    """Return the kubelet's error message for a hostPath of the wrong type, or ""."""
    if wanted not in _HOST_PATH_TYPES:
        return ""
    file_type, description = _HOST_PATH_TYPES[wanted]
    with contextlib.suppress(OSError):
        if stat.S_IFMT(path.stat().st_mode) == file_type:
            return ""
    # `path` is /proc/PID/root/PATH, and the user knows only PATH.
    return f"/{str(path).partition('/root/')[2]} is not {description}"


def _is_mount(directory: int, name: str) -> bool:
    return os.lstat(name, dir_fd=directory).st_dev != os.fstat(directory).st_dev


def _group_refusal(error: OSError) -> str:
    if error.errno == errno.EINVAL:
        return "this rootless lab has no such group ID; `labkit setup` adds subordinate IDs"
    return str(error.strerror)


def _set_group(fd: int, group: int, has_shared_id: bool) -> None:
    try:
        set_owner(fd, -1, group, has_shared_id=has_shared_id)
    except OSError as error:
        raise InvalidParameter(f"cannot apply fsGroup {group}: {_group_refusal(error)}") from error


def _set_owner_and_mode(fd: int, file: File, group: int | None, has_shared_id: bool) -> None:
    mode = file.mode
    if group is not None:
        _set_group(fd, int(group), has_shared_id)
        mode |= 0o440
    if file.owner is not None:
        try:
            os.fchown(fd, file.owner, -1)
        except OSError:  # a rootless lab may lack this ID, and the pod needs its token
            mode |= 0o444
    os.fchmod(fd, mode)


def _disk_usage(files: ConfinedRoot, directory: str) -> int:
    total = 0
    with contextlib.suppress(OSError), files.open(directory) as fd:  # the pod may be changing it
        for _, status, _, _ in walk(fd):
            # st_blocks is in units of 512 bytes on every file system, and leaves out holes.
            total += status.st_blocks * 512
    return total


def _relative(path: str) -> Path:
    relative = Path(path.lstrip("/"))
    if ".." in relative.parts or not relative.parts:
        raise InvalidParameter(f"{path!r} is outside its volume")
    return relative


def _has_same_files(volume: ConfinedRoot, files: Sequence[File]) -> bool:
    """Return whether a volume already holds exactly these files."""
    existing = {}
    try:
        with volume.open("..data") as directory:
            for path, status, _, _ in walk(directory):
                if stat.S_ISREG(status.st_mode):
                    with volume.open_file(f"..data/{path}") as opened:
                        existing[path] = opened.read()
    except OSError:
        return False
    return existing == {file.path: file.text for file in files}
