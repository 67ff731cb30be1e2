"""Streams over one wire: what two ends tell each other, without any wire."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.daemon.uml.multiplexer import (
    FRAME_BYTES_MAX,
    WINDOW_BYTES,
    Event,
    Multiplexer,
    WireError,
)


def pair():
    return Multiplexer(first=True), Multiplexer(first=False)


def joined():
    """Two ends with one stream open."""
    first, other = pair()
    stream, frame = first.open(b"unix docker.sock")
    assert list(other.receive(frame)) == [Event("opened", stream, b"unix docker.sock")]
    return first, other, stream


def test_a_stream_carries_data_in_both_directions():
    first, other, stream = joined()
    assert list(other.receive(first.send(stream, b"ping") + b"ping")) == [
        Event("data", stream, b"ping")
    ]
    assert list(first.receive(other.send(stream, b"pong") + b"pong")) == [
        Event("data", stream, b"pong")
    ]


def test_stream_ids_from_both_ends_never_collide():
    first, other = pair()
    numbers = {first.open(b"a")[0], first.open(b"b")[0], other.open(b"c")[0], other.open(b"d")[0]}
    assert len(numbers) == 4


def test_a_half_closed_stream_still_carries_the_other_direction():
    first, other, stream = joined()
    assert list(other.receive(first.end(stream))) == [Event("ended", stream)]
    assert list(first.receive(other.send(stream, b"late") + b"late")) == [
        Event("data", stream, b"late")
    ]
    assert list(first.receive(other.end(stream))) == [Event("ended", stream)]
    assert len(first) == len(other) == 0


def test_the_flow_control_window_refills_when_data_is_consumed():
    first, other, stream = joined()
    piece = bytes(FRAME_BYTES_MAX)
    for _ in range(WINDOW_BYTES // len(piece)):
        assert first.room(stream) == len(piece)
        list(other.receive(first.send(stream, piece) + piece))
    assert first.room(stream) == 0
    assert list(first.receive(other.consume(stream, WINDOW_BYTES))) == [Event("room", stream)]
    assert first.room(stream) == FRAME_BYTES_MAX


def test_data_for_a_reset_stream_is_dropped():
    first, other, stream = joined()
    late = other.send(stream, b"late") + b"late"
    assert list(other.receive(first.reset(stream))) == [Event("reset", stream)]
    assert list(first.receive(late)) == []
    assert first.reset(stream) == b""


@pytest.mark.parametrize(
    "bytes_",
    [
        b"GET / HTTP/1.1\r\n\r\n",
        bytes([0, 0, 0, 1, 0, 0, 0, 2, 0xFF, 0, 0, 0]),
        bytes([0, 1, 0, 1, 0, 0, 0, 2, 0, 0, 0, 0]),
    ],
    ids=["no frame", "a name without end", "opened without a name"],
)
def test_an_invalid_frame_is_refused(bytes_):
    with pytest.raises(WireError):
        list(Multiplexer(first=True).receive(bytes_))


def test_more_than_the_window_is_refused():
    first, other, stream = joined()
    piece = bytes(FRAME_BYTES_MAX)
    frame = first.send(stream, piece) + piece
    for _ in range(WINDOW_BYTES // len(piece)):
        list(other.receive(frame))
    with pytest.raises(WireError):
        list(other.receive(frame))


@given(st.lists(st.binary(min_size=1, max_size=300), max_size=8), st.integers(1, 50))
def test_frames_may_come_in_any_pieces(messages, size):
    first, other, stream = joined()
    line = b"".join(first.send(stream, data) + data for data in messages) + first.end(stream)
    events = [
        event
        for start in range(0, len(line), size)
        for event in other.receive(line[start : start + size])
    ]
    assert [event.data for event in events[:-1]] == messages
    assert events[-1].kind == "ended"
