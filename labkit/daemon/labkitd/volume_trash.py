"""The part of the course's trash that holds the data of volumes, claims and nodes.

labkitd keeps it, because only root of the lab can read what containers write. Data is hard-linked
into the trash, and its object is then deleted in the usual way. Like a rename, that copies nothing;
unlike one, it leaves the object whole if the deletion is refused. All methods block.
"""

from __future__ import annotations

import errno
import os
import shutil
import stat
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from labkit.base.files.directories import open_directory
from labkit.base.lab.paths import LabPaths
from labkit.host.image.confined_fs import discard_tree
from labkit.host.image.layers.walk import TreeEntry, walk
from labkit.host.isolation.node_root import is_initial_file
from labkit.records.labs.trash import TrashDirectory, TrashItem, copy_whole, volume_trash_path

_ANONYMOUS_NAME_LENGTH = 64


class Source(NamedTuple):
    """A directory to save. `name` is the basis for the name of the restored volume."""

    directory: Path
    title: str
    name: str
    is_content: Callable[[TreeEntry], bool] = lambda _: True


class VolumeTrash(TrashDirectory):
    """The trashed data of one lab."""

    def __init__(self, paths: LabPaths) -> None:
        super().__init__(volume_trash_path(paths), discard_tree)
        self._paths = paths

    def volume(self, node: str, name: str) -> Source:
        """Return the source for a volume."""
        directory = self._paths.host_data(node) / "volumes" / name / "_data"
        if len(name) == _ANONYMOUS_NAME_LENGTH:
            name = name[:12]
        where = "" if node == "default" else f" on {node}"
        return Source(directory, f"volume {name}{where}", name)

    def claims(self, names: dict[str, str], *, every: bool) -> list[Source]:
        """Return the sources for provisioned volumes. `names` has their claims' names."""
        sources = []
        for directory in sorted(self._paths.home.glob("kube/volumes/*")):
            if every or directory.name in names:
                name = names.get(directory.name, directory.name)
                sources.append(Source(directory, f"claim {name}", name))
        return sources

    def node(self, name: str) -> list[Source]:
        """Return the sources for a node's volumes and its own files. The node may be down."""
        data = self._paths.host_data(name)
        sources = [self.volume(name, path.name) for path in sorted(data.glob("volumes/*"))]

        def is_content(entry: TreeEntry) -> bool:
            path, status, dir_fd, file_name = entry
            if not stat.S_ISREG(status.st_mode):
                return False
            with open(_open_file(dir_fd, file_name), "rb") as file:
                return not is_initial_file(name, f"/{path}", file.read(1 << 20))

        root = Source(data.with_name("root"), f"the files of node {name}", name, is_content)
        return [*sources, root]

    def save(self, sources: list[Source], owner: str) -> list[TrashItem]:
        """Save all sources that have content, or none. Raises OSError."""
        saved: list[TrashItem] = []
        try:
            for source in sources:
                if any(map(source.is_content, _entries(source.directory))):
                    item = self.create(source.title, owner, source.name)
                    saved.append(item)
                    self.finish(item, _link_tree(source.directory, self.data(item)))
        except OSError:
            for item in saved:
                self.delete(item)
            raise
        return saved

    def files(self, item: TrashItem) -> list[str]:
        """Return the paths of an item's files."""
        entries = _entries(self.data(item))
        return [path for path, status, _, _ in entries if not stat.S_ISDIR(status.st_mode)]

    def restore(self, item: TrashItem, directory: Path) -> None:
        """Copy an item into an empty directory, and delete it. Raises OSError.

        After an interrupted cleanup the original still exists, and must not share its files.
        """
        copy_whole(f"{self.data(item)}/.", directory)
        self.delete(item)


def _entries(directory: Path) -> Iterator[TreeEntry]:
    if directory.is_dir():
        root_fd = open_directory(directory)
        try:
            yield from walk(root_fd)
        finally:
            os.close(root_fd)


def _open_file(dir_fd: int, name: str) -> int:
    return os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=dir_fd)


def _link_tree(source: Path, target: Path) -> int:
    """Recreate a tree, which a container may be changing, and return its size in bytes."""
    _copy_owner(source.stat(), target)
    sizes = {}
    for path, status, dir_fd, name in _entries(source):
        if stat.S_ISDIR(status.st_mode):
            (target / path).mkdir()
            _copy_owner(status, target / path)
            continue
        with suppress(FileNotFoundError):
            _link(status, dir_fd, name, target / path)
            sizes[status.st_ino] = status.st_size
    return sum(sizes.values())


def _link(status: os.stat_result, dir_fd: int, name: str, target: Path) -> None:
    try:
        os.link(name, target, src_dir_fd=dir_fd, follow_symlinks=False)
    except OSError as error:
        if error.errno not in (errno.EXDEV, errno.EPERM, errno.EMLINK, errno.ENOTSUP):
            raise
        if stat.S_ISLNK(status.st_mode):
            target.symlink_to(os.readlink(name, dir_fd=dir_fd))
        elif stat.S_ISREG(status.st_mode):
            with open(_open_file(dir_fd, name), "rb") as file, target.open("xb") as copy:
                shutil.copyfileobj(file, copy)
            _copy_owner(status, target)


def _copy_owner(status: os.stat_result, target: Path) -> None:
    os.chown(target, status.st_uid, status.st_gid)
    os.chmod(target, stat.S_IMODE(status.st_mode))
