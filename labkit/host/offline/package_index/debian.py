"""A Debian repository for containers, backed by the host's apt.

With a network it lists all packages of the host's sources, and fetches and caches a file when a
container requests it. Without one it lists the cached packages, those in the host's apt cache, and
a few installed ones, repacked. Format: https://wiki.debian.org/DebianRepository/Format

Under LABKIT_HOME/catalog, `apt/lists` holds the upstream package lists, `apt/served` the lists
given to containers (by digest), and `deb/NAME/SHA256` the packages.
"""

from __future__ import annotations

import contextlib
import hashlib
import json
import logging
import os
import re
import shutil
import threading
import time
from collections.abc import Iterable, Iterator
from dataclasses import asdict
from functools import lru_cache
from pathlib import Path

from labkit.base.errors import InvalidParameter, NotFound, SystemFailure, Unavailable
from labkit.base.files.stored_file import locked
from labkit.host.image.registry.availability import has_route, is_fully_offline
from labkit.host.offline.host_files.apt_packages import catalog_directory
from labkit.host.offline.host_files.dpkg import (
    DpkgRecord,
    base_records,
    debian_architecture,
    installed_closure,
)
from labkit.host.offline.package_index.cache import PackageCache
from labkit.host.offline.package_index.deb_file import read_control, without_fields
from labkit.host.offline.package_index.fallbacks import record_source
from labkit.host.offline.package_index.host_apt import HostApt, IndexFile
from labkit.host.offline.package_index.package_list import (
    PackageList,
    file_name,
    paragraphs,
    release,
    relocate_paragraph,
    write_list,
)
from labkit.host.offline.package_index.repack import pack_deb

_LOG = logging.getLogger("labkit.packages")

_RELEASE_TTL_S = 600.0
_RETRY_DELAY_S = 30.0
_SERVED_MAX = 8
"""Older lists are retained, because a client requests the one that its Release file named."""
_CACHE = Path("/var/cache/apt/archives")
_ALWAYS = (
    "adduser", "ca-certificates", "curl", "gcc", "iproute2", "iputils-ping", "less", "libc6-dev",
    "make", "nano", "procps", "wget",
)  # fmt: skip
"""Packages that Dockerfiles commonly install, offered offline if the host has them installed."""
_SHA256 = re.compile(r"[0-9a-f]{64}\Z")
_PACKAGE = re.compile(r"[a-z0-9][a-z0-9+.-]{1,120}\Z")
# A container chooses this path, and it is appended to an archive's URL: the lookahead rejects
# empty, `.` and `..` segments.
_POOL_PATH = re.compile(r"(?!.*(?:\A|/)\.{0,2}(?:/|\Z))[A-Za-z0-9_.+~:%/-]{1,400}\.deb\Z")


class DebianIndex:
    """The Debian repository of one host. All methods block."""

    def __init__(
        self, folder: Path | None = None, apt: HostApt | None = None, cache: Path = _CACHE
    ) -> None:
        folder = folder or catalog_directory()
        self._served = folder / "apt/served"
        self._package_cache = PackageCache("deb", folder)
        self._apt = apt or HostApt(folder / "apt")
        self._cache = cache
        self._host_packages: tuple[int, list[bytes]] = (0, [])
        self._lock = threading.Lock()
        self._release = b""
        self._release_until = 0.0
        self._retry_at = 0.0
        self._archives: dict[str, str] = {}

    def release(self) -> bytes:
        """Return the repository's Release file, refreshed from the host's sources if it
        is stale.
        """
        with self._lock, locked(self._served):  # the learner's other labs use the same lists
            now = time.time()
            if now < self._release_until:
                return self._release
            if now >= self._retry_at and has_route() and not is_fully_offline():
                try:
                    self._apt.update()
                    self._release = self._upstream_release(self._apt.indexes())
                    self._release_until = time.time() + _RELEASE_TTL_S
                    record_source("apt", is_offline=False)
                    return self._release
                except Unavailable as error:
                    _LOG.info("packages: %s", error)
                    self._retry_at = time.time() + _RETRY_DELAY_S
            record_source("apt", is_offline=True)
            return self._publish(write_list(self._offline_packages(), self._served))

    def package_list(self, digest: str) -> Path:
        """Return the path of a package list that a Release file named. Raises NotFound."""
        path = self._served / f"{digest}.gz"
        if not _SHA256.match(digest) or not path.is_file():
            raise NotFound("the package list is out of date: run apt-get update")
        return path

    def package(self, archive: str, sha256: str, where: str) -> Path:
        """Return the path of a package file, fetching it from its archive if it is not cached.

        Raises InvalidParameter, NotFound, Unavailable.
        """
        name = where.rpartition("/")[2].partition("_")[0]
        if not (_SHA256.match(sha256) and _POOL_PATH.match(where) and _PACKAGE.match(name)):
            raise InvalidParameter(f"{where[:80]!r} is not a valid package path")
        cached = self._package_cache.find(name, sha256)
        if cached is not None:
            return cached
        temporary = self._package_cache.temporary_path(name)
        try:
            if (host_file := self._find_in_host_cache(name, sha256)) is not None:
                shutil.copyfile(host_file, temporary)
            elif is_fully_offline():
                raise Unavailable(f"{name} is not cached, and this lab was started with --offline")
            else:
                self._apt.download(f"{self._archive_url(archive)}/{where}", temporary, sha256)
            return self._package_cache.adopt(name, sha256, temporary)
        except OSError as error:
            raise SystemFailure(f"cannot cache {name}: {error.strerror}") from error
        finally:
            temporary.unlink(missing_ok=True)
            with contextlib.suppress(OSError):  # leave no empty directory after a failure
                temporary.parent.rmdir()

    def _archive_url(self, archive: str) -> str:
        """Return the URL of an archive by its id in our lists, which may be arbitrarily old."""
        with self._lock:
            if archive not in self._archives:
                self._archives = {
                    _short_hash(index.archive): index.archive for index in self._apt.indexes()
                }
            if archive not in self._archives:
                raise NotFound("this machine's apt does not have that archive: apt-get update")
            return self._archives[archive]

    def _upstream_release(self, indexes: Iterable[IndexFile]) -> bytes:
        """Return the Release file for the packages of the host's archives."""
        indexes = sorted(indexes, key=lambda index: str(index.path))
        self._archives = {_short_hash(index.archive): index.archive for index in indexes}
        state = [
            (index.archive, index.path.name, index.path.stat().st_mtime_ns) for index in indexes
        ]
        record = self._served / f"{_short_hash(repr(state))}.json"
        try:
            written = PackageList(**json.loads(record.read_text()))
            self.package_list(written.packed)
        except (OSError, ValueError, TypeError, NotFound):
            packages = (relocate_paragraph(*entry) for entry in self._packages(indexes))
            written = write_list(packages, self._served)
            record.write_text(json.dumps(asdict(written)))
        return self._publish(written)

    def _packages(self, indexes: Iterable[IndexFile]) -> Iterator[tuple[bytes, str]]:
        """Yield each package paragraph with the id of its archive."""
        for index in indexes:
            with self._apt.read(index) as text:
                for package in paragraphs(text):
                    yield package, _short_hash(index.archive)

    def _offline_packages(self) -> Iterable[bytes]:
        """Return the paragraphs of the packages that are available without a network."""
        by_file = {}
        for name in self._package_cache.names():
            for path in self._package_cache.files(name):
                if _SHA256.match(path.name):
                    by_file[file_name(_paragraph(path))] = _paragraph(path)
        by_file.update(
            (file_name(paragraph), paragraph) for paragraph in self._host_cache_packages()
        )
        base_names = {record.name for record in base_records()}
        for record in installed_closure(_ALWAYS):
            if (
                record.name not in base_names
                and file_name(f"{record.text}\n".encode()) not in by_file
            ):
                packed = self._pack(record)
                by_file[file_name(packed)] = packed
        return by_file.values()

    def _pack(self, record: DpkgRecord) -> bytes:
        """Repack an installed package into the cache and return its paragraph."""
        temporary = self._package_cache.temporary_path(record.name)
        try:
            pack_deb(record, temporary)
            with open(temporary, "rb") as file:
                sha256 = hashlib.file_digest(file, "sha256").hexdigest()
            return _paragraph(self._package_cache.adopt(record.name, sha256, temporary))
        except OSError as error:
            _LOG.warning("cannot pack %s: %s", record.name, error)
            return b""
        finally:
            temporary.unlink(missing_ok=True)

    def _host_cache_packages(self) -> list[bytes]:
        """Return the paragraphs of the listed packages that are in the host's apt cache."""
        try:
            files = {entry.name: entry.stat().st_size for entry in os.scandir(self._cache)}
            changed = self._cache.stat().st_mtime_ns
        except OSError:
            return []
        if self._host_packages[0] != changed and any(name.endswith(".deb") for name in files):
            packages = []
            with contextlib.suppress(Unavailable):
                for package, archive in self._packages(self._apt.indexes()):
                    size = files.get(file_name(package))
                    # Only the size is compared here; the hash is checked when the file is
                    # requested.
                    if size is not None and b"\nSize: %d\n" % size in package:
                        packages.append(relocate_paragraph(package, archive))
            self._host_packages = (changed, packages)
        return self._host_packages[1]

    def _find_in_host_cache(self, name: str, sha256: str) -> Path | None:
        """Return the package's path in the host's apt cache, or None."""
        for path in self._cache.glob(f"{name}_*.deb"):
            with contextlib.suppress(OSError), open(path, "rb") as file:
                if hashlib.file_digest(file, "sha256").hexdigest() == sha256:
                    return path
        return None

    def _publish(self, written: PackageList) -> bytes:
        for pattern in ("*.gz", "*.json"):
            paths = sorted(self._served.glob(pattern), key=lambda path: path.stat().st_mtime_ns)
            for path in paths[:-_SERVED_MAX]:
                if path.name != f"{written.packed}.gz":
                    path.unlink(missing_ok=True)
        return release(written, debian_architecture())


def _short_hash(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:12]


@lru_cache(maxsize=4096)
def _paragraph(path: Path) -> bytes:
    """Return the Packages paragraph for a file, or b"" if it is not a valid package."""
    try:
        text = read_control(path)
        size = path.stat().st_size
    except (InvalidParameter, OSError):
        return b""
    fields = dict(re.findall(r"^(Package|Version|Architecture): *(\S+)", text, re.MULTILINE))
    # File names in a Debian pool omit the version's epoch.
    version = fields.get("Version", "").rpartition(":")[2]
    filename = f"{fields.get('Package')}_{version}_{fields.get('Architecture')}.deb"
    if "/" in filename or not _POOL_PATH.match(filename):
        return b""
    # The package's own control file must not be able to supply its location or hashes.
    text = without_fields(text, "Filename|Size|MD5sum|SHA1|SHA256|SHA512")
    return (
        f"{text}Filename: pool/kept/{path.name}/{filename}\nSize: {size}\nSHA256: {path.name}\n\n"
    ).encode()
