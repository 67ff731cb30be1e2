"""`labkit handin`: pack an exercise into one file, and grade that file as the instructor will."""

from __future__ import annotations

import json
import os
import sys
import time
import zipfile
from collections.abc import Callable, Collection, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from functools import partial
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, SystemFailure, Unavailable
from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import parse_command_line
from labkit.commands.grammar.flags import Flags
from labkit.commands.grammar.tree import Command
from labkit.commands.lab.exercise_tables import TRANSCRIPT_FLAG, VALIDATORS
from labkit.commands.terminal import IN_CELL_VARIABLE, TerminalSurface
from labkit.grading.exercise_lookup import find_exercise
from labkit.grading.handin import instant
from labkit.grading.handin.exercise_lab import exercise_lab
from labkit.grading.handin.hand_in_summary import HandIn
from labkit.grading.handin.hint_counts import hint_counts
from labkit.grading.handin.last_check import last_check, remember_check
from labkit.grading.handin.packing import Work, collect_work, with_variants
from labkit.grading.handin.secret_values import RedactedWork, supplied_by
from labkit.grading.handin.transcript_offer import (
    OFFER_PREFIX,
    QUESTION,
    TranscriptOffer,
    describe_failure,
    describe_gain,
)
from labkit.grading.handin.transcript_packing import RecordedWork
from labkit.grading.replay.progress import report_progress, showing_progress
from labkit.grading.replay.receipts import EPSILON, visible_score
from labkit.grading.reports.result import Result
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.grading.submissions.original import original_exercise
from labkit.grading.submissions.receipt import PROGRESS_FILE, RECEIPT_FILE, Receipt
from labkit.grading.submissions.transcript import TRANSCRIPT_FILE
from labkit.grading.submissions.written import written_answers, written_questions
from labkit.lessons.checks.checks import hidden_points
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import Report
from labkit.lessons.progress.export import progress_to_send
from labkit.lessons.progress.store import record_mark
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.lessons.recording.redaction import Secret
from labkit.records.course.editions import edition_folder
from labkit.records.course.judged_by import recorded_edition, with_record
from labkit.records.course.notebook_file import Attachment, parse_notebook, read_notebook
from labkit.records.grader_mode import is_grading

TABLE = Command(
    "",
    "[OPTIONS] [NOTEBOOK]",
    """Pack your saved notebook and its files into one zip file, and show the mark that it gets

The file is graded in a new lab, as your instructor will grade it. Nothing is sent: upload the file
yourself. Without NOTEBOOK, it is the notebook of the exercise in the current directory.""",
    "",
    operands=(0, 1),
    flags=f"""
--exercise string | The exercise's number, name or directory; by default, the notebook's directory
--json            | Print the result as JSON, without comparing it with your lab
{TRANSCRIPT_FLAG}
""",
)


def main(argv: Sequence[str], selection: Selection) -> int:
    """Hand in and print the result. Raises LabkitError if nothing could be packed."""
    line = parse_command_line("labkit handin", TABLE, argv, TerminalSurface(), VALIDATORS)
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
        outcome = hand_in(selection, path, exercise, partial(_ask, flags))
    if flags["json"]:
        print(json.dumps(asdict(outcome)))
        return 0
    with exercise_lab(terminal, directory) as selection:
        transcript = LessonTranscript(folder.name, directory, selection.paths)
        outcome.warn_unless_current(transcript.has_run_since_saved(path))
        print(outcome.text(live or _check_lab(selection, folder, path)))
    return 0


def _ask(flags: Flags, offer: TranscriptOffer) -> bool:
    """Return whether the student agrees to hand in the transcript."""
    if flags["transcript"] in ("yes", "no"):
        return bool(flags["transcript"] == "yes")
    if not offer.needs_consent:
        return True
    if flags["transcript"] == "ask" and flags["json"]:  # `%handin` shows it
        print(OFFER_PREFIX + json.dumps(asdict(offer)), file=sys.stderr, flush=True)
    elif flags["transcript"] == "ask" or (os.isatty(0) and IN_CELL_VARIABLE not in ENVIRONMENT):
        print(for_terminal(offer.text), QUESTION, sep="\n", end="", file=sys.stderr, flush=True)
    else:
        return False
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _check_lab(selection: Selection, folder: Path, notebook: Path) -> Report:
    seed = notebook_seed(read_notebook(notebook))
    report = instant.check(str(edition_folder(folder, notebook)), seed=seed, selection=selection)
    remember_check(report, selection.paths, only_if_better=True)
    return report


def hand_in(
    selection: Selection, path: Path, exercise: Exercise, agrees: Callable[[TranscriptOffer], bool]
) -> HandIn:
    """Write EXERCISE.zip beside the notebook, and grade it if possible. Raises LabkitError.

    The file is written twice: before the replay, and afterwards with the score in its receipt.
    """
    work = _collect(path, exercise)
    exercise = exercise.for_notebook(parse_notebook(work.notebook))
    if not recorded_edition(parse_notebook(work.notebook)):
        with suppress(InvalidParameter):  # the grader reads older formats than we write
            work.notebook = with_record(work.notebook, exercise.judged_by)
    transcript = LessonTranscript(exercise.name, path.parent, selection.paths)
    supplied = supplied_by(exercise, path.parent, selection.paths)
    recorded = RecordedWork(transcript, exercise, work, supplied)
    target = path.with_name(f"{exercise.name}.zip")
    outcome = _describe_packing(path, target, exercise, work)
    receipt = _unscored_receipt(selection.paths, path, exercise, outcome.max)
    outcome.has_hints = bool(receipt.hints)
    version = _Version(recorded, receipt)
    if progress := progress_to_send(path.parent):
        data, outcome.progress = progress
        outcome.packed.append(PROGRESS_FILE)
        version = replace(version, records=(Attachment(PROGRESS_FILE, data),))
    # Written before the replay, so that an interrupt at the deadline leaves a file to upload.
    _write(target, version.archive())
    record_mark(path.parent, exercise.name, "handin", None, outcome.max)
    report_progress("preparing a new lab and its images")
    expected = sum(receipt.last_check.values()) if receipt.last_check else outcome.max
    grade = partial(_grade, selection, exercise)
    try:
        version = version.graded(grade, expected)
    except (LabkitError, OSError) as error:
        outcome.reason = _reason(error)
    if version.result is None or version.score < expected - EPSILON:
        version = _with_transcript(version, grade, expected, agrees, outcome)
    outcome.notes += version.redacted.notes(version.kept)
    outcome.warnings += version.redacted.warnings(version.kept, was_graded=version.score >= 0)
    if (result := version.result) is not None:
        outcome.score = visible_score(result)
        outcome.status, outcome.reason = result.status, result.reason
        outcome.checks = result.visible_checks
        outcome.differences = result.evidence.get("cells", [])
        outcome.failed_cells, outcome.notes = result.troubles, [*result.notes, *outcome.notes]
    outcome.replayed = version.receipt.replayed
    _write(
        target, replace(version, receipt=replace(version.receipt, score=outcome.score)).archive()
    )
    record_mark(path.parent, exercise.name, "handin", outcome.score, outcome.max)
    return outcome


@dataclass(frozen=True)
class _Version:
    """One way to pack the work: with what `receipt` names, and the secrets in `kept`."""

    recorded: RecordedWork
    receipt: Receipt
    records: tuple[Attachment, ...] = ()
    kept: Collection[Secret] = ()
    result: Result | None = None

    @property
    def redacted(self) -> RedactedWork:
        is_notebook = self.receipt.replayed == "notebook"
        return self.recorded.redacted if is_notebook else self.recorded.all_redacted

    @property
    def score(self) -> float:
        """The points of the visible checks, or -1 without a mark."""
        score = visible_score(self.result) if self.result else None
        return -1.0 if score is None else score

    def archive(self) -> bytes:
        work, records = self.redacted.keeping(self.kept), list(self.records)
        if self.receipt.replayed == "transcript":
            records.append(Attachment(TRANSCRIPT_FILE, self.recorded.notebook(self.kept)[0]))
        executables = tuple(file.path for file in work.files if file.is_executable)
        receipt = replace(self.receipt, executables=executables)
        return work.archive([*records, Attachment(RECEIPT_FILE, receipt.encode())])

    def graded(self, grade: Callable[[bytes], Result], expected: float) -> _Version:
        """Return it with a result, and with the secrets without which that is below `expected`."""
        result = grade(self.archive())
        if (version := replace(self, result=result)).score >= expected - EPSILON:
            return version
        if result.status == "blank":
            return version
        kept, result = self.redacted.needed_secrets(
            result, lambda kept: grade(replace(self, kept=kept).archive())
        )
        return replace(self, kept=kept, result=result)


def _with_transcript(
    notebook: _Version,
    grade: Callable[[bytes], Result],
    expected: float,
    agrees: Callable[[TranscriptOffer], bool],
    outcome: HandIn,
) -> _Version:
    """Return the version with the transcript if that earns more and the student agrees."""
    recorded = notebook.recorded
    if recorded.problem:
        outcome.omissions.append(f"the transcript cannot be read: {recorded.problem}")
    if not recorded.has_steps:
        return notebook
    receipt = replace(notebook.receipt, replayed="transcript")
    version = replace(notebook, receipt=receipt, kept=(), result=None)
    if notebook.result is not None:
        report_progress("your notebook earns less than Check, so trying your transcript")
        try:
            version = version.graded(grade, expected)
        except (LabkitError, OSError) as error:  # the mark that is known stays
            outcome.omissions.append(f"the transcript could not be graded: {_reason(error)}")
    offer, omissions = recorded.offer(version.kept)
    outcome.omissions += omissions
    # Where nothing can be graded, the transcript is the safer one if the notebook lacks any step.
    is_better = version.score > notebook.score + EPSILON if notebook.result else recorded.has_more
    if not is_better:
        if version.result is not None:
            outcome.notes.append(describe_failure(version.result))
        return notebook
    offer = replace(
        offer,
        needs_consent=recorded.needs_consent,
        reason=describe_gain(notebook.result, version.result),
        warnings=version.redacted.warnings(version.kept, was_graded=version.score >= 0),
    )
    if not agrees(offer):
        outcome.warnings.append(
            f"{offer.reason} It is not in the file. To read it and hand it in, use Hand in, or "
            "`labkit handin` in a terminal. To agree without a question, add `--transcript yes`."
        )
        return notebook
    recorded.record_consent()
    outcome.packed.append(TRANSCRIPT_FILE)
    return version


def _reason(error: Exception) -> str:
    return error.message if isinstance(error, LabkitError) else str(error)


def _describe_packing(path: Path, target: Path, exercise: Exercise, work: Work) -> HandIn:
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
    for answer in written_answers(exercise, parse_notebook(work.notebook), work.files):
        if not (answer.text or answer.pictures):
            outcome.warnings.append(
                f"A written answer is empty, and is worth {answer.points:g}. Double-click its "
                "cell, write your answer, and hand in again."
            )
    return outcome


def _unscored_receipt(lab: LabPaths, path: Path, exercise: Exercise, max_score: float) -> Receipt:
    hints = hint_counts(lab, exercise.name, path.parent)
    checked = last_check(lab, exercise.name, exercise.judged_by)
    receipt = Receipt(
        None, max_score, last_check=checked, hints=hints, judged_by=exercise.judged_by
    )
    return with_variants(receipt, path, lab)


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


def _grade(selection: Selection, exercise: Exercise, archive: bytes) -> Result:
    if os.uname().sysname != "Linux":
        raise Unavailable("the grader's sandbox needs Linux")
    from labkit.grading.handin.rehearsal import grade_archive

    return grade_archive(selection, archive, exercise)[0]


def _write(target: Path, archive: bytes) -> None:
    if os.path.lexists(target) and not _has_receipt(target):
        raise Conflict(
            f"cannot write {target}: it exists, and labkit did not pack it",
            hint="rename or remove that file, and hand in again",
        )
    try:
        replace_file(target, archive)
    except OSError as error:
        raise SystemFailure(
            f"cannot write {target}: {error.strerror}",
            hint="check the free space and the directory's permissions, and hand in again",
        ) from error


def _has_receipt(path: Path) -> bool:
    try:
        with zipfile.ZipFile(path) as archive:
            return f"{path.stem}/{RECEIPT_FILE}" in archive.namelist()
    except (OSError, zipfile.BadZipFile):
        return False
