"""Building a drill or an incident where a student's version of its files already exists."""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.files.trees import paths_below
from labkit.lessons.cells.pipeline import CellRun, Slot, Stage, pipeline_of

_EDIT_IN_PLACE = re.compile(r"\b(sed|perl)\b.*\s(-\w*i|--in-place)|>>|%%writefile.*\s--?a")


class _EditsOnce(Stage):
    """The stage that restores a file's original before the first cell that edits it in place."""

    slot = Slot.DRILL_FILES

    def __init__(self, originals: dict[Path, bytes]) -> None:
        self._originals = originals
        self._handed_in = {path: path.read_bytes() for path in originals if path.is_file()}

    def start_cell(self, cell: CellRun, /) -> None:
        edits = [line for line in cell.source.splitlines() if _EDIT_IN_PLACE.search(line)]
        for path in list(self._originals):
            if any(path.name in line for line in edits):
                original = self._originals.pop(path)
                if path.is_file() and path.read_bytes() == self._handed_in.get(path):
                    path.write_bytes(original)


def replay_edits_once(originals: dict[Path, bytes]) -> None:
    """In a replay, let a cell that edits a file in place begin from the file's original.

    The student's version has that edit already, and many edits do harm when they are repeated.
    """
    from IPython.core.getipython import get_ipython

    if (shell := get_ipython()) is not None:
        pipeline_of(shell).add(_EditsOnce(originals))


@contextmanager
def files_set_aside(directory: Path) -> Iterator[None]:
    """Move the student's version of a directory away while the fault is deployed from the original.

    The student has such a version after Start again, on another computer, and in the grader. Raises
    SystemFailure.
    """
    aside = directory.with_name(f".{directory.name}.yours")
    try:
        has_files = directory.is_file() or any(directory.glob("*"))
        if has_files and aside.exists():
            # A build was killed. The student may have edited what it wrote, so that is kept too.
            kept = tempfile.mkdtemp(prefix=f"{directory.name}.interrupted-", dir=directory.parent)
            directory.rename(kept)
        elif has_files:
            directory.rename(aside)
        try:
            yield
        finally:
            if aside.exists():
                _put_back(aside, directory)
    except OSError as error:
        raise SystemFailure(
            f"cannot keep your files in {directory} apart from the original ones: {error}",
            hint=f"check the disk's free space and run this again; yours may be in {aside.name}",
        ) from error


def _put_back(aside: Path, directory: Path) -> None:
    """Make `directory` equal to `aside`. It is changed in place, as containers may mount it."""
    for path in paths_below(directory):
        # The student may have deleted a path, or replaced it with a link or another type of file.
        own = aside / path.relative_to(directory)
        if path.is_file() and (own.is_symlink() or not own.is_file()):
            path.unlink()
        elif path.is_dir() and (own.is_symlink() or own.is_file()):
            shutil.rmtree(path)
    shutil.copytree(aside, directory, symlinks=True, dirs_exist_ok=True)
    # A half-removed directory must never be taken for the student's version.
    copied = aside.with_suffix(".copied")
    shutil.rmtree(copied, ignore_errors=True)  # left by a build that was killed here
    shutil.rmtree(aside.rename(copied))
