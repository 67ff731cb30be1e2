"""BuildKit's cached steps, as `docker system df` and `docker builder prune` see them.

A step is stored like an untagged image, so that it keeps its layers, but it is listed only here.
No image depends on a step, and no step on an image: either can be removed without the other.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict
from labkit.host.image.model import format_time
from labkit.host.image.store.index import CACHED_STEP
from labkit.host.image.store.removal import collect_garbage

if TYPE_CHECKING:
    from labkit.host.image.store.core import ImageStoreCore


_STEP_HISTORY = re.compile(r"(\w+) # cache [0-9a-f]{64}")


def _keyword(store: ImageStoreCore, image_id: str) -> str:
    """Return the instruction that an image caches, or "" if it is no cached step."""
    try:
        match = _STEP_HISTORY.fullmatch(store.config_of(image_id)["history"][-1]["created_by"])
    except (LabkitError, OSError, ValueError, LookupError, TypeError):
        return ""
    return match[1] if match else ""


def adopt(store: ImageStoreCore) -> None:
    """Mark the steps that are listed as images, as they are in an index that a repair rebuilt."""
    steps = set()
    for row in store.index.images():
        is_unnamed = row.origin in ("build", "") and not store.index.tags_of(row.id)
        if is_unnamed and _keyword(store, row.id):
            steps.add(row.id)
    if steps:
        with_containers = {record["image"] for record in store.snapshot_records()}
        store.index.mark_cached_steps(steps - with_containers)


def records(store: ImageStoreCore) -> list[JsonDict]:
    """Return the BuildCache records of the steps, each before the step that it is built on."""
    index = store.index
    with store.lock:
        rows, uses = index.images(), index.step_uses()
        layers = {row.id: index.image_layers(row.id) for row in rows}
        sizes = {layer.diff_id: layer.size for layer in index.layers()}
    in_images = {layer for row in rows if row.origin != CACHED_STEP for layer in layers[row.id]}
    counted = set(in_images)
    result = []
    for row in sorted(rows, key=lambda row: len(layers[row.id])):
        if row.origin != CACHED_STEP:
            continue
        top = set(layers[row.id][-1:])
        # The lowest step also accounts for the layers of a base image that was removed.
        held = top | (set(layers[row.id]) - counted)
        counted |= held
        used_ns, count = uses[row.id]
        result.append(
            {
                "ID": row.id.removeprefix("sha256:"),
                "Parents": [row.parent.removeprefix("sha256:")] if row.parent in uses else [],
                "Type": "regular",
                "Description": f"the result of a {_keyword(store, row.id) or 'build'} step",
                "InUse": store.is_leased(row.id),
                "Shared": top <= in_images,
                "Size": sum(sizes.get(diff_id, 0) for diff_id, _ in held),
                "CreatedAt": format_time(row.created_ns),
                "LastUsedAt": format_time(used_ns),
                "UsageCount": count,
            }
        )
    return result[::-1]


def remove(store: ImageStoreCore, record_id: str) -> bool:
    """Remove a step, unless a build or a later step uses it. Return whether it was removed."""
    image_id, index = f"sha256:{record_id}", store.index
    with store.lock:
        row = index.image(image_id)
        if row is None or row.origin != CACHED_STEP:
            return False
        if store.is_leased(image_id) or index.child_rows(image_id):
            return False
        blobs = {digest for digest, _, _ in index.image_blobs(image_id)}
        layers = {diff_id for diff_id, _ in index.image_layers(image_id)}
        index.remove_image(image_id)
        store.evict_config(image_id)
        collect_garbage(store, blobs, layers)
    return True
