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
    exercise, directory = history.opened_exercise(selection.paths)
    lesson = exercise
    if not exercise and (lab := lab_at(selection.paths)) and Actor(lab.owner).chapter:
        lesson, directory = lab.owner, lab.directory
    if not lesson or selection.cell_run or selection.actor:
        return run(selection)
    from labkit.lessons.recording.command_line import CommandLine

    line = CommandLine(argv)
    is_change = not line.only_prints and (line.is_valid or is_installed)
    if not line.is_for_lab(selection) or not (exercise or is_change):
        return run(selection)
    from labkit.commands.terminal import resume_lesson
    from labkit.lessons.recording.lesson_transcript import LessonTranscript, record_typed

    if is_change:
        resume_lesson(selection.paths)
    transcript = LessonTranscript(lesson, directory, selection.paths)
    return record_typed(transcript, line, run, selection, is_replayed=bool(exercise))
