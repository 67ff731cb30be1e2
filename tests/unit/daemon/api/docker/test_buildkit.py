"""BuildKit's transfer of files and its framing, with a client that may send anything."""

from __future__ import annotations

import asyncio
import random
import subprocess
import sys
import time
from contextlib import asynccontextmanager, closing

import pytest

from labkit.base.errors import InvalidParameter
from labkit.daemon.api.docker.buildkit import file_sync, messages
from labkit.daemon.api.docker.buildkit.file_sync import Receiver
from labkit.daemon.api.docker.buildkit.transport import join_data_frames
from labkit.host.image.builder.context_cache import HeldFiles
from labkit.host.image.builder.context_paths import context_paths
from labkit.host.image.builder.dockerfile.parser import parse
from labkit.host.image.builder.source_trees import SpooledTree

STAT, REQUEST, DATA, FIN = range(4)
LINK = 1 << 27


class Client:
    """A session that lists `stats`, and answers each request with the chunks in `contents`."""

    def __init__(self, stats, contents=()):
        self.contents, self.requested = dict(contents), []
        self._packets = asyncio.Queue()
        for stat in [*({"mode": 0o644, "mtime_ns": 1, **stat} for stat in stats), None]:
            self._packets.put_nowait(messages.Packet(type=STAT, stat=stat))

    @asynccontextmanager
    async def stream(self, *_):
        yield self

    async def recv_message(self):
        return (await self._packets.get()).SerializeToString()

    async def send_message(self, packet, end=False):
        if packet.type == FIN:
            self._packets.put_nowait(packet)
            return
        self.requested.append(packet.id)
        for data in [*self.contents[packet.id], b""]:
            self._packets.put_nowait(messages.Packet(type=DATA, id=packet.id, data=data))


@pytest.fixture
def tree(tmp_path):
    with closing(SpooledTree(tmp_path)) as result:
        yield result


async def receive(tree, client, held=None):
    receiver = Receiver(tree, held or HeldFiles({}, {}))
    await receiver.receive(client, "context", [])
    return receiver


def content(tree, path):
    return b"".join(data for _, data in tree.content(tree.find(path)))


@pytest.mark.parametrize(
    ("stat", "message"),
    [
        *(({"path": path}, "invalid path") for path in (b"../a", b"/a", b"a//b", b"a/.", b"a\0")),
        ({"path": b"a" * 4097}, "invalid path"),
        ({"path": b"a/" * 201 + b"a", "mode": LINK, "link": b"b"}, "levels of directories"),
        ({"path": b"a", "size": -1}, "at most 1 TiB"),
        ({"path": b"a", "size": (1 << 40) + 1}, "at most 1 TiB"),
        ({"path": b"a", "size": 3}, "sent 2 of its 3 bytes"),
    ],
)
async def test_an_invalid_entry_is_refused(tree, stat, message):
    with pytest.raises(InvalidParameter, match=message):
        await receive(tree, Client([stat], {0: [b"ab"]}))


async def test_links_lead_nowhere_outside_the_context(tree, tmp_path):
    (tmp_path / "outside").write_text("private")
    outside = bytes(tmp_path / "outside")
    stats = [
        {"path": b"soft", "mode": LINK, "link": outside},
        {"path": b"hard", "link": outside},
        {"path": b"up", "mode": LINK, "link": bytes(tmp_path)},
        {"path": b"up/outside", "size": 1},
    ]
    await receive(tree, Client(stats, {3: [b"x"]}))
    assert tree.find("soft") is None
    with pytest.raises(InvalidParameter, match="link to nothing"):
        content(tree, "hard")
    assert (tmp_path / "outside").read_text() == "private"


async def test_few_small_files_are_not_held(tree):
    stats = [{"path": b"small", "size": 1 << 16}, {"path": b"large", "size": 1 << 17}]
    receiver = await receive(tree, Client(stats, {0: [bytes(1 << 16)], 1: [bytes(1 << 17)]}))
    assert list(receiver.worth_holding().nodes) == ["large"]


async def test_a_growing_file_overwrites_no_other_and_is_not_held(tree, monkeypatch):
    monkeypatch.setattr(file_sync, "_FEW_FILES", 0)
    stats = [{"path": b"log", "size": 2}, {"path": b"\xff", "size": 2}]
    receiver = await receive(tree, Client(stats, {0: [b"a", b"bc", b"d"], 1: [b"xy"]}))
    assert (content(tree, "log"), content(tree, "\udcff")) == (b"ab", b"xy")
    assert list(receiver.worth_holding().stamps) == ["\udcff"]


async def test_only_a_file_with_a_settled_and_unchanged_stamp_is_reused(
    tree, tmp_path, monkeypatch
):
    monkeypatch.setattr(file_sync, "_FEW_FILES", 0)
    stats = [{"path": b"%d" % number, "size": 1} for number in range(5)]
    stats[4]["mtime_ns"] = time.time_ns() + 10**9
    held = (await receive(tree, Client(stats, dict.fromkeys(range(5), (b"a",))))).worth_holding()
    stats[1]["size"], stats[2]["mtime_ns"], stats[3]["mode"] = 2, 2, 0o755
    client = Client(stats, {1: [b"bb"], 2: [b"b"], 3: [b"b"], 4: [b"b"]})
    with closing(SpooledTree(tmp_path)) as second:
        await receive(second, client, held)
        assert client.requested == [1, 2, 3, 4]
        assert b"".join(content(second, name) for name in "01234") == b"abbbbb"


def parse_frames(data):
    """Return each byte of a plain DATA frame with its stream, and each other frame whole."""
    items = []
    while data:
        end = 9 + int.from_bytes(data[:3])
        assert end <= 9 + 16384
        is_plain = data[3:5] == b"\0\0"
        items += [(data[3:9], byte) for byte in data[9:end]] if is_plain else [data[:end]]
        data = data[end:]
    return items


def test_joined_frames_carry_the_same_data_however_they_arrive():
    rng, sent = random.Random(1), b""
    for _ in range(300):
        size = rng.choice([0, 1, 30, 30, 30, 30, 9000])
        kind, flags = rng.choice([(0, 0)] * 8 + [(0, 1), (1, 0)])
        header = size.to_bytes(3) + bytes([kind, flags]) + rng.choice([1, 1, 1, 3]).to_bytes(4)
        sent += header + rng.randbytes(size)
    received = incomplete = b""
    for start in range(0, len(sent), 40_001):
        frames, incomplete = join_data_frames(incomplete + sent[start : start + 40_001])
        received += frames
    assert len(received) < len(sent)
    assert parse_frames(received) == parse_frames(sent)


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ("COPY ./src/*.py ../main.js /app/", ["main.js", "src/*.py"]),
        ("COPY --from=busybox /a /\nADD https://a.test/b /\nCOPY <<E /\nE", []),
        ("RUN --mount=source=lib,target=/l --mount=type=cache,target=/c true", ["lib"]),
        *((f"COPY a {source} /x/", None) for source in (".", "$B", "$B/../c", "!b", "'b'", "b\\*")),
        ("RUN --mount=target=/all true", None),
        ("ONBUILD COPY a /", None),
    ],
)
def test_the_client_is_asked_for_all_that_a_build_may_read(steps, expected):
    assert context_paths(parse(f"FROM scratch\n{steps}\n".encode()).stages, []) == expected


@pytest.mark.long
def test_the_routes_do_not_load_the_grpc_libraries():
    code = (
        "import sys; from labkit.daemon.api.docker import docker_routes; docker_routes(); "
        "print({'grpclib', 'google.protobuf', 'h2'} & sys.modules.keys())"
    )
    assert subprocess.check_output([sys.executable, "-c", code], text=True) == "set()\n"
