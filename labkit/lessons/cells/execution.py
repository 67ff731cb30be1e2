"""Running a chapter's code in the kernel, and recording its output and exit statuses."""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any, Protocol

from labkit.base.errors import InvalidParameter, LabkitError
from labkit.base.output.sanitize import strip_ansi
from labkit.lessons.cells.statuses import (
    collect_advice,
    collect_statuses,
    report_status,
    running_magic,
)

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

    from labkit.client import Client, LabClient
    from labkit.client.selection import Selection
    from labkit.views.common.jobs import Jobs


EXTENSION_ATTRIBUTE = "_labkit_notebook"


class LabConnections(Protocol):
    """A kernel's connections to the engine and the lab, and its background jobs."""

    missing_images: list[str]

    @property
    def jobs(self) -> Jobs: ...

    @property
    def has_jobs(self) -> bool: ...

    def docker(self, selection: Selection) -> Client: ...

    def lab(self, selection: Selection) -> LabClient: ...


class Extension(Protocol):
    """The members of the loaded IPython extension that a chapter uses."""

    @property
    def session(self) -> LabConnections: ...

    def poll(
        self, command: str, pattern: re.Pattern[str], count: int | None, timeout_s: float
    ) -> bool: ...

    def run_shell(self, command: str) -> tuple[int, str]: ...

    def fetch_images(self, names: list[str], selection: Selection) -> None: ...

    def prefetch_images(self, names: list[str], directory: Path) -> None: ...

    def require_names(
        self, number: str, names: Mapping[str, Any], selection: Selection
    ) -> None: ...

    @property
    def output_type(self) -> Callable[[str], Any]: ...

    def exercise_directory(self) -> Path: ...

    def end_activities(self, reason: str) -> None: ...


@dataclass
class Recording:
    """The output of a cell, and the exit status of each of its commands."""

    statuses: list[tuple[str, int]]
    _pieces: list[str] = field(default_factory=list)
    _displays: dict[str, int] = field(default_factory=dict)

    @property
    def output(self) -> str:
        """All text in the order shown, stderr included, without colours."""
        return strip_ansi("".join(self._pieces)).replace("\r\n", "\n")

    def add_text(self, text: str) -> None:
        """Add text that was written to a stream."""
        self._pieces.append(text)

    def add_display(self, data: Mapping[str, Any], *_: Any, **options: Any) -> None:
        """Add a displayed object, or replace an earlier one that it updates."""
        text = str(data.get("text/plain", ""))
        text += "\n" if text and not text.endswith("\n") else ""
        name = (options.get("transient") or {}).get("display_id")
        if not options.get("update"):
            self._displays[name or ""] = len(self._pieces)
            self._pieces.append(text)
        elif name in self._displays:
            self._pieces[self._displays[name]] = text


@contextmanager
def _replaced(obj: Any, name: str, value: Any) -> Iterator[None]:
    own = vars(obj).get(name)
    setattr(obj, name, value)
    try:
        yield
    finally:
        if own is None:
            vars(obj).pop(name, None)
        else:
            setattr(obj, name, own)


def _observing(original: Callable[..., Any], observer: Callable[..., None]) -> Callable[..., Any]:
    def call(*args: Any, **kwargs: Any) -> Any:
        observer(*args, **kwargs)
        return original(*args, **kwargs)

    return call


def omit_traceback(error: BaseException | None) -> None:
    """Make IPython show one of labkit's errors as its message and hint."""
    if isinstance(error, LabkitError) and not hasattr(error, "_render_traceback_"):
        lines = [error.message, *([f"try next: {error.hint}"] if error.hint else [])]
        vars(error)["_render_traceback_"] = lambda: lines


@contextmanager
def record(shell: InteractiveShell, *, advice: list[str] | None = None) -> Iterator[Recording]:
    """Record the block's output and exit statuses, and display the output as usual.

    If `advice` is a list, the commands' advice is appended to it instead of being displayed.
    """
    system: Callable[[str], object] = shell.system

    def run_escape(command: str) -> None:
        # `system` expands the variables of its caller's frame, which would now be this one.
        expanded = shell.var_expand(command, depth=1)
        with _replaced(shell, "var_expand", lambda text, *_, **__: text):
            system(expanded)
        magic = running_magic()  # `%helm` is an alias for a long path that nobody has typed
        typed = magic if magic.startswith("helm ") else command
        report_status(typed, shell.user_ns.get("_exit_code", 0))

    with ExitStack() as stack:
        recording = Recording(stack.enter_context(collect_statuses()))
        stack.enter_context(collect_advice(advice))
        stack.enter_context(_replaced(shell, "system", run_escape))
        for obj, name, observer in (
            (sys.stdout, "write", recording.add_text),
            (sys.stderr, "write", recording.add_text),
            (shell.display_pub, "publish", recording.add_display),
            (shell.displayhook, "write_format_data", recording.add_display),
            (shell, "showtraceback", lambda *_, **__: omit_traceback(sys.exception())),
        ):
            if hasattr(obj, name):  # a capturing hook shows nothing
                stack.enter_context(_replaced(obj, name, _observing(getattr(obj, name), observer)))
        yield recording


@contextmanager
def hidden(shell: InteractiveShell) -> Iterator[Recording]:
    """Record what the block shows and runs, and display none of it."""
    from IPython.utils.capture import capture_output

    with capture_output(), record(shell) as recording:
        yield recording


def execute(shell: InteractiveShell, code: str, names: dict[str, Any]) -> None:
    """Run `code`, which may use magics, with `names` as its variables."""
    source = _as_python(shell, code)
    exec(compile(source, shell.compile.cache(source), "exec"), names)  # noqa: S102 - the chapter's code


def evaluate(shell: InteractiveShell, code: str, names: Mapping[str, Any] | None = None) -> Any:
    """Evaluate `code` in a copy of `names` or the notebook's namespace; return its last expression.

    `code` may hold magics.
    """
    scope = dict(shell.user_ns if names is None else names)
    tree = ast.parse(_as_python(shell, code))
    last = tree.body.pop() if tree.body else None
    exec(compile(tree, "<outcome>", "exec"), scope)  # noqa: S102 - the chapter's own code
    if not isinstance(last, ast.Expr):
        raise InvalidParameter("the last line must be an expression: which choice came true")
    return eval(compile(ast.Expression(last.value), "<outcome>", "eval"), scope)  # noqa: S307


def _as_python(shell: InteractiveShell, code: str) -> str:
    """Translate magics, without automagic, which would take the line `env["X"]` for `%env`."""
    return str(shell.input_transformer_manager.transform_cell(code))


def has_extension(shell: InteractiveShell) -> bool:
    """Return whether a shell has loaded the extension."""
    return hasattr(shell, EXTENSION_ATTRIBUTE)


def extension_of(shell: InteractiveShell) -> Extension:
    """Return the extension of a shell that has loaded it."""
    extension: Extension = getattr(shell, EXTENSION_ATTRIBUTE)
    return extension
