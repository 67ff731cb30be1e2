"""Restoring the unpacked layers of a copied store from its blobs.

A copy can then omit the layers. It is smaller, and the layers get the owners and devices that a
rootless lab could not set. The store must not be open in any process.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

from labkit.base.dockerapi.digests import hex_of
from labkit.host.image.store.index import ImageIndex, LayerRow
from labkit.host.image.store.layer_store import LayerStore


def layers_with_blobs(root: Path) -> set[str]:
    """Return the names of the directories in `overlay2` that `restore_layers` can recreate."""
    with contextlib.closing(ImageIndex(root / "image.db", readonly=True)) as index:
        return {hex_of(row.diff_id) for row in index.layers() if _blob(root, index, row)}


def restore_layers(root: Path) -> None:
    """Unpack the missing layers. Raises InvalidParameter or SystemFailure for a damaged blob."""
    with contextlib.closing(ImageIndex(root / "image.db")) as index:
        layers = LayerStore(root, index)
        for row in index.layers():
            path = _blob(root, index, row)
            if path is not None and not (layers.folder / hex_of(row.diff_id)).exists():
                layers.unpack_locally(path, row.diff_id)
        layers.drain()


def _blob(root: Path, index: ImageIndex, layer: LayerRow) -> Path | None:
    if layer.root:  # another store's
        return None
    names = (hex_of(blob.digest) for blob in index.layer_blobs(layer.diff_id))
    return next(filter(Path.is_file, (root / "blobs" / "sha256" / name for name in names)), None)
