"""The Surface that writes a command's output to a notebook cell.

Text streams live to the cell's stdout and stderr; a listing becomes an HTML table whose plain-text
fallback is what Docker's client prints; a pull becomes one bar per layer. When the magic's value is
assigned, stdout and listings are kept instead of shown; errors are shown either way.
"""

from __future__ import annotations

import contextlib
import contextvars
import os
import re
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Mapping, Sequence
from html import escape
from typing import TYPE_CHECKING, Any, BinaryIO

from labkit.base.errors import CommandError
from labkit.base.output.cell_phase import Phase, phase
from labkit.commands.advice import OUTPUT_CHARACTERS_MAX
from labkit.commands.surface import FOREGROUND_NOTICE, Surface, Table
from labkit.jupyter.magics.layers import LayerBars, StepBar
from labkit.jupyter.magics.results import Lines, Rows
from labkit.jupyter.magics.stream import BoundedText
from labkit.jupyter.magics.tables import table_html
from labkit.lessons.cells.kernel_selection import set_variables
from labkit.lessons.cells.statuses import hold_advice
from labkit.records.exam_journal import STEP_VARIABLE, note
from labkit.records.grader_mode import is_grading
from labkit.records.help_policy import Help
from labkit.views.common.output import show
from labkit.views.common.style import as_code, note_html, with_style

if TYPE_CHECKING:
    from labkit.client.selection import Selection
    from labkit.commands.compose.output.progress import ProgressRow
    from labkit.jupyter.magics.stats_chart import StatsChart


_KEPT_CHARACTERS = 32_000_000
_REDRAW_EVERY_S = 0.1
_FOREGROUND_NOTICE_DELAY_S = 2.0
_STOP_BUTTON = (
    "<button class='lkp-button' "
    "data-commandlinker-command='notebook:interrupt-kernel'>Stop the container</button>"
)
_LONGEST_VARIABLE = 100_000  # Linux limits a variable to 128 KiB


class NotebookSurface(Surface):
    """A surface for a cell. With `keep`, stdout is captured for the caller."""

    stdin: BinaryIO | None = None
    redraws = True
    # The command prefix used in hints.
    program = "%docker"

    def __init__(
        self,
        selection: Selection,
        *,
        stdin: BinaryIO | None = None,
        keep: bool = False,
        can_ask: Callable[[], bool] = lambda: False,
        display: Callable[..., None] = show,
    ) -> None:
        self._selection = selection
        self.stdin = stdin
        self.keep = keep
        self._can_ask = can_ask
        self._display = display
        self._tables: list[Table] = []
        self._kept: list[str] = []
        self._kept_characters = 0
        self._kept_cut = 0
        self._err_text: list[str] = []
        self._last: str | None = None
        self._tail = ""
        self.deferred_hint = ""
        self.hinted = False
        self.ran_in_foreground = False
        self._note_name: str | None = None
        self._out = BoundedText(self._to_stdout, self._note)
        self._err = BoundedText(self._to_stderr, self._note)
        self._bars: LayerBars | None = None
        self._bars_name = ""
        self._bars_kept = False
        self._bars_drawn_at = 0.0
        self._phase: Phase | None = None
        self._phase_scope = contextlib.ExitStack()
        self._chart: StatsChart | None = None
        self._chart_name = ""
        self._watched_name = ""
        self._steps = StepBar()
        self._steps_name = ""
        self._activity_name = ""

    @property
    def interactive(self) -> bool:
        return self._can_ask()

    @property
    def said(self) -> str:
        """Return the end of stdout and stderr, for advice."""
        return self._tail

    def _remember(self, text: str) -> None:
        self._tail = (self._tail + text)[-OUTPUT_CHARACTERS_MAX:]

    # -- text ----------------------------------------------------------------------------------

    def out(self, text: str) -> None:
        self._end_bars()
        self._remember(text)
        if self.keep:
            self._keep_text(text)
        else:
            self._out.feed(text)

    def out_bytes(self, data: bytes) -> None:
        self._end_bars()
        self._remember(data[-OUTPUT_CHARACTERS_MAX:].decode(errors="replace"))
        if self.keep:
            self._keep_text(data.decode(errors="replace"))
        else:
            self._out.feed_bytes(data)

    def err(self, text: str) -> None:
        self._end_bars()
        if len(self._err_text) < 1000:
            self._err_text.append(text)
        self._remember(text)
        self._err.feed(text)

    def err_bytes(self, data: bytes) -> None:
        self._end_bars()
        if len(self._err_text) < 1000:
            self._err_text.append(data.decode(errors="replace"))
        self._remember(data[-OUTPUT_CHARACTERS_MAX:].decode(errors="replace"))
        self._err.feed_bytes(data)

    def rich(self, text: str, html: str) -> None:
        if self.keep:
            self.out(text)
            return
        self._flush()
        self._display(text.rstrip("\n"), html)

    def save_with_output(self, record: Mapping[str, object]) -> None:
        from IPython.core.getipython import get_ipython

        shell = get_ipython()
        if shell is not None and hasattr(shell, "kernel"):
            shell.display_pub.publish({"text/plain": ""}, metadata={"labkit": dict(record)})

    def hint(self, text: str) -> None:
        """Show a hint about what to try after an error."""
        self.hinted = True
        if hold_advice(text):
            return
        self._flush()
        self._display(
            f"try next: {text}",
            with_style(f"<span class='lk-next'><b>try next:</b> {as_code(text)}</span>"),
        )

    def error_hint(self, text: str) -> None:
        """Keep the hint for `Notebook.guard`, which shows it unless it has better advice."""
        self.deferred_hint = text

    def note(self, text: str) -> None:
        if not self.keep:
            self._flush()
            html = re.sub(
                r"https?://localhost:\d+/",
                r"<a href='\g<0>' target='_blank'>\g<0></a>",
                as_code(text),
            )
            self._display(f"({text})\n", note_html(html))

    @property
    def shows_advice(self) -> bool:
        return self.is_read and self._selection.help.allows(Help.DIAGNOSIS)

    @property
    def is_cell(self) -> bool:
        return True

    @contextlib.contextmanager
    def foreground(self) -> Iterator[None]:
        """Show a notice with a stop button while a container holds the cell."""
        self.ran_in_foreground = True
        name, shown = f"labkit-{uuid.uuid4().hex}", threading.Event()

        def show_notice() -> None:
            html = f"<span class='lk-next'>{as_code(FOREGROUND_NOTICE)} {_STOP_BUTTON}</span>"
            self._display(FOREGROUND_NOTICE, with_style(html), name=name)
            shown.set()

        # The copied context attributes the notice to this cell.
        timer = threading.Timer(
            _FOREGROUND_NOTICE_DELAY_S, contextvars.copy_context().run, [show_notice]
        )
        if self.interactive:
            timer.start()
        try:
            yield
        finally:
            timer.cancel()
            if timer.is_alive():
                timer.join()
            if shown.is_set():
                self._display("", name=name, update=True)

    def open_text(self, name: str, text: str, save: Callable[[str], str]) -> bool:
        from labkit.views.common.display import has_frontend

        if not has_frontend():
            return False
        from labkit.jupyter.magics.editor import open_tab

        self._flush()
        open_tab(name, text, save)
        return True

    def _keep_text(self, text: str) -> None:
        room = _KEPT_CHARACTERS - self._kept_characters
        self._kept.append(text[:room])
        self._kept_characters += min(room, len(text))
        self._kept_cut += max(0, len(text) - room)

    def _to_stdout(self, text: str) -> None:
        self._write("stdout", text)

    def _to_stderr(self, text: str) -> None:
        self._write("stderr", text)

    def _write(self, name: str, text: str) -> None:
        # The kernel buffers each stream for itself; flushing at a change keeps them in order.
        if self._last not in (None, name):
            self._flush()
        self._last = name
        getattr(sys, name).write(text)

    def _flush(self) -> None:
        sys.stdout.flush()
        sys.stderr.flush()

    def _note(self, text: str) -> None:
        """Update the status line that is shown while output is being omitted."""
        fresh = self._note_name is None
        if self._note_name is None:
            self._flush()
            self._note_name = f"labkit-{uuid.uuid4().hex}"
        html = with_style(f"<span class='lk-note'>{escape(text)}</span>")
        self._display(text, html, name=self._note_name, update=not fresh)

    # -- listings, progress, questions ---------------------------------------------------------

    def table(self, table: Table) -> None:
        self._end_bars()
        if self.keep:
            self._tables.append(table)
            return
        self._flush()
        self._last = None
        self._display(table.text, table_html(table))

    def refresh(self, table: Table) -> bool:
        """Show the next sample of a continuous listing and return whether to continue.

        A non-interactive notebook shows it once.
        """
        self._end_bars()
        if self.keep or not self.interactive:
            self.table(table)
            if not self.keep:
                self._note("shown once: this notebook is not interactive")
            return False
        fresh = self._chart is None
        if self._chart is None:
            from labkit.jupyter.magics.stats_chart import StatsChart

            self._flush()
            self._chart = StatsChart()
            self._chart_name = f"labkit-{uuid.uuid4().hex}"
        self._chart.feed(table)
        self._display(self._chart.text, self._chart.html(), name=self._chart_name, update=not fresh)
        return True

    def watch(self, table: Table, *, is_over: bool) -> None:
        """Redraw a growing listing in place; once it is over, it is the result."""
        self._end_bars()
        if self.keep:
            if is_over:
                self._tables.append(table)
            return
        fresh = not self._watched_name
        if fresh:
            self._flush()
            self._last = None
            self._watched_name = f"labkit-{uuid.uuid4().hex}"
        self._display(table.text, table_html(table), name=self._watched_name, update=not fresh)

    def remark(self, text: str) -> None:
        """Handle a stderr line; one that announces a pull is shown as the pull's first line."""
        self._err_text.append(text)
        self.progress({"status": text.rstrip("\n"), "stderr": True})

    def progress(self, message: Mapping[str, Any]) -> None:
        if "stream" in message and not message.get("id"):
            # Write build output to the cell's text, where it stays in order.
            self._build_words(str(message["stream"]), bool(message.get("stderr")))
            return
        if self._bars is None:
            self._bars = LayerBars()
            self._bars_name = ""
            # The pull progress of `docker run` is not part of the value that an assignment
            # captures.
            self._bars_kept = self.keep and not message.get("stderr")
        self._bars.feed(message)
        self._report_phase("Transferring the image", self._bars.amount)
        now = time.monotonic()
        if not self._bars_kept and now - self._bars_drawn_at >= _REDRAW_EVERY_S:
            self._bars_drawn_at = now
            self._draw_bars()

    def _report_phase(self, title: str, detail: str) -> None:
        if self._phase is None:
            self._phase = self._phase_scope.enter_context(phase(title))
        self._phase.title, self._phase.detail = title, detail

    def _end_phase(self) -> None:
        self._phase_scope.close()
        self._phase = None

    def _build_words(self, text: str, is_error: bool) -> None:
        if not self.keep and self._steps.feed(text):
            self._end_bars()
            self._report_phase("Building the image", text.strip())
            if self._steps.is_over:
                self._end_phase()
            fresh = not self._steps_name
            if fresh:
                self._flush()
                self._steps_name = f"labkit-{uuid.uuid4().hex}"
            self._display("", self._steps.html(), name=self._steps_name, update=not fresh)
        (self.err if is_error else self.out)(text)

    def activity(self, rows: Sequence[ProgressRow] | None, text: str) -> None:
        """Update the progress panel. None closes it, so the next call opens a new one."""
        if rows is None:
            self._activity_name = ""
            return
        from labkit.jupyter.magics.activity import activity_html

        fresh = not self._activity_name
        if fresh:
            self._end_bars()
            self._flush()
            self._activity_name = f"labkit-{uuid.uuid4().hex}"
        self._display(text, activity_html(rows), name=self._activity_name, update=not fresh)

    def remember_compose_file(self, text: str) -> None:
        """Store a cell's valid Compose file as the default for later commands."""
        from labkit.commands.compose.invocation import CELL_VARIABLE

        if len(text) < _LONGEST_VARIABLE:
            set_variables({CELL_VARIABLE: text})

    @property
    def shows_colour(self) -> bool:
        """True for cell output, which renders ANSI colours; False if the output is captured."""
        return not self.keep

    @property
    def has_sessions(self) -> bool:
        from labkit.jupyter.magics.terminal import find_server

        return self.interactive and not self.keep and find_server() is not None

    def open_session(self, words: Sequence[str]) -> int | None:
        """Open an interactive terminal for `docker WORDS`. Return None if that is impossible."""
        if self.keep or self.stdin is not None:
            return None
        from labkit.commands.docker.container.session import DETACH_KEYS
        from labkit.jupyter.magics.terminal import open_terminal

        return open_terminal(words, DETACH_KEYS, self, self._selection)

    def _draw_bars(self) -> None:
        assert self._bars is not None
        fresh = not self._bars_name
        if fresh:
            self._flush()
            self._bars_name = f"labkit-{uuid.uuid4().hex}"
        self._display(self._bars.text, self._bars.html(), name=self._bars_name, update=not fresh)

    def _end_bars(self) -> None:
        if self._bars is None:
            return
        if self._bars_kept:
            self._keep_text(self._bars.text)
        else:
            self._draw_bars()
        self._bars = None
        self._end_phase()

    def ask(self, question: str, *, flag: str) -> str:
        """Prompt for input. A yes or no is saved with the cell, and the grader repeats it."""
        from IPython.core.getipython import get_ipython

        if is_grading():
            from labkit.grading.replay.confirmations import next_reply

            if (saved := next_reply(question)) is not None:
                return saved
        reply = self._ask(question, flag, input)
        shell = get_ipython()
        is_confirmation = reply.strip().lower() in ("y", "yes", "n", "no", "")
        if shell is not None and hasattr(shell, "kernel") and is_confirmation:
            self.save_with_output({"question": question, "reply": reply})
            note(
                "reply",
                os.getenv(STEP_VARIABLE),
                paths=self._selection.paths,
                question=question,
                reply=reply,
            )
        return reply

    def _ask(self, question: str, flag: str, read: Callable[[str], str]) -> str:
        self._end_bars()
        self._flush()
        refusal = CommandError(
            f"cannot ask {question.strip()!r}: this notebook is not interactive",
            1,
            hint=f"answer it in the command: {flag}",
        )
        if not self._can_ask():
            raise refusal
        try:
            return read(question)
        except (EOFError, NotImplementedError) as error:
            raise refusal from error

    def ask_secret(self, question: str, *, flag: str) -> str:
        """Prompt for input without echoing it."""
        import getpass

        return self._ask(question, flag, getpass.getpass)

    # -- the end -------------------------------------------------------------------------------

    def close(self) -> None:
        """Flush all pending output."""
        self._end_bars()
        self._end_phase()
        self._out.close()
        self._err.close()
        # Flush stderr, so that the next command's output does not appear before it.
        if self._last == "stderr":
            self._flush()

    def result(self, exit_code: int) -> Rows | Lines:
        """Return the captured result: the rows of a single listing, or the output lines."""
        if self._kept_cut:
            self.err(f"[{self._kept_cut} characters of the output were not kept]\n")
        text = "".join(self._kept)
        if len(self._tables) == 1 and not text:
            return Rows(self._tables[0])
        text = "".join(table.text for table in self._tables) + text
        return Lines(text, stderr="".join(self._err_text), exit_code=exit_code)
