"""Decompression of an archive, with gzip, bzip2, xz or zstd detected from its first bytes."""

from __future__ import annotations

from typing import IO, TYPE_CHECKING, Any, cast

from isal import isal_zlib

from labkit.base.errors import InvalidParameter

if TYPE_CHECKING:
    from labkit.host.image.tar.reader import ByteSource


_GZIP_CHUNK = 1 << 20
_ZLIB_ERROR = cast("type[Exception]", isal_zlib.error)


class _GzipReader:
    """A byte source that decompresses a gzip stream of one or more members."""

    def __init__(self, source: ByteSource) -> None:
        self._source = source
        # 31 is 16, for the gzip format, plus 15, for the largest window.
        self._inflater = isal_zlib.decompressobj(wbits=31)
        self._input = b""
        self._ended = False

    def read(self, size: int, /) -> bytes:
        while not self._ended:
            if not self._input:
                self._input = self._source.read(_GZIP_CHUNK)
                if not self._input:
                    if not self._inflater.eof:
                        raise InvalidParameter("cannot read the layer: the gzip stream is cut off")
                    self._ended = True
                    break
            if self._inflater.eof:
                self._inflater = isal_zlib.decompressobj(wbits=31)
            try:
                data = self._inflater.decompress(self._input, size)
            except _ZLIB_ERROR as error:
                raise InvalidParameter(f"cannot read the layer: {error}") from error
            # Input is left over if the size limit was reached or another member follows.
            self._input = self._inflater.unconsumed_tail or self._inflater.unused_data
            if data:
                return data
        return b""


class _ZstdReader:
    """A wrapper that turns the errors of a zstd reader into InvalidParameter."""

    def __init__(self, source: ByteSource, error: type[Exception]) -> None:
        self._source = source
        self._error = error

    def read(self, size: int, /) -> bytes:
        try:
            return self._source.read(size)
        except self._error as error:
            raise InvalidParameter(f"cannot read the layer: {error}") from error


def decompressor(source: ByteSource, head: bytes) -> ByteSource:
    """Return a decompressing reader of `source`, chosen by its first bytes, not its media type."""
    # The magic numbers of gzip (RFC 1952) and zstd (RFC 8878).
    if head.startswith(b"\x1f\x8b"):
        return _GzipReader(source)
    if head.startswith(b"\x28\xb5\x2f\xfd"):
        try:
            import zstandard
        except ImportError:
            raise InvalidParameter(
                "cannot read the layer: it is compressed with zstd",
                hint="pip install zstandard, then try again",
            ) from None
        # An archive chooses its window, and so our memory use; 128 MiB is zstd(1)'s limit too.
        reader: ByteSource = zstandard.ZstdDecompressor(max_window_size=1 << 27).stream_reader(
            cast("IO[bytes]", source),
            read_across_frames=True,
        )
        return _ZstdReader(reader, zstandard.ZstdError)
    return source


class PeekedSource:
    """A byte source that first replays the bytes already read from another."""

    def __init__(self, head: bytes, source: ByteSource) -> None:
        self._head = head
        self._source = source

    def read(self, size: int, /) -> bytes:
        if self._head:
            chunk, self._head = self._head[:size], self._head[size:]
            return chunk
        return self._source.read(size)


class _Bzip2OrXzReader:
    """A byte source that decompresses bzip2 or xz."""

    def __init__(self, source: PeekedSource, kind: str) -> None:
        import bz2
        import lzma

        # Both classes only call read() on their source.
        compressed = cast(Any, source)
        reader_class = bz2.BZ2File if kind == "bzip2" else lzma.LZMAFile
        self._file = reader_class(compressed)
        self._kind, self._decode_errors = kind, (OSError, EOFError, lzma.LZMAError)

    def read(self, size: int, /) -> bytes:
        try:
            return self._file.read(size)
        except self._decode_errors as error:
            if getattr(error, "errno", None):  # an I/O error of the source
                raise
            raise InvalidParameter(
                f"cannot read the archive: its {self._kind} compression is damaged: {error}",
                hint="download or create the archive again",
            ) from error


def open_decompressed(source: ByteSource) -> ByteSource:
    """Return a reader of `source` that removes any supported compression."""
    head = b""
    # xz has the longest magic number, six bytes.
    while len(head) < 6 and (chunk := source.read(6 - len(head))):
        head += chunk
    peeked = PeekedSource(head, source)
    if head.startswith(b"BZh"):
        return _Bzip2OrXzReader(peeked, "bzip2")
    if head.startswith(b"\xfd7zXZ\0"):
        return _Bzip2OrXzReader(peeked, "xz")
    return decompressor(peeked, head)
