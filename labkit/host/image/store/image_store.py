"""The images of one Docker host: blobs, unpacked layers and an index of names.

    ROOT/image.db      the index (index.py)
    ROOT/blobs/        configs, manifests, layer archives (blobs.py)
    ROOT/overlay2/     unpacked and writable layers (layer_store.py, snapshots.py)

One process owns a root at a time (by a lock file); others may read it as `shared`. All
methods may be called from any thread. Rarely used code is imported lazily: the daemon must
answer within a fraction of a second of its start.
"""

from __future__ import annotations

import json
import logging
import os
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.digests import chain_ids
from labkit.base.errors import LabkitError
from labkit.host.image.model import Image
from labkit.host.image.store import cached_steps, lending, presentation, removal
from labkit.host.image.store.cache import ImageCache
from labkit.host.image.store.copies import is_in_place, mark_in_place
from labkit.host.image.store.core import ImageStoreCore
from labkit.host.image.store.index import ImageIndex, ImageRow, LayerRow

_LOG = logging.getLogger(__name__)

_NONE: tuple[str, ...] = ()


def _no_containers(_image_id: str) -> Sequence[str]:
    return _NONE


class ImageStore(ImageStoreCore):
    """The image store of one host. `shown_root` is the path at which the lab host sees `root`."""

    def __init__(
        self,
        root: Path,
        *,
        shared: Sequence[Path] = (),
        shown_root: str = "/var/lib/docker",
        lender: ImageStoreCore | None = None,
        cache: ImageCache | None = None,
        now_ns: Callable[[], int] = time.time_ns,
    ) -> None:
        """Open the store. `lender` is another open store whose layers may be used in place."""
        super().__init__(root, shared=shared, shown_root=shown_root, lender=lender, now_ns=now_ns)
        self.cache = cache
        if cache:
            cache.reconcile(self)
            self.layers.share = cache.share_layer
        lending.reconcile_loans(self)
        self._sweep()
        self.warnings: list[str] = []
        self._repair_on_opening()
        for shared_root in self.shared:
            _import_shared(self.index, shared_root, self.now_ns)
        cached_steps.adopt(self)
        if lender is None:
            self.release_shared()

    def add_image(
        self,
        config: bytes,
        *,
        blobs: Sequence[tuple[str, str, str]] = (),
        parent: str = "",
        origin: str = "",
    ) -> str:
        """Register an image, and share its archives with the learner's other labs."""
        image_id = super().add_image(config, blobs=blobs, parent=parent, origin=origin)
        if self.cache:
            self.cache.share_blobs(self, [digest for digest, role, _ in blobs if role == "layer"])
        return image_id

    def release_shared(self) -> None:
        """Free the cache's built and loaded layers that no lab has any more."""
        if self.cache:
            self.cache.collect()

    def images(
        self,
        all: bool = False,  # noqa: A002 - the API's word
        filters: Mapping[str, Sequence[str]] | None = None,
    ) -> list[Image]:
        """List images, newest first; untagged intermediate images are included only with `all`.

        `filters`: dangling, label, label!, before, since, until, reference (Docker's meaning).
        """
        images = self.all_images()
        parents = {image.parent for image in images if image.parent}
        if not all:
            images = [
                image
                for image in images
                if image.repo_tags or image.repo_digests or image.id not in parents
            ]
        return presentation.filter_images(self, images, filters or {})

    def inspect(self, reference: str) -> dict[str, Any]:
        """Return the JSON of `docker image inspect`, with the fields of the newest API."""
        return presentation.inspect(self, self.get(reference))

    def history(self, reference: str) -> list[dict[str, Any]]:
        """Return the JSON of `docker history`, newest step first."""
        return presentation.history(self, self.get(reference))

    def summary(self, image: Image, *, containers: int = -1, shared: int = -1) -> dict[str, Any]:
        """Return one entry of `GET /images/json`."""
        return presentation.summary(image, containers=containers, shared=shared)

    def remove(
        self,
        reference: str,
        *,
        force: bool = False,
        prune: bool = True,
        in_use: Callable[[str], Sequence[str]] = _no_containers,
        running: Callable[[str], Sequence[str]] = _no_containers,
    ) -> list[dict[str, str]]:
        """Remove an image (`docker rmi`) and return its {"Untagged": …} and {"Deleted": …} records.

        `in_use` returns all containers of an image ID, and `running` the running ones. Raises
        NotFound, or Conflict with Docker's message.
        """
        with self.lock:
            return removal.remove(
                self, reference, force=force, prune=prune, in_use=in_use, running=running
            )

    def prune(
        self,
        *,
        dangling: bool = True,
        filters: Mapping[str, Sequence[str]] | None = None,
        in_use: Callable[[str], Sequence[str]] = _no_containers,
    ) -> dict[str, Any]:
        """Remove unused images, and return {"ImagesDeleted": […], "SpaceReclaimed": bytes}."""
        with self.lock:
            return removal.prune(self, dangling=dangling, filters=filters or {}, in_use=in_use)

    def _sweep(self) -> None:
        """Remove incomplete and unused data that an earlier process left behind."""
        self.blobs.sweep()
        stacked = {diff_id for row in self.snapshot_records() for diff_id in row["diff_ids"]}
        chains = {
            chain_ids(row["diff_ids"])[-1] for row in self.snapshot_records() if row["diff_ids"]
        }
        for layer in self.index.layers():
            is_missing = (
                layer.root and not (self.layers.overlay_dir_of(layer) / layer.diff_id[7:]).is_dir()
            )
            unused = not self.index.layer_users(layer.diff_id) and layer.diff_id not in stacked
            if is_missing or unused:
                self.index.remove_layer(layer.diff_id)
        local_layers = {layer.diff_id[7:] for layer in self.index.layers() if not layer.root}

        def keep(name: str) -> bool:
            if name.endswith("-init"):
                chain = f"sha256:{name.removesuffix('-init')}"
                return chain in chains or self.index.chain_users(chain) > 0
            if name == "l":
                return True
            return name in local_layers or self._is_snapshot(name)

        self.layers.sweep(keep)
        for digest in list(self.blobs.all()):
            if not self.index.blob_users(digest):
                self.blobs.remove(digest)

    def _is_snapshot(self, name: str) -> bool:
        try:
            json.loads((self.layers.folder / name / "snapshot.json").read_text())
        except (OSError, ValueError):
            return False
        return True

    def verify(self, reference: str) -> list[str]:
        """Verify an image's blobs and layers, and return one message for each problem."""
        image = self.get(reference)
        problems = []
        for digest, role, _ in self.index.image_blobs(image.id):
            if self.blobs.find(digest) is None:
                problems.append(f"{role} {digest} is missing")
            elif not self.blobs.is_intact(digest):
                problems.append(f"{role} {digest} is damaged")
                if self.cache:
                    self.cache.remove_blob(digest)
        for diff_id in image.diff_ids:
            problem = self._layer_problem(diff_id)
            if problem:
                problems.append(f"layer {diff_id} {problem}")
        return problems

    def _repair_on_opening(self) -> None:
        """Repair what a power cut, or copying the store, may have damaged."""
        suspects = set(self.index.unsynced_layers())
        if is_in_place(self.root):
            self.repair_layers(sorted(suspects))
            return
        names = set(os.listdir(self.layers.folder))
        suspects |= {row.diff_id for row in self.index.layers() if row.diff_id[7:] in names}
        if self.repair_layers(sorted(suspects)):
            self.warnings.append(
                "images were unpacked again, because they had changed on disk. If this lab is a "
                "copy, its containers and volumes may have lost owners and deletions: create the "
                "containers again, and check the owners in your volumes"
            )
        mark_in_place(self.root)

    def repair_layers(self, diff_ids: Sequence[str]) -> list[str]:
        """Unpack those of these local layers again that differ from their blobs; return them."""
        repaired = []
        for diff_id in diff_ids:
            blob = self.layer_blob_path(diff_id)
            if blob is None:
                continue
            problem = self._layer_problem(diff_id)
            if not problem:
                self.layers.sync_later(diff_id)
                continue
            _LOG.warning("layer %s %s; unpacking it again", diff_id, problem)
            try:
                self.layers.unpack_locally(blob, diff_id, replace=True)
            except (LabkitError, OSError) as error:
                _LOG.error("cannot unpack layer %s again: %s", diff_id, error)
            else:
                repaired.append(diff_id)
        return repaired

    def _layer_problem(self, diff_id: str) -> str:
        """Return how an unpacked layer differs from its blob, or ""."""
        from labkit.host.image.layers.verify import damaged_files

        layer_dir = self.layers.path(diff_id)
        if layer_dir is None or not layer_dir.is_dir():
            return "is not unpacked"
        blob = self.layer_blob_path(diff_id)
        if blob is None:
            return ""
        try:
            paths = damaged_files(blob, layer_dir)
        except LabkitError:
            return ""  # the blob is the damaged one, as its digest shows
        return f"has damaged files ({len(paths)}), such as {paths[0]!r}" if paths else ""


def _import_shared(index: ImageIndex, root: Path, now_ns: Callable[[], int]) -> None:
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
                _import_shared_image(index, root, other, row, now_ns)
    finally:
        other.close()


def _import_shared_image(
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
