"""What an exercise's directory says about its incidents.

    incidents.py     the exercise's own incidents, if it has any
    exercise.toml    under [variants], the variants of each incident that this edition offers;
                     under [withdrawn], those that turned out to be faulty, each with the reason

The grader's sandbox and an exam's task lack that directory, and get both files in CARRIED.
"""

from __future__ import annotations

import re
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.records.course.exercise_settings import SETTINGS_FILE, read_exercise_settings

INCIDENTS_FILE = "incidents.py"
CARRIED = ".labkit-incidents"
VARIANTS_TABLE = re.compile(r"(?ms)^(?:\r?\n)?\[variants\].*?(?=^(?:\r?\n)?\[|\Z)")
"""The table in the text of exercise.toml, with the blank line above it."""


def read_variant_lists(folder: Path) -> dict[str, tuple[str, ...]]:
    """Return the variants that an exercise lists, by incident. Raises InvalidParameter."""
    table = read_exercise_settings(folder).get("variants", {})
    return parse_variant_lists(table, f"{folder.name}/{SETTINGS_FILE}")


def read_withdrawn(folder: Path) -> dict[str, str]:
    """Return the reason for each variant that is withdrawn. Raises InvalidParameter."""
    table = read_exercise_settings(folder).get("withdrawn", {})
    if not isinstance(table, dict) or not all(isinstance(text, str) for text in table.values()):
        raise InvalidParameter(
            f"{folder.name}/{SETTINGS_FILE}: withdrawn cannot be {table!r}",
            hint='below [withdrawn], write a line for each variant: VARIANT = "REASON"',
        )
    return table


def parse_variant_lists(table: object, file: str) -> dict[str, tuple[str, ...]]:
    """Return the lists of a [variants] table. Raises InvalidParameter."""
    hint = 'below [variants], write a line for each incident: NAME = ["VARIANT", "VARIANT"]'
    if not isinstance(table, dict):
        raise InvalidParameter(f"{file}: variants cannot be {table!r}", hint=hint)
    for incident, names in table.items():
        if not (isinstance(names, list) and names and all(isinstance(n, str) for n in names)):
            raise InvalidParameter(
                f"{file}: the variants of {incident} cannot be {names!r}", hint=hint
            )
        if len(set(names)) < len(names):
            raise InvalidParameter(f"{file}: a variant of {incident} is listed twice")
    return {incident: tuple(names) for incident, names in table.items()}


def carried_files(folder: Path) -> dict[str, bytes]:
    """Return the files that build an exercise's incidents elsewhere, by their path there."""
    paths = [folder / SETTINGS_FILE, folder / INCIDENTS_FILE] if read_variant_lists(folder) else []
    return {f"{CARRIED}/{path.name}": path.read_bytes() for path in paths if path.is_file()}
