"""The transcript of a lesson, in its lab's home, and the recording of a typed command in it.

Every line in an exercise's terminal passes here, so what only some need is imported on use.
"""

from __future__ import annotations

import os
import shlex
import sys
from base64 import b64encode
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path
from typing import Any
from urllib.parse import quote

from labkit.base.errors import LabkitError
from labkit.base.files.format_version import format_version
from labkit.base.files.stored_file import locked
from labkit.base.files.working_directory import current_directory
from labkit.base.lab.paths import LabPaths
from labkit.client.lesson_labs import boot_report
from labkit.client.lesson_variables import recorded_variables
from labkit.client.selection import Selection
from labkit.lessons.checks.state.inventory import selected_inventory
from labkit.lessons.recording.capture import record_run, stream, used_variables
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.folder import work_paths
from labkit.lessons.recording.recorded_ids import describe_pasted
from labkit.lessons.recording.transcript import Entry, Transcript, edited_text, known_files
from labkit.lessons.recording.upgrade import TRANSCRIPT_VERSION, upgrade_history
from labkit.records.course.given_files import is_work_directory
from labkit.records.labs.labs import lab_at


class LessonTranscript(Transcript):
    """The transcript of `lesson`, an exercise's name or `chapter:NN`, whose files are in `root`.

    Start again replaces the lab's home, and so begins a new one.
    """

    def __init__(self, lesson: str, root: Path, lab: LabPaths) -> None:
        directory = lab.home / "transcripts"
        super().__init__(directory / f"{quote(lesson, safe='')}.jsonl", directory / "key")
        self.lesson, self.root, self.lab = lesson, root, lab

    def begin(self) -> None:
        """Create the file if there is none, with the work that `upgrade` finds."""
        if self.path.exists():
            return
        from labkit.records.course.answers import answers_for

        self.lab.home.mkdir(mode=0o700, parents=True, exist_ok=True)
        with locked(self.path):
            if not self.path.exists():
                draft = Transcript(self.path.with_suffix(".new"), self._key_file)
                draft.path.unlink(missing_ok=True)
                # Answers are stored outside the lab, and so outlive Start again.
                draft.add("start", version=TRANSCRIPT_VERSION, answers=answers_for(self.lesson))
                upgrade_history(self.lesson, self.root, self.lab, draft)
                draft.path.rename(self.path)

    def entries(self) -> list[Entry]:
        """Return the entries. Raises Conflict if a later labkit has begun the transcript."""
        entries = super().entries()
        for start in entries[:1]:
            format_version(start, TRANSCRIPT_VERSION, f"the transcript of {self.lesson}")
        return entries

    def with_contents(self) -> list[Entry]:
        """Return the entries, and in the `data` of each file its content, as an exam's work has."""
        entries, contents = self.entries(), self.contents()
        for entry in entries:
            if entry["kind"] == "file":
                entry["data"] = b64encode(contents.get(entry["content"], b"")).decode()
        return entries

    def snapshot(self, named: Iterable[str] = (), **fields: Any) -> list[Entry]:
        """Record the files that have changed: the exercise's, and those at or below `named`."""
        paths = list(named)
        if is_work_directory(self.root, self.lesson):
            paths.append(".")
        skipped = [f"{self.lesson}.zip"]
        names = chain.from_iterable(work_paths(self.root, path, skipped) for path in paths)
        return self.record_files(self.root, names, known_files(self.entries()), **fields)

    def begin_step(self, kind: str, paths: Iterable[str] = (), **fields: Any) -> str:
        """Record what has happened since the last step, and then this one. Return its ID."""
        self.begin()
        lab, step = lab_at(self.lab), os.urandom(8).hex()
        if lab and (resume := boot_report(lab).get("resume")):
            since = [e["at"] for e in self.entries() if e["kind"] in ("start", "resume")]
            if resume["time"] > max(since, default=0):
                self.add("resume")
        if text := edited_text(self.root, self.snapshot(paths)):
            in_files = describe_pasted(text, selected_inventory(self.lab).values())
            fields["pasted"] = [*fields.get("pasted", ()), *in_files]
        self.add(kind, id=step, root=str(self.root), **self.context(), **fields)
        return step

    def has_run_since_saved(self, notebook: Path) -> bool:
        """Return whether code has run that the notebook's file does not have yet."""
        from labkit.records.course.course_panel import PANEL_CELL
        from labkit.records.course.markup import is_work
        from labkit.records.course.notebook_file import read_notebook

        runs = {}
        with suppress(OSError, LabkitError):
            saved_at, saved = notebook.stat().st_mtime, read_notebook(notebook).cells
            for entry in self.entries():
                is_cell = entry["kind"] == "cell" and entry["cell_id"] != PANEL_CELL
                if is_cell and entry["at"] > saved_at and is_work(entry["source"]):
                    runs[entry["cell_id"] or entry["id"]] = entry["source"]
            return not {cell.source for cell in saved}.issuperset(runs.values())
        return False

    def context(self) -> dict[str, Any]:
        """Return the working directory, relative to `root`, and variables such as `port`."""
        variables = {name: text for name, text in recorded_variables(self.lab.home).items() if text}
        cwd = os.path.relpath(current_directory() or self.root, self.root)
        return {"cwd": cwd, "variables": variables}


def warn_unrecorded(error: Exception) -> None:
    """Say that a step runs without a record. It may be the one that frees the disk."""
    print(f"labkit: cannot record this for Hand in; keep it in a cell: {error}", file=sys.stderr)


def record_typed(
    transcript: LessonTranscript,
    line: CommandLine,
    run: Callable[[Selection], int],
    selection: Selection,
    *,
    is_replayed: bool,
) -> int:
    """Call `run`, record it as the command `line`, and return its exit status.

    Of one that is never replayed, as in a chapter, only the line and its end are stored. Of one
    that only prints, only the line is.
    """
    step, root = os.urandom(8).hex(), transcript.root
    fields = {"line": shlex.join(line.argv), "environment": {}}
    try:
        if is_replayed and not line.is_idle:
            named = {name: os.path.relpath(name, root) for name in line.paths()}
            named.pop("/dev/stdin", None)
            fields |= {"named": named, **_surroundings(line, root, transcript.lab)}
            step = transcript.begin_step("command", named.values(), **fields)
        else:
            transcript.begin()
            transcript.add("command", id=step, **transcript.context(), **fields)
    except (OSError, LabkitError) as error:
        warn_unrecorded(error)
        return run(selection)
    if line.is_idle:
        return run(selection)

    def add(kind: str, **facts: Any) -> None:
        try:
            if is_replayed or kind == "end":
                transcript.add(kind, id=step, **facts)
            if is_replayed and kind == "end":
                transcript.snapshot(by=step)
        except (OSError, LabkitError) as error:
            warn_unrecorded(error)

    return record_run(lambda: run(replace(selection, cell_run=step)), add)


def _surroundings(line: CommandLine, root: Path, lab: LabPaths) -> dict[str, Any]:
    """Return the variables, the streams and the pasted IDs of a command, as fields of its entry."""
    environment = {}
    for name, value in sorted(used_variables(line).items() - recorded_variables(lab.home).items()):
        if name == "DOCKER_HOST" and Path(value).parent.parent.name == "nodes":
            environment["DOCKER_CONTEXT"] = Path(value).parent.name
        elif name not in ("DOCKER_HOST", "KUBECONFIG", "PWD"):  # the grader has its own
            environment[name] = value
    pasted = describe_pasted(" ".join(line.argv), selected_inventory(lab).values())
    streams = {"stdin": stream(0, root), "stdout": stream(1, root)}
    return {"environment": environment, "pasted": pasted, **streams}
