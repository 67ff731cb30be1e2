"""A task's recorded work as the notebook that repeats it, and as a transcript for people."""

from __future__ import annotations

import re
import shlex
import sys
from base64 import b64decode
from collections.abc import Sequence
from contextlib import suppress

from labkit.grading.replay.setup_cells import SETUP_TAG
from labkit.grading.sandbox.plan import LAB_HOME, LAB_RUN, STUDENT_HOME
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.recording.cell_source import CellSource
from labkit.lessons.recording.exported_manifests import portable_data
from labkit.lessons.recording.timeline import TimedCommand, timeline
from labkit.lessons.recording.typed_command import TypedCommand, read_commands
from labkit.practice.exam.attempt import ExamEntry
from labkit.records.course.notebook_file import Cell, Notebook

_EXAM_COMMAND = re.compile(r"(?m)^(%lab|!labkit) (exam\b|drill\b(?! incident\b)).*")
_SANDBOX_PATHS = {"exam": STUDENT_HOME, "home": LAB_HOME, "run": LAB_RUN, "python": sys.executable}
# `kubectl edit` opens no editor in a replay. Its change is repeated by a later patch.
_PREAMBLE = """\
import os
from labkit.lessons.recording import repeat as _exam
os.environ["KUBE_EDITOR"] = "true"
%load_ext labkit"""


def transcript(work: Sequence[ExamEntry]) -> str:
    """Return what a student ran and typed, and then their own lines in each text file."""
    pieces, files = [], {}
    given = set(work[0]["given"].splitlines())
    for entry in work:
        if entry["kind"] in ("command", "edit"):
            pieces.append(f"\n{entry['line']}\n")
        elif entry["kind"] == "cell":
            pieces.append(f"\n{entry['source']}\n")
        elif entry["kind"] in ("file", "input"):
            with suppress(ValueError):  # it is binary
                text = b64decode(entry["data"]).decode()
                if entry["kind"] == "input":
                    pieces.append(text)
                else:
                    lines = (line for line in text.splitlines() if line not in given)
                    files[entry["path"]] = "\n".join(lines)
    pieces += [f"\n# {path}\n{text}" for path, text in files.items()]
    return "\n".join(filter(None, "".join(pieces).splitlines()))


class Replay:
    """The notebook that repeats a task's `work`.

    The exercise's given cells run as their author wrote them, even if the student edited them.
    `must_succeed` has the first line of each cell that succeeded in the exam, by the cell's number.
    `omissions` are the reasons why the replay may earn less than the student's lab held.
    """

    def __init__(self, exercise: Exercise, work: Sequence[ExamEntry]) -> None:
        self._exercise = exercise
        self._paths = work[0]["paths"]
        self._cells: list[Cell] = []
        self._succeeded = {e["id"] for e in work if e["kind"] == "end" and e["status"] == 0}
        self._endings: dict[str, str] = {}
        self.must_succeed: dict[int, str] = {}
        self.omissions: list[str] = []
        records: list[ExamEntry] = [{"pasted": []}]
        for entry in work:
            if entry["kind"] in ("command", "cell", "reply"):
                records.append(entry)
            elif entry["kind"] == "gap":
                self.omissions.append(entry["reason"])
            elif entry["kind"] == "skipped":
                self.omissions.append(f"the file {entry['path']} was not recorded")
        commands = read_commands(work)
        changes = [self._in_sandbox(c) for c in commands.values() if _is_needed(c)]
        self._timeline = timeline(changes, [e["at"] for e in work if e["kind"] == "cell"])
        steps = []
        for entry in work:
            is_typed = entry["kind"] in ("command", "end") and entry["id"] in self._timeline
            is_cells_edit = entry["kind"] == "edit" and entry["id"] not in commands
            if is_typed or is_cells_edit or entry["kind"] in ("cell", "file"):
                steps.append(entry)
        self.is_blank = not steps
        self._add_steps(steps)
        outputs = [{"metadata": {"labkit": record}} for record in records]
        self.notebook = Notebook(tuple(self._cells), {"cells": [{"outputs": outputs}]})

    def _add_steps(self, steps: Sequence[ExamEntry]) -> None:
        code = self._exercise.notebook.code
        self._cells += [cell for cell in code if "parameters" in cell.tags]
        self._add_setup(_PREAMBLE)
        positions = [self._position(step) for step in steps]
        first_answer = next((index for index, cell in enumerate(code) if cell.solution), 0)
        ran = set(positions)
        omitted = [index for index, cell in enumerate(code) if _is_given(cell) and index not in ran]
        for step, position in zip(steps, positions, strict=True):
            while omitted and omitted[0] < (first_answer if position is None else position):
                self._add_given(code[omitted.pop(0)])
            if step["kind"] == "file":
                self._add_file(step)
            elif step["kind"] == "edit":
                patch = TypedCommand(step["id"], shlex.split(step["line"]), status=0)
                self._add_command(TimedCommand(patch))
            elif step["kind"] == "command":
                self._add_command(self._timeline[step["id"]])
            elif step["kind"] == "end":
                self._add_typed(self._timeline[step["id"]].command, self._endings[step["id"]])
            elif position is not None and _is_given(code[position]):
                self._add_cell(step, code[position].source)
            elif position is None or "parameters" not in code[position].tags:
                self._add_cell(step, self._localized(_EXAM_COMMAND.sub("", step["source"])))
        for index in omitted:
            self._add_given(code[index])

    def _position(self, step: ExamEntry) -> int | None:
        """Return the index of the exercise's code cell that a step ran, if it ran one."""
        if step["kind"] == "cell":
            for index, cell in enumerate(self._exercise.notebook.code):
                if step["cell_id"] == cell.id != "" or step["source"].strip() == cell.normal:
                    return index
        return None

    def _add(self, source: str, succeeded_as: str = "") -> None:
        self._cells.append(Cell("code", source))
        if succeeded_as:
            self.must_succeed[len(self._cells)] = succeeded_as.strip().partition("\n")[0][:100]

    def _add_setup(self, source: str) -> None:
        self._cells.append(Cell("code", source, tags=(SETUP_TAG,)))

    def _add_given(self, cell: Cell) -> None:
        self._add_setup(f"_exam.enter({f'{STUDENT_HOME}/{self._exercise.name}'!r})")
        self._add(cell.source, cell.source)

    def _add_cell(self, step: ExamEntry, source: str) -> None:
        directory = f"{STUDENT_HOME}/{step['cwd']}"
        self._add_setup(f"_exam.enter({directory!r})")
        self._add(source, source if step["id"] in self._succeeded else "")

    def _add_file(self, step: ExamEntry) -> None:
        task, _, name = step["path"].partition("/")
        if task == self._exercise.name and self._exercise.provides(name):
            self.omissions.append(f"the given file {name} was changed, and is graded as handed out")
            return
        data = None
        if step["digest"]:
            data = portable_data(self._localized_data(b64decode(step["data"])))
        path = f"{STUDENT_HOME}/{step['path']}"
        self._add(f"_exam.write({path!r}, {data!r}, is_executable={step['is_executable']})")

    def _add_command(self, timed: TimedCommand) -> None:
        command = timed.command
        if command.inputs and command.stdin == "terminal":
            line = shlex.join(command.argv)[:100]
            self.omissions.append(f"the keys typed in `{line}` were repeated at speed")
        cell = CellSource(timed, uses_magics=False)
        self._add_setup(f"_exam.enter({STUDENT_HOME!r})")
        self._add_typed(command, cell.text)
        self._endings[command.id] = cell.end_text

    def _add_typed(self, command: TypedCommand, source: str) -> None:
        if source:
            self._add(source, shlex.join(command.argv) if command.status == 0 else "")

    def _in_sandbox(self, command: TypedCommand) -> TypedCommand:
        """Give a command the sandbox's paths. It runs with as much input as was recorded."""
        command.argv = list(map(self._localized, command.argv))
        for name, value in command.environment.items():
            command.environment[name] = self._localized(value)
        if command.inputs and command.stdin != "terminal":
            data = b"".join(piece for _, piece in command.inputs)
            command.inputs = [(command.began_at, self._localized_data(data))]
        command.omissions = []
        return command

    def _localized(self, text: str) -> str:
        """Replace the paths of the student's machine by the sandbox's."""
        paths = {self._paths[role]: path for role, path in _SANDBOX_PATHS.items()}
        longest_first = sorted(filter(None, paths), key=len, reverse=True)
        return re.sub("|".join(map(re.escape, longest_first)), lambda match: paths[match[0]], text)

    def _localized_data(self, data: bytes) -> bytes:
        if b"\0" in data:  # an archive or a program, in which no length may change
            return data
        text = self._localized(data.decode(errors="surrogateescape"))
        return text.encode(errors="surrogateescape")


def _is_needed(command: TypedCommand) -> bool:
    """Return whether a command may have changed the lab, or have served a later cell."""
    return not command.line.only_prints or command.line.verb in ("port-forward", "proxy")


def _is_given(cell: Cell) -> bool:
    return bool(cell.grade_id) and not cell.solution and "parameters" not in cell.tags
