"""A cache, outside the image store, of the images that were loaded from a bundle.

    LABKIT_HOME/catalog/images/NAME.json     the list of an image's blobs
    LABKIT_HOME/catalog/blobs/HEX            the blobs, hard-linked to the store's where possible

When no registry is reachable, a pull restores an image from this cache in preference to building
a stand-in. Images from a bundle therefore survive `docker system prune -a`, as stand-ins do.
"""

from __future__ import annotations

import contextlib
import json
import os
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

from labkit.base.dockerapi.digests import hex_of
from labkit.base.dockerapi.ids import new_id
from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.errors import SystemFailure
from labkit.base.files.stored_file import replace_file
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import LayerBlob
from labkit.host.image.tar.decompress import decompressor
from labkit.host.offline.catalog import BuiltImage, BuiltLayer
from labkit.host.offline.host_files.apt_packages import catalog_directory

_CHUNK = 1 << 20


def _record_path(directory: Path, reference: Reference) -> Path:
    return directory / "images" / f"{quote(str(reference.with_default_tag()), safe='')}.json"


def cached_image_names(folder: Path | None = None) -> list[str]:
    """Return the familiar names of all cached images."""
    folder = folder or catalog_directory()
    try:
        names = sorted(name for name in os.listdir(folder / "images") if name.endswith(".json"))
    except FileNotFoundError:
        return []
    image_names = []
    for name in names:
        with contextlib.suppress(OSError, ValueError, KeyError):
            image_names.append(str(json.loads((folder / "images" / name).read_text())["name"]))
    return image_names


def cache_image(store: ImageStore, name: str, folder: Path | None = None) -> str:
    """Copy a tagged image from the store into the cache, and return its manifest digest.

    Raises NotFound, or SystemFailure if one of its blobs is missing from the store.
    """
    from labkit.host.image.registry.push import manifest_of  # imported late: aiohttp is large

    folder = folder or catalog_directory()
    image = store.get(name)
    reference = parse(name).with_default_tag()
    media_type, manifest = manifest_of(store, image)
    layers = [
        {"diff_id": diff_id, "digest": item["digest"], "size": item["size"],
         "media_type": str(item.get("mediaType", ""))}
        for item, diff_id in zip(json.loads(manifest)["layers"], image.diff_ids, strict=True)
    ]  # fmt: skip
    digest = store.blobs.put(manifest)
    store.index.set_digest(reference.name, digest, image.id)
    blobs = folder / "blobs"
    blobs.mkdir(parents=True, exist_ok=True)
    for blob_digest in (image.id, digest, *(layer["digest"] for layer in layers)):
        _link(store.blobs.path(blob_digest), blobs / hex_of(blob_digest))
    record = _record_path(folder, reference)
    record.parent.mkdir(exist_ok=True)
    entry = {
        "name": reference.familiar,
        "config": image.id,
        "manifest": digest,
        "media_type": media_type,
        "layers": layers,
        "origin": image.origin,
    }
    text = json.dumps(entry, indent=1) + "\n"
    replace_file(record, text, mode=0o644, durable=False, follow_symlinks=False)
    return digest


def find(reference: Reference, folder: Path | None = None) -> dict[str, Any] | None:
    """Return the record of a cached image, or None if it is absent or incomplete."""
    folder = folder or catalog_directory()
    try:
        entry: dict[str, Any] = json.loads(_record_path(folder, reference).read_text())
    except (OSError, ValueError):
        return None
    digests = [entry["config"], entry["manifest"], *(layer["digest"] for layer in entry["layers"])]
    if not all((folder / "blobs" / hex_of(digest)).is_file() for digest in digests):
        return None
    return entry


def restore(store: ImageStore, entry: dict[str, Any], folder: Path | None = None) -> BuiltImage:
    """Restore a cached image into the store, without a tag.

    Raises SystemFailure if a blob does not match its digest.
    """
    blobs = (folder or catalog_directory()) / "blobs"
    with contextlib.ExitStack() as leases:
        layers = []
        for layer in entry["layers"]:
            leases.enter_context(store.lease(layer["digest"], layer["diff_id"]))
            _copy_blob(store, blobs, layer["digest"])
            _unpack(store, layer)
            layers.append(BuiltLayer(layer["diff_id"], layer["digest"], layer["size"]))
        leases.enter_context(store.lease(entry["config"], entry["manifest"]))
        for digest in (entry["config"], entry["manifest"]):
            _copy_blob(store, blobs, digest)
        image_id = store.add_image(
            store.blobs.read(entry["config"]),
            blobs=[
                (entry["manifest"], "manifest", entry["media_type"]),
                *((layer["digest"], "layer", layer["media_type"]) for layer in entry["layers"]),
            ],
            origin=entry["origin"],
        )
    return BuiltImage(image_id, entry["manifest"], tuple(layers), "an image from a bundle")


def _link(source: Path, target: Path) -> None:
    if target.exists():
        return
    # Not `replacing`, which cannot make a hard link.
    temporary = target.with_name(f".{new_id()}")
    try:
        os.link(source, temporary)
    except OSError:  # a different file system, or fs.protected_hardlinks
        shutil.copyfile(source, temporary)
    temporary.rename(target)


def _copy_blob(store: ImageStore, blobs: Path, digest: str) -> None:
    """Copy a blob into the store and verify its digest. A hard link could share corruption."""
    if store.blobs.find(digest) is not None:
        return
    writer = store.blobs.writer()
    try:
        for data in _read_chunks(blobs / hex_of(digest)):
            writer.write(data)
        writer.commit(digest)
    except OSError as error:
        writer.abandon()
        raise SystemFailure(f"cannot restore blob {digest}: {error.strerror}") from error
    except BaseException:
        writer.abandon()
        raise


def _read_chunks(path: Path) -> Iterator[bytes]:
    with open(path, "rb") as file:
        while data := file.read(_CHUNK):
            yield data


def _unpack(store: ImageStore, layer: dict[str, Any]) -> None:
    if store.index.layer(layer["diff_id"]) is None:
        with open(store.blobs.path(layer["digest"]), "rb") as file:
            head = file.read(4)
            file.seek(0)
            store.layers.unpack(decompressor(file, head), layer["diff_id"])
    store.index.add_layer_blob(
        LayerBlob(layer["diff_id"], layer["digest"], layer["media_type"], layer["size"])
    )
