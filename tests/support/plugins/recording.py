"""A pytest plugin that renews the record of tests/support/record.py, with `--record`.

A test file has used a file if one of its lines ran in the worker (coverage.py), or if the worker or
a Python process that it started opened the file (file_probe.py). A process that outlives a test
file, such as a shared daemon, counts for the following files too.
"""

from __future__ import annotations

import os
import shutil
import sysconfig
import tempfile
from collections import Counter, defaultdict
from pathlib import Path

import pytest
from xdist.workermanage import WorkerController

from labkit.base.files.stored_file import lock_file, replace_file
from tests.support import file_probe
from tests.support.plugins.tiers import file_of, lesson_of, tier_of
from tests.support.project import Project, find_imports, project_files
from tests.support.record import Entry, Group, read_record, write_record

PLUGINS = "tests/support/plugins/"
"""Every test uses them."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--record", action="store_true", help="renew what `make verify` selects by")


def pytest_configure(config: pytest.Config) -> None:
    if not config.getoption("record"):
        return
    if hasattr(config, "workerinput"):
        config.pluginmanager.register(Observer(config))
    elif config.getoption("numprocesses"):
        _install_probe()
        config.pluginmanager.register(Recorder())
    else:
        raise pytest.UsageError("--record needs workers: add -n auto --dist loadfile")


def _install_probe() -> None:
    packages = Path(sysconfig.get_path("purelib"))
    start = f"{file_probe.VARIABLE!r} in os.environ and __import__('_probe').watch_if_possible()"
    replace_file(packages / "_probe.py", Path(file_probe.__file__).read_text(), mode=0o644)
    replace_file(packages / "_probe.pth", f"import os; {start}\n", mode=0o644)


class Observer:
    """In a worker, finds what each file uses. That travels in the report of its last test."""

    def __init__(self, config: pytest.Config) -> None:
        self.root, self.files = config.rootpath, project_files(config.rootpath)
        self.directory = Path(tempfile.mkdtemp(prefix="opened-files"))
        config.add_cleanup(lambda: shutil.rmtree(self.directory))
        (self.directory / "index").write_text("\n".join([str(self.root), *self.files]))
        self.opened_here = file_probe.watch(self.directory)
        os.environ[file_probe.VARIABLE] = str(self.directory)
        self.opened_by_import: dict[str, set[str]] = {}
        self.groups = config.workeroutput["groups"] = {}
        self.coverage = None

    def _take_opened(self) -> set[str]:
        opened = set()
        for path in self.directory.glob("*.bytes"):
            with path.open("rb") as file:
                if lock_file(file, timeout_s=0):
                    path.unlink()
                opened |= {
                    name for name, byte in zip(self.files, file.read(), strict=False) if byte
                }
        self.opened_here[:] = bytes(len(self.files))
        return opened

    @pytest.hookimpl(wrapper=True)
    def pytest_make_collect_report(self, collector: pytest.Collector):
        report = yield
        if isinstance(collector, pytest.Module):
            self.opened_by_import[collector.nodeid] = self._take_opened()
        elif isinstance(collector, pytest.Directory):
            self._take_opened()  # the files that `--tier` looks into
        return report

    def pytest_itemcollected(self, item: pytest.Item) -> None:
        groups = self.groups.setdefault(file_of(item.nodeid), [])
        groups.append((tier_of(item), lesson_of(item.nodeid)))

    def pytest_collection_finish(self) -> None:
        self._take_opened()  # `--tier` has read every test file, but not for the first test

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        import coverage

        item.user_properties.append(("tier", tier_of(item)))
        if self.coverage is None:
            sources = [f"{self.root}/{package}/*" for package in ("labkit", "tests")]
            self.coverage = coverage.Coverage(data_file=None, config_file=False, include=sources)
            self.coverage.set_option("run:disable_warnings", ["no-data-collected", "trace-changed"])
            self.coverage.start()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_teardown(self, item: pytest.Item, nextitem: pytest.Item | None):
        try:
            return (yield)
        finally:
            if nextitem is None or nextitem.path != item.path:
                item.user_properties.append(("used", self._take_used(file_of(item.nodeid))))

    def _take_used(self, file: str) -> list[str]:
        self.coverage.stop()
        executed = {
            os.path.relpath(path, self.root) for path in self.coverage.get_data().measured_files()
        }
        self.coverage = None
        return sorted(executed | self._take_opened() | self.opened_by_import[file])


class Recorder:
    """In the controller, adds up the reports, and adds them to the record."""

    def __init__(self) -> None:
        self.used = defaultdict(set)
        self.groups = {}
        self.tests, self.seconds = Counter(), Counter()

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        file, properties = file_of(report.nodeid), dict(report.user_properties)
        group = file, properties.get("tier"), lesson_of(report.nodeid)
        self.seconds[group] += report.duration
        self.tests[group] += report.when == "call" and not report.skipped
        self.used[file].update(properties.get("used", ()))

    def pytest_testnodedown(self, node: WorkerController) -> None:
        self.groups.update(getattr(node, "workeroutput", {}).get("groups", {}))  # unless it crashed

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        root = session.config.rootpath
        project, record = Project(root, find_imports(root)), read_record(root)
        for file in self.groups:
            old, used = record.get(file, Entry()), self.used[file]
            for entry in old.used:  # the file's other tiers have not run
                used.update(project.covered_by(entry))
            used = {name for name in used.intersection(project.files) if PLUGINS not in name}
            record[file] = Entry(self._timed_groups(file, old), project.shorten(file, used))
        write_record(root, record)

    def _timed_groups(self, file: str, old: Entry) -> list[Group]:
        """If only some tests of a group have run, its time can only grow.

        They say nothing about the others: one test may run a lesson, and eight only read it.
        """
        old_seconds = {(group.tier, group.lesson): group.seconds for group in old.groups}
        groups = []
        for (tier, lesson), count in Counter(self.groups[file]).items():
            seconds = old_seconds.get((tier, lesson))
            if ran := self.tests[file, tier, lesson]:
                measured = round(self.seconds[file, tier, lesson], 1)
                seconds = measured if ran == count else max(measured, seconds or 0)
            groups.append(Group(tier, lesson, count, seconds))
        return groups
