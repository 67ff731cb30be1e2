"""Atomic, durable writes of small JSON files."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure
from labkit.base.files.stored_file import replace_file


def write_json(path: Path, value: Any) -> None:
    """Write a small JSON file atomically and durably. Raises SystemFailure."""
    try:
        replace_file(path, json.dumps(value, indent=1, sort_keys=True), follow_symlinks=False)
    except OSError as error:
        raise SystemFailure(f"cannot write {path}: {error.strerror}") from error
