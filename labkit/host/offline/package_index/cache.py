"""The cache of downloaded packages, for use without a network.

LABKIT_HOME/catalog/pypi/PROJECT/FILE    wheels and source archives
LABKIT_HOME/catalog/npm/PACKAGE/FILE     npm's tarballs (a scoped package's slash is %2F)
LABKIT_HOME/catalog/deb/PACKAGE/SHA256   Debian's packages, by hash: archives share names
LABKIT_HOME/catalog/mirror/SERVER/HASH   the files of a distribution, by the hash of their path
"""

from __future__ import annotations

import hashlib
import http.client
import os
import re
from collections.abc import Generator
from dataclasses import dataclass
from pathlib import Path
from typing import IO
from urllib.parse import quote, unquote

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import InvalidParameter, SystemFailure
from labkit.host.offline.host_files.apt_packages import catalog_directory
from labkit.host.offline.package_index.eviction import evict_packages, mark_used

_CHUNK = 1 << 18
_MAX_CACHED_BYTES = 256 << 20
"""Larger files are streamed but not cached, because students have little disk space."""
# No leading dot: such names are downloads in progress (`temporary_path`).
_FILE = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.!+-]{0,250}\Z")


@dataclass(frozen=True, slots=True)
class Download:
    """A download in progress. `size` is None if the server sent no Content-Length."""

    size: int | None
    pieces: Generator[bytes]


class PackageCache:
    """The cache directory of one kind of package: "pypi", "npm", "deb" or "mirror"."""

    def __init__(self, kind: str, folder: Path | None = None) -> None:
        self._catalog = folder or catalog_directory()
        self._directory = self._catalog / kind

    def folder(self, name: str) -> Path:
        """Return the directory of one package's files, which may not exist."""
        encoded = quote(name, safe="@")
        # quote() leaves dots alone, so `..` would lead out of the cache.
        if encoded.strip(".") == "" or len(encoded) > 250:
            raise InvalidParameter(f"{name!r} is not a valid package name")
        return self._directory / encoded

    def names(self) -> list[str]:
        """Return the names of the packages that have cached files."""
        try:
            return sorted(unquote(name) for name in os.listdir(self._directory))
        except FileNotFoundError:
            return []

    def files(self, name: str) -> list[Path]:
        """Return the cached files of one package, sorted by name."""
        try:
            names = sorted(os.listdir(self.folder(name)))
        except FileNotFoundError:
            return []
        return [self.folder(name) / file for file in names if _FILE.match(file)]

    def find(self, name: str, file: str) -> Path | None:
        """Return a cached file, or None. Raises InvalidParameter for an invalid file name."""
        if not _FILE.match(file):
            raise InvalidParameter(f"{file!r} is not a valid package file name")
        path = self.folder(name) / file
        if not path.is_file():
            return None
        mark_used(path)
        return path

    def temporary_path(self, name: str) -> Path:
        """Return a temporary path to write a file to, before `adopt` adds it to the cache."""
        directory = self.folder(name)
        directory.mkdir(parents=True, exist_ok=True)
        return directory / f".{new_id()}"

    def adopt(self, name: str, file: str, path: Path) -> Path:
        """Move a complete file from its temporary path into the cache, and return its new path."""
        target = self.folder(name) / file
        path.rename(target)
        return self.count(target)

    def count(self, path: Path) -> Path:
        """Mark a new file as used, evict others if the cache is full, and return its path."""
        mark_used(path)
        evict_packages(self._catalog)
        return path

    def stream_and_store(
        self, name: str, file: str, source: IO[bytes], algorithm: str = "", digest: bytes = b""
    ) -> Download:
        """Return a download that caches `source` as it is read.

        Reading raises SystemFailure if the source is interrupted or its hash does not match.
        """
        size = getattr(source, "headers", {}).get("Content-Length")
        chunks = self._stream(name, file, source, algorithm, digest)
        return Download(int(size) if size and str(size).isdecimal() else None, chunks)

    def _stream(
        self, name: str, file: str, source: IO[bytes], algorithm: str, digest: bytes
    ) -> Generator[bytes]:
        """Yield the chunks of `source`, and cache the file if it is complete and its hash
        matches.
        """
        temporary = self.temporary_path(name)
        hasher = hashlib.new(algorithm or "sha256")
        size = 0
        try:
            with source, open(temporary, "xb") as out:
                while data := _read(source, file):
                    size += len(data)
                    hasher.update(data)
                    if size <= _MAX_CACHED_BYTES:
                        out.write(data)
                    yield data
                if getattr(source, "length", 0):  # http.client's only sign of a truncated body
                    raise SystemFailure(
                        f"the download of {file} was interrupted after {size} bytes"
                    )
            if digest and hasher.digest() != digest:
                raise SystemFailure(f"the hash of {file} does not match the one in its index")
            if size <= _MAX_CACHED_BYTES:
                self.adopt(name, file, temporary)
        finally:
            temporary.unlink(missing_ok=True)


def _read(source: IO[bytes], file: str) -> bytes:
    try:
        return source.read(_CHUNK)
    except (OSError, http.client.HTTPException) as error:
        raise SystemFailure(f"the download of {file} was interrupted: {error}") from error
