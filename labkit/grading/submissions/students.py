"""Attribution of files to students, by a platform's names or by their directory or file name."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import PurePosixPath

from labkit.grading.submissions.archives import expand_archives
from labkit.grading.submissions.attempts import (
    DUPLICATES,
    CandidateFile,
    choose_submission,
    distinct_work,
    is_attempt,
)
from labkit.grading.submissions.downloads import common_directories, split_download
from labkit.grading.submissions.file_kinds import ARCHIVE_SUFFIX, EXPORTS, looks_like_notebook
from labkit.grading.submissions.origin import unread_late_mark
from labkit.grading.submissions.transcript import TRANSCRIPT_FILE
from labkit.grading.submissions.uploads import Upload
from labkit.lessons.checks.exercise import Exercise

_DUPLICATE = re.compile(rf"({DUPLICATES})+\Z", re.IGNORECASE)
_VERSION = r"(v|version|attempt|versuch)[ _-]?\d{1,2}|(final|new|neu|old|alt|fixed|late)[ _-]?\d?"
_ONLY_VERSION = re.compile(_VERSION, re.IGNORECASE)
_ENDS_IN_VERSION = re.compile(rf"({DUPLICATES}|[ _.-]+({_VERSION}))+\Z", re.IGNORECASE)
_ENDS_IN_NUMBER = re.compile(r"[ _-]\d\Z")
_NOTEBOOK_SUFFIX = re.compile(r"\.ipynb.*|\.(json|txt|pdf|html)\Z", re.IGNORECASE)
_SEPARATORS = " _-."
COURSE_FOLDERS = ("exercises", "notebooks")


@dataclass
class StudentFiles:
    """The files attributed to one student, and doubts about that attribution."""

    uploads: list[Upload] = field(default_factory=list)
    doubts: list[str] = field(default_factory=list)
    named_by: set[str] = field(default_factory=set)
    """The names of the files from which the student's name was taken."""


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
        merged.named_by |= files.named_by
        merged.doubts += files.doubts
    for name, files in students.items():
        files.doubts += _merge_doubts(name, files, exercise) + _late_doubts(files)
    for names in _similar_names(students):
        for name in names:
            similar = ", ".join([other for other in names if other != name][:5])
            students[name].doubts.append(f"{name} may be the same student as {similar}")
    return students


def _merge_doubts(student: str, files: StudentFiles, exercise: Exercise) -> list[str]:
    """Return a doubt if only their names join files that hold different work."""
    candidates = candidate_files(student, files, exercise)
    undated = [
        c for c in candidates if c.origin.platform == "brightspace" and not c.origin.submitted
    ]
    if len(undated) > 1 and len(distinct_work(undated, exercise)) > 1:
        return ["the dates of the attempts are not English, so it is unknown which is the last"]
    # Notebooks in different directories or archives are compared when one of them is chosen.
    loose = [c for c in candidates if c.source[-1] in files.named_by]
    if len(loose) > 1 and len(work := distinct_work(loose, exercise)) > 1:
        names = " and ".join(sorted(candidate.source[-1] for candidate in work))
        return [f"{names} were read as one student's, but hold different work"]
    return []


def _late_doubts(files: StudentFiles) -> list[str]:
    marks = {unread_late_mark(upload.source, upload.origin) for upload in files.uploads}
    return [f"the name {name} may say that it is late" for name in sorted(marks - {""})[:1]]


def _similar_names(students: Mapping[str, StudentFiles]) -> list[list[str]]:
    """Return the groups of names that differ only in case, or in a suffix such as -v2 or (1)."""
    names = [name for name, files in students.items() if not files.uploads[0].origin.platform]
    plain = {name: _ENDS_IN_VERSION.sub("", name).casefold() for name in sorted(names)}
    known = set(plain.values())
    groups = defaultdict(list)
    for name, key in plain.items():
        # ada-2 may be ada's second upload, but team-1 and team-2 are two teams.
        unnumbered = _ENDS_IN_NUMBER.sub("", key)
        groups[unnumbered if unnumbered in known else key].append(name)
    return [group for group in groups.values() if len(group) > 1]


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
        is_file = not in_folder or ARCHIVE_SUFFIX.search(parts[0])
        is_notebook = upload.is_notebook and not upload.is_hidden
        name = _student_from_name(parts[0], exercise, is_notebook) if is_file else parts[0]
        groups.setdefault(name, StudentFiles()).uploads.append(upload)
        if not in_folder:
            groups[name].named_by.add(parts[0])
        if is_notebook or parts[-1].lower().endswith(EXPORTS):
            students.add(name)
        if in_folder:
            folders.add(name)
            has_student_folders |= is_notebook
    students |= folders if has_student_folders else set()
    return {name: files for name, files in groups.items() if name in students}


def candidate_files(student: str, files: StudentFiles, exercise: Exercise) -> list[CandidateFile]:
    notebooks = [upload for upload in files.uploads if upload.is_notebook and not upload.is_hidden]
    # A transcript belongs to the notebook beside it, and is graded by itself only without one.
    notebooks = [upload for upload in notebooks if upload.parts[-1] != TRANSCRIPT_FILE] or notebooks
    return [
        CandidateFile(
            student,
            label,
            (*upload.order, label),
            exercise.name in upload.parts,
            upload.read,
            upload.origin,
            upload.source,
        )
        for upload in notebooks
        if (label := "/".join(upload.parts))
    ]


def holds_attempt(path: str, data: bytes, exercise: Exercise) -> bool:
    """Return whether the grader could take a file beside a notebook for the submission itself."""
    parts = (exercise.name, *path.split("/"))
    upload = Upload(parts, 0, 0, len(data), lambda: data, has_cells=looks_like_notebook(data))
    found = candidate_files("", StudentFiles(expand_archives([upload])), exercise)
    return any(is_attempt(candidate, exercise) for candidate in found)


def _student_from_name(name: str, exercise: Exercise, is_notebook: bool = False) -> str:
    """Return a file's name without its suffix, the exercise's name, and a duplicate's number."""
    stem = ARCHIVE_SUFFIX.sub("", name)
    if ".ipynb" in stem.lower() or (is_notebook and stem == name):
        stem = _NOTEBOOK_SUFFIX.sub("", stem)  # j.smith has none
    elif stem == name:
        stem = PurePosixPath(name).stem
    before, after = _around_exercise(_DUPLICATE.sub("", stem), exercise)
    if before.strip(_SEPARATORS) and _ONLY_VERSION.fullmatch(after.strip(_SEPARATORS)):
        after = ""  # the exercise's name has ended the student's: ada_07-volumes_final
    # Without a name, 07-volumes (1).zip and 07-volumes (2).zip may be anybody's.
    return f"{before}{after}".strip(_SEPARATORS) or stem or name


def _around_exercise(stem: str, exercise: Exercise) -> tuple[str, str]:
    """Return the text before and after the exercise's name, or its subject as a word of its own."""
    # In week-12, week-1 is not named.
    patterns = [rf"{re.escape(exercise.name)}(?!(?<=\d)\d)"]
    if (subject := exercise.name.partition("-")[2]) and not subject.isdigit():
        patterns.append(rf"(?<![^\W_]){re.escape(subject)}(?![^\W_])")
    for pattern in patterns:
        if match := re.search(pattern, stem):
            return stem[: match.start()], stem[match.end() :]
    return stem, ""
