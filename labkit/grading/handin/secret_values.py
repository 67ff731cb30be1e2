"""Keeping the student's secrets out of a hand-in, without lowering its mark.

Dummies replace whatever may be a secret (`private_files`, `labkit.lessons.recording.redaction`).
Sometimes the mark depends on the exact value, such as a database's address, or a password whose
hash is in another file. If the mark is below the last Check, Hand in therefore replays the work to
find out which values are needed, packs those, and says so.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.git_ignore import IgnoreRules
from labkit.base.files.trees import paths_below
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.base.variables import ENVIRONMENT
from labkit.client.lesson_variables import recorded_variables
from labkit.grading.handin.packing import Work, has_lost_original
from labkit.grading.handin.private_files import PrivateFiles, is_plain
from labkit.grading.replay.progress import report_progress
from labkit.grading.replay.receipts import visible_score
from labkit.grading.reports.result import Result
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.recording.redaction import Secret, Secrets, is_issued_token, strings_in
from labkit.records.course.notebook_file import Attachment, parse_notebook, read_file, serialize
from labkit.records.labs.incident_records import built_incidents

_MAX_LABELS = 20
_SETTINGS_SEARCH_S = 120
"""After this time, no replay starts only to find out which of the plain values are needed."""
_UNTRIED = (
    "No replay has shown that your work runs with the dummies. If it needs one of these values and "
    "that is no secret, move it out of your environment file or the file that Git ignores, and "
    "hand in again."
)
_PACKED_AFTER_ALL = (
    "The file holds {} after all, because a dummy lowers your mark. If that is a real secret, use "
    "a made-up one, and hand in again before you upload."
)


@dataclass(frozen=True)
class Supplied:
    """What an exercise has put into `directory`, where the student has worked."""

    directory: Path
    text: str
    """Its own files, and the variables that its cells have computed."""
    applications: tuple[str, ...] = ()
    """The names that its incidents have drawn. Each is in the name of a directory."""

    def is_in_incident(self, path: str) -> bool:
        top, slash, _ = path.partition("/")
        return bool(slash) and any(name in top for name in self.applications)


class RedactedWork:
    """The versions of a student's work that lack its secrets.

    `inherited` has the variables of each typed command. `versions` are earlier versions of the
    files, and `texts` are the commands and cells that the notebook lacks.
    """

    def __init__(
        self,
        work: Work,
        supplied: Supplied,
        inherited: Iterable[Mapping[str, str]],
        *,
        versions: Iterable[Attachment] = (),
        texts: Iterable[str] = (),
    ) -> None:
        self._work = work
        self._secrets = secrets = Secrets(supplied.text)
        notebook = parse_notebook(work.notebook)
        typed = list(texts)
        files = list(dict.fromkeys((*work.files, *versions)))
        code = "\n".join([*(cell.source for cell in notebook.cells), *typed])
        outputs = "\n".join(strings_in(notebook.document))  # and all else that it stores
        # An incident has drawn the values in its files, and its check expects them.
        own = [file for file in files if not supplied.is_in_incident(file.path)]
        rules = IgnoreRules(supplied.directory)
        ignored = {file.path: rules.ignored_as(file.path) for file in own}
        self._private = PrivateFiles(
            own, ignored, secrets, supplied=supplied.text, code=code, outputs=outputs
        )
        for variables in inherited:
            secrets.find_in_inherited(variables)
        secrets.find_in_variables(ENVIRONMENT)
        for file in files:
            secrets.find_in_file("" if file.path in ignored else file.path, file.data)
        for text in (*strings_in(notebook.document), *typed):
            secrets.find_in_text(text)
        contents = [file.data.replace(b"\0", b"") for file in files]
        self._used = self._private.found | self._found_in(
            [code.encode(errors="replace"), *contents]
        )
        """The secrets on which a replay can depend."""
        self._present = self._used | self._found_in([outputs.encode(errors="replace")])

    def text(self, text: str, kept: Collection[Secret] = ()) -> str:
        """Return a text with a dummy for each secret that is not `kept`."""
        return self._secrets.replace(text, kept)

    def file(self, file: Attachment, kept: Collection[Secret] = ()) -> Attachment:
        """Return one of the work's files or `versions`, with a dummy for each secret."""
        return file if file.is_link else replace(file, data=self._private.redacted(file, kept))

    def keeping(self, kept: Collection[Secret] = (), work: Work | None = None) -> Work:
        """Return the work with dummies, but with the secrets in `kept` in its code and files."""
        work, kept = work or self._work, frozenset(kept)
        original = parse_notebook(work.notebook).document
        document = self._secrets.replace_in_json(original)
        for index, cell in enumerate(original.get("cells", ()) if kept else ()):
            if isinstance(cell, dict) and cell.get("cell_type") == "code":
                source = self._secrets.replace_in_json(cell.get("source", ""), kept)
                document["cells"][index]["source"] = source
        notebook = work.notebook
        if document != original:
            notebook = serialize(document).encode(errors="backslashreplace")
        return replace(work, notebook=notebook, files=[self.file(f, kept) for f in work.files])

    def needed_secrets(
        self, result: Result, grade: Callable[[Collection[Secret]], Result]
    ) -> tuple[set[Secret], Result]:
        """Return the secrets without which the mark falls to `result`, and the mark with them.

        `grade` replays the version that keeps some. A group of secrets gets its dummies back if the
        mark stays, and is otherwise halved.
        """
        candidates = self._candidates()
        needed: set[Secret] = set()
        if not candidates:
            return needed, result
        report_progress("trying it without the dummies for your secrets")
        deadline = time.monotonic() + _SETTINGS_SEARCH_S
        with suppress(LabkitError, OSError):  # the mark that is known stays
            whole = grade(candidates)
            if _score(whole) <= _score(result):
                return needed, result
            needed, result = set(candidates), whole
            settings = list(filter(_is_setting, candidates))
            groups = [settings, [secret for secret in candidates if secret not in settings]]
            while groups:
                group = groups.pop()
                if not group or (_is_setting(group[0]) and time.monotonic() > deadline):
                    continue
                report_progress("finding out which of your values the mark needs")
                rest = needed.difference(group)
                if rest and _score(trial := grade(rest)) >= _score(result):
                    needed, result = rest, trial
                elif len(group) > 1:
                    groups += [group[len(group) // 2 :], group[: len(group) // 2]]
        return needed, result

    def notes(self, kept: Collection[Secret]) -> list[str]:
        """Return the sentences that say what has a dummy in the version that keeps `kept`."""
        staying = self._private.staying
        packed = staying | {secret.label for secret in kept}
        sentences = {
            "the file has dummies for": {secret.label for secret in self._present} - packed,
            "the file keeps, because dummies lower your mark": {
                secret.label for secret in kept if _is_setting(secret)
            },
            "the file keeps these plain values, which also stand elsewhere in your work": staying,
        }
        return [f"{start}: {_listed(labels)}" for start, labels in sentences.items() if labels]

    def warnings(self, kept: Collection[Secret], *, was_graded: bool) -> list[str]:
        """Return what the student must decide before uploading the version that keeps `kept`."""
        if not was_graded and self._private.found.keys() & set(self._candidates()):
            return [_UNTRIED]
        labels = sorted({secret.label for secret in kept if not _is_setting(secret)})
        return [_PACKED_AFTER_ALL.format(", ".join(labels))] if labels else []

    def _candidates(self) -> list[Secret]:
        return [secret for secret in self._used if not any(map(is_issued_token, secret.values))]

    def _found_in(self, contents: Collection[bytes]) -> dict[Secret, None]:
        return {
            secret: None
            for value, secret in self._secrets.by_value.items()
            if secret not in self._private.found
            and any(value.encode(errors="replace") in data for data in contents)
        }


def _is_setting(secret: Secret) -> bool:
    return bool(secret.values) and all(map(is_plain, secret.values))


def _listed(labels: Iterable[str]) -> str:
    return abbreviate(sorted(labels), _MAX_LABELS)


def _score(result: Result) -> float:
    return visible_score(result) or 0.0


def supplied_by(exercise: Exercise, directory: Path, lab: LabPaths) -> Supplied:
    """Return what an exercise has given the student, who has worked in `directory`."""
    paths = list(filter(os.path.isfile, paths_below(exercise.folder)))
    if has_lost_original(directory):
        paths = [exercise.notebook_path, exercise.folder / "checks.py"]
    variables = recorded_variables(lab.home)
    texts = list(filter(None, variables.values()))
    for path in paths:
        with suppress(InvalidParameter):  # it is too large to hold a setting
            texts.append(read_file(path).decode(errors="replace"))
    applications = [name for record in built_incidents(lab) for name in record.subjects[:1]]
    return Supplied(directory, "\n".join(texts), tuple(applications))
