"""A caching mirror of the archives from which official images' apk and apt install.

Files are passed on unchanged, so the package manager verifies the distribution's own signatures.
"""

from __future__ import annotations

import hashlib
from pathlib import Path
from urllib.parse import quote

from labkit.base.errors import NotFound, Unavailable
from labkit.base.lab.package_index import DISTRIBUTION_SERVERS
from labkit.host.offline.package_index.cache import Download, PackageCache
from labkit.host.offline.package_index.fallbacks import record_source
from labkit.host.offline.package_index.fetcher import Fetcher


class DistributionMirror:
    """The mirror of one host. All methods block."""

    def __init__(self) -> None:
        self._cache = PackageCache("mirror")
        self._fetcher = Fetcher()

    def get(self, server: str, path: str) -> Path | Download:
        """Return a cached file, or a download that caches it. Raises NotFound.

        A package never changes. A list of packages comes from the cache only if its server fails.
        """
        if server not in DISTRIBUTION_SERVERS:
            raise NotFound(f"the lab does not mirror {server}")
        quoted_path = quote(path)
        file = hashlib.sha256(quoted_path.encode()).hexdigest()
        cached = self._cache.find(server, file)
        is_immutable = path.endswith((".apk", ".deb")) or "/by-hash/" in path
        if cached is not None and is_immutable:
            return cached
        scheme = "https" if "alpine" in server else "http"  # as the official images are configured
        manager = "apk" if "alpine" in server else "apt"
        try:
            source = self._fetcher.open(f"{scheme}://{server}/{quoted_path}")
        except Unavailable as error:
            record_source(manager, is_offline=True)
            if cached is None:
                raise NotFound(f"not in the lab's package cache ({error.message})") from error
            return cached
        record_source(manager, is_offline=False)
        return self._cache.stream_and_store(server, file, source)
