"""Judging a learner's answer to a gap, and undoing its effects before their next attempt."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.output.cell_phase import phase
from labkit.lessons.cells.execution import hidden
from labkit.lessons.checks.checklist import Checklist, evaluate_all
from labkit.lessons.checks.error_excerpt import error_excerpt
from labkit.lessons.outline.lesson import Gap
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.banner import Note, reset_note
from labkit.lessons.tutor.cell_effects import command_only_looks

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def judge_gap(gap: Gap, world: Attempt, *, wait: bool = True) -> Checklist:
    """Judge the requirements in order, up to the first that is not met.

    Raises CommandError if the gap has none.
    """
    checks = gap.checks
    if not checks:
        raise CommandError("the chapter's checks file has no requirement for it")
    if not wait:
        checks = tuple(replace(check, wait_s=0) for check in checks)
    # A function of the learner's may print.
    with phase("Checking the task"), hidden(world.shell):
        return evaluate_all(checks, world, stop=True)


def undo_gap(shell: InteractiveShell, gap: Gap) -> Note | None:
    """Restore what an attempt changed or removed, and return what the learner must know of that.

    A command may fail: after a wrong answer, what it refers to need not exist.
    Raises CommandError if a function fails.
    """
    world, sentences = Attempt(shell), []
    with hidden(shell):
        for action in gap.undo_actions:
            if isinstance(action, str):
                world.run(action)
                continue
            try:
                sentence = action(world)
            except Exception as error:
                reason = error_excerpt(str(error)) or type(error).__name__
                raise CommandError(f"the last attempt could not be undone\n{reason}") from error
            if isinstance(sentence, str):
                sentences.append(sentence)
    changes = [command for command in world.succeeded if not command_only_looks(command)]
    if not changes and not sentences:
        return None
    return reset_note(" ".join(["Your last try was taken back first.", *sentences]), changes)
