"""Advice for the `docker` and `kubectl` lines that a person reads in a terminal or after `!`."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.output.sanitize import for_terminal
from labkit.client.selection import Selection
from labkit.commands.advice import OUTPUT_CHARACTERS_MAX
from labkit.commands.surface import BufferSurface
from labkit.commands.terminal import TerminalSurface, resume_lesson
from labkit.lessons.recording.lesson_cluster import start_lessons_cluster

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.lessons.recording.command_line import CommandLine


_NETWORK_TOOLS = frozenset({"curl", "wget", "nc", "ping", "nslookup"})
"""These are no interactive session even with a TTY, which `compose exec` allocates by default."""


class _RecordingSurface(TerminalSurface):
    """A terminal that keeps the end of its output, and holds back an error's hint."""

    def __init__(self, argv: Sequence[str], selection: Selection) -> None:
        super().__init__()
        self._selection = selection
        self._runs_tool = not _NETWORK_TOOLS.isdisjoint(argv) and not argv[-1].endswith("sh")
        self._tail = b""
        self.deferred_hint = ""

    @property
    def output(self) -> str:
        return self._tail.decode(errors="replace")

    def out_bytes(self, data: bytes) -> None:
        self._tail = (self._tail + data[-OUTPUT_CHARACTERS_MAX:])[-OUTPUT_CHARACTERS_MAX:]
        super().out_bytes(data)

    def err_bytes(self, data: bytes) -> None:
        self._tail = (self._tail + data[-OUTPUT_CHARACTERS_MAX:])[-OUTPUT_CHARACTERS_MAX:]
        super().err_bytes(data)

    def error_hint(self, text: str) -> None:
        self.deferred_hint = text

    @property
    def shows_advice(self) -> bool:
        from labkit.records.help_policy import Help

        return self.wants_advice(0) and self._selection.help.allows(Help.DIAGNOSIS)

    def wants_advice(self, code: int) -> bool:
        """Return whether a person reads the output, and that is about the command line."""
        is_session = self.was_raw and not self._runs_tool and "OCI runtime" not in self.output
        is_read = bool(code) or self.stdout_is_terminal or self.is_cell
        return self.stderr_is_terminal and is_read and not is_session

    def hint(self, text: str) -> None:
        """Print a hint with its magics spelt as the commands of this terminal."""
        if not self.is_cell:
            if _has_own_clients():
                text = re.sub(r"`%(?=docker|kubectl)", "`", text)
                text = text.replace("`%compose", "`docker compose")
            text = re.sub(r"`%(?:lab )?(?=\w)", "`labkit ", text)
        super().hint(for_terminal(text))

    def show_advice(self, advice: str | None) -> None:
        if text := advice or self.deferred_hint:
            self.hint(text)


def _has_own_clients() -> bool:
    """Return whether `docker` and `kubectl` reach the lab, as in a terminal of JupyterLab."""
    from shutil import which

    from labkit.base.kubeapi.programs import TERMINAL_SCRIPTS

    return all(TERMINAL_SCRIPTS in (which(name) or "") for name in ("docker", "kubectl"))


def run_docker(argv: Sequence[str], client: Client, cwd: Path) -> int:
    """Run `docker ARGV` on the standard streams, with a cell's advice if they are a terminal."""
    from labkit.commands.docker_cli import existing_names, main

    resume_lesson(client.selection.paths)
    surface = _RecordingSurface(argv, client.selection)
    code = main(argv, client=client, surface=surface, cwd=cwd)
    advice, output = None, surface.output
    if surface.wants_advice(code):
        from labkit.commands.advice.docker import advise_on_docker, remark_on_docker

        client.wake = None  # advice must not start the lab
        if code:
            from labkit.commands.advice.messages import advise_unasked
            from labkit.commands.advice.remarks import split_folder

            advice = (
                split_folder(argv, str(cwd))
                or advise_on_docker(
                    shlex.join(argv), tuple(argv), output, lambda: client, code=code
                )
                or surface.deferred_hint
                or advise_unasked(
                    output, lambda kind: existing_names(kind, client), client.selection.help
                )
            )
        else:
            advice = remark_on_docker(argv, output, client)
    surface.show_advice(advice)
    return code


def run_kubectl(argv: Sequence[str], selection: Selection) -> int:
    """Run `kubectl ARGV` on the standard streams, with a cell's advice if they are a terminal."""
    from labkit.commands.kubectl import main

    resume_lesson(selection.paths)
    start_lessons_cluster(["kubectl", *argv], selection)
    surface = _RecordingSurface(argv, selection)
    code = main(argv, surface=surface, cwd=Path.cwd(), selection=selection)
    advice = None
    if surface.wants_advice(code) and not surface.hinted:
        advice = _kubectl_advice(argv, code, surface.output, selection)
    surface.show_advice(advice)
    return code


def run_real_kubectl(program: str, line: CommandLine, selection: Selection) -> int:
    """Run an installed kubectl in a terminal, and then give the advice of labkit's own.

    Only its errors pass through this process. A successful query is repeated to find its hints.
    """
    from labkit.commands.kubectl.suggestions import hint_for_error
    from labkit.lessons.recording.capture import run_program

    argv = line.argv[1:]
    surface = _RecordingSurface(argv, selection)
    code = run_program([program, *argv], reads_input=line.reads_input, on_error=surface.err_bytes)
    output = surface.output
    hint = hint_for_error(None, output, selection) if code else None
    if not code and line.verb in ("get", "describe", "logs"):
        repeated = _query([*argv, "--tail=40"] if line.verb == "logs" else argv, selection)
        output += repeated.stdout[-OUTPUT_CHARACTERS_MAX:]
        hint = next(iter(repeated.hints), None)
    surface.show_advice(_kubectl_advice(argv, code, output, selection) or hint)
    return code


def _query(argv: Sequence[str], selection: Selection) -> BufferSurface:
    from labkit.commands.kubectl import main

    buffer = BufferSurface()
    main(argv, surface=buffer, cwd=Path.cwd(), selection=selection)
    return buffer


def _kubectl_advice(
    argv: Sequence[str], code: int, output: str, selection: Selection
) -> str | None:
    from labkit.commands.kubectl.suggestions import advise_on_kubectl

    return advise_on_kubectl(
        shlex.join(argv),
        tuple(argv),
        output,
        lambda query: _query(query, selection).stdout,
        selection,
        has_failed=bool(code),
    )
