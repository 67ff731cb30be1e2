"""Judging a milestone inside a disposable lab, and the findings that leave that lab as answers."""

from __future__ import annotations

import tempfile
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from dataclasses import asdict, dataclass, field
from pathlib import Path
from textwrap import dedent
from typing import Any

from labkit.lessons.checks.card import RequirementRow
from labkit.lessons.checks.checklist import row_of
from labkit.lessons.checks.checks import evaluate
from labkit.practice.project.milestones import MILESTONES, Milestone
from labkit.practice.project.trial import is_lab_disposable
from labkit.records.course.answers import record

_MAX_PROBLEM = 2000


@dataclass
class Findings:
    """The result of a milestone, for both `project check` and the grader.

    `problems` has each requirement that applies, by title: "" if it is met, the evidence if it is
    unmet, and otherwise None. `undecided` says why one could not be judged.
    """

    problems: dict[str, str | None] = field(default_factory=dict)
    undecided: str = ""
    rows: list[dict[str, Any]] = field(default_factory=list)
    """The fields of each `RequirementRow` of the learner's card."""

    @classmethod
    def from_answers(cls, answers: Mapping[str, Any]) -> Findings:
        if not answers.get("findings"):
            return cls(undecided="the check of the project did not run to its end")
        return cls(answers["findings"], answers.get("undecided", ""), answers.get("rows", []))

    @property
    def unmet(self) -> list[str]:
        return [title for title, problem in self.problems.items() if problem]

    def record(self) -> None:
        """Store the findings as the current exercise's answers."""
        record("undecided", self.undecided)
        record("rows", self.rows)
        record("findings", self.problems)


def judge_here(number: int) -> Iterator[str]:
    """Judge the directory `project`, yield each entry of the report, and record the findings."""
    findings = Findings()
    yield from judge(MILESTONES[number - 1], Path("project").resolve(), findings, print)
    findings.record()


def judge(
    milestone: Milestone, directory: Path, findings: Findings, notify: Callable[[str], None]
) -> Iterator[str]:
    """Judge a project in this process, fill `findings`, and yield each entry of the report."""
    pending = list(milestone.checks)
    findings.problems = {requirement.title: None for requirement in pending}
    with (
        tempfile.TemporaryDirectory(
            dir=directory.parent if is_lab_disposable() else None
        ) as scratch,
        closing(milestone.trial(directory, Path(scratch), notify)) as trial,
    ):
        while pending:
            requirement = pending.pop(0)
            result = evaluate(requirement, trial)
            row = row_of(result)
            if result.state == "ungradable" and not requirement.is_gate:
                del findings.problems[requirement.title]
                row = RequirementRow(
                    row.title, "not judged", observations=[f"left out: {result.problem}"]
                )
            elif result.outcome == "not judged":
                findings.undecided = findings.undecided or result.problem
            else:
                evidence = dedent(row.text.partition("\n")[2])
                findings.problems[requirement.title] = evidence[:_MAX_PROBLEM]
            findings.rows.append(asdict(row))
            yield row.text
            if requirement.is_gate and result.outcome != "met":
                yield f"  · {len(pending)} more not checked yet"
                break
