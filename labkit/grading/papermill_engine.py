"""papermill's plug-in point: `papermill nb.ipynb out.ipynb -p seed 7 --engine labkit`.

An exercise is replayed and graded as by `labkit grade`. Any other notebook is refused, unless the
caller trusts it. It then runs in papermill's own engine, in a new lab that is removed afterwards.
Nothing in a notebook or beside it decides this, because a student may have written both.
"""

from __future__ import annotations

# mypy: allow-untyped-calls
import contextlib
import json
import logging
import math
import os
import sys
import tempfile
import time
import traceback
from pathlib import Path
from typing import Any

from labkit.base.errors import Forbidden, LabkitError
from labkit.base.variables import ENVIRONMENT
from labkit.client.disposable_lab import DisposableLab
from labkit.grading.cell_runner import session_engine
from labkit.grading.sandbox.outputs import CellOutputs
from labkit.records.labs.labs import SETTING

TRUST_VARIABLE = "LABKIT_TRUST_NOTEBOOK"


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
        execution_timeout: float | None = None,
        total_timeout: float | None = None,
        output_bytes: int | None = None,
        own_lab: bool = True,
        saved: str = "",
        **kwargs: Any,
    ) -> None:
        """Execute the notebook in `nb_man`.

        `execution_timeout`, `total_timeout`: seconds for one cell and for all of them.
        `output_bytes`: how much of each cell's output is kept.
        `own_lab=False`: run it in the caller's lab, and so without a sandbox or a mark.
        """
        requested = {
            "cell_s": execution_timeout,
            "total_s": total_timeout,
            "output_bytes": output_bytes,
        }
        limits = {name: value for name, value in requested.items() if value}
        if not own_lab:
            _run_unconfined(nb_man, kernel_name, {**ENVIRONMENT, SETTING: "off"}, limits, kwargs)
            return
        options = {"kernel_name": kernel_name, "report_mode": _papermill_option("report_mode")}
        obstacle = _grade(nb_man, saved, limits, kwargs | options)
        if not obstacle:
            return
        if os.getenv(TRUST_VARIABLE) != "1":
            raise Forbidden(
                f"cannot run the notebook in the sandbox: {obstacle}",
                hint="for a mark, set LABKIT_EXERCISE to your own directory of the exercise; to "
                f"run a notebook that you trust without a sandbox, set {TRUST_VARIABLE}=1",
            )
        logging.getLogger("papermill").warning("The notebook gets no mark: %s.", obstacle)
        with DisposableLab() as lab:
            _run_unconfined(nb_man, kernel_name, lab.environment(), limits, kwargs)


def _grade(manager: Any, saved: str, limits: dict[str, float], options: dict[str, Any]) -> str:
    """Grade the notebook in the sandbox and return "", or return why that is not possible."""
    if sys.platform != "linux":
        return "the sandbox needs Linux"
    directory = _directory(manager)
    # `--cwd` may be a student's directory, in which no module, course or setting is looked up.
    with contextlib.chdir(_callers_directory()):
        from labkit.grading.papermill_replay import grade_notebook

        return grade_notebook(manager, saved, directory, limits, options)


def _callers_directory() -> str:
    """Return the working directory from before `--cwd`, which papermill keeps for its own files."""
    from papermill.iorw import papermill_io

    handler = papermill_io.get_handler("local")
    directory = handler.cwd(None)  # it has no getter
    handler.cwd(directory)
    return str(directory or os.getcwd())


def _limit_options(limits: dict[str, float]) -> dict[str, Any]:
    """Return the options with which nbclient applies the limits."""
    cell_s, total_s = limits.get("cell_s"), limits.get("total_s")
    options: dict[str, Any] = {"execution_timeout": math.ceil(cell_s) if cell_s else None}
    if total_s:
        end = time.monotonic() + total_s
        # nbclient takes 0 for no limit.
        options["timeout_func"] = lambda _: max(
            min(cell_s or total_s, end - time.monotonic()), 0.001
        )
    if size := limits.get("output_bytes"):
        options["on_cell_executed"] = lambda cell, **_: _cut_outputs(cell, int(size))
    return options


def _cut_outputs(cell: Any, limit: int) -> None:
    import nbformat

    outputs = CellOutputs(limit)
    for output in cell.outputs:
        if output.output_type == "stream":
            outputs.stream(output.name, output.text)
        elif output.output_type == "error":
            outputs.error(output.ename, output.evalue, output.traceback)
        elif output.output_type == "execute_result":
            outputs.result({**output, "count": output.execution_count})
        else:
            outputs.display(output)
    cell.outputs = [nbformat.from_dict(output) for output in outputs.finished()]


def _run_unconfined(
    manager: Any,
    kernel_name: str,
    environment: dict[str, str],
    limits: dict[str, float],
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
            kernel_manager_class=LabKernelManager,
            **_limit_options(limits),
            **options,
        )


def _directory(manager: Any) -> Path:
    """Return the directory with the notebook's files: that of `--cwd`, or else its own."""
    path = manager.nb.metadata.get("papermill", {}).get("input_path")
    if not isinstance(path, str) or _papermill_option("cwd"):
        return Path.cwd()
    return Path(path).resolve().parent


def _papermill_option(name: str) -> bool:
    """Return whether papermill was given an option that it does not pass on to an engine."""
    return any(
        frame.f_globals.get("__name__") == "papermill.execute" and frame.f_locals.get(name)
        for frame, _ in traceback.walk_stack(None)
    )


def _is_exercise(folder: Path) -> bool:
    from labkit.records.course.course_location import exercise_files

    is_known = any(exercise.name == folder.name for exercise in exercise_files())
    return folder.is_dir() and (is_known or (folder / "checks.py").is_file())


def register(engine: type[LabkitEngine] = LabkitEngine) -> None:
    """Make `engine_name="labkit"` known to papermill, installed or run from the tree."""
    session_engine()  # it imports papermill in a third of the time
    from papermill.engines import papermill_engines

    papermill_engines.register("labkit", engine)
