"""The version of a stored record's format, which its reader asks for before anything else."""

from __future__ import annotations

from labkit.base.errors import Conflict


def format_version(record: object, current: int, name: object, *, key: str = "version") -> int:
    """Return the version of a JSON record, or 0 if it was written before it had one.

    A record below `current` needs its upgrade. One that a later labkit has written raises Conflict
    with its `name`: readers skip or replace a damaged record, and must not take it for one.
    """
    version = record.get(key, 0) if isinstance(record, dict) else 0
    if not isinstance(version, int) or version > current:
        raise Conflict(
            f"cannot read {name}: a later version of labkit has written it",
            hint="upgrade labkit to that version, or to a newer one",
        )
    return version
