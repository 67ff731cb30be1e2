"""Discovery of submissions in a platform's download, nbgrader's layout or a flat directory.

Files are only read. Each student gets a list of candidates, from which `attempts` selects one.
Every student with a directory or file is listed, even if the files are unusable.
"""

from __future__ import annotations

import os
import re
import zipfile
from collections import Counter, defaultdict
from collections.abc import Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path, PurePosixPath

from labkit.base.errors import InvalidParameter
from labkit.grading.review_reason import ReasonKind, ReviewReason, has_reason
from labkit.grading.submissions.archives import expand_archives
from labkit.grading.submissions.attempts import (
    DUPLICATES,
    CandidateFile,
    Submission,
    choose_submission,
)
from labkit.grading.submissions.downloads import common_directories, split_download
from labkit.grading.submissions.git_clone import last_commit_time
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.grading.submissions.origin import Origin
from labkit.grading.submissions.receipt import (
    MAX_RECORD_BYTES,
    PROGRESS_FILE,
    RECEIPT_FILE,
    Receipt,
)
from labkit.grading.submissions.uploads import (
    Upload,
    list_folder,
    list_zip,
    read_attachments,
)
from labkit.grading.submissions.variants import saved_variants
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.similarity import is_distinctive, max_unusual_holders
from labkit.lessons.checks.solution_calls import solution_call
from labkit.records.course.notebook_file import Attachment, Notebook

_DUPLICATE = re.compile(rf"({DUPLICATES})\Z", re.IGNORECASE)
_COPY = re.compile(rf"({DUPLICATES}|[ _-]?(v|attempt|versuch|final)[ _-]?\d*)\Z", re.IGNORECASE)
_TIMESTAMP = re.compile(rb"(\d{4}-\d\d-\d\d \d\d:\d\d:\d\d)(?:\.\d+)?( UTC)?")
_MAX_TWINS = 10
_COURSE_FOLDERS = ("exercises", "notebooks")
_EXPORTS = (".pdf", ".html", ".docx", ".odt")
"""The formats that students hand in instead of a notebook."""


@dataclass
class _StudentFiles:
    """The files attributed to one student, and doubts about that attribution."""

    uploads: list[Upload] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)


def find_submissions(source: Path, exercise: Exercise) -> list[Submission]:
    """Return each student's submission for `exercise`, sorted by student.

    Raises InvalidParameter if `source` is empty, or neither a directory nor a zip file.
    """
    if source.is_dir():
        uploads = list_folder(source)
    elif zipfile.is_zipfile(source):
        uploads = list_zip(source)
    elif source.exists():
        raise InvalidParameter(f"{source.name} is neither a directory nor a zip file")
    else:
        raise InvalidParameter(f"there is no {source} with submissions")
    students = _students(expand_archives(uploads, every=exercise.files_only), exercise)
    if not students:
        raise InvalidParameter(
            f"no submission found in {source.name}",
            hint="expected STUDENT/EXERCISE/NAME.ipynb, NAME.ipynb files, or a platform's zip file",
        )
    submissions = [_submission(name, students[name], source, exercise) for name in sorted(students)]
    return _mark_twins(submissions, exercise)


def submission_of(directory: Path, uploads: Sequence[Upload], exercise: Exercise) -> Submission:
    """Return the submission that these files of one student's directory make."""
    return _submission(directory.name, _StudentFiles(list(uploads)), directory.parent, exercise)


def _students(uploads: Sequence[Upload], exercise: Exercise) -> dict[str, _StudentFiles]:
    """Attribute files by a platform's names, else by the zip file or directory that has them."""
    named, others = split_download(uploads)
    students = {name: _StudentFiles(files) for name, files in named.items()}
    archives: dict[str, list[Upload]] = {
        upload.parts[0]: [] for upload in others if len(upload.parts) == 1 and upload.is_archive
    }
    loose: list[Upload] = []
    for upload in others:
        archives.get(upload.parts[0], loose).append(upload)
    groups = [_by_student(loose, exercise)]
    groups += [_in_archive(name, files, exercise, named) for name, files in archives.items()]
    for name, files in (item for group in groups for item in group.items()):
        merged = students.setdefault(name, _StudentFiles())
        merged.uploads += files.uploads
        merged.doubts += files.doubts
    return students


def _in_archive(
    name: str, uploads: list[Upload], exercise: Exercise, named: Mapping[str, object]
) -> dict[str, _StudentFiles]:
    """Return the students of a top-level zip file, which is a class's or one student's."""
    entries = [replace(upload, parts=upload.parts[1:]) for upload in uploads if upload.parts[1:]]
    if named and all(entry.is_folder for entry in entries):
        return {}  # a platform's download, whose files are attributed already
    download, others = split_download(uploads)
    if download:
        others = [replace(upload, parts=upload.parts[1:]) for upload in others if upload.parts[1:]]
        members = {student: _StudentFiles(files) for student, files in download.items()}
        return _group(others, 0, exercise) | members
    members = _by_student(entries, exercise)
    if _is_class(members, exercise):
        return members
    # The names inside are often the same for everybody.
    return {_student_from_name(name, exercise): _StudentFiles(uploads)}


def _by_student(uploads: Sequence[Upload], exercise: Exercise) -> dict[str, _StudentFiles]:
    """Attribute files to students, looking through directories that wrap the whole class."""
    students = _group(uploads, 0, exercise)
    if len(students) != 1:
        return students
    ((student, files),) = students.items()
    visible = [upload for upload in files.uploads if not upload.is_folder and not upload.is_hidden]
    folders = [upload.parts[:-1] for upload in visible]
    shared = common_directories([upload for upload in visible if not upload.is_archive])
    for depth in range(1, len(shared) + 1):
        members = _group(files.uploads, depth, exercise)
        if _is_class(members, exercise):
            for name, member in members.items():
                member.doubts.append(
                    f"{'/'.join(shared[:depth])} was read as the directory of the class, and "
                    f"{name} as a student; if so, give that directory as --submissions"
                )
            return members
    inner = {folder[1] for folder in folders if len(folder) > 1}
    if len(inner) > 1 and inner.isdisjoint({exercise.name, *_COURSE_FOLDERS}):
        names = ", ".join(sorted(inner)[:5])
        files.doubts.append(f"{student} was read as one student, with the directories {names}")
    return students


def _is_class(members: dict[str, _StudentFiles], exercise: Exercise) -> bool:
    """Return whether at least two members, not named after the course, have the exercise."""
    if any(exercise.name in name or name in ("solution", *_COURSE_FOLDERS) for name in members):
        return False
    candidates = {name: _candidates(name, files, exercise) for name, files in members.items()}
    usable = (
        choose_submission(name, files, exercise).notebook is not None
        for name, files in candidates.items()
        if files
    )
    return sum(usable) > 1


def _group(uploads: Sequence[Upload], depth: int, exercise: Exercise) -> dict[str, _StudentFiles]:
    """Attribute files to students by their paths without the first `depth` directories.

    A name without a notebook is a student if it has an exported document, or is a directory
    among other students' directories.
    """
    groups: dict[str, _StudentFiles] = {}
    students: set[str] = set()
    folders: set[str] = set()
    has_student_folders = exercise.files_only
    for upload in uploads:
        parts = upload.parts[depth:]
        # In EXERCISE/NAME.ipynb, the directory names the exercise, not a student.
        parts = parts[1:] if parts[:1] == (exercise.name,) else parts
        if not parts or parts[0].startswith((".", "__")):
            continue
        in_folder = upload.is_folder or len(parts) > 1
        is_file = not in_folder or parts[0].lower().endswith(".zip")
        name = _student_from_name(parts[0], exercise) if is_file else parts[0]
        groups.setdefault(name, _StudentFiles()).uploads.append(upload)
        is_notebook = upload.is_notebook and not upload.is_hidden
        if is_notebook or parts[-1].lower().endswith(_EXPORTS):
            students.add(name)
        if in_folder:
            folders.add(name)
            has_student_folders |= is_notebook
    students |= folders if has_student_folders else set()
    return {name: files for name, files in groups.items() if name in students}


def _candidates(student: str, files: _StudentFiles, exercise: Exercise) -> list[CandidateFile]:
    return [
        CandidateFile(
            student,
            label,
            (upload.modified, label),
            exercise.name in upload.parts,
            upload.read,
            upload.origin,
        )
        for upload in files.uploads
        if upload.is_notebook and not upload.is_hidden and (label := "/".join(upload.parts))
    ]


def _submission(student: str, files: _StudentFiles, source: Path, exercise: Exercise) -> Submission:
    candidates = _candidates(student, files, exercise)
    submission = choose_submission(student, candidates, exercise) if candidates else None
    beside: dict[str, Upload] = {}
    if submission is not None and submission.notebook is not None:
        beside = dict(_beside(submission.label, files))
        exercise = exercise.for_notebook(submission.notebook)
    elif exercise.files_only and (beside := _bare_files(files, exercise)):
        latest = max(beside.values(), key=lambda upload: upload.modified)
        attempt = "files without a notebook"
        submission = Submission(student, "", attempt, b"", exercise.notebook, origin=latest.origin)
    if submission is None:
        folder = source / student
        is_closed = os.path.isdir(folder) and not os.access(folder, os.R_OK | os.X_OK)
        reason = "the directory is not readable" if is_closed else "no notebook was handed in"
        missing = Submission(student, "", "none", b"", None, reason, is_missing=True)
        latest = max(files.uploads, key=lambda upload: upload.modified)
        return replace(missing, doubts=_file_doubts(files.doubts), origin=latest.origin)
    submission = _with_variants(_with_records(submission, beside))
    origin = submission.origin
    if not origin.platform and "timestamp.txt" in beside:
        origin = _nbgrader_origin(beside["timestamp.txt"])
    if not origin.platform and (committed := last_commit_time(source / student)):
        offset = datetime.fromisoformat(committed).astimezone().strftime("%z")
        origin = Origin(submitted=committed, utc_offset=offset)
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
    return replace(
        submission, attachments=attachments, doubts=doubts, origin=origin, discarded=discarded
    )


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


def _bare_files(files: _StudentFiles, exercise: Exercise) -> dict[str, Upload]:
    """Return a project that came without the exercise's notebook, by its paths in the exercise."""
    uploads = [u for u in files.uploads if not (u.is_folder or u.is_archive or u.is_notebook)]
    sources = [u for u in uploads if u.parts[1:] and not u.parts[-1].lower().endswith(_EXPORTS)]
    if not sources:
        return {}
    # Of several zip files, the newest is the last attempt.
    newest = max(sources, key=lambda upload: upload.modified)
    if newest.parts[1].lower().endswith(".zip"):
        sources = [upload for upload in sources if upload.parts[:2] == newest.parts[:2]]
    root = common_directories(sources)
    paths = {}
    for upload in sorted(uploads, key=lambda upload: upload.modified):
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


def _beside(label: str, files: _StudentFiles) -> Iterator[tuple[str, Upload]]:
    """Yield (relative path, file) for those in and below a notebook's directory, oldest first."""
    folder = tuple(label.split("/")[:-1])
    for upload in sorted(files.uploads, key=lambda upload: upload.modified):
        parts = upload.parts[len(folder) :]
        if upload.is_folder or upload.is_notebook or upload.parts[: len(folder)] != folder:
            continue
        if any(part.lower().endswith(".zip") for part in parts[:-1]):
            continue  # the zip file itself is attached
        if parts and parts[-1].strip(".") and not parts[-1].lower().endswith(".pdf"):
            yield "/".join(parts), upload


def _student_from_name(name: str, exercise: Exercise) -> str:
    stem = whole = PurePosixPath(name).stem
    for exercise_name in (exercise.name, exercise.name.partition("-")[2]):
        if exercise_name and exercise_name in stem and stem != exercise_name:
            stem = stem.replace(exercise_name, "")
            break  # the subject of week-1 is also a digit of a student's number
    # A word like "final" marks a copy only if the exercise is named too; otherwise it is ambiguous.
    marks = _COPY if stem != whole else _DUPLICATE
    return marks.sub("", stem).strip(" _-.") or whole


def _mark_twins(submissions: list[Submission], exercise: Exercise) -> list[Submission]:
    """Record which students set the same seed, and which wrote identical, unusual code."""
    notebooks = {s.student: s.notebook for s in submissions if s.notebook is not None}
    seeds = _twins({name: notebook_seed(book) for name, book in notebooks.items()})
    written = {name: exercise.own_code(book) for name, book in notebooks.items()}
    holders = Counter(cells for cells in written.values() if cells)
    limit = max_unusual_holders(holders.total())
    unusual = {}
    for name, cells in written.items():
        handout = exercise.for_notebook(notebooks[name]).notebook
        given = {line for cell in handout.code for line in cell.normal.splitlines()}
        own_lines = [line for line in "\n".join(cells).splitlines() if line not in given]
        if holders[cells] <= limit and is_distinctive(own_lines):
            unusual[name] = cells
    code = _twins(unusual)
    return [
        replace(s, twins=code.get(s.student, ()), seed_twins=seeds.get(s.student, ()))
        for s in submissions
    ]


def _twins(keys: Mapping[str, Hashable]) -> dict[str, tuple[str, ...]]:
    """Return for each student the first few others with the same key."""
    groups: dict[Hashable, list[str]] = defaultdict(list)
    for student, key in keys.items():
        groups[key].append(student)
    return {
        student: (
            *(other for other in group[:_MAX_TWINS] if other != student),
            *(["others"] if len(group) > _MAX_TWINS else []),
        )
        for group in groups.values()
        for student in group
    }
