"""Upgrading the journals of exams that were taken with 0.7.0 or earlier.

The version is in the first entry. Without one, each entry may be of another release, because an
exam goes on after an update. The journal is never rewritten.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

JOURNAL_VERSION = 1


def upgrade_journal(entries: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return the valid entries of a journal without a version in today's format."""
    upgraded = []
    for index, entry in enumerate(entries):
        if entry["kind"] == "command" and "stdin" not in entry:
            entry = {**entry, "stdin": "terminal" if entry.get("is_terminal") else ""}
        elif entry["kind"] == "file" and "content" not in entry:  # it holds the data itself
            key = f"entry {index}"
            content = {"kind": "content", "at": entry["at"], "digest": key, "data": entry["data"]}
            upgraded.append(content)
            entry = {**entry, "content": key, "data": ""}
        upgraded.append(entry)
    return upgraded
