"""The packages that a shared image store offers to its labs, as the grader's does."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.lab.package_index import KINDS

_DIRECTORY = "packages"


def shared_package_directory(store: Path) -> Path:
    """Return the directory with a store's packages."""
    return store / _DIRECTORY


def share_packages(catalog: Path, store: Path, *, served_since_ns: int) -> None:
    """Copy the packages that a lab has served since then into a shared store. Raises OSError."""
    for relative in _package_files(catalog):
        if (catalog / relative).stat().st_mtime_ns < served_since_ns:
            continue
        target = store / _DIRECTORY / relative
        target.parent.mkdir(parents=True, exist_ok=True)
        replace_file(target, (catalog / relative).read_bytes())
        # The labs that read the store run under other user IDs.
        target.chmod(0o644)
        for parent in relative.parents:
            (store / _DIRECTORY / parent).chmod(0o755)


def link_shared_packages(store: Path, catalog: Path) -> None:
    """Add a shared store's packages to a lab's cache, without copying them."""
    for relative in _package_files(store / _DIRECTORY):
        (catalog / relative).parent.mkdir(parents=True, exist_ok=True)
        with contextlib.suppress(FileExistsError):
            (catalog / relative).symlink_to(store / _DIRECTORY / relative)


def _package_files(root: Path) -> Iterator[Path]:
    for kind in KINDS:
        for path in (root / kind).rglob("[!.]*"):  # a dot marks a download in progress
            if path.is_file():
                yield path.relative_to(root)
