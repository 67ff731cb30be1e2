"""An owner's work directory, and the files that its steps write there.

A file is recorded with its size and modification time when a step ends. One that differs later was
edited by the learner, and is theirs from then on.
"""

from __future__ import annotations

import itertools
import os
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.client.ownership import record
from labkit.client.ownership.record import Entry

__all__ = [
    "create_directory",
    "outside_work_directories",
    "record_written",
    "remove_files",
    "stamp",
    "watch",
]

_MARKER = ".labkit-id"
"""The file that holds a work directory's ID. Inode numbers are reused, and change in a copy."""
_FOLDER = "folder"
_watched: list[tuple[Entry, str, dict[str, str]]] = []
"""The acting owner's directories, each with the step and its files when the step began."""
_edited: dict[str, bytes] = {}
"""The content, when the step began, of the owner's files that the learner has edited."""
_EDITED_BYTES_MAX = 1 << 20


def stamp(path: str) -> str:
    """Return a value that changes when the file does, or "" if there is no such file."""
    try:
        status = os.lstat(path)
    except OSError:
        return ""
    is_folder = os.path.isdir(path) and not os.path.islink(path)
    return _FOLDER if is_folder else f"{status.st_size}:{status.st_mtime_ns}"


def _stamps(directory: str) -> dict[str, str]:
    paths = (
        os.path.join(parent, name)
        for parent, folders, names in os.walk(directory)
        for name in (*folders, *names)
    )
    return {path: stamp(path) for path in paths if path != os.path.join(directory, _MARKER)}


def _read(path: str) -> bytes | None:
    try:
        return Path(path).read_bytes()
    except OSError:
        return None


def _exists(directory: Entry) -> bool:
    try:
        return Path(directory.name, _MARKER).read_bytes() == directory.id.encode()
    except OSError:
        return False


def _directories(owner: str) -> list[Entry]:
    return [e for e in record.entries(owner) if e.kind == "directory" and _exists(e)]


def outside_work_directories() -> Path:
    """Return the current directory, or the parent of the work directory that contains it."""
    current = Path.cwd()
    inside = [path for path in (current, *current.parents) if os.path.exists(path / _MARKER)]
    return inside[-1].parent if inside else current


def create_directory(owner: str, step: str, parent: Path, name: str) -> Path:
    """Return the owner's directory in `parent`, creating it under a free name the first time."""
    for directory in _directories(owner):
        if Path(directory.name).parent == parent:
            return Path(directory.name)
    names = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2)))
    path = next(parent / name for name in names if not os.path.lexists(parent / name))
    directory = Entry(owner, "", "directory", "", os.urandom(16).hex(), str(path))
    record.add(directory)
    try:
        path.mkdir()
        (path / _MARKER).write_text(directory.id, encoding="utf-8")
    except OSError as error:
        raise SystemFailure(
            f"cannot create the work directory {path}: {error.strerror}",
            hint="copy the course to a directory that you can write to: labkit course copy",
        ) from error
    _watched.append((directory, step, {}))
    return path


def watch(owner: str, step: str) -> None:
    """Note the state of the owner's files, as a step begins."""
    _watched[:] = [(directory, step, _stamps(directory.name)) for directory in _directories(owner)]
    _edited.clear()
    written = [e for e in record.entries(owner) if e.kind == "file"] if _watched else []
    unchanged = {entry.name for entry in written if stamp(entry.name) == entry.id}
    for path in {entry.name for entry in written} - unchanged:
        with suppress(OSError):
            if os.path.isfile(path) and os.path.getsize(path) <= _EDITED_BYTES_MAX:
                _edited[path] = Path(path).read_bytes()


def _save_overwritten_edits() -> None:
    """Keep the learner's version of a file that a step has replaced, as NAME.yours."""
    for path, content in _edited.items():
        with suppress(OSError):
            if _read(path) != content:
                names = (f"{path}.yours{number or ''}" for number in itertools.count())
                copy = next(name for name in names if not os.path.lexists(name))
                Path(copy).write_bytes(content)
                print(f"labkit: this cell replaced a file that you had edited; see {copy}")


def record_written(*, keep_watching: bool = False) -> None:
    """Record the files that were written since `watch`, unless they are the learner's."""
    watched, _watched[:] = _watched[:], []
    for directory, step, before in watched:
        after = _stamps(directory.name)
        if keep_watching:
            _watched.append((directory, step, after))
        changed = {path: now for path, now in after.items() if now != before.get(path)}
        if not changed:
            continue
        known = {(e.name, e.id): e for e in record.entries(directory.owner) if e.kind == "file"}
        written = []
        for path, now in changed.items():
            if path not in before:
                written.append(Entry(directory.owner, step, "file", "", now, path))
            elif path in _edited and _read(path) != _edited[path]:  # their version is saved below
                written.append(Entry(directory.owner, "", "file", "", now, path))
            elif earlier := known.get((path, before[path])):
                written.append(earlier._replace(id=now))
        with suppress(SystemFailure):  # on a full disk the files stay, as the learner's
            record.add(*written)
    if not keep_watching:
        _save_overwritten_edits()
        _edited.clear()


def remove_files(chosen: list[Entry]) -> list[str]:
    """Remove the unchanged files and empty directories among `chosen`.

    Returns the paths of the learner's files, which keep a chosen directory from being removed.
    """
    directories = [e for e in chosen if e.kind == "directory" and _exists(e)]
    for entry in sorted(chosen, key=lambda entry: entry.name, reverse=True):
        if entry.kind != "file" or stamp(entry.name) != entry.id:
            continue
        with suppress(OSError):  # a directory that holds other files, or a container's file
            if entry.id != _FOLDER:
                os.unlink(entry.name)
            elif not _is_current(entry.name):
                os.rmdir(entry.name)
            elif not os.listdir(entry.name):
                os.chdir(os.path.dirname(entry.name))
                os.rmdir(entry.name)
    for _, _, before in _watched:
        for path in [path for path in before if not stamp(path)]:
            del before[path]
    kept = []
    for directory in directories:
        if _is_current(directory.name):
            os.chdir(os.path.dirname(directory.name))
        remaining = _stamps(directory.name)
        kept += [path for path, now in remaining.items() if now != _FOLDER] or list(remaining)
        with suppress(OSError):
            Path(directory.name, _MARKER).unlink()  # what remains is the learner's directory
            os.rmdir(directory.name)
    return sorted(kept)


def _is_current(directory: str) -> bool:
    try:
        return Path.cwd().is_relative_to(directory)
    except FileNotFoundError:
        return True
