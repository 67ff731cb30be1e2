"""The surface of `labkit docker …`: the process's own stdin, stdout and stderr."""

from __future__ import annotations

import contextlib
import io
import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any, BinaryIO

from labkit.base.errors import CommandError, LabkitError
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT
from labkit.commands.progress import bar, plain_line
from labkit.commands.surface import FOREGROUND_NOTICE, Surface

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.client.selection import Selection


IN_CELL_VARIABLE = "LABKIT_IN_CELL"
"""Set for a notebook's `!` lines. Their stdin is a terminal, but one that gets no keystrokes."""
_USE_MAGIC = "a line that begins with ! cannot read what you type: write %docker or %kubectl"
_FOREGROUND_NOTICE_DELAY_S = 5.0
_FORWARDED = ("SIGTERM", "SIGHUP", "SIGQUIT", "SIGUSR1", "SIGUSR2", "SIGALRM", "SIGCONT")

SHARED_COMMANDS = """
    capture chaos clock control doctor down drill env exam kube load logs nodes project raft
    repair report reset review source status tools trash up view
"""
"""The commands that both `%lab` and `labkit` have."""


class TerminalSurface(Surface):
    """A surface on the process's standard streams, which behaves like the Docker CLI.

    Progress is redrawn in place on a terminal and printed as plain lines elsewhere. `raw_mode`
    connects the terminal to a container's TTY.
    """

    program = "labkit docker"

    def __init__(self) -> None:
        self._progress_rows: dict[str, int] = {}
        self._out = sys.stdout.buffer
        self._err = sys.stderr.buffer
        self.hinted = False
        self.was_raw = False
        """True after an interactive session, whose output says nothing about the command line."""
        self._is_in_cell = IN_CELL_VARIABLE in ENVIRONMENT and os.isatty(0)

    @property
    def stdin(self) -> BinaryIO | None:
        if self._is_in_cell:
            return io.BytesIO()
        return sys.stdin.buffer if sys.stdin is not None else None

    @property
    def is_terminal(self) -> bool:
        return sys.stdin is not None and sys.stdin.isatty() and not self._is_in_cell

    @property
    def is_read(self) -> bool:
        return self.stdout_is_terminal

    @property
    def stdout_is_terminal(self) -> bool:

        return self._out.isatty()

    @property
    def stderr_is_terminal(self) -> bool:
        return self._err.isatty()

    @property
    def interactive(self) -> bool:
        return self.is_terminal

    @property
    def help_columns(self) -> int:
        """The width help is wrapped to: that of the terminal on stdin, as Docker's client does."""
        rows, columns = self.terminal_size()
        return columns if rows or columns else 80

    def terminal_size(self) -> tuple[int, int]:
        """Return the terminal's rows and columns, or zeros without a terminal."""
        try:
            size = os.get_terminal_size(0)
        except OSError:
            return 0, 0
        return size.lines, size.columns

    def out(self, text: str) -> None:
        self.out_bytes(text.encode(errors="surrogateescape"))

    def err(self, text: str) -> None:
        self.err_bytes(text.encode(errors="surrogateescape"))

    def out_bytes(self, data: bytes) -> None:
        try:
            self._out.write(data)
            self._out.flush()
        except BrokenPipeError:
            # The pipe was closed. Python would flush again at exit and print a second error.
            devnull = os.open(os.devnull, os.O_WRONLY | os.O_CLOEXEC)
            os.dup2(devnull, self._out.fileno())
            os.close(devnull)
            raise

    def err_bytes(self, data: bytes) -> None:
        self._out.flush()
        self._err.write(data)
        self._err.flush()

    def hint(self, text: str) -> None:
        """Print a hint only if stderr is a terminal, so that scripts see the same stderr as with
        Docker.
        """
        self.hinted = True
        if self._err.isatty():
            self.err(f"({text})\n")

    def note(self, text: str) -> None:
        """Print a note to stderr, unless that is captured with stdout, as by `ids = !docker …`."""
        if self._err.isatty() or not os.path.sameopenfile(1, 2):
            self.err(f"({text})\n")

    def ask(self, question: str, *, flag: str) -> str:
        if self._is_in_cell:
            raise CommandError(f"cannot prompt for input here; use {flag}", hint=_USE_MAGIC)
        if sys.stdin is None:
            self.out(question)
            raise CommandError(f"cannot prompt for input here; use {flag}")
        try:
            self.out(question)  # inside the try: Ctrl-C can arrive as soon as the prompt appears
            return sys.stdin.readline().rstrip("\n")
        except KeyboardInterrupt:
            # The Docker CLI ends the line and treats Ctrl-C as "no".
            self.out("\n")
            raise CommandError("", 0) from None

    def ask_secret(self, question: str, *, flag: str) -> str:
        """Prompt without echoing the input. Raises CommandError without a terminal."""
        import getpass

        if not self.is_terminal:
            raise CommandError(f"cannot prompt for input here; use {flag}")
        return getpass.getpass(question)

    def progress(self, message: Mapping[str, Any]) -> None:
        write = self.err if message.get("stderr") else self.out
        target = self._err if message.get("stderr") else self._out
        identifier = message.get("id") or ""
        if not target.isatty() or IN_CELL_VARIABLE in ENVIRONMENT or "stream" in message:
            write(plain_line(message))
            return
        status = for_terminal(str(message.get("status", "")))
        line = f"{identifier}: {status}" if identifier else status
        detail = message.get("progressDetail") or {}
        columns = self.terminal_size()[1] or 80
        progress_bar = bar(detail, columns)
        line += f" {progress_bar}" if progress_bar else ""
        if not identifier or "progressDetail" not in message:
            self._progress_rows.clear()
            write(f"{line}\n")
            return
        row = self._progress_rows.get(identifier)
        if row is None:
            self._progress_rows[identifier] = len(self._progress_rows)
            write(f"{line}\n")
            return
        up = len(self._progress_rows) - row
        write(f"\x1b[{up}A\r\x1b[2K{line[: columns - 1]}\r\x1b[{up}B")

    @property
    def is_cell(self) -> bool:
        return self._is_in_cell

    @contextlib.contextmanager
    def foreground(self) -> Iterator[None]:
        """Explain a long wait on a notebook's `!` line."""
        import threading

        notice = f"{FOREGROUND_NOTICE} The toolbar's stop button ends it."
        timer = threading.Timer(_FOREGROUND_NOTICE_DELAY_S, self.note, [notice])
        if self._is_in_cell:
            timer.start()
        try:
            yield
        finally:
            timer.cancel()

    @contextlib.contextmanager
    def forwarding(self, send: Callable[[str], None]) -> Iterator[None]:
        """Forward this process's signals to `send`, by name without SIG, as the Docker CLI does.

        SIGINT is not forwarded: it arrives as KeyboardInterrupt.
        """
        import signal
        import threading

        def forward(number: int, _frame: object) -> None:
            send(signal.Signals(number).name.removeprefix("SIG"))

        if threading.current_thread() is not threading.main_thread():
            yield
            return
        numbers = [signal.Signals[name] for name in _FORWARDED]
        previous_handlers = {number: signal.signal(number, forward) for number in numbers}
        try:
            yield
        finally:
            for number, handler in previous_handlers.items():
                signal.signal(number, handler)

    @contextlib.contextmanager
    def raw_mode(self, resize: Callable[[int, int], None]) -> Iterator[None]:
        """Put the terminal in raw mode. `resize` is called with its size now and on every
        change.
        """
        import signal
        import termios
        import tty

        if not self.is_terminal:
            yield
            return
        self.was_raw = True
        descriptor = sys.stdin.fileno()
        saved_attributes = termios.tcgetattr(descriptor)

        def send_size(*_: object) -> None:
            rows, columns = self.terminal_size()
            if rows and columns:
                resize(rows, columns)

        previous = signal.signal(signal.SIGWINCH, send_size)
        try:
            tty.setraw(descriptor)
            send_size()
            yield
        finally:
            signal.signal(signal.SIGWINCH, previous)
            termios.tcsetattr(descriptor, termios.TCSADRAIN, saved_attributes)


def _for_terminal(hint: str) -> str:
    """Spell the magics in a hint as `labkit` commands, where there are such."""
    shared = "|".join(SHARED_COMMANDS.split())
    prefix = rf"%lab (?=(?:{shared})\b)|%(?=(?:compose|docker|host|kubectl|swarm)\b)"
    return re.sub(prefix, "labkit ", hint)


def print_error(error: LabkitError, program: str) -> int:
    """Print an error and its hint to stderr, and return its exit code."""
    print(f"{program}: {error.message}", file=sys.stderr)
    if error.hint:
        print(f"  next: {_for_terminal(error.hint)}", file=sys.stderr)
    return error.exit_code


def resume_lesson(paths: LabPaths) -> None:
    """Resume the lesson's lab that this shell has selected, if any. Raises LabkitError."""
    if paths != paths.own:  # other commands do not pay for these imports
        from labkit.client.lesson_labs import hold
        from labkit.records.labs.labs import lab_at

        if lab := lab_at(paths):
            hold(lab)


def run_for_lab(
    name: str,
    work: Callable[[LabClient, TerminalSurface], int],
    selection: Selection,
    *,
    timeout_s: float | None = None,
) -> int:
    """Run `labkit NAME …` in a terminal, starting the lab if needed and printing any error."""
    from labkit.client import LabClient, ensure_daemon

    lab = LabClient(selection, timeout_s=timeout_s)
    lab.wake = partial(ensure_daemon, selection.paths)
    surface = TerminalSurface()
    try:
        if not {"-h", "--help"} & set(sys.argv):
            resume_lesson(selection.paths)
        return work(lab, surface)
    except LabkitError as error:
        return print_error(error, f"labkit {name}")
