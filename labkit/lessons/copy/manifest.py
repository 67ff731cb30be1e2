"""The manifest of a course copy, `.labkit-course.json`, which records what was handed out."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, field
from pathlib import Path

from labkit.base.files.format_version import format_version
from labkit.base.files.stored_file import replace_file
from labkit.records.course.course_copy import MARK

FORMAT = 2


@dataclass
class Manifest:
    """What was distributed, by path: the hashes of a notebook's cells, and of each whole file."""

    notebooks: dict[str, dict[str, str]] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    format: int = FORMAT


def read_manifest(folder: Path) -> Manifest:
    """Return the manifest of the copy in `folder`, or an empty one if it is lost or damaged.

    Raises Conflict for that of a later labkit.
    """
    try:
        stored = json.loads((folder / MARK).read_text(encoding="utf-8"))
        version = format_version(stored, FORMAT, folder / MARK, key="format")
        notebooks = {str(name): dict(cells) for name, cells in stored["notebooks"].items()}
        return Manifest(notebooks, dict(stored.get("files", {})), version)
    except (OSError, ValueError, KeyError, TypeError, AttributeError):
        return Manifest()


def write_manifest(folder: Path, manifest: Manifest) -> None:
    """Replace the manifest of the copy in `folder`. Raises OSError."""
    text = json.dumps(asdict(manifest), indent=1)
    replace_file(folder / MARK, text, mode=0o644)
