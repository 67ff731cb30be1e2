"""IPython hooks that reveal a chapter's outcomes and explanations after each cell runs.

Each part of a learner's copy starts with `labkit.learn("01.2")`. From then on, every executed cell
is matched to a step of the chapter: a gap is checked against the system's state, a question gets
its measured answer, and the explanation follows. The original chapter already shows all of that, so
it uses `labkit.part("01.2")`, which only restores state.
"""

from __future__ import annotations

import contextlib
import io
import os
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError, InvalidParameter
from labkit.notebook.common.cell_rerun import CHAPTER_VARIABLE, begin_step
from labkit.notebook.course.banner import answer_note, gap_note, part_banner
from labkit.notebook.course.files import chapter_document
from labkit.notebook.course.learner_copy import refresh_start_page
from labkit.notebook.course.lesson import BLANK, Gap, Lesson, Step, read_lesson
from labkit.notebook.course.progress import complete_step, steps_done
from labkit.notebook.course.questions import evaluate, outcome_of, question_of
from labkit.notebook.widgets.common.display import has_frontend

__all__ = ["Guide", "UnfilledGap", "start_part", "track_progress"]

_MISSES = 3
_ATTRIBUTE = "_labkit_guide"


class UnfilledGap(Exception):
    """The error that stops Run All at a gap which the learner has not filled in."""

    def _render_traceback_(self) -> list[str]:
        return [f"This cell was not run: it still contains {BLANK}."]


class Guide:
    """The tracker of one kernel's progress through one chapter."""

    def __init__(self, shell: Any, lesson: Lesson, *, tells: bool) -> None:
        self.shell = shell
        self.lesson = lesson
        self.tells = tells
        self.ran: set[str] = set()
        self._misses: dict[str, int] = {}
        self._busy = False
        self._is_restoring = False
        self._course_copy = Path.cwd().parent  # a chapter may change the directory later

    def install(self) -> None:
        """Register the hooks that run before and after each cell."""
        self.shell.events.register("pre_run_cell", self.before)
        self.shell.events.register("post_run_cell", self.after)
        self.shell.input_transformers_cleanup.append(self.skip_unfilled_cell)

    def uninstall(self) -> None:
        """Unregister the hooks."""
        self.shell.events.unregister("pre_run_cell", self.before)
        self.shell.events.unregister("post_run_cell", self.after)
        self.shell.input_transformers_cleanup.remove(self.skip_unfilled_cell)

    def before(self, info: Any) -> None:
        """Label the objects that the cell creates with its step, so that a rerun can
        replace them.
        """
        step = self.lesson.step_like(info.raw_cell)
        step_label = None if step is None else f"{self.lesson.number}-{step.id}"
        begin_step(step_label, renews=not self._is_restoring)

    def skip_unfilled_cell(self, lines: list[str]) -> list[str]:
        """Stop Run All at an unfilled gap; without a front end, run the reference answer."""
        text = "".join(lines)
        if self.tells and not self._busy and BLANK in text:
            step = self.lesson.step_like(text)
            if step is not None and step.gap is not None:
                if not has_frontend():
                    return step.source.splitlines(keepends=True)
                return [f"from {__name__} import UnfilledGap\n", "raise UnfilledGap\n"]
        return lines

    def restore(self, part: int) -> list[Step]:
        """Rerun the earlier steps that `part` needs, unless this kernel has already run them.

        Raises CommandError if one of them raises.
        """
        needed = self.lesson.kept_before(part)
        if all(step.id in self.ran for step in needed):
            return []
        self._is_restoring = True
        try:
            for step in needed:
                if (error := self._run_silently(step.source)) and not step.may_fail:
                    raise CommandError(
                        f"cannot restore the state of part {step.part}: "
                        f"{type(error).__name__}: {error}",
                        hint=f"run the cells of part {step.part} to see which one fails",
                    )
                self.ran.add(step.id)
        finally:
            self._is_restoring = False
        return needed

    def after(self, result: Any) -> None:
        """Check the executed cell's gap, then show its outcome and explanation."""
        begin_step(None)
        source = result.info.raw_cell if result.info is not None else ""
        if self._busy or not source or source.lstrip().startswith("%%ask"):
            return
        step = self.lesson.step_like(source)
        if step is None:
            return
        if not self.tells:
            self._record_step(step)
            return
        self._busy = True
        try:
            if step.gap is not None and not self._check_gap(step, step.gap, source, result.success):
                return
            if step.gap is None and not result.success and not step.may_fail:
                return
            self._show_explanation(step)
        finally:
            self._busy = False
        self._record_step(step)

    def _record_step(self, step: Step) -> None:
        self.ran.add(step.id)
        if complete_step(self.lesson, step):
            refresh_start_page(self._course_copy)

    def _check_gap(self, step: Step, gap: Gap, source: str, ran: bool) -> bool:
        """Return whether the gap is filled correctly. The third failure runs the solution."""
        if BLANK in source and has_frontend():
            _show(gap_note(f"Replace {BLANK} with your answer, then run the cell again."))
            return False
        if ran and self._is_gap_satisfied(gap):
            _show(gap_note("Correct.", good=True))
            return True
        if gap.undo:
            self._run_silently(gap.undo)
        misses = self._misses[step.id] = self._misses.get(step.id, 0) + 1
        if misses < _MISSES:
            _show(gap_note(f"Not yet. {gap.feedback(step.typed_in(source))}"))
            return False
        self.shell.set_next_input(step.source, replace=True)
        _show(answer_note(gap.text))
        self.shell.run_cell(step.source, store_history=False)
        return True

    def _is_gap_satisfied(self, gap: Gap) -> bool:
        from IPython.utils.capture import capture_output

        try:
            with capture_output():  # the check's own errors would confuse the learner
                return bool(evaluate(self.shell, gap.holds))
        except Exception:  # noqa: BLE001 - a name that is not there yet is a gap that is not closed
            return False

    def _show_explanation(self, step: Step) -> None:
        from IPython.display import Markdown, display
        from IPython.utils.capture import capture_output

        if step.question and step.outcome:
            try:
                with capture_output():
                    happened = str(evaluate(self.shell, step.outcome))
                _show(outcome_of(question_of(self.lesson, step), happened))
            except Exception as error:  # noqa: BLE001 - the lab is not in the expected state
                problem = f"Cannot determine the outcome ({type(error).__name__}: {error})."
                _show(gap_note(f"{problem} Look for an error above, or start this part again."))
                return
        if step.explanation:
            display(Markdown(step.explanation))  # type: ignore[no-untyped-call]

    def _run_silently(self, code: str) -> BaseException | None:
        """Run `code`, discard its output, and return the exception that it raised."""
        from IPython.utils.capture import capture_output

        busy, self._busy = self._busy, True
        try:
            with capture_output():
                result = self.shell.run_cell(code, store_history=False)
        finally:
            self._busy = busy
        error: BaseException | None = result.error_before_exec or result.error_in_exec
        return error


def _show(displayable: Any) -> None:
    from IPython.display import display

    display(displayable)  # type: ignore[no-untyped-call]


def start_part(place: str, *, tells: bool) -> None:
    """Start the part `place`, such as "01.2", in this kernel."""
    from IPython import get_ipython

    number, _, part_number = place.partition(".")
    lesson = read_lesson(number, chapter_document(number))
    part = next(
        (candidate for candidate in lesson.parts if str(candidate.number) == part_number), None
    )
    if part is None:
        available = ", ".join(f"{number}.{candidate.number}" for candidate in lesson.parts)
        raise InvalidParameter(f"there is no part {place!r}", hint=f"parts: {available or 'none'}")
    shell = get_ipython()
    if shell is None:
        raise InvalidParameter("a part begins in a notebook", hint="labkit lab opens the course")
    with contextlib.redirect_stdout(io.StringIO()):  # the banner replaces this output
        shell.extension_manager.load_extension("labkit")
    guide = _ensure_guide(shell, lesson, tells=tells)
    if os.environ.get(CHAPTER_VARIABLE) != number:
        shell.run_line_magic("lab", f"chapter {number}")
    restored = guide.restore(part.number)
    _show(part_banner(lesson, part, steps_done(number), restored=bool(restored)))


def track_progress(shell: Any, number: str) -> None:
    """Record the learner's progress through a chapter that already includes its answers."""
    guide = getattr(shell, _ATTRIBUTE, None)
    if shell is not None and (guide is None or guide.lesson.number != number):
        with contextlib.suppress(CommandError):
            _ensure_guide(shell, read_lesson(number, chapter_document(number)), tells=False)


def _ensure_guide(shell: Any, lesson: Lesson, *, tells: bool) -> Guide:
    guide: Guide | None = getattr(shell, _ATTRIBUTE, None)
    if guide is None or (guide.lesson.number, guide.tells) != (lesson.number, tells):
        if guide is not None:
            guide.uninstall()
        guide = Guide(shell, lesson, tells=tells)
        guide.install()
        setattr(shell, _ATTRIBUTE, guide)
    return guide
