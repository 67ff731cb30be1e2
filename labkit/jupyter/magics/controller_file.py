"""`%lab judge FILE` and `%lab control FILE`: a scheduler and controller in a process of its own."""

from __future__ import annotations

from labkit.base.errors import InvalidParameter
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.lab.exercise_tables import JUDGE
from labkit.grading.handin.instant import local_world
from labkit.jupyter.magics.kubectl import ensure_cluster
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.lessons.checks.card import Card, printable
from labkit.lessons.checks.checks import Outcome
from labkit.practice.scheduler.stages import (
    FileResult,
    control_cluster,
    judge_controller,
    judge_stage,
)
from labkit.records.grader_mode import is_grading
from labkit.views.common.frames import show_frames
from labkit.views.common.output import show

_OUTPUT_LINES = 30


def judge_file(
    notebook: NotebookKernel, args: list[str], surface: NotebookSurface, *, waits: bool
) -> None:
    """Model-check a file's controller, or play a stage's scenarios, and draw the result."""
    line = parse_command_line("%lab judge", JUDGE, args, surface)
    if line is None:
        return
    flags, files = line
    stage = flags["stage"] if flags.given("stage") else None
    if len(files) != 1 or (stage is not None and not waits):
        raise InvalidParameter(
            "%lab judge takes one file, and either --hasty or --stage",
            hint="%lab judge myscheduler.py --stage 1",
        )
    if stage is not None and is_grading():
        surface.out(f"The grader plays stage {stage} once, at %check.\n")
        return
    notebook.ensure_lab()
    world = local_world("", selection=notebook.selection)
    if stage is None:
        result = judge_controller(world, files[0], waits=waits)
    else:
        result = judge_stage(world, files[0], stage)
    _show(result, "met", surface)


def control_file(notebook: NotebookKernel, file: str, surface: NotebookSurface) -> None:
    """Run a file's controller and scheduler on the lab's cluster, and draw what they did."""
    ensure_cluster(notebook)
    world = local_world("", selection=notebook.selection)
    _show(control_cluster(world, file), "not checked", surface)


def _show(result: FileResult, success: Outcome, surface: NotebookSurface) -> None:
    if lines := printable(result.output).splitlines()[-_OUTPUT_LINES:]:
        surface.out("\n".join(["The last lines that your file printed:", *lines, ""]))
    if result.picture:
        show_frames(result.picture)
    card = Card(success if result.passed else "unmet", result.summary, hint=result.hint)
    show(card.text, card.html)
