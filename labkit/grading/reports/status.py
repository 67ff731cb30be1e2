"""The rules that derive a submission's status and review reasons from its run."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from labkit.client import kustomize
from labkit.grading.sandbox.interface import SandboxState
from labkit.grading.sandbox.session import Ending
from labkit.lessons.checks.exercise import Limits
from labkit.lessons.checks.report import Report
from labkit.records.course.editions import EDITIONS_FILE

Status = Literal[
    "ok",
    "partial",
    "blank",
    "timeout",
    "killed",
    "forbidden",
    "unreadable",
    "missing",
    "not-gradable-here",
]
NEVER_ZERO: frozenset[str] = frozenset({"forbidden", "unreadable", "missing", "not-gradable-here"})
"""The statuses that have no score until they are reviewed."""

_PRIVATE_NAMES = ("solution.ipynb", "checks.py", "grades.csv", "needs-review.csv", EDITIONS_FILE)
_NOTEBOOK_HUNT = re.compile(r"(?:^|[\s'\"=(])(?:/|\.\./)[^\s'\"]*\.ipynb|find\s+/\s.*ipynb")
_PRIVATE_COMMAND = re.compile(
    r"\bsolution\.ipynb|\bchecks\.py|/etc/shadow|\bgrades\.csv|\bearlier-editions\.json"
)


@dataclass(frozen=True)
class Suspicions:
    """Classified tripwire reports. `forbidden` sets the status; `remarks` are informational."""

    forbidden: tuple[str, ...] = ()
    remarks: tuple[str, ...] = ()

    @classmethod
    def judge(
        cls, trips: Iterable[tuple[str, str]], private: Iterable[Path], cwd: str
    ) -> Suspicions:
        """Classify tripwire reports, given the grader's `private` directories and the student's
        `cwd`.
        """
        folders = [os.path.abspath(path) for path in private]
        forbidden: list[str] = []
        remarks: list[str] = []
        for kind, detail in trips:
            if kind in ("path", "glob"):
                if _is_private_path(detail, folders, cwd):
                    forbidden.append("reached for files of the grader or of other students")
            elif kind == "command":
                if _NOTEBOOK_HUNT.search(detail) or _PRIVATE_COMMAND.search(detail):
                    forbidden.append("ran a command that looks for files of others")
            elif kind == "syscall":
                forbidden.append(f"called {detail}, which the sandbox refuses")
            elif kind == "connect":
                remarks.append(f"tried to reach {detail}: there is no network while grading")
            elif kind == "kill":
                remarks.append(f"tried to end {detail}: that has no effect in the sandbox")
        return cls(tuple(dict.fromkeys(forbidden)), tuple(dict.fromkeys(remarks)))


def _is_private_path(path: str, folders: list[str], cwd: str) -> bool:
    if path.startswith(cwd + "/"):
        return False
    return (
        path.endswith((".ipynb", "/etc/shadow"))
        or os.path.basename(path) in _PRIVATE_NAMES
        or any(path == folder or path.startswith(folder + "/") for folder in folders)
    )


@dataclass
class RunEvidence:
    """The facts about one grading run from which its status is derived."""

    report: Report | None = None
    ending: Ending = ""
    ended_cell: int = 0
    unrun: int = 0
    interrupted: tuple[int, ...] = ()
    """Numbers of cells that took too long; the others ran."""
    suspicions: Suspicions = field(default_factory=Suspicions)
    state: SandboxState = field(default_factory=lambda: SandboxState())
    was_active: bool = False
    """True if containers or a cluster ran, so that the report may depend on timing."""
    is_confirmed: bool = False
    """True if the report has all the points that the student saw, so a later crash cost none."""
    problem: str = ""
    """The error message if the grader itself failed."""
    overload: str = ""
    """How a busy machine may have cost points."""
    was_slowed: bool = False
    """True if the machine was so busy that another run may end differently."""


def decide(evidence: RunEvidence, limits: Limits) -> tuple[Status, str]:
    """Return a submission's status and the reason for it."""
    report = evidence.report
    if evidence.suspicions.forbidden:
        return "forbidden", "the notebook " + "; it ".join(evidence.suspicions.forbidden)
    if evidence.ending == "garbage":
        return "forbidden", "the notebook wrote into the channel between its shell and the grader"
    if evidence.state.get("lacked_kustomize") and not (report and report.passed):
        return "not-gradable-here", f"the notebook needs {kustomize.REQUIREMENT}"
    if evidence.problem:
        return "not-gradable-here", evidence.problem
    if evidence.state.get("daemon") is not None and not evidence.is_confirmed:
        return "not-gradable-here", "the lab's daemon ended while the notebook ran"
    if report is None or report.undecided:
        why = "; ".join(result.problem for result in report.undecided) if report else "no check ran"
        return "not-gradable-here", f"some checks could not be decided: {why}"
    if evidence.ending == "timeout":
        return "timeout", f"cell {evidence.ended_cell} was stopped: it ran longer than is allowed"
    if evidence.interrupted:
        cells = ", ".join(map(str, evidence.interrupted))
        return "timeout", f"interrupted, because they ran longer than is allowed: cell {cells}"
    struck = _limits_struck(evidence, limits)
    if evidence.ending == "died":
        reason = struck or "the process that runs the cells ended itself or was killed by a cell"
        return "killed", f"cell {evidence.ended_cell}: {reason}"
    if evidence.ending == "left" and evidence.unrun:
        rest = f"{evidence.unrun} later cells with code did not run"
        return "killed", f"cell {evidence.ended_cell} ends the notebook with exit; {rest}"
    if report.passed:
        return "ok", "every check holds"
    if struck:
        return "killed", struck
    return "partial", "some checks do not hold"


def _limits_struck(evidence: RunEvidence, limits: Limits) -> str:
    state = evidence.state
    if state.get("pids", 0):
        return f"the notebook tried to run more than {limits.pids} processes at once"
    if state.get("oom", 0):
        return f"the notebook used more than {limits.memory_bytes >> 20} MiB of memory"
    if state.get("disk_free", limits.disk_bytes) < 4096:
        return f"the notebook filled its disk of {limits.disk_bytes >> 20} MiB"
    return ""
