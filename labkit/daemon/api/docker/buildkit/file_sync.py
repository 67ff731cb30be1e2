"""The transfer of a directory, in the protocol of BuildKit's fsutil.

The sender lists every entry in a STAT packet, and ends the list with an empty one. The receiver
requests the files that it lacks, by their position in the list. Their DATA packets are interleaved,
and each file ends with an empty one. The receiver then sends FIN, and the sender repeats it.

Nothing is unpacked: names and links exist only in a SpooledTree, so none can lead out of it.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import time
from collections.abc import Sequence
from dataclasses import dataclass, field

from grpclib.exceptions import StreamTerminatedError

from labkit.base.errors import InvalidParameter
from labkit.daemon.api.docker.buildkit import messages
from labkit.daemon.api.docker.buildkit.messages import Message
from labkit.daemon.api.docker.buildkit.session import MessageStream, Session, encode_metadata
from labkit.host.image.builder.context_cache import HeldFiles
from labkit.host.image.builder.source_trees import SpooledTree, TreeNode
from labkit.host.image.tar.entry import Kind, TarEntry

_STAT, _REQUEST, _DATA, _FIN, _ERROR = range(5)
# Go's io/fs.FileMode has its own bits for all but the permissions.
_KINDS: dict[int, Kind] = {
    0: "file",
    1 << 31: "dir",
    1 << 27: "symlink",
    1 << 26: "block",
    1 << 26 | 1 << 21: "char",
    1 << 25: "fifo",
}
_KIND_BITS = {kind: bits for bits, kind in _KINDS.items()}
_KIND_MASK = 1 << 31 | 1 << 27 | 1 << 26 | 1 << 25 | 1 << 24 | 1 << 21 | 1 << 19
_SPECIAL_BITS = {0o4000: 1 << 23, 0o2000: 1 << 22, 0o1000: 1 << 20}
_CAPABILITIES = "security.capability"
"""The only extended attribute that is kept. Others, such as SELinux's, describe the machine."""
_FILE_BYTES_MAX = 1 << 40
_ENTRIES_MAX = 2_000_000
_PATH_BYTES_MAX = 4096
_REQUESTS_AT_ONCE = 200
_FEW_FILES = 100
_SMALL_BYTES = 1 << 16
_SECOND_NS = 1_000_000_000


@dataclass(slots=True)
class _Incoming:
    """A requested file. `stamp` is "" if the next build must not rely on it."""

    entry: TarEntry
    stamp: str
    node: TreeNode | None = None
    received: int = 0
    digest: hashlib._Hash = field(default_factory=hashlib.sha256)


class Receiver:
    """The receiver of one directory into `tree`. It does not request the files that are `held`."""

    def __init__(self, tree: SpooledTree, held: HeldFiles) -> None:
        self._tree, self._held = tree, held
        self._started_ns = time.time_ns()
        self._incoming: dict[int, _Incoming] = {}
        self._files = HeldFiles({}, {})
        """The files that can be held for the next build. A file's stamp is its STAT packet."""
        self.received_bytes = 0

    async def receive(
        self, session: Session, name: str, paths: Sequence[str], excludes: Sequence[str] = ()
    ) -> None:
        """Receive `paths` of the client's directory `name`, or all of it. Raises LabkitError."""
        metadata = [
            *encode_metadata("dir-name", [name]),
            *encode_metadata("followpaths", paths),
            *encode_metadata("exclude-patterns", excludes),
        ]
        method = "/moby.filesync.v1.FileSync/DiffCopy"
        async with session.stream(method, metadata) as stream:
            await self._receive_list(stream)
            # The client stops reading requests while its answers are not read.
            requesting = asyncio.create_task(_request(stream, list(self._incoming)))
            try:
                while self._incoming:
                    self._add_data(await _next_packet(stream, _DATA))
            finally:
                requesting.cancel()
                await asyncio.gather(requesting, return_exceptions=True)
            await stream.send_message(messages.Packet(type=_FIN), end=True)
            await _next_packet(stream, _FIN)

    def worth_holding(self) -> HeldFiles:
        """Return the received and reused files that the next build should not request.

        A stamp lacks the inode, and a client names a directory only by its base name. So
        v1/app/VERSION and v2/app/VERSION from one zip file look alike, as they do to Docker. A few
        small files cost nothing to send, and are therefore never held.
        """
        nodes, stamps = self._files.nodes, self._files.stamps
        if len(nodes) > _FEW_FILES:
            return self._files
        large = {path: node for path, node in nodes.items() if node.entry.size > _SMALL_BYTES}
        return HeldFiles(large, {path: stamps[path] for path in large})

    async def _receive_list(self, stream: MessageStream) -> None:
        held = {stamp: self._held.nodes[path] for path, stamp in self._held.stamps.items()}
        for position in range(_ENTRIES_MAX + 1):
            data = await _next_message(stream)
            stamp = data.decode("latin-1")
            if node := held.get(stamp):
                self._keep(self._tree.insert(node), stamp)
                continue
            stat = _parse_packet(data, _STAT).stat
            if not stat.path:
                return
            if (entry := _entry_of(stat)) is None:
                continue
            if entry.kind == "file":
                is_settled = _is_settled(entry.mtime_ns, self._started_ns)
                self._incoming[position] = _Incoming(entry, stamp if is_settled else "")
            else:
                self._tree.add(entry.name, entry)
        raise InvalidParameter(
            f"cannot read the build context: it has over {_ENTRIES_MAX:,} files",
            hint="list the directories that the build does not need in .dockerignore",
        )

    def _add_data(self, packet: Message) -> None:
        file, data = self._incoming.get(packet.id), packet.data
        if file is None:
            raise InvalidParameter("the client sent a file that was not requested")
        if file.node is None:
            file.node = self._tree.reserve(file.entry)
        node, size = file.node, file.entry.size
        if data:
            # Of a file that is growing, such as a log, this keeps what it held when it was listed.
            wanted = data[: max(size - file.received, 0)]
            assert node.spool is not None
            node.spool.write(node.offset + min(file.received, size), wanted)
            file.digest.update(wanted)
            file.received += len(data)
            self.received_bytes += len(data)
            return
        if file.received < size:  # the client also sends a file that it cannot open as empty
            raise InvalidParameter(
                f"cannot read {node.path}: the client sent {file.received} of its {size} bytes",
                hint="check that you may read it, and that nothing changes it during the build",
            )
        del self._incoming[packet.id]
        node.digest = file.digest.hexdigest()
        if file.stamp and file.received == size:
            self._keep(node, file.stamp)

    def _keep(self, node: TreeNode, stamp: str) -> None:
        self._files.nodes[node.path], self._files.stamps[node.path] = node, stamp


def _is_settled(mtime_ns: int, now_ns: int) -> bool:
    """Return whether another write would change a file's time, given the ticks of its clock."""
    tick_ns = _SECOND_NS // 50 if mtime_ns % _SECOND_NS else 2 * _SECOND_NS
    return mtime_ns < now_ns - tick_ns


def _entry_of(stat: Message) -> TarEntry | None:
    """Return a listed file's entry, or None for a socket. Raises InvalidParameter."""
    path = os.fsdecode(stat.path)
    is_clean = {"", ".", ".."}.isdisjoint(path.split("/")) and b"\0" not in stat.path + stat.link
    if not is_clean or max(len(stat.path), len(stat.link)) > _PATH_BYTES_MAX:
        raise InvalidParameter(f"cannot read the build context: {path[:200]!r} is an invalid path")
    kind = _KINDS.get(stat.mode & _KIND_MASK)
    if kind is None:
        return None
    if kind == "file" and stat.link:
        kind = "link"
    size = stat.size if kind == "file" else 0
    if not 0 <= size <= _FILE_BYTES_MAX:
        raise InvalidParameter(f"cannot read {path}: a file of the context may have at most 1 TiB")
    mode = stat.mode & 0o777 | sum(unix for unix, go in _SPECIAL_BITS.items() if stat.mode & go)
    entry = TarEntry(path, kind, mode, 0, 0, stat.mtime_ns, size, os.fsdecode(stat.link))
    if kind in ("block", "char"):
        entry.major, entry.minor = stat.major, stat.minor
    if _CAPABILITIES in stat.xattrs:
        entry.xattrs = {_CAPABILITIES: stat.xattrs[_CAPABILITIES]}
    return entry


async def _request(stream: MessageStream, positions: list[int]) -> None:
    for count, position in enumerate(positions, 1):
        await stream.send_message(messages.Packet(type=_REQUEST, id=position))
        if not count % _REQUESTS_AT_ONCE:
            await asyncio.sleep(0)  # sending alone would never let the daemon do other work


async def _next_message(stream: MessageStream) -> bytes:
    data = await stream.recv_message()
    if data is None:
        raise StreamTerminatedError  # grpclib replaces it with the client's reason
    return data


async def _next_packet(stream: MessageStream, *types: int) -> Message:
    return _parse_packet(await _next_message(stream), *types)


def _parse_packet(data: bytes, *types: int) -> Message:
    """Return a packet, which must have one of `types`. Raises LabkitError and DecodeError."""
    packet = messages.Packet.FromString(data)
    if packet.type in types:
        return packet
    if packet.type == _ERROR:
        raise InvalidParameter(f"error from the client: {packet.data.decode(errors='replace')}")
    raise InvalidParameter("the client broke off the transfer of files")


async def send_tree(stream: MessageStream, tree: SpooledTree) -> None:
    """Send a tree, for `--output DIRECTORY`. Raises LabkitError."""
    # The client expects the order of a walk, and a hard link after its target, as in the archive.
    paths = sorted(tree.paths(), key=lambda path: os.fsencode(path).split(b"/"))
    nodes = [node for path in paths if (node := tree.node_at(path))]
    for node in nodes:
        await stream.send_message(messages.Packet(type=_STAT, stat=_stat_of(node.entry)))
        await asyncio.sleep(0)
    await stream.send_message(messages.Packet(type=_STAT))
    while (packet := await _next_packet(stream, _REQUEST, _FIN)).type == _REQUEST:
        if not 0 <= packet.id < len(nodes):
            raise InvalidParameter("the client requested a file that was not listed")
        for _, data in tree.content(nodes[packet.id]):
            await stream.send_message(messages.Packet(type=_DATA, id=packet.id, data=data))
            await asyncio.sleep(0)
        await stream.send_message(messages.Packet(type=_DATA, id=packet.id))
    await stream.send_message(messages.Packet(type=_FIN), end=True)


def _stat_of(entry: TarEntry) -> Message:
    special = sum(go for unix, go in _SPECIAL_BITS.items() if entry.mode & unix)
    return messages.Stat(
        path=os.fsencode(entry.name),
        mode=_KIND_BITS.get(entry.kind, 0) | special | entry.mode & 0o777,
        size=entry.size,
        mtime_ns=entry.mtime_ns,
        link=os.fsencode(entry.link),
        major=entry.major,
        minor=entry.minor,
    )
