"""The images of a site's build, which each chapter's new lab inherits from those before it.

A chapter's cells run without the author's `docker login`, which they could change or print. So a
process that has the login, and runs this module, puts their images into the lab's cache first.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

from labkit.base.errors import CommandError, LabkitError
from labkit.client import Client, ensure_daemon
from labkit.client.disposable_lab import DisposableLab
from labkit.client.selection import Selection
from labkit.commands.lab.locked_images import fetch_image
from labkit.commands.surface import BufferSurface
from labkit.records.labs.disk_usage import pulled_names


def link_downloads(source: Path, target: Path) -> None:
    """Give the image cache `target` the downloads that it lacks and `source` has."""
    blobs = [source / "blobs/sha256" / name for name in pulled_names(source)]
    for path in [*blobs, *source.glob("names/[!.]*")]:
        link = target / path.relative_to(source)
        if path.exists() and not link.exists():
            link.parent.mkdir(parents=True, exist_ok=True)
            link.hardlink_to(path)


def fetch_with_login(
    lab: DisposableLab, author: Selection, names: Sequence[str], folder: Path
) -> None:
    """Put images of the course in `folder` into a lab's cache. Raises CommandError."""
    if not names:
        return
    process = subprocess.run(
        [sys.executable, "-P", "-m", __name__, *names],
        env=lab.environment() | {"DOCKER_CONFIG": os.path.abspath(author.engine.config_dir)},
        cwd=folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        errors="replace",
        check=False,
    )
    if process.returncode:
        raise CommandError(process.stderr.strip())


def _fetch(selection: Selection, names: Sequence[str]) -> None:
    with DisposableLab.for_lesson(selection, "site", Path.cwd()) as lab:
        ensure_daemon(lab.paths)
        with closing(Client.of_lab(lab.selection)) as client:
            for name in names:
                fetch_image(client, name, BufferSurface())


if __name__ == "__main__":
    try:
        _fetch(Selection.from_environment(), sys.argv[1:])  # noqa: TID251 - an entrance
    except LabkitError as error:
        sys.exit("; ".join(filter(None, [error.message, error.hint])))
