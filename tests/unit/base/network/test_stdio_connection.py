"""A process's output can be read although the process exited without reading its input."""

import asyncio
import socket

import pytest

from labkit.base.network.stdio_connection import open_stdio_connection


@pytest.fixture
async def connection():
    """A reader, a writer, and the process's end of their socket."""
    ours, process = socket.socketpair()
    with process:
        reader, writer = await open_stdio_connection(sock=ours)
        yield reader, writer, process
        writer.close()
        await writer.wait_closed()


async def test_input_after_the_exit_fails_and_loses_no_output(connection):
    reader, writer, process = connection
    process.sendall(b"output")
    process.close()
    writer.write(b"late")
    with pytest.raises(ConnectionError):
        await writer.drain()
    assert await reader.read() == b"output"


async def test_input_that_was_never_read_loses_no_output(connection):
    reader, writer, process = connection
    writer.write(b"unread")
    process.sendall(b"output")
    process.close()
    await asyncio.wait_for(writer.wait_closed(), 10)  # a slow client: the reset comes first
    assert await reader.read() == b"output"


async def test_the_end_of_the_input_leaves_the_output_open(connection):
    reader, writer, process = connection
    writer.write(b"input")
    writer.write_eof()
    assert [process.recv(100), process.recv(100)] == [b"input", b""]
    process.sendall(b"output")
    assert await reader.read(100) == b"output"
