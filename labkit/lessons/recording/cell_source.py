"""Generation of the cell that repeats one typed command.

The simplest cell is a heading and a magic. Outside a transcript, which restores all files
itself, a cell also carries the files that the student has edited since:

    # Typed in a terminal [c3], after a pause of 8 s
    from … import repeat
    with repeat.as_typed(files={'web.yaml': 'kind: Deployment…'}):
        %kubectl apply -f web.yaml

What a magic cannot do, such as typing keys into `docker exec -it` or running in the background,
becomes a call of `repeat.command`.

The heading is read again later. Its ID tells `%check --add` that the notebook already has this
command, and the grader takes the pause and any exit code from it (`grading.replay.pauses`).
"""

from __future__ import annotations

import os
import re
import shlex
from collections.abc import Mapping
from stat import S_IXUSR
from typing import Any

from labkit.lessons.recording.capture import INTERRUPTED
from labkit.lessons.recording.command_line import MASK
from labkit.lessons.recording.folder import FileVersion
from labkit.lessons.recording.timeline import TimedCommand
from labkit.lessons.recording.typed_command import TypedCommand, magic_line

HEADING = "# Typed in a terminal"
HEADING_LINE = re.compile(
    rf"(?m)^{HEADING} \[(?P<id>.*?)\](, after a pause of (?P<pause_s>\d{{1,9}}) s)?"
    r"(?P<failure>, where it ended with exit code)?.*"
)
MAX_SHOWN_BYTES = 64 << 10
IMPORT = "from labkit import repeat"
_INPUT_FILE = ".typed-input"
_UNKNOWN_DURATION_S = 10.0
_DIFFERS_BY_LAB = re.compile(r"(\S+:)?\d{4,5}|\d+(\.\d+){3}|sha256:\w+|/\S+/\S+")
"""A value that another lab will not share: a port, an address, a digest or a directory."""

_Keys = list[tuple[float, bytes]]


def heading(step_id: str, pause_s: float = 0.0, status: int | None = 0) -> str:
    """Return the first line of a cell, which HEADING_LINE matches."""
    line = f"{HEADING} [{step_id}]"
    if pause_s >= 1:
        line += f", after a pause of {round(pause_s)} s"
    if status:
        line += f", where it ended with exit code {status}"
    return line


class CellSource:
    """The source of the one or two cells that repeat a command.

    `files` are in place while the command runs.

    `text` is the cell that starts the command. It is "" if there is nothing to repeat, or if the
    command cannot be repeated; `omissions` then has the reasons. `end_text` is a second cell that
    ends a background command (see `timeline`), and otherwise "". Without `uses_magics`, as in an
    exam, each command runs as a process of its own.
    """

    def __init__(
        self,
        timed: TimedCommand,
        files: Mapping[str, FileVersion] = {},
        *,
        uses_magics: bool = True,
    ) -> None:
        self._timed, self._command, self._line = timed, timed.command, timed.command.line
        self._uses_magics = uses_magics
        # In `A | B`, the cell runs with the directory and the variables of A, and this is B.
        self._outer = _Spelling(timed.producer or timed.command)
        self._own = _Spelling(timed.command)
        self._files = {inside_path(name): version for name, version in files.items()}
        self.omissions: list[str] = []
        if self._own.is_outside and self._line.finds_files:
            self.omissions.append("it ran outside the exercise's directory")
        if not timed.producer and not self._command.stdin.startswith("file:"):
            self.omissions += self._command.omissions
        self.text = "" if self.omissions else self._cell(self._statements())

    @property
    def end_text(self) -> str:
        timed, command = self._timed, self._command
        if not self.text or timed.overlapped_at is None or command.status is None:
            return ""
        arguments = repr(command.id)
        if keys := self._keys(after_overlap=True):
            arguments += f", keys={keys!r}"
        first_line = heading(f"{command.id}-end", timed.pause_before_end_s, command.status)
        return f"{first_line}\n{IMPORT}\nrepeat.finish({arguments})"

    @property
    def _is_session(self) -> bool:
        """Whether the input was keystrokes for an interactive program, as in `exec -it`."""
        has_terminal = self._line.flags.get("tty") or self._line.program == "host"
        return self._command.stdin == "terminal" and bool(has_terminal)

    def _statements(self) -> list[str]:
        command, flags = self._command, self._line.flags
        # `kubectl edit` is repeated as patches
        if command.edits or self._line.verb == "edit":
            patches = [shlex.split(line) for line in command.edits]
            return [self._own.magic(patch) for patch in patches]
        argv = [self._own.portable(word) for word in command.argv]
        data = b"".join(piece for _, piece in command.inputs)
        if command.login:
            user, password = command.login
            argv, data = [*argv, "--username", user, "--password-stdin"], password.encode()
        runs_on = command.status in (None, INTERRUPTED) or self._timed.overlapped_at is not None
        has_no_magic = not self._uses_magics or argv[0] == "helm" or "\n" in "".join(argv)
        if runs_on or has_no_magic or (data and self._is_session):
            return [self._process(argv, data)]
        line = self._own.magic(argv)
        if self._timed.producer:
            line = self._pipe(self._timed.producer, line)
        elif command.stdin.startswith("file:") and self._line.reads_input:
            line += f" < {self._own.path(command.stdin.removeprefix('file:'))}"
        elif len(data) > MAX_SHOWN_BYTES:
            return [self._process(argv, data)]
        elif data:
            self._files[_INPUT_FILE] = FileVersion(data)
            line += f" < {self._own.path(_INPUT_FILE)}"
        elif flags.get("tty") and not flags.get("detach") and self._line.program != "compose":
            return [self._process(argv, data)]
        if command.output_file:
            operator = ">>" if command.stdout.startswith("append:") else ">"
            line += f" {operator} {self._outer.path(command.output_file)}"
        return [line]

    def _pipe(self, producer: TypedCommand, magic: str) -> str:
        """Return the line `PRODUCER | MAGIC`. Each side keeps its directory and variables."""
        consumer = f"labkit {magic[1:].removeprefix('lab ')}"
        own = self._command.environment
        if producer.environment != own:
            removed = [f"-u {name}" for name in producer.environment if name not in own]
            assigned = [self._own.word(f"{name}={value}") for name, value in own.items()]
            consumer = " ".join(["env", *removed, *assigned, consumer])
        if self._outer.cwd != self._own.cwd:
            directory = self._outer.path(self._own.cwd)
            consumer = f"(mkdir -p {directory} && cd {directory} && {consumer})"
        return f"{self._outer.magic(producer.argv)} | {consumer}"

    def _process(self, argv: list[str], data: bytes) -> str:
        """Return a call of `repeat.command`, for a command that no magic can repeat."""
        command, overlapped_at = self._command, self._timed.overlapped_at
        self._outer = self._own  # it gets the recorded input instead of a pipe
        options: dict[str, Any] = {"status": command.status}
        if overlapped_at is not None:
            options["seconds"] = round(overlapped_at - command.began_at, 1)
            options["name"] = command.id
        elif command.status == INTERRUPTED:
            options["seconds"] = round(command.ended_at - command.began_at, 1)
        elif command.status is None:
            options["seconds"] = _UNKNOWN_DURATION_S
        if data and not self._is_session:
            options["stdin"] = data
        elif data or self._line.flags.get("tty"):
            options["keys"] = self._keys(after_overlap=False) or [(0.0, b"")]
        padded = f" {shlex.join(argv)} "  # a short ID is recognized only between spaces
        arguments = "".join(f", {name}={value!r}" for name, value in options.items())
        return f"repeat.command({self._own.literal(os.fsencode(padded))}, '.'{arguments})"

    def _keys(self, *, after_overlap: bool) -> _Keys:
        """Return the typed lines, each with the seconds since the input before it.

        `after_overlap` selects those that were typed after the next command or cell had started.
        """
        lines: _Keys = []
        if not self._is_session:
            return lines
        previous_at, overlapped_at = self._command.began_at, self._timed.overlapped_at
        for typed_at, data in self._command.inputs:
            has_end = self._command.status is not None
            is_late = has_end and overlapped_at is not None and typed_at > overlapped_at
            if is_late != after_overlap:
                continue
            if lines and not lines[-1][1].endswith((b"\r", b"\n", b"\x1b")):
                lines[-1] = (lines[-1][0], lines[-1][1] + data)
            else:
                lines.append((round(typed_at - previous_at, 2), data))
            previous_at = typed_at
        return lines

    def _cell(self, statements: list[str]) -> str:
        if not statements:
            return ""
        command = self._command
        lines = [heading(command.id, self._timed.pause_s, command.status)]
        if MASK in "".join(command.argv) and command.line.masked() == command.argv:
            lines.append(f"# ⚠ Fill in each {MASK}: the secret was not recorded.")
        context = self._context()
        if context or statements[0].startswith("repeat."):
            lines.append(IMPORT)
        if context:
            lines.append(f"with repeat.as_typed({', '.join(context)}):")
            statements = [f"    {statement}" for statement in statements]
        return "\n".join([*lines, *statements])

    def _context(self) -> list[str]:
        """Return the arguments of `repeat.as_typed`."""
        arguments = []
        if self._outer.cwd != ".":
            arguments.append(f"cwd={self._outer.cwd!r}")
        if environment := self._outer.command.environment:
            values = {name: os.fsencode(value) for name, value in environment.items()}
            arguments.append(f"environment={self._dictionary(values)}")
        if executables := [name for name, file in self._files.items() if file.mode & S_IXUSR]:
            arguments.append(f"executables={executables!r}")
        if self._files:
            contents = {name: file.data or b"" for name, file in self._files.items()}
            arguments.append(f"files={self._dictionary(contents)}")
        return arguments

    def _dictionary(self, values: Mapping[str, bytes]) -> str:
        # These are evaluated before the block changes the directory.
        items = [f"{name!r}: {self._own.literal(data, '.')}" for name, data in values.items()]
        return f"{{{', '.join(items)}}}"


class _Spelling:
    """The translation of a command's arguments and files into text that works in any lab.

    The exercise's absolute path becomes `$PWD`. If the notebook's variable `port` was 8123, then
    `-p 8123:80` becomes `-p "{port}":80`, because the grader's lab may choose another port.
    """

    def __init__(self, command: TypedCommand) -> None:
        self.command = command
        self.is_outside = command.cwd.startswith("..")
        self.cwd = "." if self.is_outside else command.cwd
        self._root = os.path.relpath(".", self.cwd)
        self._names = {}
        """The name of each of the lesson's variables that differs between labs, by its value."""
        for name, value in command.variables.items():
            if name.islower() and name != "seed" and _DIFFERS_BY_LAB.fullmatch(value):
                self._names[value] = name

    def path(self, name: str) -> str:
        return shlex.quote(os.path.relpath(name, self.cwd))

    def portable(self, word: str) -> str:
        """Return an argument, with a path outside the exercise replaced by the cell's copy."""
        head, equals, value = word.rpartition("=")
        name = self.command.named.get(value)
        if name is not None and (name.startswith("..") or self.is_outside):
            return head + equals + os.path.relpath(inside_path(name), self.cwd)
        return word

    def _pieces(self, text: str) -> list[tuple[str, str]]:
        """Split text into pairs of plain text and the value to replace that follows it, or ""."""
        values = sorted(filter(None, [*self._names, self.command.root]), key=len, reverse=True)
        if not values:
            return [(text, "")]
        parts = re.split(rf"(?<![\w.])({'|'.join(map(re.escape, values))})(?![\w.-])", text)
        return list(zip(parts[::2], [*parts[1::2], ""], strict=True))

    def word(self, word: str) -> str:
        spelt = ""
        for plain, value in self._pieces(word):
            if plain:
                spelt += shlex.quote(plain)
            if value in self._names:
                spelt += f'"{{{self._names[value]}}}"'
            elif value:
                spelt += '"$PWD"' if self._root == "." else f'"$PWD/{self._root}"'
        return spelt or "''"

    def magic(self, argv: list[str]) -> str:
        return " ".join([magic_line(argv[:1]), *map(self.word, argv[1:])])

    def literal(self, data: bytes, root: str = "") -> str:
        """Return a Python literal for `data`: a readable string if possible, otherwise bytes."""
        text = data.decode(errors="surrogateescape")
        # IPython would take such lines for a pasted session, and remove their prompts.
        if not re.sub(r"[\n\t\r]", "", text).isprintable() or re.search(r">>>|In \[\d", text):
            return repr(data)
        pieces = self._pieces(text)
        is_formatted = len(pieces) > 1
        body = "\\\n" if "\n" in text else ""
        for plain, value in pieces:
            escaped = re.sub(r'\\|"(?=""|"?\Z)', r"\\\g<0>", plain).replace("\r", "\\r")
            # IPython empties a line that has only white space.
            escaped = re.sub(r"(?m)^[ \t](?=[ \t]*\n)", lambda m: f"\\x{ord(m[0]):02x}", escaped)
            body += re.sub(r"[{}]", r"\g<0>\g<0>", escaped) if is_formatted else escaped
            if value in self._names:
                body += f"{{{self._names[value]}}}"
            elif value:
                body += f"{{repeat.absolute({root or self._root!r})}}"
        return f'f"""{body}"""' if is_formatted else f'"""{body}"""'


def python_literal(data: bytes, variables: Mapping[str, str]) -> str:
    """Return a Python literal for a file's content, with the replay's values of `variables`."""
    return _Spelling(TypedCommand("", [], variables=dict(variables))).literal(data)


def inside_path(name: str) -> str:
    """Return the path at which the cell writes a file. One from outside goes to `.typed/`."""
    return f".typed/{os.path.basename(name)}" if name.startswith("..") else name
