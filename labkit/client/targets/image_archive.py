"""An index of the files in each layer of an image, read from the stream of `docker save`.

Nothing is unpacked or written to disk.
"""

from __future__ import annotations

import hashlib
import io
import json
import posixpath
import stat
import tarfile
from collections.abc import Iterator
from typing import IO, NamedTuple, cast

from labkit.base.errors import Unsupported
from labkit.base.types import JsonDict

_ENTRIES_MAX = 1_000_000
_JSON_BYTES_MAX = 8 << 20
_TYPES = {
    tarfile.DIRTYPE: stat.S_IFDIR,
    tarfile.SYMTYPE: stat.S_IFLNK,
    tarfile.FIFOTYPE: stat.S_IFIFO,
    tarfile.CHRTYPE: stat.S_IFCHR,
    tarfile.BLKTYPE: stat.S_IFBLK,
}


class FileEntry(NamedTuple):
    """A file's metadata. `content` is a digest, and `names` counts its hard links."""

    mode: int
    size: int = 0
    uid: int = 0
    gid: int = 0
    mtime: float = 0
    link: str = ""
    content: bytes = b""
    names: int = 1


LayerIndex = dict[str, FileEntry]
"""The entries of a layer by absolute path, including whiteouts under their names in a tar."""


class SavedImage(NamedTuple):
    """An image's configuration and its layers, lowest first."""

    config: JsonDict
    layers: list[LayerIndex]


def read_saved_image(stream: IO[bytes]) -> SavedImage:
    """Index the first image of an archive. Raises Unsupported if it is too large or unreadable."""
    documents: dict[str, bytes] = {}
    layers: dict[str, LayerIndex] = {}
    links: dict[str, str] = {}
    budget = _ENTRIES_MAX
    try:
        with tarfile.open(fileobj=stream, mode="r|") as archive:
            for member in archive:
                if member.issym():  # a repeated layer
                    target = posixpath.join(posixpath.dirname(member.name), member.linkname)
                    links[member.name] = posixpath.normpath(target)
                if not member.isreg() or member.name.endswith("VERSION"):
                    continue
                file = cast("io.BufferedReader", archive.extractfile(member))
                if file.peek(2).lstrip().startswith((b'{"', b"[{", b"{\n", b"{}")):
                    documents[member.name] = file.read(_JSON_BYTES_MAX)
                else:
                    layers[member.name] = _index(file, budget)
                    budget -= len(layers[member.name])
    except tarfile.TarError as error:
        raise Unsupported(
            f"cannot read the layers of this image: {error}",
            hint="layers that are compressed with zstd are not supported",
        ) from None
    manifest = json.loads(documents["manifest.json"])[0]
    return SavedImage(
        json.loads(documents[manifest["Config"]]),
        [layers[links.get(name, name)] for name in manifest["Layers"] or ()],
    )


def _index(file: IO[bytes], budget: int) -> LayerIndex:
    entries: LayerIndex = {}
    hard_links: dict[str, list[str]] = {}
    for count, (member, content) in enumerate(_members(file)):
        if count >= budget:
            raise Unsupported(f"cannot show an image with more than {_ENTRIES_MAX} files")
        path = absolute_path(member.name)
        if member.islnk():
            hard_links.setdefault(absolute_path(member.linkname), []).append(path)
        size = len(member.linkname) if member.issym() else member.size
        mode = _TYPES.get(member.type, stat.S_IFREG) | stat.S_IMODE(member.mode)
        entries[path] = FileEntry(
            mode, size, member.uid, member.gid, member.mtime, member.linkname, content
        )
    for target, paths in hard_links.items():
        if target in entries:
            shared = entries[target]._replace(names=len(paths) + 1)
            entries.update(dict.fromkeys((target, *paths), shared))
    entries.pop("/", None)
    return entries


def _members(file: IO[bytes]) -> Iterator[tuple[tarfile.TarInfo, bytes]]:
    with tarfile.open(fileobj=file, mode="r|*") as layer:
        for member in layer:
            # A sparse file may claim any size, so it is not read.
            content = layer.extractfile(member) if member.isreg() and not member.sparse else None
            digest = hashlib.sha256()
            while content is not None and (chunk := content.read(1 << 18)):
                digest.update(chunk)
            yield member, digest.digest()


def absolute_path(name: str) -> str:
    """Return a member's name as a normalized path with one leading slash."""
    return posixpath.normpath("/" + name.lstrip("/"))
