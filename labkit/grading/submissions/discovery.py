"""Reading a download: a platform's archive, nbgrader's layout or a flat directory.

Files are only read. Every student with a directory or file gets a submission, even if the files
are unusable, and every file is either part of a submission or named as left out.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.grading.submissions.archives import expand_archives
from labkit.grading.submissions.assembly import Assembly, assemble
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.downloads import platform_files
from labkit.grading.submissions.origin import Parts
from labkit.grading.submissions.students import StudentFiles, attribute_files
from labkit.grading.submissions.twins import mark_twins
from labkit.grading.submissions.uploads import Upload, list_archive, list_folder, names_of
from labkit.lessons.checks.exercise import Exercise

_MAX_RIVALS = 3
"""Each costs a replay."""


@dataclass(frozen=True)
class LeftOut:
    """A file that is part of no submission. `path` is relative to the download."""

    path: str
    reason: str
    student: str = ""


@dataclass(frozen=True)
class Download:
    """Each student's submission, sorted by student, and the other files, sorted by path."""

    submissions: list[Submission]
    left_out: tuple[LeftOut, ...]


def read_download(source: Path, exercise: Exercise) -> Download:
    """Return what a directory or an archive holds for `exercise`.

    Raises InvalidParameter if `source` is neither, or has no submission.
    """
    uploads = expand_archives(_list(source), is_project=exercise.files_only)
    students = attribute_files(uploads, exercise)
    if not students:
        files = [upload for upload in uploads if not upload.is_folder]
        raise InvalidParameter(
            f"no submission found in {source.name}"
            + (f", only {names_of(files)}" if files else ""),
            hint="expected STUDENT/EXERCISE/NAME.ipynb, NAME.ipynb files, or a platform's zip file",
        )
    assemblies = {
        name: _with_earlier(name, students[name], source, exercise) for name in sorted(students)
    }
    submissions = mark_twins([found.submission for found in assemblies.values()], exercise)
    left_out = sorted(_left_out(uploads, students, assemblies), key=lambda file: file.path)
    return Download(submissions, tuple(left_out))


def find_submissions(source: Path, exercise: Exercise) -> list[Submission]:
    """Return the submissions of `read_download`."""
    return read_download(source, exercise).submissions


def submission_of(directory: Path, uploads: Sequence[Upload], exercise: Exercise) -> Submission:
    """Return the submission that these files of one student's directory make."""
    files = StudentFiles(list(uploads))
    return assemble(directory.name, files, directory.parent, exercise).submission


def _list(source: Path) -> Iterator[Upload]:
    if source.is_dir():
        return list_folder(source)
    if source.is_file():
        return list_archive(source)
    raise InvalidParameter(f"there is no {source} with submissions")


def _with_earlier(student: str, files: StudentFiles, source: Path, exercise: Exercise) -> Assembly:
    """Assemble the student's work as it stood after each attempt that changed it."""
    attempts: list[Assembly] = []
    used: set[Parts] = set()
    times = {upload.attempt for upload in files.uploads}
    for time in sorted(times):
        so_far = [upload for upload in files.uploads if upload.attempt <= time]
        newest = assemble(student, replace(files, uploads=so_far), source, exercise)
        attempts = [older for older in attempts if older.used and older.used != newest.used]
        attempts.append(newest)
        used |= newest.used
    newest = attempts.pop()
    earlier = tuple(older.submission for older in attempts)
    rivals = tuple(_rivals(newest.submission, files, source, exercise))
    submission = replace(newest.submission, earlier=earlier, rivals=rivals)
    return replace(newest, submission=submission, used=used)


def _rivals(
    graded: Submission, files: StudentFiles, source: Path, exercise: Exercise
) -> Iterator[Submission]:
    """Assemble the student's work around each of the newest other notebooks that may hold it."""
    for rival in graded.rival_sources[-_MAX_RIVALS:]:
        others = {graded.source, *graded.rival_sources} - {rival}
        rest = replace(files, uploads=[file for file in files.uploads if file.source not in others])
        yield assemble(graded.student, rest, source, exercise).submission


def _left_out(
    uploads: Sequence[Upload],
    students: Mapping[str, StudentFiles],
    assemblies: Mapping[str, Assembly],
) -> Iterator[LeftOut]:
    owners = {upload.source: name for name, files in students.items() for upload in files.uploads}
    used = {path for found in assemblies.values() for path in found.used}
    # An opened archive is accounted for by its entries, and an attached one accounts for them.
    accounted = used | {parent for upload in uploads for parent in upload.parents}
    accounted |= platform_files(uploads)
    for path, upload in {upload.source: upload for upload in uploads}.items():
        if upload.is_folder or path in accounted or not used.isdisjoint(upload.parents):
            continue
        if student := owners.get(path, ""):
            yield LeftOut("/".join(path), assemblies[student].reason_for(path), student)
        else:
            yield LeftOut("/".join(path), "it is no notebook, and no student has its name")
