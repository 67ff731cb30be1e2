"""What a container sees of its files, compared with its image and the sources of its mounts.

Nothing is mounted, created or run, so a stopped container's view is put together from its parts.
No file's content leaves this module.
"""

from __future__ import annotations

import contextlib
import os
import posixpath
import re
import stat
import time
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path, PurePosixPath
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.daemon.labkitd.nginx_files import NginxConfiguration
from labkit.host.engine.process.users import resolve_user
from labkit.host.engine.storage.root_files import RootFiles
from labkit.host.image.confined_fs import ConfinedRoot
from labkit.host.image.layers.union import UnionView

if TYPE_CHECKING:
    from labkit.host.engine.engine import Engine
    from labkit.host.engine.model.container import Container, MountRecord

_NAMES_MAX, _FILES_MAX, _PROCESSES_MAX, _BYTES_MAX = 200, 300, 50, 1 << 18
_CAP_DAC_OVERRIDE = 1 << 1
_PAGE_DIRECTORIES = ("", "/app", "/srv", "/usr/src/app", "/var/www", "/var/www/html")


class _Directory:
    """The files below a root, which a container may change at any time."""

    def __init__(self, root: str) -> None:
        self._root = ConfinedRoot(root)

    def stat(self, path: str) -> os.stat_result:
        with self._root.open(path) as fd:
            return os.fstat(fd)

    def names(self, path: str) -> list[str]:
        with self._root.open(path, os.O_RDONLY | os.O_DIRECTORY) as fd, os.scandir(fd) as entries:
            return sorted(entry.name for entry in islice(entries, _NAMES_MAX))

    def read(self, path: str) -> bytes:
        with self._root.open_file(path) as file:
            return file.read(_BYTES_MAX)


class _Layers:
    """The files of a stack of layers."""

    def __init__(self, union: UnionView) -> None:
        self._union = union

    def stat(self, path: str) -> os.stat_result:
        return self._union.lookup(path).stat

    def names(self, path: str) -> list[str]:
        return sorted(self._union.names(self._union.lookup(path)))[:_NAMES_MAX]

    def read(self, path: str) -> bytes:
        with open(self._union.open(path), "rb") as file:
            return file.read(_BYTES_MAX)


_Tree = _Directory | _Layers


def _stat(tree: _Tree, path: str) -> os.stat_result | None:
    """Return None for a missing file. Raises OSError if that cannot be told."""
    with contextlib.suppress(FileNotFoundError, NotADirectoryError):
        return tree.stat(path)
    return None


def _describe(tree: _Tree, path: str) -> JsonDict | None:
    info = _stat(tree, path)
    if info is None:
        return None
    names = tree.names(path) if stat.S_ISDIR(info.st_mode) else []
    return {"mode": info.st_mode, "uid": info.st_uid, "gid": info.st_gid, "names": names}


def _regular_files(
    locate: Callable[[str], tuple[_Tree, str]], top: str
) -> Iterator[tuple[str, os.stat_result]]:
    """Yield the first files at or below a path, breadth first, without hidden ones."""
    paths = [top]
    for path in islice(paths, _FILES_MAX):
        with contextlib.suppress(OSError, LabkitError):
            tree, inner = locate(path)
            info = tree.stat(inner)
            if stat.S_ISREG(info.st_mode):
                yield path, info
            elif stat.S_ISDIR(info.st_mode) and len(paths) < _FILES_MAX:
                paths.extend(f"{path}/{name}" for name in tree.names(inner) if name[0] != ".")


def read_files(engine: Engine, container: Container, paths: Sequence[str]) -> JsonDict:
    """Return the fields of `labkit.client.diagnosis.file_facts.Files`. Blocks; raises OSError."""
    root = engine.ports.snapshots.root_spec(container.id)
    store = engine.ports.images
    image_layers = store.layer_paths(store.get(container.definition.image_id))[::-1]
    own_layers = [layer for layer in (root.path, root.upper, *root.lowers) if layer]
    pid = container.shim.init_pid if container.shim and container.state.is_live else 0
    processes = list(_processes(pid))
    users = [process.pop("user") for process in processes]
    if not users:
        with contextlib.suppress(LabkitError):
            groups = container.host.group_add or ()
            user = resolve_user(RootFiles(root), container.config.user, groups)
            dropped = {name.upper().removeprefix("CAP_") for name in container.host.cap_drop or ()}
            is_exempt = user.uid == 0 and dropped.isdisjoint({"ALL", "DAC_OVERRIDE"})
            users = [[user.uid, [user.gid, *user.groups], is_exempt]]
    mounts, entries = [], {}
    with UnionView(image_layers) as image, UnionView(own_layers) as own:
        view = _View(engine, container, pid, _Layers(image), _Layers(own))
        for mount in container.definition.mounts:
            with contextlib.suppress(OSError, LabkitError):
                mounts.append(view.compare(mount))
        requested = {mount["target"] for mount in mounts}
        for path in paths:
            requested.update([path, *map(str, PurePosixPath(path).parents)])
        for path in requested:
            with contextlib.suppress(OSError, LabkitError):
                entries[path] = [_describe(*view.locate(path)), _describe(view.image, path)]
        facts: JsonDict = {"entries": entries, "mounts": mounts}
        with contextlib.suppress(OSError, LabkitError):
            facts |= view.unused_by_nginx(processes)
    return facts | {"processes": processes, "users": users}


class _View:
    def __init__(
        self, engine: Engine, container: Container, pid: int, image: _Layers, own: _Layers
    ) -> None:
        self._engine, self._container, self.image, self._own = engine, container, image, own
        self._live = _Directory(f"/proc/{pid}/root") if pid else None

    def _mount_at(self, path: str) -> MountRecord | None:
        mounts = self._container.definition.mounts
        above = [mount for mount in mounts if f"{path}/".startswith(f"{mount.target}/")]
        return max(above, key=lambda mount: len(mount.target), default=None)

    def _source(self, mount: MountRecord, below: str = "") -> tuple[_Tree, str]:
        if mount.kind == "tmpfs" or (mount.kind == "volume" and mount.options):
            raise OSError("the files are there only while the container runs")
        source = mount.source
        if mount.kind == "bind":
            source = self._engine.paths.from_lab_host(source)
        if os.path.isdir(source):
            return _Directory(source), f"/{mount.subpath}{below}"
        return _Directory(posixpath.dirname(source)), f"/{posixpath.basename(source)}{below}"

    def locate(self, path: str) -> tuple[_Tree, str]:
        """Return the tree that has a path of the container, and the path in it. Raises OSError."""
        if self._live is not None:
            return self._live, path
        if mount := self._mount_at(path):
            return self._source(mount, path.removeprefix(mount.target))
        return self._own, path

    def compare(self, mount: MountRecord) -> JsonDict:
        """Return the fields of `labkit.client.diagnosis.file_facts.Mount`."""
        row: JsonDict = {"kind": mount.kind, "source": mount.name or mount.source}
        row |= {"target": mount.target, "is_writable": mount.writable}
        if mount.kind == "volume":
            row |= {"is_anonymous": mount.anonymous, "outdated": list(self._outdated(mount))}
        elif mount.kind == "bind" and self._live is not None:
            row["is_replaced"] = self._is_replaced(mount, self._live)
            row["changed"] = {
                path: info.st_mtime
                for path, info in _regular_files(self.locate, mount.target)
                if self._container.state.started_at_ns < info.st_mtime_ns <= time.time_ns()
            }
        return row

    def unused_by_nginx(self, processes: Sequence[JsonDict]) -> JsonDict:
        """Return the sites and pages that a running nginx ignores. Raises OSError."""
        commands = [" ".join(item["argv"]) for item in processes if item["program"] == "nginx"]
        if not commands or self._live is None:
            return {}
        option = re.search(r" -c ?(\S+)", commands[0])
        main = option[1] if option else "/etc/nginx/nginx.conf"
        configuration = NginxConfiguration(main, self._live.read, self._live.names)
        sites = {path for path, _ in _regular_files(self.locate, posixpath.dirname(main))}
        sites.discard("/etc/nginx/conf.d/default.conf")  # the image's, which a new main file drops
        for mount in self._container.definition.mounts:
            paths = [path for path, _ in _regular_files(self.locate, mount.target)]
            sites.update(path for path in paths if path.endswith(".conf"))
        pages = [f"{home}/index.html" for home in _PAGE_DIRECTORIES]
        pages = [path for path in pages if _stat(self._live, path)]
        return {
            "unread_sites": list(configuration.unread_sites(sorted(sites))),
            "unserved_pages": [path for path in pages if not configuration.may_serve(path)],
        }

    def _is_replaced(self, mount: MountRecord, live: _Directory) -> bool:
        tree, path = self._source(mount)
        mounted, current = live.stat(mount.target), _stat(tree, path)
        if current is None or mounted.st_ino == current.st_ino:
            return False
        if stat.S_ISREG(mounted.st_mode) and stat.S_ISREG(current.st_mode):
            return live.read(mount.target) != tree.read(path)
        return mounted.st_nlink == 0 or live.names(mount.target) != tree.names(path)

    def _outdated(self, mount: MountRecord) -> Iterator[str]:
        """Yield the image's files that a volume lacks, or has in an older version."""
        for path, built in _regular_files(lambda path: (self.image, path), mount.target):
            if self._mount_at(path) is not mount:
                continue
            tree, inner = self.locate(path)
            info = _stat(tree, inner)
            is_older = info and stat.S_ISREG(info.st_mode) and info.st_mtime <= built.st_mtime
            if info is None or (is_older and tree.read(inner) != self.image.read(path)):
                yield path


def _processes(init_pid: int) -> Iterator[JsonDict]:
    """Yield the main process and its descendants, which leaves out those of `exec`."""
    booted_s = time.time() - time.clock_gettime(time.CLOCK_BOOTTIME)
    pids = [str(init_pid)] if init_pid else []
    for pid in islice(pids, _PROCESSES_MAX):
        directory = Path("/proc", pid)
        with contextlib.suppress(OSError):
            lines = (directory / "status").read_text(errors="replace").split("\n")
            status = {line.partition(":")[0]: line.split()[1:] for line in lines}
            ticks = int((directory / "stat").read_bytes().rpartition(b") ")[2].split()[19])
            groups = [int(group) for group in (status["Gid"][3], *status["Groups"])]
            is_exempt = bool(int(status["CapEff"][0], 16) & _CAP_DAC_OVERRIDE)
            yield {
                "program": posixpath.basename(os.readlink(directory / "exe")),
                "argv": (directory / "cmdline").read_text(errors="replace")[:4096].split("\0"),
                "directory": os.readlink(directory / "cwd"),
                "started_s": booted_s + ticks / os.sysconf("SC_CLK_TCK"),
                "user": [int(status["Uid"][3]), groups, is_exempt],
            }
            pids.extend((directory / "task" / pid / "children").read_text().split())
