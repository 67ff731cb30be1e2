"""The actions of a live view: commands that its state offers, and that run as if they were typed.

The browser sends only the ID of an offered action. The command runs in a process of its own, as in
the lesson's terminal, so `terminal/recorded.py` records it in a chapter, an exercise or an exam.
"""

from __future__ import annotations

import hashlib
import os
import shlex
import subprocess
import threading
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from labkit.base.paths import LabPaths
from labkit.base.sanitize import for_terminal
from labkit.client.ownership.actor import OWNER_VARIABLE
from labkit.client.ownership.history import RUN_VARIABLE
from labkit.commands.lab.shell import exec_line
from labkit.commands.terminal import IN_CELL_VARIABLE
from labkit.exam_journal import STEP_VARIABLE, VIEW_HOME_VARIABLE

__all__ = ["ActionResult", "action", "lesson", "run_action", "running", "terminal_environment"]

_PROGRAMS = ("docker", "kubectl", "labkit")
_TIMEOUT_S = 120
_TIMED_OUT = 124  # as timeout(1) reports it
_NOT_STARTED = 126  # as a shell reports it
_OUTPUT_CHARACTERS = 4000


class ActionResult(NamedTuple):
    """A command that a view has run. `output` includes stderr."""

    command: str
    status: int
    output: str


class Lesson(Protocol):
    """What a chapter's tutor does around an action. It is called on the action's thread."""

    def objection(self, command: str) -> str:
        """Return why the command should not run yet, or ""."""

    def note(self, result: ActionResult) -> str:
        """Return the ID of the cell whose step this action completes, or ""."""


lesson: list[Lesson] = []
"""The tutor of this kernel's chapter, if there is one."""
running = threading.Lock()
"""Held while an action runs. A kernel runs one at a time."""


def action(
    label: str, argv: Sequence[str], *, on: str = "", group: str = "", menu: str = ""
) -> dict[str, str]:
    """Return an entry for the list `actions` of a view's state.

    `argv` starts with docker, kubectl or labkit. `on` is the `data-id` or the frame key of a drawn
    object, which must be selected for the action to show; `group` is then that object's name.
    Without `on`, `group` is the caption of a row. Actions with the same `menu` become one list to
    choose from, beside a button with that text.
    """
    if argv[0] not in _PROGRAMS:
        raise ValueError(f"an action cannot run {argv[0]}: only {', '.join(_PROGRAMS)}")
    command = shlex.join(argv)
    digest = hashlib.sha256(command.encode(errors="replace")).hexdigest()[:16]
    return dict(id=digest, label=label, command=command, on=on, group=group, menu=menu)  # noqa: C408


def terminal_environment() -> dict[str, str]:
    """Return this process's environment, without what marks a command as part of a cell."""
    of_cell = (RUN_VARIABLE, STEP_VARIABLE, IN_CELL_VARIABLE)
    environment = {name: value for name, value in os.environ.items() if name not in of_cell}
    home = str(LabPaths.from_environment().home)
    return environment | {OWNER_VARIABLE: "", VIEW_HOME_VARIABLE: home}


def run_action(command: str, environment: Mapping[str, str]) -> dict[str, Any]:
    """Run an offered command unless the lesson objects, and return what the view shows of that."""
    if not running.acquire(blocking=False):
        return {"objection": "Another action is still running. Try again when it has ended."}
    try:
        tutor = next(iter(lesson), None)
        if tutor and (objection := tutor.objection(command)):
            return {"objection": objection}
        result = _run(command, environment)
        return {**result._asdict(), "cell": tutor.note(result) if tutor else ""}
    finally:
        running.release()


def _run(command: str, environment: Mapping[str, str]) -> ActionResult:
    arguments = shlex.split(command.removeprefix("labkit "))
    try:
        process = subprocess.run(
            ["/bin/sh", "-c", exec_line("labkit"), "labkit", *arguments],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=environment,
            timeout=_TIMEOUT_S,
            start_new_session=True,  # the stop button is for cells
            check=False,
        )
    except subprocess.TimeoutExpired:
        advice = f"It was stopped after {_TIMEOUT_S} s. To wait longer, run it in a terminal."
        return ActionResult(command, _TIMED_OUT, advice)
    except (OSError, ValueError) as error:
        return ActionResult(command, _NOT_STARTED, f"cannot start the command: {error}")
    lines = process.stdout.decode(errors="replace")[-_OUTPUT_CHARACTERS:].splitlines()
    return ActionResult(command, process.returncode, "\n".join(map(for_terminal, lines)))
