"""Checking a learner's answer to a gap against the gap's requirements."""

from __future__ import annotations

from collections.abc import Mapping
from functools import partial
from typing import Any

from labkit.notebook.common.requirements import UNMET, Report, Requirement, check_requirements
from labkit.notebook.course.execution import evaluate, execute, hidden
from labkit.notebook.course.lesson import Gap

__all__ = ["check_gap"]

_Names = dict[str, Any] | None


def check_gap(shell: Any, gap: Gap, evidence: Mapping[str, Any]) -> Report:
    """Check the requirements, which see the notebook's variables and those in `evidence`.

    An exception counts as unmet: after a wrong answer, what a check looks at may not exist.
    """

    def observe() -> _Names:
        # A lone `holds` predates the evidence, whose names must not hide its variables.
        names = {**shell.user_ns, **evidence} if gap.requires else {**evidence, **shell.user_ns}
        try:
            execute(shell, gap.setup, names)
        except Exception:  # noqa: BLE001 - a wrong answer leaves nothing to inspect
            return None
        return names

    def judge(holds: str, names: _Names) -> str:
        try:
            return "" if names is not None and evaluate(shell, holds, names) else UNMET
        except Exception:  # noqa: BLE001 - a missing object or field is an unmet requirement
            return UNMET

    requirements = [
        Requirement(
            entry["title"],
            entry.get("hint", ""),
            partial(judge, entry["holds"]),
            entry.get("wait", 0),
        )
        for entry in gap.requires or [{"title": "", "holds": gap.holds}]
    ]
    with hidden(shell):  # the checks' own errors would confuse the learner
        return check_requirements(requirements, observe)
