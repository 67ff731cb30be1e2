"""Execution of a magic's line, shared by `%docker`, `%host` and the other magics.

A failure prints Docker's message, a hint and the exit code, and does not raise. Only an interrupt
raises, so that the rest of the cell does not run.
"""

from __future__ import annotations

import contextlib
import contextvars
import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterator, Mapping
from types import FrameType
from typing import TYPE_CHECKING, NoReturn

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.lab.shell import run_shell
from labkit.commands.surface import BufferSurface, Surface
from labkit.jupyter.magics.assignment import caller_locals
from labkit.jupyter.magics.grammar import MagicLine, parse, substitute_text
from labkit.jupyter.magics.outdated_kernel import RESTART_ADVICE, is_outdated
from labkit.jupyter.magics.results import Lines, Rows
from labkit.jupyter.magics.session import KernelSession
from labkit.jupyter.magics.surface import NotebookSurface
from labkit.lessons.cells.kernel_selection import set_variables
from labkit.lessons.cells.lesson_targets import follow_choice
from labkit.lessons.cells.pipeline import Pipeline, pipeline_of
from labkit.lessons.cells.statuses import report_status, running_magic
from labkit.views.common.output import show
from labkit.views.common.style import note_html

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.client import Client, LabClient
    from labkit.client.selection import Selection


_INTERRUPTED = 130
_INTERRUPT_NOTICE_DELAY_S = 1.5
_INTERRUPT_RETRY_S = 0.05


class Interrupted(KeyboardInterrupt):
    """The stop button was pressed. Shown as one line; the cell ends here."""

    def _render_traceback_(self) -> list[str]:
        return ["interrupted: the signal went to the command; the kernel lives on"]


class ForegroundInterrupted(Interrupted):
    """The stop button ended a container that held the cell. The tutor shows `retry_advice`."""

    retry_advice = "A container in the foreground holds the cell until it exits: add `-d`."

    def _render_traceback_(self) -> list[str]:
        return ["interrupted while a container ran in the foreground"]


def docker_main(words: list[str] | tuple[str, ...], client: Client, surface: Surface) -> int:
    """Run Docker's command line in this process."""
    from pathlib import Path

    from labkit.commands.docker_cli import main

    return main(list(words), client=client, surface=surface, cwd=Path.cwd())


class NotebookKernel:
    """The kernel as one magic line sees it: its variables, its stdin, its selection."""

    def __init__(
        self, shell: InteractiveShell, session: KernelSession, selection: Selection
    ) -> None:
        self.shell = shell
        self.session = session
        self.selection = selection
        self.words: tuple[str, ...] = ()  # the arguments of the last parsed line
        self.exit_code = 0  # of the last command
        self._unfilled = ""

    @property
    def namespace(self) -> Mapping[str, object]:
        """The notebook's variables, with those of the function that calls the magic on top."""
        return {**self.shell.user_ns, **caller_locals()} if self.shell is not None else {}

    @property
    def pipeline(self) -> Pipeline:
        """The stages that run this notebook's cells."""
        return pipeline_of(self.shell)

    def docker(self) -> Client:
        """Return a client of the selected engine, which is started if it is the lab's."""
        return self.session.docker(self.selection)

    def lab(self) -> LabClient:
        """Return a client of labkit's own API. Raises Unavailable if the lab cannot start."""
        return self.session.lab(self.selection)

    def ensure_lab(self) -> None:
        """Start the lab if necessary. Raises Unavailable."""
        self.session.ensure(self.selection.paths)

    def can_ask(self) -> bool:
        """Return whether this cell can read input, which it cannot under papermill."""
        kernel = getattr(self.shell, "kernel", None)
        if kernel is not None:
            return bool(getattr(kernel, "_allow_stdin", False))
        return sys.stdin is not None and sys.stdin.isatty()

    def parse(self, text: str) -> MagicLine:
        """Read a line with this notebook's variables and commands."""
        self.words = ()
        with contextlib.suppress(FileNotFoundError):
            set_variables({"PWD": os.getcwd()})  # as a shell does after `cd`
        line = parse(text, namespace=self.namespace, run=self.substitute)
        self.words, self._unfilled = line.words, line.unfilled
        return line

    def run_shell(self, script: str, surface: Surface, *, stdin: bytes | None = None) -> int:
        """Run a line of sh with this line's selection, and return its exit status."""
        return run_shell(script, surface, stdin=stdin, selection=self.selection)

    def substitute(self, command: str) -> str:
        """Run `command` and return its stdout for `$(command)`. Its stderr is shown."""
        if command in ("pwd", "PWD"):  # macOS finds programs in any letter case
            return os.getcwd()
        line = self.parse(command)
        surface = BufferSurface()
        if line.words[:1] == ("docker",) and not line.tail:
            docker_main(line.words[1:], self.docker(), surface)
        else:
            self.run_shell(substitute_text(command, self.namespace), surface)
        if surface.stderr:
            sys.stderr.write(surface.stderr)
        return surface.stdout

    def guard(
        self,
        work: Callable[[NotebookSurface], int],
        *,
        keep: bool,
        stdin: bytes | None = None,
        advisor: Callable[[str], str | None] = lambda _: None,
    ) -> Rows | Lines | None:
        """Run `work` on a surface and report failures. Return the output if `keep` is set.

        After a failure, `advisor` gets the error's text and may return advice.
        """
        from io import BytesIO

        follow_choice(self.shell, self.selection)
        surface = NotebookSurface(
            self.selection,
            stdin=None if stdin is None else BytesIO(stdin),
            keep=keep,
            can_ask=self.can_ask,
        )
        interrupts: list[int] = []
        try:
            with _counting_interrupts(interrupts, surface):
                code = _run_with_last_handler(work, surface)
        except LabkitError as error:
            surface.err(f"{error.message}\n")
            if error.hint:
                surface.hint(error.hint)
            code = error.exit_code
        except KeyboardInterrupt:
            surface.close()
            self._remember(_INTERRUPTED)
            self._stop(surface)
        surface.close()
        self._remember(code)
        if interrupts:
            self._stop(surface)  # already handled; skip the rest of the cell
        if code:
            self._advise(surface, advisor)
        if unfilled := self._unfilled:
            self._unfilled = ""
            surface.hint(
                f"in single quotes, `{unfilled}` stays text. For Python's value, use double quotes"
            )
        if code:
            show(f"exit code {code}", note_html(f"exit code <b>{code}</b>", bad=True))
        return surface.result(code) if keep else None

    def _stop(self, surface: NotebookSurface) -> NoReturn:
        if not surface.ran_in_foreground:
            raise Interrupted from None
        from labkit.commands.advice.remarks import run_detached

        surface.hint(run_detached(self.words))
        raise ForegroundInterrupted from None

    def show_or_explain(self, make: Callable[[], object]) -> None:
        """Display the result of `make`, reporting errors as for any command."""

        def work(_: NotebookSurface) -> int:
            from IPython.display import display

            display(make())
            return 0

        self.guard(work, keep=False)

    def _advise(self, surface: NotebookSurface, advisor: Callable[[str], str | None]) -> None:
        """Show the most specific hint for the error, unless the command has shown one."""
        from labkit.commands.advice.messages import advise_unasked
        from labkit.commands.advice.remarks import split_folder

        if surface.hinted and not surface.deferred_hint:
            return
        error = surface.said
        advice = split_folder(self.words, os.getcwd()) or advisor(error)
        advice = (
            advice
            or surface.deferred_hint
            or advise_unasked(error, self._names, self.selection.help)
        )
        if advice:
            surface.hint(advice)

    def _names(self, kind: str) -> list[str]:
        """Return existing names for spelling suggestions, or none if the lab is unreachable."""
        from labkit.commands.docker_cli import existing_names

        if kind == "catalog":
            with contextlib.suppress(LabkitError, OSError, KeyError, TypeError):
                catalog = self.lab().json("GET", "/v1/catalog")
                return [
                    str(entry["name"]) if isinstance(entry, Mapping) else str(entry)
                    for entry in catalog
                ]
            return []
        with contextlib.suppress(LabkitError, OSError):
            return existing_names(kind, self.docker())
        return []

    def _remember(self, code: int) -> None:
        self.exit_code = code
        report_status(running_magic(), code)
        if self.shell is not None:
            self.shell.user_ns["_exit_code"] = code


def _run_with_last_handler(work: Callable[[NotebookSurface], int], surface: NotebookSurface) -> int:
    """Run `work`; an unexpected exception becomes a LabkitError, unless a cell's code raised it."""
    try:
        return work(surface)
    except (LabkitError, SyntaxError):
        raise
    except Exception as error:
        frames = traceback.walk_tb(error.__traceback__)
        if any(frame.f_globals.get("__name__") == "__main__" for frame, _ in frames):
            raise  # the learner needs the traceback of their own Python
        if is_outdated():
            raise CommandError(RESTART_ADVICE) from None
        from labkit.commands.unexpected import report_unexpected

        raise report_unexpected(error) from None


@contextlib.contextmanager
def _counting_interrupts(seen: list[int], surface: NotebookSurface) -> Iterator[None]:
    """Record each SIGINT before calling the current handler, which may handle it silently."""
    if threading.current_thread() is not threading.main_thread():
        yield
        return
    handler = signal.getsignal(signal.SIGINT)
    if not callable(handler):
        yield
        return

    def note(number: int, frame: FrameType | None) -> None:
        seen.append(number)
        if len(seen) == 1 and not surface.ran_in_foreground:
            # The copied context attributes the remark to this cell.
            context = contextvars.copy_context()
            timers.append(
                threading.Timer(_INTERRUPT_NOTICE_DELAY_S, context.run, [_show_still_running])
            )
            timers[0].daemon = True
            timers[0].start()
        if not _is_importing(frame):
            handler(number, frame)
            return
        # A package whose import was interrupted can stay broken until the kernel restarts.
        arguments = (threading.get_ident(), number)
        timers.append(threading.Timer(_INTERRUPT_RETRY_S, signal.pthread_kill, arguments))
        timers[-1].start()

    timers: list[threading.Timer] = []
    signal.signal(signal.SIGINT, note)
    try:
        yield
    finally:
        for timer in timers:
            timer.cancel()
        signal.signal(signal.SIGINT, handler)


def _is_importing(frame: FrameType | None) -> bool:
    """Return whether `frame` belongs to an import that the running command has started."""
    while frame is not None and frame.f_code is not _run_with_last_handler.__code__:
        if frame.f_code.co_filename.startswith("<frozen importlib"):
            return True
        frame = frame.f_back
    return False


def _show_still_running() -> None:
    text = (
        "the signal was sent, and the command goes on: a container’s first process ignores "
        "signals it has no handler for. Stop once more to leave it running, or wait."
    )
    show(text, note_html(text))
