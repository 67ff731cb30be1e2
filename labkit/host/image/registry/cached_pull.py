"""The part of a pull that the learner's image cache serves."""

from __future__ import annotations

from typing import Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.image_reference import Reference
from labkit.host.image.store.cache import ImageCache
from labkit.host.image.store.core import ImageStoreCore


def restore_cached(
    cache: ImageCache | None, store: ImageStoreCore, reference: Reference
) -> list[dict[str, Any]] | None:
    """Add a cached image to a store, and return a pull's lines for its layers, or else None."""
    image = cache.find(reference) if cache else None
    if cache is None or image is None:
        return None
    is_stored = {layer.digest: bool(store.index.layer(layer.diff_id)) for layer in image.layers}
    if not cache.restore(store, reference, image):
        return None
    store.tag_pulled(reference, image.id)
    steps = [
        (digest, "Already exists" if is_stored[digest] else "Pulling fs layer")
        for digest in is_stored
    ]
    steps += [(digest, "Pull complete") for digest in is_stored if not is_stored[digest]]
    return [
        {"status": status, "progressDetail": {}, "id": short_id(digest)} for digest, status in steps
    ]
