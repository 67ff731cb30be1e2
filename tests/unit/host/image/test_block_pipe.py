"""Blocks of bytes from one thread to another."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor

import pytest

from labkit.host.image.tar.block_pipe import BlockPipe


def test_all_that_is_written_is_read_in_order() -> None:
    between = BlockPipe()

    def write() -> None:
        for number in range(100):
            between.write(bytes([number]) * 10)
        between.close()

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(write)
        data = b"".join(iter(lambda: between.read(7), b""))
        result.result(60)
    assert data == b"".join(bytes([number]) * 10 for number in range(100))


def test_a_writer_notices_that_the_reader_closed() -> None:
    between = BlockPipe()

    def write() -> None:
        while True:
            between.write(b"x")

    with ThreadPoolExecutor(1) as pool:
        result = pool.submit(write)
        assert between.read(1) == b"x"
        between.close_reader()
        with pytest.raises(BrokenPipeError):
            result.result(60)
