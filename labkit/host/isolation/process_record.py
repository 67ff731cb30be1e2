"""Records of the helper processes that outlive the daemon, such as a lab host's anchor."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from labkit.base.files.stored_file import replace_file
from labkit.host.isolation.cgroups.processes import process_start_time
from labkit.host.isolation.upgrade import PROCESS_VERSION, upgrade_process_record


def _directory_id(path: Path) -> list[int]:
    directory = path.parent.stat()
    return [directory.st_dev, directory.st_ino]


def write_process_record(path: Path, pid: int, **fields: object) -> None:
    """Atomically write the record of a running process. Raises OSError."""
    fields["version"] = PROCESS_VERSION
    record = {"pid": pid, "start_time": process_start_time(pid), "directory": _directory_id(path)}
    replace_file(
        path, json.dumps(record | fields), mode=0o644, durable=False, follow_symlinks=False
    )


def read_process_record(path: Path) -> dict[str, Any] | None:
    """Return the record if its process still runs and belongs to this home.

    The start time exposes a reused pid. The directory's inode exposes a copy of a running lab's
    home, which must neither adopt nor kill the original's processes. Raises Conflict for the record
    of a later labkit.
    """
    try:
        directory_id = _directory_id(path)
        record = upgrade_process_record(json.loads(path.read_text()), path, directory_id)
        is_running = process_start_time(int(record["pid"])) == int(record["start_time"])
        is_copy = record["directory"] != directory_id
    except (OSError, ValueError, KeyError, TypeError):
        return None
    return record if is_running and not is_copy else None
