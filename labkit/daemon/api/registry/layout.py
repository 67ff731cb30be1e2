"""The directory layout of the reference registry (distribution).

    docker/registry/v2/blobs/sha256/ab/abcd…/data                   content, once
    docker/registry/v2/repositories/NAME/_layers/sha256/HEX/link    "this repository has that blob"
    …/NAME/_manifests/revisions/sha256/HEX/link                     … that manifest
    …/NAME/_manifests/tags/TAG/current/link                         the tag's current digest
    …/NAME/_manifests/tags/TAG/index/sha256/HEX/link                the tag's history
    …/NAME/_manifests/tags/TAG/mirrored/sha256/HEX/link             set from a lock (labkit only)
    …/NAME/_manifests/referrers/sha256/HEX/sha256/HEX/link          referrers (labkit only)
    …/NAME/_uploads/ID/data                                         an upload in progress

A chapter looks into this tree, and a volume written by either registry can be served by the other.
A link holds a digest. Links and data are written to a temporary file, synced and renamed.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

from labkit.base.files.stored_file import replace_file


class Layout:
    """The paths of one registry. Arguments must have been validated by names.py."""

    def __init__(self, root: Path) -> None:
        base = root / "docker" / "registry" / "v2"
        self.blobs = base / "blobs" / "sha256"
        self.repositories = base / "repositories"
        self.blobs.mkdir(parents=True, exist_ok=True)
        self.repositories.mkdir(parents=True, exist_ok=True)

    def data(self, digest: str) -> Path:
        name = digest[7:]
        return self.blobs / name[:2] / name / "data"

    def repository(self, name: str) -> Path:
        return self.repositories / name

    def layer(self, name: str, digest: str) -> Path:
        return self.repositories / name / "_layers" / "sha256" / digest[7:] / "link"

    def revisions(self, name: str) -> Path:
        return self.repositories / name / "_manifests" / "revisions" / "sha256"

    def revision(self, name: str, digest: str) -> Path:
        return self.revisions(name) / digest[7:] / "link"

    def tags(self, name: str) -> Path:
        return self.repositories / name / "_manifests" / "tags"

    def tag(self, name: str, tag: str) -> Path:
        return self.tags(name) / tag / "current" / "link"

    def tag_history(self, name: str, tag: str, digest: str) -> Path:
        return self.tags(name) / tag / "index" / "sha256" / digest[7:] / "link"

    def mirrored(self, name: str, tag: str, digest: str) -> Path:
        return self.tags(name) / tag / "mirrored" / "sha256" / digest[7:] / "link"

    def referrers(self, name: str, subject: str) -> Path:
        return (
            self.repositories
            / name
            / "_manifests"
            / "referrers"
            / "sha256"
            / subject[7:]
            / "sha256"
        )

    def uploads(self, name: str) -> Path:
        return self.repositories / name / "_uploads"

    def names(self) -> Iterator[str]:
        """Yield all repositories that hold a manifest or a layer, in lexical order."""
        names = [
            os.path.relpath(directory, self.repositories)
            for directory, subdirectories, _ in os.walk(self.repositories, topdown=True)
            if _is_repository(subdirectories)
        ]
        yield from sorted(names)


def _is_repository(subdirectories: list[str]) -> bool:
    """Return whether these subdirectories mark a repository, and prune `_…` from the walk."""
    markers = {name for name in subdirectories if name.startswith("_")}
    subdirectories[:] = [name for name in subdirectories if name not in markers]
    return bool(markers & {"_manifests", "_layers"})


def read_link(path: Path) -> str | None:
    """Return the digest in a link file, or None if the file does not exist."""
    try:
        return path.read_text().strip()
    except (FileNotFoundError, NotADirectoryError):
        return None


def write_link(path: Path, digest: str) -> None:
    """Write `digest` to the link file `path`, atomically and durably."""
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, digest, mode=0o644, follow_symlinks=False)
    _sync_directory(path.parent)


def make_durable(beside: Path, path: Path) -> None:
    """Rename a synced file into place and sync its directory."""
    os.rename(beside, path)
    _sync_directory(path.parent)


def _sync_directory(directory: Path) -> None:
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
