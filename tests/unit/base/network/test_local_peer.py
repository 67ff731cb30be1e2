"""A listener tells its own user's connections from those of the machine's other users."""

import os
import socket
import struct
import sys
from contextlib import closing, contextmanager

import pytest

from labkit.base.network import local_peer
from labkit.base.network.local_peer import is_admitted, is_own_connection
from tests.support.classmates import CLASSMATE, STUDENT

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux can tell")


@pytest.fixture(autouse=True, params=["sock_diag", "proc"])
def source(request, monkeypatch):
    unused = "_search_proc" if request.param == "sock_diag" else "_ask_sock_diag"
    monkeypatch.setattr(local_peer, unused, lambda *_: None)


@contextmanager
def acting_as(uid):
    before = os.geteuid()
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(before)


@contextmanager
def connection_of(uid, address="127.0.0.1", target="127.0.0.1"):
    """Provide a listener, a user's client and the accepted connection."""
    families = [socket.AF_INET6 if ":" in text else socket.AF_INET for text in (address, target)]
    try:
        listener = socket.create_server((address, 0), family=families[0])
        with acting_as(uid):
            client = socket.socket(families[1])
    except OSError:
        pytest.skip("this machine has no IPv6")
    with listener, client:
        client.connect((target, listener.getsockname()[1]))
        with closing(listener.accept()[0]) as connection:
            yield listener, client, connection


@pytest.mark.other_ids
@pytest.mark.root
@pytest.mark.parametrize(
    "addresses",
    [("127.0.0.1", "127.0.0.1"), ("::1", "::1"), ("127.0.0.1", "::ffff:127.0.0.1")],
    ids=["IPv4", "IPv6", "a dual-stack client"],
)
@pytest.mark.parametrize(("uid", "expected"), [(STUDENT, True), (0, True), (CLASSMATE, False)])
def test_loopback_admits_the_user_and_root(addresses, uid, expected):
    with connection_of(uid, *addresses) as (listener, _, connection), acting_as(STUDENT):
        assert is_admitted(listener, connection) is expected


@pytest.mark.other_ids
@pytest.mark.root
@pytest.mark.parametrize("resets", [False, True])
def test_a_client_that_has_sent_its_request_and_left_is_not_taken_for_root(resets):
    with connection_of(CLASSMATE) as (_, client, connection):
        client.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", resets, 0))
        client.sendall(b"DELETE / HTTP/1.0\r\n\r\n")
        client.close()
        assert not is_own_connection(connection)


def test_a_client_that_has_only_finished_sending_is_still_recognized():
    with connection_of(os.geteuid()) as (_, client, connection):
        client.shutdown(socket.SHUT_WR)
        assert is_own_connection(connection)
