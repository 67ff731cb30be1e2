"""The places where a repair keeps what it takes out of the lab."""

from __future__ import annotations

import os
import tempfile
import time
from functools import cached_property
from pathlib import Path


class LostAndFound:
    """A directory under LABKIT_HOME/damaged for one repair, with the layout of the home."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.is_used = False

    @cached_property
    def directory(self) -> Path:
        """The directory, which is created on first use."""
        parent = self.home / "damaged"
        parent.mkdir(mode=0o700, exist_ok=True)
        return Path(tempfile.mkdtemp(prefix=time.strftime("%Y%m%d-%H%M%S-"), dir=parent))

    def move(self, path: Path) -> None:
        """Move a file or directory here, if it exists."""
        if os.path.lexists(path):
            target = _unused(self.directory / path.relative_to(self.home))
            target.parent.mkdir(parents=True, exist_ok=True)
            path.rename(target)
            self.is_used = True


def keep_as_volume(directory: Path, host: Path, name: str) -> str:
    """Turn a directory into a volume of `host`, and return its name.

    A learner can reach a volume whoever owns its files, and whichever kernel the lab uses.
    """
    volume = _unused(host / "docker/volumes" / name)
    volume.mkdir(parents=True)
    directory.rename(volume / "_data")
    return volume.name


def _unused(path: Path) -> Path:
    candidate, number = path, 1
    while os.path.lexists(candidate):
        number += 1
        candidate = Path(f"{path}-{number}")
    return candidate
