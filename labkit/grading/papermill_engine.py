"""papermill's plug-in point: `papermill nb.ipynb out.ipynb -p seed 7 --engine labkit`.

An exercise is replayed and graded as by `labkit grade`, but in a real kernel. Any other notebook
runs in papermill's own engine, in a new lab that is removed afterwards. It gets a forked shell
instead if its metadata has `{"labkit": {"engine": "shell"}}`, or if the caller uses an option that
only a shell has.
"""

from __future__ import annotations

# mypy: allow-untyped-calls
import atexit
import contextlib
import json
import math
import os
import sys
import tempfile
import threading
import time
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Any

from labkit.base.errors import LabkitError
from labkit.grading.cell_runner import CellRunner, ExecutionJournal, session_engine
from labkit.grading.sandbox.launcher import Zygote
from labkit.grading.sandbox.session import ShellSession
from labkit.grading.sandbox.temporary_lab import temporary_lab
from labkit.records.labs.labs import SETTING

_DEFAULT_OUTPUT_BYTES = 4 << 20
_zygote_lock = threading.Lock()
_zygote: Zygote | None = None


class LabkitEngine:
    """labkit's papermill engine. See `execute_managed_notebook` for its options.

    It has the methods of papermill.engines.Engine without inheriting from it: papermill loads its
    plug-ins while it is itself half imported, so this module must not need it at the top.
    """

    @classmethod
    def execute_notebook(cls, nb: Any, kernel_name: str, *args: Any, **kwargs: Any) -> Any:
        """Run `execute_managed_notebook` with papermill's bookkeeping. papermill calls this."""
        import click
        from papermill.engines import Engine

        # A result that came with the notebook must not pass for this run's.
        nb.metadata.get("labkit", {}).pop("grade", None)
        kwargs["saved"] = json.dumps(nb)  # papermill clears the outputs, which record pasted IDs
        try:
            return Engine.execute_notebook.__func__(cls, nb, kernel_name, *args, **kwargs)
        except LabkitError as error:
            context = click.get_current_context(silent=True)
            if context is None or context.command.name != "papermill":
                raise
            # papermill's command prints a traceback for any other exception.
            hint = f"\n  {error.hint}" if error.hint else ""
            raise click.ClickException(error.message + hint) from error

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
        journal: ExecutionJournal | None = None,
        execution_timeout: float | None = None,
        total_timeout: float | None = None,
        allow_errors: bool = False,
        own_lab: bool = True,
        output_bytes: int | None = None,
        saved: str = "",
        **kwargs: Any,
    ) -> None:
        """Execute the notebook in `nb_man`.

        `session`: a shell that exists already (in a sandbox).
        `execution_timeout`, `total_timeout`: seconds for one cell and for all of them.
        `allow_errors`: continue after a cell that raised. `journal` is filled in.
        `own_lab`: without a session, use a new lab instead of the caller's.
        """
        has_shell_options = (session, journal, total_timeout, output_bytes) != (None,) * 4
        if saved and own_lab and not has_shell_options and sys.platform == "linux":
            from labkit.grading.papermill_replay import grade_notebook

            options = {**kwargs, "execution_timeout": execution_timeout, "kernel_name": kernel_name}
            if grade_notebook(nb_man, saved, _directory(nb_man), options):
                return
        with contextlib.ExitStack() as stack:
            if session is None:
                environment = stack.enter_context(temporary_lab()) if own_lab else dict(os.environ)
                if not own_lab:
                    environment[SETTING] = "off"
                if cls._needs_kernel(nb_man.nb, has_shell_options):
                    kwargs["allow_errors"] = allow_errors
                    _run_in_kernel(nb_man, kernel_name, environment, execution_timeout, kwargs)
                    return
                session, close = _plain_session(output_bytes or _DEFAULT_OUTPUT_BYTES, environment)
                stack.callback(close)
            end = None if total_timeout is None else time.monotonic() + total_timeout
            run = CellRunner(
                nb_man, session, journal or ExecutionJournal(), execution_timeout, end, allow_errors
            )
            run.output_options = kwargs
            run.run()

    @classmethod
    def _needs_kernel(cls, nb: Any, has_shell_options: bool) -> bool:
        default = "shell" if has_shell_options else "kernel"
        engine = nb.metadata.get("labkit", {}).get("engine", default)
        return engine == "kernel" or cls.nb_language(nb) != "python"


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
    folder = _directory(manager)
    place = {"cwd": str(folder)} if _is_exercise(folder) else {}

    class LabKernelManager(AsyncKernelManager):
        """A kernel manager that sets the environment, for which papermill has no option."""

        async def start_kernel(self, **kwargs: Any) -> None:  # type: ignore[override]
            if self.ipykernel and sys.platform != "win32":
                # Another process can take a TCP port before the kernel has bound it.
                self.transport, self.ip = "ipc", f"{sockets}/kernel"
                self.cache_ports = False
            await super().start_kernel(**{**kwargs, **place, "env": environment})

    # TMPDIR may be too long for a socket's path.
    parent = "/tmp" if os.access("/tmp", os.W_OK) else None  # noqa: S108
    with tempfile.TemporaryDirectory(prefix="labkit-kernel-", dir=parent) as sockets:
        NBClientEngine.execute_managed_notebook(
            manager,
            kernel_name,
            execution_timeout=math.ceil(timeout_s) if timeout_s else None,
            kernel_manager_class=LabKernelManager,
            **options,
        )


def _directory(manager: Any) -> Path:
    """Return the directory with the notebook's files: that of `--cwd`, or else its own."""
    path = manager.nb.metadata.get("papermill", {}).get("input_path")
    if not isinstance(path, str) or _has_cwd_option():
        return Path.cwd()
    return Path(path).resolve().parent


def _has_cwd_option() -> bool:
    """Return whether papermill was given `--cwd`, which it does not pass on to an engine."""
    return any(
        frame.f_globals.get("__name__") == "papermill.execute" and frame.f_locals.get("cwd")
        for frame, _ in traceback.walk_stack(None)
    )


def _is_exercise(folder: Path) -> bool:
    from labkit.records.course.course_location import exercise_files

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
    session_engine()  # it imports papermill in a third of the time
    from papermill.engines import papermill_engines

    papermill_engines.register("labkit", engine)
