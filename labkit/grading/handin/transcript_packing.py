"""A lesson's transcript as it is handed in: a notebook without secrets, if the student agrees."""

from __future__ import annotations

import json
import os
import re
import shlex
import stat
from base64 import b64decode, b64encode
from collections.abc import Collection, Iterator
from contextlib import suppress

from labkit.base.errors import LabkitError
from labkit.grading.handin.packing import Work, credential_in, has_lost_original
from labkit.grading.handin.secret_values import RedactedWork, Supplied
from labkit.grading.handin.transcript_offer import TranscriptOffer
from labkit.grading.replay.transcript_notebook import TranscriptNotebook, only_shows
from labkit.grading.sandbox.plan import LAB_HOME, LAB_RUN, STUDENT_HOME
from labkit.grading.submissions.transcript import METADATA_KEY
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.recording.folder import read_file
from labkit.lessons.recording.lesson_transcript import LessonTranscript
from labkit.lessons.recording.redaction import Secret, is_outside_login, map_strings
from labkit.lessons.recording.transcript import Entry
from labkit.records.course.judged_by import with_record
from labkit.records.course.markup import is_work
from labkit.records.course.notebook_file import Attachment, Cell, notebook_text, parse_notebook

_ONLY_PLUMBING = re.compile(
    r"(#.*\n)?from labkit import repeat(\nrepeat\.(begin|enter|watch)\(.*)+"
)
"""A cell that holds nothing of the student's that the other cells do not."""
_FOLDING_KEYS = {"jupyter", "nbgrader"}


class RecordedWork:
    """What a lab has recorded of `work`. `redacted` knows the secrets of both."""

    def __init__(
        self, transcript: LessonTranscript, exercise: Exercise, work: Work, supplied: Supplied
    ) -> None:
        self._transcript, self._exercise, self._work = transcript, exercise, work
        self._notebook = parse_notebook(work.notebook)
        self._entries: list[Entry] = []
        self.problem = ""
        """Why the transcript cannot be read, or ""."""
        try:
            if not exercise.files_only:  # there, only the files count
                transcript.begin()
                with suppress(OSError):  # on a full disk, the earlier entries still count
                    transcript.snapshot()
                self._entries = list(map(_without_credentials, transcript.with_contents()))
        except (OSError, LabkitError) as error:
            self.problem = error.message if isinstance(error, LabkitError) else str(error)
        inherited = [entry["environment"] for entry in self._of_kind("command")]
        self.redacted = RedactedWork(work, supplied, inherited)
        """The work alone, for which the values of earlier steps need not be tried."""
        self.all_redacted = RedactedWork(
            work, supplied, inherited, versions=list(self._versions()), texts=self._texts()
        )

    def _of_kind(self, *kinds: str) -> list[Entry]:
        return [entry for entry in self._entries if entry["kind"] in kinds]

    def _versions(self) -> Iterator[Attachment]:
        return (_attachment(e) for e in self._of_kind("file") if stat.S_ISREG(e["mode"]))

    def _texts(self) -> Iterator[str]:
        for entry in self._of_kind("cell", "command", "edit"):
            yield entry.get("line") or entry.get("source", "")
        for entry in self._of_kind("start"):
            yield json.dumps(entry["answers"])
        for command in self._of_kind("command"):
            own = [
                entry
                for entry in self._of_kind("input", "password")
                if entry["id"] == command["id"]
            ]
            yield os.fsdecode(b"".join(b64decode(entry.get("data", "")) for entry in own))
            for entry in own if is_outside_login(command["line"]) else ():
                password = entry.get("password") or os.fsdecode(b64decode(entry["data"]))
                yield f"docker login -p {password.strip()}"

    @property
    def has_steps(self) -> bool:
        return any(map(_is_step, self._entries))

    def notebook(self, kept: Collection[Secret] = ()) -> tuple[bytes, TranscriptNotebook]:
        """Return the file, with a dummy for each secret that is not `kept`, and its builder."""
        name, lab = self._exercise.name, self._transcript.lab
        roots = {str(self._transcript.root), *(entry.get("root") or "" for entry in self._entries)}
        paths = dict.fromkeys(roots, f"{STUDENT_HOME}/{name}")
        paths |= {str(lab.home): LAB_HOME, str(lab.run): LAB_RUN}
        entries = [self._redacted(entry, kept) for entry in _with_whole_inputs(self._entries)]
        has_original = not has_lost_original(self._transcript.root)
        built = TranscriptNotebook(self._exercise, entries, paths, has_original=has_original)
        seeds = [cell for cell in self._notebook.code if "parameters" in cell.tags]
        for cell, seed in zip(built.cells, seeds[:1], strict=False):
            if "parameters" in cell["metadata"]["tags"]:
                cell["source"] = self.all_redacted.text(seed.source, kept)
        last = {entry["path"]: entry["kind"] for entry in self._of_kind("file", "skipped")}
        unrecorded = [file.path for file in self._work.files if last.get(file.path) != "file"]
        document = json.loads(notebook_text(built.cells))
        document["metadata"][METADATA_KEY] = {"exercise": name, "unrecorded": unrecorded}
        return with_record(json.dumps(document).encode(), self._exercise.judged_by), built

    def _redacted(self, entry: Entry, kept: Collection[Secret]) -> Entry:
        def text(value: str) -> str:
            return self.all_redacted.text(value, kept)

        entry = dict(entry)
        if entry["kind"] == "file" and stat.S_ISREG(entry["mode"]):
            entry["data"] = b64encode(
                self.all_redacted.file(_attachment(entry), kept).data
            ).decode()
        elif entry["kind"] == "input":
            entry["data"] = b64encode(
                os.fsencode(text(os.fsdecode(b64decode(entry["data"]))))
            ).decode()
        if "line" in entry:
            entry["line"] = shlex.join(map(text, shlex.split(entry["line"])))
        for key in entry.keys() & {"source", "password", "environment", "answers"}:
            entry[key] = map_strings(text, entry[key])
        return entry

    def offer(self, kept: Collection[Secret]) -> tuple[TranscriptOffer, list[str]]:
        """Return the transcript as the student reads it, and what it cannot repeat."""
        built = self.notebook(kept)[1]
        shown = [cell for cell in built.cells if not _ONLY_PLUMBING.fullmatch(cell["source"])]
        cells = [cell["source"] for cell in shown]
        # The given cells and the files are shown only on request.
        folded = [n for n, cell in enumerate(shown) if cell["metadata"].keys() & _FOLDING_KEYS]
        return TranscriptOffer(cells, folded), list(dict.fromkeys(built.omissions))

    @property
    def has_more(self) -> bool:
        """Whether it holds a command, a cell or a file's version that is not handed in anyway."""
        return self._has_more(self._entries)

    @property
    def needs_consent(self) -> bool:
        """Whether the student has never agreed, or it `has_more` since they last did."""
        counts = [entry["count"] for entry in self._of_kind("agreed")]
        return not counts or self._has_more(self._entries[max(counts) :])

    def _has_more(self, entries: list[Entry]) -> bool:
        sources = {cell.normal for cell in (*self._notebook.code, *self._exercise.notebook.code)}
        files = {(file.path, file.data) for file in self._work.files}
        for entry in entries:
            if entry["kind"] == "file" and (data := b64decode(entry["data"])):
                is_given = read_file(self._exercise.folder / entry["path"]) == data
                is_known = is_given or (entry["path"], data) in files
            elif entry["kind"] == "cell" and _is_step(entry):
                is_known = Cell("code", entry["source"]).normal in sources
            else:
                is_known = entry["kind"] not in ("command", "edit") and not entry.get("answers")
            if not is_known:
                return True
        return False

    def record_consent(self) -> None:
        with suppress(OSError):  # the next Hand in then asks again
            self._transcript.add("agreed", count=len(self._entries))


def _is_step(entry: Entry) -> bool:
    if entry["kind"] == "cell":
        return is_work(entry["source"]) and not only_shows(entry)
    return bool(entry["kind"] == "command")


def _attachment(entry: Entry) -> Attachment:
    return Attachment(entry["path"], b64decode(entry["data"]), entry["is_executable"])


def _without_credentials(entry: Entry) -> Entry:
    """Leave out a version of a file that Hand in never packs. A private key gets a dummy."""
    if entry["kind"] == "file":
        credential = credential_in(entry["path"], b64decode(entry["data"]))
        if credential not in ("", "a private key"):
            return {**entry, "kind": "skipped", "data": ""}
    return entry


def _with_whole_inputs(entries: list[Entry]) -> list[Entry]:
    """Join the pieces of each input up to a line's end, so that no secret is cut in two."""
    joined: list[Entry] = []
    unfinished: dict[str, Entry] = {}
    for entry in entries:
        if entry["kind"] != "input":
            joined.append(entry)
            continue
        if entry["id"] not in unfinished:
            joined.append(unfinished.setdefault(entry["id"], {**entry, "data": ""}))
        piece, whole = b64decode(entry["data"]), unfinished[entry["id"]]
        whole["data"] = b64encode(b64decode(whole["data"]) + piece).decode()
        if piece.endswith((b"\r", b"\n", b"\x1b")):
            del unfinished[entry["id"]]
    return joined
