"""A pytest plugin that keeps parallel tests from taking each other's processor time.

Elections, probes and the grader have deadlines. So `-n auto` follows the cores that this process
may use, and a test with the mark `alone` runs while the other workers pause between two tests.
"""

from __future__ import annotations

import fcntl
import os
from contextlib import suppress
from pathlib import Path

import pytest

from labkit.base.files.stored_file import lock_file
from labkit.base.packages.uml_installation import is_confined

MAX_WORKERS = 8  # each imports all the tests, and fills a lab with images
CGROUP = Path("/sys/fs/cgroup")
QUOTA_FILES = (["cpu.max"], ["cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"])


def usable_cores(cgroup: Path = CGROUP) -> int:
    """Return the number of cores, or a container's quota if that is lower."""
    cores = len(os.sched_getaffinity(0))
    for names in QUOTA_FILES:
        with suppress(OSError):
            quota, period = " ".join((cgroup / name).read_text() for name in names).split()
            if quota.isdigit():
                cores = min(cores, max(1, int(quota) // int(period)))
    return cores


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "alone: needs or uses all cores; no other test runs with it")


def workers_for(*, is_busy: bool) -> int:
    """Unit tests, a browser and User-Mode Linux each keep a core busy. Other tests with a lab wait
    for timers for at least a third of the time."""
    workers = usable_cores()
    if not (is_busy or is_confined()):
        workers += workers // 2
    return min(workers, MAX_WORKERS)


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    has_browser = any("tests/browser" in argument for argument in config.args)
    return workers_for(is_busy=config.getoption("tier") == ["quick"] or has_browser)


@pytest.hookimpl(wrapper=True, tryfirst=True)  # before the test's time limit starts
def pytest_runtest_protocol(item: pytest.Item):
    if not hasattr(item.config, "workerinput"):
        return (yield)
    shared = Path(item.config.getoption("basetemp")).parent
    with open(shared / "cores.lock", "a") as cores:
        # Without the queue, overlapping shared locks would keep the exclusive one waiting.
        with open(shared / "queue.lock", "a") as queue:
            lock_file(queue)
            lock_file(cores, shared=not item.get_closest_marker("alone"))
        try:
            return (yield)
        finally:
            # A forked child may still have the descriptor, so closing it is not enough.
            fcntl.flock(cores, fcntl.LOCK_UN)  # noqa: TID251
