"""A pytest plugin that divides the tests into tiers and reports what did not run.

quick   tests/unit and tests/sim, except tests marked `long` or `slow`, and tests marked `quick`
long    all other tests that are not marked `slow`; CI runs them after the quick tier

Without `--tier` pytest selects tests as usual.
"""

from __future__ import annotations

import os
import re
import zlib
from collections import defaultdict
from pathlib import Path

import pytest
from xdist.scheduler import LoadFileScheduling

TESTS = Path(__file__).parent
QUICK_DIRECTORIES = (TESTS / "unit", TESTS / "sim")
SHARDS = {"tests/wire/test_drills.py": 4, "tests/wire/test_project.py": 2}
"""How many workers share each file whose independent tests would take one worker over an hour."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=("quick", "long"), help="run only this tier of tests")
    parser.addoption(
        "--retry",
        action="store_true",
        help="with --last-failed: list the tests that pass now although they failed before",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "long: left out of `make test` although it is a unit test")


def is_in_quick_directory(path: Path) -> bool:
    return any(path.is_relative_to(directory) for directory in QUICK_DIRECTORIES)


def tier_of(item: pytest.Item) -> str:
    for marker in ("slow", "quick", "long"):
        if item.get_closest_marker(marker):
            return marker
    return "quick" if is_in_quick_directory(item.path) else "long"


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare the quick tier the import of files that have no test for it."""
    if (
        config.getoption("tier") == "quick"
        and collection_path.match("test_*.py")
        and not is_in_quick_directory(collection_path)
        and not re.search(r"mark\.quick|with_quick", collection_path.read_text(encoding="utf-8"))
    ):
        return True
    return None


@pytest.hookimpl(trylast=True)  # after the conftest files have added their markers
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if tier := config.getoption("tier"):
        config.hook.pytest_deselected(items=[item for item in items if tier_of(item) != tier])
        items[:] = [item for item in items if tier_of(item) == tier]


def pytest_runtest_logstart(nodeid: str) -> None:
    """Under `make coverage`, record which test file reaches a line; tests.mutations needs that."""
    if "COVERAGE_PROCESS_START" not in os.environ:
        return
    import coverage

    test_file = nodeid.partition("::")[0]
    if os.environ.get("COVERAGE_TEST_FILE") != test_file:
        os.environ["COVERAGE_TEST_FILE"] = test_file
        coverage.Coverage.current().switch_context(test_file)


class _Scheduling(LoadFileScheduling):
    """Tests of one file share their module's lab and go to one worker; notebooks go one by one."""

    def _split_scope(self, nodeid: str) -> str:
        if nodeid.startswith("tests/notebooks/"):
            return nodeid
        file = super()._split_scope(nodeid)
        if file in SHARDS:
            return f"{file}:{zlib.crc32(nodeid.encode()) % SHARDS[file]}"
        return file


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_make_scheduler(config: pytest.Config, log: object) -> LoadFileScheduling | None:
    return _Scheduling(config, log) if config.getoption("dist") == "loadfile" else None


def summarize_skips(skips: list[tuple[str, str]]) -> list[str]:
    """Return a line for each reason to skip, with its tests' number and directories.

    `skips` has the node ID and the reason of each skipped test.
    """
    if not skips:
        return ["Skipped: nothing."]
    by_reason = defaultdict(list)
    for nodeid, reason in skips:
        directory = "/".join(Path(nodeid.partition("::")[0]).parent.parts[:2])
        by_reason[reason.removeprefix("Skipped: ").partition("\n")[0]].append(directory)
    lines = [f"Skipped {len(skips)} (`pytest -rs` lists them):"]
    for reason, directories in sorted(by_reason.items(), key=lambda item: -len(item[1])):
        lines.append(f"{len(directories):5} in {', '.join(sorted(set(directories)))}: {reason}")
    return lines


def pytest_unconfigure(config: pytest.Config) -> None:
    """Print the closing lines. This hook runs after pytest's own summary."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    if reporter is None or hasattr(config, "workerinput") or not reporter.stats:
        return
    if config.getoption("retry"):
        for report in reporter.stats.get("passed", []):
            reporter.write_line(f"FLAKY (a bug: passed only when retried): {report.nodeid}")
    if "HYPOTHESIS_PROFILE" in os.environ:
        reporter.write_line(f"To repeat: LABKIT_TEST_SEED={os.environ['LABKIT_TEST_SEED']}")
    skipped = reporter.stats.get("skipped", [])
    for line in summarize_skips([(report.nodeid, report.longrepr[2]) for report in skipped]):
        reporter.write_line(line)
