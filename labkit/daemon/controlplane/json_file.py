"""Atomic, durable writes of small JSON files."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

from labkit.base.errors import SystemFailure


def write_json(path: Path, value: Any) -> None:
    """Write a small JSON file atomically and durably. Raises SystemFailure."""
    fresh = path.with_name(f".{path.name}.new")
    try:
        with open(os.open(fresh, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
            json.dump(value, file, indent=1, sort_keys=True)
            file.flush()
            os.fsync(file.fileno())
        fresh.replace(path)
    except OSError as error:
        raise SystemFailure(f"cannot write {path}: {error.strerror}") from error
