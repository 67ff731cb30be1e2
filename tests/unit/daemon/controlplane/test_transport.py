"""Frames over sockets: cut anywhere, too long, or from nobody; the transport goes on."""

from __future__ import annotations

import asyncio
import json
import struct
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.base.environment.real.addresses import UnixAddress
from labkit.base.environment.real.transport import FRAME_BYTES_MAX, Transport, _Frames, frame
from labkit.cluster.raft.encoding import decode, encode_body, encode_numbered
from labkit.cluster.raft.errors import BadMessage
from labkit.cluster.raft.types import Vote
from tests.unit.daemon.controlplane.member_group import until

pytestmark = pytest.mark.long


class Ear:
    """A handler that lets everybody in and remembers."""

    def __init__(self) -> None:
        self.heard: list[tuple[int, bytes]] = []
        self.told: list[tuple[int, str]] = []

    def introduced(self, hello: Mapping[str, Any]) -> int:
        return int(hello["node"])

    def arrived(self, peer: int, payload: bytes) -> None:
        if payload == b"nonsense":
            raise BadMessage("that is nonsense")
        self.heard.append((peer, payload))

    def refused(self, peer: int, reason: str) -> None:
        self.told.append((peer, reason))


@given(st.lists(st.binary(max_size=50), max_size=8), st.lists(st.integers(1, 30)))
def test_frames_come_out_whole_wherever_the_stream_is_cut(
    payloads: list[bytes], cuts: list[int]
) -> None:
    stream = b"".join(frame(payload) for payload in payloads)
    received: list[bytes] = []
    reader = _Frames()
    reader.one = received.append  # type: ignore[method-assign]
    reader.transport = object()  # type: ignore[assignment]
    for size in [*cuts, len(stream) + 1]:
        reader.data_received(stream[:size])
        stream = stream[size:]
    assert received == payloads


@given(st.recursive(st.none() | st.integers() | st.text(), st.lists, max_leaves=20))
def test_no_frame_whatsoever_breaks_the_decoder(value: object) -> None:
    try:
        number, message = decode(json.dumps([1, value]).encode())
    except BadMessage:
        return
    assert number == 1
    assert decode(encode_numbered(1, encode_body(message))) == (1, message)


def test_a_message_round_trips_through_encoding() -> None:
    message = Vote(3, 2, 9, 3, True, False)
    assert decode(encode_numbered(7, encode_body(message))) == (7, message)


async def two(folder: Path) -> tuple[Transport, Transport, Ear, Ear]:
    addresses = {1: UnixAddress(folder / "1"), 2: UnixAddress(folder / "2")}
    ears = Ear(), Ear()
    ends = [Transport(addresses[n], {"node": n}, ears[n - 1]) for n in (1, 2)]
    for end in ends:
        await end.open()
    ends[0].add_peer(2, addresses[2])
    await until(lambda: ends[0].is_connected(2))
    return ends[0], ends[1], *ears


async def test_frames_arrive_in_order_and_after_a_restart_of_the_peer(short_tmp: Path) -> None:
    first, other, _, sniffer = await two(short_tmp)
    for number in range(100):
        assert first.send(2, str(number).encode())
    await until(lambda: len(sniffer.heard) == 100)
    assert sniffer.heard == [(1, str(number).encode()) for number in range(100)]
    other.close()
    await until(lambda: not first.is_connected(2))
    assert not first.send(2, b"lost")
    assert first.lost == 1
    fresh = Transport(UnixAddress(short_tmp / "2"), {"node": 2}, sniffer)
    await fresh.open()
    await until(lambda: first.is_connected(2))
    assert first.send(2, b"again")
    await until(lambda: sniffer.heard[-1] == (1, b"again"))
    first.close()
    fresh.close()


async def test_a_peer_that_sends_garbage_gets_the_reason_and_can_reconnect(short_tmp: Path) -> None:
    first, other, own_end, sniffer = await two(short_tmp)
    first.send(2, b"nonsense")
    await until(lambda: bool(own_end.told))
    assert own_end.told == [(2, "that is nonsense")]
    assert sniffer.told == [(1, "that is nonsense")]
    await until(lambda: first.is_connected(2))
    assert first.send(2, b"sense")
    await until(lambda: sniffer.heard == [(1, b"sense")])
    first.close()
    other.close()


@pytest.mark.parametrize("size", [FRAME_BYTES_MAX + 1, 0xFFFFFFFF])
async def test_a_frame_that_is_too_long_is_refused_before_it_is_read(
    short_tmp: Path, size: int
) -> None:
    first, other, _, _ = await two(short_tmp)
    reader, writer = await asyncio.open_unix_connection(str(short_tmp / "2"))
    writer.write(struct.pack("!I", size) + b"x" * 100)
    received = await reader.read()
    assert b"cannot read this stream" in received
    writer.close()
    await writer.wait_closed()
    assert first.send(2, b"still here")
    first.close()
    other.close()
