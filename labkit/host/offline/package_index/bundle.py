"""Transfer of the package cache to an offline machine, as an ordinary image in a bundle.

The image's only layer holds the cache directories of LABKIT_HOME/catalog. On loading, they are
copied into that lab's catalog and the image is removed.
"""

from __future__ import annotations

import os
import re
import stat
import tempfile
from pathlib import Path

from labkit.base.dockerapi.image_reference import parse
from labkit.base.files.directories import open_directory
from labkit.base.files.stored_file import replacing
from labkit.base.lab.package_index import KINDS
from labkit.host.image.layers.walk import read_file, walk
from labkit.host.image.store.commit import import_image
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.tar.writer import TarWriter
from labkit.host.offline.host_files.apt_packages import catalog_directory
from labkit.host.offline.host_files.rootfs import RootBuilder

NAME = "labkit/packages:latest"
_CACHE_PATH = re.compile(r"(?:(?:deb|mirror|npm|pypi)/[^/]+|apk)/[A-Za-z0-9_][^/]*\Z")


def export_package_cache(store: ImageStore, folder: Path | None = None) -> int:
    """Create the image NAME from the cache, unless it is empty. Returns the number of files."""
    folder = folder or catalog_directory()
    root = RootBuilder()
    count = 0
    for kind in KINDS:
        for path in sorted((folder / kind).rglob("*")):
            relative = str(path.relative_to(folder))
            if _CACHE_PATH.match(relative) and path.is_file() and not path.is_symlink():
                root.copy(path, relative, 0o644)
                count += 1
    if count:
        with tempfile.TemporaryFile(dir=folder) as archive:
            root.write(TarWriter(archive.write))
            archive.seek(0)
            message = f"{count} files of packages for apk, apt, npm and pip"
            import_image(store, archive, reference=parse(NAME), message=message)
    return count


def import_package_cache(store: ImageStore, folder: Path | None = None) -> int:
    """Copy the files of the image NAME into the catalog and remove the image. Returns the count."""
    folder = folder or catalog_directory()
    count = 0
    for layer in store.layer_paths(store.get(NAME)):
        fd = open_directory(layer)
        try:
            for relative, file_stat, dir_fd, name in walk(fd):
                # The bundle is untrusted: accept only regular files at valid cache paths.
                if not stat.S_ISREG(file_stat.st_mode) or not _CACHE_PATH.match(relative):
                    continue
                target = folder / relative
                if target.is_file():
                    continue
                target.parent.mkdir(parents=True, exist_ok=True)
                with replacing(target, mode=0o644, durable=False, follow_symlinks=False) as file:
                    for offset, data in read_file(dir_fd, name, file_stat.st_size):
                        file.seek(offset)
                        file.write(data)
                    file.truncate(file_stat.st_size)
                count += 1
        finally:
            os.close(fd)
    store.remove(NAME)
    return count
