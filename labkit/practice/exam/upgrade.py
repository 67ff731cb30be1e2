"""Upgrading the journals of exams that were taken with 0.7.0 or earlier.

An entry tells its format by the fields that it lacks. The journal is never rewritten.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any


def upgrade_journal(entries: Iterable[dict[str, Any]]) -> list[dict[str, Any]]:
    """Return a journal's valid entries as today's labkit would have written them."""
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
