"""papermill's plug-in point: `papermill nb.ipynb out.ipynb -p seed 7 --engine labkit`.

The notebook runs in papermill's own engine, with a real kernel, in a new lab that is removed
afterwards. The grader passes a `session` instead: a shell in its sandbox, forked from a warm
process. A notebook gets such a shell too if its metadata has `{"labkit": {"engine": "shell"}}`, or
if the caller uses an option that only a shell has.
"""

from __future__ import annotations

# mypy: allow-untyped-calls
import atexit
import contextlib
import logging
import math
import os
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.notebook.grading.nbgrader import temporary_lab
from labkit.notebook.grading.sandbox.launcher import Zygote
from labkit.notebook.grading.sandbox.session import CellOutcome, Ending, ShellSession

__all__ = ["Journal", "LabkitEngine", "register"]

_DEFAULT_OUTPUT_BYTES = 4 << 20
_zygote_lock = threading.Lock()
_zygote: Zygote | None = None


@dataclass
class Journal:
    """A record of a notebook's execution, beyond the outputs stored in the notebook.

    `ending` is why the notebook could not continue, `ended_at` the index of that cell.
    `interrupted` are the indices of cells that took too long, `errors` of those that raised;
    `dropped_bytes` is the output that was not kept, by cell.
    """

    ending: Ending = ""
    ended_at: int = -1
    unrun: int = 0
    errors: list[int] = field(default_factory=list)
    interrupted: list[int] = field(default_factory=list)
    dropped_bytes: dict[int, int] = field(default_factory=dict)
    outcomes: list[tuple[int, CellOutcome]] = field(default_factory=list)


class LabkitEngine:
    """A papermill engine that executes code cells in a forked shell. See `execute_managed_notebook`
    for its options.

    It has the methods of papermill.engines.Engine without inheriting from it: papermill loads its
    plug-ins while it is itself half imported, so this module must not need it at the top.
    """

    @classmethod
    def execute_notebook(cls, nb: Any, kernel_name: str, *args: Any, **kwargs: Any) -> Any:
        """Run `execute_managed_notebook` with papermill's bookkeeping. papermill calls this."""
        from papermill.engines import Engine

        return Engine.execute_notebook.__func__(cls, nb, kernel_name, *args, **kwargs)

    @classmethod
    def nb_kernel_name(cls, nb: Any, name: str | None = None) -> str:
        """Return the kernel name, which defaults to python3."""
        return name or nb.metadata.get("kernelspec", {}).get("name") or "python3"

    @classmethod
    def nb_language(cls, nb: Any, language: str | None = None) -> str:
        name = language or nb.metadata.get("language_info", {}).get("name")
        return name or nb.metadata.get("kernelspec", {}).get("language") or "python"

    @classmethod
    def execute_managed_notebook(
        cls,
        nb_man: Any,
        kernel_name: str,
        *,
        session: ShellSession | None = None,
        journal: Journal | None = None,
        execution_timeout: float | None = None,
        total_timeout: float | None = None,
        allow_errors: bool = False,
        own_lab: bool = True,
        output_bytes: int | None = None,
        **kwargs: Any,
    ) -> None:
        """Execute the notebook in `nb_man`.

        `session`: a shell that exists already (in a sandbox).
        `execution_timeout`, `total_timeout`: seconds for one cell and for all of them.
        `allow_errors`: continue after a cell that raised. `journal` is filled in.
        `own_lab`: without a session, use a new lab instead of the caller's.
        """
        with contextlib.ExitStack() as stack:
            if session is None:
                environment = stack.enter_context(temporary_lab()) if own_lab else dict(os.environ)
                options = (journal, total_timeout, output_bytes)
                if cls._needs_kernel(nb_man.nb, any(option is not None for option in options)):
                    kwargs["allow_errors"] = allow_errors
                    _run_in_kernel(nb_man, kernel_name, environment, execution_timeout, kwargs)
                    return
                session, close = _plain_session(output_bytes or _DEFAULT_OUTPUT_BYTES, environment)
                stack.callback(close)
            end = None if total_timeout is None else time.monotonic() + total_timeout
            run = _Run(nb_man, session, journal or Journal(), execution_timeout, end, allow_errors)
            run.output_options = kwargs
            run.run()

    @classmethod
    def _needs_kernel(cls, nb: Any, has_shell_options: bool) -> bool:
        default = "shell" if has_shell_options else "kernel"
        engine = nb.metadata.get("labkit", {}).get("engine", default)
        return engine == "kernel" or cls.nb_language(nb) != "python"


@dataclass
class _Run:
    manager: Any
    session: ShellSession
    journal: Journal
    cell_s: float | None
    end: float | None
    allow_errors: bool
    output_options: dict[str, Any] = field(default_factory=dict)
    """papermill's `log_output`, `stdout_file` and `stderr_file`."""

    def run(self) -> None:
        cells = self.manager.nb.cells
        code = [
            i
            for i, cell in enumerate(cells)
            if cell.cell_type == "code"
            and cell.source.strip()
            and "skip-execution" not in cell.metadata.get("tags", ())
        ]
        for position, index in enumerate(code):
            self.manager.cell_start(cells[index], index)
            try:
                goes_on = self._run_cell(cells[index], index)
            finally:
                self.manager.cell_complete(cells[index], cell_index=index)
            if not goes_on:
                self.journal.unrun = len(code) - position - 1
                break

    def _run_cell(self, cell: Any, index: int) -> bool:
        import nbformat

        limit = self.cell_s
        if self.end is not None:
            left = self.end - time.monotonic()
            if left <= 0:
                self.journal.ending, self.journal.ended_at = "timeout", index
                return False
            limit = left if limit is None else min(limit, left)
        outcome = self.session.run(cell.source, limit)
        cell.outputs = [nbformat.from_dict(output) for output in outcome.outputs]
        cell.execution_count = outcome.count
        _forward_outputs(outcome.outputs, self.output_options)
        self.journal.outcomes.append((index, outcome))
        if outcome.dropped_bytes:
            self.journal.dropped_bytes[index] = outcome.dropped_bytes
        if outcome.ending:
            self.journal.ending, self.journal.ended_at = outcome.ending, index
            if outcome.ending != "left":
                self.manager.cell_exception(cell, cell_index=index)
            return False
        if outcome.is_interrupted:
            self.journal.interrupted.append(index)
        if not outcome.ok:
            self.journal.errors.append(index)
            expected = "raises-exception" in cell.metadata.get("tags", [])
            if not expected and not self.allow_errors:
                if outcome.is_interrupted:
                    self.journal.ending, self.journal.ended_at = "timeout", index
                self.manager.cell_exception(cell, cell_index=index)
                return False
        return True


def _forward_outputs(outputs: list[dict[str, Any]], options: dict[str, Any]) -> None:
    """Write a cell's outputs where --log-output, --stdout-file and --stderr-file ask for them."""
    for output in outputs:
        stream = output.get("name")
        text = output["text"] if stream else output.get("data", {}).get("text/plain", "")
        if text and options.get("log_output"):
            level = logging.WARNING if stream == "stderr" else logging.INFO
            logging.getLogger("papermill").log(level, text)
        if stream and (file := options.get(f"{stream}_file")):
            file.write(text)
            file.flush()


def _run_in_kernel(
    manager: Any,
    kernel_name: str,
    environment: dict[str, str],
    timeout_s: float | None,
    options: dict[str, Any],
) -> None:
    from jupyter_client.manager import AsyncKernelManager
    from papermill.engines import NBClientEngine

    # An exercise finds its checks and its files from its directory.
    folder = (
        Path(manager.nb.metadata.get("papermill", {}).get("input_path") or "").absolute().parent
    )
    place = {"cwd": str(folder)} if _is_exercise(folder) and not _has_cwd_option() else {}

    class LabKernelManager(AsyncKernelManager):
        """A kernel manager that sets the environment, for which papermill has no option."""

        async def start_kernel(self, **kwargs: Any) -> None:  # type: ignore[override]
            await super().start_kernel(**{**kwargs, **place, "env": environment})

    NBClientEngine.execute_managed_notebook(
        manager,
        kernel_name,
        execution_timeout=math.ceil(timeout_s) if timeout_s else None,
        kernel_manager_class=LabKernelManager,
        **options,
    )


def _has_cwd_option() -> bool:
    """Return whether papermill was given `--cwd`, which it does not pass on to an engine."""
    return any(
        frame.f_globals.get("__name__") == "papermill.execute" and frame.f_locals.get("cwd")
        for frame, _ in traceback.walk_stack(None)
    )


def _is_exercise(folder: Path) -> bool:
    from labkit.notebook.common.course_location import exercise_files

    is_known = any(exercise.name == folder.name for exercise in exercise_files())
    return folder.is_dir() and (is_known or (folder / "checks.py").is_file())


def _plain_session(
    output_bytes: int, environment: dict[str, str]
) -> tuple[ShellSession, Callable[[], None]]:
    global _zygote
    with _zygote_lock:
        if _zygote is None:
            _zygote = Zygote()
            atexit.register(_zygote.close)
        zygote = _zygote
    child, session = zygote.shell(
        cwd=Path.cwd(), environment=environment, output_bytes=output_bytes
    )

    def close() -> None:
        session.close()
        child.kill()

    return session, close


def register(engine: type[LabkitEngine] = LabkitEngine) -> None:
    """Make `engine_name="labkit"` known to papermill, installed or run from the tree."""
    with _without_iri_parsers():
        from papermill.engines import papermill_engines

    papermill_engines.register("labkit", engine)


@contextlib.contextmanager
def _without_iri_parsers() -> Iterator[None]:
    """Import jsonschema without what it takes for the format `iri`, which no notebook has.

    rfc3987_syntax builds 38 parsers when it is imported: two thirds of what nbformat costs."""
    name = "rfc3987_syntax"
    if name in sys.modules:
        yield
        return
    sys.modules[name] = None  # type: ignore[assignment]  # an import of it fails, and is caught
    try:
        yield
    finally:
        del sys.modules[name]
