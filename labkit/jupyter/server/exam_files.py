"""Where the practice exam's given files are: in its lab's home, outside the server's root."""

from __future__ import annotations

import shlex
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client.lab_selection import existing_labs
from labkit.practice.drills.current import stored_lab
from labkit.practice.drills.drill import Drill
from labkit.practice.exam.practice_state import STATE_NAME, load_practice_state


def task_directories(server: LabPaths) -> dict[int, Path]:
    """Return the directory of each task that has been built with files, by the task's number."""
    state = load_practice_state()
    if state is None:
        return {}
    lab = existing_labs(server).get(stored_lab(STATE_NAME, server) or "")
    directories = {}
    for number, (seed, name) in enumerate(zip(state["seeds"], state["names"], strict=True), 1):
        task = Drill(seed, (name,)).in_lab(lab.paths if lab else server.own)
        if task.scene.files and "files" in task.values:
            directory = Path(*shlex.split(task.values["files"]))
            if directory.is_dir():
                directories[number] = directory
    return directories


def open_task_directory(server: LabPaths) -> Path | None:
    """Return the directory of the task that the learner works on, if that has files."""
    state = load_practice_state()
    return task_directories(server).get(state["open"]) if state else None
