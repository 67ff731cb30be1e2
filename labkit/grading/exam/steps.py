"""The functions with which a replayed exam repeats a terminal's work, inside the sandbox."""

from __future__ import annotations

import os
import select
import shlex
import signal
import subprocess
import sys
import tempfile
import termios
import threading
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.polling import wait_until

INTERRUPTED = 130
_QUERIES = frozenset(
    {"api-resources", "describe", "events", "explain", "get", "history", "images", "info"}
    | {"inspect", "logs", "ls", "ps", "stats", "status", "top", "version"}
)
_GROUPS = frozenset(
    {"compose", "container", "image", "network", "node", "rollout", "service", "stack", "volume"}
)
_MAX_COMMAND_S = 100.0
_MAX_UNFINISHED_S = 10.0
_MAX_PAUSE_S = 1.0


def is_query(argv: Sequence[str]) -> bool:
    """Return whether a command certainly changes nothing, so that a replay can leave it out."""
    if not argv or argv[0] not in ("docker", "compose", "kubectl"):
        return False
    words = iter(argv[1:])
    for word in words:
        if word in ("-n", "--namespace", "--project-directory"):
            next(words, None)
        elif word not in _GROUPS and not word.startswith("--namespace="):
            return word in _QUERIES
    return False


def enter(directory: str) -> None:
    """Change to the directory in which a cell ran."""
    os.makedirs(directory, exist_ok=True)
    os.chdir(directory)


def write(path: str, data: bytes | None, *, is_executable: bool) -> None:
    """Give a file the content that it had for the student, or delete it."""
    file = Path(path)
    if data is None:
        file.unlink(missing_ok=True)
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(data)
    file.chmod(0o755 if is_executable else 0o644)


def command(
    line: str,
    cwd: str,
    *,
    environment: Mapping[str, str] | None = None,
    stdin: bytes = b"",
    keys: Sequence[tuple[float, bytes]] = (),
    status: int | None = 0,
    seconds: float = 0.0,
) -> None:
    """Run `labkit LINE`. Raises CommandError if it fails although the student's succeeded.

    `keys` were typed in a terminal, each after a pause. A command without a `status` was still
    running after `seconds`, when the next step began.
    """
    os.makedirs(cwd, exist_ok=True)
    with tempfile.TemporaryFile() as piped, tempfile.TemporaryFile() as output:
        piped.write(stdin)
        piped.seek(0)
        keyboard, terminal = os.openpty() if keys else (-1, -1)
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", "labkit.cli", *shlex.split(line)],
            cwd=cwd,
            env={**os.environ, **(environment or {})},
            stdin=terminal if keys else piped,
            stdout=terminal if keys else output,
            stderr=output,
        )
        if keys:
            os.close(terminal)
            _type(keyboard, keys)
        is_cut_short = status in (None, INTERRUPTED)
        with suppress(subprocess.TimeoutExpired):
            process.wait(min(seconds + 3, _MAX_UNFINISHED_S) if is_cut_short else _MAX_COMMAND_S)
        if status is not None and process.poll() is None:
            process.send_signal(signal.SIGINT)
            with suppress(subprocess.TimeoutExpired):
                process.wait(_MAX_UNFINISHED_S)
        output.seek(max(output.tell() - 2000, 0))
        print(output.read(2000).decode(errors="replace"), end="")
    if status == 0 and process.returncode != 0:
        raise CommandError(f"`{line.strip()}` succeeded in the exam, but not in the replay")


def _type(keyboard: int, keys: Sequence[tuple[float, bytes]]) -> None:
    def drain() -> None:
        with suppress(OSError):
            while os.read(keyboard, 4096):
                pass

    def is_reading() -> bool:
        is_raw = not termios.tcgetattr(keyboard)[3] & termios.ICANON
        return is_raw or bool(select.select([keyboard], [], [], 0)[0])

    # The switch to raw mode discards whatever was typed before it.
    wait_until(is_reading, _MAX_UNFINISHED_S)
    threading.Thread(target=drain, daemon=True).start()
    previous = b"\r"
    with suppress(OSError):  # the command has ended
        for pause_s, data in keys:
            # Enter may start a program, and an editor tells Escape from an arrow key by time.
            if previous.endswith((b"\r", b"\n", b"\x1b")):
                time.sleep(min(max(pause_s, 0.1), _MAX_PAUSE_S))
            os.write(keyboard, data)
            previous = data
