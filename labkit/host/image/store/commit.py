"""`docker commit`, `docker import` and `docker export`."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Protocol

from labkit.base.dockerapi.digests import canonical_json
from labkit.base.dockerapi.image_reference import Reference
from labkit.base.files.directories import open_directory
from labkit.host.image.layers.diff import diff_trees, write_upper
from labkit.host.image.layers.export import write_union
from labkit.host.image.model import Image, format_time
from labkit.host.image.platforms import architecture
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import LayerBlob
from labkit.host.image.store.ingest import ingest, ingest_tar
from labkit.host.image.store.snapshots import Snapshotter
from labkit.host.image.tar.decompress import open_decompressed
from labkit.host.image.tar.writer import TarWriter


class _Source(Protocol):
    def read(self, size: int, /) -> bytes: ...


def add_layer(
    store: ImageStore,
    base: Image | None,
    layer: LayerBlob | None,
    *,
    defaults: Mapping[str, Any],
    created_by: str = "",
    comment: str = "",
    author: str = "",
    parent: str = "",
    created_ns: int | None = None,
    origin: str = "build",
    platform: str = "",
    before: Sequence[str] = (),
) -> str:
    """Register an image that is `base` plus one history step, and return its ID.

    With `layer` None, the step has no content (`empty_layer`). `before` lists earlier empty steps
    that have no image of their own. `defaults` is the complete new `config` section. `platform`
    (`linux/arm64`, `linux/arm/v7`) applies to an image without a base, and defaults to the host's.
    The same arguments and time give the same ID.
    """
    created = format_time(store.now_ns() if created_ns is None else created_ns)
    config: dict[str, Any] = dict(base.config) if base is not None else {}
    diff_ids = list(base.diff_ids) if base is not None else []
    step: dict[str, Any] = {"created": created, "created_by": created_by}
    if author:
        step["author"] = author
    if comment:
        step["comment"] = comment
    if layer is None:
        step["empty_layer"] = True
    else:
        diff_ids.append(layer.diff_id)
    config.update(
        created=created,
        author=author or config.get("author", ""),
        config=dict(defaults),
        rootfs={"type": "layers", "diff_ids": diff_ids},
        history=[
            *(config.get("history") or []),
            *(
                {"created": created, "created_by": instruction, "empty_layer": True}
                for instruction in before
            ),
            step,
        ],
    )
    if base is None and platform:
        config |= zip(("os", "architecture", "variant"), platform.split("/"), strict=False)
    config.setdefault("architecture", architecture())
    config.setdefault("os", "linux")
    blobs = store.index.image_blobs(base.id) if base is not None else []
    layer_blobs = [blob for blob in blobs if blob[1] == "layer"]
    if layer is not None:
        layer_blobs.append((layer.digest, "layer", layer.media_type))
    return store.add_image(canonical_json(config), blobs=layer_blobs, parent=parent, origin=origin)


def commit(
    store: ImageStore,
    snapshots: Snapshotter,
    container_id: str,
    image: Image,
    *,
    defaults: Mapping[str, Any],
    created_by: str = "",
    comment: str = "",
    author: str = "",
    reference: Reference | None = None,
) -> str:
    """Create an image from a container's writable layer (`docker commit`) and return its ID.

    The caller pauses the container if requested, and merges `--change` into `defaults`.
    """
    spec = snapshots.root_spec(container_id)

    def produce(write: Callable[[bytes], object]) -> None:
        writer = TarWriter(write)
        upper = open_directory(snapshots.upper(container_id))
        try:
            if spec.path is None:
                write_upper(upper, writer)
            else:
                _write_difference(store, image, upper, writer)
        finally:
            os.close(upper)
        writer.close()

    layer = ingest_tar(store, produce)
    with store.lease(layer.digest, layer.diff_id):
        image_id = add_layer(
            store,
            image,
            layer,
            defaults=defaults,
            created_by=created_by,
            comment=comment,
            author=author,
            parent=image.id,
            origin="commit",
        )
        if reference is not None:
            store.set_tag(reference, image_id)
    return image_id


def _write_difference(store: ImageStore, image: Image, upper: int, writer: TarWriter) -> None:
    """Write the diff between a container's tree and a fresh copy of its image (no overlayfs)."""
    from labkit.host.image.layers.flatten import copy_stack

    temp_dir = store.layers.make_temp_dir()
    try:
        (temp_dir / "base").mkdir()
        copy_stack(store.layer_paths(image)[::-1], temp_dir / "base")
        lower = open_directory(temp_dir / "base")
        try:
            diff_trees(lower, upper, writer)
        finally:
            os.close(lower)
    finally:
        store.layers.discard_directory(temp_dir.name)


def export(snapshots: Snapshotter, container_id: str, write: Callable[[bytes], object]) -> None:
    """Write a stopped container's merged tree as one tar without whiteouts (`docker export`)."""
    writer = TarWriter(write)
    with snapshots.view(container_id) as tree:
        write_union(tree, writer)
    writer.close()


def import_image(
    store: ImageStore,
    source: _Source,
    *,
    reference: Reference | None = None,
    message: str = "",
    defaults: Mapping[str, Any] | None = None,
    platform: str = "",
) -> str:
    """Create a one-layer image from a possibly compressed tar (`docker import`); return its ID."""
    layer = ingest(store, open_decompressed(source))
    with store.lease(layer.digest, layer.diff_id):
        image_id = add_layer(
            store,
            None,
            layer,
            defaults=defaults or {},
            comment=message or "Imported from -",
            origin="import",
            platform=platform,
        )
        if reference is not None:
            store.set_tag(reference, image_id)
    return image_id
