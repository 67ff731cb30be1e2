"""Reading the passed-checks.json of 0.6.0, whose labs did not report what a stop had lost.

An entry of that release is a string: the ID of the boot in which the check passed. It stays until
its check runs again, so each entry has a version of its own.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from labkit.base.files.format_version import format_version
from labkit.lessons.checks.checks import CheckResult
from labkit.lessons.checks.report import Report

PASS_VERSION = 1


def upgrade_passes(
    passes: Mapping[str, Any], report: Report, boot: Mapping[str, Any], home: Path
) -> dict[str, set[str]]:
    """Return for each such entry the boxes and links that its check has lost to a stop.

    Raises Conflict if a later labkit has written an entry.
    """
    for entry in passes.values():
        format_version(entry, PASS_VERSION, home / "passed-checks.json")
    if boot["hand_made"] or not (home / "volatile-cells.json").exists():
        return {}
    lost = {}
    for result in report.results:
        key = f"{report.exercise}/{result.check.name}"
        if isinstance(passes.get(key), str) and passes[key] != boot["boot"]:
            lost[key] = _missing_objects(report, result)
    return lost


def _missing_objects(report: Report, result: CheckResult) -> set[str]:
    """Return the boxes and links that a check needs and no longer finds."""
    names = {read for read in result.reads if read.startswith("links ")}
    for other in report.results:
        for box in (read for read in other.reads & result.reads if read.startswith("box ")):
            if box.replace("box", "container", 1) not in other.reads:  # `cgroup` takes either
                names.add(box)
    return names
