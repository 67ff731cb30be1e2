"""Replacing and deleting files in a directory that the user chose.

A file is labkit's only while it has content that labkit recorded for its path. Every other file
stays, and the caller tells the user so, or first moves it to the trash.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import partial
from itertools import count, filterfalse
from pathlib import Path, PurePosixPath

from labkit.base.files.stored_file import remove_abandoned, replace_file
from labkit.base.files.trees import is_executable, set_executable

_COMPARED_DIGITS = 16  # the records of course copies and published courses hold no more
_MAX_TEXT_BYTES = 64 << 20


def content_hash(data: bytes) -> str:
    """Return the hash by which a file's content is recorded."""
    return hashlib.sha256(data).hexdigest()[:32]


def _alternatives(name: str, label: str) -> Iterator[str]:
    path = PurePosixPath(name)
    yield name
    yield str(path.with_name(f"{path.stem}.{label}{path.suffix}"))
    for number in count(2):
        yield str(path.with_name(f"{path.stem}.{label}-{number}{path.suffix}"))


class WrittenFiles:
    """The files that labkit wrote below `root`, by relative path. Methods raise OSError.

    `known` has the pairs of path and hash that the caller stores or computes itself. The file
    `ledger` stores all others. It is appended to before a file is written, so that an interruption
    never looks like an edit.
    """

    def __init__(
        self, root: Path, known: Iterable[tuple[str, str]] = (), *, ledger: Path | None = None
    ) -> None:
        self.root = root
        self._ledger = ledger
        self._versions = {(name, str(digest)[:_COMPARED_DIGITS]) for name, digest in known}
        if ledger and ledger.exists():
            for line in ledger.read_bytes().splitlines():
                digest, _, name = os.fsdecode(line).partition(" ")
                self._versions.add((name, digest[:_COMPARED_DIGITS]))

    def record(self, name: str, digest: str) -> None:
        """Record a `content_hash` as that of a version which labkit wrote."""
        if self._is_recorded(name, digest):
            return
        if self._ledger:
            self._ledger.parent.mkdir(parents=True, exist_ok=True)
            with open(self._ledger, "ab", opener=partial(os.open, mode=0o600)) as ledger:
                # The newline comes first, because a full disk may have cut the last line.
                ledger.write(os.fsencode(f"\n{digest} {name}"))
        self._versions.add((name, digest[:_COMPARED_DIGITS]))

    def names(self) -> set[str]:
        """Return the path of every recorded file."""
        return {name for name, _ in self._versions if name}

    def remove_abandoned(self) -> None:
        """Delete the temporary files that a killed process has left beside the recorded files."""
        for directory in {os.path.dirname(name) for name in self.names()} | {""}:
            remove_abandoned(self.root / directory)

    def _is_recorded(self, name: str, digest: str) -> bool:
        return (name, digest[:_COMPARED_DIGITS]) in self._versions

    def is_replaceable(self, name: str) -> bool:
        """Return whether the path is free, or holds a file as labkit wrote it."""
        path = self.root / name
        if not os.path.lexists(path):
            return True
        if path.is_symlink() or not path.is_file():
            return False
        with path.open("rb") as file:
            if self._is_recorded(name, hashlib.file_digest(file, "sha256").hexdigest()):
                return True
        if path.stat().st_size > _MAX_TEXT_BYTES:
            return False
        # Git for Windows checks a file out with CRLF, which is no edit.
        return self._is_recorded(name, content_hash(path.read_bytes().replace(b"\r\n", b"\n")))

    def holds(self, name: str, data: bytes) -> bool:
        """Return whether the file has exactly this content."""
        path = self.root / name
        return path.is_file() and path.stat().st_size == len(data) and path.read_bytes() == data

    def free_name(self, name: str) -> str:
        """Return the first of NAME.EXT, NAME.new.EXT, NAME.new-2.EXT, … that is replaceable."""
        return next(filter(self.is_replaceable, _alternatives(name, "new")))

    def set_aside(self, name: str) -> Path | None:
        """Rename a file that is not replaceable to NAME.earlier.EXT, and return that path."""
        if self.is_replaceable(name):
            return None
        paths = (self.root / other for other in _alternatives(name, "earlier"))
        return (self.root / name).rename(next(filterfalse(os.path.lexists, paths)))

    def write(self, name: str, data: bytes, *, mode: int = 0o644) -> bool:
        """Write a whole file, or return False if a file of the user's is in its place."""
        self.record(name, content_hash(data))
        if self.holds(name, data):
            return True
        if not self.is_replaceable(name):
            return False
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        if mode & 0o100 and path.exists():  # the earlier version may not have been executable
            path.chmod(mode)
        replace_file(path, data, mode=mode)
        return True

    def copy(self, name: str, source: Path) -> bool:
        """Like `write`, with the content of `source`. A script stays executable."""
        return self.write(name, source.read_bytes(), mode=0o755 if is_executable(source) else 0o644)

    def copy_mode(self, name: str, source: Path) -> None:
        """Make a file executable exactly if `source` is. A user's link is not followed."""
        path = self.root / name
        if path.is_file() and not path.is_symlink():
            set_executable(path, is_executable(source))

    def remove(self, name: str) -> bool:
        """Delete a file and the directories that this empties, or return False for a user's."""
        path = self.root / name
        # A record can come from another person, with the directory.
        is_inside = self.root.resolve() in path.resolve().parents and not os.path.isabs(name)
        if not is_inside or not self.is_replaceable(name):
            return False
        path.unlink(missing_ok=True)
        with suppress(OSError):
            for directory in Path(name).parents[:-1]:
                (self.root / directory).rmdir()
        return True
