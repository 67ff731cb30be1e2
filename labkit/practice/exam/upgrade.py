"""Upgrading the journals of exams that were taken with 0.11.0 or earlier.

The version is in the first entry. Each later entry may be of a later release, because an
exam goes on after an update. The journal is never rewritten.
"""

from __future__ import annotations

from collections.abc import Iterable
from stat import S_IFREG
from typing import Any

JOURNAL_VERSION = 2


def upgrade_journal(entries: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the valid entries of an earlier journal in today's format."""
    upgraded = []
    for index, entry in enumerate(entries):
        if entry["kind"] == "command" and "stdin" not in entry:
            entry = {**entry, "stdin": "terminal" if entry.get("is_terminal") else ""}
        elif entry["kind"] == "file" and "content" not in entry:  # it holds the data itself
            key = f"entry {index}"
            content = {"kind": "content", "at": entry["at"], "digest": key, "data": entry["data"]}
            upgraded.append(content)
            entry = {**entry, "content": key, "data": ""}
        if entry["kind"] == "file" and "mode" not in entry:
            mode = S_IFREG | (0o755 if entry["is_executable"] else 0o644)
            entry = {**entry, "mode": mode if entry["digest"] else 0}
        upgraded.append(entry)
    return upgraded
