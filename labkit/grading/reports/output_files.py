"""The output files in OUT. Files that an instructor edited by hand are never overwritten."""

from __future__ import annotations

import json
import threading
from pathlib import Path

from labkit.base.written_files import WrittenFiles, content_hash
from labkit.grading.reports.result import (
    ResultStore,
    private_folder,
)

_LEDGER = "written.log"
_OLD_LEDGER = "written.json"
_OURS = ("*.csv", "*.xlsx", "reports/*", "notebooks/*")


class OutputFiles:
    """A thread-safe writer that tracks each output file's digest.

    If a file was edited since it was written, the new version goes to NAME.new.csv.
    """

    def __init__(self, out: Path) -> None:
        self._out = out
        ledger = private_folder(out / "grader") / _LEDGER
        self._lock = threading.Lock()
        self.changed: set[str] = set()
        """The files that were edited by hand and left unchanged."""
        self._files = WrittenFiles(out, ledger=ledger)
        if not ledger.exists():
            for name, digest in self._earlier_digests().items():
                self._files.record(name, digest)

    def _earlier_digests(self) -> dict[str, str]:
        """Return the digests that an earlier release recorded. The first release recorded none."""
        try:
            digests = json.loads((self._out / "grader" / _OLD_LEDGER).read_text("utf-8"))
            return {str(name): str(digest) for name, digest in digests.items()}
        except (OSError, ValueError, AttributeError):
            return self._adopt_outputs() if ResultStore(self._out).load_all() else {}

    def _adopt_outputs(self) -> dict[str, str]:
        """Return the digests of unrecorded outputs, after a backup: any may have been edited."""
        backups, digests = WrittenFiles(self._out / "grader" / "earlier"), {}
        for pattern in _OURS:
            for path in filter(Path.is_file, self._out.glob(pattern)):
                name, data = self._name(path), path.read_bytes()
                if backups.write(name, data, mode=0o600):
                    digests[name] = content_hash(data)
        return digests

    def _name(self, path: Path) -> str:
        return path.relative_to(self._out).as_posix()

    def place(self, path: Path) -> Path:
        """Return the path to write the new version of a file to."""
        target = self._out / self._files.free_name(self._name(path))
        if target != path:
            self.changed.add(self._name(path))
        return target

    def wrote(self, path: Path) -> None:
        """Record a file's current digest."""
        with self._lock:
            self._files.record(self._name(path), content_hash(path.read_bytes()))

    def write(self, path: Path, content: str | bytes) -> Path:
        """Write a file atomically and return the path used."""
        data = content.encode(errors="replace") if isinstance(content, str) else content
        with self._lock:
            target = self.place(path)
            self._files.write(self._name(target), data, mode=0o600)
        return target
