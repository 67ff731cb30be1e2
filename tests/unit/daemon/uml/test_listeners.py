"""Where the machine listens for the lab inside, and where it does not."""

from __future__ import annotations

import contextlib
import select
import socket

import pytest

from labkit.daemon.uml import listeners


class Carrier:
    """Keeps what it is handed."""

    def __init__(self):
        self.acts, self.carried = {}, []
        self.watch, self.unwatch = self.acts.__setitem__, self.acts.pop

    def forward(self, connection, target):
        self.carried.append(connection)

    def turn(self):
        for descriptor in select.select(list(self.acts), [], [], 60)[0]:
            self.acts[descriptor]()


@pytest.mark.parametrize(
    "request_",
    [
        "unix ../outside",
        "unix nodes/../docker.sock",
        "unix",
        "tcp 127.0.0.1 x 1",
        "tcp ::1 70000 1",
    ],
)
def test_the_guest_can_request_only_node_sockets_and_valid_ports(short_tmp, request_):
    with pytest.raises(OSError, match="no such place"):
        listeners.open_listener(Carrier(), short_tmp / "run", request_.split())
    assert not any(short_tmp.iterdir())


def test_a_refused_udp_client_gets_a_new_session(short_tmp):
    carrier = Carrier()
    with (
        contextlib.closing(
            listeners.open_listener(carrier, short_tmp, ["udp", "127.0.0.1", "0", "1"])
        ) as listener,
        socket.socket(type=socket.SOCK_DGRAM) as client,
    ):
        client.settimeout(60)
        client.connect(("127.0.0.1", listener.port))
        for answer in (None, b"pong"):
            client.send(b"ping")
            carrier.turn()
            with carrier.carried.pop() as inside:
                assert inside.recv(9) == b"ping"
                if answer:
                    inside.send(answer)
            carrier.turn()
        assert client.recv(9) == b"pong"
    assert not carrier.acts
