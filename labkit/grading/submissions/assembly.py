"""One student's submission, put together from the notebook and the files beside it."""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.grading.submissions.attempts import Submission, choose_submission
from labkit.grading.submissions.downloads import common_directories
from labkit.grading.submissions.git_clone import last_commit_time
from labkit.grading.submissions.origin import Origin, Parts
from labkit.grading.submissions.receipt import (
    MAX_RECORD_BYTES,
    PROGRESS_FILE,
    RECEIPT_FILE,
    Receipt,
)
from labkit.grading.submissions.students import EXPORTS, StudentFiles, candidate_files
from labkit.grading.submissions.uploads import Upload, read_attachments
from labkit.grading.submissions.variants import saved_variants
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.solution_calls import solution_call
from labkit.records.course.notebook_file import Attachment, Notebook

_TIMESTAMP = re.compile(rb"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.\d+)?( UTC)?")


@dataclass(frozen=True)
class Assembly:
    """A submission, and the paths in the download of the files that it is made of."""

    submission: Submission
    used: set[Parts] = field(default_factory=set)
    reasons: dict[Parts, str] = field(default_factory=dict)
    """Why a file was left out, where there is more to say than that it lies elsewhere."""

    def reason_for(self, path: Parts) -> str:
        """Return why one of the student's files is not used."""
        graded = self.submission.label or "the project"
        elsewhere = f"it is not beside {graded}, which was graded"
        return self.reasons.get(path) or self.submission.unreadable or elsewhere


def assemble(student: str, files: StudentFiles, source: Path, exercise: Exercise) -> Assembly:
    """Return the submission that a student's files make. `source` is the download."""
    uploads = sorted(files.uploads, key=lambda upload: upload.order)
    candidates = candidate_files(student, files, exercise)
    submission = choose_submission(student, candidates, exercise) if candidates else None
    if submission is not None and submission.notebook is not None:
        graded = [upload for upload in uploads if "/".join(upload.parts) == submission.label][-1]
        beside = _beside(graded, uploads)
        exercise = exercise.for_notebook(submission.notebook)
    elif exercise.files_only and (beside := _bare_files(files, exercise)):
        graded = max(beside.values(), key=lambda upload: upload.order)
        submission = Submission(student, "", "files without a notebook", b"", exercise.notebook)
    elif submission is not None:
        doubts = (*_file_doubts(files.doubts), *submission.doubts)
        return Assembly(replace(submission, doubts=doubts, modified=uploads[-1].modified))
    else:
        folder = source / student
        is_closed = os.path.isdir(folder) and not os.access(folder, os.R_OK | os.X_OK)
        reason = "the directory is not readable" if is_closed else "no notebook was handed in"
        missing = Submission(student, "", "none", b"", None, reason, is_missing=True)
        latest = uploads[-1]
        missing = replace(missing, origin=latest.origin, modified=latest.modified)
        return Assembly(replace(missing, doubts=_file_doubts(files.doubts)))
    used = {upload.source for upload in (graded, *beside.values())}
    origin = _origin(graded, beside, source / student)
    submission = _with_variants(_with_records(submission, beside))
    attachments, problems = read_attachments(
        [(path, upload) for path, upload in beside.items() if not exercise.provides(path)]
    )
    attachments = tuple(_with_mode(file, submission.receipt, exercise) for file in attachments)
    doubts = (*_file_doubts(files.doubts), *submission.doubts, *_file_doubts(problems))
    # The solution calls labkit's solver itself, so a copy of it would be listed twice.
    if not has_reason(submission.doubts, ReasonKind.SOLUTION):
        doubts += _solution_calls(submission.notebook, attachments, exercise)
    discarded = tuple(
        path
        for path, upload in sorted(beside.items())
        if exercise.provides(path) and _is_edited(path, upload, exercise)
    )
    submission = replace(submission, attachments=attachments, doubts=doubts, discarded=discarded)
    return Assembly(replace(submission, origin=origin, modified=graded.modified), used)


def _origin(graded: Upload, beside: dict[str, Upload], folder: Path) -> Origin:
    """Return when the work was handed in, which is when the last of its files was."""
    if graded.origin.platform:
        latest = max((graded, *beside.values()), key=lambda upload: upload.order).origin
        return replace(
            graded.origin, submitted=latest.submitted, late=latest.late, sequence=latest.sequence
        )
    if committed := last_commit_time(folder):
        offset = datetime.fromisoformat(committed).astimezone().strftime("%z")
        return Origin(submitted=committed, utc_offset=offset)
    return _nbgrader_origin(beside["timestamp.txt"]) if "timestamp.txt" in beside else Origin()


def _beside(notebook: Upload, uploads: Sequence[Upload]) -> dict[str, Upload]:
    """Return the last version of each file in and below a notebook's directory, by its path."""
    folder, beside = notebook.parts[:-1], {}
    for upload in uploads:
        parts = upload.parts[len(folder) :]
        if upload.is_folder or upload.is_notebook or upload.parts[: len(folder)] != folder:
            continue
        if any(part.lower().endswith(".zip") for part in parts[:-1]):
            continue  # the zip file itself is attached
        if parts and parts[-1].strip(".") and not parts[-1].lower().endswith(".pdf"):
            beside["/".join(parts)] = upload
    return beside


def _file_doubts(texts: Sequence[str]) -> tuple[ReviewReason, ...]:
    return tuple(ReviewReason(ReasonKind.FILES, text) for text in texts)


def _solution_calls(
    notebook: Notebook | None, files: Sequence[Attachment], exercise: Exercise
) -> tuple[ReviewReason, ...]:
    """Return a doubt for the cells, and for each script, that call labkit's own solutions."""
    if notebook is None:
        return ()
    given = "\n".join(cell.source for cell in exercise.for_notebook(notebook).notebook.code)
    texts = {"a cell": "\n".join(exercise.own_code(notebook))}
    for file in files:
        if file.is_executable or file.path.endswith((".py", ".sh")):
            texts[file.path] = file.data.decode(errors="replace")
    calls = {name: solution_call(text, given) for name, text in texts.items()}
    return tuple(
        ReviewReason(ReasonKind.COPYING, f"{name} {call}") for name, call in calls.items() if call
    )


def _with_mode(file: Attachment, receipt: Receipt | None, exercise: Exercise) -> Attachment:
    """Restore the executable bit, which Windows and some unpackers drop."""
    if receipt is not None and receipt.executables is not None:
        was_executable = file.path in receipt.executables
    elif os.path.isfile(exercise.folder / file.path):
        was_executable = os.access(exercise.folder / file.path, os.X_OK)
    else:
        was_executable = file.data.startswith((b"#!", b"\x7fELF"))
    return replace(file, is_executable=file.is_executable or was_executable)


def _with_records(submission: Submission, beside: dict[str, Upload]) -> Submission:
    """Move the receipt and the progress file from the files `beside` into the submission."""
    receipt, progress = beside.pop(RECEIPT_FILE, None), beside.pop(PROGRESS_FILE, None)
    if progress is not None:
        with suppress(InvalidParameter):  # it has no effect on the mark
            submission = replace(submission, progress=_read_record(progress))
    if receipt is None:
        return submission
    try:
        return replace(submission, receipt=Receipt.parse(_read_record(receipt)))
    except InvalidParameter as error:
        return submission.with_doubt(ReasonKind.FILES, error.message)


def _with_variants(submission: Submission) -> Submission:
    """Add the variants that the receipt records, or else the notebook's outputs."""
    variants = {}
    try:
        if submission.notebook is not None:
            variants = saved_variants(submission.notebook)
    except InvalidParameter as error:
        submission = submission.with_doubt(ReasonKind.VARIANT, error.message)
    if receipt := submission.receipt:
        variants |= {name: variant for name, variant in receipt.variants.items() if variant.name}
    return replace(submission, variants=variants)


def _read_record(upload: Upload) -> bytes:
    if upload.size > MAX_RECORD_BYTES:
        raise InvalidParameter(f"{upload.parts[-1]} is larger than {MAX_RECORD_BYTES >> 20} MiB")
    return upload.read()


def _bare_files(files: StudentFiles, exercise: Exercise) -> dict[str, Upload]:
    """Return a project that came without the exercise's notebook, by its paths in the exercise."""
    uploads = [u for u in files.uploads if not (u.is_folder or u.is_archive or u.is_notebook)]
    sources = [u for u in uploads if u.parts[1:] and not u.parts[-1].lower().endswith(EXPORTS)]
    if not sources:
        return {}
    # Of several zip files, the newest is the last attempt.
    newest = max(sources, key=lambda upload: upload.order)
    if newest.parts[1].lower().endswith(".zip"):
        sources = [upload for upload in sources if upload.parts[:2] == newest.parts[:2]]
    root = common_directories(sources)
    paths = {}
    for upload in sorted(uploads, key=lambda upload: upload.order):
        if upload.parts[: len(root)] == root and upload.parts != root:
            paths["/".join(upload.parts[len(root) :])] = upload
    if any(map(exercise.is_editable, paths)):
        return paths
    folders = [name for name in exercise.editable if (exercise.folder / name).is_dir()]
    if len(folders) != 1:
        return {}
    return {f"{folders[0]}/{path}": upload for path, upload in paths.items()}


def _is_edited(path: str, upload: Upload, exercise: Exercise) -> bool:
    try:
        return exercise.is_edited(path, upload.read())
    except InvalidParameter:  # it is no regular file, or too large to be an edit
        return False


def _nbgrader_origin(timestamp: Upload) -> Origin:
    with suppress(InvalidParameter):
        if match := _TIMESTAMP.match(timestamp.read()):
            return Origin(submitted=match[1].decode(), utc_offset="+0000" if match[2] else "")
    return Origin()
