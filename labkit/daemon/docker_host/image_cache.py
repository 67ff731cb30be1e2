"""Where a lab finds the learner's image cache, in the machine's kernel and in its own."""

from __future__ import annotations

import logging
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.daemon.uml.kernel_selection import MACHINE, OWN_HOME, inside
from labkit.host.image.store.cache import ImageCache
from labkit.host.isolation.node_root import make_read_only
from labkit.host.isolation.spec import HostNamespaces

_BLOB_LINKS = "cached-blobs"


def open_cache(paths: LabPaths) -> ImageCache:
    """Return the cache as this lab uses it."""
    is_lesson, name = paths.own != paths, paths.image_cache.name
    if not inside():
        return ImageCache(paths.image_cache, own_store=paths.own.host_data() if is_lesson else None)
    if not is_lesson:
        return ImageCache(paths.home / MACHINE / name, has_layers=False)
    (blob_links,) = blob_link_stores(paths)
    return ImageCache(paths.home / OWN_HOME / name, has_layers=False, blob_links=blob_links)


def blob_link_stores(paths: LabPaths) -> list[Path]:
    """Return the store outside its disk image in which a lesson has links to cached blobs."""
    if inside() and paths.own != paths:
        # A hard link must be on the same mount as the cache.
        return [paths.home / OWN_HOME / paths.home.relative_to(paths.own.home) / _BLOB_LINKS]
    return list(paths.home.glob(_BLOB_LINKS))  # after a move to the machine's kernel


def protect_shared_files(paths: LabPaths, node: str, host: HostNamespaces) -> None:
    """Keep a host's commands and bind mounts from changing the files that other labs read."""
    cache, data = paths.image_cache, paths.host_data(node)
    shared = [cache / "layers", cache / "blobs", data / "blobs", Path("/var/lib/docker/blobs")]
    try:
        make_read_only(host, shared)
    except OSError as error:
        logging.getLogger("labkit.daemon").warning("cannot protect the image cache: %s", error)
