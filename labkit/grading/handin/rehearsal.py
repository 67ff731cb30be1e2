"""`labkit rehearse`: grade a student's saved notebook as `labkit grade` will."""

from __future__ import annotations

import json
import sys
import tempfile
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter
from labkit.client.selection import Selection
from labkit.client.storage import shrinking_grader_store
from labkit.commands.grammar.dispatch import parse_command_line, whole_number
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.handin import instant
from labkit.grading.handin.comparison import describe_rehearsal
from labkit.grading.handin.exercise_lab import exercise_lab
from labkit.grading.handin.packing import collect_work, with_variants
from labkit.grading.reports.result import Result
from labkit.grading.reports.student_view import StudentView, student_view
from labkit.grading.runner import open_grader
from labkit.grading.sandbox.lab import write_attachments
from labkit.grading.sandbox.work_directory import WorkFolder
from labkit.grading.self_check import prepare_grader
from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.original import original_exercise
from labkit.grading.submissions.receipt import RECEIPT_FILE, Receipt
from labkit.lessons.checks.checks import used_images_function
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report_json import ReportJson
from labkit.records.course.editions import edition_folder
from labkit.records.course.notebook_file import Attachment
from labkit.records.grader_mode import is_grading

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


def main(argv: Sequence[str], selection: Selection) -> int:
    """Rehearse and print the result. Raises LabkitError if the notebook cannot be graded."""
    validators = {"seed": whole_number}
    line = parse_command_line("labkit rehearse", TABLE, argv, TerminalSurface(), validators)
    if line is None or is_grading():
        return 0
    flags, operands = line
    directory = Path(operands[0]).resolve().parent if operands else Path.cwd()
    exercise = Exercise.load(find_exercise(flags["exercise"] or None, directory))
    path = Path(operands[0] if operands else f"{exercise.name}.ipynb")
    terminal = selection
    with exercise_lab(terminal, directory, resumes=False) as selection:
        view = rehearse(selection, path, exercise, int(flags["seed"]) if flags["seed"] else None)
    if flags["json"]:
        print(json.dumps(view))
    else:
        with exercise_lab(terminal, directory) as selection:
            live = _live_report(selection, edition_folder(exercise.folder, path), view["seed"])
        print(describe_rehearsal(view, live))
    return 0


def rehearse(selection: Selection, path: Path, exercise: Exercise, seed: int | None) -> StudentView:
    """Grade the notebook at `path` and return the student's view of the result, with the seed."""
    if not path.is_file():
        raise InvalidParameter(
            f"cannot rehearse {path}: there is no such file",
            hint="save the notebook, and name it: labkit rehearse NOTEBOOK.ipynb",
        )
    with original_exercise(exercise.folder) as original:
        work = collect_work(path, original)
        receipt = Attachment(RECEIPT_FILE, with_variants(Receipt(), path, selection.paths).encode())
        result, seed = grade_archive(selection, work.archive([receipt]), original, seed)
    if result.status != "ok":
        result.notes += [f"without {name}: {reason}" for name, reason in work.left_out.items()]
    return {**student_view(result, exercise.title), "reason": result.reason, "seed": seed}


def grade_archive(
    selection: Selection, archive: bytes, exercise: Exercise, seed: int | None = None
) -> tuple[Result, int]:
    """Grade a student's zip file. Return the result and its seed. Raises LabkitError."""
    with (
        tempfile.TemporaryDirectory(prefix="labkit-rehearsal-") as submissions,
        shrinking_grader_store(selection.paths),
        open_grader(exercise, selection) as grader,
    ):
        Path(submissions, "you.zip").write_bytes(archive)
        submission = find_submissions(Path(submissions), exercise)[0]
        grader = grader.for_edition(exercise.for_notebook(submission.notebook))
        grader.seed = seed
        if submission.notebook is not None and not submission.is_blank(exercise):
            images = _needed_images(grader.exercise, submission.attachments)
            prepare_grader(grader, _print_progress, images)
        return grader.grade(submission), grader.seed_for(submission.notebook)


def _needed_images(exercise: Exercise, files: Sequence[Attachment]) -> Sequence[str]:
    """Return those of an exercise's images that a student's files need.

    A milestone lists the images of a whole class's projects. An image that it does not list is
    not added, because the instructor's grader lacks it too.
    """
    used_images = used_images_function(exercise.folder)
    if used_images is None:
        return exercise.images
    with closing(WorkFolder()) as work:
        directory = work.path.resolve() / "files"
        directory.mkdir()
        write_attachments(directory, files)
        used = {parse(name).familiar for name in (*used_images(directory), *exercise.packages)}
    return [name for name in exercise.images if parse(name).familiar in used]


def _print_progress(text: str) -> None:
    print(text, file=sys.stderr)


def _live_report(selection: Selection, folder: Path, seed: int) -> ReportJson | None:
    """Return the checks' results in the student's own lab, or None if it does not respond."""
    report = instant.check(str(folder), seed=seed, selection=selection)
    return None if report.undecided else report.to_json()
