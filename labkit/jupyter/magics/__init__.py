"""The IPython extension: `%load_ext labkit`.

Loading it costs a warm kernel next to nothing: the magics are small functions that import what
they need when they run, and the daemon starts in a thread meanwhile.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any

from labkit.client.selection import Selection
from labkit.jupyter.magics.definitions import MAGICS, Magic
from labkit.lessons.cells.execution import EXTENSION_ATTRIBUTE, has_extension
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of
from labkit.records.grader_mode import is_nbgrader_running

if TYPE_CHECKING:
    import re
    from pathlib import Path

    from IPython.core.interactiveshell import InteractiveShell

    from labkit.jupyter.magics.line import NotebookKernel


class _Loaded:
    """The extension's state: its session, and the stages that it has added."""

    def __init__(self, shell: InteractiveShell) -> None:
        from labkit.jupyter.magics.bare_lines import BareLines
        from labkit.jupyter.magics.exercise_setup import ExerciseSetup
        from labkit.jupyter.magics.kernel_lab import KernelLab
        from labkit.jupyter.magics.outdated_kernel import UpdateWatcher
        from labkit.jupyter.magics.panel_lab import PanelLab
        from labkit.jupyter.magics.session import KernelSession
        from labkit.jupyter.magics.shell_escapes import ShellEscapes
        from labkit.practice.exam.cell_stage import ExamCells

        self.session = KernelSession()
        self.shell_escapes = ShellEscapes(shell)
        self.exam_cells = ExamCells()
        self.bare_lines = BareLines(shell)
        self.exercise_setup = ExerciseSetup(shell)
        self.kernel_lab = KernelLab(shell)
        self.panel_lab = PanelLab(self.kernel_lab)
        self.update_watcher = UpdateWatcher(shell)
        self.matcher: Any = None
        self._shell = shell

    def notebook(self) -> NotebookKernel:
        """Return the notebook for one line, with the selection at its start."""
        from labkit.jupyter.magics.line import NotebookKernel

        return NotebookKernel(self._shell, self.session, Selection.from_environment())  # noqa: TID251 - an entrance

    def poll(
        self, command: str, pattern: re.Pattern[str], count: int | None, timeout_s: float
    ) -> bool:
        """Wait as `%lab until` does, without output; return whether the wait was successful."""
        from labkit.jupyter.magics.until import poll_output

        return poll_output(self.notebook(), command, pattern, count, timeout_s).is_met

    def run_shell(self, command: str) -> tuple[int, str]:
        """Run a shell command without showing it; return its exit status and its output."""
        from labkit.jupyter.magics.until import run_command

        return run_command(self.notebook(), command)

    def fetch_images(self, names: list[str], selection: Selection) -> None:
        """Fetch the images of a part at their locked versions."""
        from labkit.jupyter.magics.course_images import fetch_images

        self.session.missing_images = fetch_images(names, selection)

    def prefetch_images(self, names: list[str], directory: Path) -> None:
        """Start to cache a later part's images, for the course that has this directory."""
        from labkit.jupyter.magics.prefetch import start_prefetch

        start_prefetch(names, directory)

    def require_names(self, number: str, names: Mapping[str, Any], selection: Selection) -> None:
        """Free the names that a chapter needs. Raises Conflict if the learner uses one."""
        from labkit.jupyter.magics.chapter import require_names

        require_names(number, names, selection)

    @property
    def output_type(self) -> Callable[[str], Any]:
        """The type of `x` after `x = %docker inspect …`."""
        from labkit.jupyter.magics.results import Lines

        return Lines

    def exercise_directory(self) -> Path:
        """Return the directory with the exercise's files, or else the working directory."""
        return self.exercise_setup.directory()

    def end_activities(self, reason: str) -> None:
        """End the live views and the controller, whose lab is about to be replaced."""
        if views := sys.modules.get("labkit.views.common.base"):
            views.end_views(reason)
        if self.session.controller is not None:
            self.session.controller.close()
            self.session.controller = None


def load_ipython_extension(ipython: InteractiveShell) -> None:
    """Register the magics and tab completion, and start the daemon. Idempotent."""
    if has_extension(ipython):
        return
    from labkit.jupyter.magics import completion
    from labkit.jupyter.magics.helm import HelmAlias
    from labkit.lessons.cells.unattended import is_unattended

    if is_nbgrader_running():
        from labkit.grading.nbgrader import own_lab

        own_lab()
    loaded = _Loaded(ipython)
    for magic in MAGICS:
        ipython.register_magic_function(_function(magic, loaded.notebook), magic.kind, magic.name)
    if ipython.find_line_magic("helm") is None:
        ipython.register_magic_function(HelmAlias(ipython, loaded.notebook), "line", "helm")
    for stage in (loaded.exam_cells, loaded.bare_lines, loaded.shell_escapes, CellAdvice()):
        pipeline_of(ipython).add(stage)
    loaded.exam_cells.start_cell(CellRun.of(ipython))  # the cell that loads labkit counts too
    loaded.shell_escapes.install()
    loaded.update_watcher.install()
    loaded.kernel_lab.install()
    pipeline_of(ipython).add(loaded.panel_lab)
    loaded.matcher = completion.install(ipython, loaded.notebook)
    setattr(ipython, EXTENSION_ATTRIBUTE, loaded)
    # A grader that starts thousands of kernels needs a daemon only if a cell uses one.
    # A lesson that is about to get a lab of its own must not start the learner's.
    may_change_lab = is_unattended(ipython) or loaded.exercise_setup.asks_for_lab()
    if os.getenv("LABKIT_START") != "on-demand" and not may_change_lab:
        loaded.session.start_in_background(CellRun.of(ipython).selection.paths)
    from labkit.base.version import __version__

    names = "%docker, %swarm, %kubectl, %compose, %host, %lab, %explain"
    print(f"labkit {__version__} is loaded: {names} (%lab --help, %lab view)")
    loaded.exercise_setup.install()  # last, because it may end the cell


def unload_ipython_extension(ipython: InteractiveShell) -> None:
    """Unregister the magics and stop background jobs. Containers and the daemon keep running."""
    if not has_extension(ipython):
        return
    from labkit.jupyter.magics import completion
    from labkit.jupyter.magics.writefile import ipythons_writefile

    loaded: _Loaded = getattr(ipython, EXTENSION_ATTRIBUTE)
    completion.uninstall(ipython, loaded.matcher)
    pipeline, cell = pipeline_of(ipython), CellRun.of(ipython)
    pipeline.remove(Slot.EXAM, Slot.BARE_LINES, Slot.SHELL_ESCAPES, Slot.ADVICE, Slot.VISIT)
    loaded.exam_cells.finish_cell(cell)
    loaded.shell_escapes.uninstall()
    loaded.update_watcher.uninstall()
    loaded.kernel_lab.end_visit(CellRun.of(ipython).selection)
    loaded.exercise_setup.uninstall()
    if loaded.session.has_jobs:
        loaded.session.jobs.stop_all()
    if loaded.session.controller is not None:
        loaded.session.controller.close()
    for magic in MAGICS:
        ipython.magics_manager.magics[magic.kind].pop(magic.name, None)
    ipython.magics_manager.magics["cell"]["writefile"] = ipythons_writefile(ipython)
    delattr(ipython, EXTENSION_ATTRIBUTE)


class CellAdvice(Stage):
    """The stage that explains a mistake in a cell's syntax."""

    slot = Slot.ADVICE
    sees_nested_cells = True

    def finish_cell(self, cell: CellRun) -> None:
        if cell.error or "%%" in cell.source:
            from labkit.commands.advice.cells import advise_on_cell
            from labkit.jupyter.magics.surface import NotebookSurface

            if advice := advise_on_cell(cell.source, cell.error):
                NotebookSurface(cell.selection).hint(advice)


def documented() -> list[Callable[..., Any]]:
    """Return the functions of all magics, whose docstrings are their help texts."""

    def no_notebook() -> NotebookKernel:
        raise NotImplementedError

    return [_function(magic, no_notebook) for magic in MAGICS]


def _function(magic: Magic, notebook: Callable[[], NotebookKernel]) -> Any:
    """Return the function that IPython calls for a magic."""
    from IPython.core.magic import no_var_expand

    from labkit.jupyter.magics.assignment import is_result_used

    @no_var_expand
    def run(line: str, cell: str | None = None) -> Any:
        if line.strip() in ("--help", "-h") and not magic.has_own_help:
            return print(f"Usage:  {magic.help}", end="")
        return _dispatch(magic.name, notebook(), line, cell, keep=is_result_used())

    run.__name__, run.__doc__ = magic.name, magic.help
    return run


def _dispatch(
    name: str, notebook: NotebookKernel, line: str, cell: str | None, *, keep: bool
) -> Any:
    """Call a magic's handler, which is imported on its first use."""
    # IPython reads a cell with `docker-compose up` as `%docker -compose up`.
    suffix, _, rest = line.partition(" ")
    if name == "docker" and suffix in ("-compose", "-machine"):
        name, line = name + suffix, rest
    match name:
        case "docker" | "swarm":
            from labkit.jupyter.magics.docker import run_docker

            return run_docker(notebook, line, cell, keep=keep, is_swarm=name == "swarm")
        case "compose":
            from labkit.jupyter.magics.compose import run_compose

            return run_compose(notebook, line, cell, keep=keep)
        case "kubectl":
            from labkit.jupyter.magics.kubectl import run_kubectl

            return run_kubectl(notebook, line, cell, keep=keep)
        case "host":
            from labkit.jupyter.magics.host import run_host

            return run_host(notebook, line, cell, keep=keep)
        case "box":
            from labkit.jupyter.magics.box import run_box

            return run_box(notebook, line, keep=keep)
        case "lab":
            from labkit.jupyter.magics.lab import run_lab

            return run_lab(notebook, line, keep=keep)
        case "explain":
            from labkit.jupyter.magics.explain import run_explain

            return run_explain(notebook, line, keep=keep)
        case "check" | "hint":
            from labkit.jupyter.magics.exercise import run_check, run_hint

            run = run_check if name == "check" else run_hint
            return run(notebook, line, keep=keep)
        case "handin" | "rehearse":
            from labkit.jupyter.magics.exercise import run_handin, run_rehearse

            return (run_handin if name == "handin" else run_rehearse)(notebook, line)
        case "writefile":
            from labkit.jupyter.magics.writefile import run_writefile

            return run_writefile(notebook, line, cell or "")
        case "ask":
            from labkit.lessons.tutor.questions import ask

            return notebook.show_or_explain(lambda: ask(f"{line}\n{cell}"))
        case "why":
            from labkit.lessons.tutor.questions import ask_why

            return notebook.show_or_explain(lambda: ask_why(f"{line}\n{cell}"))
        case "outcome":
            from labkit.lessons.tutor.questions import run_outcome

            return notebook.show_or_explain(lambda: run_outcome(notebook.shell, cell or ""))
        case _:
            from labkit.jupyter.magics.other_tools import run_other_tool

            return run_other_tool(notebook, name, line, keep=keep)
