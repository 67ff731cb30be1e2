"""A pytest plugin that divides a run among workers and shards, and resumes an interrupted one.

All three work on units. A unit is usually a file, because its tests share their module's lab.
"""

from __future__ import annotations

import contextlib
import zlib
from pathlib import Path

import pytest
from xdist.scheduler import LoadFileScheduling
from xdist.workermanage import WorkerController

from tests.support.plugins.tiers import file_of, keep_only
from tests.support.record import read_record

COURSE = "tests/course/"
INDEPENDENT = (
    COURSE,
    "tests/browser/notebooks/test_every_chapter.py",
    "tests/lab/lessons/copy/test_write_faults.py",
    "tests/lab/daemon/docker_host/test_write_faults.py",
    "tests/external/docs/",
    "tests/external/notebooks/",
    "tests/lab/practice/drills/test_drills_across_a_stop.py",
    "tests/lab/load/test_lost_write_matrix.py",
    "tests/lab/daemon/uml/test_pod.py::test_a_chapter_runs",
)
"""Where each test is a unit."""
GROUPS = {
    "tests/lab/grading/test_course_commands.py": 6,
    "tests/lab/practice/drills/test_drills.py": 16,
    "tests/lab/practice/drills/test_incidents.py": 12,
    "tests/lab/practice/drills/test_lazy_repairs.py": 12,
    "tests/lab/practice/project/test_project.py": 8,
}
"""The number of units in each file whose independent tests would take one worker too long."""
TEARDOWN_TIMEOUT_S = 120


def unit_of(nodeid: str) -> str:
    if nodeid.startswith(INDEPENDENT):
        return nodeid
    file = file_of(nodeid)
    if file in GROUPS:
        return f"{file}:{zlib.crc32(nodeid.encode()) % GROUPS[file]}"
    return file


def shard(text: str) -> tuple[int, int]:
    number, count = map(int, text.split("/"))
    if not 1 <= number <= count:
        raise ValueError(text)
    return number, count


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shard", type=shard, metavar="I/N", help="run the Ith of N shares")
    parser.addoption(
        "--journal",
        type=Path,
        help="append each result to this file, and leave out the units that are complete in it",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.option.loadscopereorder = False  # xdist would order the units by their number of tests
    config.pluginmanager.register(GracefulInterrupt())
    if config.getoption("journal") and not hasattr(config, "workerinput"):
        config.pluginmanager.register(Journal(config.getoption("journal")))


class GracefulInterrupt:
    """After Ctrl-C, waits until the workers have stopped their labs. xdist allows them only 5 s."""

    def __init__(self) -> None:
        self.workers = []

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodeready(self, node: WorkerController) -> None:
        self.workers.append(node)

    def pytest_keyboard_interrupt(self) -> None:
        for worker in self.workers:
            worker.shutdown()
        for worker in self.workers:
            with contextlib.suppress(OSError, EOFError, worker.channel.RemoteError):
                worker.channel.waitclose(TEARDOWN_TIMEOUT_S)


def read_journal(path: Path) -> dict[str, str]:
    """Return the outcome of each finished test."""
    outcomes = {}
    if path.exists():
        for line in path.read_text().splitlines():
            outcome, _, nodeid = line.partition(" ")
            outcomes[nodeid] = outcome
    return outcomes


class Journal:
    def __init__(self, path: Path) -> None:
        self.path = path
        self.outcomes = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if not report.passed:
            self.outcomes[report.nodeid] = report.outcome
        if report.failed:  # at once: pytest prints it at the end, which a killed run never reaches
            print(f"\n___ {report.nodeid} ___\n{report.longreprtext}\n", flush=True)
        if report.failed or report.when == "teardown":
            with self.path.open("a") as file:
                print(self.outcomes.get(report.nodeid, "passed"), report.nodeid, file=file)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    """Let every second worker import the files backwards.

    In a fresh clone, each then compiles half of them, and finds the other half compiled.
    """
    report = yield
    worker = getattr(collector.config, "workerinput", {}).get("workerid", "gw0")
    if isinstance(collector, pytest.Directory) and int(worker.removeprefix("gw")) % 2:
        report.result.reverse()
    return report


def _sort_longest_first(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Order the files so that no worker is left alone with a long one at the end."""
    tiers = config.getoption("tier")
    seconds = {file: entry.seconds(tiers) for file, entry in read_record(config.rootpath).items()}

    def position(item: pytest.Item) -> tuple[bool, float, str]:
        file = file_of(item.nodeid)
        # The course's tests stay together, because they share a lab with its images.
        return not file.startswith(COURSE), -seconds.get(file, 0), file

    items.sort(key=position)


@pytest.hookimpl(wrapper=True, tryfirst=True)  # after every other selection
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    yield
    if config.getoption("shard"):
        number, count = config.getoption("shard")
        units = set(sorted({unit_of(item.nodeid) for item in items})[number - 1 :: count])
        keep_only(config, items, [item for item in items if unit_of(item.nodeid) in units])
    if config.getoption("journal"):
        outcomes, units = read_journal(config.getoption("journal")), set()
        for item in items:
            if outcomes.get(item.nodeid) not in ("passed", "skipped"):
                units.add(unit_of(item.nodeid))
        keep_only(config, items, [item for item in items if unit_of(item.nodeid) in units])
    if hasattr(config, "workerinput"):
        _sort_longest_first(config, items)


class _Scheduling(LoadFileScheduling):
    def _split_scope(self, nodeid: str) -> str:
        return unit_of(nodeid)


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> LoadFileScheduling | None:
    return _Scheduling(config, log) if config.getoption("dist") == "loadfile" else None
