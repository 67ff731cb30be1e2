"""`%lab again --up-to CELL`: bringing the lab to the state that one step assumes.

This is the button on every card that reports a detour (`detours.py`). It first tries the cheap way:
it takes back the learner's experiments, or runs the cells that they have just skipped. If that is
impossible or does not suffice, it starts the part again and runs its cells above the step, with the
learner's own answers. So one click always leads on.
"""

from __future__ import annotations

import contextlib
import sys
from collections.abc import Sequence

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.output.cell_phase import phase
from labkit.lessons.outline.lesson import Step
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.banner import notice, show, unwrapped
from labkit.lessons.tutor.cell_effects import without_views
from labkit.lessons.tutor.checker import Checker
from labkit.lessons.tutor.detours import Detours, Repair
from labkit.lessons.tutor.edited_files import keeping_file
from labkit.lessons.tutor.part_change import enter_part
from labkit.views.common.actions import run_command, terminal_environment


def return_to(checker: Checker, cell_id: str) -> Step:
    """Prepare the lab for the step with this ID, and return the step. Raises LabkitError."""
    state, detours = checker.state, checker.verdicts.detours
    step = next((step for step in state.lesson.steps if step.id == cell_id), None)
    if step is None:
        raise InvalidParameter(
            f"cannot start again up to {cell_id!r}: chapter {state.lesson.number} has no such step",
            hint="copy the command from the card, or leave out --up-to to start the whole part",
        )
    state.entry.enter(state.owner, needs_workdir=state.lesson.needs_workdir(step))
    repair, is_ready, outcome = detours.repair(step), False, ""
    skipped, outputs = state.journal.skipped_before(state.lesson, step), {}
    if repair is Repair.UNDO:
        is_ready = _undo_experiments(detours, Attempt(state.shell))
        outcome = "That is undone."
        if views := sys.modules.get("labkit.views.common.base"):  # it is slow to import
            views.note_undone()
    elif repair is Repair.RUN_SKIPPED:
        first = skipped.index(detours.skipped(step)[0])  # those before it only look at the past
        with contextlib.suppress(CommandError):
            outputs = state.run_for_learner(skipped[first:], solved=set())
            is_ready = True
        outcome = "What you skipped has run."
    if not is_ready or detours.unmet_premise(step):
        outputs = _start_again(checker, step)
        outcome = f"Part {step.part} was started again, and its cells above this one have run."
    for other in skipped:
        if other.id in outputs and without_views(other.source).strip():
            _show_output(other, outputs[other.id])
    checker.verdicts.begin_step()
    show(notice(f"{outcome} Go on with this step."), {"labkit": {"ready": step.id}})
    return step


def _show_output(step: Step, output: str) -> None:
    """Show what a skipped cell would have shown. JupyterLab puts it below that cell."""
    from IPython.display import Markdown

    metadata = {"labkit": {"ran": step.id}}
    show(notice(f"labkit has run {step.title} for you."), metadata)
    if step.gap is None:  # the learner can still answer it
        if output.strip():
            show(unwrapped(output.rstrip()), metadata)
        if step.explanation:
            show(Markdown(step.explanation), metadata)


@phase("Undoing your experiment")
def _undo_experiments(detours: Detours, world: Attempt) -> bool:
    """Take back each experiment, the newest first. Return whether every command has worked."""
    while experiments := detours.experiments:
        for commands in experiments[-1].undo.values():
            if not _run_all(commands, world):
                return False
        detours.experiments = experiments[:-1]
    return True


def _run_all(commands: Sequence[str], world: Attempt) -> bool:
    for command in commands:
        if command.startswith("%"):
            status = world.run(command[1:]).exit_code
        else:  # not as a magic, which would expand `{…}` in an object's name
            status = run_command(command, terminal_environment(world.selection)).status
        if status:
            return False
    return True


def _start_again(checker: Checker, step: Step) -> dict[str, str]:
    state, steps = checker.state, checker.lesson.steps
    solved = state.journal.done - state.journal.prepared
    above = [other for other in steps[: steps.index(step)] if other.part == step.part]
    with keeping_file(step, checker.verdicts.detours.outdated_above(step)):
        enter_part(checker, step.part, again=True, shows_banner=False)
        outputs = state.run_for_learner(above, solved=solved)
        state.entry.enter(state.owner, needs_workdir=state.lesson.needs_workdir(step))
    return outputs
