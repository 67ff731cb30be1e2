"""Working through the learner's version of a chapter with the answers in its checks file."""

from __future__ import annotations

import re
from collections.abc import Sequence
from pathlib import Path

from labkit.instructor.authoring.course.check import describe_step
from labkit.instructor.authoring.course.kernel import Kernel, Shown
from labkit.lessons.checks.card import NOT_MET
from labkit.lessons.outline.lesson import Gap, Lesson, Part, Step, WrongAnswer
from labkit.records.course.markup import BLANK, source_of
from labkit.records.course.notebook_file import read_document

_BROKEN = ("did not go as planned", "was not checked", "was not run", "differs from the chapter's")
SKIPPED = "→ Skipped:"
CORRECT, NOT_YET = "✓ Correct.", "… Not yet"
RESULT = re.compile(r"Result: (.*?)(?:\.$| — (?:as|not what) you pred)", re.MULTILINE)


def is_broken(text: str) -> bool:
    """Return whether a cell's output has the tutor's report of a failed step."""
    return any(report in text for report in _BROKEN)


def _fill(step: Step, typed: str) -> str:
    """Return a step's cell with an answer in its gap."""
    return step.shown.replace(BLANK, typed, 1)


class Walkthrough:
    """One walk through a chapter. `problems` collects each verdict that is not as it should be."""

    kernel: Kernel

    def __init__(self, lesson: Lesson, notebook: Path) -> None:
        self.lesson = lesson
        cells = read_document(notebook)["cells"]
        self.sources = {c["id"]: source_of(c) for c in cells if c["cell_type"] == "code"}
        self.problems: list[str] = []
        self.answers = self.skipped = 0

    def give_all_answers(self, kernel: Kernel) -> None:
        """Run every part, with each gap's wrong answers and then its right ones."""
        self.kernel = kernel
        self.run_opening()
        for part in self.lesson.parts:
            if not self.start(part):
                continue
            for step in self.lesson.steps:
                if step.part == part.number:
                    self.do_step(step, with_mistakes=True)
        kernel.run(f"%lab leave {self.lesson.number}")

    def run_opening(self) -> None:
        """Run the cells above the first part."""
        for cell_id, source in self.sources.items():
            if cell_id == self.lesson.parts[0].id:
                break
            self.run(source, cell_id, "before the first part")

    def start(self, part: Part) -> bool:
        shown = self.run(self.sources[part.id], part.id, f"start part {part.number}")
        if shown.errors:
            self.complain(f"part {part.number} does not start", shown)
        return not shown.errors

    def do_step(self, step: Step, *, with_mistakes: bool) -> str | None:
        """Run a step and its questions. Return SKIPPED if the machine lacks what it needs."""
        result = self._do_experiment(step, with_mistakes=with_mistakes)
        if step.why:
            shown = self.run(self.sources[step.why.id], step.why.id, "")
            if SKIPPED not in shown.text and step.why.expected not in shown.text:
                self.complain("the why question is not shown", shown, step)
        return result

    def _do_experiment(self, step: Step, *, with_mistakes: bool) -> str | None:
        if step.question:
            shown = self.run(self.sources[step.question_id], step.question_id, "")
            if SKIPPED not in shown.text and step.expected not in shown.text:
                self.complain("the question is not shown", shown, step)
        if step.gap is None:
            return self.expect_success(step, self.run(step.source, step.id, f"run {step.id}"))
        shown = self.run(step.shown, step.id, "")
        if SKIPPED in shown.text:
            return self.expect_success(step, shown)
        if "with your answer" not in shown.text:
            self.complain("the unfilled gap is not pointed out", shown, step)
        wrong, right = self.answers_to(step.gap)
        for attempt in wrong if with_mistakes else ():
            self.answer_wrongly(step, attempt)
        for typed in right:
            self.answers += 1
            shown = self.run(_fill(step, typed), step.id, f"answer {step.id} with {typed[:60]!r}")
            self.expect_success(step, shown, typed)
        return None

    def answers_to(self, gap: Gap) -> tuple[Sequence[WrongAnswer], Sequence[str]]:
        """Return the wrong and the right answers to give."""
        return gap.wrong, [gap.text, *gap.right]

    def answer_wrongly(self, step: Step, attempt: WrongAnswer) -> None:
        typed = attempt.typed
        self.answers += 1
        shown = self.run(_fill(step, typed), step.id, f"mistake {typed[:60]!r} in {step.id}")
        self._expect_working_premises(step, shown)
        unmet = re.search(rf"(?m)^  ✗ (.*){NOT_MET}$", shown.text.rpartition(NOT_YET)[2])
        if NOT_YET not in shown.text or CORRECT in shown.text:
            self.complain(f"the wrong answer {typed!r} is not refused", shown, step)
        elif (unmet[1] if unmet else "") != attempt.unmet:
            expected = attempt.unmet or "a failed command"
            self.complain(f"{typed!r} is refused, but not for: {expected}", shown, step)
        if RESULT.search(shown.text) or (step.explanation and step.explanation in shown.text):
            self.complain(f"the wrong answer {typed!r} is explained", shown, step)

    def expect_success(self, step: Step, shown: Shown, typed: str = "") -> str | None:
        if SKIPPED in shown.text:
            if not step.needs or len(shown.text.strip().splitlines()) != 1:
                self.complain("skipped, but not with one sentence", shown, step)
            self.skipped += 1
            return SKIPPED
        self._expect_working_premises(step, shown)
        result = RESULT.search(shown.text)
        if step.gap is not None and CORRECT not in shown.text:
            self.complain(f"the right answer {typed!r} is refused", shown, step)
        elif self.is_broken(shown) or (shown.errors and not step.may_fail):
            self.complain("the step fails", shown, step)
        elif step.question and (not result or result[1] != step.expected):
            self.complain(f"the result is not {step.expected!r}", shown, step)
        elif step.explanation not in shown.text:
            self.complain("the explanation is missing", shown, step)
        return None

    def _expect_working_premises(self, step: Step, shown: Shown) -> None:
        for output in shown.outputs:
            if error := output.get("metadata", {}).get("labkit", {}).get("premise_error"):
                self.complain("a premise raises an exception", Shown(error), step)

    def run(self, source: str, cell_id: str, _action: str) -> Shown:
        """Run a cell. The last argument says why, for a subclass that keeps a log."""
        return self.kernel.run(source, cell_id)

    def is_broken(self, shown: Shown) -> bool:
        return is_broken(shown.text)

    def complain(self, problem: str, shown: Shown, step: Step | None = None) -> None:
        subject = f"{describe_step(step)} ({step.id}): " if step else ""
        self.problems.append(f"PROBLEM {subject}{problem}\n{shown.text.rstrip()[-1500:]}")
