"""IPython hooks that follow a learner through a chapter.

Each part of a learner's copy starts with `labkit.learn("01.2")`. From then on, each of the
chapter's cells is recorded as it runs: a gap is checked against the system's state, a question
gets its answer from the output, and the explanation follows. The original chapter already shows all
of that, so it uses `labkit.part("01.2")`, which only prepares the lab. A cell that the learner
added is judged only on request.
"""

from __future__ import annotations

import ast
import contextlib
import io
import re
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from typing import Any

from labkit.base.course_panel import IN_SIGHT, PANEL_CELL
from labkit.base.errors import CommandError, LabkitError
from labkit.client import ownership
from labkit.coursefiles.markup import without_marks
from labkit.judging.card import Card, Remark
from labkit.judging.checklist import Checklist
from labkit.tutor.attempt import Attempt
from labkit.tutor.banner import answer_note, finish_text, notice, part_banner
from labkit.tutor.cells import Cell, CellMatcher
from labkit.tutor.chapter_checks import load_lesson
from labkit.tutor.chapter_state import ChapterState, describe_failure
from labkit.tutor.edited_files import answer_from_file, edits_file
from labkit.tutor.edition import current_request
from labkit.tutor.execution import (
    Recording,
    evaluate,
    extension_of,
    hidden,
    record,
)
from labkit.tutor.feedback import (
    broken_step_card,
    not_judged_card,
    obstacle_card,
    wrong_answer_card,
)
from labkit.tutor.gaps import judge_gap
from labkit.tutor.journal import Journal, journal_path
from labkit.tutor.learner_copy import refresh_start_page
from labkit.tutor.lesson import BLANK, Gap, Lesson, Step, Wait, without_task_label
from labkit.tutor.lesson_entry import entry_of
from labkit.tutor.needs import missing_need
from labkit.tutor.obstacles import Obstacle, find_obstacle
from labkit.tutor.persistent_state import PersistentState
from labkit.tutor.places import record_last_part
from labkit.tutor.predictions import settle_prediction
from labkit.tutor.progress import complete_step, record_attempt, steps_done
from labkit.tutor.questions import outcome_of, question_of
from labkit.tutor.rejection import NotRunError
from labkit.tutor.waits import WaitTimeoutError, run_wait, run_waits, with_waits
from labkit.views.common.display import has_frontend

__all__ = [
    "Guide",
    "UnfilledGap",
    "guide_of",
    "load_guide",
    "track_progress",
]

_MISSES = 3
_ADDED_CELLS = 10
_ATTRIBUTE = "_labkit_guide"
_NO_GAP = "There is no unanswered gap or task below the cell that ran last."
_STAYS = "Your attempt stays until you run this cell again. For help, click Hint or run `%hint`."
_CONFLICT = re.compile(r"already ?(exists|in use)", re.IGNORECASE)
_TAKEN = (
    "A name is already in use. If you tried this outside the cell, correct that object and run "
    "`%check`, or remove it and run this cell again."
)
_NEEDS_OUTPUT = Obstacle(
    "this step is about what its cell prints", "Type your answer into the cell, and run it."
)
_PREPARED = Obstacle(
    "labkit did this step itself, to prepare a later part",
    "To solve it yourself, click Start again or run `%lab again`.",
)
_DOUBTFUL_WAIT_S = 10


class UnfilledGap(Exception):
    """The error that stops Run All at a gap which the learner has not filled in."""

    def _render_traceback_(self) -> list[str]:
        return [f"This cell was not run: it still contains {BLANK}."]


class _WaitInterrupted(KeyboardInterrupt):
    def _render_traceback_(self) -> list[str]:
        return ["The cell was stopped while it waited."]


@dataclass
class _Run:
    """One execution of a cell. It has a `recording` unless the cell is held back."""

    source: str
    cell: Cell | None
    exit_stack: contextlib.ExitStack = field(default_factory=contextlib.ExitStack)
    recording: Recording | None = None
    starts_part: bool = False
    failure: str = ""
    timeout: str = ""
    """A wait that ran out without stopping the cell."""
    instead: Callable[[], None] | None = None
    """What happens in place of the cell's code."""
    advice: list[str] = field(default_factory=list)
    """The commands' advice on an answer, until a card has taken it."""


class Guide:
    """The tracker of one kernel's progress through one chapter."""

    def __init__(
        self, shell: Any, lesson: Lesson, *, tells: bool, is_persistent: bool = False
    ) -> None:
        self.shell = shell
        self.lesson = lesson
        self.tells = tells
        self.entry = entry_of(shell)
        self.is_persistent = is_persistent
        self.cells = CellMatcher(lesson)
        self.state = ChapterState(shell, lesson)
        if is_persistent:
            self.state = PersistentState(shell, lesson, self.entry)
        self._run: _Run | None = None
        self._misses: dict[str, int] = {}
        self._unmet_hints: dict[str, tuple[str, ...]] = {}
        self._hints_shown: dict[str, int] = {}
        self._evidence: dict[str, Attempt] = {}
        self._added_cells: deque[tuple[str, Recording]] = deque(maxlen=_ADDED_CELLS)
        """The learner's own cells since the last step. One of them may hold an answer."""
        self._part = 0
        """The part of the chapter's cell that ran last in this kernel."""
        self._finished_part = 0
        """A part that was just finished, until that has been shown."""

    @property
    def ran(self) -> set[str]:
        """The IDs of the steps that have succeeded."""
        return self.state.journal.done

    @property
    def _unsolved(self) -> set[str]:
        return self.state.journal.wrong

    def install(self) -> None:
        """Register the hooks that run before and after each cell."""
        self.shell.events.register("pre_run_cell", self.before)
        self.shell.events.register("post_run_cell", self.after)
        self.shell.input_transformers_cleanup.append(self.skip_unfilled_cell)
        self.shell.ast_transformers.append(self)

    def uninstall(self) -> None:
        """Unregister the hooks."""
        self.shell.events.unregister("pre_run_cell", self.before)
        self.shell.events.unregister("post_run_cell", self.after)
        self.shell.input_transformers_cleanup.remove(self.skip_unfilled_cell)
        self.shell.ast_transformers.remove(self)
        if self._run is not None:
            self._run.exit_stack.close()

    def restore(self, part: int, *, again: bool = False) -> list[Step]:
        """Bring the lab to the state in which `part` starts; return the steps that were rerun.

        Raises CommandError if one of them fails.
        """
        self.cells.note(self._cell_id(""), None)
        self.cells.position = sum(step.part < part for step in self.lesson.steps) - 1
        if self._run is not None:  # the call may stand in any cell, which is not judged
            self._run.exit_stack.close()
            self._run.cell, self._run.starts_part = None, True
        return self._start_part(part, again=again)

    def _start_part(self, part: int, *, again: bool) -> list[Step]:
        self._part = part
        self.state.leave_missing_context()
        self.state.fetch_images(part)
        if self.is_persistent and not again:
            if self.state.is_begun(part):
                return self.state.start_part(part)
            self._accept_work_done_elsewhere()
        if not (again and self.entry.lab):
            for step in reversed(self.lesson.steps):
                if step.id in self._unsolved:  # it may have changed what outlasts a part
                    with hidden(self.shell), contextlib.suppress(LabkitError):
                        self.state.undo(step)
        self._unsolved.clear()
        return self.state.start_part(part, again=again)

    def _accept_work_done_elsewhere(self) -> None:
        """Judge the open gaps that the learner has reached in the part that they are leaving."""
        journal = self.state.journal
        is_reached = False
        for step in self.lesson.steps:
            may_be_solved = step.id in self._unsolved or (is_reached and (step.keep or step.task))
            if may_be_solved and step.part == journal.part and step.id not in self.ran:
                self._accept_if_solved(step)
            is_reached = step.id in self.ran

    def _enter_part(self, number: int, *, again: bool) -> None:
        """Do what a part's first cell does, from another cell."""
        part = self.lesson.parts[number - 1]
        restored = self._start_part(number, again=again)
        self.state.run_preamble(part)
        self._act_for_learner()
        self.entry.note_directory()
        self.state.note_kernel_changes(by_chapter=True)
        done = steps_done(self.lesson.number)
        show(part_banner(self.lesson, part, done, restored=bool(restored)))

    def start_again(self) -> None:
        """Build the current part's starting state again. Raises LabkitError."""
        if self._run is not None:
            self._run.exit_stack.close()
        self.entry.enter(self.state.owner)
        self.state.load()
        self._enter_part(self._part or self.state.journal.part or 1, again=True)

    # -- before a cell runs --------------------------------------------------------------------

    def skip_unfilled_cell(self, lines: list[str]) -> list[str]:
        """Rewrite a step's source: stop at an unfilled gap, and add the waits within the cell.

        Without a front end, an unfilled gap gets the reference answer.
        """
        text = "".join(lines)
        is_nested = self._run is not None or self.state.is_restoring
        cell = None if is_nested else self.cells.match(self._cell_id(text), text)
        if cell is not None or not self.tells:  # a learner's own cell has no marks
            text = without_marks(text)
        if cell is not None and cell.role == "step":
            if self._is_unfilled(cell.step, text):
                return [f"from {__name__} import UnfilledGap\n", "raise UnfilledGap\n"]
            text = cell.step.source if cell.step.gap and BLANK in text else text
            text = with_waits(text, cell.step)
        return without_task_label(text).splitlines(keepends=True)

    def _cell_id(self, source: str) -> str | None:
        metadata = _request_metadata(self.shell)
        sent = metadata.get("cellId")
        return self.cells.id_in_file(sent, metadata, source) if isinstance(sent, str) else None

    def _is_unfilled(self, step: Step, source: str) -> bool:
        return step.gap is not None and BLANK in source and has_frontend()

    def before(self, info: Any) -> None:
        """Identify the cell, and prepare the lab for it if it is one of the chapter's."""
        if self._run is not None:
            return  # a cell that runs another, as %%capture does
        sent = getattr(info, "cell_id", None)
        cell_id = self.cells.id_in_file(sent, _request_metadata(self.shell), info.raw_cell)
        cell = self.cells.match(cell_id, info.raw_cell)
        self.cells.note(cell_id, cell)
        run = self._run = _Run(info.raw_cell, cell)
        self._act_for_learner()
        try:
            if cell is not None:
                self._prepare(run, cell)
            elif self._repeats_outcome(info.raw_cell):
                run.instead = lambda: None
            elif not self.state.has_started:
                return  # after `%lab chapter` alone, every cell is the chapter's
            elif cell_id or has_frontend():
                self._prepare_added_cell(run, cell_id)
            else:
                run.exit_stack.enter_context(self.state.acting(""))
                run.exit_stack.callback(self.entry.note_directory)
        except (KeyboardInterrupt, LabkitError, OSError, WaitTimeoutError) as error:
            run.failure = describe_failure(error)

    def _prepare_added_cell(self, run: _Run, cell_id: str | None) -> None:
        if any(part.id == cell_id for part in self.lesson.parts):
            return
        with contextlib.suppress(LabkitError, OSError):  # the cell may be what repairs the lab
            self.state.load()
            self.state.resume()
        run.exit_stack.enter_context(self.state.watching_own_cell())
        may_be_answer = cell_id != PANEL_CELL and run.source.strip() not in ("%check", "%hint")
        if self.is_persistent and may_be_answer:
            self._added_cells.append((run.source, run.exit_stack.enter_context(record(self.shell))))

    def _repeats_outcome(self, source: str) -> bool:
        """Return whether this is an earlier release's cell for the outcome that was just shown."""
        if self.tells or self.cells.position < 0 or not source.startswith("%%outcome"):
            return False
        return self.lesson.steps[self.cells.position].read_outcome is not None

    def _act_for_learner(self) -> None:
        if self.state.has_started:
            ownership.act_for(None)

    def _prepare(self, run: _Run, cell: Cell) -> None:
        step = cell.step
        if self.is_persistent:
            self.entry.enter(self.state.owner)
            self.state.load()
            again = self.state.is_starting_again(step)
            if cell.role == "step" and (again or not self.state.is_begun(step.part)):
                self._enter_part(step.part, again=again)
        if cell.role == "step":
            self._part, self.state.journal.last_step = step.part, step.id
            if step.gap is not None:
                self.state.journal.last_gap = step.id
        if self.state.has_started:
            self.entry.enter(self.state.owner, needs_workdir=self.lesson.needs_workdir(step))
        if need := missing_need(extension_of(self.shell).session, step.needs):
            run.instead = lambda: self._skip(cell, need)
        elif cell.role == "question":
            run.instead = lambda: show(question_of(self.lesson, step))
        elif cell.role == "outcome":
            run.instead = lambda: self._run_outcome(step, run.source.partition("\n")[2])
        elif self._is_unfilled(step, run.source) and self._is_solved_already(step):
            run.instead = lambda: self._show_solved_already(step)
        elif report := self._judge_trial(step, run.source):
            run.instead = lambda: self._accept_trial(step, run.source, report)
        elif not self._is_unfilled(step, run.source):
            self._accept_repair_above(step)
            self._evidence.pop(step.id, None)
            self._added_cells.clear()
            self.state.prepare_step(step)
            run.exit_stack.enter_context(self.state.acting(step.id))
            self._run_waits(step, "before")
            self.state.note_source(step, without_marks(run.source))
            advice = run.advice if step.gap and self.tells else None
            run.recording = run.exit_stack.enter_context(record(self.shell, advice=advice))

    def _judge_trial(self, step: Step, source: str) -> Checklist | None:
        """Return the report on an added cell with the same code, if that has solved the gap.

        A second run would fail, or even reverse the first, as `rollout undo` does.
        """
        if step.gap is None or not self.tells:
            return None
        answered = replace(step, source=source)
        for age, (tried, recording) in enumerate(reversed(self._added_cells)):
            if answered.is_changed(tried) or step.unexpected(recording.statuses):
                continue
            world = self._attempt(step, source, recording)
            with self.state.acting(f"{step.id}/check"):
                report = judge_gap(
                    step.gap, world, wait=age == 0
                )  # a later cell may have undone it
                if report.outcome != "met":
                    return None
                run_waits(self.shell, step, "after")
            self._evidence[step.id] = world
            return report
        return None

    def _accept_trial(self, step: Step, source: str, report: Checklist) -> None:
        self._added_cells.clear()
        self.state.journal.answers[step.id] = source
        record_attempt(self.lesson.number, step.id, report)
        self._complete(step)
        show(report.card("Correct. You already ran this in another cell."))
        self._show_explanation(step)

    def visit(self, tree: ast.Module) -> ast.Module:
        """Hold back the cell's code if `before` decided so. IPython calls this after `before`."""
        if self._run is not None and self._run.failure:
            raise NotRunError(self._run.failure)
        return ast.Module([], []) if self._run is not None and self._run.instead else tree

    def _run_waits(self, step: Step, when: str) -> None:
        for wait in step.waits:
            if wait.when == when:
                self._wait(step, wait)

    def _wait(self, step: Step, wait: Wait) -> None:
        """Wait. Below an unsolved step that may be in vain, so it is brief and stops no cell."""
        unsolved = self._unsolved_above(step)
        if unsolved is None or unsolved.id not in self.state.journal.attempted:
            run_wait(self.shell, wait)
            return
        try:
            run_wait(self.shell, replace(wait, timeout_s=min(wait.timeout_s, _DOUBTFUL_WAIT_S)))
        except WaitTimeoutError as error:
            if self._run is not None:
                self._run.timeout = str(error)

    def wait_in_cell(self, step_id: str, index: int) -> None:
        """Run a wait that stands within a cell, unless a command before it has failed."""
        step = next(step for step in self.lesson.steps if step.id == step_id)
        recording = self._run and self._run.recording
        if not (recording and step.unexpected(recording.statuses)):
            try:
                self._wait(step, step.waits[index])
            except KeyboardInterrupt:
                raise _WaitInterrupted from None

    # -- after it has run ----------------------------------------------------------------------

    def after(self, result: Any) -> None:
        """Check the executed cell's gap, then show its outcome and explanation."""
        run = self._run
        if (run is None or run.starts_part) and result and result.success:
            is_past = self.lesson.calls_workdir(self._part, self.cells.position + 1)
            self.entry.note_directory(is_past_workdir_call=is_past)
        if run is None:  # the cell that installed this guide
            self._act_for_learner()
            self.state.note_kernel_changes(by_chapter=True)
            self.state.save()
            return
        if result and result.info and result.info.raw_cell != run.source:
            return
        try:
            run.exit_stack.close()
            self._act_for_learner()
            is_step = run.cell is not None and not run.cell.step.ends_chapter
            self.state.note_kernel_changes(by_chapter=is_step or run.starts_part)
            if run.cell is None:
                self._point_out_copy(run.source)
            elif run.instead is not None:
                run.instead()
            elif run.failure:
                self._report_broken(run.cell.step, run.failure)
            elif self._is_unfilled(run.cell.step, run.source):
                show(Card("unmet", f"Replace {BLANK} with your answer, then run the cell again."))
            elif run.recording is not None:
                error = result and (result.error_before_exec or result.error_in_exec)
                self._finish_step(run.cell.step, without_marks(run.source), run.recording, error)
            self._show_finish()
        except (KeyboardInterrupt, LabkitError, OSError) as error:
            self.state.mark_disturbed()
            advice = getattr(error, "retry_advice", "Run it again.")
            result = f"The cell was not checked: {describe_failure(error)}. {advice}"
            self._show_card(Card("not judged", result))
        finally:
            self._run = None
            self.state.save()

    def _point_out_copy(self, source: str) -> None:
        if self.tells and any(step.is_task(source) for step in self.lesson.steps):
            show(notice("This cell is your own. Run `%check` to have its result judged."))

    def _skip(self, cell: Cell, need: str) -> None:
        if cell.role == "step":
            self.state.advance(cell.step)
        if cell.role != "outcome":
            subject = "question" if cell.role == "question" else "cell"
            show(notice(f"Skipped: this {subject} needs {need}."))

    def _finish_step(
        self, step: Step, source: str, recording: Recording, error: BaseException | None
    ) -> None:
        if isinstance(error, KeyboardInterrupt):
            raise error
        if step.gap is None and step.is_changed(source):
            if error is None and not step.unexpected(recording.statuses):
                self.ran.add(step.id)  # so that the next part keeps what the learner changed
            self._report_changed(step)
            return
        if step.gap is None or self.entry.is_inside():  # an answer cannot lead the chapter away
            self.entry.note_directory(is_past_workdir_call=self.lesson.needs_workdir(step))
        if error is not None:
            recording.add_text(f"{type(error).__name__}: {error}\n")
        world = self._attempt(step, source, recording)
        # An answer whose command should have failed is for the requirements to explain.
        failed = [
            entry for entry in step.unexpected(recording.statuses) if entry[1] or not step.gap
        ]
        is_allowed = step.may_fail and not isinstance(error, SyntaxError | WaitTimeoutError)
        failure = describe_failure(failed[0] if failed else None if is_allowed else error)
        timeout = ""
        with self.state.acting(f"{step.id}/check"):
            try:
                if not failure:
                    self._run_waits(step, "after")
            except WaitTimeoutError as late:
                timeout = str(late)
            if step.gap is not None and self.tells:
                if not self._check_gap(step, step.gap, world, failure):
                    return
                self.state.journal.answers[step.id] = step.source if BLANK in source else source
                if failure:  # it was solved elsewhere, so the output is no evidence
                    self._complete(step)
                    self._show_explanation(step)
                    return
            elif step.gap is not None and step.gap.takes_time and not failure:
                judge_gap(step.gap, world)
        if step.gap is None and self._run is not None:
            timeout = timeout or self._run.timeout
        if failure or timeout:
            self._report_broken(step, failure or timeout)
            return
        self._evidence[step.id] = world
        self._complete(step)
        # Last, so that no interrupt puts "not checked" below a verdict and its explanation.
        if self.tells:
            self._show_explanation(step)
        elif step.read_outcome is not None:
            self._show_outcome(step, "")

    def _attempt(self, step: Step, source: str, recording: Recording) -> Attempt:
        world = Attempt(self.shell, output=recording.output, statuses=recording.statuses)
        if step.gap is not None:
            world.typed = step.gap.text if BLANK in source else step.typed_in(source)
        return world

    def _complete(self, step: Step) -> None:
        if edits_file(step):
            self._keep_edited_file(step)
        self._unsolved.discard(step.id)
        self.state.advance(step)
        has_moved = record_last_part(self.lesson.number, step.part)
        has_finished = complete_step(self.lesson, step)
        if has_finished:
            self._finished_part = step.part
        if has_finished or has_moved:
            refresh_start_page(self.entry.notebook_directory().parent)

    def _show_finish(self) -> None:
        from IPython.display import Markdown

        number, self._finished_part = self._finished_part, 0
        if number and self.tells:
            show(Markdown(finish_text(self.lesson, number)))  # type: ignore[no-untyped-call]

    def _unsolved_above(self, step: Step) -> Step | None:
        return self.state.journal.unsolved_before(self.lesson, step) if self.tells else None

    def _accept_repair_above(self, step: Step) -> None:
        """Judge the wrong answer just above `step` again: it may have been repaired elsewhere."""
        index = self.lesson.steps.index(step)
        previous = self.lesson.steps[index - 1]
        if index and self.is_persistent and previous.id in self._unsolved:
            self._accept_if_solved(previous)

    def _is_solved_already(self, step: Step) -> bool:
        journal = self.state.journal
        is_current = self.is_persistent and step.part == journal.part
        return is_current and step.id in self.ran

    def _show_solved_already(self, step: Step) -> None:
        show(Card("met", f"You have solved {step.title} already."))
        self._show_explanation(step)

    def _report_changed(self, step: Step) -> None:
        self.state.mark_disturbed()
        if self.tells:
            show(
                notice("This cell differs from the chapter's, so no result or explanation follows.")
            )
            show(answer_note(step.source, title="Show the chapter's cell"))

    def _show_card(self, card: Card) -> None:
        """Show the verdict on the running cell, with any advice that is still held back."""
        if (run := self._run) and run.recording:
            remarks = [*card.remarks, *(Remark(f"try next: {text}") for text in run.advice)]
            run.advice.clear()
            failed = run.cell.step.unexpected(run.recording.statuses) if run.cell else []
            has_failed = card.outcome != "met" and any(status for _, status in failed)
            card = replace(
                card, remarks=remarks, output=run.recording.output, has_failed=has_failed
            )
        show(card)

    def _report_broken(self, step: Step, reason: str, report: Checklist | None = None) -> None:
        self.state.mark_disturbed()
        repair, unsolved = self.state.repair_advice, self._unsolved_above(step)
        output = self._run.recording.output if self._run and self._run.recording else ""
        with contextlib.suppress(LabkitError):  # such as a context that no longer exists
            if obstacle := self._obstacle(step, Attempt(self.shell), f"{reason}\n{output}"):
                reason, repair = f"{obstacle.reason}\n{reason}", obstacle.remedy
        self._show_card(
            broken_step_card(
                step, reason, report, skipped=self._skipped(step), repair=repair, unsolved=unsolved
            )
        )

    def _obstacle(self, step: Step, world: Attempt, evidence: str) -> Obstacle | None:
        return find_obstacle(world, self.lesson, step, self.state.journal, evidence)

    def _skipped(self, step: Step) -> list[Step]:
        skipped = self.state.journal.skipped_before(self.lesson, step)
        return skipped if self.state.has_started else []

    def _check_gap(self, step: Step, gap: Gap, world: Attempt, failure: str) -> bool:
        """Show whether the gap is filled correctly, and return it.

        What a wrong answer did stays until the cell runs again, so that it can be examined.
        """
        self._unsolved.discard(step.id)
        self.ran.discard(step.id)
        report = None if failure else judge_gap(gap, world)
        is_taken = self.is_persistent and bool(failure and _CONFLICT.search(world.output))
        if is_taken or (self.is_persistent and failure and step.task):
            # A right command fails if its work is already done. A typo is not worth a wait.
            by_state = judge_gap(gap, world, wait=is_taken)
            report = by_state if by_state.outcome == "met" else None
        if report is not None and report.outcome == "met":
            record_attempt(self.lesson.number, step.id, report)
            remark = " The cell failed, but the lab is already as required." if failure else ""
            self._show_card(report.card(f"Correct.{remark}"))
            return True
        self.state.mark_disturbed()
        evidence = _evidence_of(report, world) if report else world.output
        if obstacle := self._obstacle(step, world, evidence):
            self._show_card(obstacle_card(obstacle, report, gap.explain(world.typed)))
        elif report is not None and report.outcome != "unmet":
            self._show_card(not_judged_card(report, self.state.repair_advice))
        elif world.typed.strip() == gap.text.strip() and not is_taken:
            # The chapter's own answer fails, so the fault is in the lab.
            reason = failure or "your answer is right, but the lab is not as the cell assumes"
            self._report_broken(step, reason, report)
        else:
            world.require_engine()
            mistake = gap.explain(world.typed) or (_TAKEN if is_taken else "")
            self._report_wrong(step, mistake, failure, report, evidence)
        return False

    def _report_wrong(
        self, step: Step, mistake: str, failure: str, report: Checklist | None, evidence: str
    ) -> None:
        record_attempt(self.lesson.number, step.id, report)
        self._unsolved.add(step.id)
        unmet = report.first_unmet if report else None
        self._unmet_hints[step.id] = unmet.check.hints if unmet else ()
        advice = self._run.advice if self._run else []
        result = "Not yet." if unmet else f"Not yet: {failure}."
        card = wrong_answer_card(
            step,
            result,
            report,
            self._skipped(step),
            mistake,
            advice,
            evidence=evidence,
            unsolved=self._unsolved_above(step),
        )
        advice.clear()
        self._show_card(replace(card, remarks=[*card.remarks, Remark(_STAYS)]))
        self._misses[step.id] = self._misses.get(step.id, 0) + 1
        if self._misses[step.id] >= _MISSES:
            show(answer_note(step.source))

    def _run_outcome(self, step: Step, code: str) -> None:
        if step.id in self._evidence:
            self._show_outcome(step, code)
        else:
            show(notice("There is no result: the experiment above has not run successfully."))

    def _show_outcome(self, step: Step, code: str) -> bool:
        """Show the verdict on the prediction; return whether the explanation describes it."""
        question = question_of(self.lesson, step)
        world = self._evidence[step.id]
        try:
            if step.read_outcome is not None:
                happened = step.read_outcome(world)
            else:
                names = {**world.variables, "output": world.output, "statuses": world.statuses}
                with hidden(self.shell):
                    happened = evaluate(self.shell, code, names)
        except Exception:  # noqa: BLE001 - the output is not what the code was written for
            happened = None
        if happened is None or str(happened) not in question.choices:
            self._report_broken(step, "its output shows none of the possible results")
            return False
        is_expected = step.expected in ("", str(happened))
        if not is_expected and self.state.is_disturbed:
            self._report_broken(step, "the lab was not in the state that the question assumes")
            return False
        settle_prediction(question.key)
        show(outcome_of(question, str(happened)))
        if not is_expected:
            show(notice(f"The usual result is: {step.expected}. The explanation does not apply."))
        return is_expected

    def _show_explanation(self, step: Step) -> None:
        from IPython.display import Markdown

        has_outcome = (step.read_outcome or step.outcome) and step.id in self._evidence
        if step.question and has_outcome and not self._show_outcome(step, step.outcome):
            return
        if step.explanation:
            show(Markdown(step.explanation))  # type: ignore[no-untyped-call]

    # -- on request ------------------------------------------------------------------------------

    def _judge_state(self, step: Step, gap: Gap, *, wait: bool) -> tuple[Checklist, Attempt]:
        """Judge a gap without running its cell, and record it if it is solved."""
        self.entry.enter(self.state.owner, needs_workdir=self.lesson.needs_workdir(step))
        self.state.resume(step)
        report, world = None, self._evidence.get(step.id) or Attempt(self.shell)
        with self.state.acting(f"{step.id}/check"):
            # Some requirements are about what the answer prints.
            if self._added_cells:
                report = judge_gap(gap, self._attempt(step, *self._added_cells[-1]), wait=False)
            if report is None or report.outcome != "met":
                report = judge_gap(gap, world, wait=wait)
        if report.outcome == "met" and step.id not in self.ran:
            self._keep_edited_file(step)
            self._complete(step)
        return report, world

    def _keep_edited_file(self, step: Step) -> None:
        """Store a file from the editor as the step's answer, from which later parts are built."""
        if answer := answer_from_file(step):
            self.state.journal.answers[step.id] = answer

    def _accept_if_solved(self, step: Step) -> bool:
        if step.gap is None or not step.gap.checks:
            return False
        is_met = self._judge_state(step, step.gap, wait=False)[0].outcome == "met"
        if is_met:
            show(Card("met", f"You solved {step.title} outside its cell."))
        return is_met

    def _gap_in_sight(self) -> Step | None:
        """Return the gap on the learner's screen, if the course panel has sent the request."""
        match _request_metadata(self.shell).get(IN_SIGHT):
            case {"selected": str(selected), "visible": list(visible)}:
                return self.state.journal.gap_in_sight(self.lesson, selected, visible)
        return None

    def check(self) -> None:
        """Show whether the lab is as the current gap or task requires. Raises LabkitError."""
        journal = self.state.journal
        step = self._gap_in_sight() or journal.current_gap(self.lesson, prefers_task=True)
        if step is None or step.gap is None:
            show(notice(_NO_GAP))
        elif self.state.has_started and step.part > journal.part:
            link = Remark("Run its first cell.", cell=self.lesson.parts[step.part - 1].id)
            result = f"There is nothing to check yet: part {step.part} has not started."
            show(Card("not checked", result, remarks=[link]))
        elif need := missing_need(extension_of(self.shell).session, step.needs):
            show(Card("not judged", f"Not judged: {step.title} needs {need}."))
        else:
            self._part = step.part
            self._check_state(step, step.gap)
            self._show_finish()

    def _check_state(self, step: Step, gap: Gap) -> None:
        was_solved = step.id in self.ran
        is_earlier = step.part < self.state.journal.part
        if was_solved and is_earlier and step.id not in steps_done(self.lesson.number):
            show(obstacle_card(_PREPARED, None))
            return
        report, world = self._judge_state(step, gap, wait=True)
        evidence = _evidence_of(report, world)
        if report.outcome == "met":
            self.state.journal.last_gap = self.state.journal.last_step = step.id
            card = report.card(f"Correct. You solved {step.title}.")
            if self.tells and not was_solved:
                show(card, {"labkit": {"solved": step.id}})  # the panel moves it to that cell
                self._show_explanation(step)
            else:
                show(card)
        elif was_solved:
            show(report.card(f"You solved {step.title} earlier, and that still counts. Now:"))
        elif world.was_output_read and gap.checks:
            show(obstacle_card(_NEEDS_OUTPUT, None))
        elif obstacle := self._obstacle(step, world, evidence):
            show(obstacle_card(obstacle, report))
        elif unmet := report.first_unmet:
            self._unmet_hints[step.id] = unmet.check.hints
            result, skipped = f"Not yet: {step.title}.", self._skipped(step)
            show(wrong_answer_card(step, result, report, skipped, evidence=evidence))
        else:
            self._show_card(not_judged_card(report, self.state.repair_advice))

    def show_hint(self) -> None:
        """Show one more hint for the gap that the learner is at, and after the last a solution."""
        if self.is_persistent and not self.state.journal.part:
            show(notice("No task needs a hint yet. Run the cells in order with Shift+Enter."))
            return
        step = self._gap_in_sight() or self.state.journal.current_gap(self.lesson)
        if step is None or (gap := step.gap) is None:
            show(notice(_NO_GAP))
            return
        if step.id in self.ran:
            show(notice(f"You solved {step.title}. For another, select or run its cell first."))
            return
        number = self._hints_shown[step.id] = self._hints_shown.get(step.id, 0) + 1
        hints = [gap.nudge] if gap.nudge else []
        hints += self._unmet_hints.get(step.id, ())
        for hint in hints[:number]:
            show(notice(f"Hint for {step.title}: {hint}"))
        if number < len(hints):
            show(notice("For another hint, click Hint or run `%hint` again."))
        elif number == len(hints):
            show(notice("For a solution, click Hint or run `%hint` again."))
        else:
            show(answer_note(step.source))


def _request_metadata(shell: Any) -> dict[str, Any]:
    """Return what the front end sent with the request that the kernel is handling."""
    return current_request(shell).get("metadata") or {}


def _evidence_of(report: Checklist, world: Attempt) -> str:
    """Return the errors behind a report. What it expected is no evidence of their cause."""
    problems = [result.problem for result in report.results]
    observed = [loss.found for result in report.results for loss in result.losses]
    return "\n".join([*problems, *observed, world.last_error])


def show(displayable: Any, metadata: dict[str, Any] | None = None) -> None:
    from IPython.display import display

    display(displayable, metadata=metadata)  # type: ignore[no-untyped-call]


def load_guide(shell: Any, lesson: Lesson, *, tells: bool, is_persistent: bool) -> Guide:
    """Load the magics without their greeting, and return the chapter's guide."""
    with contextlib.redirect_stdout(io.StringIO()):
        shell.extension_manager.load_extension("labkit")
    return _ensure_guide(shell, lesson, tells=tells, is_persistent=is_persistent)


def guide_of(shell: Any) -> Guide | None:
    """Return the guide of the chapter that was started last in this kernel."""
    guide: Guide | None = getattr(shell, _ATTRIBUTE, None)
    return guide


def read_along(shell: Any, number: str) -> None:
    """Let `%hint` follow a chapter that another kernel runs. This guide has no hooks."""
    guide = guide_of(shell) or Guide(shell, load_lesson(number), tells=True)
    guide.state.journal = Journal.read(journal_path(guide.state.owner)) or Journal()
    setattr(shell, _ATTRIBUTE, guide)


def track_progress(shell: Any, number: str) -> None:
    """Record the learner's progress through a chapter that already includes its answers."""
    guide = guide_of(shell)
    if shell is not None and (guide is None or guide.lesson.number != number):
        with contextlib.suppress(CommandError):
            _ensure_guide(shell, load_lesson(number), tells=False)


def _ensure_guide(shell: Any, lesson: Lesson, *, tells: bool, is_persistent: bool = False) -> Guide:
    guide = guide_of(shell)
    if guide is not None and guide.lesson.number == lesson.number:
        is_persistent |= guide.is_persistent  # only the first part's cell has the mark
    wanted = (lesson, tells, is_persistent)
    if guide is None or (guide.lesson, guide.tells, guide.is_persistent) != wanted:
        if guide is not None:
            guide.uninstall()
        guide = Guide(shell, lesson, tells=tells, is_persistent=is_persistent)
        guide.install()
        setattr(shell, _ATTRIBUTE, guide)
    return guide
