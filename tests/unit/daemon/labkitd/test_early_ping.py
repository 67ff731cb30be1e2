from __future__ import annotations

import contextlib
import socket
import time
from collections.abc import Iterator
from email.utils import parsedate_to_datetime
from pathlib import Path

import pytest

from labkit.base.polling import wait_until
from labkit.daemon.common.sockets import listen_unix
from labkit.daemon.labkitd.early_ping import EarlyPing, ping_response


def _connect(path: Path) -> socket.socket:
    client = socket.socket(socket.AF_UNIX)
    client.settimeout(5)
    client.connect(str(path))
    return client


@pytest.fixture
def listener(short_tmp: Path) -> Iterator[socket.socket]:
    with listen_unix(short_tmp / "s.sock") as listener:
        yield listener


def _answer(client: socket.socket, ending: bytes) -> bytes:
    data = b""
    while not data.endswith(ending):
        data += client.recv(1000)
    return data


def test_pings_are_answered_one_after_the_other(listener: socket.socket) -> None:
    early_ping = EarlyPing([listener])
    with _connect_to(listener) as client:
        client.sendall(b"HEAD /_ping HTTP/1.1\r\nHost: d\r\n\r\n")
        head = _answer(client, b"\r\n\r\n")
        assert head.startswith(b"HTTP/1.1 200 OK\r\n")
        assert b"Api-Version: 1.50\r\n" in head
        client.sendall(b"GET /_ping HTTP/1.1\r\nHost: d\r\n\r\n")
        assert _answer(client, b"OK").endswith(b"\r\n\r\nOK")
        accepted = early_ping.hand_over()[listener]
        assert len(accepted) == 1  # alive, and the server's from now on
        accepted[0].close()


def test_everything_else_waits_unread_for_the_server(listener: socket.socket) -> None:
    early_ping = EarlyPing([listener])
    request = b"GET /version HTTP/1.1\r\nHost: d\r\n\r\n"
    with _connect_to(listener) as client:
        client.sendall(request[:10])
        time.sleep(0.02)
        client.sendall(request[10:])
        time.sleep(0.02)
        [connection] = early_ping.hand_over()[listener]
        with connection:
            connection.setblocking(True)
            assert connection.recv(1000) == request


def test_the_server_gets_held_and_later_connections_but_no_ping(listener: socket.socket) -> None:
    early_ping = EarlyPing([listener])
    with _connect_to(listener) as early, _connect_to(listener) as late:
        early.sendall(b"GET /info")
        late.sendall(b"GET /_ping HTTP/1.1\r\n\r\n")
        assert _answer(late, b"OK")
        late.sendall(b"GET /version")
        first, second = early_ping.hand_over()[listener]
        with first, second:
            assert {first.recv(100), second.recv(100)} == {b"GET /info", b"GET /version"}


def test_a_client_that_leaves_or_closes_is_forgotten(listener: socket.socket) -> None:
    early_ping = EarlyPing([listener])
    _connect_to(listener).close()
    with _connect_to(listener) as client:
        client.sendall(b"GET /_ping HTTP/1.1\r\nHost: d\r\nConnection: close\r\n\r\n")
        assert _answer(client, b"OK")
        assert client.recv(10) == b""
    assert early_ping.hand_over() == {listener: []}


def test_the_response_has_the_current_date(listener, monkeypatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(time, "time", lambda: 0)
        early_ping = EarlyPing([listener])
        template = ping_response(head_only=False).split(b"\r\n")
    with _connect_to(listener) as client:
        client.sendall(b"GET /_ping?a=%s HTTP/1.1\r\nconnection: CLOSE\r\n\r\n")
        *head, date, closing, _, _ = _answer(client, b"\r\n\r\nOK").split(b"\r\n")
        assert client.recv(10) == b""
    assert (head, closing) == (template[:-3], b"Connection: close")
    assert parsedate_to_datetime(date.decode()[6:]).timestamp() == pytest.approx(
        time.time(), abs=60
    )
    early_ping.hand_over()


@pytest.mark.parametrize(
    "request_bytes",
    [
        b"GET /_ping HTTP/1.0\r\n\r\n",
        b"GET /_pings HTTP/1.1\r\n\r\n",
        b"POST /_ping HTTP/1.1\r\n\r\n",
        b"GET /_ping?\r\n\r\n HTTP/1.1\r\n\r\n",
        b"GET /_ping HTTP/1.1\r\nA: \0\r\n\r\n",
        b"GET /_ping HTTP/1.1\r\nA: " + b"a" * 20_000 + b"\r\n\r\n",
    ],
    ids=range(6),
)
def test_a_request_that_only_resembles_a_ping_reaches_the_server(listener, request_bytes) -> None:
    early_ping = EarlyPing([listener])
    with _connect_to(listener) as client:
        client.sendall(request_bytes)
        assert wait_until(lambda: early_ping._deferred, 5)
        [connection] = early_ping.hand_over()[listener]
        with connection:
            assert connection.recv(1 << 16) == request_bytes


def test_many_idle_connections_are_kept_and_do_not_block_a_ping(listener) -> None:
    early_ping = EarlyPing([listener])
    with contextlib.ExitStack() as stack:
        for _ in range(200):
            client = stack.enter_context(_connect_to(listener))
            client.sendall(b"GET /_ping HTTP/1.1\r\n\r\n")
            _answer(client, b"\r\n\r\nOK")
        connections = early_ping.hand_over()[listener]
        assert len({stack.enter_context(sock).fileno() for sock in connections}) == 200


def _connect_to(listener: socket.socket) -> socket.socket:
    # The address it was bound to has been renamed since: that is what listen_unix is about.
    bound = Path(listener.getsockname())
    return _connect(bound.with_name(bound.name.removeprefix(".").removesuffix(".new")))
