"""The project's names of release 0.3.0 that labkit itself no longer uses."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from labkit._compat.project_requirements import requirements_of
from labkit._compat.requirements import Finding, Report
from labkit.base.errors import CommandError
from labkit.practice.project.check import check_project
from labkit.practice.project.milestones import Milestone

__all__ = ["OWNER", "check_milestone"]

OWNER = "project:check"


def check_milestone(milestone: Milestone, directory: Path, notify: Callable[[str], None]) -> Report:
    """Return the findings of `check_project` as a Report. Raises LabkitError if it cannot tell."""
    findings = check_project(milestone, directory, notify)
    if findings.undecided:
        raise CommandError(f"cannot check the project: {findings.undecided}")
    symptoms = {entry.title: entry.symptom for entry in requirements_of(milestone)}
    return Report(
        tuple(
            Finding(title, symptoms[title], problem) for title, problem in findings.problems.items()
        )
    )
