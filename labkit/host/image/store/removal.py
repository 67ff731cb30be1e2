"""Docker's rules for untagging and deleting images (`docker rmi`, `docker image prune`).

Removing by name removes that name, and the image with its last name. Removing by ID removes all
names if they are in one repository. Running containers and child images are hard conflicts; stopped
containers and names in other repositories are soft conflicts, which `force` overrides.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from shlex import quote
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.digests import chain_ids
from labkit.base.dockerapi.ids import is_id_prefix, short_id
from labkit.base.dockerapi.image_reference import familiar_name, parse
from labkit.base.errors import Conflict
from labkit.host.image.store import presentation
from labkit.host.image.store.index import CACHED_STEP

if TYPE_CHECKING:
    from labkit.host.image.store.core import ImageStoreCore


_Users = Callable[[str], Sequence[str]]
_Records = list[dict[str, str]]


def _names(store: ImageStoreCore, image_id: str) -> list[tuple[str, str, bool]]:
    """Return (repository, tag or digest, is_digest) for every name of an image."""
    return [(name, tag, False) for name, tag in store.index.tags_of(image_id)] + [
        (name, digest, True) for name, digest in store.index.digests_of(image_id)
    ]


def _is_single_reference(names: list[tuple[str, str, bool]]) -> bool:
    """Return whether the names have at most one tag and are all in one repository."""
    repositories = {name for name, _, _ in names}
    tags = sum(1 for _, _, is_digest in names if not is_digest)
    return len(repositories) <= 1 and tags <= 1


def _untag(
    store: ImageStoreCore, name: str, tag_or_digest: str, is_digest: bool, records: _Records
) -> None:
    if is_digest:
        store.index.remove_digest(name, tag_or_digest)
    else:
        store.index.remove_tag(name, tag_or_digest)
    records.append({"Untagged": f"{familiar_name(name)}{'@' if is_digest else ':'}{tag_or_digest}"})


def remove(
    store: ImageStoreCore,
    reference: str,
    *,
    force: bool,
    prune: bool,
    in_use: _Users,
    running: _Users,
) -> _Records:
    """Untag or delete an image, and return the Untagged and Deleted records of `docker rmi`."""
    image = store.get(reference)
    records: _Records = []
    remover = _Remover(store, records, in_use, running)
    by_id = is_id_prefix(reference.removeprefix("sha256:")) and image.id.removeprefix(
        "sha256:"
    ).startswith(reference.removeprefix("sha256:"))
    with store.index.transaction():
        names = _names(store, image.id)
        if not by_id:
            users = in_use(image.id)
            if users and not force and _is_single_reference(names):
                raise Conflict(
                    f'conflict: unable to remove repository reference "{reference}" (must force)'
                    f" - container {short_id(users[0])} is using its referenced image "
                    f"{short_id(image.id)}",
                    hint=f"docker rm {short_id(users[0])} first, "
                    f"or docker rmi -f {quote(reference)}",
                )
            remover.untag_named(reference, image.id)
            if _names(store, image.id):
                return records
            remover.delete(image.id, force=force, prune=prune, quiet=True)
        else:
            if _is_single_reference(names):
                remover.check(image.id, force=force, names_matter=False)
                for name, tag_or_digest, is_digest in names:
                    _untag(store, name, tag_or_digest, is_digest, records)
            remover.delete(image.id, force=force, prune=prune, quiet=False)
    remover.free()
    return records


class _Remover:
    def __init__(
        self, store: ImageStoreCore, records: _Records, in_use: _Users, running: _Users
    ) -> None:
        self._store = store
        self._records = records
        self._in_use = in_use
        self._running = running
        self._blobs: set[str] = set()
        self._layers: set[str] = set()

    def untag_named(self, reference: str, image_id: str) -> None:
        """Remove the given name; a repository's digests are removed with its last tag."""
        parsed = parse(reference)
        records, index = self._records, self._store.index
        if parsed.digest:
            _untag(self._store, parsed.name, parsed.digest, True, records)
            return
        _untag(self._store, parsed.name, parsed.with_default_tag().tag, False, records)
        if any(name == parsed.name for name, _ in index.tags_of(image_id)):
            return
        for name, digest in index.digests_of(image_id):
            if name == parsed.name:
                _untag(self._store, name, digest, True, records)

    def check(self, image_id: str, *, force: bool, names_matter: bool = True) -> None:
        """Raise Conflict if the image cannot be deleted."""
        conflict = self._conflict(image_id, force=force, names_matter=names_matter)
        if conflict is not None:
            raise conflict

    def _conflict(
        self, image_id: str, *, force: bool, names_matter: bool = True
    ) -> Conflict | None:
        def conflict_error(hard: bool, reason: str, hint: str) -> Conflict:
            severity = "cannot be forced" if hard else "must be forced"
            return Conflict(
                f"conflict: unable to delete {short_id(image_id)} ({severity}) - {reason}",
                hint=hint,
            )

        active = list(self._running(image_id))
        if active:
            container = short_id(active[0])
            return conflict_error(
                True,
                f"image is being used by running container {container}",
                f"docker rm -f {container} first",
            )
        if self._store.index.children(image_id):
            return conflict_error(
                True, "image has dependent child images", "remove the images built on it first"
            )
        if force:
            return None
        if names_matter and _names(self._store, image_id):
            return conflict_error(
                False,
                "image is referenced in multiple repositories",
                "remove it by name, or use docker rmi -f",
            )
        stopped = list(self._in_use(image_id))
        if stopped:
            container = short_id(stopped[0])
            return conflict_error(
                False,
                f"image is being used by stopped container {container}",
                f"docker rm {container} first",
            )
        return None

    def delete(self, image_id: str, *, force: bool, prune: bool, quiet: bool) -> None:
        """Delete an image and, with `prune`, its unused untagged parents."""
        index = self._store.index
        current, first = image_id, True
        while True:
            # `force` applies to the image that was named, never to its parents.
            conflict = self._conflict(current, force=force if first else False)
            if conflict is not None:
                # The request was to remove a name; an image that is in use may stay.
                if quiet or not first:
                    return
                raise conflict
            row = index.image(current)
            assert row is not None
            for name, tag_or_digest, is_digest in _names(self._store, current):
                _untag(self._store, name, tag_or_digest, is_digest, self._records)
            self._delete_one(current)
            if not prune or not row.parent or index.image(row.parent) is None:
                return
            if row.origin == CACHED_STEP:
                return
            if self._store.is_leased(row.parent):
                return  # a build is using it
            current, first = row.parent, False

    def _delete_one(self, image_id: str) -> None:
        index = self._store.index
        diff_ids = [diff_id for diff_id, _ in index.image_layers(image_id)]
        self._blobs |= {digest for digest, _, _ in index.image_blobs(image_id)}
        self._layers |= set(diff_ids)
        index.remove_image(image_id)
        self._store.evict_config(image_id)
        self._records.append({"Deleted": image_id})
        stacked = {
            chain
            for record in self._store.snapshot_records()
            for chain in chain_ids(record["diff_ids"])
        }
        for chain in reversed(chain_ids(diff_ids)):
            if chain not in stacked and not index.chain_users(chain):
                self._records.append({"Deleted": chain})

    def free(self) -> int:
        """Remove the files that are no longer referenced; call after the transaction."""
        return collect_garbage(self._store, self._blobs, self._layers)


def collect_garbage(store: ImageStoreCore, blobs: set[str], layers: set[str]) -> int:
    """Remove the given blobs and layers if they are unused; return the bytes of content freed."""
    index = store.index
    stacked = {diff_id for record in store.snapshot_records() for diff_id in record["diff_ids"]}
    freed = 0
    for digest in blobs:  # first, because that needs no space
        if not index.blob_users(digest) and not store.is_leased(digest):
            store.blobs.remove(digest)
    for diff_id in layers:
        if (
            not index.layer_users(diff_id)
            and diff_id not in stacked
            and not store.is_leased(diff_id)
        ):
            freed += store.layers.remove(diff_id)
    if freed:
        store.release_shared()
    return freed


def prune(
    store: ImageStoreCore,
    *,
    dangling: bool,
    filters: Mapping[str, Sequence[str]],
    in_use: _Users,
) -> dict[str, Any]:
    """Remove unused images, and return the response of `docker image prune`."""
    other_filters = dict(filters)
    dangling_values = other_filters.pop("dangling", [])
    if dangling_values:
        dangling = dangling_values[0].lower() not in ("false", "0")
    deleted: _Records = []
    before = sum(row.size for row in store.index.layers() if not row.root)
    for image in presentation.filter_images(store, store.all_images(), other_filters):
        # An earlier round may have removed this image, as a parent.
        if store.index.image(image.id) is None or (dangling and not image.is_dangling):
            continue
        if in_use(image.id) or store.is_leased(image.id):
            continue
        names = list(image.repo_tags) + list(image.repo_digests)
        for name in names or [image.id]:
            if store.find_id(name) != image.id:
                continue
            try:
                deleted += remove(
                    store, name, force=False, prune=True, in_use=in_use, running=in_use
                )
            except Conflict:
                break  # it has a child image, and is removed with that
    after = sum(row.size for row in store.index.layers() if not row.root)
    return {"ImagesDeleted": deleted or None, "SpaceReclaimed": before - after}
