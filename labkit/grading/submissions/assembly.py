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
from labkit.grading.submissions.attempts import (
    CandidateFile,
    Submission,
    choose_submission,
    is_attempt,
    is_recognised,
)
from labkit.grading.submissions.downloads import common_directories
from labkit.grading.submissions.file_kinds import ARCHIVE_SUFFIX
from labkit.grading.submissions.git_clone import last_commit_time
from labkit.grading.submissions.origin import Origin, Parts
from labkit.grading.submissions.receipt import (
    MAX_RECORD_BYTES,
    PROGRESS_FILE,
    RECEIPT_FILE,
    Receipt,
)
from labkit.grading.submissions.students import COURSE_FOLDERS, StudentFiles, candidate_files
from labkit.grading.submissions.transcript import TRANSCRIPT_FILE, is_transcript_of, protected
from labkit.grading.submissions.uploads import Upload, file_limits, names_of, read_attachments
from labkit.grading.submissions.variants import saved_variants
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.solution_calls import solution_call
from labkit.records.course.notebook_file import Attachment, parse_notebook

_TIMESTAMP = re.compile(rb"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.\d+)?( UTC)?")
_RECORDS = (RECEIPT_FILE, PROGRESS_FILE, TRANSCRIPT_FILE, "timestamp.txt")


@dataclass(frozen=True)
class Assembly:
    """A submission, and the paths in the download of the files that it is made of."""

    submission: Submission
    used: set[Parts] = field(default_factory=set)
    reasons: dict[Parts, str] = field(default_factory=dict)
    """Why a file was left out, where there is more to say than that it lies elsewhere."""

    def reason_for(self, path: Parts) -> str:
        """Return why one of the student's files is not used."""
        graded = "/".join(self.submission.source) or "the project"
        default = self.submission.unreadable or f"it is no part of {graded}, which was graded"
        return self.reasons.get(path, default)


def assemble(student: str, files: StudentFiles, source: Path, exercise: Exercise) -> Assembly:
    """Return the submission that a student's files make. `source` is the download."""
    uploads = sorted(files.uploads, key=lambda upload: upload.order)
    candidates = candidate_files(student, files, exercise)
    submission = choose_submission(student, candidates, exercise) if candidates else None
    if submission is not None and submission.notebook is not None:
        graded = {upload.source: upload for upload in uploads}[submission.source]
        beside = _beside(graded, uploads, candidates, exercise)
        exercise = exercise.for_notebook(submission.notebook)
    elif exercise.files_only and (beside := _bare_files(uploads, exercise)):
        graded = max(beside.values(), key=lambda upload: upload.order)
        submission = Submission(student, "", "files without a notebook", b"", exercise.notebook)
    else:
        submission = submission or _missing(student, uploads, source / student)
        doubts = _file_doubts(files.doubts)
        return Assembly(replace(submission, doubts=doubts, modified=uploads[-1].modified))
    submission = replace(
        submission,
        doubts=(*_file_doubts(files.doubts), *submission.doubts),
        origin=_origin(graded, beside, source / student),
        modified=max(upload.modified for upload in (graded, *beside.values())),
    )
    used = {upload.source for upload in (graded, *beside.values())}
    submission, reasons = _with_files(submission, beside, exercise)
    is_zero = submission.is_blank(exercise) and not has_reason(submission.doubts, ReasonKind.FILES)
    if is_zero and (others := _possible_work(graded, uploads, candidates, exercise)):
        text = f"the notebook is untouched, so the work may be in {names_of(others)}"
        submission = submission.with_doubt(ReasonKind.FILES, text)
    return Assembly(submission, used - set(reasons) | {graded.source}, reasons)


def _missing(student: str, uploads: Sequence[Upload], folder: Path) -> Submission:
    reason = "no notebook was handed in"
    if os.path.isdir(folder) and not os.access(folder, os.R_OK | os.X_OK):
        reason = "the directory is not readable"
    elif files := [upload for upload in uploads if not (upload.is_folder or upload.is_receipt)]:
        reason += f", only {names_of(files)}"
    origin = uploads[-1].origin
    return Submission(student, "", "none", b"", None, reason, is_missing=True, origin=origin)


def _with_files(
    submission: Submission, beside: dict[str, Upload], exercise: Exercise
) -> tuple[Submission, dict[Parts, str]]:
    """Add the files beside the notebook. Also return why the replay lacks any of the student's."""
    submission = _with_variants(_with_records(submission, beside))
    submission = _with_transcript(submission, beside.pop(TRANSCRIPT_FILE, None), exercise)
    given = {path: upload for path, upload in sorted(beside.items()) if exercise.provides(path)}
    own = {path: upload for path, upload in beside.items() if path not in given}
    attached = read_attachments(own, file_limits(exercise))
    attachments = tuple(_with_mode(file, submission.receipt, exercise) for file in attached.files)
    doubts = (*submission.doubts, *_file_doubts(attached.problems))
    # The solution calls labkit's solver itself, so a copy of it would be listed twice.
    if not has_reason(submission.doubts, ReasonKind.SOLUTION):
        doubts += _solution_calls(submission, attachments, exercise)
    discarded = tuple(path for path, upload in given.items() if _is_edited(path, upload, exercise))
    reasons = {beside[path].source: reason for path, reason in attached.left_out.items()}
    for path, upload in given.items():
        if not exercise.has_file(path):
            reasons[upload.source] = "the exercise takes no file of this name from a student"
    return replace(submission, attachments=attachments, doubts=doubts, discarded=discarded), reasons


def _possible_work(
    blank: Upload,
    uploads: Sequence[Upload],
    candidates: Sequence[CandidateFile],
    exercise: Exercise,
) -> list[Upload]:
    """Return the files beside an untouched notebook that may hold the work in another form."""
    folder = blank.parts[:-1]
    if not set(COURSE_FOLDERS).isdisjoint(folder):  # the rest is the student's copy of the course
        uploads = [upload for upload in uploads if upload.parts[: len(folder)] == folder]
    known = {candidate.source for candidate in candidates if is_recognised(candidate, exercise)}
    known |= {parent for upload in uploads for parent in upload.parents}
    for path, upload in _below(folder, uploads).items():
        if path in _RECORDS or exercise.has_file(path):
            known.add(upload.source)
    return [
        upload
        for upload in uploads
        if not (upload.is_folder or upload.is_hidden or upload.is_receipt or upload is blank)
        and upload.source not in known
    ]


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


def _beside(
    notebook: Upload, uploads: Sequence[Upload], found: Sequence[CandidateFile], exercise: Exercise
) -> dict[str, Upload]:
    """Return the files in and below a notebook's directory, apart from its rivals."""
    folder = notebook.parts[:-1]
    if _is_in_archive(notebook.parts):  # an archive of the same name is another attempt
        uploads = [upload for upload in uploads if notebook.source[:-1] in upload.parents]
    rivals = {candidate.source: candidate for candidate in found}
    beside = {}
    for path, upload in _below(folder, uploads).items():
        rival = rivals.get(upload.source) if upload.is_notebook else None
        if upload is notebook or (rival and is_attempt(rival, exercise)):
            continue
        if path not in _RECORDS or upload.attempt >= notebook.attempt:
            beside[path] = upload
    return beside


def _below(folder: Parts, uploads: Sequence[Upload]) -> dict[str, Upload]:
    """Return the last version of each file below a directory. An archive counts as one file."""
    files = {}
    for upload in uploads:
        parts = upload.parts[len(folder) :]
        is_below = upload.parts[: len(folder)] == folder and parts and parts[-1].strip(".")
        if is_below and not upload.is_folder and not _is_in_archive(parts):
            files["/".join(parts)] = upload
    return files


def _is_in_archive(parts: Parts) -> bool:
    return any(ARCHIVE_SUFFIX.search(part) for part in parts[:-1])


def _file_doubts(texts: Sequence[str]) -> tuple[ReviewReason, ...]:
    return tuple(ReviewReason(ReasonKind.FILES, text) for text in texts)


def _solution_calls(
    submission: Submission, files: Sequence[Attachment], exercise: Exercise
) -> tuple[ReviewReason, ...]:
    """Return a doubt for the cells, and for each script, that call labkit's own solutions."""
    if (notebook := submission.notebook) is None:
        return ()
    given = "\n".join(cell.source for cell in exercise.for_notebook(notebook).notebook.code)
    texts = {"a cell": "\n".join(exercise.own_code(notebook))}
    if submission.transcript and submission.transcript is not notebook:
        texts["the transcript"] = "\n".join(cell.source for cell in submission.transcript.code)
    for file in files:
        if file.is_executable or file.path.endswith((".py", ".sh")):
            texts[file.path] = file.data.decode(errors="replace")
    calls = {name: solution_call(text, given) for name, text in texts.items()}
    return tuple(
        ReviewReason(ReasonKind.COPYING, f"{name} {call}", source=name)
        for name, call in calls.items()
        if call
    )


def _with_mode(file: Attachment, receipt: Receipt | None, exercise: Exercise) -> Attachment:
    """Restore the executable bit, which Windows and some unpackers drop."""
    if file.is_link:
        return file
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


def _with_transcript(
    submission: Submission, upload: Upload | None, exercise: Exercise
) -> Submission:
    """Add the transcript, if the receipt says that it has earned the mark, or it came alone."""
    notebook, receipt = submission.notebook, submission.receipt
    if notebook is None or exercise.files_only:
        return submission
    if is_transcript_of(notebook, exercise.name):
        return replace(submission, transcript=notebook)
    if receipt is None or receipt.replayed != "transcript":
        return submission
    try:
        if upload is None:
            raise InvalidParameter("the file is missing")
        data = upload.read()
        transcript, edits = protected(parse_notebook(data), notebook, exercise)
    except InvalidParameter as error:
        text = f"the notebook is replayed instead of {TRANSCRIPT_FILE}: {error.message}"
        return submission.with_doubt(ReasonKind.FILES, text)
    doubts = _file_doubts([f"in the transcript, {edit}" for edit in edits])
    return replace(
        submission,
        transcript=transcript,
        transcript_data=data,
        doubts=(*submission.doubts, *doubts),
    )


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


def _bare_files(uploads: Sequence[Upload], exercise: Exercise) -> dict[str, Upload]:
    """Return a project that came without the exercise's notebook, by its paths in the exercise."""
    sources = [u for u in uploads if u.parts[1:] and not (u.is_folder or u.is_archive)]
    sources = [upload for upload in sources if not upload.is_document]
    if not sources:
        return {}
    # Of several archives, the newest is the last attempt, unless it is a part of the project.
    newest = sources[-1]
    is_unpacked = any(exercise.is_editable(upload.parts[1]) for upload in sources)
    if _is_in_archive(newest.parts[1:3]) and not is_unpacked:
        top = newest.source[: 2 - len(newest.parts)]
        uploads = [upload for upload in uploads if top in upload.parents]
        sources = [upload for upload in sources if top in upload.parents]
    paths = _below(common_directories(sources), [u for u in uploads if not u.is_notebook])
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
