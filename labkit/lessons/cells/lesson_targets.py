"""Keeping a lesson's cells on its own lab, unless the learner selects another engine or cluster.

A kernel inherits DOCKER_HOST and KUBECONFIG from the shell that started Jupyter. `begin_lesson`
sets them aside with `client/inherited.py`, but keeps a value that a cell has set. `follow_choice`
then prints a notice whenever a cell selects an engine or a cluster outside the lab.
"""

from __future__ import annotations

import os
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.client import inherited
from labkit.client.selection import TARGET_VARIABLES, Selection
from labkit.client.targets.selection import other_cluster, selected_engine
from labkit.lessons.cells.kernel_selection import publish

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

_ANNOUNCED = "_labkit_announced_targets"


def begin_lesson(shell: InteractiveShell, selection: Selection) -> Selection:
    """Point the kernel's clients at the lesson's lab, once per kernel. Raises LabkitError."""
    if not (selection.is_in_lesson and hasattr(shell, _ANNOUNCED)):
        selection, settings = inherited.for_lesson(selection, keep=_set_by_cells(shell))
        if settings:
            _say_once(inherited.notice(settings), selection.paths)
        setattr(shell, _ANNOUNCED, [])
    follow_choice(shell, selection)
    return selection


def follow_choice(shell: InteractiveShell, selection: Selection) -> None:
    """Let other clients follow a lesson's selection, and say if it newly leads outside the lab."""
    if not selection.is_in_lesson:
        return
    publish(selection)
    if not hasattr(shell, _ANNOUNCED):
        return
    targets = []
    with suppress(LabkitError):  # the command explains an invalid setting
        if not (engine := selected_engine(selection)).node:
            targets.append(engine.description)
    with suppress(LabkitError):
        if selection.kubeconfig and (cluster := other_cluster(selection)):
            targets.append(cluster.description)
    for target in targets:
        if target not in getattr(shell, _ANNOUNCED):
            print(f"This lesson now uses {target}, outside its lab.", flush=True)
    setattr(shell, _ANNOUNCED, targets)


def _say_once(notice: str, paths: LabPaths) -> None:
    """Print a notice, unless an earlier kernel of this lab has."""
    record = paths.home / "set-aside-notice"
    with suppress(OSError):
        if record.exists() and record.read_bytes() == notice.encode():
            return
        record.write_bytes(notice.encode())
    print(notice)


def _set_by_cells(shell: InteractiveShell) -> list[str]:
    """Return the variables that cells have set before the lesson began.

    IPython's startup files can change a variable too, so a cell must also have named it.
    """
    try:
        at_start = os.fsdecode(Path("/proc/self/environ").read_bytes()).split("\0")
    except OSError:
        return []
    cells = "\n".join(shell.user_ns.get("_ih", ()))
    return [
        name
        for name in TARGET_VARIABLES
        if name in cells and f"{name}={os.getenv(name)}" not in at_start
    ]
