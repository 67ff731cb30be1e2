"""Judging a milestone, and the findings that leave the disposable lab as answers."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass, field
from pathlib import Path
from textwrap import dedent
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.lessons.checks.card import RequirementRow
from labkit.lessons.checks.checklist import row_of
from labkit.lessons.checks.checks import evaluate
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load.application import FILE, read_application
from labkit.practice.project.milestones import MILESTONES, Milestone
from labkit.practice.project.requirement import NotApplicable
from labkit.records.course.answers import record

_MAX_PROBLEM = 2000
_DESCRIPTION = f"{FILE} describes the application"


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
    names: dict[str, str] = field(default_factory=dict)
    """The name of each title's requirement. The titles have the application's own names."""
    exemption: str = ""
    """Why the whole milestone does not apply."""

    @classmethod
    def from_answers(cls, answers: Mapping[str, Any]) -> Findings:
        if not (answers.get("findings") or answers.get("exemption") or answers.get("undecided")):
            return cls(undecided="the check of the project did not run to its end")
        stored = {key: answers[key] for key in _ANSWERS if key in answers}
        return cls(answers.get("findings", {}), **stored)

    @property
    def unmet(self) -> list[str]:
        return [title for title, problem in self.problems.items() if problem]

    def record(self) -> None:
        """Store the findings as the current exercise's answers."""
        for key in _ANSWERS:
            record(key, getattr(self, key))
        record("findings", self.problems)

    def add(self, row: RequirementRow) -> None:
        """Add a requirement that was judged."""
        self.problems[row.title] = dedent(row.text.partition("\n")[2])[:_MAX_PROBLEM]
        self.rows.append(asdict(row))


_ANSWERS = ("undecided", "rows", "names", "exemption")


def judge_here(number: int) -> Iterator[str]:
    """Judge the directory `project`, yield each entry of the report, and record the findings."""
    findings = Findings()
    yield from judge(MILESTONES[number - 1], Path("project").resolve(), findings)
    findings.record()


def judge(
    milestone: Milestone, directory: Path, findings: Findings, *, has_lab: bool = True
) -> Iterator[str]:
    """Judge a project in this process, fill `findings`, and yield each entry of the report.

    Without a lab, a requirement counts as met unless the files alone refute it.
    """
    try:
        application = read_application(directory)
        trial = milestone.trial(directory, application)
        milestone.premise(trial)
    except InvalidParameter as error:
        hints = [error.hint] if error.hint else []
        findings.add(row := RequirementRow(_DESCRIPTION, "unmet", error=error.message, hints=hints))
        yield row.text
        return
    except NotApplicable as error:
        findings.exemption = error.message
        return
    except CannotJudge as error:
        findings.undecided = f"{error.message} ({error.hint})"
        return
    pending = [
        requirement.check(application, has_lab=has_lab)
        for requirement in milestone.requirements(application)
        if has_lab or requirement.in_files
    ]
    findings.names = {check.title: check.name for check in pending}
    findings.problems = dict.fromkeys(findings.names)
    while pending:
        result = evaluate(check := pending.pop(0), trial)
        row = row_of(result)
        if result.state == "ungradable":
            del findings.problems[check.title]
            reason = f"does not apply: {result.problem}"
            row = RequirementRow(row.title, "not checked", observations=[reason])
            findings.rows.append(asdict(row))
        elif result.outcome == "not judged":
            findings.undecided = findings.undecided or result.problem
            findings.rows.append(asdict(row))
        else:
            findings.add(row)
        yield row.text
        if check.is_gate and result.state not in ("passed", "ungradable"):
            if pending:
                yield f"  · {len(pending)} more not checked yet"
            break
