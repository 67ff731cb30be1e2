"""Attribution of files to students, by a platform's names or by their directory or file name."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePosixPath

from labkit.grading.submissions.attempts import DUPLICATES, CandidateFile, choose_submission
from labkit.grading.submissions.downloads import common_directories, split_download
from labkit.grading.submissions.uploads import Upload
from labkit.lessons.checks.exercise import Exercise

_DUPLICATE = re.compile(rf"({DUPLICATES})\Z", re.IGNORECASE)
_COPY = re.compile(rf"({DUPLICATES}|[ _-]?(v|attempt|versuch|final)[ _-]?\d*)\Z", re.IGNORECASE)
COURSE_FOLDERS = ("exercises", "notebooks")
EXPORTS = (".pdf", ".html", ".docx", ".odt")
"""The formats that students hand in instead of a notebook."""


@dataclass
class StudentFiles:
    """The files attributed to one student, and doubts about that attribution."""

    uploads: list[Upload] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)


def attribute_files(uploads: Sequence[Upload], exercise: Exercise) -> dict[str, StudentFiles]:
    """Attribute files by a platform's names, else by the zip file or directory that has them."""
    named, others = split_download(uploads)
    students = {name: StudentFiles(files) for name, files in named.items()}
    archives: dict[str, list[Upload]] = {
        upload.parts[0]: [] for upload in others if len(upload.parts) == 1 and upload.is_archive
    }
    loose: list[Upload] = []
    for upload in others:
        archives.get(upload.parts[0], loose).append(upload)
    groups = [_by_student(loose, exercise)]
    groups += [_in_archive(name, files, exercise, named) for name, files in archives.items()]
    for name, files in (item for group in groups for item in group.items()):
        merged = students.setdefault(name, StudentFiles())
        merged.uploads += files.uploads
        merged.doubts += files.doubts
    return students


def _in_archive(
    name: str, uploads: list[Upload], exercise: Exercise, named: Mapping[str, object]
) -> dict[str, StudentFiles]:
    """Return the students of a top-level zip file, which is a class's or one student's."""
    entries = [replace(upload, parts=upload.parts[1:]) for upload in uploads if upload.parts[1:]]
    if named and all(entry.is_folder for entry in entries):
        return {}  # a platform's download, whose files are attributed already
    download, others = split_download(uploads)
    if download:
        others = [replace(upload, parts=upload.parts[1:]) for upload in others if upload.parts[1:]]
        members = {student: StudentFiles(files) for student, files in download.items()}
        return _group(others, 0, exercise) | members
    members = _by_student(entries, exercise)
    if _is_class(members, exercise):
        return members
    # The names inside are often the same for everybody.
    return {_student_from_name(name, exercise): StudentFiles(uploads)}


def _by_student(uploads: Sequence[Upload], exercise: Exercise) -> dict[str, StudentFiles]:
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
    if len(inner) > 1 and inner.isdisjoint({exercise.name, *COURSE_FOLDERS}):
        names = ", ".join(sorted(inner)[:5])
        files.doubts.append(f"{student} was read as one student, with the directories {names}")
    return students


def _is_class(members: dict[str, StudentFiles], exercise: Exercise) -> bool:
    """Return whether at least two members, not named after the course, have the exercise."""
    if any(exercise.name in name or name in ("solution", *COURSE_FOLDERS) for name in members):
        return False
    candidates = {name: candidate_files(name, files, exercise) for name, files in members.items()}
    usable = (
        choose_submission(name, files, exercise).notebook is not None
        for name, files in candidates.items()
        if files
    )
    return sum(usable) > 1


def _group(uploads: Sequence[Upload], depth: int, exercise: Exercise) -> dict[str, StudentFiles]:
    """Attribute files to students by their paths without the first `depth` directories.

    A name without a notebook is a student if it has an exported document, or is a directory
    among other students' directories.
    """
    groups: dict[str, StudentFiles] = {}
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
        groups.setdefault(name, StudentFiles()).uploads.append(upload)
        is_notebook = upload.is_notebook and not upload.is_hidden
        if is_notebook or parts[-1].lower().endswith(EXPORTS):
            students.add(name)
        if in_folder:
            folders.add(name)
            has_student_folders |= is_notebook
    students |= folders if has_student_folders else set()
    return {name: files for name, files in groups.items() if name in students}


def candidate_files(student: str, files: StudentFiles, exercise: Exercise) -> list[CandidateFile]:
    return [
        CandidateFile(
            student,
            label,
            (*upload.order, label),
            exercise.name in upload.parts,
            upload.read,
            upload.origin,
        )
        for upload in files.uploads
        if upload.is_notebook and not upload.is_hidden and (label := "/".join(upload.parts))
    ]


def _student_from_name(name: str, exercise: Exercise) -> str:
    stem = whole = PurePosixPath(name).stem
    for exercise_name in (exercise.name, exercise.name.partition("-")[2]):
        if exercise_name and exercise_name in stem and stem != exercise_name:
            stem = stem.replace(exercise_name, "")
            break  # the subject of week-1 is also a digit of a student's number
    # A word like "final" marks a copy only if the exercise is named too; otherwise it is ambiguous.
    marks = _COPY if stem != whole else _DUPLICATE
    return marks.sub("", stem).strip(" _-.") or whole
