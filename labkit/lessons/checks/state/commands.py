"""The record of the commands that a check runs, which is the evidence for its result."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass

_MAX_OUTPUT_LINES = 15
_MAX_OUTPUT_CHARACTERS = 2000


@dataclass(frozen=True, slots=True)
class RecordedCommand:
    """A command line that a check ran, its exit status, and the end of its output."""

    command: str
    status: int
    output: str

    def __str__(self) -> str:
        lines = [f"$ {self.command}", *self.output.splitlines()]
        if self.status:
            lines.append(f"(exit status {self.status})")
        return "\n".join(lines)


_RECORD: ContextVar[list[RecordedCommand] | None] = ContextVar("commands", default=None)


def record_command(command: str, status: int, output: str) -> None:
    """Add a command to the evidence of the running check. Outside a check, do nothing."""
    commands = _RECORD.get()
    if commands is None:
        return
    output = output.rstrip()
    end = "\n".join(output[-_MAX_OUTPUT_CHARACTERS:].split("\n")[-_MAX_OUTPUT_LINES:])
    commands.append(RecordedCommand(command, status, end if end == output else f"…{end}"))


@contextmanager
def recording() -> Iterator[list[RecordedCommand]]:
    """Collect the block's commands in a separate list, not in the running check's evidence."""
    commands: list[RecordedCommand] = []
    token = _RECORD.set(commands)
    try:
        yield commands
    finally:
        _RECORD.reset(token)


_READS: ContextVar[set[str] | None] = ContextVar("reads", default=None)


def note_read(name: str) -> None:
    """Note that the running check depends on "KIND NAME", or on the "links on NODE"."""
    if (reads := _READS.get()) is not None:
        reads.add(name)


@contextmanager
def noting_reads() -> Iterator[set[str]]:
    """Collect what the block reads. A check that evaluates others depends on what they read."""
    token = _READS.set(reads := set[str]())
    try:
        yield reads
    finally:
        _READS.reset(token)
        for name in reads:
            note_read(name)
