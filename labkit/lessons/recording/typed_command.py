"""The record of a command that was typed in a terminal, in a lesson or in an exam."""

from __future__ import annotations

import math
import shlex
from base64 import b64decode
from collections.abc import Iterable
from dataclasses import dataclass, field
from functools import cached_property

from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.transcript import Entry


@dataclass
class TypedCommand:
    """One typed command, with everything that is needed to repeat it.

    Its paths are relative to `root`, the lesson's directory at that time. `status` is None if its
    end was not recorded.
    """

    id: str
    argv: list[str]
    began_at: float = 0.0
    root: str = ""
    cwd: str = "."
    environment: dict[str, str] = field(default_factory=dict)
    variables: dict[str, str] = field(default_factory=dict)
    """The notebook's variables at that time, such as `port`. The grader's may differ."""
    named: dict[str, str] = field(default_factory=dict)
    """Each argument that is a path, mapped to that path relative to `root`."""
    stdin: str = ""
    stdout: str = ""
    """`stdin` and `stdout` are "terminal", "pipe:[N]", "file:PATH", "append:PATH" or ""."""
    inputs: list[tuple[float, bytes]] = field(default_factory=list)
    """What it read from its standard input, and when."""
    edits: list[str] = field(default_factory=list)
    """For `kubectl edit`: the `kubectl patch` commands that make the same changes."""
    login: tuple[str, str] | None = None
    """The user and the password that were typed at its prompts."""
    omissions: list[str] = field(default_factory=list)
    """The reasons for which the record is incomplete."""
    ended_at: float = math.inf
    status: int | None = None

    @cached_property
    def line(self) -> CommandLine:
        return CommandLine(self.argv)

    @property
    def output_file(self) -> str:
        """The file to which its standard output was redirected, or ""."""
        kind, _, name = self.stdout.partition(":")
        return name if kind in ("file", "append") else ""

    def add(self, entry: Entry) -> None:
        """Update the command with an entry that was recorded after its start."""
        if entry["kind"] == "input":
            self.inputs.append((entry["at"], b64decode(entry["data"])))
        elif entry["kind"] == "edit":
            self.edits.append(entry["line"])
        elif entry["kind"] == "password":
            self.login = entry["user"], entry["password"]
        elif entry["kind"] == "gap":
            self.omissions.append(entry["reason"])
        elif entry["kind"] == "end":
            self.ended_at, self.status = entry["at"], entry["status"]


def read_commands(entries: Iterable[Entry]) -> dict[str, TypedCommand]:
    """Return the commands among a transcript's entries by ID, in the order in which they began."""
    commands: dict[str, TypedCommand] = {}
    for entry in entries:
        if entry["kind"] == "command":
            command = TypedCommand(entry["id"], shlex.split(entry["line"]), entry["at"])
            command.cwd, command.environment = entry["cwd"], dict(entry["environment"])
            command.stdin = entry.get("stdin", "")
            command.stdout, command.root = entry.get("stdout", ""), entry.get("root") or ""
            command.variables, command.named = entry.get("variables", {}), entry.get("named", {})
            commands[command.id] = command
        elif entry.get("id") in commands:
            commands[entry["id"]].add(entry)
    return commands


def magic_line(argv: list[str]) -> str:
    """Return the line of a cell that runs `labkit ARGV`."""
    is_magic = argv[0] in ("docker", "compose", "kubectl", "swarm", "host", "helm")
    return f"%{'' if is_magic else 'lab '}{shlex.join(argv)}"
