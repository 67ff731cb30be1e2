"""Ingestion of a layer into the store: its archive becomes a blob and is unpacked."""

from __future__ import annotations

import os
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Protocol

from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import LayerBlob
from labkit.host.image.tar.decompress import PeekedSource, decompressor
from labkit.host.image.tar.gzip_writer import GzipWriter

GZIP_TYPE = "application/vnd.oci.image.layer.v1.tar+gzip"
_ZSTD_TYPE = "application/vnd.oci.image.layer.v1.tar+zstd"
_PLAIN_TYPE = "application/vnd.oci.image.layer.v1.tar"
_CHUNK = 1 << 18


class _Source(Protocol):
    def read(self, size: int, /) -> bytes: ...


class FileSource:
    """A byte source that reads from a descriptor, which the caller closes."""

    def __init__(self, fd: int) -> None:
        self._fd = fd

    def read(self, size: int, /) -> bytes:
        return os.read(self._fd, size)


def layer_type(head: bytes) -> str:
    """Detect the media type of a layer archive from its first bytes."""
    # The magic numbers of gzip (RFC 1952) and zstd (RFC 8878).
    if head.startswith(b"\x1f\x8b"):
        return GZIP_TYPE
    return _ZSTD_TYPE if head.startswith(b"\x28\xb5\x2f\xfd") else _PLAIN_TYPE


def ingest_tar(
    store: ImageStore, produce: Callable[[Callable[[bytes], object]], None]
) -> LayerBlob:
    """Store, gzipped, the layer that `produce` writes as an uncompressed tar.

    Compression is at level 1, because a student's waiting time matters more than disk space.
    """
    writer = store.blobs.writer()
    try:
        with GzipWriter(writer.write) as gzip:
            produce(gzip.write)
        digest = writer.commit()
    except BaseException:
        writer.abandon()
        raise
    return _ensure_unpacked(store, digest, GZIP_TYPE, writer.size, None)


def ingest(
    store: ImageStore, source: _Source, *, diff_id: str | None = None, keep: bool = False
) -> LayerBlob:
    """Store a layer archive, compressed or not, and unpack it.

    It must hash to `diff_id`, if given. An uncompressed archive is gzipped unless `keep`, which
    preserves the digest listed in a manifest. Raises InvalidParameter or SystemFailure.
    """
    head = b""
    while len(head) < 4 and (chunk := source.read(4 - len(head))):
        head += chunk
    stream = PeekedSource(head, source)
    media_type = layer_type(head)
    if media_type == _PLAIN_TYPE and not keep:

        def produce(write: Callable[[bytes], object]) -> None:
            while data := stream.read(_CHUNK):
                write(data)

        blob = ingest_tar(store, produce)
        if diff_id is not None and blob.diff_id != diff_id:
            return _ensure_unpacked(store, blob.digest, media_type, blob.size, diff_id)
        return blob
    writer = store.blobs.writer()
    try:
        while data := stream.read(_CHUNK):
            writer.write(data)
        digest = writer.commit()
    except BaseException:
        writer.abandon()
        raise
    return _ensure_unpacked(store, digest, media_type, writer.size, diff_id)


def ingest_file(store: ImageStore, path: Path, fd: int, *, diff_id: str, keep: bool) -> LayerBlob:
    """Ingest a private file on the store's disk, which becomes the blob without being copied.

    `fd` is the open file; its offset shows the progress.
    """
    head = os.pread(fd, 4, 0)
    media_type = layer_type(head)
    if media_type == _PLAIN_TYPE and not keep:
        return ingest(store, FileSource(fd), diff_id=diff_id)
    with ThreadPoolExecutor(1, "blob") as executor:  # the thread mostly waits for the disk
        digest = executor.submit(store.blobs.adopt_file, path)
        store.layers.unpack(decompressor(FileSource(fd), head), diff_id)
    return _ensure_unpacked(
        store, digest.result(), media_type, os.lseek(fd, 0, os.SEEK_END), diff_id
    )


def _ensure_unpacked(
    store: ImageStore, digest: str, media_type: str, size: int, diff_id: str | None
) -> LayerBlob:
    existing = store.index.layer_by_blob(digest)
    if (
        existing is not None
        and diff_id in (None, existing.diff_id)
        and store.index.layer(existing.diff_id) is not None
    ):
        return existing
    fd = os.open(store.blobs.path(digest), os.O_RDONLY | os.O_CLOEXEC)
    try:
        row = store.layers.unpack(decompressor(FileSource(fd), os.pread(fd, 4, 0)), diff_id)
    finally:
        os.close(fd)
    blob = LayerBlob(row.diff_id, digest, media_type, size)
    store.index.add_layer_blob(blob)
    return blob
