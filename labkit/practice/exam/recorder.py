"""The recording of a student's commands, cells and files, before each takes effect."""

from __future__ import annotations

import os
import shlex
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.base.files.private_directory import make_private
from labkit.client import inherited
from labkit.client.lesson_labs import hold, release
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import selecting, with_variables
from labkit.lessons.checks.state.inventory import selected_inventory
from labkit.lessons.recording.capture import record_run, stream, used_variables
from labkit.lessons.recording.command_line import CommandLine, flagged_files
from labkit.lessons.recording.folder import MAX_FILES, read_version, work_paths
from labkit.lessons.recording.recorded_ids import describe_pasted
from labkit.lessons.recording.transcript import Entry, Transcript, edited_text, known_files
from labkit.practice.exam.attempt import ExamAttempt
from labkit.practice.exam.definition import EXAM_FILE, Exam
from labkit.records import exam_journal
from labkit.records.course.notebook_file import parse_document
from labkit.records.exam_journal import STEP_VARIABLE, VIEW_HOME_VARIABLE
from labkit.records.labs.labs import LessonLab, lab_of


class Recorder:
    """The exam that a student has started in `directory`. Raises InvalidParameter."""

    def __init__(self, directory: Path, selection: Selection) -> None:
        self.selection = selection
        self.exam = Exam.load(directory)
        self.directory = self.exam.folder
        make_private(self.directory)
        self._journal = Transcript(self.directory / exam_journal.JOURNAL)
        self.attempt = ExamAttempt(self._journal.entries(), self.exam.minutes)

    def add(self, kind: str, **fields: Any) -> None:
        with exam_journal.writing(self.directory):
            self.attempt.entries.append(self._journal.add(kind, **fields))

    def ensure_time(self) -> None:
        if self.attempt.of_kind("finish"):
            raise Conflict("the exam is finished", hint="%lab exam finish writes its file")
        if time.time() >= self.attempt.ends_at:
            raise Conflict("the exam's time is up", hint="%lab exam finish")

    def task_at(self, directory: Path) -> str:
        """Return the task whose directory this is or is in, or ""."""
        for task in self.exam.tasks:
            if directory.is_relative_to(self.directory / task.name):
                return task.name
        return ""

    def lab(self, task: str) -> LessonLab:
        """Return an opened task's lab. Raises Conflict if it has none on this machine."""
        work, number = self.attempt.work_on(task), task.removeprefix("task-") or "1"
        if not work:
            raise Conflict(
                "no task of the exam is open", hint=f"%lab exam task {shlex.quote(number)}"
            )
        lab = lab_of(work[0]["lab"], self.directory, self.selection.paths)
        if not lab.used_at():
            raise Conflict(
                f"the lab of task {number} is not on this machine; its recorded work still counts",
                hint=f"to replace that work: %lab exam task {shlex.quote(number)} --again",
            )
        return lab

    @contextmanager
    def task_lab(self, lab: LessonLab) -> Iterator[Selection]:
        """Let the student's code reach a task's lab, and not their usual engine or cluster."""
        selection, _ = inherited.for_lesson(self.selection.in_lab(lab.paths), needs_lab=True)
        with selecting(selection):
            yield selection

    def _paths(self, task: str) -> Iterator[str]:
        """Yield the paths that a task can use: those of the exam's directory, but no other's."""
        others = {other.name for other in self.exam.tasks} - {task}
        paths = work_paths(self.directory, skipped=others)
        return (path for path in paths if path not in (EXAM_FILE, exam_journal.JOURNAL, task))

    def given_digests(self, task: str) -> dict[str, str]:
        """Return the digests of a new task's files, which the grader has too."""
        paths = (path for path in self._paths(task) if path.startswith(f"{task}/"))
        return {path: read_version(self.directory, path).digest for path in paths}

    def record_files(self, task: str, **fields: Any) -> list[Entry]:
        """Record the files that have changed before the deadline, however they were edited."""
        work = self.attempt.work_on(task)
        known, until = work[0]["files"] | known_files(work), self.attempt.ends_at
        with exam_journal.writing(self.directory):
            entries = self._journal.record_files(
                self.directory, self._paths(task), known, until=until, task=task, **fields
            )
        self.attempt.entries += entries
        skipped = {entry["path"] for entry in work if entry["kind"] == "skipped"}
        for entry in entries:
            if entry["kind"] == "skipped" and entry["path"] not in skipped:
                limits = f"{MAX_FILES} files of 1 MiB each, and 30 MiB in all"
                print(f"{entry['path']} is not recorded: an exam takes {limits}", file=sys.stderr)
        self._record_written(task)
        return entries

    def _record_written(self, task: str) -> None:
        """Record the Markdown cells of a task's notebook, and when they were saved."""
        path = self.directory / task / f"{task}.ipynb"
        with suppress(OSError, InvalidParameter):  # a drill has none, and Jupyter may be writing
            cells = [
                {"cell_type": "code"} if cell["cell_type"] == "code" else cell
                for cell in parse_document(path.read_bytes())["cells"]
            ]
            earlier = [e["cells"] for e in self.attempt.work_on(task) if e["kind"] == "written"]
            if earlier[-1:] != [cells]:
                self.add("written", task=task, cells=cells, at=path.stat().st_mtime)

    @contextmanager
    def step(self, kind: str, task: str, text: str, **fields: Any) -> Iterator[str]:
        """Record a cell or a command, and select its task's lab for the block. Provide its ID.

        The IDs and generated names in `text` and in edited files are recorded with their objects.
        """
        self.ensure_time()
        cwd = self.working_directory()
        lab = self.lab(task)
        with self.task_lab(lab):
            text = f"{text}\n{edited_text(self.directory, self.record_files(task))}".strip()
            hold(lab)
            step = os.urandom(6).hex()
            pasted = []
            if text:
                pasted = describe_pasted(text, selected_inventory(lab.paths).values())
            self.add(kind, task=task, id=step, cwd=cwd.as_posix(), pasted=pasted, **fields)
            try:
                with with_variables({STEP_VARIABLE: step}):
                    yield step
            finally:
                release()
                with suppress(SystemFailure):  # the step has run, and the next one reports this
                    self.record_files(task, by=step)

    def working_directory(self) -> Path:
        """Return the working directory within the exam's. Raises Conflict outside it."""
        with suppress(OSError, ValueError):
            relative = Path.cwd().relative_to(self.directory)
            if not any(part.startswith(".") for part in relative.parts):
                return relative
        raise Conflict(
            "an exam is running, and only work in its directory is recorded",
            hint=f"cd {shlex.quote(str(self.directory))}; or, to end the exam: %lab exam finish",
        )


def run_in_exam(
    directory: Path, argv: Sequence[str], run: Callable[[Selection], int], selection: Selection
) -> int:
    """Record `labkit ARGV`, and `run` it in the open task's lab. Raises LabkitError."""
    recorder = Recorder(directory, selection)
    task = recorder.attempt.open_task
    _ensure_files_are_recorded(recorder, task, argv)
    line, parsed = shlex.join(argv), CommandLine(argv)
    lab = recorder.lab(task)
    if os.getenv(VIEW_HOME_VARIABLE) not in (None, str(lab.paths.home)):
        raise Conflict(
            f"this view does not show the lab of {task}, which is open",
            hint="run the view's cell again, or open its task",
        )
    with recorder.task_lab(lab) as in_task:
        environment = used_variables(parsed)
    fields = {"line": line, "environment": environment, "stdin": stream(0), "stdout": stream(1)}
    with recorder.step("command", task, "" if parsed.only_prints else line, **fields) as step:

        def add(kind: str, **facts: Any) -> None:
            if kind != "password":  # the journal is handed in without a review
                recorder.add(kind, id=step, **facts)

        return record_run(partial(run, in_task), add)


def _ensure_files_are_recorded(recorder: Recorder, task: str, argv: Sequence[str]) -> None:
    """Raise Conflict for a command that would read files which the grader will not have."""
    other = recorder.task_at(recorder.directory / recorder.working_directory())
    if task and other not in ("", task):
        raise Conflict(
            f"this is the directory of {other}, but {task} is open",
            hint=f"cd {shlex.quote(str(recorder.directory))}",
        )
    if "exec" in argv or "run" in argv or argv[0] == "host":
        return  # the paths may be a container's
    for name in flagged_files(argv):
        path = Path(name).resolve()
        if not path.is_relative_to(recorder.directory) or recorder.task_at(path) not in ("", task):
            raise Conflict(
                f"cannot use {name}: it is not among the files that are recorded for {task}",
                hint=f"copy it to {recorder.directory / task}",
            )
