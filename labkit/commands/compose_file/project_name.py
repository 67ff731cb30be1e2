"""Validation and derivation of the project name, which prefixes container names."""

from __future__ import annotations

import re
from pathlib import Path

from labkit.commands.compose_file.nodes import ComposeFileError, Mark

_VALID = re.compile(r"[a-z0-9][a-z0-9_-]*\Z")


def _normalize(text: str) -> str:
    return re.sub(r"[^-_a-z0-9]", "", text.lower()).lstrip("_-")


def checked_name(name: str, mark: Mark | None = None) -> str:
    """Return `name` if it is valid, else raise. An explicit name is never changed silently."""
    if _VALID.match(name):
        return name
    suggestion = _normalize(name)
    raise ComposeFileError(
        f'invalid project name "{name}": must consist only of lowercase alphanumeric characters, '
        "hyphens, and underscores as well as start with a letter or number",
        mark,
        f"for example '{suggestion}'" if suggestion else "",
    )


def name_from_directory(folder: Path) -> str:
    """Return the default project name: the directory's name without invalid characters."""
    name = _normalize(folder.name)
    if not name:
        raise ComposeFileError(
            "project name must not be empty",
            advice=f"'{folder}' gives no usable name: add 'name: …' to the file, or use -p NAME",
        )
    return name
