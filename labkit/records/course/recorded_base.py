"""Where a course keeps labkit's version of the lessons that its instructor has copied to edit."""

from __future__ import annotations

from pathlib import Path

BASE = ".labkit-base"
"""A directory with the layout of a course. It has each copied file as labkit last gave it."""


def checks_file(notebook: Path) -> Path:
    """Return a chapter's checks file, which need not exist.

    A copy of labkit's chapter uses the checks that it was copied with, until it has its own.
    Those of the installed labkit may describe cells that the copy has not merged yet.
    """
    own = notebook.with_suffix(".checks.py")
    recorded = notebook.parent.parent / BASE / notebook.parent.name / own.name
    return recorded if recorded.is_file() and not own.exists() else own
