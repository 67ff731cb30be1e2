"""The mounts of `RUN --mount`, which leave no trace in the layer."""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from labkit.base.errors import NotFound
from labkit.base.files.directories import open_directory
from labkit.host.image.builder.dockerfile.instructions import RunMount
from labkit.host.image.builder.ports import BuildMount
from labkit.host.image.builder.source_trees import SourceTree, TreeNode, UnionTree, resolve
from labkit.host.image.confined_fs import discard_tree, open_in_root
from labkit.host.image.layers.apply import LayerApplier
from labkit.host.image.tar.entry import TarEntry
from labkit.host.isolation.spec import RootSpec


def copy_bind_source(tree: SourceTree, mount: RunMount, folder: Path, *, where: str) -> Path:
    """Make a private copy of `mount.source` (or the whole tree) for a bind; return its path."""
    node = tree.find(mount.source)
    if node is None:
        raise NotFound(f"RUN --mount failed: file not found in {where}: stat {mount.source}")
    target = folder / "source"
    if node.is_dir:
        target.mkdir()
    fd = open_directory(target if node.is_dir else folder)
    try:
        with LayerApplier(fd, deletions="merge") as applier:
            if node.is_dir:
                _copy_below(applier, tree, node, "")
            else:
                applier.add(_named(node.entry, "source"), tree.content(node))
            applier.finish()
    finally:
        os.close(fd)
    return target


def _named(entry: TarEntry, name: str) -> TarEntry:
    from dataclasses import replace

    return replace(entry, name=name, kind="file" if entry.kind == "link" else entry.kind)


def _copy_below(applier: LayerApplier, tree: SourceTree, directory: TreeNode, prefix: str) -> None:
    for child in tree.children(directory):
        name = child.path.rpartition("/")[2]
        path = f"{prefix}/{name}" if prefix else name
        is_file = child.entry.kind in ("file", "link")
        applier.add(_named(child.entry, path), tree.content(child) if is_file else ())
        if child.is_dir:
            _copy_below(applier, tree, child, path)


@contextmanager
def mount_points_removed(root: RootSpec, mounts: list[BuildMount]) -> Iterator[None]:
    """On exit, remove the mount points created for a step, so that they are not in its layer."""
    upper = root.upper or root.path
    assert upper is not None
    missing = _missing([*root.lowers] or [upper], [mount.target for mount in mounts])
    yield
    fd = open_directory(upper)
    try:
        for path in missing:
            _remove_empty(fd, path)
    finally:
        os.close(fd)


def _missing(layers: list[Path], targets: list[str]) -> list[str]:
    """Return the paths leading to `targets` that the image lacks, deepest first."""
    missing: set[str] = set()
    tree = UnionTree(layers)
    try:
        for target in targets:
            parts = resolve([part for part in target.split("/") if part], tree.link_text)
            for length in range(1, len(parts) + 1):
                path = "/".join(parts[:length])
                if tree.find(path, follow=False) is None:
                    missing.add(path)
    finally:
        tree.close()
    return sorted(missing, key=lambda path: path.count("/"), reverse=True)


def _remove_empty(root_fd: int, path: str) -> None:
    parent_path, _, name = path.rpartition("/")
    with suppress(OSError):
        # The step may have replaced a parent with a symlink that leads out of its root.
        parent = open_in_root(root_fd, parent_path or ".", os.O_RDONLY | os.O_DIRECTORY)
        try:
            status = os.stat(name, dir_fd=parent, follow_symlinks=False)
            if stat.S_ISDIR(status.st_mode):
                os.rmdir(name, dir_fd=parent)
            elif stat.S_ISREG(status.st_mode) and not status.st_size:
                os.unlink(name, dir_fd=parent)
        finally:
            os.close(parent)


def discard(folder: Path) -> None:
    """Remove a step's scratch directory."""
    discard_tree(folder)
