"""Connections across the wire: two carriers over real sockets and shared memory, in one process."""

from __future__ import annotations

import mmap
import os
import socket
import threading

import pytest

from labkit.base.linux.syscalls import memfd_create
from labkit.daemon.uml.relay import Relay
from labkit.daemon.uml.ring_buffer import (
    MEMORY_BYTES,
    RING_BYTES,
    RingTransport,
    read_boot_config,
    write_boot_config,
)

PATIENCE_S = 60


@pytest.fixture
def wires():
    handle = memfd_create("wire")
    os.ftruncate(handle, MEMORY_BYTES)
    ends = socket.socketpair()
    for end in ends:
        end.setblocking(False)
    transports = [
        RingTransport(mmap.mmap(handle, MEMORY_BYTES), end.fileno(), inner=inner)
        for end, inner in zip(ends, (False, True), strict=True)
    ]
    os.close(handle)
    yield transports
    for end in ends:
        end.close()


class Crossing:
    """A listener on one side, `serve` with each connection on the other."""

    def __init__(self, wires, folder, serve):
        self.serve = serve
        self.front = self._listening(folder / "front")
        self.back = self._listening(folder / "back")
        self.outer = Relay(wires[0], self.refuse, first=True)
        self.inner = Relay(wires[1], self.connect, first=False)
        self.front.setblocking(False)
        self.outer.watch(
            self.front.fileno(), lambda: self.outer.forward(self.front.accept()[0], self.target)
        )
        self.target = "back"
        self.not_yet = 0
        self.ending = socket.socketpair()
        self.outer.watch(self.ending[1].fileno(), self.outer.stop)
        self.threads = [
            threading.Thread(target=work) for work in (self.outer.run, self.inner.run, self.accept)
        ]
        for thread in self.threads:
            thread.start()

    @staticmethod
    def _listening(path):
        sock = socket.socket(socket.AF_UNIX)
        sock.bind(str(path))
        sock.listen(200)
        return sock

    def refuse(self, target):
        raise ConnectionRefusedError(target)

    def connect(self, target):
        if target != "back":
            raise ConnectionRefusedError(target)
        if self.not_yet:
            self.not_yet -= 1
            return None
        sock = socket.socket(socket.AF_UNIX)
        sock.connect(self.back.getsockname())
        sock.setblocking(False)
        return sock

    def accept(self):
        while True:
            connection, _ = self.back.accept()
            if self.ending[0].fileno() < 0:
                connection.close()
                return
            thread = threading.Thread(target=self.serve, args=(connection,))
            self.threads.append(thread)
            thread.start()

    def client(self):
        sock = socket.socket(socket.AF_UNIX)
        sock.settimeout(PATIENCE_S)
        sock.connect(self.front.getsockname())
        return sock

    def close(self, wires):
        self.ending[0].close()
        self.threads[0].join(PATIENCE_S)
        os.write(wires[0].bell, b"!")
        self.inner.stop()
        os.write(wires[0].bell, b"!")
        with socket.socket(socket.AF_UNIX) as last:
            last.connect(self.back.getsockname())
        for thread in self.threads:
            thread.join(PATIENCE_S)
            assert not thread.is_alive()
        # Clients that have just left may not have been missed yet.
        late = [
            end.connection for side in (self.outer, self.inner) for end in side._endpoints.values()
        ]
        for endpoint in (*late, self.front, self.back, self.ending[1]):
            endpoint.close()


@pytest.fixture
def cross(wires, tmp_path):
    instances = []

    def make(serve):
        instances.append(Crossing(wires, tmp_path, serve))
        return instances[0]

    yield make
    instances[0].close(wires)


def read_all(connection):
    pieces = []
    while data := connection.recv(1 << 18):
        pieces.append(data)
    return b"".join(pieces)


def count(connection):
    """Answers, after the end of the client's input, how much it was."""
    with connection:
        connection.sendall(str(len(read_all(connection))).encode())


def test_data_larger_than_the_ring_is_relayed_and_answered_after_a_half_close(cross):
    with cross(count).client() as client:
        client.sendall(bytes(3 * RING_BYTES))
        client.shutdown(socket.SHUT_WR)
        assert read_all(client) == str(3 * RING_BYTES).encode()


def test_a_hundred_concurrent_clients_each_get_their_own_response(cross):
    crossing = cross(count)
    clients = [crossing.client() for _ in range(100)]
    for size, client in enumerate(clients):
        client.sendall(b"x" * size)
        client.shutdown(socket.SHUT_WR)
    for size, client in enumerate(clients):
        with client:
            assert read_all(client) == str(size).encode()


def test_a_client_that_does_not_read_blocks_only_itself(cross):
    def flood(connection):
        with connection:
            if connection.recv(1) == b"f":
                connection.sendall(bytes(4 * RING_BYTES))
            else:
                connection.sendall(b"quick")

    crossing = cross(flood)
    with crossing.client() as slow, crossing.client() as quick:
        slow.sendall(b"f")
        assert slow.recv(1, socket.MSG_PEEK)
        quick.sendall(b"q")
        assert read_all(quick) == b"quick"
        assert len(read_all(slow)) == 4 * RING_BYTES


def test_a_disconnect_after_a_half_close_reaches_the_other_side(cross):
    gone = threading.Event()

    def talk(connection):
        with connection:
            assert read_all(connection) == b"bye"
            try:
                while True:
                    connection.sendall(bytes(1000))
            except OSError:
                gone.set()

    with cross(talk).client() as client:
        client.sendall(b"bye")
        client.shutdown(socket.SHUT_WR)
        assert client.recv(1000)
    assert gone.wait(PATIENCE_S)


def test_data_sent_just_before_the_server_closes_is_delivered(cross):
    def shout(connection):
        with connection:
            connection.sendall(b"x" * 300_000)

    with cross(shout).client() as client:
        assert len(read_all(client)) == 300_000


def test_an_answers_head_is_read_before_what_follows_it(cross):
    head = b"HTTP/1.1 101 UPGRADED\r\n\r\n"
    sent = threading.Event()

    def upgrade(connection):
        with connection:
            connection.sendall(head)
            assert sent.wait(PATIENCE_S)
            connection.sendall(b"output")

    with cross(upgrade).client() as client:
        assert client.recv(1000, socket.MSG_PEEK) == head
        sent.set()
        assert client.recv(1000) == head
        assert client.recv(1000) == b"output"


def test_data_sent_before_the_server_connects_is_buffered(cross):
    crossing = cross(count)
    crossing.not_yet = 3
    with crossing.client() as client:
        client.sendall(b"early")
        client.shutdown(socket.SHUT_WR)
        assert read_all(client) == b"5"


def test_a_missing_target_closes_the_connection_without_data(cross):
    crossing = cross(count)
    crossing.target = "nowhere"
    with crossing.client() as client:
        assert client.recv(1) == b""


def test_the_boot_config_round_trips_through_shared_memory(wires):
    handle = memfd_create("letter")
    os.ftruncate(handle, MEMORY_BYTES)
    memory = mmap.mmap(handle, MEMORY_BYTES)
    os.close(handle)
    write_boot_config(memory, b"who you are")
    assert read_boot_config(memory) == b"who you are"
