"""The right side of a lesson's workspace: its directory, the files in it, and its terminal."""

from __future__ import annotations

import os
import re
from collections import deque
from collections.abc import Container
from contextlib import suppress
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict
from labkit.client.lab_selection import existing_labs
from labkit.client.ownership.files import workdir_name
from labkit.jupyter.server.exam_files import open_task_directory
from labkit.jupyter.server.lesson_terminals import terminal_name
from labkit.jupyter.server.project_state import checked_ms, is_project_page, project_terminal
from labkit.lessons.progress.projects import current_project
from labkit.lessons.progress.store import load_state
from labkit.lessons.tutor.journal import ChapterJournal, journal_path
from labkit.practice.drills import session
from labkit.practice.drills.current import drill_notebooks
from labkit.practice.project.results import project_key
from labkit.records.course.course_panel import EXAM_NOTEBOOK
from labkit.records.labs.incident_records import built_incidents

_MAX_FILES = 30
_MAX_SEARCHED = 1000
_MAX_DIRECTORIES = 30
_PROJECT_DOTFILES = (".dockerignore",)
_DEPLOYS = re.compile(r"(?i)docker|hooks/|\.(ya?ml|toml|sh)$")
"""The names of the files that a project's milestones are about."""
_NOT_LISTED = (".ipynb", ".zip", ".tar", ".gz", "node_modules", "__pycache__", "venv")


def describe_workspace(server: LabPaths, folder: Path, lesson: Path, lab_name: str) -> JsonDict:
    """Describe the workspace of a lesson of the course in `folder`."""
    if is_project_page(folder, lesson):
        return _project_workspace(folder, lesson)
    lab, terminal, has_begun = existing_labs(server).get(lab_name), terminal_name(lab_name), True
    directory: Path | None = None
    if lesson.parent == folder and lesson.name in drill_notebooks():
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
    files, task = {}, None
    if lesson == folder / EXAM_NOTEBOOK and (given := open_task_directory(server)):
        files, task = _files(given), {"key": project_key(given), "folder": str(given)}
    if directory and directory.is_dir() and directory.is_relative_to(folder):
        files = _files(directory)
    else:
        directory = lesson.parent
    return {
        "directory": "".join(f"{name}/" for name in directory.relative_to(folder).parts),
        "files": files,
        "task": task,
        "terminal": terminal,
        "has_begun": has_begun,
        "incidents": [incident.name for incident in built_incidents(paths)],
    }


def _project_workspace(folder: Path, page: Path) -> JsonDict:
    """Describe the current project's workspace, whose files come through project_handlers.py."""
    directory = current_project()
    files = _files(directory, _MAX_SEARCHED, hidden=_PROJECT_DOTFILES)
    # A repository has many more files than the panel can list.
    listed = set(sorted(files, key=lambda name: not _DEPLOYS.search(name))[:_MAX_FILES])
    return {
        "files": {name: changed for name, changed in files.items() if name in listed},
        "terminal": project_terminal(directory),
        "has_begun": True,
        "checked_ms": checked_ms(folder, page),
    }


def _drill_directory() -> Path | None:
    state = load_state("drill", seed=int, names=list, parent=str)
    drill = session.stored_drill(state)
    return Path(state["parent"], drill.values["directory"]) if drill else None


def _is_root_filesystem(directory: Path) -> bool:
    """Return whether a directory is an unpacked image, whose files are not the learner's."""
    return all(os.path.lexists(directory / name) for name in ("bin", "etc"))


def _files(
    directory: Path, limit: int = _MAX_FILES, hidden: Container[str] = ()
) -> dict[str, float]:
    """Return when the uppermost files were changed. Of hidden ones, only those named count."""
    files: dict[str, float] = {}
    pending = deque([directory])
    for _ in range(_MAX_DIRECTORIES):
        if not pending:
            break
        # A directory that a container has created may be unreadable.
        with suppress(OSError), os.scandir(pending.popleft()) as entries:
            for entry in sorted(entries, key=lambda entry: entry.name):
                is_hidden = entry.name.startswith(".") and entry.name not in hidden
                if is_hidden or entry.name.endswith(_NOT_LISTED):
                    continue
                if entry.is_dir(follow_symlinks=False):
                    if not _is_root_filesystem(Path(entry)):
                        pending.append(Path(entry))
                elif entry.is_file(follow_symlinks=False) and len(files) < limit:
                    files[os.path.relpath(entry, directory)] = entry.stat().st_mtime
    return files
