"""Isolating a lesson that papermill or nbclient runs from the learner's lab, files and progress."""

from __future__ import annotations

import atexit
import os
import shutil
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.base.files.trees import check_depth
from labkit.client.disposable_lab import DisposableLab
from labkit.client.ownership.files import is_in_workdir
from labkit.client.selection import Selection
from labkit.lessons.cells.kernel_selection import return_to, set_variables
from labkit.lessons.cells.pipeline import request_part
from labkit.records.course.course_directory import builtin_course, course_files
from labkit.records.course.files import chapter_path

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell

_MAX_MIB = 64
_BLOCK_BYTES = 4096


def _is_cell(shell: InteractiveShell) -> bool:
    is_execution = request_part(shell, "header").get("msg_type") == "execute_request"
    content = request_part(shell, "content")
    # In Jupyter's protocol, `silent` overrides `store_history`.
    return is_execution and not content.get("silent") and content.get("store_history") is not False


def is_attended(shell: InteractiveShell) -> bool:
    """Return whether a person has run the current cell, in an editor."""
    return _is_cell(shell) and not is_unattended(shell)


def is_unattended(shell: InteractiveShell) -> bool:
    """Return whether a program runs the notebook.

    nbclient, which papermill and nbconvert use, allows no input and sends no cell ID. JupyterLab
    and VS Code send both with a cell, and keep their own code out of the history.
    """
    has_id = "cellId" in request_part(shell, "metadata")
    return (
        _is_cell(shell)
        and request_part(shell, "content").get("allow_stdin") is False
        and not has_id
    )


def isolate(owner: str, notebook_directory: Path, selection: Selection) -> Path:
    """Select an empty lab and empty progress, and return a copy of the lesson's directory.

    All three last as long as this process. Raises LabkitError and OSError.
    """
    course = course_files()
    kind, _, number = owner.partition(":")
    if kind == "chapter" and course == builtin_course():
        course = chapter_path(number).parents[1]  # LABKIT_COURSE need not have a course.toml
    source = course / "notebooks" if kind == "chapter" else notebook_directory
    with ExitStack() as stack:
        parent = stack.enter_context(
            TemporaryDirectory("", "labkit-run-", ignore_cleanup_errors=True)
        )
        directory = Path(parent).resolve() / source.name
        _copy_files(source, directory)
        lab = stack.enter_context(DisposableLab.for_lesson(selection, owner, directory))
        return_to(lab.selection, selection)
        # Jupyter may kill the kernel while it waits for the lab to go, so the files go first.
        stack.callback(shutil.rmtree, parent, ignore_errors=True)
        atexit.register(stack.pop_all().close)
    variables = {"LABKIT_COURSE": str(course), "LABKIT_ANSWERS": str(Path(parent, "answers.json"))}
    if "/" in (exercise := os.getenv("LABKIT_EXERCISE", "")):
        variables["LABKIT_EXERCISE"] = os.path.abspath(exercise)
    set_variables(variables)
    return directory


def _copy_files(source: Path, destination: Path) -> None:
    """Copy a lesson's files, without installed packages and hidden or work directories."""
    total_bytes = 0

    def is_skipped(path: Path) -> bool:
        nonlocal total_bytes
        if not os.access(path, os.R_OK):
            return True
        total_bytes += max(path.lstat().st_size, _BLOCK_BYTES)
        if total_bytes > _MAX_MIB << 20:
            raise InvalidParameter(
                f"cannot run the lesson on a copy of {source}: it holds more than {_MAX_MIB} MiB",
                hint="papermill --engine labkit NOTEBOOK OUTPUT",
            )
        if path.is_dir():
            return path.name.startswith((".", "node_modules")) or is_in_workdir(path)
        return not path.is_file()

    def skipped(parent: str, names: list[str]) -> list[str]:
        check_depth(os.path.relpath(parent, source), source)
        return [name for name in names if is_skipped(Path(parent, name))]

    shutil.copytree(source, destination, ignore=skipped)
    destination.chmod(0o700)  # an installed course may be read-only
