"""Capture of a running command's environment variables, standard input and exit status.

Exercises and exams share this code. The callers decide where the captured data is stored.
"""

from __future__ import annotations

import io
import os
import re
import signal
import subprocess
import sys
import threading
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import read_text
from labkit.client.inherited import chosen_environment
from labkit.lessons.recording.command_line import CommandLine
from labkit.records import exam_journal

INTERRUPTED = 130
_MAX_BYTES = 1 << 20
_SELECTORS = (
    *("DOCKER_HOST", "DOCKER_CONTEXT", "KUBECONFIG", "HELM_NAMESPACE"),
    *("COMPOSE_FILE", "COMPOSE_PROJECT_NAME", "COMPOSE_PROFILES"),
)
_INTERPOLATED = re.compile(r"\$\$|\$\{?(\w+)")
_PASSED_ON = re.compile(
    r"(?m)^([ \t]*)(?:environment|args):(.*(?:\n\1[ \t-].*|\n[ \t]*(?=\n))*)"
    r"|[{,] *(?:environment|args): *(\[.*?\]|\{.*?\})"
)
"""The `environment` and `args` of a Compose file, where a bare name inherits its value."""
_BARE_NAME = re.compile(r"""(?m)(?:^|[\[{,]|^\s*-) *["']?(\w+)["']?:? *(?=[]},#]|$)""")


def used_variables(line: CommandLine) -> dict[str, str]:
    """Return the environment variables that a command uses, such as NAME in `docker run -e NAME`.

    The rest of the environment is not recorded, because it may hold secrets.
    """
    names = set(_SELECTORS)
    for flag in ("env", "env-add", "build-arg"):
        # `NAME=value` matches no variable, and drops out below
        names.update(line.values(flag))
    if line.verb.endswith("build"):
        for secret in line.values("secret"):
            options = dict(re.findall(r"(\w+)=([^,]*)", secret))
            if not options.keys() & {"src", "source"} or options.get("type") == "env":
                names.add(options.get("env") or options.get("src") or options.get("id", ""))
    for path in line.values("env-file"):
        names.update(map(str.strip, _text(Path(path)).splitlines()))
    if line.program == "compose" or line.verb == "stack deploy":
        for text in _compose_texts(line):
            names.update(_INTERPOLATED.findall(text))
            for _, block, inline in _PASSED_ON.findall(text):
                names.update(_BARE_NAME.findall(block or inline))
    names -= {"PATH", "HOME"}
    return {name: value for name, value in chosen_environment().items() if name in names}


def _text(path: Path) -> str:
    with suppress(OSError, LabkitError):
        if path.is_file():  # reading a pipe would take the command's input
            return read_text(path).replace("\r", "")
    return ""


def _compose_texts(line: CommandLine) -> list[str]:
    """Return the Compose files of a command, and the files that those name."""
    chosen = [*line.values("file"), *line.values("compose-file")]
    chosen = chosen or list(filter(None, os.getenv("COMPOSE_FILE", "").split(os.pathsep)))
    pending = [Path(name).absolute() for name in chosen]
    directory = Path(line.flags.get("project-directory") or ".").absolute()
    for parent in (directory, *directory.parents):
        pending = pending or sorted(parent.glob("*compose*.y*ml"))
    pending += [path.parent / ".env" for path in pending[:1]]
    pending += map(Path, line.values("env-file"))
    texts: dict[str, str] = {}
    while pending:
        path = pending.pop()
        if os.path.realpath(path) not in texts:
            text = texts[os.path.realpath(path)] = _text(path)
            named = re.findall(r"[\w./-]*\.(?:ya?ml|env)\b(?!:)", text)
            pending += [path.parent / name for name in named]
    return list(texts.values())


def stream(descriptor: int, root: Path | None = None) -> str:
    """Return what a file descriptor is connected to, in the form of `TypedCommand.stdin`.

    A regular file is reported only if it is below `root`.
    """
    if os.isatty(descriptor):
        return "terminal"
    with suppress(OSError):
        target = os.readlink(f"/proc/self/fd/{descriptor}")
        if target.startswith("pipe:"):
            return target
        if root and Path(target).is_relative_to(root) and os.path.isfile(target):
            mode = "append" if descriptor and os.fstat(descriptor).st_size else "file"
            return f"{mode}:{os.path.relpath(target, root)}"
    return ""


class _RecordedInput(io.RawIOBase):
    """Standard input that records the bytes which the command reads.

    It does not read ahead: in `while read x; do docker …; done`, the rest belongs to the loop.
    """

    def readable(self) -> bool:
        return True

    def fileno(self) -> int:
        return 0

    def isatty(self) -> bool:
        return os.isatty(0)

    def readinto(self, buffer: Any) -> int:
        data = os.read(0, len(buffer))
        exam_journal.note_input(data)
        buffer[: len(data)] = data
        return len(data)


def record_run(run: Callable[[], int], add: Callable[..., None]) -> int:
    """Call `run`, and return its exit status. Report what happens as `add(kind, **fields)`.

    The kinds are those of `TypedCommand.add`. The last one is always `end`.
    """
    room, status, interrupts = _MAX_BYTES, 1, []

    def note(kind: str, **fields: Any) -> None:
        nonlocal room
        if kind != "input":
            add(kind, **fields)
        elif room >= 0:
            room -= len(fields["data"])
            if room >= 0:
                add("input", data=b64encode(fields["data"]).decode())
            else:
                add("gap", reason="a command's input beyond 1 MiB was not recorded")

    def interrupt(number: int, _frame: object) -> None:
        interrupts.append(number)  # a server that handles the signal exits with 0
        raise KeyboardInterrupt

    stdin, sys.stdin = sys.stdin, io.TextIOWrapper(io.BufferedReader(_RecordedInput()), "utf-8")
    handler = signal.getsignal(signal.SIGINT)
    signal.signal(signal.SIGINT, interrupt if callable(handler) else handler)
    exam_journal.command_recorders.append(note)
    try:
        status = run()
    except KeyboardInterrupt:
        status = INTERRUPTED
    finally:
        sys.stdin = stdin
        signal.signal(signal.SIGINT, handler)
        exam_journal.command_recorders.pop()
        add("end", status=INTERRUPTED if interrupts else status)
    return status


def run_program(
    argv: Sequence[str],
    *,
    reads_input: bool,
    environment: Mapping[str, str] | None = None,
    on_error: Callable[[bytes], None] | None = None,
) -> int:
    """Run an external program, such as a real kubectl or Helm, and record its standard input.

    Return its exit status as a shell does: 128 + N if signal N has killed it.
    """
    stdin = None
    if reads_input and exam_journal.command_recorders:
        stdin, pipe = os.pipe()
        threading.Thread(target=_relay_input, args=(pipe,), daemon=True).start()
    stderr = subprocess.PIPE if on_error else None
    # `-f <(…)` names an inherited descriptor.
    with subprocess.Popen(
        argv, stdin=stdin, stderr=stderr, env=environment, bufsize=0, close_fds=False
    ) as process:
        signal.signal(signal.SIGTERM, lambda number, _: process.send_signal(number))
        while process.returncode is None:
            with suppress(KeyboardInterrupt):  # the terminal has sent it to the client too
                while on_error and process.stderr and (data := process.stderr.read(1 << 16)):
                    on_error(data)
                process.wait()
    return process.returncode if process.returncode >= 0 else 128 - process.returncode


def _relay_input(descriptor: int) -> None:
    with suppress(OSError), open(descriptor, "wb") as pipe:
        while data := os.read(0, 1 << 16):
            exam_journal.note_input(data)
            pipe.write(data)
            pipe.flush()
