"""The stage that follows a learner through a chapter.

Each part of a learner's copy starts with `labkit.learn("01.2")`. From then on, each of the
chapter's cells is recorded as it runs: a gap is checked against the system's state, a question
gets its answer from the output, and the explanation follows. The original chapter already shows all
of that, so it uses `labkit.part("01.2")`, which only prepares the lab. A cell that the learner
added is judged only on request.
"""

from __future__ import annotations

import contextlib
import io
import time
from dataclasses import replace
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.lessons.cells.execution import Recording, record
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of, request_part
from labkit.lessons.cells.rejection import CellRejectedError, NotRunError
from labkit.lessons.checks.card import Card, Remark
from labkit.lessons.outline.lesson import Gap, Lesson, Step, Wait, without_opening_comment
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.banner import notice, show
from labkit.lessons.tutor.cell_identity import CellMatcher, ChapterCell
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.chapter_state import ChapterState, describe_failure
from labkit.lessons.tutor.checker import Checker
from labkit.lessons.tutor.docked_view import DockedView
from labkit.lessons.tutor.edited_files import answer_from_file
from labkit.lessons.tutor.gaps import judge_gap
from labkit.lessons.tutor.journal import ChapterJournal, journal_path
from labkit.lessons.tutor.part_change import enter_part, prepare_part
from labkit.lessons.tutor.questions import question_of
from labkit.lessons.tutor.verdicts import StepRun, Verdicts
from labkit.lessons.tutor.view_steps import ViewSteps
from labkit.lessons.tutor.waits import WaitTimeoutError, run_wait, with_waits
from labkit.lessons.tutor.way_back import return_to
from labkit.lessons.tutor.why_question import WhyQuestion
from labkit.records.course.course_panel import PANEL_CELL
from labkit.records.course.markup import BLANK, without_marks
from labkit.views.common import actions
from labkit.views.common.display import has_frontend

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_ATTRIBUTE = "_labkit_guide"
_UNFILLED = f"Replace {BLANK} with your answer, then run the cell again."
_IN_EDITOR = "If you answered in the editor instead, click Check or run `%check`."
_DOUBTFUL_WAIT_S = 10
_FILE_CLOCK_TICK_S = 0.01
"""How far a file's modification time can lag behind the clock."""


class UnfilledGap(Exception):
    """The error that stops Run All at a gap which the learner has not filled in."""

    def _render_traceback_(self) -> list[str]:
        return [f"This cell was not run: it still contains {BLANK}."]


class _Held(CellRejectedError):
    """The error that keeps the queued cells from running behind one that is held back."""

    def __str__(self) -> str:
        return "This cell was not run."


class _WaitInterrupted(KeyboardInterrupt):
    def _render_traceback_(self) -> list[str]:
        return ["The cell was stopped while it waited."]


class Guide(Stage):
    """The pipeline stage that follows one kernel through one chapter.

    `tells` is true in a learner's copy, where the guide judges answers and reveals explanations. It
    is false in the original chapter, which already contains both.
    """

    slot = Slot.CHAPTER

    def __init__(self, shell: InteractiveShell, lesson: Lesson, *, tells: bool) -> None:
        self.shell = shell
        self.lesson = lesson
        self.tells = tells
        self.cells = CellMatcher(lesson)
        self.state = ChapterState(shell, lesson)
        self.entry = self.state.entry
        self.verdicts = Verdicts(self.state, tells=tells)
        self.checker = Checker(self.verdicts)
        self.view_steps = ViewSteps(self.state, self.verdicts.detours)
        self.docked_view = DockedView(self.state)
        self._held: tuple[str, str] | None = None
        """The step that was last held back, and the text of its card."""

    def install(self) -> None:
        """Add the stage."""
        pipeline_of(self.shell).add(self)
        actions.lesson[:] = [self.view_steps]

    def uninstall(self) -> None:
        """Remove the stage."""
        pipeline_of(self.shell).remove(self.slot)
        actions.lesson.clear()
        if self.verdicts.run is not None:
            self.verdicts.run.exit_stack.close()

    def restore(self, part: int, *, again: bool = False) -> list[Step]:
        """Bring the lab to the state in which `part` starts; return the steps that were rerun.

        Raises CommandError if one of them fails.
        """
        self.cells.note(self._cell_id(""), None)
        self.cells.position = sum(step.part < part for step in self.lesson.steps) - 1
        if self.verdicts.run is not None:  # the call may stand in any cell, which is not judged
            self.verdicts.run.exit_stack.close()
            self.verdicts.run.cell, self.verdicts.run.starts_part = None, True
        self.view_steps.forget()
        return prepare_part(self.checker, part, again=again)

    def start_again(self, up_to: str = "") -> None:
        """Build the current part's starting state again, or the state for the step `up_to`.

        Raises LabkitError.
        """
        if self.verdicts.run is not None:
            self.verdicts.run.exit_stack.close()
        self.entry.enter(self.state.owner)
        self.state.load()
        self.view_steps.forget()
        self._held = None
        if up_to:
            self.docked_view.reopen(return_to(self.checker, up_to))
        else:
            part = self.state.current_part or self.state.journal.part or 1
            enter_part(self.checker, part, again=True)

    def detour_card(self) -> Card | None:
        """Return the card for an action in a view that has kept the next step from working."""
        step, detours = self.state.journal.next_step(self.lesson), self.verdicts.detours
        if not (self.tells and step and detours.experiments) or self.view_steps.is_in_mid_step:
            return None
        if self.lesson.steps[self.lesson.steps.index(step) - 1].invites_experiments:
            return None
        need = detours.unmet_need(step)
        return detours.card(step, need) if need else None

    def commands_of(self, step_id: str) -> list[str]:
        """Return the commands of a step's last successful run, for the site's recorder."""
        evidence = self.verdicts.evidence.get(step_id)
        statuses = evidence.statuses if evidence else ()
        return [self.view_steps.with_variables(command) for command, _ in statuses]

    def transform(self, lines: list[str]) -> list[str]:
        """Rewrite a step's source: stop at an unfilled gap, and add the waits within the cell.

        Without a front end, an unfilled gap gets the reference answer.
        """
        text = "".join(lines)
        is_nested = self.verdicts.run is not None or self.state.is_restoring
        cell = None if is_nested else self.cells.match(self._cell_id(text), text)
        if cell is not None or not self.tells:  # a learner's own cell has no marks
            text = without_marks(text)
        if cell is not None and cell.role == "step":
            if self._is_unfilled(cell.step, text):
                return [f"from {__name__} import UnfilledGap\n", "raise UnfilledGap\n"]
            text = cell.step.source if cell.step.gap and BLANK in text else text
            text = self.view_steps.without_taken(cell.step, with_waits(text, cell.step))
        return without_opening_comment(text).splitlines(keepends=True)

    def _cell_id(self, source: str) -> str | None:
        metadata = request_part(self.shell, "metadata")
        sent = metadata.get("cellId")
        return self.cells.id_in_file(sent, metadata, source) if isinstance(sent, str) else None

    def _is_unfilled(self, step: Step, source: str) -> bool:
        return step.gap is not None and BLANK in source and has_frontend()

    def start_cell(self, cell_run: CellRun) -> None:
        """Identify the cell, and prepare the lab for it if it is one of the chapter's."""
        cell_id = self.cells.id_in_file(cell_run.id, cell_run.metadata, cell_run.source)
        cell = self.cells.match(cell_id, cell_run.source)
        self.cells.note(cell_id, cell)
        run = self.verdicts.run = StepRun(cell_run.source, cell)
        self.state.act_for_learner()
        try:
            if cell is not None:
                self._prepare(run, cell)
            elif self._repeats_outcome(cell_run.source):
                run.instead = lambda: None
            elif cell_id or has_frontend():
                self._prepare_added_cell(run, cell_id)
            else:
                run.exit_stack.enter_context(self.state.acting(""))
                run.exit_stack.callback(self.entry.note_directory)
        except (KeyboardInterrupt, LabkitError, OSError, WaitTimeoutError) as error:
            run.failure = describe_failure(error)
            cell_run.rejection = cell_run.rejection or NotRunError(run.failure)
        if run.is_held:
            cell_run.rejection = cell_run.rejection or _Held()
        cell_run.is_skipped = run.instead is not None
        # Undoing an earlier attempt may have changed a file, which is not this cell's edit.
        run.started_s = time.time() - _FILE_CLOCK_TICK_S

    def _prepare_added_cell(self, run: StepRun, cell_id: str | None) -> None:
        if any(part.id == cell_id for part in self.lesson.parts):
            return
        with contextlib.suppress(LabkitError, OSError):  # the cell may be what repairs the lab
            self.state.load()
            self.state.resume()
        run.exit_stack.enter_context(self.state.watching_own_cell())
        may_be_answer = cell_id != PANEL_CELL and run.source.strip() not in ("%check", "%hint")
        if may_be_answer:
            self.verdicts.added_cells.append(
                (run.source, run.exit_stack.enter_context(record(self.shell)))
            )

    def _repeats_outcome(self, source: str) -> bool:
        """Return whether a `%%outcome` cell would repeat the outcome that its step has shown."""
        if self.tells or self.cells.position < 0 or not source.startswith("%%outcome"):
            return False
        return self.lesson.steps[self.cells.position].read_outcome is not None

    def _prepare(self, run: StepRun, cell: ChapterCell) -> None:
        step = cell.step
        self.entry.enter(self.state.owner)
        self.state.load()
        if cell.role == "step":
            again = self.state.is_starting_again(step)
            if again or not self.state.is_begun(step.part):
                enter_part(self.checker, step.part, again=again)
            self.state.current_part, self.state.journal.last_step = step.part, step.id
            if step.gap is not None:
                self.state.journal.last_gap = step.id
        self.entry.enter(self.state.owner, needs_workdir=self.lesson.needs_workdir(step))
        why = step.why if cell.role == "why" else None
        if need := self.state.missing_need((why or step).needs):
            run.instead = lambda: self._skip(cell, need)
        elif why is not None:
            run.instead = lambda: show(WhyQuestion(why, self.lesson.why_key(why)))
        elif cell.role == "question":
            run.instead = lambda: show(question_of(self.lesson, step))
        elif cell.role == "outcome":
            run.instead = lambda: self.verdicts.run_outcome(step, run.source.partition("\n")[2])
        elif self._is_unfilled(step, run.source) and self.state.is_solved_already(step):
            run.instead = lambda: self.verdicts.show_solved_already(step)
        elif self._accepts_file(step, run.source):
            run.instead = lambda: self.verdicts.show_explanation(step)
        elif report := self.verdicts.judge_trial(step, run.source):
            run.instead = lambda: self.verdicts.accept_trial(step, run.source, report)
        elif not self._is_unfilled(step, run.source):
            self._start_step(run, step)

    def _accepts_file(self, step: Step, source: str) -> bool:
        """Judge the file of a task whose cell is blank, and return whether that solves it."""
        is_in_editor = self._is_unfilled(step, source) and bool(answer_from_file(step))
        return is_in_editor and self.checker.accept_if_solved(step)

    def _start_step(self, run: StepRun, step: Step) -> None:
        """Begin to record a step's cell, or hold it back if the lab is not ready for it."""
        self.checker.accept_work_above(step)
        if card := self._holding_card(run, step):
            run.instead, run.is_held = lambda: show(card, {"labkit": {"held": True}}), True
            return
        for card in self.verdicts.detours.take_premise_errors(step):
            show(card, {"labkit": {"premise_error": card.text}})  # for `course check --run`
        run.is_repeat = step.id in self.state.journal.done
        self.verdicts.detours.note_run(step)
        self.verdicts.evidence.pop(step.id, None)
        taken = self.view_steps.begin(step)
        self.verdicts.begin_step(taken)
        self.state.prepare_step(step)
        self.docked_view.note_run(step)
        run.exit_stack.enter_context(self.state.acting(step.id))
        if not taken:  # the state that it waits for is the one before the action
            self._run_waits(step, "before")
        self.state.note_source(step, without_marks(run.source))
        # Advice on a symptom would name the cause that the learner is about to guess.
        advice = run.advice if step.is_diagnosis or (step.gap and self.tells) else None
        run.recording = run.exit_stack.enter_context(record(self.shell, advice=advice))

    def _holding_card(self, run: StepRun, step: Step) -> Card | None:
        """Return the card to show in place of a step that the lab is not ready for, or None.

        If the learner runs the cell again and would get the same card, the cell runs.
        """
        held, self._held = self._held, None
        is_guided = self.tells and has_frontend()
        is_learners_own = step.gap is None and step.is_changed(without_marks(run.source))
        if self.view_steps.has_taken(step) or is_learners_own or not is_guided:
            return None
        card = self.verdicts.detours.blocking(step)
        if card is not None and held == (step.id, card.text):
            run.is_doubtful = True
            return None
        self._held = (step.id, card.text) if card else None
        return card

    def _run_waits(self, step: Step, when: str) -> None:
        for wait in step.waits:
            if wait.when == when:
                self._wait(step, wait)

    def _wait(self, step: Step, wait: Wait) -> None:
        """Run one of a step's waits. Raises WaitTimeoutError.

        After a wrong answer, or if the step runs despite a warning, the awaited state may never
        come. The wait is then short, and the cell goes on when it runs out.
        """
        unsolved, run = self.verdicts.unsolved_above(step), self.verdicts.run
        follows_wrong_answer = unsolved is not None and unsolved.id in self.state.journal.attempted
        if not (follows_wrong_answer or (run is not None and run.is_doubtful)):
            run_wait(self.shell, wait)
            return
        try:
            run_wait(self.shell, replace(wait, timeout_s=min(wait.timeout_s, _DOUBTFUL_WAIT_S)))
        except WaitTimeoutError as error:
            if run is not None:
                run.timeout = str(error)

    def wait_in_cell(self, step_id: str, index: int) -> None:
        """Run a wait that stands within a cell, unless a command before it has failed."""
        step = next(step for step in self.lesson.steps if step.id == step_id)
        recording = self.verdicts.run and self.verdicts.run.recording
        if not (recording and step.unexpected(recording.statuses)):
            try:
                self._wait(step, step.waits[index])
            except KeyboardInterrupt:
                raise _WaitInterrupted from None

    def finish_cell(self, cell_run: CellRun) -> None:
        """Check the executed cell's gap, then show its outcome and explanation."""
        run = self.verdicts.run
        if (run is None or run.starts_part) and cell_run.has_succeeded:
            is_past = self.lesson.calls_workdir(self.state.current_part, self.cells.position + 1)
            self.entry.note_directory(is_past_workdir_call=is_past)
        if run is None:  # the cell that installed this guide
            self.state.act_for_learner()
            self.state.note_kernel_changes(by_chapter=True)
            self.state.save()
            return
        try:
            run.exit_stack.close()
            self.state.act_for_learner()
            is_step = run.cell is not None and not run.cell.step.ends_chapter
            self.state.note_kernel_changes(by_chapter=is_step or run.starts_part)
            if run.cell is None:
                self._point_out_copy(run.source)
            elif run.instead is not None:
                run.instead()
            elif run.failure:
                self.verdicts.report_broken(run.cell.step, run.failure)
            elif self._is_unfilled(run.cell.step, run.source):
                remarks = [Remark(_IN_EDITOR)] if answer_from_file(run.cell.step) else []
                show(Card("unmet", _UNFILLED, remarks=remarks))
            elif run.recording is not None:
                error = cell_run.error
                self._finish_step(run.cell.step, without_marks(run.source), run.recording, error)
            self.verdicts.show_finish()
        except (KeyboardInterrupt, LabkitError, OSError) as error:
            self.state.mark_disturbed()
            advice = getattr(error, "retry_advice", "Run it again.")
            result = f"The cell was not checked: {describe_failure(error)}. {advice}"
            self.verdicts.show_card(Card("not judged", result))
        finally:
            self.verdicts.run = None
            self.state.save()

    def _point_out_copy(self, source: str) -> None:
        if self.tells and any(step.is_task(source) for step in self.lesson.steps):
            show(notice("This cell is your own. Run `%check` to have its result judged."))

    def _skip(self, cell: ChapterCell, need: str) -> None:
        if cell.role == "step":
            self.state.advance(cell.step)
        if cell.role != "outcome":
            subject = "cell" if cell.role == "step" else "question"
            show(notice(f"Skipped: this {subject} needs {need}."))

    def _finish_step(
        self, step: Step, source: str, recording: Recording, error: BaseException | None
    ) -> None:
        if isinstance(error, KeyboardInterrupt):
            raise error
        if step.gap is None and step.is_changed(source):
            if error is None and not step.unexpected(recording.statuses):
                # So that the next part keeps what the learner changed.
                self.state.journal.done.add(step.id)
                self.verdicts.detours.note_success(step)
            self.verdicts.report_changed(step)
            return
        if step.gap is None or self.entry.is_inside():  # an answer cannot lead the chapter away
            self.entry.note_directory(is_past_workdir_call=self.lesson.needs_workdir(step))
        if error is not None:
            recording.add_text(f"{type(error).__name__}: {error}\n")
        world = self.verdicts.attempt(step, source, recording)
        failure = _failure_of(step, recording, error)
        if step.gap is None:
            self._finish_given_step(step, world, failure)
        else:
            self._finish_gap(step, step.gap, source, world, failure)

    def _finish_given_step(self, step: Step, world: Attempt, failure: str) -> None:
        with self.state.acting(f"{step.id}/check"):
            problem = failure or self._wait_after(step)
        run = self.verdicts.run
        self._conclude(step, world, problem or (run.timeout if run else ""))

    def _finish_gap(self, step: Step, gap: Gap, source: str, world: Attempt, failure: str) -> None:
        with self.state.acting(f"{step.id}/check"):
            problem = failure or self._wait_after(step)
            if self.tells:
                if not self.verdicts.check_gap(step, gap, world, failure):
                    return
                self.state.journal.answers[step.id] = step.source if BLANK in source else source
                if failure:  # it was solved elsewhere, so the output is no evidence
                    self.verdicts.complete(step)
                    self.verdicts.show_explanation(step)
                    return
            elif gap.takes_time and not failure:
                judge_gap(gap, world)
        self._conclude(step, world, problem)

    def _wait_after(self, step: Step) -> str:
        """Run the waits that follow a step, and return the message of one that ran out."""
        try:
            self._run_waits(step, "after")
        except WaitTimeoutError as error:
            return str(error)
        return ""

    def _conclude(self, step: Step, world: Attempt, problem: str) -> None:
        """Report the problem, or else complete the step and explain it."""
        if problem:
            self.verdicts.report_broken(step, problem)
            return
        self.verdicts.evidence[step.id] = world
        self.verdicts.complete(step)
        # Last, so that no interrupt puts "not checked" below a verdict and its explanation.
        if self.tells:
            self.verdicts.show_explanation(step)
        elif step.read_outcome is not None:
            self.verdicts.show_outcome(step, "")


def _failure_of(step: Step, recording: Recording, error: BaseException | None) -> str:
    """Describe the command or the exception with which a step failed; "" if it did not."""
    for command, status in step.unexpected(recording.statuses):
        # An answer whose command should have failed is for the requirements to explain.
        if status or not step.gap:
            return describe_failure((command, status))
    is_allowed = step.may_fail and not isinstance(error, SyntaxError | WaitTimeoutError)
    return describe_failure(None if is_allowed else error)


def load_guide(shell: InteractiveShell, lesson: Lesson, *, tells: bool) -> Guide:
    """Load the magics without their greeting, and return the chapter's guide."""
    with contextlib.redirect_stdout(io.StringIO()):
        shell.extension_manager.load_extension("labkit")  # type: ignore[union-attr]
    guide = guide_of(shell)
    if guide is None or guide.checker.is_spare or (guide.lesson, guide.tells) != (lesson, tells):
        if guide is not None:
            guide.uninstall()
        guide = Guide(shell, lesson, tells=tells)
        guide.install()
        setattr(shell, _ATTRIBUTE, guide)
    return guide


def guide_of(shell: InteractiveShell) -> Guide | None:
    """Return the guide of the chapter that was started last in this kernel."""
    guide: Guide | None = getattr(shell, _ATTRIBUTE, None)
    return guide


def read_along(shell: InteractiveShell, number: str) -> None:
    """Let `%hint` work in a spare kernel, from the journal of the kernel that runs the chapter."""
    guide = guide_of(shell)
    if guide is None:
        guide = Guide(shell, load_lesson(number), tells=True)
        guide.checker.is_spare = True
    path = journal_path(guide.state.owner, guide.entry.read_selection().paths)
    guide.state.journal = ChapterJournal.read(path) or ChapterJournal()
    setattr(shell, _ATTRIBUTE, guide)
