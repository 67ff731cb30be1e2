"""The web server of the simulated internet."""

import asyncio
import contextlib
import socket

import pytest

from labkit.host.network.simulated_internet import _serve


@pytest.mark.parametrize(
    ("request_head", "status", "content"),
    [
        (b"GET / HTTP/1.1\r\nHost: <example.com>\r\n\r\n", b"200 OK", b"<h1>example.com</h1>"),
        (b"GET / HTTP/1.0\n\n", b"200 OK", b"<h1>this address</h1>"),
        (b"HEAD / HTTP/1.0\r\n\r\n", b"200 OK", None),
        (b"GET / HTTP/1.1\r\n\r\n", b"400 Bad Request", b"Host"),
    ],
)
async def test_a_request_gets_the_page_or_the_reason(request_head, status, content):
    client, server = socket.socketpair()
    with contextlib.closing(client):
        client.sendall(request_head)
        await _serve(*await asyncio.open_connection(sock=server))
        head, _, body = client.recv(4096).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 " + status)
    assert content in body if content else not body
