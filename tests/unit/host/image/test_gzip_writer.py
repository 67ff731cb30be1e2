"""Layers of stand-ins are compressed by several threads and stay ordinary gzip files."""

from __future__ import annotations

import gzip
import random

import pytest

from labkit.host.image.tar.gzip_writer import GzipWriter


def packed(pieces: list[bytes]) -> bytes:
    chunks: list[bytes] = []
    with GzipWriter(chunks.append) as writer:
        for piece in pieces:
            writer.write(piece)
    return b"".join(chunks)


def test_gzip_output_is_deterministic_and_round_trips() -> None:
    pieces = [random.Random(number).randbytes(1 << 10) * 700 for number in range(20)]
    assert packed(pieces) == packed(pieces)
    assert gzip.decompress(packed(pieces)) == b"".join(pieces)
    assert gzip.decompress(packed([])) == b""


def test_a_disk_error_reaches_the_writer() -> None:
    def full(_: bytes) -> None:
        raise OSError(28, "No space left on device")

    with pytest.raises(OSError, match="No space"), GzipWriter(full) as writer:
        writer.write(b"x" * (5 << 20))


def test_incompressible_data_is_stored_uncompressed() -> None:
    noise, text = random.Random(1).randbytes(4 << 20), b"words " * 100_000
    compressed = packed([noise, text])
    assert noise[:1000] in compressed
    assert len(compressed) < len(noise) + len(text) // 10
    assert gzip.decompress(compressed) == noise + text
