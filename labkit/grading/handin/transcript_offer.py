"""The question whether to hand in the transcript, as a terminal, a cell and a dialog show it."""

from __future__ import annotations

from dataclasses import dataclass, field

from labkit.grading.replay.receipts import visible_score
from labkit.grading.reports.result import Result
from labkit.lessons.checks.report import first_code_line, format_points

QUESTION = "Hand in this transcript with your notebook? [y/N] "
OFFER_PREFIX = "transcript: "
"""It begins the line of stderr in which `labkit handin --json --transcript ask` sends the offer."""
_CONTENTS = (
    "The transcript has your cells, commands and files in the order in which you used them, with "
    "every failed try. Your instructor can read all of it. Your notebook stays as it is."
)


@dataclass(frozen=True)
class TranscriptOffer:
    """The text of each cell of a transcript, and the `reason` to hand it in."""

    cells: list[str]
    folded: list[int]
    """The indices of the cells that a dialog shows only on a click."""
    reason: str = ""
    warnings: list[str] = field(default_factory=list)
    needs_consent: bool = True
    """False if the student has agreed before, and it has no new command, cell or file."""

    @property
    def paragraphs(self) -> list[str]:
        return [self.reason, _CONTENTS, *(f"⚠ {warning}" for warning in self.warnings)]

    @property
    def text(self) -> str:
        return "\n\n".join(["Your transcript:", *self.cells, "-" * 72, *self.paragraphs])


def describe_failure(transcript: Result) -> str:
    """Return a note on a transcript that earns no more than the notebook."""
    score = visible_score(transcript)
    note = f"your transcript gets {'no mark' if score is None else format_points(score)}"
    if transcript.status not in ("ok", "partial"):
        note += f" ({transcript.reason})"
    note += ", and so is not packed"
    for cell in transcript.evidence.get("cells", ()):
        if cell["is_failure"]:
            return f"{note}; `{first_code_line(cell['source'])}` fails only in its replay"
    return note


def describe_gain(notebook: Result | None, transcript: Result | None) -> str:
    """Return why to hand in a transcript, given the two results, if this machine can grade."""
    if notebook is None or transcript is None:
        return "This machine cannot grade, and your transcript has work that your notebook lacks."
    score = visible_score(notebook)
    own = "no mark" if score is None else format_points(score)
    better = format_points(visible_score(transcript) or 0)
    return f"Run from the top, your notebook gets {own}. The transcript of your work gets {better}."
