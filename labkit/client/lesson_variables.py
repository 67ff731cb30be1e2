"""The variables of a lesson, such as WEB_PORT, which its kernel records for its terminals."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.paths import LabPaths
from labkit.base.variables import ENVIRONMENT
from labkit.client.selection import VARIABLES

FILE = "shell-variables.json"
"""One line in the lab's home, which an open shell compares before each command."""
_REPLACED = "SET_ASIDE_FOR_LESSON"
"""The values that a shell had before it got a lesson's, as JSON."""
_NAME = re.compile(r"(?!LABKIT_)[A-Za-z]\w*", re.ASCII)
# `labkit env` selects the engine itself, and the lowercase names are special in zsh or fish.
_RESERVED = {*VARIABLES, "PATH", "path", "status", "version", "hostname", "history", "prompt"}
_CONTEXT = "DOCKER_CONTEXT"


def record_variables(lab_home: Path, variables: Mapping[str, str]) -> None:
    """Replace the variables of a lesson's lab."""
    if _shareable(variables) != recorded_variables(lab_home):
        with suppress(OSError):  # a full disk must not fail the learner's cell
            replace_file(lab_home / FILE, json.dumps(_shareable(variables)) + "\n")


def values_on_leaving() -> dict[str, str | None]:
    """Return what the calling shell had before a lesson's variables, with None for unset ones."""
    if _REPLACED not in ENVIRONMENT:
        return {}
    return {**_parse(ENVIRONMENT[_REPLACED]), _REPLACED: None}


def values_on_entering(paths: LabPaths) -> dict[str, str | None]:
    """Return the selected lab's variables, with the record of what they replace."""
    variables = recorded_variables(paths.home)
    before = {**ENVIRONMENT, **values_on_leaving(), _CONTEXT: None}  # `inherited` keeps that one
    replaced = {name: before.get(name) for name in variables}
    return {**variables, _REPLACED: json.dumps(replaced)} if variables else {}


def recorded_variables(lab_home: Path) -> dict[str, str | None]:
    try:
        return _parse((lab_home / FILE).read_bytes())
    except OSError:
        return {}


def _parse(text: str | bytes) -> dict[str, str | None]:
    try:
        return _shareable(dict(json.loads(text)))
    except (ValueError, TypeError):
        return {}


def _shareable(variables: Mapping[str, Any]) -> dict[str, str | None]:
    names = [name for name in variables if name == _CONTEXT or name not in _RESERVED]
    return {
        name: variables[name]
        for name in sorted(names)
        if _NAME.fullmatch(name) and isinstance(variables[name], str | None)
    }
