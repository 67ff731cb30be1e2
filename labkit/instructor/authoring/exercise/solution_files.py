"""The files that an exercise's solution writes among those that students get.

A validation watches them while the solution runs, and records the result for later releases.
"""

from __future__ import annotations

import hashlib
import json
from contextlib import suppress
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.output.listing import abbreviate
from labkit.grading.replay.saved_outputs import output_text
from labkit.grading.sandbox.interface import Shell
from labkit.grading.sandbox.plan import STUDENT_HOME
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_copy import learner_lab
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.editions import Editions
from labkit.records.course.notebook_file import Cell
from labkit.records.course.writefile_cell import parse_writefile

ADVICE = "remove it; if students start from it, restore it and list it under editable"
_PRINT_TIMES = "import os; print(*(os.path.exists(p) and os.stat(p).st_ctime_ns for p in {!r}))"


class WriteWatcher:
    """The observer of one run of the solution, which is called after each cell."""

    def __init__(self, exercise: Exercise) -> None:
        self._exercise, self._answers = exercise, _answers(exercise)
        self._times: dict[str, str] = {}
        self._is_written = dict.fromkeys(_undeclared(exercise), False)

    def __call__(self, shell: Shell, source: str) -> None:
        if paths := [f"{STUDENT_HOME}/{self._exercise.name}/{name}" for name in self._is_written]:
            outputs = shell.run(f"exec({_PRINT_TIMES.format(paths)!r}, {{}})", 30).outputs
            for name, now in zip(self._is_written, output_text(outputs).split(), strict=False):
                if (
                    self._times.get(name, now) != now
                    and Cell("code", source).normal in self._answers
                ):
                    self._is_written[name] = True
                self._times[name] = now

    def save(self) -> None:
        if self._times:
            with suppress(OSError):  # a release then says that it cannot tell
                _record(self._exercise).parent.mkdir(parents=True, exist_ok=True)
                replace_file(_record(self._exercise), json.dumps(self._is_written))


def solution_leftovers(exercise: Exercise) -> list[str]:
    """Return the given files that the solution was seen to write, or that hold an answer's text."""
    watched, undeclared = _watched(exercise), _undeclared(exercise)
    cells = filter(None, map(parse_writefile, _answers(exercise)))
    texts = [(Path(cell.name).as_posix(), _normalized(cell.body)) for cell in cells]
    written = {f"{exercise.name}.zip", *dict(texts), *filter(watched.get, watched)}
    leftovers = []
    for name in _new_files(exercise):
        data = (exercise.folder / name).read_bytes()  # not necessarily text
        content = _normalized(data.decode(json.detect_encoding(data), "replace"))
        namesakes = [
            text for target, text in texts if text and Path(target).name == Path(name).name
        ]
        is_written = name in written or any(text == content for _, text in texts)
        if content.endswith(tuple(namesakes)) or (is_written and name in undeclared):
            leftovers.append(name)
    return leftovers


def describe_unwatched(exercise: Exercise) -> str:
    """Return a warning if no run of today's solution has watched some given files, or else ""."""
    if Editions(exercise.folder).root == builtin_course() / "exercises":  # it comes with labkit
        return ""
    names = sorted({*_undeclared(exercise)} - {*_watched(exercise)})
    if not names or not _answers(exercise):
        return ""
    return (
        f"solution.ipynb may have written {abbreviate(names)}: `labkit exercise validate` finds out"
    )


def _answers(exercise: Exercise) -> tuple[str, ...]:
    return exercise.own_code(exercise.solution()) if exercise.solution_path.is_file() else ()


def _new_files(exercise: Exercise) -> list[str]:
    paths = {path.relative_to(exercise.folder).as_posix(): path for path in exercise.given_files}
    return [name for name in paths if not exercise.was_handed_out(name, paths[name].read_bytes())]


def _undeclared(exercise: Exercise) -> list[str]:
    listed = exercise.listed_files or ()
    return [
        name for name in _new_files(exercise) if not (exercise.is_editable(name) or name in listed)
    ]


def _record(exercise: Exercise) -> Path:
    digest = hashlib.sha256(ascii((exercise.name, _answers(exercise))).encode()).hexdigest()
    return learner_lab().home / "solution-files" / digest


def _watched(exercise: Exercise) -> dict[str, bool]:
    with suppress(OSError, ValueError, TypeError):
        return dict(json.loads(_record(exercise).read_bytes()))
    return {}


def _normalized(text: str) -> str:
    return "\n".join(filter(None, map(str.rstrip, text.splitlines())))
