"""Selection of the source files of COPY and ADD: wildcards, `--parents` and `--exclude`."""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from itertools import takewhile

from labkit.base.dockerapi.dockerignore import IgnoreRules, pattern_to_regex
from labkit.base.errors import NotFound
from labkit.host.image.builder.source_trees import FilteredTree, SourceTree, TreeNode

_WILDCARD = re.compile(r"[*?\[\\]")


@dataclass(frozen=True, slots=True)
class CopySource:
    """One source of a COPY or ADD: a node and its tree. ADD may unpack it if `is_local`.

    `folders` are the directories that --parents preserves: (path below the destination, path in the
    tree).
    """

    tree: SourceTree
    node: TreeNode
    name: str
    is_local: bool = True
    folders: tuple[tuple[str, str], ...] = ()
    is_in_context: bool = False


def select_sources(tree: SourceTree, source: str, *, word: str, where: str) -> list[CopySource]:
    """Return the nodes that one source argument names; a pattern may match none.

    Raises NotFound.
    """
    path = posixpath.normpath(f"/{source}").lstrip("/")  # `..` stops at the root
    parts = [part for part in path.split("/") if part]
    directory = "/".join(takewhile(lambda part: not _WILDCARD.search(part), parts))
    if directory != path and tree.find(directory) is not None:
        matches = _matching(tree, "/".join(parts))
        return [CopySource(tree, node, node.path.rpartition("/")[2]) for node in matches]
    node = tree.find(path)
    if node is None:
        hint = "paths are relative to the build context; .dockerignore may exclude it"
        if posixpath.normpath(source).startswith("../"):
            hint = "only files inside the build context can be copied; use a parent directory as "
            hint += "the context"
        raise NotFound(
            f"{word} failed: file not found in {where}: stat {source}: file does not exist",
            hint=hint,
        )
    return [CopySource(tree, node, parts[-1] if parts else "")]


def _matching(tree: SourceTree, pattern: str) -> Iterator[TreeNode]:
    """Yield the matches depth first, one level per component; `**` matches any number of levels."""
    root = tree.find("")
    if root is None:
        return
    parts = pattern.split("/")

    def match_below(directory: TreeNode, index: int) -> Iterator[TreeNode]:
        if parts[index] == "**" and index + 1 < len(parts):
            yield from match_below(directory, index + 1)
            for child in tree.children(directory):
                if child.is_dir:
                    yield from match_below(child, index)
            return
        regex = pattern_to_regex(parts[index], deep=False)
        for child in tree.children(directory):
            if not regex.match(child.path.rpartition("/")[2]):
                continue
            resolved = tree.find(child.path)
            if resolved is None:
                continue
            if index + 1 == len(parts):
                # A link keeps its own name but has its target's content.
                yield replace(resolved, path=child.path)
            elif resolved.is_dir:
                yield from match_below(resolved, index + 1)

    yield from match_below(root, 0)


def select_with_parents(
    tree: SourceTree, source: str, *, word: str, where: str
) -> list[CopySource]:
    """Select sources for --parents, which preserves their directories after any `/./`."""
    prefix, pivot, _ = source.partition("/./")
    base = "/".join(part for part in prefix.split("/") if part not in ("", ".")) if pivot else ""
    sources: dict[str, CopySource] = {}
    for selected in select_sources(tree, source, word=word, where=where):
        path = selected.node.path
        relative = path.removeprefix(f"{base}/") if base and path != base else path
        parts = relative.split("/") if relative and path != base else []
        parent_parts = parts if selected.node.is_dir else parts[:-1]
        names = ["/".join(parent_parts[:length]) for length in range(1, len(parent_parts) + 1)]
        parents = tuple((name, f"{base}/{name}" if base else name) for name in names)
        sources.setdefault(path, replace(selected, folders=parents))
    return list(sources.values())


def apply_excludes(picked: list[CopySource], patterns: tuple[str, ...]) -> list[CopySource]:
    """Remove the files that --exclude matches.

    Patterns are relative to each source directory or, with --parents, to the destination. As in
    BuildKit, a source that is itself a file is therefore copied in any case.
    """
    rules = IgnoreRules("\n".join(patterns))
    if not rules:
        return picked
    remaining = []
    for source in picked:
        parent_path = source.folders[-1][0] if source.folders else ""
        if not source.node.is_dir:
            if not (parent_path and rules.excludes(f"{parent_path}/{source.name}")):
                remaining.append(source)
            continue
        root = (
            source.node.path.removesuffix(parent_path).rstrip("/")
            if parent_path
            else source.node.path
        )
        remaining.append(replace(source, tree=FilteredTree(source.tree, root, rules)))
    return remaining
