"""Preparing the lab when a learner moves from one part of a chapter to another."""

from __future__ import annotations

import contextlib

from labkit.base.errors import LabkitError
from labkit.base.output.cell_phase import phase
from labkit.lessons.cells.execution import hidden
from labkit.lessons.outline.lesson import Step
from labkit.lessons.progress.store import steps_done
from labkit.lessons.tutor.banner import part_banner, show
from labkit.lessons.tutor.checker import Checker
from labkit.lessons.tutor.next_images import prepare_next_images


@phase("Preparing the lab for this part")
def prepare_part(checker: Checker, part: int, *, again: bool) -> list[Step]:
    """Bring the lab to a part's starting state; return the steps that were rerun for it."""
    state = checker.state
    state.current_part = part
    state.leave_missing_context()
    state.fetch_images(part)
    if not again:
        if state.is_begun(part):
            return state.start_part(part)
        checker.accept_work_done_elsewhere()
    if not (again and state.entry.lab):
        for step in reversed(state.lesson.steps):
            if step.id in state.journal.wrong:  # it may have changed what outlasts a part
                with hidden(state.shell), contextlib.suppress(LabkitError):
                    state.undo(step)
    state.journal.wrong.clear()
    return state.start_part(part, again=again)


def enter_part(checker: Checker, number: int, *, again: bool, shows_banner: bool = True) -> None:
    """Do what a part's first cell does, from another cell."""
    state = checker.state
    part = state.lesson.parts[number - 1]
    restored = prepare_part(checker, number, again=again)
    state.run_preamble(part)
    state.act_for_learner()
    state.entry.note_directory()
    state.note_kernel_changes(by_chapter=True)
    if shows_banner:
        done = steps_done(state.lesson.number)
        show(part_banner(state.lesson, part, done, restored=bool(restored)))
    prepare_next_images(state, number)
