"""An owner's work directory.

Nothing can tell who wrote a file there, so none is deleted: cleanup moves them all to the trash.
"""

from __future__ import annotations

import itertools
import os
from collections.abc import Collection
from contextlib import suppress
from pathlib import Path

from labkit.base.errors import SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.client.ownership import record
from labkit.client.ownership.record import OwnershipEntry
from labkit.client.trash import notice
from labkit.client.trash.files import FileTrash, move
from labkit.client.trash.snapshot import Snapshot

_MARKER = ".labkit-id"
"""The file that holds a work directory's ID. Inode numbers are reused, and change in a copy."""
_FOLDER = "folder"
_watched: dict[str, Snapshot] = {}
"""The backups of the work directories of the owner that this process acts for, by path."""


def stamp(path: str) -> str:
    """Return a value that changes when the file does, or "" if there is no such file."""
    try:
        status = os.lstat(path)
    except OSError:
        return ""
    is_folder = os.path.isdir(path) and not os.path.islink(path)
    return _FOLDER if is_folder else f"{status.st_size}:{status.st_mtime_ns}"


def _exists(directory: OwnershipEntry) -> bool:
    try:
        # After a merge in git, the file has the ID of each computer.
        return directory.id.encode() in Path(directory.name, _MARKER).read_bytes().split()
    except OSError:
        return False


def directories(owner: str, paths: LabPaths) -> list[OwnershipEntry]:
    """Return the owner's work directories."""
    return [e for e in record.entries(owner, paths) if e.kind == "directory" and _exists(e)]


def workdir_name(owner: str) -> str:
    """Return the name that the owner's work directory gets if it is free."""
    return f"work-{owner.partition(':')[2]}"


def is_in_workdir(path: Path) -> bool:
    """Return whether `path` is a work directory or is below one."""
    return any(os.path.exists(directory / _MARKER) for directory in (path, *path.parents))


def follow_move(owner: str, parent: Path, paths: LabPaths) -> None:
    """Record the new path of a work directory that has moved to `parent` with its course copy."""
    for entry in record.entries(owner, paths):
        if entry.kind == "directory" and not _exists(entry):
            moved = entry._replace(name=str(parent / Path(entry.name).name))
            if _exists(moved):
                record.add(moved, paths=paths)
                record.forget(owner, [entry], paths)


def outside_work_directories() -> Path:
    """Return the current directory, or the parent of the work directory that contains it."""
    current = Path.cwd()
    inside = [path for path in (current, *current.parents) if os.path.exists(path / _MARKER)]
    return inside[-1].parent if inside else current


def create_directory(owner: str, parent: Path, name: str, paths: LabPaths) -> Path:
    """Return the owner's directory in `parent`, creating it under a free name the first time."""
    for directory in directories(owner, paths):
        if Path(directory.name).parent == parent:
            return Path(directory.name)
    names = itertools.chain([name], (f"{name}-{number}" for number in itertools.count(2)))
    path = next(parent / name for name in names if not os.path.lexists(parent / name))
    directory = OwnershipEntry(
        owner, step="", kind="directory", place="", id=os.urandom(16).hex(), name=str(path)
    )
    record.add(directory, paths=paths)
    try:
        path.mkdir()
        (path / _MARKER).write_text(directory.id, encoding="utf-8")
    except OSError as error:
        raise SystemFailure(
            f"cannot create the work directory {path}: {error.strerror}",
            hint="copy the course to a directory that you can write to: labkit course copy",
        ) from error
    _watched[directory.name] = _begin(directory, paths)
    return path


def _snapshot(directory: OwnershipEntry, paths: LabPaths) -> Snapshot:
    return Snapshot(Path(directory.name), directory.id, directory.owner, paths)


def _begin(directory: OwnershipEntry, paths: LabPaths) -> Snapshot:
    snapshot = _snapshot(directory, paths)
    try:
        snapshot.begin()
    except OSError as error:
        raise SystemFailure(
            f"cannot back up the files in {directory.name}: {error.strerror}",
            hint="make room on that disk, for example with `labkit trash empty`",
        ) from error
    return snapshot


def watch(owner: str, paths: LabPaths) -> None:
    """Back up the owner's work directories, as a step begins. Raises SystemFailure."""
    snapshots = {
        directory.name: _begin(directory, paths) for directory in directories(owner, paths)
    }
    _watched.clear()
    _watched.update(snapshots)


def record_written() -> None:
    """Put what was overwritten or deleted since `watch` into the trash, and say so."""
    for snapshot in _watched.values():
        with suppress(OSError):  # the backup stays, and the next step tries again
            snapshot.end()
    _watched.clear()
    notice.flush()


def changed_files(owner: str, paths: LabPaths) -> list[dict[str, str]]:
    """Return the stamps of the files that were changed or deleted since the owner's last step."""
    return [_snapshot(directory, paths).changes() for directory in directories(owner, paths)]


def clear_directory(
    directory: OwnershipEntry,
    *,
    remove: bool,
    keep: Collection[Path] = (),
    paths: LabPaths,
) -> None:
    """Move a work directory's files to the trash, except `keep` and the directories around them.

    Raises SystemFailure if others stay in place.
    """
    path, snapshot = Path(directory.name), _snapshot(directory, paths)
    try:
        snapshot.end()
        snapshot.discard()
        if not _exists(directory):
            return
        if _is_current(directory.name):
            os.chdir(path.parent if remove else path)
        if os.listdir(path) != [_MARKER] and path not in keep:
            _move_to_trash(path, directory.owner, keep, paths)
        if remove and not keep:
            _watched.pop(directory.name, None)
            (path / _MARKER).unlink()
            with suppress(OSError):  # a file that was saved just now makes it the learner's
                path.rmdir()
        elif directory.name in _watched:
            snapshot.begin()
    except OSError as error:
        raise SystemFailure(f"its files cannot be moved to the trash: {error.strerror}") from error


def _move_to_trash(path: Path, owner: str, keep: Collection[Path], paths: LabPaths) -> None:
    """Empty a work directory. It stays itself if possible, because a terminal may be in it."""
    trash = FileTrash.of(path, paths)
    staying = {_MARKER, *(kept.relative_to(path).parts[0] for kept in keep)}
    children = [child for child in path.iterdir() if child.name not in staying]
    item = trash.create_for(path, f"the files of {path.name}", owner)
    try:
        if keep or all(os.access(child, os.W_OK) for child in children if child.is_dir()):
            for child in children:
                with suppress(FileNotFoundError):
                    move(child, trash.data(item) / child.name)
            return
        # A directory that a container's user owns can be moved only with its parent.
        was_current = _is_current(str(path))
        move(path, trash.data(item))
        path.mkdir()
        move(trash.data(item) / _MARKER, path / _MARKER)
        if was_current:
            os.chdir(path)
    finally:
        notice.add(*trash.close(item))


def _is_current(directory: str) -> bool:
    try:
        return Path.cwd().is_relative_to(directory)
    except FileNotFoundError:
        return True
