"""A pytest plugin that divides the tests into tiers, and selects by tier or by a plan.

quick     `make test`
long      `.ci/run`, after the quick tier
release   `make test-release`, after those two
slow      `make test-release ARGS=--all`, which the nightly workflow runs

A test's directory gives its tier, unless the test, its class or its module has a marker with a
tier's name. Without `--tier` or `--plan`, pytest selects tests as usual.
"""

from __future__ import annotations

import json
import re
from functools import cache
from pathlib import Path

import pytest

TIERS = ("quick", "long", "release", "slow")
DEFAULT_TIERS = {
    "unit": "quick",
    "lab": "long",
    "course": "long",
    "browser": "long",
    "external": "slow",
}
_PRECEDENCE = ("release", "slow", "quick", "long")
"""For a test with markers on both its function and its parameter."""
_ABOUT_LESSONS = ("tests/course/", "tests/browser/", "tests/external/notebooks/")
_LESSON = re.compile(r"[\[/-](\d\d(?=-[a-z]|(?:\.\d+)?\])|build-[a-z]+)")
_MODULE_MARKER = re.compile(rf"(?m)^pytestmark = [^=]*?\bmark\.({'|'.join(TIERS)})\b")


def tier_list(text: str) -> list[str]:
    if not set(text.split(",")) <= set(TIERS):
        raise ValueError(text)
    return text.split(",")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--tier", type=tier_list, help=f"some of {','.join(TIERS)}")
    parser.addoption("--plan", type=Path, help="a JSON list of [file, tier, lesson] to run")
    parser.addoption(
        "--retry",
        action="store_true",
        help="with --last-failed: list the tests that pass now although they failed before",
    )


def file_of(nodeid: str) -> str:
    return nodeid.partition("::")[0]


def lesson_of(nodeid: str) -> str:
    """Return the lesson that a test's parameters name, such as `07` for `test[07-volumes]`."""
    match = _LESSON.search(nodeid.partition("::")[2])
    return match[1] if match and nodeid.startswith(_ABOUT_LESSONS) else ""


def _default_tier(path: str) -> str:
    directory = path.split("/")[1]
    if directory not in DEFAULT_TIERS:
        raise pytest.UsageError(f"Move {path} to what it needs: tests/{'|'.join(DEFAULT_TIERS)}.")
    return DEFAULT_TIERS[directory]


def tier_of(item: pytest.Item) -> str:
    for node in item.iter_parents():
        markers = {marker.name for marker in node.own_markers}
        for tier in _PRECEDENCE:
            if tier in markers:
                return tier
    return _default_tier(item.nodeid)


def possible_tiers(root: Path, file: str) -> set[str]:
    """Return the tiers that a file's tests may have, without the cost of importing it."""
    text = (root / file).read_text(encoding="utf-8")
    tiers = {tier for tier in TIERS if f"mark.{tier}" in text}
    if "with_tiers(" in text or "release_if(" in text:
        tiers.add("release")
    if not _MODULE_MARKER.search(text):
        tiers.add(_default_tier(file))
    return tiers


@cache
def _read_plan(path: Path) -> dict[str, set[tuple[str, str | None]]]:
    """Return each file's tiers and lessons. The lesson None stands for all."""
    plan = {}
    for file, tier, lesson in json.loads(path.read_text()):
        plan.setdefault(file, set()).add((tier, lesson))
    return plan


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Spare a run the import of files that have no test for it."""
    tiers, plan = config.getoption("tier"), config.getoption("plan")
    if not (tiers or plan) or not collection_path.match("test_*.py"):
        return None
    file = str(collection_path.relative_to(config.rootpath))
    if plan and file not in _read_plan(plan):
        return True
    if tiers and possible_tiers(config.rootpath, file).isdisjoint(tiers):
        return True
    return None


def keep_only(config: pytest.Config, items: list[pytest.Item], selected: list[pytest.Item]) -> None:
    """Deselect the other items."""
    config.hook.pytest_deselected(items=list(set(items) - set(selected)))
    items[:] = selected


def _is_planned(item: pytest.Item, plan: Path) -> bool:
    planned, tier = _read_plan(plan).get(file_of(item.nodeid), ()), tier_of(item)
    return (tier, None) in planned or (tier, lesson_of(item.nodeid)) in planned


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if tiers := config.getoption("tier"):
        for file, tier in {(file_of(item.nodeid), tier_of(item)) for item in items}:
            if tier not in possible_tiers(config.rootpath, file):
                raise pytest.UsageError(
                    f"`--tier {tier}` would overlook {file}, whose text does not name that tier. "
                    "Write the marker in that file, or teach possible_tiers() where it comes from."
                )
        keep_only(config, items, [item for item in items if tier_of(item) in tiers])
    if plan := config.getoption("plan"):
        keep_only(config, items, [item for item in items if _is_planned(item, plan)])


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    if terminalreporter.config.getoption("retry"):
        for report in terminalreporter.stats.get("passed", []):
            terminalreporter.write_line(f"FLAKY (a bug: passed only when retried): {report.nodeid}")
