"""Where a terminal's command is recorded: in the running exam, or else in the open lesson.

Every command passes here, so the imports are lazy.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence

from labkit.client.actor import Actor
from labkit.client.ownership import history
from labkit.client.selection import Selection
from labkit.records.exam_journal import STEP_VARIABLE, running_exam
from labkit.records.labs.labs import lab_at


def run_recorded(
    argv: Sequence[str],
    run: Callable[[Selection], int],
    selection: Selection,
    *,
    is_installed: bool = False,
) -> int:
    """Record a command unless it is part of a cell or of another, and `run` it."""
    if os.getenv(STEP_VARIABLE) or any(word.startswith("__complete") for word in argv):
        return run(selection)
    if exam := running_exam(selection.paths):
        from labkit.practice.exam.recorder import run_in_exam

        return run_in_exam(exam, argv, run, selection)
    owner, directory = history.opened_exercise(selection.paths)
    is_exercise = bool(owner)
    if not is_exercise and (lab := lab_at(selection.paths)) and Actor(lab.owner).chapter:
        owner, directory = history.owner_of(lab.owner), lab.directory
    if not owner or selection.cell_run or selection.actor:
        return run(selection)
    from labkit.lessons.recording.command_line import CommandLine

    line = CommandLine(argv)
    if line.only_prints or not line.is_for_lab(selection) or not (line.is_valid or is_installed):
        return run(selection)
    from labkit.commands.terminal import resume_lesson
    from labkit.lessons.checks.state.inventory import selected_inventory
    from labkit.lessons.recording.typed_history import record_typed

    resume_lesson(selection.paths)
    objects = selected_inventory(selection.paths).items.values() if is_exercise else None
    return record_typed(
        owner, directory, line, run, selection, is_installed=is_installed, objects=objects
    )
