"""Keeping a check's points when a stop of the lab has destroyed what the student built by hand.

A `Box`, or a link that was made with `IPRoute`, does not survive a stop. A check that passed before
still counts in `%check` if the lab reports that it lost such an object that the check read, and
everything else that the check read is unchanged. The grader needs no such record, because it runs
every cell.
"""

from __future__ import annotations

import json
from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from typing import Any, TypedDict

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client.lesson_labs import boot_report
from labkit.client.resume_notice import describe_lost
from labkit.grading.handin.upgrade_kept_points import PASS_VERSION, upgrade_passes
from labkit.lessons.checks.checks import CheckResult
from labkit.lessons.checks.report import Report
from labkit.lessons.checks.state.inventory import selected_inventory
from labkit.records.course.answers import answers_for
from labkit.records.labs.labs import lab_at


class _Basis(TypedDict):
    """The objects that a check read when it passed, as passed-checks.json stores them."""

    version: int
    hand_made: list[str]
    """The boxes and links, which a stop of the lab loses."""
    facts: dict[str, str]
    """The answers and the objects, with the values of `_facts`."""


def with_kept_points(report: Report, paths: LabPaths) -> Report:
    """Record the checks that pass, and count those that only a stop of the lab has undone."""
    lab = lab_at(paths)
    if lab is None or "lost" not in (boot := boot_report(lab)):
        return report
    path = lab.paths.home / "passed-checks.json"
    passes: dict[str, Any] = {}
    with suppress(OSError, ValueError, TypeError):
        passes = dict(json.loads(path.read_bytes()))
    facts = _facts(report.exercise, paths) if boot["lost"] or boot["hand_made"] else {}
    unreported = upgrade_passes(passes, report, boot, lab.paths.home)
    results, titles, causes = list(report.results), [], set[str]()
    for index, result in enumerate(report.results):
        key = f"{report.exercise}/{result.check.name}"
        lost = unreported.get(key, set())
        match passes.get(key):
            case {"hand_made": [*names], "facts": {**then}} if then.items() <= facts.items():
                lost = set(names) & set(boot["lost"])
        if result.state == "passed":
            passes[key] = _basis(result.reads, boot["hand_made"], facts)
        elif lost:
            results[index] = CheckResult(result.check, "passed", result.check.points)
            results[index].reads = result.reads
            titles.append(f"“{result.check.title}”")
            causes |= lost
        elif result.outcome == "unmet":
            passes.pop(key, None)
    with suppress(OSError):  # the result is still shown
        replace_file(path, json.dumps(passes))
    if not titles:
        return report
    note = f"Passed before the lab stopped, and still counted: {', '.join(titles)}."
    return replace(
        report, results=tuple(results), after_stop=f"{note} {describe_lost(sorted(causes))}"
    )


def _facts(exercise: str, paths: LabPaths) -> dict[str, str]:
    """Return a value for each answer and each object, which changes when the learner changes it."""
    facts = {f"answer {key}": repr(value) for key, value in answers_for(exercise).items()}
    for item in selected_inventory(paths).values():
        if not item.is_managed:
            facts[f"{item.kind} {item.name}"] = item.id + item.version
    return facts


def _basis(reads: Collection[str], hand_made: list[str], facts: dict[str, str]) -> _Basis:
    """Return the objects and answers that a passed check depends on, given what it `reads`.

    One that read a link depends on all of them, because its packet may have reached any container.
    """
    boxes = [name for name in hand_made if name in reads]
    links = [name for name in hand_made if f"links on {name.partition(' on ')[2]}" in reads]
    used = {name: value for name, value in facts.items() if links or name in reads}
    return {"version": PASS_VERSION, "hand_made": boxes + links, "facts": used}
