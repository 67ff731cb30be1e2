"""The actions of a live view: commands that its state offers, and that run as if they were typed.

The browser sends only the ID of an offered action. The command runs in a process of its own, as in
the lesson's terminal, so `cli/terminal/recorded.py` records it in a chapter, an exercise or an
exam.
"""

from __future__ import annotations

import hashlib
import shlex
import subprocess
import threading
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from typing import Any, NamedTuple, Protocol

from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.lab.shell import exec_line
from labkit.commands.terminal import IN_CELL_VARIABLE
from labkit.records.exam_journal import STEP_VARIABLE, VIEW_HOME_VARIABLE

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


@dataclass
class Effect:
    """What an action changes in the lab, so that a lesson can name it and take it back.

    For example, the scissors on a link have this effect:

        Effect(
            did="cut the link between manager-1 and manager-3",
            breaks="those two to reach each other",
            undo={"link manager-1 manager-3": ["labkit chaos heal manager-1 manager-3"]},
        )
    """

    did: str
    """The end of a sentence that begins with "You"."""
    breaks: str = ""
    """For a fault that would stop any lesson, the end of "The lesson needs"."""
    undo: dict[str, list[str]] = field(default_factory=dict)
    """The commands that restore each changed thing, or nothing if the action is irreversible.

    Such a thing has two states, like a switch, so a second action on it cancels the first.
    A command that begins with `%` is a magic.
    """


class Lesson(Protocol):
    """What a chapter's tutor does around an action."""

    def before_action(self, command: str) -> str:
        """Return why the command should not run yet, or "". It is called on the kernel's thread."""

    def after_action(self, result: ActionResult, effect: Effect | None) -> str:
        """Return the ID of the cell whose step the action completes, or "".

        It is called on the action's thread.
        """


lesson: list[Lesson] = []
"""The tutor of this kernel's chapter, if there is one."""
running = threading.Lock()
"""Held while an action runs. A kernel runs one at a time."""


def action(
    label: str,
    argv: Sequence[str],
    effect: Effect | None = None,
    *,
    on: str = "",
    group: str = "",
    control: str = "",
    onto: str = "",
) -> dict[str, Any]:
    """Return an entry for the list `actions` of a view's state.

    `argv` starts with docker, kubectl or labkit. An action without an `effect` only observes.
    `on` is the `data-id` or the frame key of the drawn thing whose menu has the action, and `group`
    is that thing's name. A drawn button named `control` (buttons.py) runs the action too, and so
    does dragging the thing `onto` another. With none of these, it is a button beside the title.
    """
    if argv[0] not in _PROGRAMS:
        raise ValueError(f"an action cannot run {argv[0]}: only {', '.join(_PROGRAMS)}")
    command = shlex.join(argv)
    return {
        "id": hashlib.sha256(command.encode(errors="replace")).hexdigest()[:16],
        "label": label,
        "command": command,
        "effect": asdict(effect) if effect else None,
        "on": on,
        "group": group,
        "control": control,
        "onto": onto,
    }


def terminal_environment(selection: Selection) -> dict[str, str]:
    """Return the environment of a command that the learner types, and that is part of no cell."""
    environment = replace(selection.acting_for(None), cell_run="").environment()
    for name in (STEP_VARIABLE, IN_CELL_VARIABLE):
        environment.pop(name, None)
    return environment | {VIEW_HOME_VARIABLE: str(selection.paths.home)}


def begin_action(command: str) -> str:
    """Return why an offered command cannot run now. If that is "", call `finish_action` next."""
    if running.locked():
        return "Another action is still running. Try again when it has ended."
    objection = lesson[0].before_action(command) if lesson else ""
    if not objection:
        running.acquire()
    return objection


def finish_action(offered: Mapping[str, Any], environment: Mapping[str, str]) -> dict[str, Any]:
    """Run an action that has begun, and return what the view shows of that."""
    try:
        result = run_command(offered["command"], environment)
        effect = Effect(**offered["effect"]) if offered.get("effect") else None
        cell = lesson[0].after_action(result, effect) if lesson else ""
        return {**result._asdict(), "cell": cell}
    finally:
        running.release()


def run_command(command: str, environment: Mapping[str, str]) -> ActionResult:
    """Run a command of docker, kubectl or labkit as the lesson's terminal would."""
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
