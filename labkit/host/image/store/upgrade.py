"""The upgrades of an image store's index, and of the records of its containers' snapshots.

The index keeps schema 1 while it only gains tables, because other labs read a shared store's index
without being able to upgrade it.
"""

from __future__ import annotations

import os
import sqlite3
from pathlib import Path

from labkit.base.files.format_version import format_version
from labkit.base.types import JsonDict

SNAPSHOT_VERSION = 1


def upgrade_index(database: sqlite3.Connection, root: Path) -> None:
    """Make the paths of loans between a lab's hosts relative to the store in `root`.

    Before 0.1.0 they were absolute. An index that has none is not written to. Raises sqlite3.Error.
    """
    for table, column in (("layers", "root"), ("loans", "borrower")):
        query = f"SELECT DISTINCT {column} FROM {table} WHERE {column} LIKE '/%'"  # noqa: S608
        for (path,) in database.execute(query).fetchall():
            if Path(path).parent.parent == root.parent.parent:  # not a shared store
                update = f"UPDATE OR REPLACE {table} SET {column} = ? WHERE {column} = ?"  # noqa: S608
                database.execute(update, (os.path.relpath(path, root), path))


def upgrade_snapshot_record(record: JsonDict, path: Path) -> JsonDict:
    """Return the content of a snapshot.json in today's format. Raises Conflict for a later one."""
    if format_version(record, SNAPSHOT_VERSION, path) == SNAPSHOT_VERSION:
        return record
    # Such a layer was mounted with the kernel's defaults, and may refer to lower files.
    return {"plain": False, **record}
