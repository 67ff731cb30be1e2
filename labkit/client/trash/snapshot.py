"""Saving the files that a cell of the course overwrites or deletes.

A cell can write with any program, so the work directory is copied before it runs. Afterwards the
copies of the files that changed go to the trash. The snapshot is on disk and is updated
incrementally, so it survives a killed kernel and an unchanged file is copied only once.
"""

from __future__ import annotations

import hashlib
import json
import os
import shutil
import stat
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from labkit.base.files.stored_file import locked, replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.output.listing import abbreviate
from labkit.client.trash import notice
from labkit.client.trash.files import FileTrash
from labkit.records.labs.trash import files_in

_OUTPUT_BYTES_MAX = 1 << 19
"""A larger file, such as an image archive, is copied only if it was changed between two cells."""
_CHUNK_BYTES = 1 << 20


@dataclass
class _Index:
    """The stamps of files by name: as copied, as the last cell left them, and as edited since."""

    copied: dict[str, str] = field(default_factory=dict)
    after_cell: dict[str, str] = field(default_factory=dict)
    edited: dict[str, str] = field(default_factory=dict)


def _stamp(status: os.stat_result) -> str:
    return f"{status.st_size}:{status.st_mtime_ns}"


class Snapshot:
    """The copy of one work directory. Methods that write raise OSError."""

    def __init__(self, directory: Path, identifier: str, owner: str, paths: LabPaths) -> None:
        self._directory = directory
        self._owner = owner
        self._trash = FileTrash.of(directory, paths)
        self._root = self._trash.snapshots / identifier
        self._index = self._root / "index.json"
        self._running = self._root / "running"

    def begin(self) -> None:
        """Bring the copy up to date, before a cell runs."""
        self.end()  # of a cell whose kernel was killed
        self._trash.prepare()
        with locked(self._index):
            index = self._read()
            for name, status in files_in(self._directory).items():
                stamp = _stamp(status)
                if index.after_cell.get(name) != stamp:
                    index.edited[name] = stamp
                if index.copied.get(name) != stamp:
                    self._copy(name, status, index)
            for name in list(index.copied):
                if not os.path.lexists(self._directory / name):
                    self._forget(name, index)
            self._write(index)
            self._running.touch()

    def end(self) -> None:
        """Move the earlier version of each file that has changed since `begin` to the trash."""
        if not self._running.exists():
            return
        with locked(self._index):
            index = self._read()
            index.after_cell = self._stamps()
            lost = []
            for name, stamp in index.copied.items():
                if index.after_cell.get(name) != stamp and self._is_lost(name):
                    lost.append(name)
            if lost:
                self._move_to_trash(sorted(lost), index)
            self._write(index)
            self._running.unlink(missing_ok=True)

    def changes(self) -> dict[str, str]:
        """Return the stamps of the files that differ from how the last cell left them."""
        stamps, changed = self._stamps(), {}
        index = self._read()
        for name, stamp in index.after_cell.items():
            if stamps.get(name) != stamp and index.edited.get(name) != stamp:
                changed[name] = stamps.get(name, "")
        return changed

    def discard(self) -> None:
        """Delete the copy."""
        shutil.rmtree(self._root, ignore_errors=True)

    def _stamps(self) -> dict[str, str]:
        return {name: _stamp(status) for name, status in files_in(self._directory).items()}

    def _copy_of(self, name: str) -> Path:
        return self._root / hashlib.sha256(os.fsencode(name)).hexdigest()

    def _forget(self, name: str, index: _Index) -> None:
        index.copied.pop(name, None)
        self._copy_of(name).unlink(missing_ok=True)

    def _copy(self, name: str, status: os.stat_result, index: _Index) -> None:
        self._forget(name, index)
        is_wanted = status.st_size <= _OUTPUT_BYTES_MAX or index.edited.get(name) == _stamp(status)
        if is_wanted and stat.S_ISREG(status.st_mode):
            with suppress(FileNotFoundError, PermissionError):  # a container's own file
                shutil.copy(self._directory / name, self._copy_of(name), follow_symlinks=False)
                index.copied[name] = _stamp(status)

    def _is_lost(self, name: str) -> bool:
        """Return whether the copy has content that the file lacks. Appending loses nothing."""
        path, copy = self._directory / name, self._copy_of(name)
        if not copy.exists():
            return False
        if not os.path.isfile(path) or not os.access(path, os.R_OK):
            return True
        with copy.open("rb") as before, path.open("rb") as after:
            while chunk := before.read(_CHUNK_BYTES):
                if after.read(len(chunk)) != chunk:
                    return True
        return False

    def _move_to_trash(self, names: list[str], index: _Index) -> None:
        edited = [name for name in names if index.edited.get(name) == index.copied[name]]
        paths = abbreviate([f"{self._directory.name}/{name}" for name in edited or names])
        title = f"your version of {paths}" if edited else f"an earlier version of {paths}"
        item = self._trash.create_for(self._directory, title, self._owner)
        for name in names:
            self._trash.put(item, name, self._copy_of(name))
            del index.copied[name]
        self._trash.close(item)
        if edited:  # chapters rewrite their own files all the time
            notice.add(item)

    def _read(self) -> _Index:
        try:
            return _Index(**json.loads(self._index.read_bytes()))
        except (OSError, ValueError, TypeError):
            return _Index()

    def _write(self, index: _Index) -> None:
        if index != self._read():
            replace_file(self._index, json.dumps(asdict(index)))
