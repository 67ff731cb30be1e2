"""Export of a stack of layers as one tar of the merged tree, without whiteouts."""

from __future__ import annotations

from collections.abc import Collection

from labkit.host.image.layers.diff import TreeArchiver
from labkit.host.image.layers.union import UnionEntry, UnionView
from labkit.host.image.tar.writer import TarWriter


def write_union(
    tree: UnionView, writer: TarWriter, *, only_name: str = "", pruned: Collection[str] = ()
) -> None:
    """Write the merged tree in sorted order, preserving hard links within a layer.

    `only_name` selects the entries of one base name. Directories named in `pruned` are not entered.
    """
    archiver = TreeArchiver(writer)
    stack: list[tuple[str, UnionEntry, list[str]]] = [("", tree.root, tree.names(tree.root)[::-1])]
    while stack:
        path, directory, names = stack[-1]
        if not names:
            stack.pop()
            continue
        name = names.pop()
        child = tree.child(directory, name)
        if child is None:
            continue  # a running container removed it meanwhile
        child_path = f"{path}/{name}" if path else name
        if only_name in ("", name):
            archiver.add(child_path, child.stat, child.dir_fd, name)
        if child.is_dir and name not in pruned:
            stack.append((child_path, child, tree.names(child)[::-1]))
