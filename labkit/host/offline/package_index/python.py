"""A Python package index for containers, backed by pip's sources, the cache and installed packages.

It reads both forms of the simple repository API (PEP 503 HTML, PEP 691 JSON).
"""

from __future__ import annotations

import hashlib
import json
import os
import re
import time
from dataclasses import dataclass, replace
from functools import lru_cache
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import quote, unquote, urldefrag, urljoin, urlsplit

from labkit.base.errors import InvalidParameter, LabkitError, NotFound
from labkit.host.offline.package_index.cache import Download, PackageCache
from labkit.host.offline.package_index.fallbacks import record_source
from labkit.host.offline.package_index.fetcher import Fetcher
from labkit.host.offline.package_index.sources import PipSources, pip_sources
from labkit.host.offline.package_index.wheels import find_installed, normalised, pack_wheel

_JSON = "application/vnd.pypi.simple.v1+json"
_ACCEPT = f"{_JSON}, text/html;q=0.5"
_PAGE_TTL_S = 60.0
_PAGES_MAX = 64
_PROJECT = re.compile(r"[a-z0-9]([a-z0-9-]{0,120}[a-z0-9])?\Z")
_PUBLISHED = re.compile(r"/packages/([0-9a-f]{2})/([0-9a-f]{2})/([0-9a-f]{60})/[^/]+\Z")
_ARCHIVE = (".whl", ".tar.gz", ".zip")


@dataclass(frozen=True, slots=True)
class DistributionFile:
    """A file of a project. `url` is empty if the file is cached or built locally."""

    name: str
    url: str = ""
    sha256: str = ""
    requires_python: str = ""
    yanked: str | None = None
    page: str = ""
    """The URL of the index page that links to `url`."""


class _LinkParser(HTMLParser):
    """A parser that collects the file links of a PEP 503 page."""

    def __init__(self, base: str) -> None:
        super().__init__()
        self.page = self.base = base
        self.found: list[DistributionFile] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        attributes = dict(attrs)
        if tag == "base" and attributes.get("href"):
            self.base = urljoin(self.base, attributes["href"] or "")
        if tag != "a" or not attributes.get("href"):
            return
        url, fragment = urldefrag(urljoin(self.base, attributes["href"] or ""))
        kind, _, digest = fragment.partition("=")
        self.found.append(
            DistributionFile(
                unquote(urlsplit(url).path.rpartition("/")[2]),
                url,
                digest if kind == "sha256" else "",
                attributes.get("data-requires-python") or "",
                # The attribute alone marks a file as yanked; a value gives the reason (PEP 592).
                (attributes["data-yanked"] or "") if "data-yanked" in attributes else None,
                self.page,
            )
        )


def _read_page(address: str, media_type: str, data: bytes) -> list[DistributionFile]:
    if media_type != _JSON:
        parser = _LinkParser(address)
        parser.feed(data.decode(errors="replace"))
        parser.close()
        return parser.found
    files = []
    for item in json.loads(data)["files"]:
        yanked = item.get("yanked") or None
        files.append(
            DistributionFile(
                str(item["filename"]),
                urljoin(address, str(item["url"])),
                str(item["hashes"].get("sha256", "")),
                str(item.get("requires-python") or ""),
                yanked if isinstance(yanked, str) else "" if yanked else None,
                address,
            )
        )
    return files


class PythonIndex:
    """The Python package index of one host. All methods block."""

    def __init__(
        self, sources: PipSources | None = None, shelf: PackageCache | None = None
    ) -> None:
        self._sources = sources
        self._cache = shelf or PackageCache("pypi")
        self._fetcher = Fetcher()
        self._pages: dict[str, tuple[float, dict[str, DistributionFile]]] = {}

    def projects(self) -> list[str]:
        """Return the names of the cached projects. Those of upstream indexes are not listed."""
        return self._cache.names()

    def files(self, project: str) -> dict[str, DistributionFile]:
        """Return a project's files by name. Raises NotFound if no source has the project."""
        name = _validate_name(project)
        cached = self._pages.get(name)
        if cached is not None and time.time() < cached[0]:
            return cached[1]
        files, is_complete = self._query_sources(name)
        record_source("pip", is_offline=not is_complete)
        if not is_complete:
            # An index did not respond, so add what is available locally.
            for path in self._cache.files(name):
                files.setdefault(
                    path.name, DistributionFile(path.name, requires_python=_requires_python(path))
                )
            if (installed := find_installed(name)) is not None:
                files.setdefault(
                    installed.filename,
                    DistributionFile(installed.filename, "", "", installed.requires_python),
                )
        if not files:
            raise NotFound(f"no package index that this machine can reach has {name}")
        if len(self._pages) >= _PAGES_MAX:
            self._pages.pop(next(iter(self._pages)))
        if is_complete:
            self._pages[name] = (time.time() + _PAGE_TTL_S, files)
        return files

    def release(self, project: str, version: str) -> list[DistributionFile]:
        """Return the files of one version, with their hashes. Raises NotFound."""
        files = []
        for file in self.files(project).values():
            if _version_of(file.name) != version:
                continue
            if not file.sha256 and (path := self.find(project, file.name)) is not None:
                file = replace(file, sha256=_sha256(path, path.stat().st_size))
            files.append(file)
        if not files:
            raise NotFound(f"{project} has no version {version} here")
        return files

    def _query_sources(self, name: str) -> tuple[dict[str, DistributionFile], bool]:
        """Return a project's files from the host's sources, and whether all sources responded."""
        sources = self._sources or pip_sources()
        files: dict[str, DistributionFile] = {}
        is_complete = bool(sources.indexes)
        pages = [f"{index}/{name}/" for index in sources.indexes]
        for address in (*pages, *sources.links):
            try:
                for file in self._page(address, sources.cert):
                    if file.name.endswith(_ARCHIVE) and _belongs_to_project(file.name, name):
                        files.setdefault(file.name, file)
            except NotFound:
                continue
            except (LabkitError, ValueError, KeyError, TypeError, AttributeError):
                is_complete = False  # no response, or an invalid one
        return files, is_complete

    def _page(self, address: str, cert: str) -> list[DistributionFile]:
        if "://" not in address:
            address = Path(address).absolute().as_uri()
        if address.startswith("file:"):
            directory = Path(unquote(urlsplit(address).path))
            if not (directory / "index.html").is_file() and directory.is_dir():
                return [
                    DistributionFile(name, (directory / name).as_uri())
                    for name in sorted(os.listdir(directory))
                ]
            if directory.is_dir():
                address = (directory / "index.html").as_uri()
        kind, data = self._fetcher.read(address, cert=cert, accept=_ACCEPT)
        return _read_page(address, kind, data)

    def _cached(self, name: str, file: str) -> Path | None:
        """Return a cached file, unless the index has announced other content under its name.

        A wheel that was built here without a network has the name of the published one.
        """
        path = self._cache.find(name, file)
        entry = self._pages.get(name, (0, {}))[1].get(file)
        if path is None or entry is None or not entry.sha256:
            return path
        return path if _sha256(path, path.stat().st_size) == entry.sha256 else None

    def find(self, project: str, file: str) -> Path | None:
        """Return a cached file, or a wheel built from the installed distribution, or None."""
        name = _validate_name(project)
        path = self._cached(name, file)
        if path is not None:
            return path
        installed = find_installed(name)
        if installed is None or installed.filename != file or self.files(name)[file].url:
            return None
        return self._cache.count(pack_wheel(installed, self._cache.folder(name)))

    def fetch(self, project: str, file: str) -> Download:
        """Stream a file from its index, caching it as it is read.

        Raises NotFound before the first chunk, and SystemFailure if the download is interrupted or
        its hash does not match.
        """
        name = _validate_name(project)
        entry = self.files(name).get(file)
        if entry is None or not entry.url:
            raise NotFound(f"{name} has no file {file}")
        cert = (self._sources or pip_sources()).cert
        source = self._fetcher.open(entry.url, cert=cert, named_by=entry.page)
        return self._cache.stream_and_store(
            name, file, source, "sha256", bytes.fromhex(entry.sha256)
        )

    def published(self, project: str) -> dict[str, str]:
        """Return each file's hash-based path below /packages on PyPI's server, by file name.

        Files whose hash is unknown (built locally, or from an index with other URLs) are omitted.
        """
        paths = {}
        for file in self.files(project).values():
            path = self._cached(_validate_name(project), file.name)
            digest = _digest_in_url(file.url) or (
                "" if path is None else _hash(path, path.stat().st_size)
            )
            if digest:
                paths[file.name] = f"{digest[:2]}/{digest[2:4]}/{digest[4:]}/{quote(file.name)}"
        return paths

    def find_published(self, file: str, digest: str) -> Path | None:
        """Return the cached file for a PyPI URL with this hash, or None if it must be fetched.

        Raises NotFound if the file of that name is unavailable or has another hash.
        """
        name = _validate_name(_project_name(file))
        path = self._cached(name, file)
        entry = None if path is not None else self.files(name).get(file)
        actual_digest = (
            _hash(path, path.stat().st_size) if path else _digest_in_url(entry.url if entry else "")
        )
        if (path is None and (entry is None or not entry.url)) or actual_digest not in ("", digest):
            raise NotFound(
                f"{file} with the hash in this URL is not available; connect to a network, or "
                "regenerate the lock file"
            )
        return path

    def fetch_published(self, file: str) -> Download:
        """Stream a file like `fetch`, deriving the project from the file name."""
        return self.fetch(_project_name(file), file)


def _validate_name(project: str) -> str:
    name = normalised(project)
    if not _PROJECT.match(name):
        raise InvalidParameter(f"{project!r} is not a valid project name")
    return name


def _digest_in_url(url: str) -> str:
    """Return the hash in a URL of PyPI or of a mirror with the same layout, or ""."""
    match = _PUBLISHED.search(url)
    return "".join(match.groups()) if match else ""


@lru_cache(maxsize=1024)
def _hash(path: Path, _size: int) -> str:
    with open(path, "rb") as file:
        # The paths on PyPI's file server are made of the file's BLAKE2b-256, not of its SHA-256.
        return hashlib.file_digest(file, lambda: hashlib.blake2b(digest_size=32)).hexdigest()


@lru_cache(maxsize=1024)
def _sha256(path: Path, _size: int) -> str:
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _project_name(file: str) -> str:
    """Return `pkg` for `pkg-1.2-py3-none-any.whl` and for `pkg-1.2.tar.gz`."""
    return file.partition("-")[0] if file.endswith(".whl") else file.rpartition("-")[0]


def _version_of(file: str) -> str:
    """Return `1.2` for `pkg-1.2-py3-none-any.whl` and for `pkg-1.2.tar.gz`."""
    if file.endswith(".whl"):
        return file.split("-")[1]
    return re.sub(r"(\.tar\.gz|\.zip)\Z", "", file).rpartition("-")[2]


def _belongs_to_project(file: str, name: str) -> bool:
    """Return whether a file belongs to a project; `find-links` pages list all projects' files."""
    return re.match(re.escape(name).replace(r"\-", "[-_.]+") + r"-\d", file.lower()) is not None


def _requires_python(path: Path) -> str:
    """Return the Requires-Python of a cached wheel, or ""."""
    import zipfile

    if path.suffix != ".whl":
        return ""
    try:
        with zipfile.ZipFile(path) as archive:
            name = next(
                member for member in archive.namelist() if member.endswith(".dist-info/METADATA")
            )
            head = archive.read(name).decode(errors="replace").partition("\n\n")[0]
    except (OSError, StopIteration, zipfile.BadZipFile, KeyError):
        return ""
    match = re.search(r"^Requires-Python: *(.+)$", head, re.MULTILINE)
    return match[1].strip() if match else ""
