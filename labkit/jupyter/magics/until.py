"""`%lab until`: rerun a command until its output matches, as a person does with `watch`."""

from __future__ import annotations

import re
import time
from typing import NamedTuple

from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.output.cell_phase import phase
from labkit.commands.surface import BufferSurface
from labkit.jupyter.magics.exited import exit_error
from labkit.jupyter.magics.grammar import substitute_text
from labkit.jupyter.magics.line import NotebookKernel, docker_main
from labkit.jupyter.magics.surface import NotebookSurface

_USAGE = "until [--count N] [--timeout S] PATTERN -- COMMAND"
_OF_CONTAINER = re.compile(
    r"docker (?:container )?(?:logs|exec)(?: -[it]+| (?:-[neuw]|--tail|--since) \S+)* (\w[\w.-]*)"
)
"""A command whose output cannot change once its container has exited."""
_POLL_S = 0.25
_INTERRUPTED = 130


class Poll(NamedTuple):
    """The last run of a polled command."""

    is_met: bool
    matches: int
    output: str


def run_until(notebook: NotebookKernel, text: str, surface: NotebookSurface) -> int:
    """Rerun COMMAND until PATTERN matches a line of its output, then show that output.

    `text` is the line after `until`. With `--count`, exactly N lines must match; for 0 the command
    must also succeed, so that an error is not taken for an empty list.
    """
    head, _, command = text.partition(" -- ")
    args = list(notebook.parse(head).words)
    options: dict[str, int] = {}
    while len(args) > 2 and args[0] in ("--count", "--timeout") and args[1].isdecimal():
        options[args[0]], args = int(args[1]), args[2:]
    if len(args) != 1 or not command.strip():
        raise InvalidParameter(
            f"%lab until needs a pattern and a command: %lab {_USAGE}",
            hint="%lab until --count 3 Running -- docker service ps web",
        )
    try:
        pattern = re.compile(args[0])
    except re.error as error:
        raise InvalidParameter(f"%lab until: invalid regular expression: {error}") from None
    count, timeout_s = options.get("--count"), options.get("--timeout", 60)
    with phase(f"Waiting for '{args[0]}' in the command's output"):
        is_met, matches, output = poll_output(notebook, command.strip(), pattern, count, timeout_s)
    surface.out(output)
    if not is_met:
        raise CommandError(
            f"%lab until: after {timeout_s} s, {matches} lines match '{args[0]}'",
            hint="the last output is above; to wait longer, add --timeout SECONDS",
        )
    return 0


def poll_output(
    notebook: NotebookKernel,
    command: str,
    pattern: re.Pattern[str],
    count: int | None,
    timeout_s: float,
) -> Poll:
    """Rerun a shell command until a line of its output matches, or exactly `count` lines do."""
    deadline = time.monotonic() + timeout_s
    subject = _OF_CONTAINER.match(" ".join(notebook.parse(command).words))
    while True:
        # Look first: a container may print what is awaited, and then exit.
        exited = subject and exit_error(notebook.docker(), subject[1], "%lab until")
        status, output = run_command(notebook, command)
        if status == _INTERRUPTED:  # the clients turn Ctrl-C into an exit status
            raise KeyboardInterrupt
        matches = sum(bool(pattern.search(line)) for line in output.splitlines())
        is_met = matches > 0 if count is None else matches == count and (count > 0 or status == 0)
        if is_met or time.monotonic() >= deadline:
            return Poll(is_met, matches, output)
        if exited:
            raise exited
        time.sleep(_POLL_S)


def run_command(notebook: NotebookKernel, command: str) -> tuple[int, str]:
    """Run a shell command line, and return its exit status and its output, errors included."""
    buffer = BufferSurface()
    client = notebook.docker()
    line = notebook.parse(command)
    if line.words[:1] == ("docker",) and not line.tail:
        status = docker_main(line.words[1:], client, buffer)
    else:
        status = notebook.run_shell(
            f"exec 2>&1\n{substitute_text(command, notebook.namespace)}", buffer
        )
    return status, buffer.stdout + buffer.stderr
