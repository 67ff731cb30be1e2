"""The tutor's view of the commands that a learner types during a chapter.

With it, the tutor accepts a step whose commands were typed in a terminal, and can name a command
that has changed the lab.
"""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict
from labkit.lessons.checks.card import Remark

if TYPE_CHECKING:
    from labkit.lessons.cells.lesson_entry import LessonEntry
    from labkit.lessons.recording.typed_command import TypedCommand


class TerminalRecord:
    """The commands since the chapter's last step, without those that only print."""

    def __init__(self, owner: str, entry: LessonEntry) -> None:
        self._entry = entry
        self._owner = owner
        self._since_s = time.time()

    def begin_step(self) -> None:
        self._since_s = time.time()

    def finished(self) -> list[TypedCommand]:
        """Return the commands that have ended."""
        from labkit.lessons.recording.lesson_transcript import LessonTranscript
        from labkit.lessons.recording.typed_command import read_commands

        entries = []
        with suppress(OSError, Conflict):  # the chapter then only lacks a remark
            entries = LessonTranscript(self._owner, Path(), self._entry.selection.paths).entries()
        commands = read_commands(entries).values()
        return [c for c in commands if c.began_at > self._since_s and c.status is not None]

    def failure_remarks(self) -> list[Remark]:
        """Return a remark if the last command failed. A shell does not show its exit status."""
        commands = self.finished()
        if not commands or not commands[-1].status:
            return []
        sentence = f"Your last change in the terminal ended with exit code {commands[-1].status}:"
        return [Remark(sentence, shlex.join(commands[-1].line.masked()))]

    def has_run(self, source: str, variables: Mapping[str, Any]) -> bool:
        """Return whether the learner has successfully typed every command of a cell.

        Lines that only print need not have been typed, but at least one line must have been.
        """
        typed = [command.argv for command in self.finished() if not command.status]
        if not typed:
            return False
        from labkit.lessons.recording.command_line import CommandLine

        source = re.sub(r"\{(\w+)\}", lambda name: str(variables.get(name[1], name[0])), source)
        has_change = False
        for line in source.replace("\\\n", " ").splitlines():
            try:
                argv = shlex.split(line.strip().removeprefix("%lab ").lstrip("%!"), comments=True)
            except ValueError:
                return False
            if argv in typed or ["docker", *argv] in typed:  # as for `%compose`
                has_change = True
            elif argv and not (len(argv) > 1 and CommandLine(argv).only_prints):
                return False
        return has_change
