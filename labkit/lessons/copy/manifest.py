"""The manifest of a course copy, `.labkit-course.json`, which records what was handed out.

An update writes it at its end. Until then, a journal has each notebook that it has replaced, so
that the course's changes never look like the learner's after an interruption.
"""

from __future__ import annotations

import json
import os
import shutil
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path

from labkit.base.files.format_version import format_version
from labkit.base.files.stored_file import (
    append_json_line,
    read_json_lines,
    remove_abandoned,
    replace_file,
    temporary_beside,
)
from labkit.records.course.course_copy import MARK, STATE

FORMAT = 2
_JOURNAL = f"{STATE}/update.jsonl"


@dataclass
class Manifest:
    """What was distributed, by path: the hashes of a notebook's cells, and of each whole file."""

    notebooks: dict[str, dict[str, str]] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    format: int = FORMAT
    executables: list[str] = field(default_factory=list)
    """The files that the course gave as executable, whatever the learner has made of them."""


def read_manifest(folder: Path) -> Manifest:
    """Return the manifest of the copy in `folder`, or an empty one if it is lost or damaged.

    Raises Conflict for that of a later labkit.
    """
    try:
        stored = json.loads((folder / MARK).read_text(encoding="utf-8"))
        version = format_version(stored, FORMAT, folder / MARK, key="format")
        notebooks = {str(name): dict(cells) for name, cells in stored["notebooks"].items()}
        manifest = Manifest(notebooks, dict(stored.get("files", {})), version)
        manifest.executables = list(stored.get("executables", ()))
        for entry in read_json_lines(folder / _JOURNAL):
            if not (folder / entry["staged"]).exists():
                manifest.notebooks[entry["name"]] = dict(entry["cells"])
                manifest.files[entry["name"]] = entry["revision"]
        return manifest
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        return Manifest()


def write_manifest(folder: Path, manifest: Manifest) -> None:
    """Replace the manifest of the copy in `folder`. Raises OSError."""
    stored = asdict(manifest)
    if not manifest.executables:  # so that a published course without scripts stays as it is
        del stored["executables"]
    text = json.dumps(stored, indent=1)
    replace_file(folder / MARK, text, mode=0o644)
    (folder / _JOURNAL).unlink(missing_ok=True)


def replace_notebook(
    folder: Path, name: str, text: str, cells: dict[str, str], revision: str
) -> None:
    """Write a notebook, and in the same step record what it was made from. Raises OSError.

    The journal's entry counts once the staged file is gone, which is the moment of the replacement.
    """
    target = (folder / name).resolve()
    for directory in (target.parent, folder / STATE):
        directory.mkdir(parents=True, exist_ok=True)
    staged = temporary_beside(target)
    replace_file(staged, text, mode=0o644)
    if target.exists():
        with suppress(PermissionError):  # a shared folder may have no modes
            shutil.copymode(target, staged)
    entry = {"name": name, "cells": cells, "revision": revision}
    entry["staged"] = os.path.relpath(staged, folder.resolve())
    append_json_line(folder / _JOURNAL, entry)
    os.replace(staged, target)


def finish_interrupted_update(folder: Path, manifest: Manifest) -> None:
    """Store the journal of an interrupted update, and delete what it had staged. Raises OSError."""
    if entries := read_json_lines(folder / _JOURNAL):
        write_manifest(folder, manifest)
        for entry in entries:
            remove_abandoned((folder / entry["staged"]).parent)
