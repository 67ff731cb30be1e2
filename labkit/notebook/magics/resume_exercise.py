"""The hook that loads labkit for whichever cell of an exercise a new kernel runs first."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from labkit.coursefiles.exercise_mark import has_begin_line
from labkit.tutor.unattended import is_attended


def load_before_first_cell(shell: Any, directory: Path) -> None:
    """Install the hook. It is an input transformer, because those run before any event."""

    def load(lines: list[str]) -> list[str]:
        if not is_attended(shell):
            return lines
        from labkit.grading.exercise_history import notebook_file
        from labkit.notebook.magics import load_ipython_extension

        shell.input_transformers_cleanup.remove(load)
        if not has_begin_line(Path(notebook_file(directory.name, shell))):
            return lines
        load_ipython_extension(shell)
        return list(shell._labkit_notebook[0].bare_lines(lines))

    shell.input_transformers_cleanup.append(load)
