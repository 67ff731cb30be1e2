"""The record of who created each object: LABKIT_HOME/owners/OWNER.jsonl, one line per object.

Writers append under a lock, and readers skip a line that a kill or a full disk has cut off. An
object without a line counts as the user's, so every failure errs towards keeping it. An entry may
outlive its object, because an ID is never given to another.
"""

from __future__ import annotations

import json
import os
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import quote, unquote

from labkit.base.errors import SystemFailure
from labkit.base.files.stored_file import lock_file, replace_file
from labkit.base.lab.paths import LabPaths

_SUFFIX = ".jsonl"


class OwnershipEntry(NamedTuple):
    """One recorded object. `place` is a node of the lab, or the address of another target."""

    owner: str
    step: str
    kind: str
    place: str
    id: str
    name: str
    detail: Mapping[str, Any] = {}


def _directory(paths: LabPaths) -> Path:
    return paths.home / "owners"


def _file(owner: str, paths: LabPaths) -> Path:
    return _directory(paths) / f"{quote(owner, safe=':')}{_SUFFIX}"


@contextmanager
def _locked(paths: LabPaths) -> Iterator[None]:
    directory = _directory(paths)
    directory.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    directory.mkdir(exist_ok=True)
    with open(directory / "lock", "a", encoding="utf-8") as lock:
        lock_file(lock)
        yield


def _line(entry: OwnershipEntry) -> str:
    # The newline comes first, so that a line that was cut off cannot damage the next one.
    return "\n" + json.dumps(entry[1:])


def _append(path: Path, text: str) -> None:
    """Append all of `text` or nothing: an empty file or half a line would count as damage."""
    size = path.stat().st_size if path.exists() else 0
    try:
        with open(path, "a", encoding="utf-8") as file:
            file.write(text)
    except OSError:
        if size:
            os.truncate(path, size)
        else:
            path.unlink(missing_ok=True)
        raise


def add(*added: OwnershipEntry, paths: LabPaths) -> None:
    """Record objects of one owner. Raises SystemFailure if the record cannot be written."""
    if not added:
        return
    path = _file(added[0].owner, paths)
    try:
        with _locked(paths):
            _append(path, "".join(map(_line, added)))
    except OSError as error:
        raise SystemFailure(
            f"cannot record {added[0].kind} {added[0].name} in {path}: {error.strerror}",
            hint="make room on that disk, or make the directory writable, and try again",
        ) from error


def entries(owner: str, paths: LabPaths) -> list[OwnershipEntry]:
    """Return what `owner` has recorded in a lab, oldest first."""
    return _read(_file(owner, paths), owner)


def copy_directories(home: Path, new_home: Path) -> None:
    """Give a lab that replaces another its work directories. Raises OSError."""
    (new_home / "owners").mkdir()
    for path in home.glob(f"owners/*{_SUFFIX}"):
        if directories := [entry for entry in _read(path, "") if entry.kind == "directory"]:
            with open(new_home / "owners" / path.name, "x", encoding="utf-8") as file:
                file.writelines(map(_line, directories))


def _read(path: Path, owner: str) -> list[OwnershipEntry]:
    try:
        lines = path.read_bytes().split(b"\n")
    except OSError:
        return []
    recorded = []
    for line in filter(None, lines):
        with suppress(ValueError, TypeError):
            recorded.append(OwnershipEntry(owner, *json.loads(line)))
    return recorded


def damage(owner: str, paths: LabPaths) -> str:
    """Return a sentence if the owner's record is empty or has an unreadable line, or else ""."""
    path = _file(owner, paths)
    with suppress(OSError), _locked(paths):
        lines = [line for line in path.read_bytes().split(b"\n") if line]
        if not lines or len(lines) != len(entries(owner, paths)):
            return f"{path} is damaged; objects that it no longer lists are kept as yours"
    return ""


def owners(paths: LabPaths) -> list[str]:
    """Return the owners that have a record."""
    return sorted(unquote(path.stem) for path in _directory(paths).glob(f"*{_SUFFIX}"))


def course_entries(owner: str, paths: LabPaths) -> list[OwnershipEntry]:
    """Return what `owner` may change: the objects of chapters, and of owners of its own kind.

    A chapter may not change an exercise's or a drill's objects, which hold the learner's answers.
    """
    permitted = [
        name for name in owners(paths) if name.startswith(("chapter:", owner.split(":")[0]))
    ]
    return [entry for name in permitted for entry in entries(name, paths)]


def forget(owner: str, gone: Collection[OwnershipEntry], paths: LabPaths) -> None:
    """Drop entries whose objects are gone. On a full disk they stay, which does no harm."""
    path, lines = _file(owner, paths), set(map(_line, gone))
    if not lines:
        return
    with suppress(OSError), _locked(paths):
        text = "".join(line for line in map(_line, entries(owner, paths)) if line not in lines)
        if not text:
            path.unlink()
            return
        replace_file(path, text, mode=0o644, durable=False, follow_symlinks=False)
