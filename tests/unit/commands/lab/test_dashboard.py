"""The dashboard's objects, and TLS within a stream to a pod."""

import asyncio
import base64
import ssl

import pytest

from labkit.base.errors import Unavailable
from labkit.cluster.kube.apiserver.resources import Catalog
from labkit.cluster.kube.apiserver.schema.objects import read
from labkit.cluster.kube.apiserver.validation import validate
from labkit.commands.lab.dashboard import manifests
from labkit.daemon.kube.apiserver.streams.tls_stream import wrap_tls


def test_the_dashboard_manifests_are_valid():
    catalog = Catalog()
    for value in manifests():
        resource = catalog.of_kind(value["apiVersion"], value["kind"])
        parsed, unknown = read(resource, value)
        assert not unknown
        assert not validate(resource, parsed), value["kind"]


class Pipe:
    """A connection as the Stream that a kubelet gives."""

    def __init__(self, reader, writer):
        self._reader, self._writer = reader, writer

    async def read(self):
        data = await self._reader.read(1 << 16)
        return (1, data) if data else None

    async def write(self, data):
        self._writer.write(data)
        await self._writer.drain()

    async def close(self):
        self._writer.close()
        await self._writer.wait_closed()


@pytest.fixture
def context(tmp_path):
    data = next(manifest["data"] for manifest in manifests() if manifest["kind"] == "Secret")

    (tmp_path / "pem").write_bytes(b"".join(base64.b64decode(part) for part in data.values()))
    actual_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    actual_context.load_cert_chain(tmp_path / "pem")
    return actual_context


async def test_bytes_pass_through_tls_in_a_stream(context):
    async def echo(reader, writer):
        writer.write((await reader.readline()).upper())
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(echo, "127.0.0.1", 0, ssl=context)
    async with server:
        host, port = server.sockets[0].getsockname()
        stream = await wrap_tls(Pipe(*await asyncio.open_connection(host, port)))
        await stream.write(b"hello\n")
        assert await stream.read() == (1, b"HELLO\n")
        assert await stream.read() is None
        await stream.close()


async def test_a_client_without_tls_gets_an_explanation():
    async def plain(reader, writer):
        await reader.read(1)
        writer.write(b"HTTP/1.0 400 Bad Request\r\n\r\n")
        await writer.drain()
        writer.close()

    server = await asyncio.start_server(plain, "127.0.0.1", 0)
    async with server:
        pipe = Pipe(*await asyncio.open_connection(*server.sockets[0].getsockname()))
        with pytest.raises(Unavailable, match="TLS handshake failed"):
            await wrap_tls(pipe)
        await pipe.close()
