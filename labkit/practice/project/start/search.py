"""The search of a repository for the files that say how it is built and deployed."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

_DEPTH_MAX = 4
_FILES_MAX = 50_000
_FOREIGN = {"node_modules", "vendor", "venv", "site-packages", "__pycache__"}
_DOCKERFILE = re.compile(r"(?i)(.+\.)?(docker|container)file([._-](?!.*(ignore|md|png|jpe?g)$).+)?")
_COMPOSE_FILE = re.compile(r"(?i)(.+[._-])?compose([._-].+)?\.ya?ml")


def files_in(directory: Path) -> list[Path]:
    """Return the relative paths of a repository's own files, without hidden directories."""

    def walk() -> Iterator[Path]:
        for parent, directories, names in os.walk(directory):
            relative = Path(parent).relative_to(directory)
            own = [name for name in directories if name not in _FOREIGN and name[0] != "."]
            directories[:] = sorted(own) if len(relative.parts) < _DEPTH_MAX else []
            yield from (relative / name for name in sorted(names) if Path(parent, name).is_file())

    return list(islice(walk(), _FILES_MAX))


def is_dockerfile(path: Path) -> bool:
    return bool(_DOCKERFILE.fullmatch(path.name))


def is_compose_file(path: Path) -> bool:
    return bool(_COMPOSE_FILE.fullmatch(path.name))


def has_application(directory: Path) -> bool:
    """Return whether a directory has a Dockerfile or a Compose file, in it or a few levels down."""
    return any(is_dockerfile(path) or is_compose_file(path) for path in files_in(directory))
