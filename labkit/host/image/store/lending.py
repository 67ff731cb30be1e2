"""Sharing of images between the hosts of a lab without a download.

One host is the *lender* of all others. They use its layers in place, so an image costs a second
host no space and almost no time. The lender records each loan and keeps a layer until the last
borrower releases it, even if the image is untagged or removed.

The lender itself copies another host's image with hard links, because it must outlive that host.
Images move in both directions at once. To avoid a deadlock, a borrower's lock is taken before its
lender's, and no store's index is read during a transaction of another.
"""

from __future__ import annotations

import contextlib
import os
import shutil
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.dockerapi.image_reference import Reference
from labkit.base.errors import NotFound, SystemFailure
from labkit.base.files.directories import open_directory
from labkit.host.image.confined_fs import remove_tree
from labkit.host.image.store.index import ImageIndex, ImageRow, LayerRow

if TYPE_CHECKING:
    from labkit.host.image.store.core import ImageStoreCore


def borrow(store: ImageStoreCore, image_id: str, name: Reference) -> None:
    """Register one of the lender's images in this store under `name`.

    Raises NotFound if the lender no longer has it.
    """
    lender = store.lender
    assert lender is not None
    with store.lock, lender.lock:
        row, pairs = _image(lender.index, image_id)
        layers = [_layer(lender.index, diff_id) for diff_id, _ in pairs]
        lender_layers = [layer.diff_id for layer in layers if not layer.root]
        missing = [diff_id for diff_id in lender_layers if store.index.layer(diff_id) is None]
        if missing:
            # Record the loan before using the layers, so that the lender cannot remove them.
            lender.index.lend(missing, _relative_root(lender, store.root))
        for digest, _, _ in lender.index.image_blobs(image_id):
            _link_blob(store, lender, digest)
    lender_path = _relative_root(store, lender.root)
    borrowed = [LayerRow(lent.diff_id, lent.size, lent.root or lender_path) for lent in layers]
    _register(store, lender.index, row, pairs, borrowed)
    _copy_names(store, lender, image_id, name)


def copy_image(
    store: ImageStoreCore, other: ImageStoreCore, image_id: str, name: Reference
) -> None:
    """Copy an image of another host into this store, by hard links where the disk allows it."""
    with other.lock:
        row, pairs = _image(other.index, image_id)
        layers = [_layer(other.index, diff_id) for diff_id, _ in pairs]
        for layer in layers:
            if store.index.layer(layer.diff_id) is None:
                _link_layer(store, other, layer)
        for digest, _, _ in other.index.image_blobs(image_id):
            _link_blob(store, other, digest)
    _register(store, other.index, row, pairs, ())
    _copy_names(store, other, image_id, name)


def reconcile_loans(store: ImageStoreCore) -> None:
    """Repair the loans that a crash or a removed host left inconsistent; run when a store opens."""
    for borrower in store.index.borrowers():
        if not (store.root / borrower / "image.db").exists():
            for diff_id in store.index.loans_to(borrower):
                store.index.end_loan(diff_id, borrower)
    lender = store.lender
    if lender is None:
        return
    store.layers.returned = lambda row: _release_layer(store, row)
    used = {row.diff_id for row in store.index.layers() if _is_from(lender, store, row)}
    lent = _lent(lender, store.root)
    for diff_id in lent - used:
        _release_layer(store, LayerRow(diff_id, 0, _relative_root(store, lender.root)))
    lender.index.lend(used - lent, _relative_root(lender, store.root))


def remove_borrower(lender: ImageStoreCore, root: Path) -> None:
    """End the loans of a removed host, and delete the layers that only it used."""
    from labkit.host.image.store.removal import collect_garbage

    with lender.lock:
        lent = _lent(lender, root)
        _end_loans(lender, root, lent)
        collect_garbage(lender, set(), lent)
    lender.release_shared()


def _release_layer(store: ImageStoreCore, row: LayerRow) -> None:
    from labkit.host.image.store.removal import collect_garbage

    lender = store.lender
    if lender is None or not _is_from(lender, store, row):
        return  # a read-only store keeps no record of loans
    with lender.lock:
        _end_loans(lender, store.root, {row.diff_id})
        collect_garbage(lender, set(), {row.diff_id})


# -- helpers -----------------------------------------------------------------------------


def _relative_root(store: ImageStoreCore, root: Path) -> str:
    """Return the path of `root` relative to `store`, which stays valid when a lab is moved."""
    return os.path.relpath(root, store.root)


def _is_from(lender: ImageStoreCore, store: ImageStoreCore, row: LayerRow) -> bool:
    """Return whether a layer is the lender's."""
    return row.root == _relative_root(store, lender.root)


def _lent(lender: ImageStoreCore, root: Path) -> set[str]:
    """Return the diff IDs that the store in `root` has borrowed."""
    return set(lender.index.loans_to(_relative_root(lender, root)))


def _end_loans(lender: ImageStoreCore, root: Path, diff_ids: Iterable[str]) -> None:
    for diff_id in diff_ids:
        lender.index.end_loan(diff_id, _relative_root(lender, root))


def _image(index: ImageIndex, image_id: str) -> tuple[ImageRow, list[tuple[str, str]]]:
    row = index.image(image_id)
    if row is None:
        raise NotFound(f"No such image: {image_id}")
    return row, index.image_layers(image_id)


def _layer(index: ImageIndex, diff_id: str) -> LayerRow:
    layer = index.layer(diff_id)
    if layer is None:
        raise SystemFailure(f"layer {diff_id} is missing", hint="pull the image again")
    return layer


def _register(
    store: ImageStoreCore,
    source: ImageIndex,
    row: ImageRow,
    pairs: list[tuple[str, str]],
    layers: Iterable[LayerRow],
) -> None:
    layer_blobs = [blob for diff_id, _ in pairs for blob in source.layer_blobs(diff_id)]
    image_blobs = source.image_blobs(row.id)
    with store.lock, store.index.transaction():
        for layer in layers:
            store.index.add_layer(layer)
        for blob in layer_blobs:
            store.index.add_layer_blob(blob)
        # Its parent images are build intermediates of that host, and not needed to run it.
        parentless = ImageRow(row.id, "", row.created_ns, row.last_tag_ns, row.origin)
        store.index.add_image(parentless, pairs, image_blobs, now_ns=store.now_ns())


def _copy_names(
    store: ImageStoreCore, source: ImageStoreCore, image_id: str, name: Reference
) -> None:
    """Set the requested tag, and the digests by which a service may pin the image."""
    digests = source.index.digests_of(image_id)
    with store.lock, store.index.transaction():
        if name.digest:
            store.index.set_digest(name.name, name.digest, image_id)
        else:
            store.set_tag(name, image_id)
        for repository, digest in digests:
            store.index.set_digest(repository, digest, image_id)


def _link_blob(store: ImageStoreCore, source: ImageStoreCore, digest: str) -> None:
    """Link a blob if it exists; a missing layer blob can be repacked from its directory."""
    blob_path = source.blobs.find(digest)
    if blob_path is not None:
        store.blobs.link(blob_path, digest)


def _link_layer(store: ImageStoreCore, source: ImageStoreCore, layer: LayerRow) -> None:
    """Copy a layer's directory with hard links, and publish it in `store`."""
    diff_dir = source.layers.path(layer.diff_id)
    if diff_dir is None or not diff_dir.is_dir():
        raise SystemFailure(f"layer {layer.diff_id} is missing on disk", hint="pull it again")
    temp_dir = store.layers.make_temp_dir()
    try:
        if diff_dir.parent.is_symlink() and not layer.root:  # it is pooled (layer_pool.py)
            temp_dir.rmdir()
            os.link(diff_dir.parent, temp_dir, follow_symlinks=False)
        else:
            _link_tree(diff_dir.parent, temp_dir)
        store.layers.publish(temp_dir, LayerRow(layer.diff_id, layer.size, ""))
    except BaseException:
        parent = open_directory(temp_dir.parent)
        try:
            remove_tree(temp_dir.name, dir_fd=parent)
        finally:
            os.close(parent)
        raise


def _link_tree(source: Path, target: Path) -> None:
    """Recreate a directory tree, hard-linking its files, symbolic links and whiteouts."""
    directories = [(source, target)]
    for original, copy in directories:  # the list grows
        for entry in os.scandir(original):
            path = copy / entry.name
            if entry.is_dir(follow_symlinks=False):
                path.mkdir()
                directories.append((Path(entry.path), path))
                continue
            try:
                os.link(entry.path, path, follow_symlinks=False)
            except OSError:
                if not entry.is_file(follow_symlinks=False):
                    raise
                shutil.copy2(entry.path, path)
    for original, copy in reversed(directories[1:]):
        shutil.copystat(original, copy)  # includes the opaque attribute
        status = original.lstat()
        with contextlib.suppress(OSError):  # an id outside a rootless lab's map
            os.chown(copy, status.st_uid, status.st_gid)
