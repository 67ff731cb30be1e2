"""`labkit handin`: pack an exercise into one file, and grade that file as the instructor will."""

from __future__ import annotations

import json
import os
import sys
import time
import zipfile
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import asdict, replace
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, SystemFailure, Unavailable
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.tree import Command
from labkit.commands.terminal import TerminalSurface
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.handin import instant
from labkit.grading.handin.exercise_lab import exercise_lab
from labkit.grading.handin.hand_in_summary import HandIn
from labkit.grading.handin.hint_counts import hint_counts
from labkit.grading.handin.last_check import last_check, remember_check
from labkit.grading.handin.own_additions import GradedNotebook, sources_by_id, without_harmful_cells
from labkit.grading.handin.packing import Work, collect_work, with_variants
from labkit.grading.handin.secret_values import RedactedWork, supplied_by
from labkit.grading.replay.progress import report_progress, showing_progress
from labkit.grading.replay.receipts import visible_score
from labkit.grading.reports.result import Result
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.grading.submissions.original import original_exercise
from labkit.grading.submissions.receipt import PROGRESS_FILE, RECEIPT_FILE, Receipt
from labkit.grading.submissions.written import written_answers, written_questions
from labkit.lessons.checks.checks import hidden_points
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import Report
from labkit.lessons.progress.export import progress_to_send
from labkit.lessons.progress.store import record_mark
from labkit.lessons.recording.exercise_history import ExerciseHistory
from labkit.lessons.recording.redaction import Secret
from labkit.records.course.editions import edition_folder
from labkit.records.course.judged_by import recorded_edition, with_record
from labkit.records.course.notebook_file import Attachment, Notebook, parse_notebook, read_notebook
from labkit.records.grader_mode import is_grading

TABLE = Command(
    "",
    "[OPTIONS] [NOTEBOOK]",
    """Pack your saved notebook and its files into one zip file, and show the mark that it gets

The file is graded in a new lab, as your instructor will grade it. Nothing is sent: upload the file
yourself. Without NOTEBOOK, it is the notebook of the exercise in the current directory.""",
    "",
    operands=(0, 1),
    flags="""
--exercise string | The exercise's number, name or directory; by default, the notebook's directory
--json            | Print the result as JSON, without comparing it with your lab
""",
)


def main(argv: Sequence[str], selection: Selection) -> int:
    """Hand in and print the result. Raises LabkitError if nothing could be packed."""
    line = parse_command_line("labkit handin", TABLE, argv, TerminalSurface(), {})
    if line is None or is_grading():
        return 0
    flags, operands = line
    directory = Path(operands[0]).resolve().parent if operands else Path.cwd()
    try:
        folder = find_exercise(flags["exercise"] or None, directory)
    except InvalidParameter as error:
        hint = "run it in the exercise's directory, or: labkit handin --exercise 07 NOTEBOOK"
        raise InvalidParameter(error.message, hint=hint) from error
    path = Path(operands[0] if operands else f"{folder.name}.ipynb").resolve()
    live, terminal = None, selection
    if not flags["json"] and path.is_file():
        # Packing comes first, and explains an error.
        with exercise_lab(terminal, directory) as selection, suppress(LabkitError):
            live = _check_lab(selection, folder, path)
    # The grader takes its images from that lab, whether it runs or not.
    with (
        exercise_lab(terminal, directory, resumes=False) as selection,
        original_exercise(folder) as exercise,
        showing_progress(),
    ):
        if not flags["json"]:
            print(f"Packing {path.name}, and grading it in a new lab…", file=sys.stderr)
        outcome = hand_in(selection, path, exercise)
    if flags["json"]:
        print(json.dumps(asdict(outcome)))
        return 0
    with exercise_lab(terminal, directory) as selection:
        history = ExerciseHistory(None, folder.name, path, lab=selection.paths)
        outcome.warn_unless_current(history.has_run_since_saved())
        print(outcome.text(live or _check_lab(selection, folder, path), history.compare()[0]))
    return 0


def _check_lab(selection: Selection, folder: Path, notebook: Path) -> Report:
    seed = notebook_seed(read_notebook(notebook))
    report = instant.check(str(edition_folder(folder, notebook)), seed=seed, selection=selection)
    remember_check(report, selection.paths, only_if_better=True)
    return report


def hand_in(selection: Selection, path: Path, exercise: Exercise) -> HandIn:
    """Write EXERCISE.zip beside the notebook, and grade it if possible. Raises LabkitError.

    The file is written twice: before the replay, and afterwards with the score in its receipt.
    """
    work = _collect(path, exercise)
    exercise = exercise.for_notebook(parse_notebook(work.notebook))
    if not recorded_edition(parse_notebook(work.notebook)):
        with suppress(InvalidParameter):  # the grader reads older formats than we write
            work.notebook = with_record(work.notebook, exercise.judged_by)
    saved = work.notebook
    history = ExerciseHistory(None, exercise.name, path, lab=selection.paths)
    work.notebook = history.with_restarts(saved)
    has_restarts = work.notebook != saved
    supplied = supplied_by(exercise, path.parent, selection.paths)
    inherited = [command.environment for command in history.typed_commands()]
    redacted = RedactedWork(work, supplied, inherited)
    work = redacted.keeping()
    target = path.with_name(f"{exercise.name}.zip")
    outcome = _describe_packing(path, target, exercise, work, parse_notebook(saved))
    records = []
    if progress := progress_to_send(path.parent):
        data, outcome.progress = progress
        outcome.packed.append(PROGRESS_FILE)
        records.append(Attachment(PROGRESS_FILE, data))
    receipt = _unscored_receipt(selection.paths, path, exercise, outcome.max, selection.paths)
    outcome.has_hints = bool(receipt.hints)
    # Written before the replay, so that an interrupt at the deadline leaves a file to upload.
    archive = _write(target, work, records, receipt)
    record_mark(path.parent, exercise.name, "handin", None, outcome.max)
    report_progress("preparing a new lab and its images")
    try:
        result = _grade(selection, archive, exercise)
    except (LabkitError, OSError) as error:
        outcome.reason = error.message if isinstance(error, LabkitError) else str(error)
        outcome.notes += redacted.notes(())
        outcome.warnings += redacted.warnings((), was_graded=False)
        return outcome
    if has_restarts:
        outcome.notes.append("the packed notebook starts the incident again where you did")

    def grade(version: Work) -> Result:
        return _grade(selection, _pack(version, records, receipt), exercise)

    target_score = sum(receipt.last_check.values()) or outcome.max
    needed: set[Secret] = set()
    if (visible_score(result) or 0) < target_score:  # a dummy for an image leaves no mark at all
        needed, result = redacted.needed_secrets(result, lambda kept: grade(redacted.keeping(kept)))
        work = redacted.keeping(needed)
    outcome.notes += redacted.notes(needed)
    outcome.warnings += redacted.warnings(needed, was_graded=result.score is not None)
    result = _drop_harmful_cells(work, history.added_cells(), result, target_score, grade, outcome)
    outcome.score = visible_score(result)
    outcome.status, outcome.reason = result.status, result.reason
    outcome.checks = result.visible_checks
    outcome.differences = result.evidence.get("cells", [])
    outcome.failed_cells, outcome.notes = result.troubles, [*result.notes, *outcome.notes]
    _write(target, work, records, replace(receipt, score=outcome.score))
    record_mark(path.parent, exercise.name, "handin", outcome.score, outcome.max)
    return outcome


def _describe_packing(
    path: Path, target: Path, exercise: Exercise, work: Work, saved: Notebook
) -> HandIn:
    """Return the part of the summary that is known before the replay."""
    outcome = HandIn(
        exercise=exercise.name,
        archive=str(target),
        saved_at=time.strftime("%Y-%m-%d %H:%M", time.localtime(path.stat().st_mtime)),
        packed=[path.name, *(file.path for file in work.files)],
        left_out=work.left_out,
        max=sum(check.points for check in exercise.checks if not check.hidden),
        hidden_points=hidden_points(exercise.folder),
        written_points=sum(question.points for question in written_questions(exercise.notebook)),
    )
    for answer in written_answers(exercise, saved, work.files):
        if not (answer.text or answer.pictures):
            outcome.warnings.append(
                f"A written answer is empty, and is worth {answer.points:g}. Double-click its "
                "cell, write your answer, and hand in again."
            )
    return outcome


def _unscored_receipt(
    lab: LabPaths, path: Path, exercise: Exercise, max_score: float, paths: LabPaths
) -> Receipt:
    hints = hint_counts(lab, exercise.name, path.parent)
    checked = last_check(lab, exercise.name, exercise.judged_by)
    receipt = Receipt(
        None, max_score, last_check=checked, hints=hints, judged_by=exercise.judged_by
    )
    return with_variants(receipt, path, paths)


def _drop_harmful_cells(
    work: Work,
    added_cells: Iterable[str],
    result: Result,
    target_score: float,
    grade: Callable[[Work], Result],
    outcome: HandIn,
) -> Result:
    """Take out of `work` the cells that Hand in has added and that lower its mark.

    Returns the result without them, and lists the added and the dropped cells in `outcome`.
    """
    sources = sources_by_id(work.notebook)
    added = [cell_id for cell_id in added_cells if cell_id in sources]
    if not added or visible_score(result) is None:
        return result

    def grade_notebook(notebook: bytes) -> Result:
        return grade(replace(work, notebook=notebook))

    whole = GradedNotebook(work.notebook, result)
    best = without_harmful_cells(whole, added, target_score, grade_notebook)
    work.notebook = best.notebook
    outcome.dropped_cells = [sources[cell_id] for cell_id in added if cell_id in best.dropped]
    outcome.added_cells = [sources[cell_id] for cell_id in added if cell_id not in best.dropped]
    return best.result


def _collect(path: Path, exercise: Exercise) -> Work:
    if path.parent == exercise.folder:
        # The archive would become one of the exercise's files, and be released with the answers.
        raise InvalidParameter(
            f"cannot hand in {path.name}: this is the author's directory, with solution.ipynb",
            hint="work in a release or a copy of the course; authors use labkit exercise validate",
        )
    try:
        if not path.is_file():
            raise InvalidParameter("there is no such file")
        work = collect_work(path, exercise)
        if exercise.recognises(parse_notebook(work.notebook)) is False:
            raise InvalidParameter(f"it is not the notebook of the exercise {exercise.name}")
    except InvalidParameter as error:
        raise InvalidParameter(
            f"cannot hand in {path.name}: {error.message}",
            hint="save the exercise's notebook, and name it: labkit handin NOTEBOOK.ipynb",
        ) from error
    return work


def _grade(selection: Selection, archive: bytes, exercise: Exercise) -> Result:
    if os.uname().sysname != "Linux":
        raise Unavailable("the grader's sandbox needs Linux")
    from labkit.grading.handin.rehearsal import grade_archive

    return grade_archive(selection, archive, exercise)[0]


def _pack(work: Work, records: Sequence[Attachment], receipt: Receipt) -> bytes:
    executables = tuple(file.path for file in work.files if file.is_executable)
    receipt = replace(receipt, executables=executables)
    return work.archive([*records, Attachment(RECEIPT_FILE, receipt.encode())])


def _write(target: Path, work: Work, records: Sequence[Attachment], receipt: Receipt) -> bytes:
    if os.path.lexists(target) and not _has_receipt(target):
        raise Conflict(
            f"cannot write {target}: it exists, and labkit did not pack it",
            hint="rename or remove that file, and hand in again",
        )
    archive = _pack(work, records, receipt)
    try:
        replace_file(target, archive)
    except OSError as error:
        raise SystemFailure(
            f"cannot write {target}: {error.strerror}",
            hint="check the free space and the directory's permissions, and hand in again",
        ) from error
    return archive


def _has_receipt(path: Path) -> bool:
    try:
        with zipfile.ZipFile(path) as archive:
            return f"{path.stem}/{RECEIPT_FILE}" in archive.namelist()
    except (OSError, zipfile.BadZipFile):
        return False
