"""The files of each upload, kept so that a corrected exercise can judge them without the download.

A file's name is the digest of its content, so what many students have is stored once.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import NotRequired, TypedDict

from labkit.base.files.stored_file import replace_file
from labkit.base.types import JsonDict
from labkit.grading.reports.result import private_folder
from labkit.grading.review_reason import ReviewReason
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.given_cells import restore_given_cells
from labkit.grading.submissions.receipt import Receipt
from labkit.grading.submissions.transcript import is_transcript_of, protected
from labkit.grading.submissions.variants import encode_variants, parse_variants
from labkit.instructor.gradebook.record.facts import Upload
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.notebook_file import Attachment, Notebook, parse_notebook


class _StoredSubmission(TypedDict):
    """A submission as it is stored. `data` and each of the `files` name a stored file."""

    label: str
    data: str
    has_notebook: bool
    unreadable: str
    notes: Sequence[str]
    doubts: list[JsonDict]
    files: list[tuple[str, str, bool]]
    discarded: Sequence[str]
    receipt: JsonDict | None
    variants: JsonDict
    links: NotRequired[list[str]]
    """The paths of those `files` that are symbolic links."""
    transcript: NotRequired[str]


@dataclass(frozen=True)
class HandedIn:
    """An upload's files as the student gave them. `transcript` is empty if there was none."""

    label: str
    notebook: bytes
    transcript: bytes
    files: list[Attachment]


class Contents:
    """The directory of stored files. Methods raise OSError."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    def put(self, data: bytes) -> str:
        """Store a file, and return its name."""
        name = hashlib.sha256(data).hexdigest()
        path = self._folder / name
        if not path.exists() or path.read_bytes() != data:
            # `get` notices what a power cut has damaged, and the next download restores it.
            replace_file(private_folder(self._folder) / name, data, durable=False)
        return name

    def get(self, name: str) -> bytes:
        """Return a stored file. Raises FileNotFoundError also for a damaged one."""
        data = (self._folder / name).read_bytes()
        if hashlib.sha256(data).hexdigest() != name:
            raise FileNotFoundError(name)
        return data

    def put_submission(self, submission: Submission) -> str:
        """Store what `submission` needs to be graded again, and return its name."""
        receipt = asdict(submission.receipt) if submission.receipt else None
        fields = _StoredSubmission(
            label=submission.label,
            data=self.put(submission.data),
            has_notebook=submission.notebook is not None,
            unreadable=submission.unreadable,
            notes=submission.notes,
            doubts=[doubt.to_json() for doubt in submission.doubts],
            files=[(f.path, self.put(f.data), f.is_executable) for f in submission.attachments],
            discarded=submission.discarded,
            receipt=receipt and receipt | receipt.pop("judged_by"),
            variants=encode_variants(submission.variants),
        )
        if links := [file.path for file in submission.attachments if file.is_link]:
            fields["links"] = links
        if submission.transcript_data:
            fields["transcript"] = self.put(submission.transcript_data)
        return self.put(json.dumps(fields).encode())

    def _stored(self, upload: Upload) -> tuple[_StoredSubmission, HandedIn] | None:
        if not upload.content:
            return None
        try:
            fields: _StoredSubmission = json.loads(self.get(upload.content))
            data = self.get(fields["data"])
            transcript = self.get(fields["transcript"]) if "transcript" in fields else b""
            links = set(fields.get("links", ()))
            files = [
                Attachment(path, self.get(name), is_executable, path in links)
                for path, name, is_executable in fields["files"]
            ]
        except FileNotFoundError:
            return None
        return fields, HandedIn(fields["label"], data, transcript, files)

    def handed_in(self, upload: Upload) -> HandedIn | None:
        """Return an upload's files, or None if they are not here."""
        stored = self._stored(upload)
        return stored[1] if stored else None

    def submission(self, upload: Upload, exercise: Exercise) -> Submission | None:
        """Return an upload as today's exercise reads it, or None if its files are not here."""
        if (stored := self._stored(upload)) is None:
            return None
        fields, given = stored
        data, transcript, files = given.notebook, given.transcript, given.files
        receipt = fields["receipt"]
        notebook = _notebook(data, exercise) if fields["has_notebook"] else None
        return Submission(
            upload.student,
            fields["label"],
            upload.attempt,
            data,
            notebook,
            fields["unreadable"],
            notes=tuple(fields["notes"]),
            is_missing=upload.is_missing,
            doubts=tuple(map(ReviewReason.from_json, fields["doubts"])),
            attachments=tuple(files),
            origin=upload.origin,
            discarded=tuple(fields["discarded"]),
            receipt=Receipt.parse(json.dumps(receipt).encode()) if receipt else None,
            variants=parse_variants(fields["variants"]),
            transcript=_transcript(transcript, notebook, exercise),
            transcript_data=transcript,
        )


def _notebook(data: bytes, exercise: Exercise) -> Notebook:
    if not data:  # a project's files came without one
        return exercise.notebook
    notebook = parse_notebook(data)
    if not (exercise.recognises(notebook) or is_transcript_of(notebook, exercise.name)):
        return notebook
    return restore_given_cells(notebook, exercise.editions(notebook))[0]


def _transcript(data: bytes, notebook: Notebook | None, exercise: Exercise) -> Notebook | None:
    if notebook is None or exercise.files_only:
        return None
    if data:
        return protected(parse_notebook(data), notebook, exercise)[0]
    return notebook if is_transcript_of(notebook, exercise.name) else None


def work_digest(submission: Submission) -> str:
    """Return the digest of a submission's notebook and files."""
    files = sorted(submission.attachments, key=lambda file: file.path)
    digest = hashlib.sha256(ascii([(file.path, file.is_executable) for file in files]).encode())
    for data in (submission.data, *(file.data for file in files)):
        digest.update(hashlib.sha256(data).digest())
    digest.update("\0".join(ascii(file.path) for file in files if file.is_link).encode())
    digest.update(submission.transcript_data)
    return digest.hexdigest()
