"""The steps that a learner takes in a view instead of in their cell.

Such a step's cell still runs, because that is what judges the prediction and shows the explanation.
But each of its commands that the view has run is replaced by that run's output.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

from labkit.cells.statuses import report_status
from labkit.coursefiles.action_marks import action_lines, logical_lines, matches
from labkit.outline.lesson import Step
from labkit.progress.store import expected_for
from labkit.tutor.banner import show, unwrapped
from labkit.tutor.chapter_state import ChapterState
from labkit.tutor.waits import WAIT_CALL
from labkit.views.common import actions
from labkit.views.common.actions import ActionResult

_TABLE_HEADING = re.compile(r"[A-Z] {3,}[A-Z]")
_PREDICT_FIRST = (
    "Predict first: answer the lesson's question, and then choose this again. "
    "(Choosing it again also works without an answer.)"
)


@dataclass(eq=False)
class _Taken:
    result: ActionResult
    step: str = ""
    """The step whose cell has shown it. It then counts for no other."""


class ViewSteps:
    """The actions since the chapter's last step, and the lines of a step that they stand for."""

    def __init__(self, state: ChapterState) -> None:
        self._state = state
        self._taken: list[_Taken] = []
        self._reminded: set[str] = set()

    def objection(self, command: str) -> str:
        """Hold an action back, once, if the question about it has no answer yet."""
        step = self._next_step()
        if step is None or not step.question or step.id in self._reminded:
            return ""
        is_asked = any(matches(pattern, command) for pattern in self._patterns(step))
        if not is_asked or expected_for(self._state.lesson.question_key(step)):
            return ""
        self._reminded.add(step.id)
        return _PREDICT_FIRST

    def note(self, result: ActionResult) -> str:
        """Remember an action. Return the ID of the next step if this was the last that it needs."""
        newest = _Taken(result)
        self._taken = [*(taken for taken in self._taken if not taken.step), newest]
        step = self._next_step()
        if step is None or step.gap is not None:
            return ""
        claims = self._claims(step).values()
        return step.id if newest in claims and len(claims) == len(step.actions) else ""

    def without_taken(self, step: Step, source: str) -> str:
        """Return a step's source, with a call of `replay` for each command that a view has run.

        The commands above the first of those, and the waits above the last, prepare for something
        that has already happened. They are left out.
        """
        if not step.actions:
            return source
        with actions.running:  # the learner may not have waited for it
            claims = self._claims(step)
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
        """Forget the actions before a step that runs, and return how many are its own."""
        claims = list(self._claims(step).values())
        last = max(map(self._taken.index, claims), default=len(self._taken))
        self._taken = [*claims, *self._taken[last + 1 :]]
        for taken in claims:
            taken.step = step.id
        return len(claims)

    def forget(self) -> None:
        """Forget all actions, because another part begins or their lab is replaced."""
        self._taken = []

    def replay(self, step_id: str, index: int) -> None:
        """Show what an action printed, in place of the command that it stands for."""
        step = next(step for step in self._state.lesson.steps if step.id == step_id)
        result = self._claims(step)[index].result
        print(f"(you ran this in the view: {result.command})")
        if _TABLE_HEADING.search(result.output):
            show(unwrapped(result.output))
        elif result.output:
            print(result.output)
        report_status(result.command, result.status)

    def _next_step(self) -> Step | None:
        journal = self._state.journal
        part = self._state.current_part or journal.part
        steps = [step for step in self._state.lesson.steps if step.part == part]
        ids = [step.id for step in steps]
        below = steps[ids.index(journal.last_step) + 1 :] if journal.last_step in ids else steps
        return below[0] if below else None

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

        Commands of one program may come in any order. Another program's, such as a capture after
        a change, counts only if it followed them.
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
                is_free = taken.step in ("", step.id) and taken not in claims.values()
                has_worked = not step.unexpected([(command, status)])
                if is_free and has_worked and matches(pattern, command):
                    claims[index] = taken
                    break
        return claims
