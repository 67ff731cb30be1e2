"""The client with which checks read a lab: HTTP/1.1, and the Docker Engine API's error bodies."""

import os
import socket
from contextlib import ExitStack
from functools import partial

import pytest

from labkit.base.errors import Conflict, InvalidParameter, NotFound, SystemFailure, Unavailable
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient, connect_unix

UPGRADED = b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n"


def response(body, status="200 OK"):
    return f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n".encode() + body


@pytest.fixture
def serve():
    """Return a function that gives a client, and the server's end of its one connection."""
    with ExitStack() as stack:

        def connect(data, *, stalls=False, **limits):
            ours, server = map(stack.enter_context, socket.socketpair())
            server.sendall(data)
            server.setblocking(False)
            if not stalls:
                server.shutdown(socket.SHUT_WR)
            return BoundedHttpClient(lambda: ours, max_bytes=1000, **limits), server

        yield connect


def received(server):
    """Return what the client sent, which must have closed the connection."""
    return b"".join(iter(partial(server.recv, 4096), b""))


def test_a_get_request_quotes_its_target_and_decodes_the_response(serve):
    client, server = serve(response(b'{"a": 1}'))
    assert client.get("/images/a b:1/json", {"all": "1"}) == {"a": 1}
    request = received(server)
    assert request.startswith(b"GET /images/a%20b:1/json?all=1 HTTP/1.1\r\n")
    assert b"Content-Type" not in request


def test_a_post_request_sends_json_and_an_empty_response_is_none(serve):
    client, server = serve(response(b"", "204 No Content"))
    assert client.post("/x", {"a": 1}) is None
    head, _, body = received(server).partition(b"\r\n\r\n")
    assert b"Content-Type: application/json" in head
    assert body == b'{"a": 1}'


def test_a_stream_has_several_documents(serve):
    client, _ = serve(response(b'{"a": 1}\r\n{"b": 2}{"c": 3}\n'))
    assert client.lines("/events") == [{"a": 1}, {"b": 2}, {"c": 3}]


@pytest.mark.parametrize(
    ("status", "error"),
    [
        (400, InvalidParameter),
        (404, NotFound),
        (409, Conflict),
        (500, SystemFailure),
        (503, Unavailable),
    ],
)
def test_an_error_status_raises_the_servers_message(serve, status, error):
    client, _ = serve(response(b'{"message": "the reason"}', f"{status} Error"))
    with pytest.raises(error, match="the reason"):
        client.get("/x")


@pytest.mark.parametrize(
    ("data", "limits", "error", "message"),
    [
        (response(b"x" * 5000), {}, SystemFailure, "larger than 1000 bytes"),
        (b"not http at all\r\n\r\n", {}, Unavailable, "no valid response"),
        (response(b"<html>"), {}, SystemFailure, "not JSON"),
        (response(b"<html>", "404 Not Found"), {}, NotFound, "status 404"),
        (response(b"{}"), {"deadline_s": -1}, Unavailable, "did not end"),
        (b"", {"stalls": True, "timeout_s": 0.001}, Unavailable, "timed out"),
    ],
    ids=["large", "not-http", "not-json", "no-message", "slow", "silent"],
)
def test_a_bad_response_is_refused(serve, data, limits, error, message):
    client, server = serve(data, **limits)
    with pytest.raises(error, match=message):
        client.get("/x")
    assert received(server)


def test_a_tunnel_carries_the_request_after_the_upgrade(serve):
    client, server = serve(UPGRADED + response(b'{"Name": "north"}'))
    assert client.behind("/v1/engines/north").get("/info") == {"Name": "north"}
    upgrade, request, _ = received(server).split(b"\r\n\r\n")
    assert upgrade.startswith(b"POST /v1/engines/north HTTP/1.1\r\n")
    assert request.startswith(b"GET /info HTTP/1.1\r\n")


@pytest.mark.parametrize(
    ("data", "limits", "error"),
    [
        (response(b"", "404 Not Found"), {}, NotFound),
        (b"", {}, NotFound),
        (b"", {"stalls": True, "timeout_s": 0.001}, Unavailable),
    ],
    ids=["refused", "closed", "silent"],
)
def test_a_tunnel_that_does_not_open_is_closed_and_named(serve, data, limits, error):
    client, server = serve(data, **limits)
    with pytest.raises(error, match="/v1/engines/north") as raised:
        client.behind("/v1/engines/north").get("/info")
    assert received(server), raised


@pytest.mark.parametrize("directory", ["short", "long" * 30], ids=["short", "long"])
def test_a_unix_socket_is_reached_whatever_the_length_of_its_path(
    short_tmp, monkeypatch, directory
):
    (short_tmp / directory).mkdir()
    monkeypatch.chdir(short_tmp / directory)
    with socket.socket(socket.AF_UNIX) as server:
        server.bind("docker.sock")
        server.listen()
        descriptors = os.listdir("/proc/self/fd")
        with connect_unix(f"{short_tmp}/{directory}/docker.sock", timeout_s=7) as client:
            assert (client.getpeername(), client.gettimeout()) == ("docker.sock", 7)
        assert os.listdir("/proc/self/fd") == descriptors


def test_a_socket_that_is_not_there_says_how_to_start_the_lab(short_tmp):
    with pytest.raises(Unavailable, match="cannot reach the lab") as raised:
        connect_unix(short_tmp / "docker.sock")
    assert raised.value.hint == "start it with: labkit up"
