"""Upgrading an exercise.toml. The file stays as it is, because an exercise's digest covers it."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from labkit.records.course.exercise_source import read_exercise_notebook

_RUNS_REGISTRY = re.compile(r"""\bsample\(["']release["']\)|\bincident +registries\b""")


def upgrade_settings(table: dict[str, Any], folder: Path) -> dict[str, Any]:
    """Return the valid settings of the exercise in `folder` with the images that it needs today.

    In 0.8.0 a sample and an incident ran registry:2, so its exercises list only that version.
    """
    images = [*table.get("images", ()), *table.get("packages", ())]
    if "registry:2" in images:
        cells = read_exercise_notebook(folder).code
        if any(_RUNS_REGISTRY.search(cell.source) for cell in cells):
            return {**table, "images": [*images, "registry:3"]}
    return table
