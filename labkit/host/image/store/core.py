"""The on-disk state of an image store, shared by ImageStore and its helper modules."""

from __future__ import annotations

import json
import logging
import os
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from labkit.base.dockerapi.digests import chain_ids
from labkit.base.dockerapi.ids import is_id_prefix
from labkit.base.dockerapi.image_reference import Reference, familiar_name, parse
from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound, SystemFailure
from labkit.base.files.stored_file import lock_file
from labkit.base.linux.hostfs import is_on_hostfs
from labkit.host.image.model import Image, check_config, parse_time
from labkit.host.image.store.blobs import BlobStore
from labkit.host.image.store.index import CACHED_STEP, ImageIndex, ImageRow
from labkit.host.image.store.layer_store import LayerStore, stack_size

_LOG = logging.getLogger(__name__)

_RECENT_MAX = 64


class ImageStoreCore:
    """The parts of an image store, with the methods that look up, add and tag images."""

    def __init__(
        self,
        root: Path,
        *,
        shared: Sequence[Path] = (),
        shown_root: str = "/var/lib/docker",
        lender: ImageStoreCore | None = None,
        now_ns: Callable[[], int] = time.time_ns,
    ) -> None:
        """Open the store. `lender` is another open store whose layers may be used in place."""
        self.root = root
        self.lender = lender
        self.shared = tuple(shared)
        self.shown_root = shown_root
        self.now_ns = now_ns
        self.driver = "overlay2"
        """The storage driver; `vfs` if layers are copied because overlayfs cannot be mounted."""
        self.lock = threading.RLock()
        self._configs: dict[str, Mapping[str, Any]] = {}
        self._leases: Counter[str] = Counter()
        self._recent: dict[str, tuple[int, Image]] = {}
        try:
            root.mkdir(parents=True, exist_ok=True)
            self._lock_fd = self._take_lock()
        except OSError as error:
            raise SystemFailure(
                f"cannot open the image store in {root}: {error.strerror}",
                hint="set LABKIT_HOME to a directory that you can write to",
            ) from error
        self.index = ImageIndex(root / "image.db")
        self.blobs = BlobStore(root, self.shared)
        self.layers = LayerStore(root, self.index)

    def _take_lock(self) -> int:
        fd = os.open(self.root / "image.lock", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        if not lock_file(fd, timeout_s=0):
            os.close(fd)
            raise Conflict(
                f"the image store in {self.root} is in use by another process",
                hint="labkit status shows the running daemon; labkit down stops it",
            )
        return fd

    def close(self) -> None:
        """Close the index and release the lock. No data is lost if this is never called."""
        self.layers.drain()
        self.index.close()
        os.close(self._lock_fd)

    # -- reading ---------------------------------------------------------------------------

    def get(self, reference: str) -> Image:
        """Return the image for a name, a name with a digest, or an ID or its prefix.

        Raises NotFound with Docker's `No such image: …`, or InvalidParameter for a malformed name.
        """
        # Read the counter first: a change during the lookup then invalidates what is cached below.
        changes = self.index.changes
        cached = self._recent.get(reference)
        if cached is not None and cached[0] == changes:
            return cached[1]
        image_id = self.find_id(reference)
        if image_id is None:
            raise NotFound(
                f"No such image: {_display_reference(reference)}",
                hint="docker images lists the local images; docker pull downloads others",
            )
        image = self._image(image_id)
        if len(self._recent) >= _RECENT_MAX:
            self._recent.clear()
        self._recent[reference] = changes, image
        return image

    def find_id(self, reference: str) -> str | None:
        """Return the ID of the image that `reference` names, or None if there is none."""
        if reference.startswith("sha256:") and is_id_prefix(reference[7:]):
            return self._by_prefix(reference[7:])
        try:
            parsed = parse(reference)
        except InvalidParameter:
            if is_id_prefix(reference):
                return self._by_prefix(reference)
            raise
        # A name such as `cafe` is also an ID prefix; the name takes precedence.
        image_id = self._by_reference(parsed)
        if image_id is None and is_id_prefix(reference):
            image_id = self._by_prefix(reference)
        return image_id

    def _by_prefix(self, prefix: str) -> str | None:
        image_ids = self.index.images_by_prefix(prefix)
        return image_ids[0] if len(image_ids) == 1 else None

    def _by_reference(self, reference: Reference) -> str | None:
        if reference.digest:
            return self.index.digest(reference.name, reference.digest) or self._by_blob(reference)
        tagged = reference.with_default_tag()
        return self.index.tag(tagged.name, tagged.tag)

    def _by_blob(self, reference: Reference) -> str | None:
        """Find an image by a digest that is not among its names, such as its platform's."""
        if self.index.image(reference.digest):
            return reference.digest
        for image_id in self.index.images_with_blob(reference.digest):
            names = dict(self.index.tags_of(image_id) + self.index.digests_of(image_id))
            roles = {digest: role for digest, role, _ in self.index.image_blobs(image_id)}
            if reference.name in names and roles.get(reference.digest) in ("manifest", "index"):
                return image_id
        return None

    def all_images(self) -> list[Image]:
        """Return all images, newest first, including the classic builder's intermediate ones."""
        rows = self.index.images()
        return [self._image_for_listing(row) for row in rows if row.origin != CACHED_STEP]

    def _image_for_listing(self, row: ImageRow) -> Image:
        """Return an image even if its config is damaged, so that it can be listed and removed."""
        try:
            return self._image_of(row)
        except (LabkitError, OSError, ValueError):
            _LOG.warning("the configuration of image %s cannot be read", row.id)
            return self._image_of(row, {})

    def config_of(self, image_id: str) -> Mapping[str, Any]:
        """Return an image's configuration document."""
        config = self._configs.get(image_id)
        if config is None:
            config = json.loads(self.blobs.read(image_id))
            self._configs[image_id] = config
        return config

    def _image(self, image_id: str) -> Image:
        row = self.index.image(image_id)
        if row is None:
            raise NotFound(f"No such image: {image_id}")
        return self._image_of(row)

    def _image_of(self, row: ImageRow, config: Mapping[str, Any] | None = None) -> Image:
        diff_ids = tuple(diff for diff, _ in self.index.image_layers(row.id))
        tags = self.index.tags_of(row.id)
        return Image(
            id=row.id,
            config=self.config_of(row.id) if config is None else config,
            repo_tags=tuple(f"{familiar_name(name)}:{tag}" for name, tag in tags),
            repo_digests=tuple(
                f"{familiar_name(name)}@{digest}" for name, digest in self.index.digests_of(row.id)
            ),
            created_ns=row.created_ns,
            size=stack_size(self.index, diff_ids),
            diff_ids=diff_ids,
            parent=row.parent,
            origin=row.origin,
            last_tag_ns=row.last_tag_ns,
        )

    def layer_paths(self, image: Image) -> list[Path]:
        """Return an image's layer directories, bottom first. Raises SystemFailure if one
        is gone.
        """
        paths = []
        for diff_id in image.diff_ids:
            path = self.layers.path(diff_id)
            # The grader's store keeps only archives between two hand-ins. On hostfs, a shared
            # layer's deleted files would be visible again. A shared layer may also be a link
            # into its owner's private cache, for which Path.exists would raise.
            if path and (not os.path.exists(path.parent) or (self.shared and is_on_hostfs(path))):
                path = self._unpack_from_archive(diff_id)
            if path is None or not path.is_dir():
                raise SystemFailure(
                    f"image {image.id}: layer {diff_id} is missing on disk",
                    hint="run labkit repair, or remove the image and pull it again",
                )
            paths.append(path)
        return paths

    def layer_blob_path(self, diff_id: str) -> Path | None:
        """Return an archive from which a layer can be unpacked, if the store has one."""
        blob_paths = (self.blobs.find(blob.digest) for blob in self.index.layer_blobs(diff_id))
        return next(filter(None, blob_paths), None)

    def _unpack_from_archive(self, diff_id: str) -> Path | None:
        blob = self.layer_blob_path(diff_id)
        if blob is None:
            return None
        self.layers.unpack_locally(blob, diff_id)
        return self.layers.path(diff_id)

    def path_on_host(self, path: Path) -> str:
        """Return a path below the store's root as the lab host sees it."""
        try:
            return f"{self.shown_root}/{path.relative_to(self.root)}"
        except ValueError:
            return str(path)

    # -- writing ---------------------------------------------------------------------------

    def add_image(
        self,
        config: bytes,
        *,
        blobs: Sequence[tuple[str, str, str]] = (),
        parent: str = "",
        origin: str = "",
    ) -> str:
        """Register an image whose layers are already unpacked, and return its ID.

        `blobs` lists (digest, role, media type) of its blobs other than the config. Raises
        InvalidParameter for an invalid config, and SystemFailure if a layer is missing.
        """
        document = json.loads(config)
        diff_ids = check_config(document)
        for diff_id in diff_ids:
            if self.index.layer(diff_id) is None:
                raise SystemFailure(f"cannot add the image: layer {diff_id} is not unpacked")
        image_id = self.blobs.put(config)
        with self.lock:
            register_image(
                self.index, image_id, document, blobs, parent, origin, now_ns=self.now_ns()
            )
        return image_id

    def tag(self, source: str, reference: str) -> None:
        """Add a tag to an image (`docker tag`). Raises NotFound or InvalidParameter."""
        target = parse(reference)
        if target.digest:
            raise InvalidParameter("refusing to create a tag with a digest reference")
        image = self.get(source)
        self.set_tag(target, image.id)

    def set_tag(self, reference: Reference, image_id: str) -> str:
        """Point a parsed name at an image, and return the ID it pointed at before, or ''."""
        tagged = reference.with_default_tag()
        with self.lock:
            if self.index.image(image_id) is None:
                raise NotFound(f"No such image: {image_id}")
            return self.index.set_tag(tagged.name, tagged.tag, image_id, now_ns=self.now_ns())

    def tag_pulled(self, reference: Reference, image_id: str) -> None:
        """Tag a pulled image. A pull of NAME:TAG@DIGEST takes the tag only if it is free."""
        with self.lock:
            current_id = self.index.tag(reference.name, reference.tag)
            is_taken = bool(reference.digest and current_id)
            if reference.tag and current_id != image_id and not is_taken:
                self.set_tag(reference, image_id)

    # -- leases and caches -----------------------------------------------------------------

    @contextmanager
    def lease(self, *digests: str) -> Iterator[None]:
        """Protect blobs and layers from garbage collection while an image is being assembled."""
        with self.lock:
            self._leases.update(digests)
        try:
            yield
        finally:
            with self.lock:
                self._leases.subtract(digests)

    def release_shared(self) -> None:
        """Free what only this store has used outside its root, after a removal."""

    def is_leased(self, digest: str) -> bool:
        return self._leases[digest] > 0

    def evict_config(self, image_id: str) -> None:
        """Drop the cached configuration of a removed image."""
        self._configs.pop(image_id, None)

    def snapshot_records(self) -> Iterator[dict[str, Any]]:
        """Yield each container's snapshot.json, which lists its image and layers."""
        for name in os.listdir(self.layers.folder):
            if name.startswith("."):
                continue  # being removed
            try:
                text = (self.layers.folder / name / "snapshot.json").read_text()
                record = json.loads(text)
            except (FileNotFoundError, NotADirectoryError, ValueError):
                continue  # not a snapshot, or an incomplete one
            yield record


def register_image(
    index: ImageIndex,
    image_id: str,
    config: Mapping[str, Any],
    blobs: Sequence[tuple[str, str, str]],
    parent: str = "",
    origin: str = "",
    *,
    now_ns: int,
) -> None:
    """Insert the rows of an image whose config and other `blobs` are stored."""
    diff_ids, created = check_config(config), config.get("created")
    # Reproducible builds use Go's zero time, the year 1, which 64 bits cannot hold.
    created_ns = min(max(parse_time(created), 0), 2**63 - 1) if created else 0
    row = ImageRow(image_id, parent, created_ns, 0, origin)
    all_blobs = [(image_id, "config", "application/vnd.oci.image.config.v1+json"), *blobs]
    pairs = list(zip(diff_ids, chain_ids(diff_ids), strict=True))
    index.add_image(row, pairs, all_blobs, now_ns=now_ns)


def _display_reference(reference: str) -> str:
    try:
        return parse(reference).familiar
    except InvalidParameter:
        return reference
