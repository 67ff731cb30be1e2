"""The commands `docker`, `kubectl` and `labkit` in JupyterLab's terminals."""

from __future__ import annotations

import os
from pathlib import Path
from shlex import quote
from typing import Any

from labkit.base.errors import LabkitError
from labkit.commands.lab.client_scripts import write_scripts
from labkit.jupyter.server.hub import is_course_hub
from labkit.jupyter.server.lesson_terminals import start_in_lessons
from labkit.records.course.course_copy import copy_around, learner_lab
from labkit.records.course.course_directory import is_course


def serves_course(serverapp: Any) -> bool:
    """Return False for a Jupyter for other work, in which this extension loads too."""
    root = Path(serverapp.root_dir).resolve()
    return bool(copy_around(root) or is_course(root) or os.getenv("LABKIT_COURSE"))


def add_clients(serverapp: Any) -> None:
    """Put the scripts on the PATH of new terminals. An error is logged."""
    manager = serverapp.web_app.settings.get("terminal_manager")
    if manager is None:
        return
    root = Path(serverapp.root_dir).resolve()
    has_course = serves_course(serverapp)
    try:
        directory = write_scripts(
            Path(serverapp.runtime_dir), hides_installed=has_course, paths=learner_lab()
        )
        start_in_lessons(manager, root, directory, only_named=not (has_course or is_course_hub()))
    except (LabkitError, OSError) as error:
        serverapp.log.warning("labkit: terminals get no docker and kubectl: %s", error)
        return
    path = os.pathsep.join((str(directory), *os.get_exec_path()))
    manager.extra_env = {**(manager.extra_env or {}), "PATH": path}
    shell, *options = manager.shell_command
    if options == ["-l"] and Path(shell).name in ("bash", "sh"):  # /etc/profile may reset PATH
        script = f'PATH={quote(str(directory))}:"$PATH" exec {quote(shell)}'
        manager.shell_command = [shell, "-l", "-c", script]
