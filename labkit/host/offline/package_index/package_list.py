"""The index files of a Debian repository: `Packages`, and the `Release` that holds its hash."""

from __future__ import annotations

import hashlib
import re
import zlib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from email.utils import formatdate
from pathlib import Path
from typing import IO

from labkit.base.dockerapi.ids import new_id

_BLOCK = 1 << 20
# Fields that apt does not need: hashes other than SHA-256, translation keys and tags.
_UNUSED = re.compile(rb"\n(?:MD5sum|SHA1|SHA512|Description-md5|Tag):.*(?:\n[ \t].*)*")
_FILENAME = re.compile(rb"\nFilename: *(?:\./)?(\S+)")
_NAMES = re.compile(rb"^(Package|Version|Architecture): *(\S+)", re.MULTILINE)
_HASH = re.compile(rb"\nSHA256: *([0-9a-f]{64})(?=\n|\Z)")


@dataclass(frozen=True, slots=True)
class PackageList:
    """A written package list: the SHA-256 and size of the gzip file, and of its text."""

    packed: str
    packed_size: int
    text: str
    text_size: int


def paragraphs(text: IO[bytes]) -> Iterator[bytes]:
    """Yield the package paragraphs of an upstream list, without the fields that apt ignores."""
    rest = b""
    while block := text.read(_BLOCK):
        complete, end, rest = (rest + block).rpartition(b"\n\n")
        if end:
            yield from _UNUSED.sub(b"", complete).split(b"\n\n")
    yield from _UNUSED.sub(b"", rest).split(b"\n\n")


def relocate_paragraph(paragraph: bytes, archive: str) -> bytes:
    """Return a paragraph with its Filename rewritten to our repository.

    Returns b"" if it has no SHA-256, because its download could not be verified.
    """
    filename, digest = _FILENAME.search(paragraph), _HASH.search(paragraph)
    if filename is None or digest is None:
        return b""
    pool_path = b"pool/%s/%s/%s" % (archive.encode(), digest[1], filename[1])
    return b"%s%s%s\n\n" % (
        paragraph[: filename.start(1)],
        pool_path,
        paragraph[filename.end(1) :].rstrip(),
    )


def file_name(paragraph: bytes) -> str:
    """Return a package's file name in apt's cache, such as `gcc_4%3a12.2.0-3_amd64.deb`."""
    fields = dict(_NAMES.findall(paragraph))
    name = b"_".join(fields.get(key, b"") for key in (b"Package", b"Version", b"Architecture"))
    return f"{name.replace(b':', b'%3a').decode(errors='replace')}.deb"


def write_list(packages: Iterable[bytes], folder: Path) -> PackageList:
    """Write a gzip-compressed package list to `folder`, as HASH.gz."""
    folder.mkdir(parents=True, exist_ok=True)
    temporary = folder / f".{new_id()}"  # not `replacing`: the name is known only at the end
    # Level 1 is enough, because the list never leaves this host.
    deflate = zlib.compressobj(1, wbits=31)
    text, packed = hashlib.sha256(), hashlib.sha256()
    text_size = packed_size = 0
    try:
        with open(temporary, "xb") as file:

            def write(data: bytes) -> None:
                nonlocal packed_size
                packed_size += len(data)
                packed.update(data)
                file.write(data)

            for block in _blocks(packages):
                text_size += len(block)
                text.update(block)
                write(deflate.compress(block))
            write(deflate.flush())
        temporary.rename(folder / f"{packed.hexdigest()}.gz")
    finally:
        temporary.unlink(missing_ok=True)
    return PackageList(packed.hexdigest(), packed_size, text.hexdigest(), text_size)


def _blocks(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Join small chunks into large blocks, to reduce the number of calls."""
    buffer: list[bytes] = []
    size = 0
    for chunk in chunks:
        buffer.append(chunk)
        size += len(chunk)
        if size >= _BLOCK:
            yield b"".join(buffer)
            buffer, size = [], 0
    yield b"".join(buffer)


def release(found: PackageList, architecture: str) -> bytes:
    """Return the `Release` file of a repository that has only this list."""
    path = f"main/binary-{architecture}/Packages"
    return (
        "Origin: labkit\nLabel: labkit\nSuite: lab\nCodename: lab\n"
        f"Date: {formatdate(usegmt=True)}\nArchitectures: {architecture}\nComponents: main\n"
        "Acquire-By-Hash: yes\nSHA256:\n"
        f" {found.text} {found.text_size} {path}\n"
        f" {found.packed} {found.packed_size} {path}.gz\n"
    ).encode()
