"""Reading an exercise's exercise.toml. `lessons/checks/exercise.py` validates its keys."""

from __future__ import annotations

import tomllib
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import describe_unusual_whitespace, read_text

SETTINGS_FILE = "exercise.toml"


def read_exercise_settings(folder: Path) -> dict[str, Any]:
    """Return the unchecked values of the exercise in `folder`, or {} if it has no such file.

    Unlike `Exercise.load`, this does not run checks.py. Raises InvalidParameter.
    """
    path, name = folder / SETTINGS_FILE, f"{folder.name}/{SETTINGS_FILE}"
    try:
        text = read_text(path, name) if path.is_file() else ""
    except OSError as error:
        raise InvalidParameter(f"cannot read {name}: {error.strerror}") from error
    try:
        return tomllib.loads(text)
    except tomllib.TOMLDecodeError as error:
        hint = describe_unusual_whitespace(text) or None
        raise InvalidParameter(f"{name}: {error}", hint=hint) from error
