"""A task's recorded work as the notebook that repeats it, and as a transcript for people."""

from __future__ import annotations

import re
import sys
from base64 import b64decode
from collections.abc import Sequence
from contextlib import suppress
from stat import S_ISDIR

from labkit.grading.replay.transcript_notebook import TranscriptNotebook
from labkit.grading.sandbox.plan import LAB_HOME, LAB_RUN, STUDENT_HOME
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.exam.attempt import ExamEntry

_EXAM_COMMAND = re.compile(r"(?m)^(%lab|!labkit) (exam\b|drill\b(?! incident\b)).*")
_SANDBOX_PATHS = {"exam": STUDENT_HOME, "home": LAB_HOME, "run": LAB_RUN, "python": sys.executable}


def transcript(work: Sequence[ExamEntry]) -> str:
    """Return what a student ran and typed, and then their own lines in each text file."""
    pieces, files = [], {}
    given = set(work[0]["given"].splitlines())
    for entry in work:
        if entry["kind"] in ("command", "edit"):
            pieces.append(f"\n{entry['line']}\n")
        elif entry["kind"] == "cell":
            pieces.append(f"\n{entry['source']}\n")
        elif entry["kind"] == "input" or (entry["kind"] == "file" and not S_ISDIR(entry["mode"])):
            with suppress(ValueError):  # it is binary
                text = b64decode(entry["data"]).decode()
                if entry["kind"] == "input":
                    pieces.append(text)
                else:
                    lines = (line for line in text.splitlines() if line not in given)
                    files[entry["path"]] = "\n".join(lines)
    pieces += [f"\n# {path}\n{text}" for path, text in files.items()]
    return "\n".join(filter(None, "".join(pieces).splitlines()))


def replay_of(exercise: Exercise, work: Sequence[ExamEntry]) -> TranscriptNotebook:
    """Return the cells that repeat a task's `work`."""
    entries = []
    for entry in work:
        if entry["kind"] == "cell":
            entries.append({**entry, "source": _EXAM_COMMAND.sub("", entry["source"])})
        elif entry["kind"] != "gap":  # the command runs with as much input as was recorded
            entries.append(entry)
    paths = {work[0]["paths"][role]: path for role, path in _SANDBOX_PATHS.items()}
    replay = TranscriptNotebook(exercise, entries, paths, home=exercise.name, uses_magics=False)
    replay.omissions += [entry["reason"] for entry in work if entry["kind"] == "gap"]
    return replay
