"""The verdict on a step whose cell has run, and what follows it: outcome and explanation.

A learner's answer goes through `check_gap`, and any other step that fails to `report_broken`. Both
first look for an *obstacle*: a cause in the lab or the machine. `complete` stores a step that has
succeeded, and `show_explanation` then settles its prediction and explains it.
"""

from __future__ import annotations

import contextlib
import re
import time
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace

from labkit.base.errors import LabkitError
from labkit.lessons.cells.execution import Recording, evaluate, hidden
from labkit.lessons.checks.card import Card, Remark
from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.copy.learner_copy import refresh_start_page
from labkit.lessons.outline.lesson import Gap, Step
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress.store import (
    chosen_route,
    complete_step,
    record_attempt,
    record_last_part,
    settle_prediction,
)
from labkit.lessons.recording.terminal_record import TerminalRecord
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.banner import answer_note, finish_text, notice, show
from labkit.lessons.tutor.cell_identity import ChapterCell
from labkit.lessons.tutor.chapter_state import ChapterState
from labkit.lessons.tutor.detours import Detours
from labkit.lessons.tutor.edited_files import answer_from_file, unapplied_files
from labkit.lessons.tutor.feedback import (
    broken_step_card,
    failed_repeat_card,
    not_judged_card,
    obstacle_card,
    unapplied_card,
    unsolved_link,
    wrong_answer_card,
)
from labkit.lessons.tutor.gaps import judge_gap
from labkit.lessons.tutor.obstacles import Obstacle, find_obstacle
from labkit.lessons.tutor.questions import outcome_of, question_of
from labkit.lessons.tutor.recap import recap
from labkit.lessons.tutor.waits import run_waits
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import course_files
from labkit.records.course.markup import BLANK

_MISSES = 3
_ADDED_CELLS = 10
_STAYS = "Your attempt stays until you run this cell again. For help, click Hint or run `%hint`."
_REPAIRED = "You have already run cells below this one, which may have repaired the fault."
_CONFLICT = re.compile(r"already ?(exists|in use)", re.IGNORECASE)
_TAKEN = (
    "A name is already in use. If you tried this outside the cell, correct that object and run "
    "`%check`, or remove it and run this cell again."
)


@dataclass
class StepRun:
    """One execution of a cell. It has a `recording` unless the cell is held back."""

    source: str
    cell: ChapterCell | None
    exit_stack: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)
    recording: Recording | None = None
    started_s: float = field(default_factory=time.time)
    starts_part: bool = False
    failure: str = ""
    timeout: str = ""
    """A wait that ran out without stopping the cell."""
    is_held: bool = False
    """Whether the lab is not ready for the step, so that a card is shown in its place."""
    is_repeat: bool = False
    """Whether the step had succeeded before."""
    is_doubtful: bool = False
    """Whether the learner runs it despite the warning that the lab is not ready for it."""
    instead: Callable[[], None] | None = None
    """What happens in place of the cell's code."""
    advice: list[str] = field(default_factory=list)
    """The commands' advice on a failure. It is held back for the card, which may have better."""


class Verdicts:
    """The judge of one chapter's cells. `Guide` explains `tells`."""

    def __init__(self, state: ChapterState, *, tells: bool) -> None:
        self.state, self.shell, self.lesson = state, state.shell, state.lesson
        self.tells = tells
        self.run: StepRun | None = None
        self.unmet_hints: dict[str, tuple[str, ...]] = {}
        self.evidence: dict[str, Attempt] = {}
        self.added_cells: deque[tuple[str, Recording]] = deque(maxlen=_ADDED_CELLS)
        """The learner's own cells since the last step. One of them may hold an answer."""
        self.terminal = TerminalRecord(state.owner, state.entry)
        self.detours = Detours(state, self.terminal)
        self._misses: dict[str, int] = {}
        self._finished_part = 0
        """A part that was just finished, until that has been shown."""

    def begin_step(self, actions: int = 0) -> None:
        """Forget the cells that the learner added and the commands that they typed until now.

        Any such command marks the state as disturbed, apart from the number of `actions` that a
        view has run for the new step.
        """
        if len(self.terminal.finished()) > actions:
            self.state.mark_disturbed()
        self.terminal.begin_step()
        self.added_cells.clear()

    def judge_trial(self, step: Step, source: str) -> Checklist | None:
        """Return the results if the learner has already solved the gap with this very code.

        A *trial* is such a run in an added cell or a terminal, before the code was copied into the
        gap. The step's cell is then not run: a second `docker run --name web` would fail, and a
        second `kubectl rollout undo` would reverse the first.
        """
        if step.gap is None or not self.tells:
            return None
        answered = replace(step, source=source)
        trials = list(self.added_cells)
        # A terminal's output is not recorded, and the outcome of a prediction is read from it.
        is_typed = not step.question and self.terminal.has_run(source, self.shell.user_ns)
        if is_typed:
            trials.append((source, Recording([])))
        for age, (tried, recording) in enumerate(reversed(trials)):
            if answered.is_changed(tried) or step.unexpected(recording.statuses):
                continue
            world = self.attempt(step, source, recording)
            with self.state.acting(f"{step.id}/check"):
                # A later cell may have undone it.
                report = judge_gap(step.gap, world, wait=age == 0)
                if report.outcome != "met" or (is_typed and world.was_output_read):
                    return None
                run_waits(self.shell, step, "after")
            self.evidence[step.id] = world
            return report
        return None

    def accept_trial(self, step: Step, source: str, report: Checklist) -> None:
        self.begin_step()
        self.state.journal.answers[step.id] = source
        record_attempt(self.lesson.number, step.id, report)
        self.complete(step)
        show(report.card("Correct. You already ran this outside its cell."))
        self.show_explanation(step)

    def attempt(self, step: Step, source: str, recording: Recording) -> Attempt:
        world = Attempt(self.shell, output=recording.output, statuses=recording.statuses)
        if step.gap is not None:
            world.typed = step.gap.text if BLANK in source else step.typed_in(source)
        return world

    def complete(self, step: Step) -> None:
        if step.edited_file:
            self.keep_edited_file(step)
        self.state.journal.wrong.discard(step.id)
        self.state.advance(step)
        self.detours.note_success(step)
        has_moved = record_last_part(self.lesson.number, step.part)
        has_finished = complete_step(self.lesson, step)
        if has_finished:
            self._finished_part = step.part
        if has_finished or has_moved:
            refresh_start_page(self.state.entry.notebook_directory().parent)

    def keep_edited_file(self, step: Step) -> None:
        """Store a file from the editor as the step's answer, from which later parts are built."""
        if answer := answer_from_file(step):
            self.state.journal.answers[step.id] = answer

    def show_finish(self) -> None:
        from IPython.display import Markdown

        number, self._finished_part = self._finished_part, 0
        if not (number and self.tells):
            return
        navigation = Navigation(load_course(course_files()), chosen_route())
        if navigation.is_last_of_parts(self.lesson, self.lesson.parts[number - 1]):
            show(recap(navigation))
        else:
            show(Markdown(finish_text(self.lesson, number)), {"labkit": {"spoken": True}})

    def unsolved_above(self, step: Step) -> Step | None:
        return self.state.journal.unsolved_before(self.lesson, step) if self.tells else None

    def show_solved_already(self, step: Step) -> None:
        show(Card("met", f"You have solved {step.title} already."))
        self.show_explanation(step)

    def report_changed(self, step: Step) -> None:
        """Offer the original cell and its explanation below a cell that the learner has changed."""
        from IPython.display import Markdown

        self.state.mark_disturbed()
        if not self.tells:
            return
        show(
            notice(
                "This cell differs from the chapter's: it is your experiment, and is not judged."
            )
        )
        show(answer_note(step.source, title="Show the original cell"))
        if step.explanation:
            # Folded, because it may not fit this output, and may give a prediction away.
            result = f"Its usual result: {step.expected}.\n\n" if step.expected else ""
            summary = "<summary>Read the explanation of the original cell</summary>"
            show(Markdown(f"<details>{summary}\n\n{result}{step.explanation}\n\n</details>"))

    def show_card(self, card: Card) -> None:
        """Show the verdict on the running cell, with any advice that is still held back."""
        if (run := self.run) and run.recording:
            remarks = [*card.remarks, *(Remark(f"try next: {text}") for text in run.advice)]
            run.advice.clear()
            failed = run.cell.step.unexpected(run.recording.statuses) if run.cell else []
            has_failed = card.outcome != "met" and any(status for _, status in failed)
            card = replace(
                card, remarks=remarks, output=run.recording.output, has_failed=has_failed
            )
        show(card, {"labkit": {"verdict": card.outcome}})

    def report_broken(self, step: Step, reason: str, report: Checklist | None = None) -> None:
        self.state.mark_disturbed()
        way_back, obstacle = self.detours.button(step), None
        output = self.run.recording.output if self.run and self.run.recording else ""
        with contextlib.suppress(LabkitError):  # such as a context that no longer exists
            obstacle = self.obstacle(step, Attempt(self.shell), f"{reason}\n{output}")
        if obstacle is not None:
            reason = f"{obstacle.reason}\n{reason}"
            way_back = Remark(obstacle.remedy) if obstacle.remedy else way_back
        elif self.run and self.run.is_repeat and step.gap is None:
            self.show_card(failed_repeat_card(reason, way_back))
            return
        self.show_card(broken_step_card(step, reason, report, [*self._causes(step), way_back]))

    def obstacle(self, step: Step, world: Attempt, evidence: str) -> Obstacle | None:
        return find_obstacle(world, self.lesson, step, self.state.journal, evidence)

    def _causes(self, step: Step) -> list[Remark]:
        """Return what the learner has done or left open that may explain a step's failure."""
        unsolved = self.unsolved_above(step)
        is_wrong = unsolved is not None and unsolved.id in self.state.journal.attempted
        links = [unsolved_link(unsolved)] if unsolved and is_wrong else []
        return [*links, *self.detours.deeds(step)]

    def other_causes(self, step: Step) -> list[Remark]:
        """Return the causes of a refused answer that lie outside it, with the way back."""
        causes = self._causes(step)
        return [*causes, self.detours.button(step)] if causes else []

    def check_gap(self, step: Step, gap: Gap, world: Attempt, failure: str) -> bool:
        """Show the verdict on a gap's answer, and return whether it is correct.

        The effects of a wrong answer stay until the cell runs again, so that they can be examined.
        """
        self.state.journal.wrong.discard(step.id)
        self.state.journal.done.discard(step.id)
        report = _judge_failed(step, gap, world) if failure else judge_gap(gap, world)
        if report is None or report.outcome != "met":
            self._refuse_answer(step, gap, world, failure, report)
            return False
        # The cell may have reached the goal in another way than with an earlier attempt's file.
        if unapplied := unapplied_files(
            step, self.state.entry.selection, since_s=self.run.started_s if self.run else 0
        ):
            self.state.mark_disturbed()
            self.state.journal.wrong.add(step.id)
            self.show_card(unapplied_card(unapplied))
            return False
        record_attempt(self.lesson.number, step.id, report)
        remark = " The cell failed, but the lab is already as required." if failure else ""
        self.show_card(report.card(f"Correct.{remark}"))
        return True

    def _refuse_answer(
        self, step: Step, gap: Gap, world: Attempt, failure: str, report: Checklist | None
    ) -> None:
        """Say why a gap is not solved. There is no `report` if its cell has failed."""
        is_name_taken = bool(failure and _CONFLICT.search(world.output))
        since_s = self.run.started_s if self.run and not step.edited_file else 0
        unapplied = (
            unapplied_files(step, self.state.entry.selection, since_s=since_s) if report else []
        )
        self.state.mark_disturbed()
        evidence = evidence_of(report, world) if report else world.output
        way_back = self.detours.button(step)
        if obstacle := self.obstacle(step, world, evidence):
            self.show_card(obstacle_card(obstacle, report, way_back, gap.explain(world.typed)))
        elif report is not None and report.outcome != "unmet":
            self.show_card(not_judged_card(report, way_back))
        elif world.typed.strip() == gap.text.strip() and not is_name_taken:
            # The chapter's own answer fails, so the fault is in the lab.
            reason = failure or "your answer is right, but the lab is not as the cell assumes"
            self.report_broken(step, reason, report)
        else:
            world.require_engine()
            mistake = gap.explain(world.typed) or (_TAKEN if is_name_taken else "")
            if self._is_repaired(step):
                mistake = _REPAIRED
            if unapplied and not mistake:
                mistake = f"{unapplied[0].text}. Run `{unapplied[0].next_command}`."
            self._report_wrong(step, mistake, failure, report)

    def _is_repaired(self, step: Step) -> bool:
        """Return whether `step` asks for a fault's cause, although its repair may have run."""
        later = self.lesson.steps[self.lesson.steps.index(step) + 1 :]
        repair = [other.id for other in later if other.is_diagnosis and other.part == step.part]
        is_deciding = step.is_diagnosis and bool(step.question)
        return is_deciding and not self.state.journal.done.isdisjoint(repair)

    def _report_wrong(
        self, step: Step, mistake: str, failure: str, report: Checklist | None
    ) -> None:
        record_attempt(self.lesson.number, step.id, report)
        self.state.journal.wrong.add(step.id)
        unmet = report.first_unmet if report else None
        self.unmet_hints[step.id] = unmet.check.hints if unmet else ()
        advice = self.run.advice if self.run else []
        result = "Not yet." if unmet else f"Not yet: {failure}."
        causes = self.other_causes(step)
        if not causes and self._is_repaired(step):
            causes = [self.detours.button(step)]
        card = wrong_answer_card(result, report, mistake, advice, causes=causes)
        advice.clear()
        self.show_card(replace(card, remarks=[*card.remarks, Remark(_STAYS)]))
        self._misses[step.id] = self._misses.get(step.id, 0) + 1
        if self._misses[step.id] >= _MISSES:
            show(answer_note(step.source))

    def run_outcome(self, step: Step, code: str) -> None:
        if step.id in self.evidence:
            self.show_outcome(step, code)
        else:
            show(notice("There is no result: the experiment above has not run successfully."))

    def show_outcome(self, step: Step, code: str) -> bool:
        """Show the verdict on the prediction; return whether the explanation describes it."""
        question = question_of(self.lesson, step)
        world = self.evidence[step.id]
        try:
            if step.read_outcome is not None:
                name = step.read_outcome(world)
            else:
                names = {**world.variables, "output": world.output, "statuses": world.statuses}
                with hidden(self.shell):
                    name = evaluate(self.shell, code, names)
        except Exception:  # noqa: BLE001 - the output is not what the code was written for
            name = None
        happened = None if name is None else question.names.words_of(str(name))
        if happened is None:
            self.report_broken(step, "its output shows none of the possible results")
            return False
        is_expected = step.expected in ("", happened)
        if not is_expected and self.state.is_disturbed:
            self.report_broken(step, "the lab was not in the state that the question assumes")
            return False
        settle_prediction(question.key)
        show(outcome_of(question, str(name)), {"labkit": {"outcome": happened}})
        if not is_expected:
            show(notice(f"The usual result is: {step.expected}. The explanation does not apply."))
        return is_expected

    def show_explanation(self, step: Step) -> None:
        from IPython.display import Markdown

        has_outcome = (step.read_outcome or step.outcome) and step.id in self.evidence
        if step.question and has_outcome and not self.show_outcome(step, step.outcome):
            return
        is_unproven = self.run is not None and self.run.is_doubtful and not step.question
        if step.explanation and is_unproven and step.gap is None:
            summary = "<summary>Read the explanation, which assumes the usual state</summary>"
            show(Markdown(f"<details>{summary}\n\n{step.explanation}\n\n</details>"))
        elif step.explanation:
            show(Markdown(step.explanation))


def _judge_failed(step: Step, gap: Gap, world: Attempt) -> Checklist | None:
    """Return the results of a failed cell, but only if the lab meets the gap's requirements.

    A right command fails if its work is already done. A typo is not worth a wait.
    """
    is_name_taken = bool(_CONFLICT.search(world.output))
    if not (is_name_taken or step.task):
        return None
    report = judge_gap(gap, world, wait=is_name_taken)
    return report if report.outcome == "met" else None


def evidence_of(report: Checklist, world: Attempt) -> str:
    """Return the errors and observations in a report, in which to search for an obstacle.

    The expected values are left out, because they say nothing about what went wrong.
    """
    problems = [result.problem for result in report.results]
    observed = [loss.found for result in report.results for loss in result.losses]
    return "\n".join([*problems, *observed, world.last_error])
