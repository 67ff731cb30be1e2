"""The execution of a submission's cells at the pace of its lab."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Protocol

from labkit.grading.replay.judge import Judge
from labkit.grading.replay.pauses import with_pauses
from labkit.grading.replay.saved_outputs import output_text
from labkit.grading.sandbox.interface import Shell
from labkit.grading.sandbox.session import CellOutcome
from labkit.lessons.recording.exported_manifests import portable_text
from labkit.records.course.markup import is_work


class IdTranslator(Protocol):
    """The replacement of IDs that a student pasted into cells with those of the replay's lab."""

    def rewrite(self, source: str, /) -> str: ...

    def learn(self, source: str, replay_text: str, /) -> None: ...


@dataclass
class ReplaySession:
    """A shell session for papermill's engine that lets the lab settle before each cell.

    `remaining_s` is the notebook's time limit. Settling, judging and `pauses` do not count.
    """

    shell: Shell
    judge: Judge
    pasted_ids: IdTranslator
    remaining_s: float
    after_cell: Callable[[Shell, str], None] | None = None
    pauses: dict[str, float] = field(default_factory=dict)

    def run(self, source: str, timeout_s: float) -> CellOutcome:
        """Execute one cell, and judge the lab wherever it runs `%check`."""
        if self.remaining_s <= 0:
            return CellOutcome([], ok=False, count=None, ending="timeout")
        does_work = is_work(source)
        if does_work and self.judge.settler is not None and not self.judge.has_full_marks:
            self.judge.settler.settle()

        def note_work() -> None:
            if does_work:
                self.judge.is_up_to_date = False

        def on_check() -> None:
            note_work()
            self.judge.checkpoint()

        code = self.pasted_ids.rewrite(portable_text(source))
        code, pause_s = with_pauses(code, self.pauses)
        outcome = self.shell.run(code, min(timeout_s, self.remaining_s) + pause_s, on_check)
        note_work()
        self.remaining_s -= max(outcome.seconds - pause_s, 0)
        self.pasted_ids.learn(source, output_text(outcome.outputs))
        if self.after_cell and not outcome.ending:
            self.after_cell(self.shell, source)
        return outcome
