"""Which lessons' labs stop, and the settings for that."""

import tempfile
from contextlib import ExitStack
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.base.linux.available_memory import total_bytes, total_cores, total_processes
from labkit.daemon.common.sockets import listen_unix
from labkit.daemon.labkitd.demand import CpuAverage, count_foreign_labs
from labkit.records.labs.budget import (
    Budget,
    Demand,
    has_default_share,
    labs_to_stop,
    read_budget,
    shared_budget,
)

LABS = [
    Demand("open", 100, 2.0, used_at=9, is_needed=True),
    Demand("recent", 100, 0.2, used_at=8, is_needed=False),
    Demand("old", 100, 0.1, used_at=2, is_needed=False),
    Demand("drill", 100, 0.0, used_at=1, is_needed=True),
]


@pytest.mark.parametrize(
    ("budget", "missing_bytes", "names"),
    [
        (Budget(400, 0.5), 0, []),
        (Budget(399, 0.5), 0, ["old"]),
        (Budget(400, 0.5), 1, ["old"]),
        (Budget(0, 0.5), 0, ["old", "recent"]),
        (Budget(400, 0.25), 0, ["old"]),
        (Budget(400, 0.15), 0, ["recent"]),
    ],
)
def test_only_as_many_labs_stop_as_must(budget, missing_bytes, names):
    assert labs_to_stop(LABS, budget, missing_bytes) == names


@pytest.mark.parametrize(
    ("available_bytes", "foreign_labs", "names"),
    [(11_600, 29, []), (11_000, 29, ["old"]), (5000, 29, ["old", "recent"]), (5000, 4, [])],
)
def test_unused_labs_stop_while_the_class_still_has_room(available_bytes, foreign_labs, names):
    budget = shared_budget(Budget(10_000, 0.5), LABS, available_bytes, foreign_labs)
    assert labs_to_stop(LABS, budget) == names


@pytest.mark.parametrize("variable", ["MEM_LIMIT", "LABKIT_LESSON_MEMORY"])
def test_a_share_that_was_set_does_not_follow_the_free_memory(variable, monkeypatch):
    assert has_default_share(LabPaths.from_environment())
    monkeypatch.setenv(variable, "1000")
    assert not has_default_share(LabPaths.from_environment())


def test_only_the_labs_of_other_learners_count_as_foreign():
    with tempfile.TemporaryDirectory(dir="/tmp") as directory, ExitStack() as listeners:
        ada, bob = (LabPaths(Path(directory, n), Path(directory, n, "r u n")) for n in "ab")
        for lab in (ada, ada.lesson("chapter-01"), bob, bob.lesson("chapter-01")):
            lab.home.mkdir(parents=True)
            lab.run.mkdir(parents=True)
            listeners.enter_context(listen_unix(lab.lab_socket))
            listeners.enter_context(listen_unix(lab.docker_socket))
        lines = Path("/proc/net/unix").read_text(errors="replace").splitlines(keepends=True)
        table = Path(directory, "unix")  # other tests run labs too
        table.write_text("".join(line for line in lines if directory in line))
        assert count_foreign_labs(ada, table) == 2


def test_a_setting_is_a_share_of_the_hubs_limit_or_an_amount(monkeypatch):
    paths = LabPaths.from_environment()
    monkeypatch.setenv("MEM_LIMIT", "1000")
    monkeypatch.setenv("LABKIT_LESSON_MEMORY", "30%")
    monkeypatch.setenv("LABKIT_LESSON_CPU", "1.5")
    assert read_budget(paths) == (300, 1.5)
    for text in ("much", "-1%", "nan%", "%"):
        monkeypatch.setenv("LABKIT_LESSON_MEMORY", text)
        with pytest.raises(InvalidParameter, match="LABKIT_LESSON_MEMORY"):
            read_budget(paths)


@pytest.mark.parametrize(
    "files",
    [
        {"self/cgroup": "0::/a/b", "a/memory.max": "4096", "a/cpu.max": "50 100"},
        {
            "self/cgroup": "2:cpu,cpuacct:/\n1:memory:/",
            "memory/memory.limit_in_bytes": "4096",
            "cpu/cpu.cfs_quota_us": "50",
            "cpu/cpu.cfs_period_us": "100",
        },
    ],
)
def test_a_cgroups_limits_are_the_machine(files, tmp_path):
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    assert (total_bytes(tmp_path, tmp_path), total_cores(tmp_path, tmp_path)) == (4096, 0.5)


def test_the_lowest_of_all_kinds_of_limit_counts(tmp_path, monkeypatch):
    files = {"self/cgroup": "0::/user", "memory.max": "8192", "user/memory.high": "4096"}
    for name, text in {**files, "user/memory.max": "max", "user/pids.max": "7"}.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.setattr("os.sched_getaffinity", lambda _: {3})
    totals = [total(tmp_path, tmp_path) for total in (total_bytes, total_cores, total_processes)]
    assert totals == [4096, 1, 7]


def test_the_cpu_time_of_the_learners_own_work_does_not_count():
    average = CpuAverage()
    assert average.update(500, now=0, counts=False) == 0
    assert average.update(506, now=10, counts=True) == 0.1
    assert average.update(506, now=80, counts=True) == 0
