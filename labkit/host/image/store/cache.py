"""The images that a learner's labs have, so that each is downloaded and stored once.

    blobs/sha256/HEX    blobs, to which the stores have hard links
    names/HASH          the record of one tag or digest
    layers/, links/     unpacked layers (layer_pool.py)
    built/HASH          the first of the layers that lessons build alike (alike_layers.py)

Every store keeps its own names and a link to each of its blobs. It stays complete whatever another
lab removes, and unpacks its layers again if the cache is deleted. A failure of the cache is
therefore only logged, and costs a download.

A lesson's lab adds every layer. What it has pulled stays until a prune, and what it has built or
loaded goes with its last user. An image of the learner's lab enters when a lesson needs it,
so `docker rmi` there still frees the space of all other images.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
import os
import sqlite3
import time
from collections.abc import AsyncIterator, Iterable, Iterator
from contextlib import ExitStack, asynccontextmanager, closing, contextmanager, suppress
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from labkit.base.dockerapi.digests import hex_of
from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.files.stored_file import lock_file, locked, replace_file
from labkit.host.image.platforms import architecture
from labkit.host.image.store.blobs import BlobStore
from labkit.host.image.store.copies import is_in_place
from labkit.host.image.store.core import ImageStoreCore
from labkit.host.image.store.index import ImageIndex, LayerBlob, LayerRow
from labkit.host.image.store.layer_pool import LayerPool
from labkit.host.image.tar.decompress import decompressor
from labkit.records.labs.disk_usage import pulled_names

_LOG = logging.getLogger(__name__)
_DOWNLOAD_WAIT_S = 600.0


@dataclass(frozen=True)
class CachedImage:
    """What a store needs to register an image. `blobs` are (digest, role, media type)."""

    id: str
    digest: str
    origin: str
    blobs: list[tuple[str, str, str]]
    layers: list[LayerBlob]

    @property
    def is_stand_in(self) -> bool:
        return self.origin == "stand-in"


class ImageCache:
    """One lab's access to the cache in `root`. All methods but `downloading` block."""

    def __init__(
        self,
        root: Path,
        *,
        own_store: Path | None = None,
        has_layers: bool = True,
        blob_links: Path | None = None,
    ) -> None:
        """`own_store` is the store of the learner's lab, unless this is that lab.

        User-Mode Linux cannot mount the machine's layers (`has_layers`), and its disk can hold no
        link to them. A lesson there has its links in `blob_links`, which its stores read as shared.
        """
        self.root = root
        self.pool = LayerPool(root) if has_layers else None
        self._adds_pulls = own_store is not None or not has_layers
        self.shares_all_layers = own_store is not None and has_layers
        self._own_store = own_store
        self._blob_links = blob_links

    # -- from the cache to a store -----------------------------------------------------------

    def find(self, reference: Reference) -> CachedImage | None:
        """Return the image with this digest, or the one that last had this tag."""
        if not _is_public(reference):
            return None
        image = self._read(self._record_path(reference))
        if image is None or image.is_stand_in:
            with _logging_failure("read the learner's store"), self._own_index() as index:
                own_image = _describe(index, reference) if index else None
                if own_image and (image is None or not own_image.is_stand_in):
                    assert self._own_store is not None
                    self._write(reference, own_image, BlobStore(self.root, [self._own_store]))
                    return self._read(self._record_path(reference))
        return image

    def restore(self, store: ImageStoreCore, reference: Reference, image: CachedImage) -> bool:
        """Add an image to a store under its digest, without a tag. Return False if that fails."""
        digests = [digest for digest, _, _ in image.blobs]
        diff_ids = [layer.diff_id for layer in image.layers]
        is_restored = False
        with _logging_failure(f"restore {reference}"), store.lease(*digests, *diff_ids):
            try:
                for digest, role, _ in image.blobs:
                    self._lend_blob(store, digest)
                    if role != "layer":
                        store.blobs.read(digest)
                self.lend_layers(store, [(layer.diff_id, layer.digest) for layer in image.layers])
                for layer in image.layers:
                    with open(store.blobs.path(layer.digest), "rb") as file:
                        store.layers.unpack(decompressor(file, file.peek(4)), layer.diff_id)
                    store.index.add_layer_blob(layer)
            except LabkitError:
                self._remove_damaged_blobs(store, digests)
                raise
            with store.lock, store.index.transaction():
                store.add_image(store.blobs.read(image.id), blobs=image.blobs, origin=image.origin)
                store.index.set_digest(reference.name, image.digest, image.id)
            self._take_layers(store, diff_ids)
            is_restored = True
        return is_restored  # noqa: RET504 - a failure is logged and leaves it False

    def lend_layers(self, store: ImageStoreCore, layers: Iterable[tuple[str, str]]) -> None:
        """Give a store what the cache has of these (diff ID, digest), which must be leased."""
        for diff_id, digest in layers:
            with _logging_failure(f"provide layer {diff_id}"):
                self._lend_blob(store, digest)
                blob = store.blobs.find(digest)
                if self.pool is None or blob is None or store.index.layer(diff_id):
                    continue
                with locked(self.root / "cache"):
                    if not self.pool.has(diff_id):
                        self._take_own_layer(self.pool, diff_id)
                    if self.pool.has(diff_id) and not self.pool.lend(store, diff_id):
                        _repair_layer(store, blob, diff_id)

    def _lend_blob(self, store: ImageStoreCore, digest: str) -> None:
        sources = BlobStore(self.root, [self._own_store] if self._own_store else [])
        if store.blobs.find(digest) is None and sources.find(digest):
            target = BlobStore(self._blob_links) if self._blob_links else store.blobs
            target.link(self._add_blob(sources, digest), digest)

    def _remove_damaged_blobs(self, store: ImageStoreCore, digests: Iterable[str]) -> None:
        for digest in digests:
            if store.blobs.find(digest) and not store.blobs.is_intact(digest):
                store.blobs.remove(digest)
                self.remove_blob(digest)

    def remove_blob(self, digest: str) -> None:
        """Forget a damaged blob, so that the next pull downloads it."""
        for root in filter(None, (self.root, self._blob_links)):
            BlobStore(root).remove(digest)

    @asynccontextmanager
    async def downloading(self, reference: Reference) -> AsyncIterator[None]:
        """Wait while another lab downloads this digest, unless it seems to hang."""
        deadline = time.monotonic() + _DOWNLOAD_WAIT_S
        with ExitStack() as stack:
            with _logging_failure("lock a download"):
                lock_path = self._record_path(reference).with_suffix(".lock")
                lock_path.parent.mkdir(parents=True, exist_ok=True)
                lock = stack.enter_context(lock_path.open("a"))
                while _is_public(reference) and time.monotonic() < deadline:
                    if lock_file(lock, timeout_s=0):
                        break
                    await asyncio.sleep(0.1)
            yield

    # -- from a store to the cache -----------------------------------------------------------

    def add(self, store: ImageStoreCore, reference: Reference) -> None:
        """Keep the image that a store has pulled under this name."""
        with _logging_failure(f"add {reference}"):
            image = _describe(store.index, reference)
            if image is None:
                return
            earlier = self._read(self._record_path(reference))
            if earlier and image.is_stand_in and not earlier.is_stand_in:
                return
            self._write(reference, image, store.blobs)
            self._link_blobs(store.blobs.all())
            if self._adds_pulls:
                self._take_layers(store, [layer.diff_id for layer in image.layers])

    def share_layer(self, directory: Path, row: LayerRow) -> None:
        """Turn a layer that has just been unpacked into a link to the pool's only copy."""
        if self.pool is None or not (self.shares_all_layers or self.pool.has(row.diff_id)):
            return
        with _logging_failure(f"share layer {row.diff_id}"), locked(self.root / "cache"):
            if not self.pool.has(row.diff_id):
                self._take_own_layer(self.pool, row.diff_id)
            if self.pool.has(row.diff_id):
                self.pool.replace_copy(directory, row.diff_id)
            else:
                self.pool.take(directory, row, is_synced=False, is_intact=True)

    def share_blobs(self, store: ImageStoreCore, digests: Iterable[str]) -> None:
        """Make a store's archives the same files as the cache's."""
        if self.pool is None:
            return
        with _logging_failure("share archives"):
            blobs, local = BlobStore(self.root), BlobStore(store.root)
            for digest in filter(local.find, digests):
                if blobs.find(digest):
                    local.replace_with_link(blobs, digest)
                elif self.shares_all_layers:
                    blobs.link(local.path(digest), digest)

    def add_pulled(self, store: ImageStoreCore, reference: Reference) -> None:
        """Keep an image after a pull, if a lesson has pulled it or may use that name."""
        if self._adds_pulls or os.path.exists(self._record_path(reference)):
            self.add(store, reference)

    def add_missing(self, store: ImageStoreCore) -> None:
        """Keep all pulled images of a store that the lessons cannot read."""
        for row in store.index.images():
            names = [f"{name}@{digest}" for name, digest in store.index.digests_of(row.id)]
            names += [f"{name}:{tag}" for name, tag in store.index.tags_of(row.id)]
            for reference in map(parse, names):
                if self.find(reference) is None:
                    self.add(store, reference)

    def _write(self, reference: Reference, image: CachedImage, source: BlobStore) -> None:
        # An index has the same digest for every platform.
        if json.loads(source.read(image.id)).get("architecture") != architecture():
            return
        for digest, _, _ in image.blobs:
            self._add_blob(source, digest)
        for name in {reference, replace(reference, digest=image.digest)}:
            path = self._record_path(name)
            path.parent.mkdir(exist_ok=True)
            replace_file(path, json.dumps(asdict(image)))

    def _add_blob(self, source: BlobStore, digest: str) -> Path:
        blobs = BlobStore(self.root)
        if blobs.find(digest) is None:
            if not source.is_intact(digest):
                raise SystemFailure(f"blob {digest} is damaged on disk")
            blobs.link(source.path(digest), digest)
        return blobs.path(digest)

    def _link_blobs(self, digests: Iterable[str]) -> None:
        """Count a lesson in User-Mode Linux among the users of those blobs that are cached."""
        if self._blob_links:
            blobs, links = BlobStore(self.root), BlobStore(self._blob_links)
            for digest in filter(blobs.find, digests):
                links.link(blobs.path(digest), digest)

    def _take_layers(self, store: ImageStoreCore, diff_ids: Iterable[str]) -> None:
        if self.pool is None:
            return
        with _logging_failure("share layers"), locked(self.root / "cache"):
            for diff_id in diff_ids:
                if not self.pool.has(diff_id):
                    _take_layer(self.pool, store.root, store.index, diff_id, is_open=True)

    def _take_own_layer(self, pool: LayerPool, diff_id: str) -> None:
        with self._own_index() as index:
            if index and self._own_store:
                _take_layer(pool, self._own_store, index, diff_id, is_open=False)

    @contextmanager
    def _own_index(self) -> Iterator[ImageIndex | None]:
        if self._own_store is None or not (self._own_store / "image.db").exists():
            yield None
            return
        with closing(ImageIndex(self._own_store / "image.db", readonly=True)) as index:
            yield index

    # -- records -----------------------------------------------------------------------------

    def _record_path(self, reference: Reference) -> Path:
        name = f"{reference.name} {reference.digest or reference.with_default_tag().tag}"
        return self.root / "names" / hashlib.sha256(name.encode()).hexdigest()

    def _read(self, path: Path) -> CachedImage | None:
        """Return a record, unless it is damaged or one of its blobs is gone."""
        with suppress(OSError, ValueError, KeyError, TypeError, LabkitError):
            fields = json.loads(path.read_bytes())
            fields["layers"] = [LayerBlob(**layer) for layer in fields["layers"]]
            image, blobs = CachedImage(**fields), BlobStore(self.root)
            if all(blobs.find(digest) for digest, _, _ in image.blobs):
                return image
        return None

    # -- maintenance -------------------------------------------------------------------------

    def reconcile(self, store: ImageStoreCore) -> None:
        """Renew the links of a store that is opening. It unpacks what the cache has lost."""
        if self.pool is None:
            for path in filter(Path.is_symlink, store.layers.folder.iterdir()):
                store.index.mark_unsynced(f"sha256:{path.name}")
                path.unlink()
            return
        with _logging_failure("check the links"), locked(self.root / "cache"):
            self.pool.directory.mkdir(exist_ok=True)  # nodes mount it when they start
            for layer in store.index.layers():
                path = store.layers.folder / hex_of(layer.diff_id)
                if path.is_symlink() and not self.pool.is_linked(path):
                    store.index.mark_unsynced(layer.diff_id)
                    self.pool.relink(path)
            self.pool.distrust_if_copied()

    def shrink(self, store: ImageStoreCore, indexes: Iterable[Path]) -> None:
        """Free a stopped lesson's disk image of what its next start can take from the cache.

        `indexes` are those of all its hosts, which share the links.
        """
        if self._blob_links is None:
            return
        with _logging_failure("free the lab's disk"):
            self._link_blobs(store.blobs.all())
            links = BlobStore(self._blob_links)
            unused = set(links.all())
            for path in indexes:
                with closing(ImageIndex(path, readonly=True)) as index:
                    unused -= {digest for digest in unused if index.blob_users(digest)}
            for digest in unused:
                links.remove(digest)
            store.layers.drain()
            for digest in links.all():
                store.blobs.remove(digest)
                if layer := store.index.layer_by_blob(digest):
                    store.index.mark_unsynced(layer.diff_id)
                    store.layers.discard_directory(hex_of(layer.diff_id))

    def collect(self) -> None:
        """Remove the built and loaded layers that have lost their last user."""
        if self.pool is not None:
            with _logging_failure("remove unused layers"), locked(self.root / "cache"):
                self._remove_unused(pulled_names(self.root))

    def prune(self, store: ImageStoreCore | None = None) -> int:
        """Remove what no lab uses, and return its size. Raises OSError.

        `store` is that of the learner's lab, which has no links in User-Mode Linux.
        """
        with locked(self.root / "cache"):
            blobs = BlobStore(self.root)
            blobs.sweep()
            in_store = filter(store.index.blob_users, blobs.all()) if store else ()
            freed_bytes = self._remove_unused(set(map(hex_of, in_store)))
            for path in list(self.root.glob("names/[!.]*")):
                if self._read(path) is None:
                    path.unlink()
        return freed_bytes

    def _remove_unused(self, spared: set[str]) -> int:
        blobs, freed_bytes = BlobStore(self.root), 0
        for digest in blobs.all():
            if hex_of(digest) not in spared and blobs.path(digest).stat().st_nlink == 1:
                freed_bytes += blobs.remove(digest)
        freed_bytes += self.pool.prune(spared) if self.pool else 0
        if freed_bytes:
            for record in list(self.root.glob("built/*")):
                with suppress(ValueError, LookupError):  # a lab is writing it
                    if blobs.find(json.loads(record.read_bytes())["layer"]["digest"]) is None:
                        record.unlink()
        return freed_bytes


@contextmanager
def _logging_failure(operation: str) -> Iterator[None]:
    try:
        yield
    except (OSError, ValueError, LabkitError, sqlite3.Error) as error:
        _LOG.warning("image cache: cannot %s: %s", operation, error)


def _is_public(reference: Reference) -> bool:
    """Return whether a name means the same in every lab, unlike `localhost` or an address."""
    domain = reference.domain
    return "." in domain and domain.rpartition(".")[2].isalpha()


def _describe(index: ImageIndex, reference: Reference) -> CachedImage | None:
    """Return the record of an image that came from this repository, not from a build or a tag."""
    if reference.digest:
        image_id = index.digest(reference.name, reference.digest)
    else:
        image_id = index.tag(reference.name, reference.with_default_tag().tag)
    row = index.image(image_id) if image_id and _is_public(reference) else None
    if row is None:
        return None
    digest = reference.digest or dict(index.digests_of(row.id)).get(reference.name)
    if digest is None:
        return None
    blobs, layers = index.image_blobs(row.id), []
    digests = {blob[0] for blob in blobs}
    for diff_id, _ in index.image_layers(row.id):
        archives = [blob for blob in index.layer_blobs(diff_id) if blob.digest in digests]
        layer = index.layer(diff_id)
        # A store in LABKIT_SHARED_IMAGES, which has an absolute path, serves every lab already.
        if not archives or layer is None or os.path.isabs(layer.root):
            return None
        layers += archives
    return CachedImage(row.id, digest, row.origin, blobs, layers)


def _take_layer(
    pool: LayerPool, root: Path, index: ImageIndex, diff_id: str, *, is_open: bool
) -> None:
    """Move a store's layer to the pool. Only an open store has verified its unsynced layers."""
    layer, directory = index.layer(diff_id), root / "overlay2" / hex_of(diff_id)
    if layer is None or layer.root or directory.is_symlink():
        return
    is_synced = False
    with suppress(sqlite3.OperationalError):  # the index of an early release has no such table
        is_synced = diff_id not in index.unsynced_layers() and is_in_place(root)
    pool.take(directory, layer, is_synced=is_synced, is_intact=is_open)


def _repair_layer(store: ImageStoreCore, blob: Path, diff_id: str) -> None:
    from labkit.host.image.layers.verify import damaged_files

    if damaged_files(blob, store.layers.folder / hex_of(diff_id) / "diff"):
        store.layers.unpack_locally(blob, diff_id, replace=True)
