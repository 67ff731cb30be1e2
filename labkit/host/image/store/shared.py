"""Import of the images of a shared read-only store, whose layers are used in place."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from labkit.host.image.store.index import ImageIndex, ImageRow, LayerRow


def import_shared(index: ImageIndex, root: Path, now_ns: Callable[[], int]) -> None:
    """Register each image of a read-only store once; its layers are used in place."""
    path = root / "image.db"
    if not path.exists():
        return
    other = ImageIndex(path, readonly=True)
    try:
        for row in other.images():
            # An image that the user has removed must not come back at the next start.
            if index.was_shared_seen(str(root), row.id):
                continue
            with index.transaction():
                _import_image(index, root, other, row, now_ns)
    finally:
        other.close()


def _import_image(
    index: ImageIndex, root: Path, other: ImageIndex, row: ImageRow, now_ns: Callable[[], int]
) -> None:
    pairs = other.image_layers(row.id)
    for diff_id, _ in pairs:
        layer = other.layer(diff_id)
        if layer is None:
            return  # its store is removing it
        index.add_layer(LayerRow(diff_id, layer.size, layer.root or str(root)))
        for blob in other.layer_blobs(diff_id):
            index.add_layer_blob(blob)
    index.add_image(row, pairs, other.image_blobs(row.id), now_ns=now_ns())
    for name, tag in other.tags_of(row.id):
        if index.tag(name, tag) is None:
            index.set_tag(name, tag, row.id, now_ns=now_ns())
    for name, digest in other.digests_of(row.id):
        index.set_digest(name, digest, row.id)
    index.mark_shared_seen(str(root), row.id)
