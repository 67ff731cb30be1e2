"""`python -m labkit.daemon.repair.storage ACTION`: work on a home without a daemon.

It is a program because, without root, only a user namespace can reach the files of containers'
users. It prints its result as JSON. No action but `shrink-grader` needs free space.
"""

from __future__ import annotations

import json
import os
import sqlite3
import sys
from collections.abc import Callable
from contextlib import suppress

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.lab.paths import LabPaths
from labkit.host.image.confined_fs import discard_tree
from labkit.host.image.store.blobs import BlobStore
from labkit.host.image.store.cache import ImageCache
from labkit.host.image.store.restore import layers_with_blobs
from labkit.host.isolation import idmap
from labkit.records.labs.disk_usage import grader_store, measure_home


def _shrink_grader(own: LabPaths) -> None:
    """Reduce the grader's store to links to the cache's archives. No sandbox may be using it.

    It cannot share unpacked layers, because a sandbox may have other user IDs than the labs.
    """
    root = grader_store(own)
    if not (root / "image.db").exists():  # no exercise has needed an image yet
        return
    for name in layers_with_blobs(root):
        with suppress(FileNotFoundError):  # renamed first, so that a kill leaves no half of it
            (root / "overlay2" / name).rename(root / "overlay2" / f".tmp-{new_id()}")
    for path in list(root.glob("overlay2/.tmp-*")):
        discard_tree(path)
    blobs, cached = BlobStore(root), BlobStore(own.image_cache)
    for digest in filter(cached.find, blobs.all()):
        status = cached.path(digest).stat()
        if status.st_uid == root.stat().st_uid or status.st_mode & 0o004:
            blobs.replace_with_link(cached, digest)


_ACTIONS: dict[str, Callable[[LabPaths], object]] = {
    "measure": measure_home,
    "collect": lambda own: ImageCache(own.image_cache).collect(),
    "prune": lambda own: ImageCache(own.image_cache).prune(),
    "shrink-grader": _shrink_grader,
}


def main() -> None:
    """Run the action that the command line names."""
    own = LabPaths.from_environment().own  # noqa: TID251 - an entrance
    if os.geteuid() != 0:
        with suppress(SystemFailure):  # then no file belongs to another user either
            idmap.become_root(idmap.root_mapping("uid"), idmap.root_mapping("gid"))
    try:
        print(json.dumps(_ACTIONS[sys.argv[1]](own)))
    except (LabkitError, OSError, sqlite3.Error) as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
