"""The input and output of a command.

A command never prints. It writes to a `Surface`, which is a terminal, a notebook cell or an
in-memory buffer. `out` and `err` receive what the Docker CLI writes to stdout and stderr.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, field
from typing import Any, BinaryIO

from labkit.base.errors import CommandError
from labkit.base.output.sanitize import for_terminal
from labkit.commands.progress import plain_line

FOREGROUND_NOTICE = (
    "This cell waits until the container exits, and no other cell can run meanwhile. "
    "To run a container in the background, stop this one and add `-d`."
)


@dataclass(frozen=True, slots=True)
class Table:
    """A listing: `text` is exactly what Docker's client prints (with its newlines), `columns` and
    `rows` the same cells, `records` the fields by template name (`{{.Names}}`), one per row."""

    columns: tuple[str, ...]
    rows: list[tuple[str, ...]]
    text: str
    records: list[dict[str, Any]] = field(default_factory=list)

    @classmethod
    def aligned(
        cls,
        columns: tuple[str, ...],
        rows: Sequence[tuple[str, ...]],
        records: list[dict[str, Any]],
    ) -> Table:
        """Build a table with columns three spaces apart, as the Docker CLI does.

        Cells may hold any text, so terminal control characters are escaped.
        """
        cells = [tuple(map(for_terminal, row)) for row in rows]
        lines = [columns, *cells]
        widths = [max(len(line[index]) for line in lines) for index in range(len(columns))]
        text = "".join("   ".join(map(str.ljust, line, widths)).rstrip() + "\n" for line in lines)
        return cls(columns, cells, text, records)


class Surface:
    """The base class for a command's input and output, with the least capable defaults.

    Subclasses must implement `out` and `err`. Methods are called from one thread at a time.
    """

    redraws: bool = False
    """True if earlier output can be replaced, so that `activity` and `watch` redraw in place."""
    keep: bool = False
    """True if stdout is captured as a value instead of being displayed."""
    program: str = "docker"
    """The name of the docker command on this surface, for use in hints."""

    @property
    def is_read(self) -> bool:
        """Return whether stdout is displayed to the user, so that extra notes are useful."""
        return not self.keep

    @property
    def shows_advice(self) -> bool:
        """Return whether a person reads the output, outside an exam or an incident."""
        return False

    @property
    def stdin(self) -> BinaryIO | None:
        """The stream that `-i` and `-` read, or None if there is none."""
        return None

    @property
    def is_terminal(self) -> bool:
        """Return whether stdin and stdout are a terminal that supports raw mode (`-t`)."""
        return False

    @property
    def stdout_is_terminal(self) -> bool:
        """Return whether stdout is a terminal."""
        return False

    @property
    def stderr_is_terminal(self) -> bool:
        """Return whether stderr is a terminal."""
        return False

    @property
    def interactive(self) -> bool:
        """Return whether the user can answer a prompt."""
        return False

    @property
    def help_columns(self) -> int:
        """The width that help is wrapped to."""
        return 80

    @property
    def shows_colour(self) -> bool:
        """Return whether ANSI colours are displayed."""
        return self.stdout_is_terminal

    # -- text ------------------------------------------------------------------------------------

    def out(self, text: str) -> None:
        """Write text to stdout."""
        raise NotImplementedError

    def err(self, text: str) -> None:
        """Write text to stderr."""
        raise NotImplementedError

    def out_bytes(self, data: bytes) -> None:
        self.out(data.decode(errors="replace"))

    def err_bytes(self, data: bytes) -> None:
        self.err(data.decode(errors="replace"))

    def rich(self, text: str, html: str) -> None:
        """Write `text` to stdout, or show `html` in its place if the surface can."""
        del html
        self.out(text)

    def save_with_output(self, record: Mapping[str, object]) -> None:
        """Store JSON that is not shown with the command's output, if that is saved in a file."""

    def remark(self, text: str) -> None:
        """Write an informational line to stderr."""
        self.err(text)

    def hint(self, text: str) -> None:
        """Suggest a next step to the user, if the surface shows hints."""

    def error_hint(self, text: str) -> None:
        """Suggest a step after the command's final error. More specific advice may replace it."""
        self.hint(text)

    def note(self, text: str) -> None:
        """Say something about the command that is no part of its output, if the surface can."""

    def open_text(self, name: str, text: str, save: Callable[[str], str]) -> bool:
        """Open `text` in an editor that outlives the command; return False if there is no editor.

        `save` is called with the text on every save and returns a status message.
        """
        del name, text, save
        return False

    # -- listings and progress -------------------------------------------------------------------

    def table(self, table: Table) -> None:
        """Show a table; at least its text goes to stdout."""
        self.out(table.text)

    def refresh(self, table: Table) -> bool:
        """Replace the previous table. Return False if it is no longer displayed."""
        # Move the cursor home, clear each line to its end, then clear the rest of the screen.
        text = table.text.replace("\n", "\x1b[K\n")
        self.out(f"\x1b[H{text}\x1b[J")
        return True

    def watch(self, table: Table, *, is_over: bool) -> None:
        """Show a growing table, if the surface can redraw it."""

    def progress(self, message: Mapping[str, Any]) -> None:
        """Show one JSON progress message of a pull, push, build or load.

        `"stderr": True` is added where Docker's client writes it to stderr (during `run`).
        """
        (self.err if message.get("stderr") else self.out)(plain_line(message))

    def activity(self, rows: Sequence[Any] | None, text: str) -> None:
        """Show the progress of concurrent operations (compose.board.Row), if the surface can
        redraw.

        Passing None for `rows` closes the panel.
        """

    # -- user interaction ------------------------------------------------------------------------

    def ask(self, question: str, *, flag: str) -> str:
        """Prompt the user and return the answer without its newline.

        Raises CommandError if prompting is impossible; the message names `flag`, which skips the
        prompt.
        """
        self.out(question)
        raise CommandError(f"cannot prompt for input here; use {flag}", 1)

    def ask_secret(self, question: str, *, flag: str) -> str:
        """Prompt like `ask`, without echoing the input."""
        del question
        raise CommandError(f"cannot prompt for input here; use {flag}", 1)

    def terminal_size(self) -> tuple[int, int] | None:
        """Return rows and columns: zeros if the size is unknown, None without a terminal."""
        return None

    def raw_mode(self, resize: Callable[[int, int], None]) -> AbstractContextManager[None]:
        """Put the terminal in raw mode. `resize` is called with its size now and on every
        change.
        """
        del resize
        return nullcontext()

    @property
    def is_cell(self) -> bool:
        """Return whether the command runs in a notebook's cell, so that other cells wait for it."""
        return False

    def foreground(self) -> AbstractContextManager[None]:
        """Mark the wait for containers that were started without -d. A cell explains a long one."""
        return nullcontext()

    def forwarding(self, send: Callable[[str], None]) -> AbstractContextManager[None]:
        """Forward this process's signals to `send`, by name without the SIG prefix."""
        del send
        return nullcontext()

    @property
    def has_sessions(self) -> bool:
        """Return whether `open_session` can show a terminal."""
        return False

    def open_session(self, words: Sequence[str]) -> int | None:
        """Run `docker WORDS` in an interactive terminal; return its exit code, or None if
        unsupported.
        """
        del words
        return None

    def remember_compose_file(self, text: str) -> None:
        """Keep a valid Compose file that has no path, so that later commands can use it."""

    def close(self) -> None:
        """Finish the output and release the surface."""


class BufferSurface(Surface):
    """A surface that buffers output in memory, for tests, `$(docker …)` and other callers."""

    stdin: BinaryIO | None = None
    is_terminal: bool = False
    stdout_is_terminal: bool = False
    interactive: bool = False

    def __init__(self, *, stdin: BinaryIO | None = None, answers: list[str] | None = None) -> None:
        self.stdin = stdin
        self.interactive = answers is not None
        self.tables: list[Table] = []
        self.hints: list[str] = []
        self._answers = list(answers or [])
        self._out = bytearray()
        self._err = bytearray()

    @property
    def stdout(self) -> str:
        return self._out.decode(errors="replace")

    @property
    def stderr(self) -> str:
        return self._err.decode(errors="replace")

    def out(self, text: str) -> None:
        self._out += text.encode(errors="surrogateescape")

    def err(self, text: str) -> None:
        self._err += text.encode(errors="surrogateescape")

    def out_bytes(self, data: bytes) -> None:
        self._out += data

    def err_bytes(self, data: bytes) -> None:
        self._err += data

    def table(self, table: Table) -> None:
        self.tables.append(table)
        self.out(table.text)

    def hint(self, text: str) -> None:
        self.hints.append(text)

    def ask(self, question: str, *, flag: str) -> str:
        self.out(question)
        if not self._answers:
            raise CommandError(f"cannot prompt for input here; use {flag}", 1)
        return self._answers.pop(0)
