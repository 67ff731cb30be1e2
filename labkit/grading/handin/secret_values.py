"""Keeping the student's secrets out of a hand-in, without lowering its mark.

Dummies replace the secrets (`labkit.lessons.recording.redaction`). Rarely, the mark depends on the
exact value, such as a password whose hash is in another file. If the mark is below the last Check,
Hand in therefore finds out which values are needed, packs those, and says so.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Collection, Iterable
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.files.trees import paths_below
from labkit.base.lab.paths import LabPaths
from labkit.base.variables import ENVIRONMENT
from labkit.client.lesson_variables import recorded_variables
from labkit.grading.handin.packing import Work
from labkit.grading.replay.progress import report_progress
from labkit.grading.replay.receipts import visible_score
from labkit.grading.reports.result import Result
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.recording.redaction import Secrets, is_issued_token, strings_in
from labkit.lessons.recording.typed_command import TypedCommand
from labkit.records.course.editions import HANDOUT
from labkit.records.course.notebook_file import parse_notebook, read_file, serialize


class RedactedWork:
    """The versions of a student's work that lack its secrets."""

    def __init__(self, work: Work, supplied: str, commands: Iterable[TypedCommand]) -> None:
        self._work = work
        self._secrets = secrets = Secrets(supplied)
        for command in commands:
            secrets.find_in_inherited(command.environment)
        secrets.find_in_variables(ENVIRONMENT)
        for file in work.files:
            secrets.find_in_file(file.path, file.data)
        self._document = parse_notebook(work.notebook).document
        for text in strings_in(self._document):
            secrets.find_in_text(text)

    def keeping(self, kept: Collection[str] = ()) -> Work:
        """Return the work with dummies, but with the values in `kept` in its code and files."""
        document = self._secrets.replace_in_json(self._document)
        for index, cell in enumerate(self._document.get("cells", ()) if kept else ()):
            if isinstance(cell, dict) and cell.get("cell_type") == "code":
                source = self._secrets.replace_in_json(cell.get("source", ""), kept)
                document["cells"][index]["source"] = source
        notebook = self._work.notebook
        if document != self._document:
            notebook = serialize(document).encode(errors="backslashreplace")
        files = [
            replace(file, data=self._secrets.replace_in_bytes(file.data, kept))
            for file in self._work.files
        ]
        return replace(self._work, notebook=notebook, files=files)

    def needed_values(
        self, result: Result, grade: Callable[[Work], Result]
    ) -> tuple[set[str], Result]:
        """Return the values without which the mark falls to `result`, and the mark with them."""
        code = "\n".join(cell.source for cell in parse_notebook(self._work.notebook).code)
        used = [value for value in self._present_in(code) if not is_issued_token(value)]
        needed: set[str] = set()
        if not used:
            return needed, result
        report_progress("trying it without the dummies for your secrets")
        with suppress(LabkitError, OSError):  # the mark that is known stays
            whole = grade(self.keeping(used))
            if _score(whole) <= _score(result):
                return needed, result
            needed, result = set(used), whole
            for label in self.labels(used):
                rest = {value for value in needed if self._secrets.labels[value] != label}
                if rest and _score(trial := grade(self.keeping(rest))) >= _score(result):
                    needed, result = rest, trial
        return needed, result

    def found_values(self) -> list[str]:
        """Return the secrets that the work holds."""
        return self._present_in("\n".join(strings_in(self._document)))

    def labels(self, values: Collection[str]) -> list[str]:
        """Return what to call these values."""
        return sorted({self._secrets.labels[value] for value in values})

    def _present_in(self, text: str) -> list[str]:
        """Return the secrets that are in a text or in the files."""
        contents = (file.data.replace(b"\0", b"") for file in self._work.files)
        text += b"\n".join(contents).decode(errors="replace")
        return [value for value in self._secrets.labels if value in text]


def _score(result: Result) -> float:
    return visible_score(result) or 0.0


def supplied_text(exercise: Exercise, directory: Path, lab: LabPaths) -> str:
    """Return the exercise's own files, and the variables that its cells have computed.

    `directory` is where the student has worked.
    """
    paths = list(filter(os.path.isfile, paths_below(exercise.folder)))
    if (directory / "checks.py").exists() and not (directory / HANDOUT).exists():
        # The original was lost, and the exercise was recovered with the student's files in it.
        paths = [exercise.notebook_path, exercise.folder / "checks.py"]
    variables = recorded_variables(lab.home)
    texts = list(filter(None, variables.values()))
    for path in paths:
        with suppress(InvalidParameter):  # it is too large to hold a setting
            texts.append(read_file(path).decode(errors="replace"))
    return "\n".join(texts)
