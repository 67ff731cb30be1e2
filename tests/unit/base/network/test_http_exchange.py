"""HTTP on streams that labkit opens itself."""

import socket

import pytest

from labkit.base.network.http_exchange import HttpExchange
from labkit.base.network.http_tunnel import request_tunnel

UPGRADE = {"Host": "node", "Connection": "Upgrade", "Upgrade": "tcp"}
SWITCHED = b"HTTP/1.1 101 UPGRADED\r\nUpgrade: tcp\r\n\r\n"


def exchange_with(*parts):
    remaining = iter(parts)

    async def receive():
        return next(remaining, b"")

    exchange = HttpExchange(receive)
    exchange.encode_request("POST", "/", UPGRADE.items())
    return exchange


async def test_what_arrives_with_an_upgrade_is_not_lost():
    exchange = exchange_with(SWITCHED + b"early", b" late")
    assert (await exchange.read_head()).status == 101
    assert await exchange.read_body() == b"early late"


async def test_a_chunk_is_whole_however_it_arrives():
    head = b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
    data = head + b"4\r\none\n\r\n4\r\ntwo\n\r\n0\r\n\r\n"
    exchange = exchange_with(*(bytes([byte]) for byte in data))
    assert (await exchange.read_head()).status == 200
    assert [await exchange.read(whole_chunk=True) for _ in range(4)] == [
        b"one\n",
        b"two\n",
        b"",
        b"",
    ]


async def test_a_body_that_ends_early_is_an_error():
    exchange = exchange_with(b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf")
    await exchange.read_head()
    with pytest.raises(EOFError):
        await exchange.read_body()


def test_a_header_with_a_line_break_is_not_sent():
    with pytest.raises(ValueError, match="invalid request"):
        HttpExchange(None).encode_request("GET", "/", [("Host", "a\r\nX: 1")])


def test_a_tunnel_keeps_the_bytes_after_its_headers():
    client, server = socket.socketpair()
    with client, server:
        server.sendall(SWITCHED + b"early")
        assert request_tunnel(client, "POST", "/", UPGRADE) == (101, "UPGRADED")
        assert client.recv(9) == b"early"
