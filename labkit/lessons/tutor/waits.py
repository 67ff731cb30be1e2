"""Waiting for the lab before, within or after a chapter's cell, without a command in the cell."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from labkit.base.output.cell_phase import phase
from labkit.base.output.sanitize import for_terminal
from labkit.lessons.checks.checks import Verdict, eventually, expect
from labkit.lessons.checks.state.lab_view import obstacle_of
from labkit.lessons.outline.lesson import Step, Wait
from labkit.lessons.tutor.attempt import Attempt

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


WAIT_CALL = "get_ipython()._labkit_guide.wait_in_cell"
_SHOWN_LINES = 15


class WaitTimeoutError(Exception):
    """The condition that a cell waited for was not met in time."""

    def _render_traceback_(self) -> list[str]:
        return [f"The cell was stopped: {self}."]


def with_waits(source: str, step: Step) -> str:
    """Return `source` with a call before each line that one of the step's waits names."""
    lines = source.splitlines(keepends=True)
    calls = [""] * len(lines)
    for index, wait in enumerate(step.waits):
        at = next((n for n, line in enumerate(lines) if wait.line and wait.line in line), None)
        if at is None:
            continue
        while at and lines[at - 1].rstrip().endswith("\\"):
            at -= 1
        margin = lines[at][: -len(lines[at].lstrip())]
        calls[at] += f"{margin}{WAIT_CALL}({step.id!r}, {index})\n"
    return "".join(call + line for call, line in zip(calls, lines, strict=True))


def run_waits(shell: InteractiveShell, step: Step, when: str) -> None:
    """Run a step's waits for `before` or `after` its cell. Raises WaitTimeoutError."""
    for wait in step.waits:
        if wait.when == when:
            run_wait(shell, wait)


def run_wait(shell: InteractiveShell, wait: Wait) -> None:
    """Wait, and say for what while it lasts. Raises WaitTimeoutError."""
    names = shell.user_ns

    def expand(field: re.Match[str]) -> str:
        return re.escape(str(names[field[1]])) if field[1] in names else field[0]

    pattern = re.compile(re.sub(r"\{([A-Za-z_]\w*)\}", expand, wait.until))

    world = Attempt(shell)

    def is_over() -> Verdict:
        # Read first: a container may print what is awaited and then exit.
        container = world.find(wait.container) if wait.container else None
        result = world.run(wait.command)
        lines = result.output.splitlines()
        matches = sum(bool(pattern.search(line)) for line in lines)
        if wait.count is None:
            is_met = matches > 0
        else:  # an error is not an empty list
            is_met = matches == wait.count and (matches > 0 or result.exit_code == 0)
        if not is_met and container is not None and container.state == "exited":
            _show_tail(f"The log of {container.name}", world.logs(container.id))
            raise WaitTimeoutError(
                f"it waited for {wait.subject}, but the container `{container.name}` exited with "
                f"status {container.exit_code} (its log is above)"
            )
        return expect(is_met, expected=wait.until, found="\n".join(lines[-_SHOWN_LINES:]))

    if is_over().passed:
        return
    obstacle = obstacle_of(world)
    cause = f". {obstacle.message.rstrip('.')}" if obstacle else ""
    if obstacle and obstacle.nothing_runs:
        raise WaitTimeoutError(f"it cannot wait for {wait.subject}{cause}")
    with phase(f"Waiting for {wait.subject.replace('`', '')}") as waiting:

        def is_over_now() -> Verdict:
            verdict = is_over()
            if not verdict.passed:
                waiting.detail = _last_log_line(world, wait, verdict.found)
            return verdict

        verdict = eventually(is_over_now, wait.timeout_s)
    if not verdict.passed:
        _show_tail(f"The last output of `{wait.command}`", verdict.found)
        raise WaitTimeoutError(f"it waited {wait.timeout_s:g} s for {wait.subject}{cause}")


def _last_log_line(world: Attempt, wait: Wait, output: str) -> str:
    """Return what an application that is starting wrote last, such as pip's progress."""
    log = ""
    if "logs" in wait.command.split():
        log = output
    elif wait.container and (container := world.find(wait.container)):
        log = world.logs(container.id)
    return for_terminal(log.strip().splitlines()[-1]) if log.strip() else ""


def _show_tail(title: str, text: str) -> None:
    print(f"{title}:")
    for line in text.splitlines()[-_SHOWN_LINES:] or ["(empty)"]:
        print(f"  {for_terminal(line)}")
