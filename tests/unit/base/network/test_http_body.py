"""A download that ends early is an error."""

import socket
from http.client import HTTPResponse

import pytest

from labkit.base.network.http_body import iter_body


def read_body(message: bytes) -> bytes:
    client, server = socket.socketpair()
    with server:
        server.sendall(b"HTTP/1.1 200 OK\r\n" + message)
    with client, HTTPResponse(client) as response:
        response.begin()
        return b"".join(iter_body(response))


@pytest.mark.parametrize("message", [b"Content-Length: 3\r\n\r\nabc", b"\r\nabc"])
def test_a_complete_body_is_returned(message: bytes) -> None:
    assert read_body(message) == b"abc"


@pytest.mark.parametrize(
    "message", [b"Content-Length: 9\r\n\r\nabc", b"Transfer-Encoding: chunked\r\n\r\n9\r\nabc"]
)
def test_a_short_body_is_an_error(message: bytes) -> None:
    with pytest.raises(ConnectionError, match="unexpected EOF"):
        read_body(message)
