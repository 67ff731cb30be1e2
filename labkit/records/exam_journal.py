"""Whether a supervised exam is running, and the journal of the student's work in it.

Every command asks, so this module stays small. `practice/exam/` decides what is recorded.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from labkit.base.errors import Conflict, SystemFailure
from labkit.base.files.stored_file import append_json_line, read_json_lines
from labkit.base.lab.paths import LabPaths

JOURNAL = ".exam-journal.jsonl"
VIEW_HOME_VARIABLE = "LABKIT_VIEW_HOME"
"""For a view's action, the home of the lab that the view shows."""
STEP_VARIABLE = "LABKIT_EXAM_STEP"
"""The ID of the recorded cell or command. The replay repeats its child processes with it."""
command_recorders: list[Callable[..., None]] = []
"""What takes the facts about this process's command, while an exam or an exercise records it."""


def marker_file(paths: LabPaths) -> Path:
    """Return the file that names the directory of the running exam."""
    return paths.own.home / "supervised-exam"


def running_exam(paths: LabPaths) -> Path | None:
    """Return the directory of the exam that this user has started and not finished."""
    try:
        directory = Path(os.fsdecode(marker_file(paths).read_bytes()))
    except OSError:
        return None
    return directory if os.path.exists(directory / JOURNAL) else None


def refuse_during_exam(feature: str, paths: LabPaths) -> None:
    """Raise Conflict during a supervised exam."""
    if running_exam(paths):
        raise Conflict(
            f"{feature} is not available during a supervised exam",
            hint="%lab exam status shows the tasks, and %lab exam finish hands them in",
        )


@contextmanager
def writing(directory: Path) -> Iterator[None]:
    """Raise SystemFailure if the block cannot write the journal."""
    try:
        yield
    except OSError as error:
        raise SystemFailure(
            f"cannot record your work in {directory}: {error.strerror}",
            hint="tell the supervisor; your earlier work is recorded",
        ) from error


def append(directory: Path, kind: str, /, **fields: Any) -> None:
    """Add an entry, as `labkit.lessons.recording.transcript` would. Raises SystemFailure."""
    with writing(directory):
        append_json_line(directory / JOURNAL, {"kind": kind, "at": time.time(), **fields})


def read_entries(directory: Path) -> list[Any]:
    """Return the complete entries of a journal."""
    return read_json_lines(directory / JOURNAL)


def note(kind: str, step: str | None, *, paths: LabPaths, **fields: Any) -> None:
    """Record a fact about this process's command, or else about a step of a running exam."""
    if command_recorders:
        command_recorders[-1](kind, **fields)
    elif step and (directory := running_exam(paths)):
        append(directory, kind, id=step, **fields)


def note_input(data: bytes) -> None:
    """Record what a recorded command has read from its standard input."""
    if data and command_recorders:
        command_recorders[-1]("input", data=data)
