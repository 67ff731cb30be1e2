"""A pytest plugin that ends a run with what it skipped, and can refuse unexpected skips."""

from __future__ import annotations

import re
import tomllib
from collections import defaultdict
from pathlib import Path

import pytest

LIST = "tests/support/skips.toml"


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--listed-skips", action="store_true", help=f"fail on a skip that {LIST} does not explain"
    )


def is_listed(root: Path, test: str, message: str) -> bool:
    """Return whether the list explains why this test may be skipped with this message."""
    for entry in tomllib.loads((root / LIST).read_text())["skip"]:
        if re.search(entry["tests"], test) and re.search(entry["message"], message):
            return bool(entry["reason"])
    return False


def _fail_if_unlisted(report: pytest.TestReport | pytest.CollectReport, config: pytest.Config):
    if report.skipped and config.getoption("listed_skips") and not hasattr(report, "wasxfail"):
        message = report.longrepr[2].removeprefix("Skipped: ")
        if not is_listed(config.rootpath, report.nodeid, message):
            report.outcome = "failed"
            report.longrepr = f"skipped: {message}\nProvide what it needs, or explain it in {LIST}."
    return report


@pytest.hookimpl(wrapper=True, tryfirst=True)  # outside the wrapper that handles xfail
def pytest_runtest_makereport(item: pytest.Item):
    return _fail_if_unlisted((yield), item.config)


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector):
    return _fail_if_unlisted((yield), collector.config)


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
    skipped = reporter.stats.get("skipped", [])
    for line in summarize_skips([(report.nodeid, report.longrepr[2]) for report in skipped]):
        reporter.write_line(line)
