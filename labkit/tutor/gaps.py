"""Judging a learner's answer to a gap, and undoing its effects before their next attempt."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from labkit.base.cell_phase import phase
from labkit.base.errors import CommandError
from labkit.cells.execution import evaluate, execute, hidden
from labkit.judging.checklist import Checklist, evaluate_all
from labkit.judging.checks import Check, Verdict, expect
from labkit.judging.error_excerpt import error_excerpt
from labkit.outline.lesson import Gap
from labkit.tutor.attempt import Attempt
from labkit.tutor.banner import Note, reset_note
from labkit.tutor.cell_effects import command_only_looks

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


def judge_gap(gap: Gap, world: Attempt, *, wait: bool = True) -> Checklist:
    """Judge the requirements in order, up to the first that is not met.

    Raises CommandError if the gap has none.
    """
    checks = gap.checks or _checks_in_metadata(gap)
    if not checks:
        raise CommandError("the chapter's checks file has no requirement for it")
    if not wait:
        checks = [replace(check, wait_s=0) for check in checks]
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
        with contextlib.suppress(Exception):
            execute(shell, gap.undo, shell.user_ns)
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


def _checks_in_metadata(gap: Gap) -> list[Check]:
    """Return the requirements of a gap in the format of earlier releases."""
    names: dict[str, Any] = {}

    def judge(entry: Mapping[str, Any], world: Attempt) -> Verdict:
        evidence = {"output": world.output, "statuses": world.statuses, "typed": world.typed}
        try:
            if not names:
                # A lone `holds` predates the evidence, whose names must not hide its variables.
                names.update(world.variables | evidence)
                names.update({} if gap.requires else world.variables)
                execute(world.shell, gap.setup, names)
            holds = evaluate(world.shell, entry["holds"], names)
        except Exception:  # noqa: BLE001 - in that format, this means a missing object
            holds = False
        if not holds:
            names.clear()  # a wait repeats the setup
        hint = entry.get("hint", gap.nudge)
        return expect(holds, expected=entry["title"], found="it does not hold", hint=hint)

    entries = gap.requires
    if gap.holds and not entries:
        entries = [{"title": "the answer has the intended effect", "holds": gap.holds}]
    return [
        Check("holds", partial(judge, entry), entry["title"], wait_s=entry.get("wait", 0))
        for entry in entries
    ]
