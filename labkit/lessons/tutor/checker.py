"""The Check and Hint buttons of a chapter, which judge a step without running its cell.

A learner may solve a gap in a terminal, in the editor or in a cell that they added. `verdicts.py`
judges only the chapter's own cells, so `Checker` finds such work by reading the lab's state.

These rules hold throughout:

- Only `_judge_state` records a step as solved, and nothing here takes that back. If the lab has
  changed since, Check says so and the step still counts.
- An open step is not judged while its file differs from what runs, because the verdict would be
  about the old file.
- Hint judges nothing. It enters the lesson only if the kernel owns the chapter's state, since a
  spare kernel may answer it while the lesson's own is busy.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from typing import NamedTuple

from labkit.client.diagnosis.findings import Finding
from labkit.lessons.cells.pipeline import request_part
from labkit.lessons.checks.card import Card, Remark
from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.outline.lesson import Gap, Step
from labkit.lessons.progress.store import steps_done
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.banner import answer_note, notice, open_task, show
from labkit.lessons.tutor.edited_files import unapplied_files
from labkit.lessons.tutor.feedback import (
    not_judged_card,
    obstacle_card,
    unapplied_card,
    wrong_answer_card,
)
from labkit.lessons.tutor.gaps import judge_gap
from labkit.lessons.tutor.journal import ChapterJournal
from labkit.lessons.tutor.obstacles import Obstacle
from labkit.lessons.tutor.verdicts import Verdicts, evidence_of
from labkit.records.course.course_panel import IN_SIGHT

_NO_GAP = "There is no unanswered gap or task below the cell that ran last."
_NEEDS_OUTPUT = Obstacle(
    "this step is about what its cell prints", "Type your answer into the cell, and run it."
)
_PREPARED = Obstacle("labkit did this step itself, to prepare a later one")


def _accepted(step: Step) -> dict[str, object]:
    """Return the metadata of a card with which JupyterLab replaces a failure in the step's cell."""
    return {"labkit": {"accepted": step.id}}


class _Judgement(NamedTuple):
    """The results of a gap's requirements, and the view of the lab that they last read."""

    checklist: Checklist
    world: Attempt

    @property
    def is_met(self) -> bool:
        return self.checklist.outcome == "met"


class Checker:
    """The judge of work that was done in a terminal, in the editor or in an added cell."""

    def __init__(self, verdicts: Verdicts) -> None:
        self.verdicts = verdicts
        self.is_spare = False
        """Whether another kernel runs the chapter, so that this one must not enter the lesson."""
        self.state = verdicts.state
        self.shell = verdicts.shell
        self.lesson = verdicts.lesson
        self._hint_requests: Counter[str] = Counter()
        """How often Hint was clicked, by the step's ID."""

    @property
    def _journal(self) -> ChapterJournal:
        """The current journal. The state replaces it when it loads or builds a part."""
        return self.state.journal

    def check(self) -> None:
        """Show whether the lab is as the current gap or task requires. Raises LabkitError."""
        step = self._gap_in_sight() or self._journal.current_gap(self.lesson, prefers_task=True)
        if step is None or step.gap is None:
            show(notice(_NO_GAP))
        elif step.part > self._journal.part:
            first_cell = self.lesson.parts[step.part - 1].id
            link = Remark("Run its first cell.", cell=first_cell)
            headline = f"There is nothing to check yet: part {step.part} has not started."
            show(Card("not checked", headline, remarks=[link]))
        elif need := self.state.missing_need(step.needs):
            show(Card("not judged", f"Not judged: {step.title} needs {need}."))
        else:
            self.state.current_part = step.part
            self._check_step(step, step.gap)
            self.verdicts.show_finish()

    def show_hint(self) -> None:
        """Show one more hint for the current gap, and a solution after the last hint."""
        if not self._journal.part:
            show(notice("No task needs a hint yet. Run the cells in order with Shift+Enter."))
            return
        step = self._gap_in_sight() or self._journal.current_gap(self.lesson)
        if step is None or step.gap is None:
            show(notice(_NO_GAP))
            return
        if self._journal.is_solved(step):
            another = self._open_tasks() or [Remark("For another, select or run its cell first.")]
            show(Card("not checked", f"You solved {step.title}.", remarks=another))
            return
        if not self.is_spare:
            findings = self._unapplied_files(step)
            if findings:
                show(unapplied_card(findings))
        self._show_next_hint(step, step.gap)

    def _open_tasks(self) -> list[Remark]:
        """Return a link to the first task that the learner has reached and not solved, if any."""
        done = steps_done(self.lesson.number)
        for part in self.lesson.required_parts:
            if task := open_task(self.lesson, part, done):
                return [Remark(f"Still open: {task.title}.", cell=task.id)]
        return []

    def accept_work_above(self, step: Step) -> None:
        """Judge the open steps that `step` follows: they may have been done outside their cells."""
        index = self.lesson.steps.index(step)
        if index == 0:
            return
        previous = self.lesson.steps[index - 1]
        if previous.id in self._journal.wrong:
            self.accept_if_solved(previous)
        for skipped in self.verdicts.detours.skipped(step):
            if skipped.id in self._journal.passed_over:
                continue
            if skipped.gap is not None:
                self.accept_if_solved(skipped)
            elif self.verdicts.terminal.has_run(skipped.source, self.shell.user_ns):
                self.state.advance(skipped)
            if not self._is_solved(skipped):
                break  # a later gap could pass merely because this step was not done

    def accept_work_done_elsewhere(self) -> None:
        """Judge the open gaps that the learner has reached in the part that they are leaving.

        Those are the wrong answers, and each task or `keep` cell right below a solved step.
        Accepting one step therefore makes the next one reached.
        """
        is_previous_solved = False
        for step in self.lesson.steps:
            is_open = step.part == self._journal.part and not self._is_solved(step)
            was_wrong = step.id in self._journal.wrong
            is_reached = is_previous_solved and (step.keep or step.task)
            if is_open and (was_wrong or is_reached):
                self.accept_if_solved(step)
            is_previous_solved = self._is_solved(step)

    def _is_solved(self, step: Step) -> bool:
        return step.id in self._journal.done

    def _gap_in_sight(self) -> Step | None:
        """Return the gap on the learner's screen, if the course panel has sent the request."""
        match request_part(self.shell, "metadata").get(IN_SIGHT):
            case {"selected": str(selected), "visible": list(visible)}:
                return self._journal.gap_in_sight(self.lesson, selected, visible)
        return None

    def _enter_lesson(self, step: Step) -> None:
        """Select the lab and the directory in which the step's cell would run."""
        self.state.entry.enter(self.state.owner, needs_workdir=self.lesson.needs_workdir(step))

    def _unapplied_files(self, step: Step) -> list[Finding]:
        """Return the differences between an open step's files and the objects that run."""
        if self._is_solved(step) or step.part != self._journal.part:
            return []  # later cells change the objects on purpose
        self._enter_lesson(step)
        return unapplied_files(step, self.state.entry.selection)

    def _judge_state(self, step: Step, gap: Gap, *, wait: bool) -> _Judgement:
        """Judge a gap without running its cell, and record it if it is solved."""
        self._enter_lesson(step)
        self.state.resume(step)
        world = self.verdicts.evidence.get(step.id) or Attempt(self.shell)
        with self.state.acting(f"{step.id}/check"):
            checklist = self._met_by_added_cell(step, gap)
            if checklist is None:
                checklist = judge_gap(gap, world, wait=wait)
        judgement = _Judgement(checklist, world)
        if judgement.is_met and not self._is_solved(step):
            self.verdicts.keep_edited_file(step)
            self.verdicts.complete(step)
        return judgement

    def _met_by_added_cell(self, step: Step, gap: Gap) -> Checklist | None:
        """Return the results if the learner's last added cell solves the gap, otherwise None.

        Some requirements are about what the answer prints, which the lab's state does not show.
        """
        if not self.verdicts.added_cells:
            return None
        source, recording = self.verdicts.added_cells[-1]
        checklist = judge_gap(gap, self.verdicts.attempt(step, source, recording), wait=False)
        return checklist if checklist.outcome == "met" else None

    def accept_if_solved(self, step: Step) -> bool:
        """Accept a step that was solved outside its cell, or else show nothing and return False."""
        if step.gap is None or not step.gap.checks or self._unapplied_files(step):
            return False
        if self._was_prepared(step):  # the file or the object is then labkit's own answer
            return False
        is_met = self._judge_state(step, step.gap, wait=False).is_met
        if is_met:
            show(Card("met", f"You solved {step.title} outside its cell."), _accepted(step))
        return is_met

    def _was_prepared(self, step: Step) -> bool:
        """Return whether labkit ran a step to prepare a later one, and the learner never did."""
        if step.id in self._journal.prepared:
            return True
        is_in_earlier_part = step.part < self._journal.part
        if not (self._is_solved(step) and is_in_earlier_part):
            return False
        return step.id not in steps_done(self.lesson.number)

    def _check_step(self, step: Step, gap: Gap) -> None:
        """Judge a step, and show one card with the verdict or the reason why there is none."""
        was_solved, detours = self._is_solved(step), self.verdicts.detours
        if self._was_prepared(step):
            show(obstacle_card(_PREPARED, None, detours.button(step)))
            return
        findings = self._unapplied_files(step)
        if findings:
            show(unapplied_card(findings))
            return
        need = "" if was_solved else detours.unmet_need(step)
        judgement = self._judge_state(step, gap, wait=not need)
        if judgement.is_met:
            self._journal.last_gap = self._journal.last_step = step.id
            self._show_success(step, judgement.checklist, is_new=not was_solved)
        elif was_solved:
            headline = f"You solved {step.title} earlier, and that still counts. Now:"
            show(replace(judgement.checklist.card(headline), remarks=self._open_tasks()))
        elif need:
            show(detours.card(step, need))
        else:
            self._show_failure(step, gap, judgement)

    def _show_success(self, step: Step, checklist: Checklist, *, is_new: bool) -> None:
        card = checklist.card(f"Correct. You solved {step.title}.")
        if self.verdicts.tells and is_new:
            show(card, {"labkit": {"solved": step.id}})  # the panel moves it to that cell
            self.verdicts.show_explanation(step)
        else:
            show(replace(card, remarks=[*card.remarks, *self._open_tasks()]), _accepted(step))

    def _show_failure(self, step: Step, gap: Gap, judgement: _Judgement) -> None:
        """Show why a step is not solved. Causes that are not the learner's fault come first."""
        checklist, world = judgement
        evidence = evidence_of(checklist, world)
        way_back = self.verdicts.detours.button(step)
        if world.was_output_read and gap.checks:
            show(obstacle_card(_NEEDS_OUTPUT, None, way_back))
        elif obstacle := self.verdicts.obstacle(step, world, evidence):
            show(obstacle_card(obstacle, checklist, way_back))
        elif unmet := checklist.first_unmet:
            self.verdicts.unmet_hints[step.id] = unmet.check.hints
            # The step's usual title quotes its first requirement, which may be met.
            headline = f"Not yet: {step.title_with(unmet.check.title)}."
            card = wrong_answer_card(headline, checklist, causes=self.verdicts.other_causes(step))
            terminal_failures = self.verdicts.terminal.failure_remarks()
            show(replace(card, remarks=[*terminal_failures, *card.remarks]))
        else:
            self.verdicts.show_card(not_judged_card(checklist, way_back))

    def _show_next_hint(self, step: Step, gap: Gap) -> None:
        """Show the hints so far and one more: the general one, then the unmet requirement's."""
        self._hint_requests[step.id] += 1
        requests = self._hint_requests[step.id]
        hints = [gap.nudge] if gap.nudge else []
        hints += self.verdicts.unmet_hints.get(step.id, ())
        remarks = [f"Hint for {step.title}: {hint}" for hint in hints[:requests]]
        if requests < len(hints):
            remarks.append("For another hint, click Hint or run `%hint` again.")
        elif requests == len(hints):
            remarks.append("For a solution, click Hint or run `%hint` again.")
        if remarks:
            show(notice(*remarks))
        if requests > len(hints):
            show(answer_note(step.source))
