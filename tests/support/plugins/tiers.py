"""A pytest plugin that divides the tests into three tiers.

quick   `make test`
long    `.ci/run`, after the quick tier
slow    `make test-every-part`, and some of them `make test-release`

tiers.toml gives each file its tier, and a marker with a tier's name moves single tests.
Without `--tier`, pytest selects tests as usual.
"""

from __future__ import annotations

import tomllib
from functools import cache
from pathlib import Path

import pytest

TIERS = ("slow", "quick", "long")
"""In the order of precedence, for a test with several markers."""


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", choices=(*TIERS, "quick,long"), help="run only these tests")
    parser.addoption(
        "--retry",
        action="store_true",
        help="with --last-failed: list the tests that pass now although they failed before",
    )


@cache
def listed_tiers(root: Path) -> dict[Path, str]:
    """Return the tier of each file and directory that tiers.toml names."""
    lists = tomllib.loads((root / "tests/tiers.toml").read_text())
    return {root / "tests" / name: tier for tier, names in lists.items() for name in names}


@cache
def tier_of_file(path: Path, root: Path) -> str:
    listed = listed_tiers(root)
    for candidate in (path, *path.parents):
        if candidate in listed:
            return listed[candidate]
    return "long"


def tier_of(item: pytest.Item) -> str:
    markers = {marker.name for marker in item.iter_markers()}
    for tier in TIERS:
        if tier in markers:
            return tier
    return tier_of_file(item.path, item.config.rootpath)


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare a tier the import of files that have no test for it."""
    tier = config.getoption("tier")
    if tier in (None, "slow") or not collection_path.match("test_*.py"):
        return None
    for name in tier.split(","):
        if tier_of_file(collection_path, config.rootpath) == name:
            return None
        if f"mark.{name}" in collection_path.read_text(encoding="utf-8"):
            return None
    return True


def keep_only(config: pytest.Config, items: list[pytest.Item], selected: list[pytest.Item]) -> None:
    """Deselect the other items."""
    config.hook.pytest_deselected(items=list(set(items) - set(selected)))
    items[:] = selected


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if tier := config.getoption("tier"):
        keep_only(config, items, [item for item in items if tier_of(item) in tier.split(",")])


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if terminalreporter.config.getoption("retry"):
        for report in terminalreporter.stats.get("passed", []):
            terminalreporter.write_line(f"FLAKY (a bug: passed only when retried): {report.nodeid}")
