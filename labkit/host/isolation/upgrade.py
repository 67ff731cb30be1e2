"""The upgrade of a helper process's record."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from labkit.base.files.format_version import format_version

PROCESS_VERSION = 1


def upgrade_process_record(
    record: dict[str, Any], path: Path, directory_id: list[int]
) -> dict[str, Any]:
    """Return the record of `path`, in that directory, in today's format. Raises Conflict."""
    if format_version(record, PROCESS_VERSION, path) == PROCESS_VERSION:
        return record
    # 0.1.0 did not record the directory. `labkit down` must still find its anchors.
    return {"directory": directory_id, **record}
