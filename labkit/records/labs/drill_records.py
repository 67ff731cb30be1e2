"""The drills and exam tasks that are built in a lab. Such a lab never stops by itself."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from labkit.base.files.format_version import format_version
from labkit.base.lab.paths import LabPaths
from labkit.base.types import JsonDict

DRILL_VERSION = 1


def record_path(paths: LabPaths, application: str) -> Path:
    """Return the file that describes a drill (`practice/drills/relapse.py`)."""
    return paths.home / "drills" / f"built-{application}.json"


def read_records(paths: LabPaths, application: str = "*") -> list[JsonDict]:
    """Return the records of a lab's drills, without damaged ones. Raises Conflict."""
    pattern, records = record_path(paths, application), []
    for path in sorted(pattern.parent.glob(pattern.name)):
        with suppress(OSError, ValueError):
            record = json.loads(path.read_bytes())
            format_version(record, DRILL_VERSION, path)
            if isinstance(record, dict) and {"boot", "carriers"} <= record.keys():
                records.append(record)
    return records


def is_interrupted(record: JsonDict, boot: str) -> bool:
    """Return whether a stop of the lab may have healed a fault, or removed a part of the drill."""
    has_lost_parts = record.get("complete_in", boot) != boot
    return has_lost_parts or (bool(record["carriers"]) and record["boot"] != boot)
