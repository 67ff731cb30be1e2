"""An npm registry for containers, backed by the host's registry and then by the cache.

npm reads two things from a registry: a document per package (the "packument", which lists each
version's package.json and tarball URL) and the tarballs.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import json
import re
import tarfile
import threading
import time
from contextlib import nullcontext
from pathlib import Path
from typing import Any

from labkit.base.errors import InvalidParameter, NotFound, SystemFailure, Unavailable
from labkit.host.offline.package_index.cache import Download, PackageCache
from labkit.host.offline.package_index.fallbacks import record_source
from labkit.host.offline.package_index.fetcher import Fetcher
from labkit.host.offline.package_index.sources import NpmSource, npm_source

_NAME = re.compile(r"(@[a-z0-9~-][a-z0-9._~-]{0,100}/)?[A-Za-z0-9~_-][A-Za-z0-9._~-]{0,100}\Z")
_TARBALL_URL_TTL_S = 600.0
_JSON_MAX = 1 << 20
_LARGE = 2 << 20
_large_document_lock = threading.Lock()
"""Large documents are parsed one at a time, because each takes six times its size in memory."""


class NodeIndex:
    """The npm registry of one host. All methods block."""

    def __init__(self, source: NpmSource | None = None, shelf: PackageCache | None = None) -> None:
        self._source = source
        self._cache = shelf or PackageCache("npm")
        self._fetcher = Fetcher()
        self._tarballs: dict[str, tuple[float, dict[str, tuple[str, str]]]] = {}
        """For each package: the expiry time, and the URL and integrity of each tarball by file
        name.
        """

    def packument(self, package: str, base: str, accept: str = "application/json") -> bytes:
        """Return a package's packument, with its tarball URLs at `base`/PACKAGE/-/FILE.

        Raises NotFound if neither the registry nor the cache has the package.
        """
        name = _validate_name(package)
        source = self._source or npm_source()
        address = f"{source.registry}/{name.replace('/', '%2f')}"
        record_source("npm", is_offline=False)
        try:
            _, data = self._fetcher.read(address, cert=source.cert, accept=accept)
            with _large_document_lock if len(data) > _LARGE else nullcontext():
                document = json.loads(data)
                tarballs = _rewrite_tarball_urls(document["versions"], f"{base}/{name}/-")
                body = json.dumps(document).encode()
                del document
        except (Unavailable, ValueError, KeyError, TypeError, AttributeError):
            record_source("npm", is_offline=True)
            return json.dumps(self._cached_packument(name, base)).encode()
        now = time.time()
        self._tarballs = {key: entry for key, entry in self._tarballs.items() if entry[0] > now}
        self._tarballs[name] = (now + _TARBALL_URL_TTL_S, tarballs)
        return body

    def manifest(self, package: str, version: str, base: str) -> bytes:
        """Return the package.json of a version or a dist-tag such as `latest`. Raises NotFound."""
        document = json.loads(self.packument(package, base))
        versions = document["versions"]
        manifest = versions.get(document.get("dist-tags", {}).get(version, version))
        if manifest is None:
            raise NotFound(f"{package} has no version {version} here; it has {_newest(versions)}")
        return json.dumps(manifest).encode()

    def _cached_packument(self, name: str, base: str) -> dict[str, Any]:
        versions = {}
        for path in self._cache.files(name):
            manifest = _read_package_json(path)
            if manifest is None:
                continue
            data = path.read_bytes()
            digest = base64.b64encode(hashlib.sha512(data).digest()).decode()
            manifest["dist"] = {
                "tarball": f"{base}/{name}/-/{path.name}",
                "integrity": f"sha512-{digest}",
                # Yarn 1 writes it into its lock file.
                "shasum": hashlib.sha1(data, usedforsecurity=False).hexdigest(),
            }
            versions[str(manifest["version"])] = manifest
        if not versions:
            raise NotFound(f"{name} is not cached, and no npm registry is reachable")
        return {
            "name": name,
            "dist-tags": {"latest": max(versions, key=_version_key)},
            "versions": versions,
        }

    def find(self, package: str, file: str) -> Path | None:
        """Return the path of a cached tarball, or None."""
        return self._cache.find(_validate_name(package), file)

    def fetch(self, package: str, file: str) -> Download:
        """Stream a tarball from the registry, caching it as it is read.

        Raises NotFound before the first chunk, and SystemFailure if the download is interrupted or
        its hash does not match.
        """
        name = _validate_name(package)
        if name not in self._tarballs:
            self.packument(name, "")
        url, integrity = self._tarballs.get(name, (0.0, {}))[1].get(file, ("", ""))
        if not url:
            raise NotFound(f"{name} has no file {file}")
        registry = self._source or npm_source()
        source = self._fetcher.open(url, cert=registry.cert, named_by=registry.registry)
        # Subresource Integrity: a list of ALGORITHM-BASE64 separated by spaces; the first is used.
        algorithm, _, text = integrity.partition(" ")[0].partition("-")
        try:
            digest = base64.b64decode(text, validate=True)
        except binascii.Error as error:
            raise SystemFailure(f"the registry's hash of {file} cannot be read") from error
        return self._cache.stream_and_store(name, file, source, algorithm, digest)


def _validate_name(package: str) -> str:
    if not _NAME.match(package) or package.startswith("."):
        raise InvalidParameter(f"{package!r} is not a valid package name")
    return package


def _rewrite_tarball_urls(versions: dict[str, Any], base: str) -> dict[str, tuple[str, str]]:
    """Point a packument's tarball URLs at `base`, and return the original URLs and hashes."""
    upstream = {}
    for version in versions.values():
        dist = version["dist"]
        url = str(dist["tarball"])
        file = url.rpartition("/")[2]
        upstream[file] = (url, str(dist.get("integrity") or _sha1_integrity(dist)))
        dist["tarball"] = f"{base}/{file}"
    return upstream


def _sha1_integrity(dist: dict[str, Any]) -> str:
    """Return the integrity string of a package from before 2017, which has only a SHA-1."""
    return "sha1-" + base64.b64encode(bytes.fromhex(str(dist.get("shasum", "")))).decode()


def _read_package_json(path: Path) -> dict[str, Any] | None:
    """Return the package.json of a tarball, or None if it is invalid."""
    try:
        with tarfile.open(path, "r:gz") as archive:
            for member in archive:
                if re.fullmatch(r"(\./)?[^/]+/package\.json", member.name) and member.isfile():
                    file = archive.extractfile(member)
                    assert file is not None
                    manifest = json.loads(file.read(_JSON_MAX))
                    return (
                        manifest if isinstance(manifest, dict) and manifest.get("version") else None
                    )
    except (OSError, tarfile.TarError, ValueError, EOFError):
        return None
    return None


def _newest(versions: dict[str, Any]) -> str:
    """Format the three newest versions for an error message."""
    return ", ".join(sorted(versions, key=_version_key)[-3:])


def _version_key(version: str) -> tuple[Any, ...]:
    """Return a simplified semver sort key, in which any release is newer than any prerelease."""
    release, _, prerelease = version.partition("-")
    numbers = [int(digits) for digits in re.findall(r"\d+", release.partition("+")[0])[:3]]
    return (not prerelease, numbers, prerelease)
