"""Free memory goes round in pieces; what the kernel gave up comes back to it whatever happens."""

import os

import pytest

from labkit.daemon.uml import memory_reclaim
from labkit.daemon.uml.memory_reclaim import MemoryBalloon


class Kernel:
    """Has so many pieces to spare, and refuses as often as it is told to."""

    def __init__(self, pieces, refusals=0):
        self.pieces, self.refusals, self.missing = pieces, refusals, 0

    def request(self, request):
        if request == "proc meminfo":
            return ""
        if request == "config mem=trim":
            raise OSError("Expected increment to start with '-' or '+'")
        change = int(request.removeprefix("config mem=").removesuffix("M"))
        if change > 0 and self.refusals:
            self.refusals -= 1
            raise OSError("busy")
        if change < 0 and not self.pieces:
            raise OSError("no memory")
        self.pieces -= change < 0
        self.missing -= change
        return ""


@pytest.mark.parametrize(("pieces", "refusals"), [(10, 0), (2, 0), (10, 1)])
def test_the_balloon_returns_the_memory_that_it_reclaimed(monkeypatch, pieces, refusals):
    monkeypatch.setattr(memory_reclaim, "spare_mib", lambda *_: 4 * 32)
    monkeypatch.setattr(MemoryBalloon, "_allocated_bytes", lambda _: 0)
    kernel, due = Kernel(pieces, refusals), []
    MemoryBalloon(kernel, os.getpid(), lambda _, act: due.append(act))
    taken = []
    for _ in range(12):
        due.pop()()
        taken.append(kernel.missing)
    while kernel.missing or len(due) != 1 or due[0].__name__ != "_reclaim":
        due.pop()()
    assert max(taken) >= 32 * min(pieces, 4)
