"""A pytest plugin that records each test file's CPU and wall time in durations.tsv.

A lab's daemons detach from the test that starts them. Each worker therefore runs below a subreaper,
and a file is charged with the CPU time of that whole process tree. The grader's sandboxes escape
that count, so judge the files that grade by their wall time.
"""

from __future__ import annotations

import csv
import shlex
import sys
from collections import Counter, defaultdict
from contextlib import suppress
from pathlib import Path

import psutil
import pytest

TABLE = "tests/durations.tsv"
COLUMNS = ("file", "tier", "tests", "cpu_s", "wall_s")


def read_table(root: Path) -> list[dict[str, str]]:
    with open(root / TABLE, newline="") as file:
        return list(csv.DictReader(file, delimiter="\t"))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record-durations", action="store_true", help=f"update {TABLE}")


def pytest_configure(config: pytest.Config) -> None:
    if not config.getoption("record_durations"):
        return
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(Meter())
    elif config.getoption("numprocesses") and config.getoption("tier"):
        config.pluginmanager.register(Recorder())
    else:
        raise pytest.UsageError("--record-durations needs workers and a tier: -n 2 --tier quick")


def tree_cpu_s() -> float:
    """Return the CPU time of everything below this worker's subreaper, running or ended."""
    subreaper, total = psutil.Process().parent(), 0.0
    for process in (subreaper, *subreaper.children(recursive=True)):
        with suppress(psutil.NoSuchProcess):
            times = process.cpu_times()
            total += times.user + times.system + times.children_user + times.children_system
    return total


class Meter:
    """In a worker, attaches a file's CPU time to the report of its last test."""

    def pytest_collection_finish(self) -> None:
        self.charged_s = tree_cpu_s()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item, nextitem: pytest.Item | None):
        try:
            return (yield)
        finally:
            if nextitem is None or nextitem.path != item.path:
                before_s, self.charged_s = self.charged_s, tree_cpu_s()
                item.user_properties.append(("cpu_s", self.charged_s - before_s))


class Recorder:
    """In the controller, adds up the reports, and replaces the rows of the files that ran."""

    def __init__(self) -> None:
        self.totals = defaultdict(Counter)

    def pytest_xdist_setupnodes(self, specs) -> None:
        subreaper = str(Path(__file__).parents[1] / "support/subreaper.py")
        for spec in specs:
            spec.python = shlex.join([sys.executable, "-P", subreaper, sys.executable])

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self.totals[report.fspath].update(
            tests=int(report.when == "setup"),
            cpu_s=dict(report.user_properties).get("cpu_s", 0),
            wall_s=report.duration,
        )

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        root, tier = session.config.rootpath, session.config.getoption("tier")
        if session.config.getoption("markexpr") == "online":
            tier += " online"  # the other tests of these files are in another run
        rows = []
        for row in read_table(root):
            is_replaced = row["tier"] == tier and row["file"] in self.totals
            if not is_replaced and (root / row["file"]).exists():
                rows.append(list(row.values()))
        for file, total in self.totals.items():
            seconds = [f"{total[column]:.1f}" for column in ("cpu_s", "wall_s")]
            rows.append([file, tier, str(total["tests"]), *seconds])
        (root / TABLE).write_text(
            "".join("\t".join(row) + "\n" for row in [COLUMNS, *sorted(rows)])
        )
