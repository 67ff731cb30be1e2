"""The balloon returns a kernel's free pages to the host, and the kernel keeps its size."""

import os

import pytest

from labkit.daemon.uml.memory_reclaim import MemoryBalloon

TOTAL_MIB, OVERHEAD_MIB = 2000, 40


class Kernel:
    """A kernel without `mem=trim`. The first memory that it unplugs frees nothing on the host."""

    def __init__(self, *, used, touched, untouched_first=0, refusals=0, growth=0):
        self.used, self.touched, self.untouched_first = used, touched, untouched_first
        self.refusals, self.growth = refusals, growth
        self.unplugged, self.least_free = 0, TOTAL_MIB

    @property
    def free(self):
        return TOTAL_MIB - self.used - self.unplugged

    def held_bytes(self):
        return (OVERHEAD_MIB + self.used + self.touched) << 20

    def request(self, request):
        if request == "proc meminfo":
            return f"MemTotal: {TOTAL_MIB << 10} kB\nMemFree: {self.free << 10} kB\n"
        if request == "config mem=trim":
            raise OSError("Expected increment to start with '-' or '+'")
        change = int(request.removeprefix("config mem=").removesuffix("M"))
        if change > 0 and self.refusals:
            self.refusals -= 1
            raise OSError("busy")
        self.unplugged -= change
        self.used += self.growth
        if change < 0 and self.unplugged > self.untouched_first:
            self.touched = max(0, self.touched + change)
        self.least_free = min(self.least_free, self.free)
        return ""


@pytest.fixture
def run_rounds(monkeypatch):
    def run(kernel, count):
        monkeypatch.setattr(MemoryBalloon, "_allocated_bytes", lambda _: kernel.held_bytes())
        timers = []
        MemoryBalloon(kernel, os.getpid(), lambda delay, act: timers.append((delay, act)))
        while count:
            _, act = timers.pop()
            act()
            [(delay, _)] = timers
            count -= delay > 0

    return run


@pytest.mark.parametrize("untouched_first", [0, 416, 1200])
def test_one_round_returns_freed_memory_to_the_host(run_rounds, untouched_first):
    kernel = Kernel(used=100, touched=400, untouched_first=untouched_first)
    run_rounds(kernel, 1)
    assert kernel.touched < 32
    assert kernel.unplugged == 0


def test_containers_keep_a_reserve_during_a_round(run_rounds):
    kernel = Kernel(used=100, touched=400, untouched_first=1500)
    run_rounds(kernel, 1)
    assert 64 <= kernel.least_free < 200


def test_a_round_ends_early_while_a_container_allocates(run_rounds):
    kernel = Kernel(used=100, touched=400, untouched_first=1500, growth=10)
    run_rounds(kernel, 1)
    assert 1500 < kernel.least_free < TOTAL_MIB
    assert kernel.unplugged == 0


def test_a_small_surplus_starts_no_round(run_rounds):
    kernel = Kernel(used=100, touched=100)
    run_rounds(kernel, 3)
    assert kernel.least_free == TOTAL_MIB


def test_memory_that_the_kernel_refused_is_plugged_in_at_the_next_round(run_rounds):
    kernel = Kernel(used=100, touched=400, refusals=1)
    run_rounds(kernel, 2)
    assert (kernel.refusals, kernel.unplugged) == (0, 0)
