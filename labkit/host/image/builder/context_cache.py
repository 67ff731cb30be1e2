"""The files of recent build contexts, which a client need not read and send again.

buildx lists its files, and is asked for those that are not `held`.

labkit's client asks for an offer: the files that the engine holds of its directory, each with the
stamp that the client gave it. It leaves out the files whose stamp is unchanged. The archive's last
member, named after the offer, lists the stamps of all files, whether they were sent or not.

The contents stay in the unnamed spool files of the builds that received them, so nothing is left
on the disk when the daemon ends.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.types import JsonDict
from labkit.host.image.builder.build_state import in_thread
from labkit.host.image.builder.source_trees import Spool, SpooledTree, TreeNode
from labkit.host.image.tar.reader import ByteSource

_IDLE_S = 30 * 60
"""How long a context is held after its last build, and an offer that no build has taken."""
_DIRECTORIES_MAX = 16
_FILES_MAX = 250_000
_BYTES_MAX = 1 << 30
_SPOOLS_MAX = 8
"""For each directory, because each spool takes a file descriptor."""
_FILE_COST_BYTES = 4096
"""Sending a file at all costs about as much as this much content."""
_WASTE_MAX = 4


@dataclass(frozen=True, slots=True)
class HeldFiles:
    """The held files of one directory, and their stamps, by path."""

    nodes: dict[str, TreeNode]
    stamps: dict[str, str]
    size: int = 0


_EMPTY = HeldFiles({}, {})


class ContextCache:
    """The held contexts of one engine. It is used on the event loop."""

    def __init__(self) -> None:
        self._contexts: dict[str, HeldFiles] = {}
        self._offers: dict[str, HeldFiles] = {}
        self._timers: dict[str, asyncio.TimerHandle] = {}

    def held(self, directory: str) -> HeldFiles:
        """Return what is held of a directory."""
        return self._contexts.get(directory, _EMPTY)

    def offer(self, directory: str) -> JsonDict:
        """Return the stamps of a directory's files, which stay until a build takes the offer."""
        name = f".labkit-stamps.{new_id()}"
        self._offers[name] = self.held(directory)
        self._expire_later(name)
        return {"name": name, "stamps": self._offers[name].stamps}

    async def read(
        self, archive: ByteSource, scratch: Path, directory: str, offer: str
    ) -> SpooledTree:
        """Read an archive, complete it from an offer, and hold its files for the next build."""
        offered = self._offers.get(offer)
        self._drop(offer)
        if offered is None:
            raise Conflict(
                "cannot read the build context: the engine no longer holds its unchanged files",
                hint="run the build again",
            )
        tree, context = await in_thread(_complete, archive, scratch, offer, offered)
        self.hold(directory, context)
        return tree

    def hold(self, directory: str, context: HeldFiles) -> None:
        """Hold a directory's files for its next build, unless they are too many."""
        self._drop(directory)
        if not _is_too_much([context]):
            self._contexts[directory] = context
            self._expire_later(directory)
        while _is_too_much(list(self._contexts.values())):
            self._drop(next(iter(self._contexts)))

    def clear(self) -> None:
        """Release all contexts. An offer stays valid, because its build may be under way."""
        for directory in list(self._contexts):
            self._drop(directory)

    def close(self) -> None:
        """Release all contexts and offers."""
        for key in list(self._timers):
            self._drop(key)

    def _expire_later(self, key: str) -> None:
        self._timers[key] = asyncio.get_running_loop().call_later(_IDLE_S, self._drop, key)

    def _drop(self, key: str) -> None:
        self._contexts.pop(key, None)
        self._offers.pop(key, None)
        if timer := self._timers.pop(key, None):
            timer.cancel()


def _is_too_much(contexts: list[HeldFiles]) -> bool:
    return (
        len(contexts) > _DIRECTORIES_MAX
        or sum(len(context.nodes) for context in contexts) > _FILES_MAX
        or sum(context.size for context in contexts) > _BYTES_MAX
    )


def _complete(
    archive: ByteSource, scratch: Path, offer: str, offered: HeldFiles
) -> tuple[SpooledTree, HeldFiles]:
    """Return the whole context, and the part of it to hold."""
    tree = SpooledTree.from_tar(archive, scratch)
    try:
        stamps = _take_stamps(tree, offer)
        nodes = {}
        for path, stamp in stamps.items():
            node = tree.node_at(path)
            if node is None and offered.stamps.get(path) == stamp:
                node = tree.insert(offered.nodes[path])
            if node is None or node.entry.kind != "file":
                raise InvalidParameter(f"cannot read the build context: {path} was not sent")
            nodes[path] = node
    except BaseException:
        tree.close()
        raise
    return tree, files_to_hold(nodes, stamps)


def files_to_hold(nodes: dict[str, TreeNode], stamps: dict[str, str]) -> HeldFiles:
    """Select the files that are worth holding, and keep their spools open beyond their trees."""
    spools = _spools_to_hold(nodes)
    for spool in spools:
        spool.is_shared = True
    nodes = {path: node for path, node in nodes.items() if node.spool in spools}
    size = sum(spool.size for spool in spools)
    return HeldFiles(nodes, {path: stamps[path] for path in nodes}, size)


def _take_stamps(tree: SpooledTree, name: str) -> dict[str, str]:
    """Remove the list from the tree, and return it. Each path and stamp ends with a NUL byte."""
    node = tree.node_at(name)
    if node is None:
        raise InvalidParameter("cannot read the build context: it ends before its list of files")
    text = b"".join(data for _, data in tree.content(node)).decode("utf-8", "surrogateescape")
    tree.remove(name)
    fields = text.split("\0")
    return dict(zip(fields[::2], fields[1::2], strict=False))


def _spools_to_hold(nodes: dict[str, TreeNode]) -> list[Spool]:
    """Return the spools that save the most work. The files of the others are sent again."""
    saved = Counter[Spool]()
    for node in nodes.values():
        assert node.spool is not None
        saved[node.spool] += node.entry.size + _FILE_COST_BYTES
    # A spool of mostly replaced files would waste the disk.
    useful = [spool for spool, size in saved.most_common() if size * _WASTE_MAX >= spool.size]
    return useful[:_SPOOLS_MAX]
