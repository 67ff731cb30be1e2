"""A cache of packed stand-in layers, so that images with the same base do not repack it.

`LABKIT_HOME/catalog/packed/CONTENT` holds the diff id and digest of the layer with that content
hash. The caller must check that the layer is still in the image store.
"""

from __future__ import annotations

import os
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.host.offline.host_files.apt_packages import catalog_directory

_MAX_ENTRIES = 64


def lookup_layer(content: str) -> tuple[str, str] | None:
    """Return the diff id and digest of the layer with this content hash, or None."""
    try:
        diff_id, digest = (catalog_directory() / "packed" / content).read_text().split()
    except (OSError, ValueError):
        return None
    return diff_id, digest


def record_layer(content: str, diff_id: str, digest: str) -> None:
    """Record a layer's diff id and digest, and evict the oldest entries above the limit."""
    directory = catalog_directory() / "packed"
    directory.mkdir(parents=True, exist_ok=True)
    text = f"{diff_id} {digest}\n"
    replace_file(directory / content, text, mode=0o644, durable=False, follow_symlinks=False)
    entries = sorted((path for path in directory.iterdir() if path.name[0] != "."), key=_mtime)
    for path in entries[:-_MAX_ENTRIES]:
        path.unlink(missing_ok=True)


def _mtime(path: Path) -> float:
    try:
        return os.stat(path).st_mtime
    except FileNotFoundError:
        return 0.0
