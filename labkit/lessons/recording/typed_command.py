"""The record of a command that was typed in a terminal, in a lesson or in an exam."""

from __future__ import annotations

import math
import shlex
from base64 import b64decode
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass, field
from functools import cached_property

from labkit.client.ownership.record import OwnershipEntry
from labkit.lessons.recording.command_line import CommandLine
from labkit.lessons.recording.folder import FileVersion
from labkit.lessons.recording.store import Fact


@dataclass
class TypedCommand:
    """One typed command, with everything that is needed to repeat it.

    Its paths are relative to `root`, the lesson's directory at that time. `status` is None if its
    end was not recorded. `files` has the version of each file within `reads` and `mounts` when it
    started, so a file that is missing from `files` did not exist then.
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
    reads: list[str] = field(default_factory=list)
    """The files and directories that it may have read directly."""
    mounts: list[str] = field(default_factory=list)
    """The paths that it may have read through a container's bind mount."""
    files: dict[str, FileVersion] = field(default_factory=dict)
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

    def add(self, fact: Fact) -> None:
        """Update the command with a fact that was recorded after its start."""
        if fact["kind"] == "input":
            self.inputs.append((fact["at"], b64decode(fact["data"])))
        elif fact["kind"] == "edit":
            self.edits.append(fact["line"])
        elif fact["kind"] == "password":
            self.login = fact["user"], fact["password"]
        elif fact["kind"] == "gap":
            self.omissions.append(fact["reason"])
        elif fact["kind"] == "end":
            self.ended_at, self.status = fact["at"], fact["status"]
            self.reads += fact.get("created", ())


@dataclass(frozen=True)
class History:
    """A lesson's history, with the record of each command that was typed in it."""

    entries: list[OwnershipEntry]
    commands: dict[str, TypedCommand]
    """By ID, in the order in which they began."""
    unstamped_files: Collection[str] = ()
    """The files that a cell changed last, if it is unknown whether they were edited since."""


def read_commands(
    facts: Iterable[Fact], content: Callable[[str], bytes | None] = lambda _: None
) -> dict[str, TypedCommand]:
    """Return the commands among a store's facts by ID, in the order in which they began."""
    commands: dict[str, TypedCommand] = {}
    for fact in facts:
        if fact["kind"] == "command":
            command = TypedCommand(fact["id"], shlex.split(fact["line"]), fact["at"])
            command.cwd, command.environment = fact["cwd"], dict(fact["environment"])
            command.stdin = fact.get("stdin", "")
            command.stdout, command.root = fact.get("stdout", ""), fact.get("root", "")
            command.variables, command.named = fact.get("variables", {}), fact.get("named", {})
            command.reads, command.mounts = list(fact.get("reads", ())), fact.get("mounts", [])
            for name, (stamp, digest, is_executable) in fact.get("files", {}).items():
                command.files[name] = FileVersion(stamp, content(digest), is_executable)
            commands[command.id] = command
        elif fact.get("id") in commands:
            commands[fact["id"]].add(fact)
    return commands


def magic_line(argv: list[str]) -> str:
    """Return the line of a cell that runs `labkit ARGV`."""
    is_magic = argv[0] in ("docker", "compose", "kubectl", "swarm", "host", "helm")
    return f"%{'' if is_magic else 'lab '}{shlex.join(argv)}"
