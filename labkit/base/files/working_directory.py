"""The working directory, which a user may have removed."""

from __future__ import annotations

from pathlib import Path


def current_directory() -> Path | None:
    """Return the current directory, or None if it was removed."""
    try:
        return Path.cwd()
    except FileNotFoundError:
        return None
