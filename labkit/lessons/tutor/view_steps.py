"""The steps that a learner does by clicking in a view, instead of running their cell.

A step may mark some of its commands as available in a view. For example, part 11.4 has:

    #| action: chaos kill leader
    %lab chaos kill leader
    %lab raft --short

The learner clicks the leader's power button, and the view runs that command as an *action*:

1. `before_action` finds that the command matches a pattern of the next step. If the step's
   prediction is unanswered, it asks the learner to predict first.
2. `after_action` stores the command's result. Once every pattern has an action, it returns the
   step's ID, and JupyterLab runs the cell, which judges the prediction and shows the explanation.
3. The cell must not kill a second leader. So `without_taken` replaces its first command with a call
   of `replay`, which prints the stored output. `%lab raft --short` runs as usual.

An action counts for a step only if the lab was ready for that step. Any other action that changes
the lab is an *experiment*, which `detours` records.
"""

from __future__ import annotations

import re
from dataclasses import asdict, dataclass

from labkit.lessons.cells.statuses import report_status
from labkit.lessons.outline.lesson import Step
from labkit.lessons.progress.store import expected_for
from labkit.lessons.tutor.banner import folded, show, unwrapped
from labkit.lessons.tutor.cell_effects import only_looks
from labkit.lessons.tutor.chapter_state import ChapterState
from labkit.lessons.tutor.detours import Detours
from labkit.lessons.tutor.waits import WAIT_CALL
from labkit.records.course.action_marks import action_lines, logical_lines, matches
from labkit.views.common import actions
from labkit.views.common.actions import ActionResult, Effect

_TABLE_HEADING = re.compile(r"[A-Z] {3,}[A-Z]")
_OPEN_LINES = 8
_PREDICT_FIRST = (
    "Predict first: answer the lesson's question, and then choose this again. "
    "(Choosing it again also works without an answer.)"
)


@dataclass(eq=False)
class _Taken:
    """An action that a view has run, and that may stand for a command of a step."""

    result: ActionResult
    effect: Effect | None
    step: str
    """The ID of that step."""
    is_shown: bool = False
    """Whether that step's cell has run since."""


class ViewSteps:
    """The record of the actions that were taken for the next step, or for the last one."""

    def __init__(self, state: ChapterState, detours: Detours) -> None:
        self._state = state
        self._detours = detours
        self._taken: list[_Taken] = []
        self._reminded: set[str] = set()
        self._ready_step: Step | None = None
        """The step that the running action fits, if its premises held when the action began."""

    def before_action(self, command: str) -> str:
        """Return a message to show instead of running an action, or "" to let it run.

        An action is refused only once, and only if its step's prediction is unanswered.
        """
        step, self._ready_step = self._state.journal.next_step(self._state.lesson), None
        if step is None or not any(matches(text, command) for text in self._patterns(step)):
            return ""
        if not self._pending and self._detours.unmet_premise(step):
            return ""
        is_open = step.question and not expected_for(self._state.lesson.question_key(step))
        if is_open and step.id not in self._reminded and not self._detours.faults:
            self._reminded.add(step.id)
            return _PREDICT_FIRST
        self._ready_step = step
        return ""

    def after_action(self, result: ActionResult, effect: Effect | None) -> str:
        """Record an action. Return the next step's ID if its cell can now run, or else ""."""
        step_id = self._record(result, effect)
        self._note_pending()
        self._state.save_journal()  # the kernel may be stopped before the next cell
        return step_id

    def _note_pending(self) -> None:
        effects = [asdict(taken.effect) for taken in self._pending if taken.effect]
        self._state.journal.unfinished = effects

    def _record(self, result: ActionResult, effect: Effect | None) -> str:
        step, has_changed_lab = self._ready_step, effect is not None and not result.status
        effect = self._detours.cancel(effect) if effect and has_changed_lab else None
        if step is not None and not self._detours.faults:
            newest = _Taken(result, effect, step.id)
            self._taken = [*self._pending, newest]
            claims = self._claims(step).values()
            if newest in claims:
                return step.id if len(claims) == len(step.actions) and step.gap is None else ""
            self._taken.remove(newest)
        if has_changed_lab:
            self._abandon_step()
        if effect and (remaining := self._detours.cancel(effect)):
            self._detours.experiments += [remaining]
        return ""

    @property
    def _pending(self) -> list[_Taken]:
        return [taken for taken in self._taken if not taken.is_shown]

    @property
    def is_in_mid_step(self) -> bool:
        """Whether the view has run commands of a step whose cell has not run yet."""
        return bool(self._pending)

    def _abandon_step(self) -> None:
        """Record the actions of an unfinished step as experiments, because it will not use them."""
        self._detours.experiments += [taken.effect for taken in self._pending if taken.effect]
        self._taken = [taken for taken in self._taken if taken.is_shown]
        self._note_pending()

    def has_taken(self, step: Step) -> bool:
        """Return whether a view has run commands of this step, which its cell must not repeat."""
        with actions.running:  # wait for an action that is still running
            count = len(self._claims(step))
        # If a step has `chaos kill *` twice and only one action was taken, we cannot tell which of
        # the two lines it stands for.
        is_ambiguous = count < len(step.actions) > len(set(step.actions))
        if is_ambiguous or (not count and not only_looks(step)):
            self._abandon_step()
        return count > 0 and not is_ambiguous

    def without_taken(self, step: Step, source: str) -> str:
        """Return a step's source, with a call of `replay` for each command that a view has run.

        The commands above the first of those, and the waits above the last, prepare for something
        that has already happened. They are left out.
        """
        if not step.actions:
            return source
        claims = self._claims(step) if self.has_taken(step) else {}
        lines = logical_lines(source)
        positions = action_lines(step.actions, source)
        taken = {position: index for index, position in positions.items() if index in claims}
        for position, line in enumerate(lines[: max(taken, default=-1) + 1]):
            is_preparation = position < min(positions.values()) and line.startswith(("%", "!"))
            if position in taken:
                call = f"view_steps.replay({step.id!r}, {taken[position]})"
                lines[position] = f"get_ipython()._labkit_guide.{call}\n"
            elif is_preparation or line.startswith(WAIT_CALL):
                lines[position] = "\n"
        return "".join(lines)

    def begin(self, step: Step) -> int:
        """Note that a step's cell runs, and return how many of its commands the view has run."""
        claims = list(self._claims(step).values())
        for taken in claims:
            taken.is_shown = True
        self._taken = [*claims, *self._pending]
        self._note_pending()
        return len(claims)

    def forget(self) -> None:
        """Forget all actions, because another part begins or their lab is replaced."""
        self._taken = []
        self._note_pending()

    def replay(self, step_id: str, index: int) -> None:
        """Show what an action printed, in place of the command that it stands for."""
        step = next(step for step in self._state.lesson.steps if step.id == step_id)
        result = self._claims(step)[index].result
        print(f"(you ran this in the view: {result.command})")
        if len(lines := result.output.splitlines()) > _OPEN_LINES:  # the view has drawn it
            show(folded(result.output, f"Show its {len(lines)} lines of output"))
        elif _TABLE_HEADING.search(result.output):
            show(unwrapped(result.output))
        elif result.output:
            print(result.output)
        report_status(result.command, result.status)

    def with_variables(self, command: str) -> str:
        """Return a command or a pattern with the value of each `{variable}` in it."""
        names = self._state.shell.user_ns

        def expand(field: re.Match[str]) -> str:
            return str(names.get(field[1], field[0])).strip()

        return re.sub(r"\{(\w+)\}", expand, command)

    def _patterns(self, step: Step) -> list[str]:
        return [self.with_variables(pattern) for pattern in step.actions]

    def _claims(self, step: Step) -> dict[int, _Taken]:
        """Return the action that stands for each of a step's patterns, by the pattern's index.

        Consecutive patterns of one program, such as two of `chaos kill`, may be taken in any order.
        An action of the next program counts only if it came after them: a `capture` from before a
        link was cut does not show the effect of the cut.
        """
        claims: dict[int, _Taken] = {}
        patterns, start = self._patterns(step), 0
        for index, pattern in enumerate(patterns):
            if index and pattern.split()[0] != patterns[index - 1].split()[0]:
                if len(claims) < index:
                    break
                start = max(map(self._taken.index, claims.values())) + 1
            for taken in self._taken[start:]:
                command, status, _ = taken.result
                is_free = taken.step == step.id and taken not in claims.values()
                has_worked = not step.unexpected([(command, status)])
                if is_free and has_worked and matches(pattern, command):
                    claims[index] = taken
                    break
        return claims
