"""The options of `labkit up`, which apply to the lessons' labs too until `labkit down`."""

from __future__ import annotations

import json
import os
from collections.abc import Mapping
from contextlib import suppress

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths

START_OPTIONS = "start-options.json"
_VARIABLES = (
    "LABKIT_KERNEL",
    "LABKIT_LESSON_CPU",
    "LABKIT_LESSON_MEMORY",
    "LABKIT_OFFLINE",
    "LABKIT_PUBLISH_ON",
    "LABKIT_REGISTRY_MIRRORS",
    "LABKIT_SHARED_IMAGES",
    "LABKIT_USERNS_REMAP",
)


def record_start_options(paths: LabPaths, mode: str, settings: Mapping[str, str]) -> None:
    """Record the mode and the variables with which this process has started a lab."""
    options = {} if paths.own == paths else _read(paths)
    options |= {
        name: value for name in _VARIABLES if (value := settings.get(name) or os.getenv(name))
    }
    if mode:
        options["mode"] = mode
    with suppress(OSError):  # a lab on a full disk must still start
        replace_file(paths.own.run / START_OPTIONS, json.dumps(options))


def inherited_start_options(paths: LabPaths, mode: str) -> tuple[str, dict[str, str]]:
    """Return a daemon's mode, and the recorded variables that a lesson's daemon defaults to."""
    options = {} if paths.own == paths else _read(paths)
    variables = {name: options[name] for name in options.keys() & _VARIABLES}
    return options.get("mode", mode) if mode == "auto" else mode, variables


def start_option(paths: LabPaths, variable: str) -> str:
    """Return a variable of this process, or else as `labkit up` has recorded it, or ""."""
    return os.getenv(variable) or _read(paths).get(variable, "")


def _read(paths: LabPaths) -> dict[str, str]:
    try:
        options = json.loads((paths.own.run / START_OPTIONS).read_bytes())
        return {name: str(value) for name, value in options.items()}
    except (OSError, ValueError, AttributeError):
        return {}
