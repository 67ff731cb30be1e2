"""The upgrade of a helper process's record, whose fields are its version."""

from __future__ import annotations

from typing import Any


def upgrade_process_record(record: dict[str, Any], directory_id: list[int]) -> dict[str, Any]:
    """Return a record with all of today's fields. `directory_id` identifies where it lies."""
    # 0.1.0 did not record the directory. `labkit down` must still find its anchors.
    return {"directory": directory_id, **record}
