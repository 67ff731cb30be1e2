"""The file trees that COPY and ADD read: a build context, an image, an archive or a directory.

The context is never unpacked. Its archive is read once, the file contents are hashed and appended
to one unnamed spool file, and a COPY reads only what it needs. Links are followed only inside the
tree.
"""

from __future__ import annotations

import hashlib
import os
import tempfile
import weakref
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path
from typing import IO, Protocol

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.errors import InvalidParameter
from labkit.base.files.directories import open_directory
from labkit.base.files.trees import check_depth
from labkit.host.image.layers.union import UnionEntry, UnionView
from labkit.host.image.layers.walk import entry_of, read_file, walk
from labkit.host.image.tar.decompress import open_decompressed
from labkit.host.image.tar.entry import TarEntry
from labkit.host.image.tar.reader import ByteSource, TarReader

# The kernel's limit for one lookup (path_resolution(7)).
_MAX_LINKS = 40
_CHUNK = 1 << 18


@dataclass(slots=True)
class TreeNode:
    """One entry of a tree. `entry.name` is its path from the root, without outer slashes."""

    path: str
    entry: TarEntry
    offset: int = 0
    digest: str = ""
    found: UnionEntry | None = None
    spool: Spool | None = None

    @property
    def is_dir(self) -> bool:
        return self.entry.kind == "dir"


class SourceTree(Protocol):
    """The interface of a tree that COPY can read."""

    def find(self, path: str, *, follow: bool = True) -> TreeNode | None:
        """Return the node at `path`, following links; the last component only with `follow`."""

    def children(self, node: TreeNode) -> Iterator[TreeNode]:
        """Yield the entries of a directory, sorted."""

    def content(self, node: TreeNode) -> Iterable[tuple[int, bytes]]:
        """Yield (offset, bytes) of a file's content."""

    def digest(self, node: TreeNode) -> str:
        """Return the hexadecimal sha256 of a file's content."""

    def size(self, node: TreeNode) -> int:
        """Return a file's size in bytes, also if `node` is a hard link to it."""

    def identity(self, node: TreeNode) -> object:
        """Return a key that is equal only for hard links of the same file."""


def resolve(parts: list[str], look: object) -> list[str]:
    """Resolve the links in `parts`; `look(path)` returns a link's target, or None.

    Raises InvalidParameter for a loop.
    """
    assert callable(look)
    resolved: list[str] = []
    pending = list(reversed(parts))
    links = 0
    while pending:
        part = pending.pop()
        if part in ("", "."):
            continue
        if part == "..":
            del resolved[-1:]
            continue
        target = look("/".join([*resolved, part]))
        if target is None:
            resolved.append(part)
            continue
        links += 1
        if links > _MAX_LINKS:
            raise InvalidParameter(f"too many levels of symbolic links: {'/'.join(parts)}")
        if target.startswith("/"):
            resolved.clear()
        pending += reversed(target.split("/"))
    return resolved


class Spool:
    """An unnamed file that holds the contents of many files, one after another."""

    def __init__(self, folder: Path) -> None:
        self._file = tempfile.TemporaryFile(dir=folder, buffering=_CHUNK)  # noqa: SIM115
        self.close = weakref.finalize(self, _discard, self._file)
        self.size = 0
        self.is_shared = False
        """True if other trees use it too. It is then closed when the last node is gone."""

    def append(self, content: Iterable[tuple[int, bytes]], size: int) -> str:
        """Append a file's content, and return its hexadecimal sha256."""
        digest, position = hashlib.sha256(), 0
        for offset, data in content:
            if offset > position:
                # Holes count as zeros, so that a sparse file has the same digest as a dense copy.
                _hash_zeros(digest, offset - position)
                self._file.seek(self.size + offset)
            self._file.write(data)
            digest.update(data)
            position = offset + len(data)
        self.size += size
        if position < size:  # it ends in a hole, and would otherwise be read back short
            _hash_zeros(digest, size - position)
            self._file.seek(self._file.truncate(self.size))
        return digest.hexdigest()

    def reserve(self, size: int) -> int:
        """Return the offset of `size` new bytes, which `write` fills."""
        self.size += size
        self._file.seek(self.size)
        return self.size - size

    def write(self, offset: int, data: bytes) -> None:
        while data:
            count = os.pwrite(self._file.fileno(), data, offset)
            offset, data = offset + count, data[count:]

    def read(self, offset: int, size: int) -> bytes:
        self._file.flush()
        return os.pread(self._file.fileno(), size, offset)


def _discard(file: IO[bytes]) -> None:
    with suppress(OSError):  # a full disk refuses the buffer, which nothing will read
        file.close()


class SpooledTree:
    """A tree read from a tar archive. Close it: it holds one unnamed file."""

    def __init__(self, folder: Path) -> None:
        self._spool = Spool(folder)
        self._nodes: dict[str, TreeNode] = {"": TreeNode("", TarEntry("", "dir", 0o755))}
        self._children: dict[str, set[str]] = {}
        self.ignore_rules = IgnoreRules("")

    def close(self) -> None:
        if not self._spool.is_shared:
            self._spool.close()

    @classmethod
    def from_tar(cls, source: ByteSource, folder: Path) -> SpooledTree:
        """Read a whole archive, compressed or not. Raises InvalidParameter for a broken one."""
        tree = cls(folder)
        try:
            reader = TarReader(open_decompressed(source))
            for entry in reader:
                tree._add_tar_entry(entry, reader.content())
        except BaseException:
            tree.close()
            raise
        return tree

    def _add_tar_entry(self, entry: TarEntry, content: Iterable[tuple[int, bytes]]) -> None:
        parts = [part for part in entry.name.split("/") if part not in ("", ".")]
        if ".." in parts:
            raise InvalidParameter(f"cannot read the archive: {entry.name!r} leads out of it")
        if parts:
            self.add("/".join(parts), entry, content)
        elif entry.kind == "dir":
            self._nodes[""].entry = replace(entry, name="")

    def add(
        self, path: str, entry: TarEntry, content: Iterable[tuple[int, bytes]] = ()
    ) -> TreeNode:
        """Add an entry, creating its parents and replacing any entry at that path."""
        if entry.name != path:
            entry = replace(entry, name=path)
        node = TreeNode(path, entry)
        if entry.kind == "file":
            node.spool, node.offset = self._spool, self._spool.size
            node.digest = self._spool.append(content, entry.size)
        return self.insert(node)

    def reserve(self, entry: TarEntry) -> TreeNode:
        """Add a file. The caller writes its content to the node's spool, and sets its digest."""
        offset = self._spool.reserve(entry.size)
        return self.insert(TreeNode(entry.name, entry, offset, spool=self._spool))

    def insert(self, node: TreeNode) -> TreeNode:
        """Add a node, which may be another tree's, as `add` does."""
        path = node.path
        existing = self._nodes.get(path)
        if existing is not None and existing.is_dir and not node.is_dir:
            self._drop(path)
        parent, _, name = path.rpartition("/")
        parent_node = self._nodes.get(parent)
        if parent_node is None or not parent_node.is_dir:
            check_depth(parent)
            self.add(parent, TarEntry(parent, "dir", 0o755))
        self._children.setdefault(parent, set()).add(name)
        self._nodes[path] = node
        return node

    def _drop(self, path: str) -> None:
        for name in self._children.pop(path, ()):
            self._drop(f"{path}/{name}")
            del self._nodes[f"{path}/{name}"]

    def remove(self, path: str) -> None:
        """Remove an entry and everything below it."""
        if path in self._nodes:
            self._drop(path)
            del self._nodes[path]
            parent, _, name = path.rpartition("/")
            self._children[parent].discard(name)

    def apply_ignore_rules(self, rules: IgnoreRules) -> None:
        """Apply a .dockerignore. A directory stays if something below it is re-included."""
        self.ignore_rules = rules
        excluded = [path for path in self._nodes if path and rules.excludes(path)]
        # Children sort after their directory, which is empty once none of them is left.
        for path in sorted(excluded, reverse=True):
            if not self._children.get(path):
                self.remove(path)

    @property
    def name_count(self) -> int:
        return len(self._nodes)

    def paths(self) -> list[str]:
        """Return all paths, sorted."""
        return sorted(path for path in self._nodes if path)

    def node_at(self, path: str) -> TreeNode | None:
        """Return the node with exactly this path, without following any link."""
        return self._nodes.get(path)

    def _link_text(self, path: str) -> str | None:
        node = self._nodes.get(path)
        return node.entry.link if node is not None and node.entry.kind == "symlink" else None

    def find(self, path: str, *, follow: bool = True) -> TreeNode | None:
        parts = [part for part in path.split("/") if part not in ("", ".")]
        if follow or not parts:
            return self._nodes.get("/".join(resolve(parts, self._link_text)))
        return self._nodes.get("/".join([*resolve(parts[:-1], self._link_text), parts[-1]]))

    def children(self, node: TreeNode) -> Iterator[TreeNode]:
        check_depth(node.path)
        names = sorted(self._children.get(node.path, ()), key=os.fsencode)
        for name in names:
            yield self._nodes[f"{node.path}/{name}" if node.path else name]

    def resolve_hard_link(self, node: TreeNode) -> TreeNode:
        """Return the node that a hard link refers to, or `node` itself if it is not one."""
        for _ in range(_MAX_LINKS):
            if node.entry.kind != "link":
                return node
            target = self.find(node.entry.link, follow=False)
            if target is None or target is node:
                break
            node = target
        raise InvalidParameter(f"cannot read the archive: {node.path} is a link to nothing")

    def content(self, node: TreeNode) -> Iterator[tuple[int, bytes]]:
        node = self.resolve_hard_link(node)
        offset = 0
        while offset < node.entry.size:
            size = min(_CHUNK, node.entry.size - offset)
            assert node.spool is not None
            data = node.spool.read(node.offset + offset, size)
            if not data:
                raise InvalidParameter(f"{node.path} was cut off")
            yield offset, data
            offset += len(data)

    def digest(self, node: TreeNode) -> str:
        return self.resolve_hard_link(node).digest

    def size(self, node: TreeNode) -> int:
        return self.resolve_hard_link(node).entry.size

    def identity(self, node: TreeNode) -> object:
        return self.resolve_hard_link(node).path


def _hash_zeros(digest: object, count: int) -> None:
    update = getattr(digest, "update")  # noqa: B009 - hashlib's type has no public name
    while count > 0:
        update(bytes(min(count, _CHUNK)))
        count -= _CHUNK


class UnionTree:
    """An image's tree, read from its layers without a mount. Close it."""

    def __init__(self, layers: list[Path]) -> None:
        self.union = UnionView(layers)

    def close(self) -> None:
        self.union.__exit__()

    def _node(self, path: str, union_entry: UnionEntry) -> TreeNode | None:
        if not union_entry.name:
            status = union_entry.stat
            entry: TarEntry | None = TarEntry(
                "", "dir", status.st_mode & 0o7777, status.st_uid, status.st_gid
            )
        else:
            entry = entry_of(path, union_entry.stat, union_entry.dir_fd, union_entry.name)
        return None if entry is None else TreeNode(path, entry, found=union_entry)

    def link_text(self, path: str) -> str | None:
        """Return the target of the link at `path`, whose parents are not links; otherwise None."""
        try:
            entry = self.union.lookup(path, follow=False)
            if entry.is_dir or entry.stat.st_mode & 0o170000 != 0o120000:
                return None
            return os.readlink(entry.name, dir_fd=entry.dir_fd)
        except OSError:
            return None

    def find(self, path: str, *, follow: bool = True) -> TreeNode | None:
        parts = [part for part in path.split("/") if part not in ("", ".")]
        if follow:
            parts = resolve(parts, self.link_text)
        elif parts:
            parts = [*resolve(parts[:-1], self.link_text), parts[-1]]
        try:
            return self._node("/".join(parts), self.union.lookup("/".join(parts), follow=False))
        except OSError:
            return None

    def children(self, node: TreeNode) -> Iterator[TreeNode]:
        assert node.found is not None
        check_depth(node.path)
        for name in self.union.names(node.found):
            entry = self.union.child(node.found, name)
            if entry is not None:
                child = self._node(f"{node.path}/{name}" if node.path else name, entry)
                if child is not None:
                    yield child

    def content(self, node: TreeNode) -> Iterator[tuple[int, bytes]]:
        assert node.found is not None
        return read_file(node.found.dir_fd, node.found.name, node.entry.size)

    def size(self, node: TreeNode) -> int:
        return node.entry.size

    def identity(self, node: TreeNode) -> object:
        assert node.found is not None
        return node.found.stat.st_dev, node.found.stat.st_ino

    def digest(self, node: TreeNode) -> str:
        digest, position = hashlib.sha256(), 0
        for offset, data in self.content(node):
            _hash_zeros(digest, offset - position)
            digest.update(data)
            position = offset + len(data)
        _hash_zeros(digest, node.entry.size - position)
        return digest.hexdigest()


class _NodeSource:
    """A file of a tree as a byte source."""

    def __init__(self, tree: SourceTree, node: TreeNode) -> None:
        self._chunks = iter(tree.content(node))
        self._buffer = b""
        self._buffer_offset = 0
        self._position = 0

    def read(self, size: int, /) -> bytes:
        if self._buffer_offset >= len(self._buffer):
            offset, self._buffer = next(self._chunks, (self._position, b""))
            if offset > self._position:
                self._buffer = bytes(offset - self._position) + self._buffer
            self._position += len(self._buffer)
            self._buffer_offset = 0
        chunk = self._buffer[self._buffer_offset : self._buffer_offset + size]
        self._buffer_offset += len(chunk)
        return chunk


def open_archive_tree(tree: SourceTree, node: TreeNode, folder: Path) -> SpooledTree | None:
    """Return the tree inside an archive that ADD unpacks, or None if the file is not one."""
    try:
        source = open_decompressed(_NodeSource(tree, node))
        block = b""
        while len(block) < 512 and (chunk := source.read(512 - len(block))):
            block += chunk
    except InvalidParameter:
        return None
    if len(block) < 512 or not _is_tar_header(block):
        return None
    return SpooledTree.from_tar(_NodeSource(tree, node), folder)


def _is_tar_header(block: bytes) -> bool:
    try:
        stated = int(block[148:156].strip(b" \0") or b"x", 8)
    except ValueError:
        return False
    # A tar header's checksum is the sum of its bytes, with the checksum field as eight spaces.
    return stated == sum(block[:148]) + 8 * 32 + sum(block[156:])


class FilteredTree:
    """A view of `inner` without the paths that `rules` exclude, relative to the directory `top`."""

    def __init__(self, inner: SourceTree, top: str, rules: IgnoreRules) -> None:
        self._inner = inner
        self._top = f"{top}/" if top else ""
        self._rules = rules

    def find(self, path: str, *, follow: bool = True) -> TreeNode | None:
        return self._inner.find(path, follow=follow)

    def children(self, node: TreeNode) -> Iterator[TreeNode]:
        for child in self._inner.children(node):
            path = child.path.removeprefix(self._top)
            if not self._rules.excludes(path) or (
                child.is_dir and self._rules.may_contain_exceptions(path)
            ):
                yield child

    def content(self, node: TreeNode) -> Iterable[tuple[int, bytes]]:
        return self._inner.content(node)

    def digest(self, node: TreeNode) -> str:
        return self._inner.digest(node)

    def size(self, node: TreeNode) -> int:
        return self._inner.size(node)

    def identity(self, node: TreeNode) -> object:
        return self._inner.identity(node)


def tree_from_directory(folder: Path, scratch: Path, *, leave_out: str = "") -> SpooledTree:
    """Read a host directory as a tree owned by root, omitting the top-level name `leave_out`."""
    tree = SpooledTree(scratch)
    fd = -1
    try:
        fd = open_directory(folder)
        for path, status, dir_fd, name in walk(fd):
            if leave_out and (path == leave_out or path.startswith(f"{leave_out}/")):
                continue
            entry = entry_of(path, status, dir_fd, name)
            if entry is not None:
                content = read_file(dir_fd, name, entry.size) if entry.kind == "file" else ()
                tree.add(path, replace(entry, uid=0, gid=0), content)
    except BaseException:
        tree.close()
        raise
    finally:
        if fd >= 0:
            os.close(fd)
    return tree
