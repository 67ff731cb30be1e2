"""Archives by their first bytes: whole, in several streams, and cut off."""

from __future__ import annotations

import bz2
import gzip
import io
import lzma
import random

import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.image.tar.decompress import open_decompressed

pytestmark = pytest.mark.long

CONTENT = random.Random(1).randbytes(200_000) * 2


def _read(packed: bytes) -> bytes:
    source, data = open_decompressed(io.BytesIO(packed)), b""
    while piece := source.read(65536):
        data += piece
    return data


@pytest.mark.parametrize("pack", [bytes, gzip.compress, bz2.compress, lzma.compress])
def test_compressed_data_round_trips(pack: type[bytes]) -> None:
    assert _read(pack(CONTENT)) == CONTENT


@pytest.mark.parametrize("pack", [bz2.compress, lzma.compress])
def test_concatenated_streams_are_read_and_a_truncated_one_is_an_error(pack: type[bytes]) -> None:
    assert _read(pack(b"first") + pack(CONTENT)) == b"first" + CONTENT
    with pytest.raises(InvalidParameter, match="compression is damaged"):
        _read(pack(CONTENT)[:-1000])
