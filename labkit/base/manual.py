"""The manual's pages on this machine, for the messages that refer to one."""

from __future__ import annotations

from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[1]


def manual_page(name: str) -> Path:
    """Return the file of a page such as `hosting.md`, from the wheel or else from the clone."""
    installed = _PACKAGE / "docs" / name
    return installed if installed.exists() else _PACKAGE.parent / "docs" / name
