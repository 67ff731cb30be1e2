"""Parsing and formatting of the API's timestamps."""

from __future__ import annotations

from datetime import datetime

from labkit.commands.docker.formatter.rows import rfc_to_go


def seconds_of(text: str) -> float:
    """Convert an RFC 3339 time to seconds since the epoch."""
    return datetime.fromisoformat(text).timestamp()


def pretty_time(text: str) -> str:
    """Format a time as `--pretty` does: `2026-01-02 03:04:05.678 +0000 utc`."""
    return rfc_to_go(text).lower()
