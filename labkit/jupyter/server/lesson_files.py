"""The right side of a lesson's workspace: its directory, the files in it, and its terminal."""

from __future__ import annotations

import os
from collections import deque
from contextlib import suppress
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.client.lab_selection import existing_labs
from labkit.client.ownership.files import workdir_name
from labkit.jupyter.server.lesson_terminals import PROJECT_TERMINAL, terminal_name
from labkit.lessons.progress.store import load_state
from labkit.lessons.tutor.journal import ChapterJournal, journal_path
from labkit.practice.drills import session
from labkit.practice.drills.current import drill_notebooks
from labkit.records.course.course_config import PROJECT
from labkit.records.labs.incident_records import built_incidents

_MAX_FILES = 30
_MAX_DIRECTORIES = 30
_NOT_LISTED = (".ipynb", ".zip", ".tar", ".gz", "node_modules", "__pycache__", "venv")


def describe_workspace(server: LabPaths, folder: Path, lesson: Path, lab_name: str) -> JsonDict:
    """Describe the workspace of a lesson of the course in `folder`."""
    lab, terminal, has_begun = existing_labs(server).get(lab_name), terminal_name(lab_name), True
    directory: Path | None = None
    if lesson == folder / PROJECT:
        directory, terminal = folder / "project", PROJECT_TERMINAL
    elif lesson.parent == folder and lesson.name in drill_notebooks():
        directory = _drill_directory()
    elif lesson.parent.name == "notebooks":
        owner = lab.owner if lab else f"chapter:{lesson.name[:2]}"
        directory = lesson.parent / workdir_name(owner)
        if lab or not lab_name:
            journal = ChapterJournal.read(journal_path(owner, lab.paths)) if lab else None
            has_begun = bool(journal and journal.part)
    elif lesson.parent != folder:
        directory = lesson.parent
    paths = lab.paths if lab else server.own
    files = {}
    if directory and directory.is_dir() and directory.is_relative_to(folder):
        files = _files(directory)
    else:
        directory = lesson.parent
    return {
        "directory": "".join(f"{name}/" for name in directory.relative_to(folder).parts),
        "files": files,
        "terminal": terminal,
        "has_begun": has_begun,
        "incidents": [incident.name for incident in built_incidents(paths)],
    }


def _drill_directory() -> Path | None:
    state = load_state("drill", seed=int, names=list, parent=str)
    drill = session.stored_drill(state)
    return Path(state["parent"], drill.values["directory"]) if drill else None


def _is_root_filesystem(directory: Path) -> bool:
    """Return whether a directory is an unpacked image, whose files are not the learner's."""
    return all(os.path.lexists(directory / name) for name in ("bin", "etc"))


def _files(directory: Path) -> dict[str, float]:
    """Return when the uppermost files were changed. Jupyter does not open hidden ones."""
    files: dict[str, float] = {}
    pending = deque([directory])
    for _ in range(_MAX_DIRECTORIES):
        if not pending:
            break
        # A directory that a container has created may be unreadable.
        with suppress(OSError), os.scandir(pending.popleft()) as entries:
            for entry in sorted(entries, key=lambda entry: entry.name):
                if entry.name.startswith(".") or entry.name.endswith(_NOT_LISTED):
                    continue
                if entry.is_dir(follow_symlinks=False):
                    if not _is_root_filesystem(Path(entry)):
                        pending.append(Path(entry))
                elif entry.is_file(follow_symlinks=False) and len(files) < _MAX_FILES:
                    files[os.path.relpath(entry, directory)] = entry.stat().st_mtime
    return files
