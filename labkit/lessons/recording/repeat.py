"""The functions that generated cells call to repeat a typed command.

`cell_source` writes those cells, which reach these functions through `labkit.repeat`.
"""

from __future__ import annotations

import os
import select
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import termios
import threading
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import ExitStack, chdir, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from labkit.base.errors import CommandError, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.polling import wait_until
from labkit.base.variables import ENVIRONMENT
from labkit.client.ownership.files import stamp
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import with_variables
from labkit.lessons.checks.state.inventory import running_engines, selected_inventory
from labkit.lessons.recording.capture import INTERRUPTED
from labkit.lessons.recording.exported_manifests import portable_data
from labkit.lessons.recording.folder import is_within, read_file, work_files
from labkit.lessons.recording.lesson_cluster import start_lessons_cluster
from labkit.lessons.toolbox.scratch import scratch_directory
from labkit.records.grader_mode import is_grading
from labkit.records.labs.labs import lab_at

_MAX_COMMAND_S = 600.0
_MAX_UNFINISHED_S = 10.0
_MAX_PAUSE_S = 1.0
_POLL_S = 0.2
_START_S = 3.0
"""The extra time that a replay allows for a client, or a container's program, to start."""


@contextmanager
def as_typed(
    cwd: str = ".",
    environment: Mapping[str, str | bytes] | None = None,
    executables: Collection[str] = (),
    files: Mapping[str, str | bytes] | None = None,
    absent: Collection[str] = (),
) -> Iterator[None]:
    """Run the block with the directory, the variables and the files that a typed command had.

    `files` are written, and the paths in `absent` are removed, for the duration of the block. In
    the student's own directory that would overwrite their work, so there the block runs in a copy.
    """
    lab = LabPaths.from_environment()  # noqa: TID251 - an entrance
    changes: dict[str, bytes | None] = dict.fromkeys(work_files(Path.cwd(), absent))
    for name, content in (files or {}).items():
        data = portable_data(os.fsencode(content))
        if data != read_file(Path(name)) or (name in executables and not os.access(name, os.X_OK)):
            changes[name] = data
    with ExitStack() as stack:
        if changes:
            if not is_disposable(Path.cwd(), lab):
                stack.enter_context(_in_a_copy(lab))
            stack.enter_context(_changed(changes, executables, absent, lab))
        variables = {name: os.fsdecode(value) for name, value in (environment or {}).items()}
        stack.enter_context(with_variables(variables))
        os.makedirs(cwd, exist_ok=True)
        with chdir(cwd):
            yield


def is_disposable(directory: Path, paths: LabPaths) -> bool:
    """Return whether a directory is the grader's, or the copy that plain papermill works in."""
    lab = lab_at(paths)
    is_copy = lab is not None and lab.is_temporary and directory.is_relative_to(lab.directory)
    return is_copy or is_grading()


def _mounted(lab: LabPaths) -> list[str]:
    """Return the paths that the lab's containers mount."""
    paths: list[str] = []
    for item in selected_inventory(lab).values():
        paths += item.binds
    return paths


@contextmanager
def _in_a_copy(lab: LabPaths) -> Iterator[None]:
    """Run the block in a copy of the directory. Only its new files reach the original."""
    original = Path.cwd()
    parent = Path(tempfile.mkdtemp(prefix="typed-", dir=scratch_directory()))
    copy = parent / original.name  # Compose names a project after its directory
    copy.mkdir()
    _copy_missing(original, copy)
    try:
        with chdir(copy):
            yield
    finally:
        _copy_missing(copy, original)
        if not any(is_within(path, [str(parent)]) for path in _mounted(lab)):
            shutil.rmtree(parent, ignore_errors=True)


def _copy_missing(source: Path, destination: Path) -> None:
    for name in work_files(source):
        if not os.path.lexists(destination / name):
            with suppress(OSError):  # a container may own it
                (destination / name).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy2(source / name, destination / name)


@contextmanager
def _changed(
    changes: Mapping[str, bytes | None],
    executables: Collection[str],
    absent: Collection[str],
    lab: LabPaths,
) -> Iterator[None]:
    """Write or delete files for the block. Then restore those that the block has not written."""
    paths = {name: Path(name).absolute() for name in changes}
    with ExitStack() as stack:
        for name, path in paths.items():
            with suppress(PermissionError):  # a container owns it
                previous = path.read_bytes() if path.is_file() else None
                was_executable = os.access(path, os.X_OK)
                _write(name, changes[name], is_executable=name in executables)
                stack.callback(_put_back, str(path), stamp(name), previous, was_executable)
        for directory in map(os.path.abspath, filter(os.path.isdir, absent)):
            if not any(is_within(path, [directory]) for path in _mounted(lab)):
                shutil.rmtree(directory, ignore_errors=True)
        yield
        _wait_for_readers(paths.values(), lab)


def _wait_for_readers(paths: Collection[Path], lab: LabPaths) -> None:
    """Wait until the containers that bind-mount these files are likely to have read them.

    `docker run -d` returns before its program has read anything, and the files are restored next.
    There is no event for the last read, so this waits until those containers have exited, or have
    used no CPU for `_START_S`.
    """
    previous: dict[str, int] = {}
    active_at = time.monotonic()

    def have_settled() -> bool:
        nonlocal previous, active_at
        try:
            cpu_times = _cpu_times_ns(paths, lab)
        except LabkitError:  # the lab is busy, or a container was removed meanwhile
            return False
        if cpu_times != previous:
            previous, active_at = cpu_times, time.monotonic()
        return not cpu_times or time.monotonic() - active_at >= _START_S

    wait_until(have_settled, _MAX_UNFINISHED_S, every_s=_POLL_S)


def _cpu_times_ns(paths: Collection[Path], lab: LabPaths) -> dict[str, int]:
    """Return the CPU time of each running container that mounts one of these files, by its ID."""
    times = {}
    for engine in running_engines(lab):
        for container in engine.get("/containers/json"):
            binds = [mount["Source"] for mount in container["Mounts"] if mount["Type"] == "bind"]
            if any(is_within(str(path), binds) for path in paths):
                query = {"stream": "0", "one-shot": "1"}
                stats = engine.get(f"/containers/{container['Id']}/stats", query)
                times[container["Id"]] = stats["cpu_stats"]["cpu_usage"]["total_usage"]
    return times


def _put_back(path: str, written: str, data: bytes | None, is_executable: bool) -> None:
    if stamp(path) == written:
        with suppress(PermissionError):
            _write(path, data, is_executable=is_executable)


def absolute(path: str) -> str:
    """Return a path as `$PWD/PATH` gives it."""
    return os.path.abspath(path)


def _write(path: str, data: bytes | None, *, is_executable: bool) -> None:
    """Give a file the content that it had for the student, or delete it."""
    file = Path(path)
    if data is None:
        file.unlink(missing_ok=True)
        return
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(data)
    file.chmod(0o755 if is_executable else 0o644)


@dataclass
class _Client:
    """A command that a replay has started. `status` is the exit status that the student got."""

    line: str
    status: int | None
    process: subprocess.Popen[bytes]
    output: IO[bytes]
    keyboard: int

    def wait(self, seconds: float) -> None:
        with suppress(subprocess.TimeoutExpired):
            self.process.wait(seconds)

    def finish(self) -> None:
        """Wait for the command, or interrupt it if the student did. Print the end of its output."""
        if self.status != INTERRUPTED:
            self.wait(_MAX_COMMAND_S)
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGINT)
            self.wait(_MAX_UNFINISHED_S)
        with self.output:
            self.output.seek(max(self.output.tell() - 2000, 0))
            print(self.output.read(2000).decode(errors="replace"), end="")
        if self.status == 0 and self.process.returncode != 0:
            raise CommandError(f"`{self.line}` succeeded in the terminal, but not in the replay")


_background: dict[str, _Client] = {}


def command(
    line: str,
    cwd: str,
    *,
    environment: Mapping[str, str] | None = None,
    stdin: bytes = b"",
    keys: Sequence[tuple[float, bytes]] = (),
    status: int | None = 0,
    seconds: float = 0.0,
    name: str = "",
) -> None:
    """Run `labkit LINE` or Helm as a process, the way in which it ran in a terminal.

    `status` is the exit status that the student got, or None if the command never ended. `keys` are
    typed into a pseudo-terminal, each after its pause in seconds. A command with a `name` or
    without a `status` is left running: this returns after about `seconds`, and `finish(name)` ends
    it. One that the student interrupted is interrupted after about `seconds`.

    Raises CommandError if it fails although the student's succeeded.
    """
    os.makedirs(cwd, exist_ok=True)
    program, *args = shlex.split(line)
    module = ["labkit.cli", program]
    if program == "helm":
        module = ["labkit.client.ownership.helm"]
        start_lessons_cluster([program, *args], Selection.from_environment())  # noqa: TID251 - an entrance
    output = tempfile.TemporaryFile()  # noqa: SIM115 - it lasts as long as the process
    with tempfile.TemporaryFile() as piped:
        piped.write(portable_data(stdin))
        piped.seek(0)
        keyboard, terminal = os.openpty() if keys else (-1, -1)
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", *module, *args],
            cwd=cwd,
            env={**ENVIRONMENT, **(environment or {})},
            stdin=terminal if keys else piped,
            stdout=terminal if keys else output,
            stderr=output,
        )
    client = _Client(line.strip(), status, process, output, keyboard)
    if keys:
        os.close(terminal)
        _attach(keyboard)
        _type(keyboard, keys)
    if name or status in (None, INTERRUPTED):
        client.wait(min(seconds + _START_S, _MAX_UNFINISHED_S))
    if name or status is None:
        _background[name or str(process.pid)] = client
    else:
        client.finish()


def finish(name: str, keys: Sequence[tuple[float, bytes]] = ()) -> None:
    """Type the remaining `keys` into the background command `name`, and end it.

    Raises CommandError if it fails although the student's succeeded.
    """
    if client := _background.pop(name, None):
        _type(client.keyboard, keys)
        client.finish()


def _attach(keyboard: int) -> None:
    """Wait until a command reads its terminal, and discard what it shows there."""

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


def _type(keyboard: int, keys: Sequence[tuple[float, bytes]]) -> None:
    previous = b"\r"
    with suppress(OSError):  # the command has ended
        for pause_s, data in keys:
            # Enter may start a program, and an editor tells Escape from an arrow key by time.
            if previous.endswith((b"\r", b"\n", b"\x1b")):
                time.sleep(min(max(pause_s, 0.1), _MAX_PAUSE_S))
            os.write(keyboard, data)
            previous = data
