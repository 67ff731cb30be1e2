"""The upgrade of `open-exercise`, the file that names the exercise whose history is recorded."""

from __future__ import annotations

from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.records.labs.labs import lab_at


def upgrade_marker(text: str, paths: LabPaths) -> str:
    """Return the file's text as `OWNER\\nDIRECTORY`, or "". 0.6.0 wrote only the owner."""
    if not text or "\n" in text:
        return text
    lab = lab_at(paths)
    return f"{text}\n{(lab.directory if lab else Path()).resolve()}"
