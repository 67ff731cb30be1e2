"""Replacing a lesson's files and their bases together, although the process may be killed.

A base that is newer than its file would lose a correction, and an older one would merge it twice.
So everything is first written to a directory of its own, which is where a full disk stops the
merge. The plan comes last. From then on there are only renames, which the next command completes.
"""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.files.trees import set_executable
from labkit.instructor.authoring.course.corrections.file_version import FileVersion
from labkit.lessons.copy.cell_merge import digest
from labkit.records.course.course_copy import STATE
from labkit.records.course.recorded_base import BASE

BACKUPS = f"{STATE}/before-merge"
_STAGED = f"{STATE}/merging"
_PLAN = f"{_STAGED}/plan.json"


@dataclass(frozen=True, slots=True)
class Change:
    """What becomes of one path in the course and in the base. None stands for no file."""

    name: str
    before: FileVersion | None
    after: FileVersion | None
    base: FileVersion | None


@dataclass(frozen=True, slots=True)
class _Step:
    """A change in the plan. Its files are staged as POSITION.after and POSITION.base."""

    name: str
    digest_before: str
    removes_file: bool
    removes_base: bool


def apply_changes(root: Path, changes: Sequence[Change]) -> None:
    """Make all changes or none, and back up each replaced file. Raises OSError.

    The caller holds the course's lock.
    """
    finish_changes(root)
    (root / _STAGED).mkdir(parents=True)
    try:
        plan = [asdict(_stage(root, position, change)) for position, change in enumerate(changes)]
        replace_file(root / _PLAN, json.dumps(plan))
    except OSError:
        shutil.rmtree(root / _STAGED)
        raise
    finish_changes(root)


def _stage(root: Path, position: int, change: Change) -> _Step:
    before, after, staged = change.before, change.after, root / _STAGED / str(position)
    digest_before = digest(before.content) if before else ""
    if before and after != before:
        name = Path(change.name)
        _write(root / BACKUPS / name.with_stem(f"{name.stem}-{digest_before}"), before)
    if after and after != before:
        _write(staged.with_suffix(".after"), after, like=root / change.name if before else None)
    if change.base:
        _write(staged.with_suffix(".base"), change.base)
    return _Step(change.name, digest_before, bool(before) and not after, not change.base)


def _write(path: Path, version: FileVersion, like: Path | None = None) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, version.content, mode=like.stat().st_mode if like else 0o644)
    set_executable(path, version.is_executable)


def is_interrupted(root: Path) -> bool:
    """Return whether a process has left changes unfinished, or is still making them."""
    return (root / _STAGED).exists()


def finish_changes(root: Path) -> None:
    """Complete the planned changes, or discard those without a plan. Raises OSError.

    A file that was edited since the plan stays, and so does its base: the next merge corrects it.
    """
    if not is_interrupted(root):
        return
    plan = json.loads((root / _PLAN).read_bytes()) if (root / _PLAN).exists() else []
    for position, step in enumerate(_Step(**fields) for fields in plan):
        target = root / step.name
        after, base = (root / _STAGED / f"{position}.{kind}" for kind in ("after", "base"))
        if after.exists() or (step.removes_file and target.exists()):
            if step.digest_before != (digest(target.read_bytes()) if target.exists() else ""):
                continue
            if step.removes_file:
                target.unlink()
                with suppress(OSError):  # it has other files
                    target.parent.rmdir()
            else:
                _move(after, target)
        if step.removes_base:
            (root / BASE / step.name).unlink(missing_ok=True)
        elif base.exists():
            _move(base, root / BASE / step.name)
    (root / _PLAN).unlink(missing_ok=True)
    shutil.rmtree(root / _STAGED)


def _move(staged: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    os.replace(staged, target.resolve())
