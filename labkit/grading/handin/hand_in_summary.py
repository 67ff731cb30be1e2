"""The summary of a hand-in: its mark, its files, and why it may earn less than the live lab."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from textwrap import indent

from labkit.grading.reports.result_json import CellDifference, FailedCell, GradedCheck
from labkit.lessons.checks.card import Card, Remark, RequirementRow
from labkit.lessons.checks.checklist import describe_losses
from labkit.lessons.checks.checks import Verdict
from labkit.lessons.checks.report import (
    Report,
    describe_points,
    format_points,
    name_cell,
)

_MAX_NAMES = 30
_MAX_LINES = 8
_MAX_FAILED_CELLS = 3


@dataclass
class HandIn:
    """The result of handing in. `score` and `max` are those of the visible checks."""

    exercise: str
    archive: str
    saved_at: str
    packed: list[str]
    left_out: dict[str, str]
    max: float
    hidden_points: float = 0.0
    written_points: float = 0.0
    score: float | None = None
    status: str = "not-gradable-here"
    reason: str = ""
    checks: list[GradedCheck] = field(default_factory=list)
    differences: list[CellDifference] = field(default_factory=list)
    failed_cells: list[FailedCell] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)
    warnings: list[str] = field(default_factory=list)
    progress: str = ""
    """The description of the progress file, if the course asks for one."""
    has_hints: bool = False
    """Whether the receipt counts any hint."""
    replayed: str = "notebook"
    """What earns the mark: "notebook" or "transcript"."""
    omissions: list[str] = field(default_factory=list)
    """What the transcript cannot repeat, if it was tried."""

    def warn_unless_current(self, has_run_since_saved: bool) -> None:
        """Add a note on when the notebook was saved, or a warning if code has run since then.

        This is for a front end in which labkit cannot save the notebook itself.
        """
        if has_run_since_saved:
            self.warnings.append(
                f"You ran other code after you last saved the notebook, at {self.saved_at}. "
                "Save it, and hand in again."
            )
        else:
            self.notes.append(f"the notebook is packed as you saved it at {self.saved_at}")

    def text(self, live: Report) -> str:
        upload = Remark(f"Nothing has been sent. Upload this file: {self.archive}")
        return self._card(live, upload).text

    def html(self, live: Report, *, in_vs_code: bool = False) -> str:
        """Return the summary for the notebook, beside which the archive is."""
        if in_vs_code:  # a link would open the archive in an editor
            upload = Remark(
                f"Nothing has been sent. Upload `{self.archive}` where your instructor collects "
                "work. If it is on another machine, right-click it in the Explorer and choose "
                "Download."
            )
        else:
            upload = Remark(
                "Nothing has been sent. Upload the file where your instructor collects work:",
                download=Path(self.archive).name,
            )
        return self._card(live, upload).html

    def _card(self, live: Report, upload: Remark) -> Card:
        name = Path(self.archive).name
        remarks = [Remark(f"⚠ {warning}") for warning in self.warnings]
        remarks += [*self._causes(live), *self._contents(), upload]
        if self.score is None:
            result = f"{name} is packed, but has no mark here"
            return Card("not judged", result, remarks=remarks, is_score=True)
        hint = ""
        if self.score < live.score:
            hint = (
                f"Your lab has {format_points(live.score)}, but only the file counts. It runs in "
                "an empty lab without a network. Put the missing step into a cell, and hand in "
                "again. Otherwise your instructor sees both marks, and decides."
            )
        live_scores = {
            result.check.name: result.score
            for result in live.results
            if result.outcome != "not judged"
        }
        return Card(
            "unmet" if self.score < self.max or self.warnings else "met",
            f"{name} gets {format_points(self.score)} of {format_points(self.max)}",
            [_row(check, live_scores.get(check["name"])) for check in self.checks],
            hint,
            remarks,
            is_score=True,
        )

    def _causes(self, live: Report) -> list[Remark]:
        """Return what may explain a mark that is missing or not full."""
        omissions = []
        if self.omissions:
            lines = _first(self.omissions, _MAX_NAMES)
            omissions.append(Remark("Your transcript cannot repeat everything:", lines))
        if self.score is None:
            reason = Remark("You can still upload it. It could not be graded:", self.reason)
            return [reason, *omissions]
        remarks = []
        has_ended_early = self.status not in ("ok", "partial")
        if has_ended_early:
            remarks.append(Remark(f"⚠ {self.status}: {self.reason}"))
        if self.score < live.score:
            # What was not recorded comes first, as the likelier cause. A cell may fail harmlessly,
            # for example one that removes a first attempt's container.
            remarks += omissions
            directory = str(Path(self.archive).parent)
            for cell in self.differences:
                remarks.append(_difference(cell, name_cell(cell)))
                if directory in cell["source"]:
                    advice = f"The grader has no {directory}: use a path that begins with ./"
                    remarks.append(Remark(advice))
        if has_ended_early or live.score <= self.score < self.max:
            # The cells of a level that the student has skipped fail, and explain nothing.
            own = [c for c in self.failed_cells if has_ended_early or not c.get("is_unrun")]
            if self.replayed == "transcript" and not has_ended_early:
                own = []  # it has every failed try
            for failed in own[:_MAX_FAILED_CELLS]:
                error = _excerpt(failed["error"])
                remarks.append(Remark(f"{name_cell(failed)} failed:", error, is_folded=True))
        return remarks

    def _contents(self) -> list[Remark]:
        remarks = [Remark(f"Note: {note}.") for note in self.notes]
        if self.hidden_points:
            remarks.append(Remark(f"Hidden checks are worth another {self.hidden_points:g}."))
        if self.written_points:
            points = format_points(self.written_points)
            remarks.append(Remark(f"Your instructor marks written answers worth another {points}."))
        remarks.append(Remark("Packed:", _first(self.packed, _MAX_NAMES), is_folded=True))
        if self.left_out:
            reasons = [f"{name}: {reason}" for name, reason in sorted(self.left_out.items())]
            remarks.append(Remark("Left out:", _first(reasons, _MAX_NAMES)))
        if self.progress:
            remarks.append(Remark("The file also holds your progress:", self.progress))
        if self.has_hints:
            remarks.append(Remark("The file says where you read hints. They cost no points."))
        return remarks


def _row(check: GradedCheck, live_score: float | None) -> RequirementRow:
    points = describe_points(check)
    if live_score is not None and live_score != check["score"]:
        points += f", but {format_points(live_score)} in your lab"
    if check["state"] in ("broken", "ungradable"):
        return RequirementRow(check["title"], "not judged", points)
    losses = [Verdict(False, loss["expected"], loss["found"]) for loss in check["losses"]]
    return RequirementRow(
        check["title"],
        "met" if check["state"] == "passed" else "unmet",
        points,
        describe_losses(check["title"], losses),
        check.get("commands", ""),
        check.get("hints", ()),
    )


def _difference(cell: CellDifference, name: str) -> Remark:
    change = "fails only" if cell["is_failure"] else "prints something else"
    lines = [_excerpt(cell["source"])]
    for label, output in (
        ("in your notebook:", cell["saved"]),
        ("in the new lab:", cell["replay"]),
    ):
        lines += [label, indent(_excerpt(output) or "(no output)", "    ")]
    sentence = f"{name} is the first that {change} in the new lab:"
    return Remark(sentence, "\n".join(lines), is_folded=True)


def _excerpt(text: str) -> str:
    return _first(text.splitlines(), _MAX_LINES)


def _first(lines: Sequence[str], count: int) -> str:
    rest = [f"… and {len(lines) - count} more"] if len(lines) > count else []
    return "\n".join([*lines[:count], *rest])
