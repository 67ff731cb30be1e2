"""The output files in OUT. Files that an instructor edited by hand are never overwritten."""

from __future__ import annotations

import threading
from pathlib import Path

from labkit.base.files.written_files import WrittenFiles
from labkit.grading.reports.result import private_folder

LEDGER = "written.log"


class OutputFiles:
    """A thread-safe writer that tracks each output file's digest.

    If a file was edited since it was written, the new version goes to NAME.new.csv.
    """

    def __init__(self, out: Path) -> None:
        self._out = out
        ledger = private_folder(out / "grader") / LEDGER
        self._lock = threading.Lock()
        self.changed: set[str] = set()
        """The files that were edited by hand and left unchanged."""
        self._files = WrittenFiles(out, ledger=ledger)

    def _name(self, path: Path) -> str:
        return path.relative_to(self._out).as_posix()

    def place(self, path: Path) -> Path:
        """Return the path to write the new version of a file to."""
        target = self._out / self._files.free_name(self._name(path))
        if target != path:
            self.changed.add(self._name(path))
        return target

    def write(self, path: Path, content: str | bytes) -> Path:
        """Write a file atomically and return the path used."""
        data = content.encode(errors="replace") if isinstance(content, str) else content
        with self._lock:
            target = self.place(path)
            self._files.write(self._name(target), data, mode=0o600)
        return target

    def remove(self, path: Path) -> None:
        """Delete a file, unless it was edited by hand."""
        with self._lock:
            self._files.remove(self._name(path))
