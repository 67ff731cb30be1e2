"""What the kernel inside has freed goes back to the machine."""

from __future__ import annotations

import socket
import struct
import threading

import pytest

from labkit.base.linux.available_memory import available_bytes
from labkit.daemon.uml.memory_reclaim import Console, spare_mib

MIB = 1 << 20


def meminfo(total_mib, free_mib):
    return f"MemTotal: {total_mib << 10} kB\nMemFree:  {free_mib << 10} kB\n\nHugepagesize: 2048 kB"


@pytest.mark.parametrize(
    ("allocated", "total", "free", "spare"),
    [
        (300, 1000, 900, 200),
        (120, 1000, 900, 0),
        (1000, 1000, 150, 86),
        (100, 1000, 20, 0),
    ],
    ids=["freed after use", "not worth it", "some stays for containers", "all in use"],
)
def test_free_guest_memory_is_reclaimed(allocated, total, free, spare):
    assert spare_mib(meminfo(total, free), allocated * MIB) == spare


@pytest.fixture
def console(tmp_path):
    """A console that answers in pieces, as the kernel does for more than 512 bytes."""
    listener = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
    listener.bind(str(tmp_path / "mconsole"))

    def answer():
        data, client = listener.recvfrom(1000)
        request = data[12 : 12 + struct.unpack("=I", data[8:12])[0]]
        error = 0 if request.startswith(b"proc") else 1
        for more, piece in ((1, b"you said \0"), (0, request + b"\0")):
            listener.sendto(struct.pack("=III", error, more, len(piece)) + piece, client)

    thread = threading.Thread(target=answer)
    thread.start()
    yield Console(tmp_path / "mconsole")
    thread.join(60)
    listener.close()


def test_a_multipart_console_reply_is_reassembled(console):
    assert console.request("proc meminfo") == "you said proc meminfo"


def test_a_console_error_raises_with_the_kernels_message(console):
    with pytest.raises(OSError, match="you said config"):
        console.request("config mem=-1M")


V2 = ("memory.max", "memory.current", "inactive_file")
V1 = ("memory.limit_in_bytes", "memory.usage_in_bytes", "total_inactive_file")


@pytest.mark.parametrize(
    ("line", "folder", "names", "limit", "expected"),
    [
        ("0::/", "", V2, 1000 * MIB, 800),
        ("0::/", "", V2, "max", 4000),
        ("0::/hub.slice/ada.service", "hub.slice", V2, 1000 * MIB, 800),
        ("0::/hub.slice/ada.service", "other.slice", V2, 1000 * MIB, 4000),
        ("4:memory:/docker/abc", "memory", V1, 1000 * MIB, 800),
    ],
    ids=["a pod", "no limit", "a service's slice", "another's", "a container under v1"],
)
def test_available_memory_respects_the_tightest_cgroup_limit(
    tmp_path, line, folder, names, limit, expected
):
    group = tmp_path / "groups" / folder
    group.mkdir(parents=True)
    (tmp_path / "self").mkdir()
    (tmp_path / "self" / "cgroup").write_text(line)
    (tmp_path / "meminfo").write_text(f"MemAvailable: {4000 << 10} kB")
    (group / names[0]).write_text(str(limit))
    (group / names[1]).write_text(str(300 * MIB))
    (group / "memory.stat").write_text(f"anon 5\n{names[2]} {100 * MIB}\n")
    assert available_bytes(tmp_path, tmp_path / "groups") == expected * MIB
