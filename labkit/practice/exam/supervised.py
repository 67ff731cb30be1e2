"""A student's commands in a supervised exam. None of them shows a verdict."""

from __future__ import annotations

import json
import math
import os
import re
import shutil
import sys
import time
import zipfile
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.base.files.stored_file import replace_file
from labkit.base.files.text_files import read_text
from labkit.client.lesson_labs import use
from labkit.client.shutdown import take_down
from labkit.commands.grammar.tree import Call
from labkit.grading.handin.packing import Work
from labkit.practice.drills import session
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.location import name_ignored_settings
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.session import program, say
from labkit.practice.exam.attempt import METADATA_KEY, ExamEntry
from labkit.practice.exam.definition import TASKS, UNOPENED, Exam, ExamTask, identity
from labkit.practice.exam.recorder import Recorder
from labkit.practice.exam.redacted_journal import redact_journal
from labkit.practice.exam.state_recording import record_states
from labkit.practice.exam.upgrade import JOURNAL_VERSION
from labkit.records import exam_journal
from labkit.records.course.notebook_file import notebook_cell, read_notebook, serialize
from labkit.records.course.seed_cell import with_seed
from labkit.records.labs.labs import all_labs, lab_of

_MAX_MINUTES = 24 * 60
INSTRUCTIONS = """\
# Exam: {name}

1. Put your name between the quotes below, as your supervisor tells you, and run the cells.
2. Open each task with `%lab exam task NUMBER`, in any order and as often as you like.
3. Work in new cells, or in a terminal in this directory, where `labkit exam`, `labkit docker` and \
`labkit kubectl` do the same. Commands go to the open task's lab. Keep your files in this directory.
4. Save your files and notebooks, run `%lab exam finish`, and hand in the zip file that it names.

Everything that you run is recorded at once, and the grader repeats it in the same order. Deleting \
a cell undoes nothing. Use names, not IP addresses. After a crash, run the first cell again, and \
then `%lab exam status`."""


def variant(seed: int, kinds: Sequence[str], parent: Path) -> Drill:
    """Return the drill that a seed selects among `kinds`, with its files below `parent`."""
    return Drill(seed, (kinds[seed % len(kinds)],), parent=parent)


def checked_minutes(minutes: int) -> int:
    """Return a length of time for an exam. Raises InvalidParameter."""
    if not 0 < minutes <= _MAX_MINUTES:
        raise InvalidParameter(f"--minutes must be from 1 to {_MAX_MINUTES}")
    return minutes


def _running(call: Call) -> Recorder:
    selection = call.client.selection
    if directory := exam_journal.running_exam(selection.paths):
        return Recorder(directory, selection)
    if exam_journal.read_entries(Path()) and Recorder(Path(), selection).attempt.of_kind("finish"):
        raise Conflict("the exam is finished", hint=f"{program(call)} exam finish names its file")
    raise NotFound(
        "no supervised exam is running",
        hint=f"in the exam's directory: {program(call)} exam start --student NAME",
    )


def _time_left(recorder: Recorder) -> str:
    minutes = math.ceil((recorder.attempt.ends_at - time.time()) / 60)
    return f"{minutes} min left" if minutes > 0 else "time is up"


@session.with_build_lock
def start(call: Call) -> None:
    """Run `exam start`. In a directory with a journal, it continues that attempt."""
    paths = call.client.selection.paths
    running = exam_journal.running_exam(paths)
    if running and not Path.cwd().is_relative_to(running):
        raise Conflict(f"the exam in {running} is running", hint=f"{program(call)} exam finish")
    exam, student = Exam.load(running or Path.cwd()), call.flags["student"].strip()
    _ensure_can_start(call, exam)
    if not exam_journal.read_entries(exam.folder):
        if not identity(student):
            raise InvalidParameter(
                "cannot start the exam without your name, which selects your variant",
                hint=f'{program(call)} exam start --student "NAME"',
            )
        exam_journal.append(
            exam.folder, "start", version=JOURNAL_VERSION, student=student, exam=exam.id
        )
    attempt = Recorder(exam.folder, call.client.selection).attempt
    if identity(student) not in ("", identity(attempt.student)):
        raise Conflict(
            f"{attempt.student} has started the exam in this directory",
            hint="each student needs a new copy of the exam; ask the supervisor",
        )
    if attempt.of_kind("finish"):
        raise Conflict("the exam is finished", hint=f"{program(call)} exam finish names its file")
    paths.own.prepare()
    replace_file(exam_journal.marker_file(paths), os.fsencode(exam.folder))
    status(call)
    say(
        call,
        f"Open a task with `{program(call)} exam task NUMBER`, and work in this directory. Your "
        "commands, cells and files are recorded and handed in. At the end, "
        f"run `{program(call)} exam finish`.",
    )
    name_ignored_settings(call, "exam", "labkit env --builtin practice")


def _ensure_can_start(call: Call, exam: Exam) -> None:
    for flag in ("minutes", "seed", "replace"):
        if call.flags.given(flag):
            raise InvalidParameter(f"--{flag} is for practice exams", hint="leave it out")
    if (exam.folder / TASKS).is_dir():
        raise Conflict(
            "cannot start the exam here: this is the instructor's directory, with the solutions",
            hint="labkit exercise release writes the students' version",
        )
    for task in exam.tasks:
        if task.kinds and not session.is_known(task.kinds):
            raise Conflict(f"{task.name} needs another version of labkit", hint="update labkit")
        if not task.kinds and not (exam.folder / UNOPENED / task.name).is_dir():
            raise Conflict(
                f"this copy of the exam lacks {UNOPENED}/{task.name}",
                hint="copy the whole directory, with its hidden files",
            )


def status(call: Call) -> None:
    """Run `exam status`."""
    recorder = _running(call)
    attempt = recorder.attempt
    rows: list[tuple[str, ...]] = []
    for number, task in enumerate(recorder.exam.tasks, 1):
        work = attempt.work_on(task.name)
        state = "visited" if work else ""
        steps = sum(entry["kind"] in ("command", "cell", "file") for entry in work)
        is_open = task.name == attempt.open_task
        rows.append((str(number), f"{task.points:g}", str(steps), "open" if is_open else state))
    started = time.strftime("%H:%M", time.localtime(attempt.started_at))
    say(call, f"{recorder.exam.name}: {attempt.student}, since {started}, {_time_left(recorder)}")
    session.show_table(call, ("TASK", "POINTS", "RECORDED STEPS", "STATE"), rows)


@session.with_build_lock
def task(call: Call) -> None:
    """Run `exam task`."""
    recorder = _running(call)
    recorder.ensure_time()
    tasks = {task.name: task for task in recorder.exam.tasks}
    name = f"task-{call.args[0]}"
    if name not in tasks:
        raise InvalidParameter(f"there is no task '{call.args[0]}'", hint=f"1 to {len(tasks)}")
    if recorder.attempt.work_on(recorder.attempt.open_task):
        recorder.record_files(recorder.attempt.open_task)
    if call.flags["again"]:
        recorder.add("again", task=name)
    if not recorder.attempt.work_on(name):
        _build(call, recorder, tasks[name])
    use(recorder.lab(name))
    recorder.add("open", task=name)
    say(call, f"Task {call.args[0]} of {len(tasks)} ({_time_left(recorder)})", "")
    folder = recorder.directory / name
    if kinds := tasks[name].kinds:
        built = recorder.attempt.work_on(name)[0]
        drill = variant(built["seed"], kinds, folder)
        say(call, session.describe(call, drill, str(folder), built["text"], is_exam=True))
    else:
        say(call, "Open this notebook, and run its cells from the top:")
        say(call, f"    {folder / name}.ipynb")


def _build(call: Call, recorder: Recorder, task: ExamTask) -> None:
    """Build a task in a new lab and directory, so that an interrupted build leaves no trace."""
    token = os.urandom(3).hex()
    folder = recorder.directory / task.name
    aside = recorder.directory / f".{task.name}-{token}"
    if folder.exists():
        aside.mkdir()
        for path in list(folder.iterdir()):  # a shell or a kernel may be in the directory itself
            path.rename(aside / path.name)
        say(call, f"The earlier files of this task are now in {aside}.")
    folder.mkdir(exist_ok=True)
    lab = lab_of(f"exam:{task.name}:{token}", recorder.directory, recorder.selection.paths)
    seed = recorder.exam.seed(recorder.attempt.student, task.name)
    app = observation = given = ""
    if task.kinds:
        drill = variant(seed, task.kinds, folder)
        use(lab)
        with (
            recorder.task_lab(lab) as selection,
            closing(Runner(drill, folder, selection)) as runner,
        ):
            runner.ensure_unused()
            runner.build()
        app, observation = drill.values["app"], runner.observation
        given = "\n".join(read_text(runner.directory / n) for n in drill.given_files(broken=True))
    else:
        _copy_exercise(recorder.directory / UNOPENED / task.name, folder, seed)
    lab.mark_used()
    paths = {"exam": recorder.directory, "home": lab.paths.home, "run": lab.paths.run}
    recorder.add(
        "built",
        task=task.name,
        lab=lab.owner,
        seed=seed,
        given=given,
        variant=app,
        text=observation,
        files=recorder.given_digests(task.name),
        paths={"python": sys.executable, **{role: str(path) for role, path in paths.items()}},
    )


def _copy_exercise(source: Path, folder: Path, seed: int) -> None:
    shutil.copytree(source, folder, dirs_exist_ok=True)
    path = folder / f"{folder.name}.ipynb"
    notebook, cells = read_notebook(path), []
    for raw, cell in zip(notebook.document["cells"], notebook.cells, strict=True):
        if "parameters" in cell.tags:
            raw["source"] = with_seed(cell.source, seed)
            raw["metadata"]["editable"] = False
        if cell.normal not in ("%check", "%handin", "%hint"):
            cells.append(raw)
    replace_file(path, serialize({**notebook.document, "cells": cells}))


def _record_all_files(recorder: Recorder) -> None:
    for task in recorder.exam.tasks:
        if recorder.attempt.work_on(task.name):
            recorder.record_files(task.name)


def submit(call: Call) -> None:
    """Run `exam submit`, which the practice exam needs and this one only accepts."""
    recorder = _running(call)
    _record_all_files(recorder)
    say(call, f"Your work is recorded ({_time_left(recorder)}).")


def extend(call: Call) -> None:
    """Run `exam extend`."""
    _running(call).add("extend", minutes=checked_minutes(call.flags["minutes"]))
    say(call, f"Now {_time_left(_running(call))}. The instructor will see this extension.")


def _opened_drills(recorder: Recorder) -> dict[str, Drill]:
    drills = {}
    for task in recorder.exam.tasks:
        is_drill = task.kinds and session.is_known(task.kinds)  # another labkit may finish it
        if is_drill and (work := recorder.attempt.work_on(task.name)):
            drills[task.name] = variant(work[0]["seed"], task.kinds, recorder.directory / task.name)
    return drills


def _record_states(call: Call, recorder: Recorder) -> None:
    say(call, "Recording the state of your labs. This can take a minute.")
    if failed := record_states(recorder, _opened_drills(recorder)):
        say(call, f"The lab of {', '.join(failed)} could not be read. Your recorded work counts.")


def _holds(path: Path, name: str, entries: Sequence[ExamEntry]) -> bool:
    """Return whether a file is the hand-in of this journal. Its dummies may differ."""
    try:
        with zipfile.ZipFile(path) as archive:
            packed = json.loads(archive.read(f"{name}/{name}.ipynb"))["metadata"][METADATA_KEY]
        return [entry["at"] for entry in packed] == [entry["at"] for entry in entries]
    except (OSError, LookupError, TypeError, ValueError, zipfile.BadZipFile):
        return False


def refuse(call: Call) -> None:
    """Run a command that only a practice exam has."""
    raise Conflict(
        f"`{call.name}` is for practice exams, and this one is supervised",
        hint=f"{program(call)} exam status",
    )


@session.with_build_lock
def finish(call: Call) -> None:
    """Run `exam finish`. It needs no lab, and in the exam's directory it can run again."""
    paths = call.client.selection.paths
    is_elsewhere = not exam_journal.running_exam(paths) and exam_journal.read_entries(Path())
    recorder = Recorder(Path(), call.client.selection) if is_elsewhere else _running(call)
    attempt, name = recorder.attempt, recorder.exam.name
    if not attempt.of_kind("finish"):
        _record_all_files(recorder)
        recorder.add("finish")
    student = re.sub(r"[^\w.@ -]+", "_", attempt.student)[:60]
    target = recorder.directory / f"{name}-{student}.zip"
    if not is_elsewhere and not os.path.lexists(target):
        _record_states(call, recorder)
    entries = exam_journal.read_entries(recorder.directory)
    entries = redact_journal(entries, recorder.directory, _opened_drills(recorder))
    document = {
        "cells": [notebook_cell("markdown", "instructions", INSTRUCTIONS.format(name=name))],
        "metadata": {METADATA_KEY: entries},
        "nbformat": 4,
        "nbformat_minor": 5,
    }
    work = Work(name, serialize(document).encode(errors="replace"))
    if not os.path.lexists(target):
        replace_file(target, work.archive())
    elif not _holds(target, name, entries):
        raise Conflict(
            f"cannot write {target}: another file has this name",
            hint=f"rename that file, and run {program(call)} exam finish again",
        )
    exam_journal.marker_file(paths).unlink(missing_ok=True)
    say(call, "The exam is finished. Hand in this file:", f"    {target}")
    for lab in all_labs(paths):
        if lab.owner.startswith("exam:") and lab.directory == recorder.directory:
            take_down(lab.paths)
