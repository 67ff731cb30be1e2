"""A learner's check of a milestone: first the files alone, then a copy in the grader's sandbox."""

from __future__ import annotations

import sys
from collections.abc import Callable
from pathlib import Path

from labkit.client.selection import Selection
from labkit.practice.project.findings import Findings, judge
from labkit.practice.project.folder import require_folder
from labkit.practice.project.milestones import Milestone

_Notify = Callable[[str], None]


def check_project(
    learner: Selection, milestone: Milestone, directory: Path, notify: _Notify
) -> Findings:
    """Judge the project in `directory`, and pass each entry of the report to `notify` at once.

    Raises LabkitError if the project cannot be read.
    """
    require_folder(directory)
    findings = check_files(milestone, directory)
    if findings.unmet or findings.exemption:
        return findings
    return check_behaviour(learner, milestone, directory, notify)


def check_files(milestone: Milestone, directory: Path) -> Findings:
    """Return the requirements that the files alone refute. Nothing is built or started."""
    findings = Findings()
    for _ in judge(milestone, directory.resolve(), findings, has_lab=False):
        pass
    findings.rows = [row for row in findings.rows if row["outcome"] == "unmet"]
    return findings


def check_behaviour(
    learner: Selection, milestone: Milestone, directory: Path, notify: _Notify
) -> Findings:
    """Judge every requirement, as a grader does."""
    if sys.platform != "linux":
        return Findings(undecided="a disposable lab needs Linux; use labkit's container image")
    from labkit.practice.project.sandbox import judge_copy  # it needs the C core

    return judge_copy(learner, milestone, directory, notify)
