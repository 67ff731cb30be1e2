"""The WebSocket client, against frames as RFC 6455 (5.7) spells them."""

import socket

import pytest

from labkit.client.websocket import WebSocket


@pytest.fixture
def pair():
    client, server = socket.socketpair()
    with client, server:
        yield client, server


def test_messages_are_joined_and_pings_answered(pair):
    client, server = pair
    websocket = WebSocket(client, b"\x82\x01a\x82\x01b\x01\x03Hel")
    server.sendall(b"\x89\x00\x80\x02lo\x88\x02\x03\xe8")
    assert list(iter(websocket.receive, None)) == [b"a", b"b", b"Hello"]
    assert server.recv(6)[:2] == b"\x8a\x80"
    websocket.close()
    assert server.recv(8)[:2] == b"\x88\x82"


def test_sending_after_the_end_is_an_os_error(pair):
    websocket = WebSocket(pair[0])
    pair[1].close()
    assert websocket.receive() is None
    websocket.close()
    with pytest.raises(OSError, match="closed"):
        websocket.send(b"late")
