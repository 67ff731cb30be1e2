"""The destination rules of COPY and ADD, and the layer that they produce.

From the Dockerfile reference, COPY: a source directory means its contents; a file copied to an
existing directory keeps its name; missing directories get the owner from --chown, or root, and the
mode of an octal --chmod, or 0755. Files from a stage or an image keep their owner.
Hard links within a copied directory are preserved.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.host.image.builder.build_record import StepRecord
from labkit.host.image.builder.copy_sources import CopySource
from labkit.host.image.builder.dockerfile.chmod import changed_mode
from labkit.host.image.builder.source_trees import (
    SourceTree,
    SpooledTree,
    TreeNode,
    UnionTree,
    open_archive_tree,
    resolve,
)
from labkit.host.image.tar.entry import WHITEOUT_PREFIX, TarEntry
from labkit.host.image.tar.writer import TarWriter


@dataclass(frozen=True, slots=True)
class CopyOptions:
    """The owner and mode of copied files.

    With `keep_owner` the source's owner is kept. `mode` is a --chmod value; if empty, the source's
    mode is kept.
    """

    uid: int = 0
    gid: int = 0
    mode: str = ""
    unpack: bool = False
    keep_owner: bool = False
    has_owner: bool = False
    """True if --chown was given, which also applies to the contents of an archive."""

    @property
    def for_directories(self) -> tuple[int, int, int]:
        """The uid, gid and mode of the destination's missing directories."""
        return self.uid, self.gid, int(self.mode, 8) if self.mode.isdecimal() else 0o755


def fingerprint(picked: Iterable[CopySource], record: StepRecord | None = None) -> str:
    """Return the hash of the sources for history and cache: `file:…`, `dir:…` or `multi:…`.

    Names, kinds, modes, owners and contents count; times do not. `record` gets each file.
    """
    hashes = []
    for source in picked:
        digest = hashlib.sha256()
        _fingerprint(
            source,
            source.node,
            source.name if not source.node.is_dir else "",
            digest.update,
            record or StepRecord(),
        )
        hashes.append(f"{'dir' if source.node.is_dir else 'file'}:{digest.hexdigest()}")
    if len(hashes) == 1:
        return hashes[0]
    return "multi:" + hashlib.sha256(",".join(hashes).encode()).hexdigest()


def _fingerprint(
    source: CopySource,
    node: TreeNode,
    name: str,
    update: Callable[[bytes], object],
    record: StepRecord,
) -> None:
    tree, entry = source.tree, node.entry
    kind = "file" if entry.kind == "link" else entry.kind
    fields = [name, kind, f"{entry.mode:o}", str(entry.uid), str(entry.gid)]
    if kind == "file":
        fields.append(tree.digest(node))
    elif kind == "symlink":
        fields.append(entry.link)
    elif kind != "dir":
        fields += [str(entry.major), str(entry.minor)]
    fields += [f"{key}={value.hex()}" for key, value in sorted(entry.xattrs.items())]
    update("\0".join(fields).encode("utf-8", "surrogateescape") + b"\n")
    path = node.path if source.is_in_context else f"/{node.path}"
    record.add_file(path, " ".join([":".join(fields[2:5]), kind, *fields[5:]]))
    if node.is_dir:
        for child in tree.children(node):
            child_name = child.path.rpartition("/")[2]
            _fingerprint(
                source, child, f"{name}/{child_name}" if name else child_name, update, record
            )


@dataclass(slots=True)
class _Member:
    entry: TarEntry
    tree: SourceTree | None = None
    node: TreeNode | None = None
    file: object = None
    """A key shared by the hard links of one file; None for a file that is copied alone."""


@dataclass(slots=True)
class LayerPlan:
    """The entries of the layer being built, on top of the image `base`.

    `now_ns` is the mtime of new directories; archives are unpacked in `scratch`.
    """

    base: UnionTree
    scratch: Path
    now_ns: int
    _members: dict[str, _Member] = field(default_factory=dict)
    _real: dict[str, str] = field(default_factory=dict)
    _ensured: set[str] = field(default_factory=set)
    """The directories that are members together with all their ancestors."""
    _absent: set[str] = field(default_factory=set)
    """The paths that the image lacks, so that nothing below them is looked up."""
    _opened: list[SpooledTree] = field(default_factory=list)

    def close(self) -> None:
        for tree in self._opened:
            tree.close()

    # -- path lookup -------------------------------------------------------------------------

    def _resolved(self, path: str) -> str:
        """Resolve the image's links in `path`, so that no entry is written below a link."""
        if path not in self._real:
            parts = [part for part in path.split("/") if part not in ("", ".")]
            self._real[path] = "/".join(resolve(parts, self._link_text))
        return self._real[path]

    def _link_text(self, path: str) -> str | None:
        member = self._members.get(path)
        if member is not None:
            return member.entry.link if member.entry.kind == "symlink" else None
        return None if path.rpartition("/")[0] in self._absent else self.base.link_text(path)

    def _existing(self, path: str) -> TarEntry | None:
        member = self._members.get(path)
        if member is not None:
            return member.entry
        is_below_absent = path.rpartition("/")[0] in self._absent
        node = None if is_below_absent else self.base.find(path, follow=False)
        if node is None:
            self._absent.add(path)
            return None
        return node.entry

    def is_directory(self, path: str) -> bool:
        """Return whether `path` is an existing directory."""
        entry = self._existing(self._resolved(path))
        return entry is not None and entry.kind == "dir"

    # -- adding entries ----------------------------------------------------------------------

    def ensure_directory(self, path: str, uid: int = 0, gid: int = 0, mode: int = 0o755) -> str:
        """Create the directory `path` if it is missing, and return its resolved path."""
        real = self._resolved(path)
        if real in self._ensured:
            return real
        parts = real.split("/") if real else []
        for length in range(1, len(parts) + 1):
            ancestor = "/".join(parts[:length])
            if ancestor in self._members:
                if self._members[ancestor].entry.kind != "dir":
                    raise InvalidParameter(f"cannot copy to non-directory: /{ancestor}")
                continue
            existing = self._existing(ancestor)
            if existing is not None and existing.kind != "dir":
                raise InvalidParameter(f"cannot copy to non-directory: /{ancestor}")
            # A directory's metadata overrides the lower layers, so repeat the image's.
            entry = existing or TarEntry(ancestor, "dir", mode, uid, gid, mtime_ns=self.now_ns)
            self._members[ancestor] = _Member(replace(entry, name=ancestor))
        self._ensured.add(real)
        return real

    def _put(
        self, path: str, entry: TarEntry, tree: SourceTree, node: TreeNode, file: object = None
    ) -> None:
        parent, _, name = path.rpartition("/")
        if name.startswith(WHITEOUT_PREFIX):
            raise InvalidParameter(
                f"cannot copy {name}: in a layer, names that begin with {WHITEOUT_PREFIX} "
                "mean deletions"
            )
        real = f"{self.ensure_directory(parent)}/{name}".lstrip("/")
        existing = self._existing(real)
        if existing is not None and existing.kind == "dir" and entry.kind != "dir":
            raise InvalidParameter(f"cannot replace to directory /{real} with file")
        self._members[real] = _Member(replace(entry, name=real), tree, node, file)

    def copy(self, picked: CopySource, destination: str, options: CopyOptions) -> None:
        """Copy one source to the absolute `destination`; a trailing slash means a directory."""
        if picked.folders:
            destination = self._create_parents(picked, destination, options)
        if picked.node.is_dir:
            target = self.ensure_directory(destination, *options.for_directories)
            self._copy_below(picked.tree, picked.node, target, options, target)
            return
        if options.unpack and picked.is_local:
            archive = open_archive_tree(picked.tree, picked.node, self.scratch)
            if archive is not None:
                self._opened.append(archive)
                target = self.ensure_directory(destination, options.uid, options.gid)
                archive_root = archive.find("")
                assert archive_root is not None
                unpacked = replace(options, mode="", keep_owner=not options.has_owner)
                self._copy_below(archive, archive_root, target, unpacked, target)
                return
        if destination.endswith("/") or self.is_directory(destination):
            target = f"{self.ensure_directory(destination, *options.for_directories)}/{picked.name}"
        else:
            parent, _, name = destination.rpartition("/")
            target = f"{self.ensure_directory(parent, *options.for_directories)}/{name}"
            # A destination that is a link is followed.
            target = self._resolved(target)
        self._put(
            target.lstrip("/"), self._apply_options(picked.node, options), picked.tree, picked.node
        )

    def _create_parents(self, picked: CopySource, destination: str, options: CopyOptions) -> str:
        """Create the directories that --parents preserves, with the source's metadata."""
        top = destination.rstrip("/")
        self.ensure_directory(top, *options.for_directories)
        for relative_path, path in picked.folders:
            real = self._resolved(f"{top}/{relative_path}")
            node = picked.tree.find(path)
            if node is not None and self._existing(real) is None:
                self._members[real] = _Member(
                    replace(self._apply_options(node, options), name=real)
                )
        return f"{top}/{picked.folders[-1][0]}/"

    def _copy_below(
        self, tree: SourceTree, directory: TreeNode, target: str, options: CopyOptions, root: str
    ) -> None:
        """Copy the contents of `directory` to `target`; `root` is the whole tree's destination."""
        for child in tree.children(directory):
            name = child.path.rpartition("/")[2]
            path = f"{target}/{name}".lstrip("/")
            if not child.is_dir:
                entry = self._apply_options(child, options)
                if child.entry.kind == "link" and options.keep_owner:
                    parts = [part for part in child.entry.link.split("/") if part not in ("", ".")]
                    entry = replace(child.entry, link="/".join([*filter(None, [root]), *parts]))
                file = (root, tree.identity(child)) if entry.kind == "file" else None
                self._put(path, entry, tree, child, file)
                continue
            real = self._resolved(path)
            existing = self._existing(real)
            if existing is not None and existing.kind != "dir":
                raise InvalidParameter(f"cannot copy to non-directory: /{real}")
            self.ensure_directory(target)
            self._members[real] = _Member(replace(self._apply_options(child, options), name=real))
            self._copy_below(tree, child, real, options, root)

    def _apply_options(self, node: TreeNode, options: CopyOptions) -> TarEntry:
        entry = node.entry
        if entry.kind == "link":  # copying one hard link yields a regular file
            entry = replace(entry, kind="file", link="")
        if options.mode and entry.kind != "symlink":
            is_dir = entry.kind == "dir"
            mode = changed_mode(options.mode, entry.mode, is_folder=is_dir)
            entry = replace(entry, mode=mode)
        if options.keep_owner or (entry.uid, entry.gid) == (options.uid, options.gid):
            return entry
        return replace(entry, uid=options.uid, gid=options.gid)

    # -- the result --------------------------------------------------------------------------

    def write(self, write: Callable[[bytes], object], *, clamp_ns: int | None = None) -> None:
        """Write the layer as a sorted tar, with hard links after the files they refer to."""
        writer = TarWriter(write)
        paths = sorted(self._members, key=os.fsencode)
        links = [path for path in paths if self._members[path].entry.kind == "link"]
        first_paths: dict[object, str] = {}
        for path in [path for path in paths if self._members[path].entry.kind != "link"] + links:
            member = self._members[path]
            entry = member.entry
            if clamp_ns is not None and entry.mtime_ns > clamp_ns:
                entry = replace(entry, mtime_ns=clamp_ns)
            link_target = path if member.file is None else first_paths.setdefault(member.file, path)
            if link_target != path:
                writer.add(replace(entry, kind="link", link=link_target, size=0, xattrs={}))
                continue
            content: Iterable[tuple[int, bytes]] = ()
            if entry.kind == "file" and member.tree is not None and member.node is not None:
                entry.size = member.tree.size(member.node)  # a hard link has none of its own
                content = member.tree.content(member.node)
            writer.add(entry, content)
        writer.close()
