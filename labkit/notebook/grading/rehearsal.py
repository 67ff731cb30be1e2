"""`labkit rehearse`: grade a student's saved notebook as `labkit grade` will."""

from __future__ import annotations

import json
import os
import shutil
import sys
import tempfile
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.commands.grammar.dispatch import parse_command_line, whole_number
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface
from labkit.notebook.grading import instant
from labkit.notebook.grading.reports.comparison import describe_rehearsal
from labkit.notebook.grading.reports.gradebook import student_view
from labkit.notebook.grading.runner import open_grader
from labkit.notebook.grading.self_check import prepare_images, unmet_needs
from labkit.notebook.grading.submissions.discovery import find_submissions
from labkit.notebook.grading.submissions.exercise import HANDOUT, Exercise

__all__ = ["TABLE", "main", "rehearse"]

TABLE = Command(
    "",
    "[OPTIONS] [NOTEBOOK]",
    """Grade your saved notebook in a new lab, as your instructor will

The result is compared with your own lab, which is not changed. Without NOTEBOOK, the notebook of
the exercise in the current directory is graded.""",
    "",
    operands=(0, 1),
    flags="""
--exercise string | The exercise's number, name or directory; by default, the notebook's directory
--json            | Print the report as JSON, without comparing it with your lab
--seed string     | A seed to replace the exercise's default
""",
)


def main(argv: Sequence[str]) -> int:
    """Rehearse and print the result. Raises LabkitError if the notebook cannot be graded."""
    validators = {"seed": whole_number}
    line = parse_command_line("labkit rehearse", TABLE, argv, TerminalSurface(), validators)
    if line is None or os.environ.get("LABKIT_GRADING"):
        return 0
    flags, operands = line
    directory = Path(operands[0]).resolve().parent if operands else Path.cwd()
    exercise = Exercise.load(instant.find_exercise(flags["exercise"] or None, directory))
    path = Path(operands[0] if operands else f"{exercise.name}.ipynb")
    view = rehearse(path, exercise, int(flags["seed"]) if flags["seed"] else None)
    if flags["json"]:
        print(json.dumps(view))
    else:
        print(describe_rehearsal(view, _live_report(exercise, view["seed"])))
    return 0


def rehearse(path: Path, exercise: Exercise, seed: int | None) -> dict[str, Any]:
    """Grade the notebook at `path` and return the student's view of the result, with the seed."""
    if not path.is_file():
        raise InvalidParameter(
            f"cannot rehearse {path}: there is no such file",
            hint="save the notebook, and name it: labkit rehearse NOTEBOOK.ipynb",
        )
    with ExitStack() as stack:
        submissions, scratch = (
            stack.enter_context(tempfile.TemporaryDirectory(prefix="labkit-rehearsal-"))
            for _ in range(2)
        )
        exercise = _as_handed_out(exercise, Path(scratch))
        grader = stack.enter_context(open_grader(exercise))
        _hand_in(path, Path(submissions, "you", exercise.name))
        submission = find_submissions(Path(submissions), exercise)[0]
        grader.seed = seed
        grader.private = (Path(submissions), exercise.folder, Path.home())
        grader.unmet_needs = unmet_needs(exercise, grader.factory)
        if submission.notebook is not None and not exercise.is_blank(submission.notebook):
            problems = prepare_images(exercise, grader.factory, _print_progress)
            if problems:
                raise Unavailable(f"cannot rehearse {path}: {problems[0]}", hint="labkit doctor")
        result = grader.grade(submission)
        view = student_view(result, exercise.title)
        return {**view, "reason": result.reason, "seed": grader.seed_for(submission.notebook)}


def _as_handed_out(exercise: Exercise, scratch: Path) -> Exercise:
    """Return the exercise without the student's work, which a release has in its own notebook."""
    for original in sorted((exercise.folder / HANDOUT).glob("*/checks.py")):
        return Exercise.load(original.parent)
    if exercise.solution_path.is_file():
        return exercise
    # A release of 0.2.0 kept no original, and some platforms drop hidden directories.
    ignore = shutil.ignore_patterns("__pycache__", ".ipynb_checkpoints", ".git", ".venv")
    folder = shutil.copytree(exercise.folder, scratch / exercise.name, symlinks=True, ignore=ignore)
    cells = [
        {
            "cell_type": cell.kind,
            "source": "" if cell.solution else cell.source,
            "metadata": {
                "nbgrader": {"grade_id": cell.grade_id, "solution": cell.solution},
                "tags": cell.tags,
            },
        }
        for cell in exercise.notebook.cells
        if cell.grade_id or cell.tags or not cell.is_code
    ]
    notebook = folder / exercise.notebook_path.name
    notebook.unlink()
    notebook.write_text(json.dumps({"cells": cells}), encoding="utf-8")
    return Exercise.load(folder)


def _print_progress(text: str) -> None:
    print(text, file=sys.stderr)


def _hand_in(path: Path, target: Path) -> None:
    """Copy the notebook and the files beside it, but no other notebook, as a submission."""
    try:
        if path.resolve().parent.name == target.name:
            ignore = shutil.ignore_patterns("*.ipynb", ".ipynb_checkpoints", "__pycache__")
            shutil.copytree(path.parent, target, symlinks=True, ignore=ignore)
        else:  # any other directory, such as the home directory, is not part of the work
            target.mkdir(parents=True)
        shutil.copyfile(path, target / f"{target.name}.ipynb")
    except OSError as error:
        raise InvalidParameter(
            f"cannot rehearse {path}: copying its directory failed: {error}",
            hint="move unreadable files out of the directory",
        ) from error


def _live_report(exercise: Exercise, seed: int) -> dict[str, Any] | None:
    """Return the checks' results in the student's own lab, or None if it does not respond."""
    report = instant.check(str(exercise.folder), seed=seed)
    return None if report.undecided else report.to_json()
