"""A streaming, strict tar reader for layers, with bounded memory use.

It reads what image tools write (POSIX ustar and pax, GNU long names, base-256 numbers, GNU and pax
sparse files) and rejects everything else with a one-line error. Formats: POSIX.1-2001 pax(1), the
GNU tar manual's "Basic Tar Format", and `SCHILY.xattr.*` as used by GNU tar and the OCI tools.
"""

from __future__ import annotations

import io
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final, Protocol

from labkit.base.errors import InvalidParameter
from labkit.host.image.tar.entry import Kind, TarEntry

BLOCK: Final = 512
_BUFFER_BYTES: Final = 1 << 18
_MAX_SECONDS: Final = 1 << 34  # what ext4 can store
_KINDS: Mapping[bytes, Kind] = {
    b"0": "file",
    b"\0": "file",
    b"7": "file",
    b"S": "file",
    b"1": "link",
    b"2": "symlink",
    b"3": "char",
    b"4": "block",
    b"5": "dir",
    b"6": "fifo",
}
_MAX_INT: Final = (1 << 63) - 1


class ByteSource(Protocol):
    """A stream whose `read` may return fewer bytes than requested, and b"" only at the end."""

    def read(self, size: int, /) -> bytes: ...


@dataclass(frozen=True, slots=True)
class TarLimits:
    """Limits on one archive, which only a tar bomb or a broken tool exceeds."""

    extended_header_bytes: int = 1 << 20
    """The maximum size of a pax header or long name; the same as in Go's archive/tar."""
    sparse_extents: int = 1 << 16
    entries: int = 4_000_000
    content_bytes: int = 256 << 30
    """The maximum total size of all file content."""
    trailing_bytes: int = 64 << 20
    """The maximum padding after the end-of-archive blocks."""


class _RawSource(io.RawIOBase):
    """A byte source as the stream that BufferedReader needs."""

    def __init__(self, source: ByteSource) -> None:
        self._source = source

    def readable(self) -> bool:
        return True

    def readinto(self, buffer: Any) -> int:
        data = self._source.read(len(buffer))
        buffer[: len(data)] = data
        return len(data)


class TarReader:
    """An iterator over the entries of a tar stream; `content()` yields the current one's data."""

    def __init__(self, source: ByteSource, limits: TarLimits | None = None) -> None:
        # Each member takes three small reads, and a source may decompress and hash on each.
        self._source = io.BufferedReader(_RawSource(source), _BUFFER_BYTES)
        self._limits = limits or TarLimits()
        self._unread = 0  # stored bytes of the current entry
        self._padding = 0
        self._count = 0
        self._total = 0

    def __iter__(self) -> Iterator[TarEntry]:
        while True:
            entry = self._next()
            if entry is None:
                return
            yield entry

    def content(self, chunk: int = 1 << 20) -> Iterator[tuple[int, bytes]]:
        """Yield (offset, bytes) of the current entry's data; holes are skipped."""
        for offset, length in self._extents:
            while length:
                data = self._source.read(min(chunk, length))
                if not data:
                    raise _corrupt_archive_error("it ends in the middle of a file")
                self._unread -= len(data)
                yield offset, data
                offset += len(data)
                length -= len(data)

    # -- one member ------------------------------------------------------------------------

    def _next(self) -> TarEntry | None:
        self._skip()
        pax: dict[str, bytes] = {}
        long_name: str | None = None
        long_link: str | None = None
        while True:
            header = self._read_header()
            if header is None:
                if pax or long_name is not None or long_link is not None:
                    raise _corrupt_archive_error("it ends after an extended header")
                return None
            flag = header[156:157]
            size = _checked_size(_number_field(header[124:136], "a size"), "a size")
            if flag == b"x":
                pax.update(_parse_pax(self._read_extended(size)))
            elif flag == b"g":
                self._read_extended(size)  # global defaults: Docker ignores them as well
            elif flag == b"L":
                long_name = _text_field(self._read_extended(size))
            elif flag == b"K":
                long_link = _text_field(self._read_extended(size))
            else:
                return self._entry(header, flag, size, pax, long_name, long_link)

    def _entry(
        self,
        header: bytes,
        flag: bytes,
        size: int,
        pax: dict[str, bytes],
        long_name: str | None,
        long_link: str | None,
    ) -> TarEntry:
        kind = _KINDS.get(flag)
        if kind is None:
            raise _corrupt_archive_error(f"unknown kind of member {flag!r}")
        name = _text_field(header[0:100])
        # Only POSIX headers have a name prefix; GNU's ("ustar ") keep other fields there.
        if header[257:263] == b"ustar\0" and header[345:346] != b"\0":
            name = f"{_text_field(header[345:500])}/{name}"
        name = long_name if long_name is not None else name
        entry = TarEntry(
            name=name,
            kind=kind,
            mode=_number_field(header[100:108], "a mode") & 0o7777,
            uid=_number_field(header[108:116], "an owner"),
            gid=_number_field(header[116:124], "a group"),
            mtime_ns=_number_field(header[136:148], "a time") * 1_000_000_000,
            link=long_link if long_link is not None else _text_field(header[157:257]),
            size=size,
        )
        if kind in ("char", "block"):
            entry.major = _number_field(header[329:337], "a device number")
            entry.minor = _number_field(header[337:345], "a device number")
        sparse = self._apply_pax(entry, pax)
        if kind == "file" and flag in (b"0", b"\0") and entry.name.endswith("/"):
            entry.kind = kind = "dir"  # how pre-POSIX tools wrote a directory
        stored = entry.size if kind == "file" else 0
        self._unread, self._padding = stored, -stored % BLOCK
        self._extents = [(0, stored)]
        if kind == "file" and flag == b"S":
            self._old_gnu_sparse(header, entry)
        elif kind == "file" and sparse:
            self._pax_sparse(pax, entry)
        elif kind != "file":
            entry.size = 0
        self._check(entry)
        return entry

    def _apply_pax(self, entry: TarEntry, pax: Mapping[str, bytes]) -> bool:
        """Override the header's fields with pax records; return whether the file is sparse."""
        xattrs: dict[str, bytes] = {}
        sparse = False
        for key, value in pax.items():
            text = value.decode("utf-8", "surrogateescape")
            if key == "path":
                entry.name = text
            elif key == "linkpath":
                entry.link = text
            elif key == "size":
                entry.size = _decimal(text, "a size")
            elif key == "uid":
                entry.uid = _decimal(text, "an owner")
            elif key == "gid":
                entry.gid = _decimal(text, "a group")
            elif key == "mtime":
                entry.mtime_ns = _pax_time_ns(text)
            elif key.startswith("SCHILY.xattr."):
                xattrs[key.removeprefix("SCHILY.xattr.")] = value
            elif key.startswith("GNU.sparse."):
                sparse = True
        entry.xattrs = xattrs
        return sparse

    def _check(self, entry: TarEntry) -> None:
        self._count += 1
        if self._count > self._limits.entries:
            raise _corrupt_archive_error(f"more than {self._limits.entries} members")
        self._total += self._unread
        if self._total > self._limits.content_bytes:
            raise _corrupt_archive_error(f"more than {self._limits.content_bytes} bytes of content")
        if "\0" in entry.name or "\0" in entry.link:
            raise _corrupt_archive_error("a name contains a NUL byte")
        if entry.xattrs and any("\0" in key for key in entry.xattrs):
            raise _corrupt_archive_error("an attribute's name contains a NUL byte")
        if not entry.name:
            raise _corrupt_archive_error("a member has no name")
        for field, value in (("an owner", entry.uid), ("a group", entry.gid)):
            # To chown(2), an ID of all ones means "leave unchanged".
            if not 0 <= value < 0xFFFFFFFF:
                raise _corrupt_archive_error(f"{entry.name!r}: {field} is {value}")
        # The kernel's device numbers have 12 major and 20 minor bits (linux/kdev_t.h).
        if not (0 <= entry.major < 1 << 12 and 0 <= entry.minor < 1 << 20):
            raise _corrupt_archive_error(
                f"{entry.name!r}: no such device number {entry.major}:{entry.minor}"
            )
        bound = _MAX_SECONDS * 1_000_000_000
        # ext4 stores times from -2^31 to about 2^34 seconds. An absurd time does not fail the
        # layer.
        if not -bound // 8 <= entry.mtime_ns < bound:
            entry.mtime_ns = 0

    # -- sparse files ----------------------------------------------------------------------

    def _old_gnu_sparse(self, header: bytes, entry: TarEntry) -> None:
        extents: list[tuple[int, int]] = []
        # GNU's old header has four entries of 24 bytes (offset, length); each further block has 21.
        table, is_extended = header[386:482], header[482]
        real_size = _checked_size(_number_field(header[483:495], "a sparse size"), "a sparse size")
        while True:
            for offset in range(0, len(table) - len(table) % 24, 24):
                if not table[offset : offset + 24].strip(b"\0 "):
                    continue
                extents.append(
                    (
                        _number_field(table[offset : offset + 12], "a sparse offset"),
                        _number_field(table[offset + 12 : offset + 24], "a sparse length"),
                    )
                )
            if len(extents) > self._limits.sparse_extents:
                raise _corrupt_archive_error("a sparse file has too many pieces")
            if not is_extended:
                break
            block = self._read_exactly(BLOCK)
            table, is_extended = block[:504], block[504]
        self._set_extents(entry, extents, real_size)

    def _pax_sparse(self, pax: Mapping[str, bytes], entry: TarEntry) -> None:
        def text(key: str) -> str:
            return pax.get(f"GNU.sparse.{key}", b"").decode("ascii", "replace")

        name = pax.get("GNU.sparse.name")
        if name is not None:
            entry.name = name.decode("utf-8", "surrogateescape")
        real_size = _decimal(text("realsize") or text("size") or str(entry.size), "a sparse size")
        if text("major") == "1":
            numbers = self._sparse_map()
        elif text("map"):
            numbers = [_decimal(number, "a sparse piece") for number in text("map").split(",")]
        else:
            return  # pax 0.0 repeats its keys, which no tool has written since 2004
        if len(numbers) % 2 or len(numbers) // 2 > self._limits.sparse_extents:
            raise _corrupt_archive_error("a sparse file's table is broken")
        self._set_extents(entry, list(zip(numbers[::2], numbers[1::2], strict=True)), real_size)

    def _sparse_map(self) -> list[int]:
        """Read a GNU sparse 1.0 map: decimal lines, padded to whole blocks, before the data."""
        lines: list[bytes] = []
        rest = b""
        expected_lines = 1
        while len(lines) < expected_lines:
            block = self._read_exactly(BLOCK)
            self._unread -= BLOCK
            if self._unread < 0:
                raise _corrupt_archive_error("a sparse file's table is broken")
            *complete, rest = (rest + block).split(b"\n")
            lines += complete
            if expected_lines == 1 and lines:
                count = _decimal(lines[0].decode("ascii", "replace"), "a sparse table")
                if count > self._limits.sparse_extents:
                    raise _corrupt_archive_error("a sparse file has too many pieces")
                expected_lines = 1 + 2 * count
        return [
            _decimal(line.decode("ascii", "replace"), "a sparse piece")
            for line in lines[1:expected_lines]
        ]

    def _set_extents(self, entry: TarEntry, extents: list[tuple[int, int]], real_size: int) -> None:
        position = total = 0
        for offset, length in extents:
            if offset < position or length < 0 or offset + length > real_size:
                raise _corrupt_archive_error(
                    f"{entry.name!r}: the pieces of a sparse file overlap or overrun"
                )
            position = offset + length
            total += length
        if total != self._unread:
            raise _corrupt_archive_error(
                f"{entry.name!r}: a sparse file's pieces do not match its data"
            )
        self._extents = [extent for extent in extents if extent[1]]
        entry.size = real_size

    # -- bytes -----------------------------------------------------------------------------

    def _read_header(self) -> bytes | None:
        """Return the next header block, or None at the end of the archive."""
        header = self._read_block()
        if header is None:
            return None
        if not header.strip(b"\0"):
            second = self._read_block()
            if second is not None and second.strip(b"\0"):
                raise _corrupt_archive_error("data follows a zero block")
            self._drain()
            return None
        stated = _number_field(header[148:156], "a checksum")
        # The checksum counts its own field as eight spaces. Some old tools summed signed bytes.
        unsigned = byte_sum(header) - sum(header[148:156]) + 8 * 32
        if stated != unsigned:
            blanked = header[:148] + header[156:]
            signed = unsigned - 256 * sum(1 for byte in blanked if byte > 127)
            if stated != signed:
                raise _corrupt_archive_error("a header's checksum is wrong")
        return header

    def _read_extended(self, size: int) -> bytes:
        if size > self._limits.extended_header_bytes:
            raise _corrupt_archive_error(f"an extended header of {size} bytes")
        data = self._read_exactly(size + -size % BLOCK)
        return data[:size]

    def _read_block(self) -> bytes | None:
        data = self._source.read(BLOCK)
        if 0 < len(data) < BLOCK:
            raise _corrupt_archive_error("it ends in the middle of a header")
        return data or None

    def _read_exactly(self, size: int) -> bytes:
        data = self._source.read(size)
        if len(data) < size:
            raise _corrupt_archive_error("it ends too early")
        return data

    def _skip(self) -> None:
        """Skip to the next header.

        An archive may end with its last file's last byte: Docker's client omits all padding when
        the Dockerfile comes from standard input.
        """
        rest, padding = self._unread + self._padding, self._padding
        self._unread = self._padding = 0
        while rest:
            chunk = self._source.read(min(rest, 1 << 18))
            if not chunk:
                if rest > padding:
                    raise _corrupt_archive_error("it ends in the middle of a file")
                return
            rest -= len(chunk)

    def _drain(self) -> None:
        """Read the padding after the end of the archive, so that the hash covers the whole
        stream.
        """
        drained = 0
        while chunk := self._source.read(1 << 18):
            drained += len(chunk)
            if drained > self._limits.trailing_bytes:
                raise _corrupt_archive_error("too much data after its end")

    _extents: list[tuple[int, int]] = []  # noqa: RUF012 - replaced per member, never changed


def byte_sum(block: bytes) -> int:
    """Return the sum of a block's bytes, in a tenth of the time of `sum`.

    The low half of an Adler-32 is that sum modulo 65,521 (RFC 1950), which 256 bytes cannot reach.
    """
    return (zlib.adler32(block[:256], 0) & 0xFFFF) + (zlib.adler32(block[256:], 0) & 0xFFFF)


def _corrupt_archive_error(reason: str) -> InvalidParameter:
    return InvalidParameter(f"cannot read the layer archive: {reason}")


def _text_field(field: bytes) -> str:
    return field.split(b"\0", 1)[0].decode("utf-8", "surrogateescape")


@lru_cache(1024)  # modes, owners and times repeat
def _number_field(field: bytes, what: str) -> int:
    """Parse an octal number, or GNU's base-256 form if the first bit is set."""
    if field[:1] >= b"\x80":
        value = int.from_bytes(bytes([field[0] & 0x7F]) + field[1:], "big")
        # The remaining bits are in two's complement, so the next one is the sign.
        if field[0] & 0x40:
            value -= 1 << (8 * len(field) - 1)
        return value
    digits = field.strip(b" \0")
    if not digits:
        return 0
    digits = digits.split(b"\0", 1)[0].rstrip(b" ")
    if not digits.isdigit():  # int() would take signs, blanks and underscores as well
        raise _corrupt_archive_error(f"{what} is not a number")
    try:
        return int(digits, 8)
    except ValueError:
        raise _corrupt_archive_error(f"{what} is not a number") from None


def _checked_size(value: int, what: str) -> int:
    if not 0 <= value <= _MAX_INT:
        raise _corrupt_archive_error(f"{what} is {value}")
    return value


def _decimal(text: str, what: str) -> int:
    if not text.isascii() or not text.isdecimal() or len(text) > 19:
        raise _corrupt_archive_error(f"{what} is not a number")
    return _checked_size(int(text), what)


def _pax_time_ns(text: str) -> int:
    """Parse a pax time such as `1700000000.25` or `-1.5` into exact nanoseconds."""
    sign = -1 if text.startswith("-") else 1
    seconds, _, fraction = text.lstrip("-").partition(".")
    if not (seconds or fraction) or not (seconds + fraction).isascii():
        raise _corrupt_archive_error("a time is not a number")
    if not (seconds + fraction).isdecimal() or len(seconds) > 20:
        raise _corrupt_archive_error("a time is not a number")
    return sign * (int(seconds or "0") * 1_000_000_000 + int((fraction + "0" * 9)[:9]))


def _parse_pax(data: bytes) -> dict[str, bytes]:
    """Parse the `LENGTH KEY=VALUE` lines of a pax extended header; later records win."""
    records: dict[str, bytes] = {}
    position = 0
    while position < len(data):
        space = data.find(b" ", position, position + 20)
        digits = data[position:space] if space > 0 else b""
        if not digits.isdigit():
            raise _corrupt_archive_error("a pax record has no length")
        end = position + int(digits)
        record = data[space + 1 : end]
        if end > len(data) or end <= space or record[-1:] != b"\n":
            raise _corrupt_archive_error("a pax record has the wrong length")
        key, equals, value = record[:-1].partition(b"=")
        if not equals or not key:
            raise _corrupt_archive_error("a pax record has no key")
        records[key.decode("utf-8", "surrogateescape")] = value
        position = end
    return records
