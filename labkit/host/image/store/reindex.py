"""Rebuilding an image store's index from its blobs, which hold everything except the names."""

from __future__ import annotations

import hashlib
import json
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.digests import hex_of
from labkit.base.errors import LabkitError
from labkit.host.image.model import check_config
from labkit.host.image.store.blobs import BlobStore
from labkit.host.image.store.core import register_image
from labkit.host.image.store.index import ImageIndex, LayerBlob, LayerRow
from labkit.host.image.store.ingest import layer_type
from labkit.host.image.store.snapshots import tree_size
from labkit.host.image.tar.decompress import decompressor

_DOCUMENT_BYTES_MAX = 16 << 20
_CHUNK = 1 << 20
_OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
_OCI_INDEX = "application/vnd.oci.image.index.v1+json"


def reindex(root: Path, index: ImageIndex) -> list[Path]:
    """Add the layers and images in `root` to `index`, and return the blobs that no image uses."""
    blobs = BlobStore(root)
    documents: dict[str, dict[str, Any]] = {}
    with index.transaction():
        for content in root.glob(f"overlay2/{'[0-9a-f]' * 64}/diff"):
            if not content.with_name("work").exists():  # which only a container's layer has
                index.add_layer(LayerRow(f"sha256:{content.parent.name}", tree_size(content), ""))
        for digest in filter(blobs.is_intact, blobs.all()):
            document = _read_document(blobs.path(digest))
            if document is None:
                _add_layer(root, index, digest, blobs.path(digest))
            else:
                documents[digest] = document
        complete = {digest for digest in documents if _add_image(index, digest, documents)}
        for image in index.images():
            if image.id not in complete:
                index.remove_image(image.id)
        index.forget_shared_stores()
    return [blobs.path(digest) for digest in blobs.all() if not index.blob_users(digest)]


def _read_document(path: Path) -> dict[str, Any] | None:
    if path.stat().st_size <= _DOCUMENT_BYTES_MAX:
        with suppress(ValueError):
            document = json.loads(path.read_bytes())
            return document if isinstance(document, dict) else {}
    return None


def _add_layer(root: Path, index: ImageIndex, digest: str, path: Path) -> None:
    content_hash, size = hashlib.sha256(), 0
    with open(path, "rb") as file:
        head = file.peek(4)
        try:
            archive = decompressor(file, head)
            while data := archive.read(_CHUNK):
                content_hash.update(data)
                size += len(data)
        except LabkitError:
            return
    diff_id = f"sha256:{content_hash.hexdigest()}"
    index.add_layer_blob(LayerBlob(diff_id, digest, layer_type(head), path.stat().st_size))
    if not (root / "overlay2" / hex_of(diff_id)).exists():
        # It was borrowed. The store unpacks a copy of its own when it opens.
        index.add_layer(LayerRow(diff_id, size, ""))
        index.mark_layer_local(diff_id)
        index.mark_unsynced(diff_id)


def _add_image(index: ImageIndex, image_id: str, documents: dict[str, dict[str, Any]]) -> bool:
    """Register an image and return True, if this document is a config whose layers all exist."""
    try:
        diff_ids = check_config(documents[image_id])
    except LabkitError:
        return False
    if "rootfs" not in documents[image_id] or not all(map(index.layer, diff_ids)):
        return False
    blobs = []
    for diff_id in diff_ids:
        blobs += [(blob.digest, "layer", blob.media_type) for blob in index.layer_blobs(diff_id)]
    manifests = set()
    for digest, document in documents.items():
        if "layers" in document and document.get("config", {}).get("digest") == image_id:
            manifests.add(digest)
            blobs.append((digest, "manifest", document.get("mediaType", _OCI_MANIFEST)))
    for digest, document in documents.items():
        if any(entry.get("digest") in manifests for entry in document.get("manifests", ())):
            blobs.append((digest, "index", document.get("mediaType", _OCI_INDEX)))
    register_image(index, image_id, documents[image_id], blobs, now_ns=time.time_ns())
    return True
