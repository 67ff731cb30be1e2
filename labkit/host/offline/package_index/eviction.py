"""The size limit of the package cache, with least-recently-used eviction.

A file's modification time is when it was last served. Eviction is safe for readers, because an open
file stays readable after it is unlinked. Recently used files are never evicted, which covers the
time between lookup and open.
"""

from __future__ import annotations

import contextlib
import os
import threading
import time
from pathlib import Path

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import InvalidParameter
from labkit.base.lab.daemon_config import DaemonFile
from labkit.base.lab.package_index import KINDS

KEY = "packages-keep-storage"
"""The setting in daemon.json."""
_DEFAULT_LIMIT = 4 << 30
_MIN_AGE_S = 60.0
_eviction_lock = threading.Lock()


def cache_limit_bytes(file: Path | None = None) -> int:
    """Return the value of `packages-keep-storage` (such as "2GB") in bytes; the default is 4 GB.

    Raises InvalidParameter if it is not a size.
    """
    try:
        text = DaemonFile(file).values.get(KEY)
    except InvalidParameter:
        return _DEFAULT_LIMIT  # the daemon does not start with a file it cannot read
    if text is None:
        return _DEFAULT_LIMIT
    if not isinstance(text, str):
        raise InvalidParameter(f'{KEY} must be a size such as "2GB"')
    return parse_bytes(text)


def mark_used(path: Path) -> None:
    """Record that a cached file has just been used."""
    with contextlib.suppress(OSError):
        os.utime(path)


def evict_packages(catalog: Path, most: int | None = None) -> int:
    """Evict cached packages until they use at most `most` bytes. Returns the number removed."""
    most = cache_limit_bytes() if most is None else most
    with _eviction_lock:
        files = []
        for kind in KINDS:
            for directory, _, names in os.walk(catalog / kind):
                for name in names:
                    with contextlib.suppress(FileNotFoundError):
                        file_stat = os.lstat(os.path.join(directory, name))
                        files.append(
                            (file_stat.st_mtime, file_stat.st_size, os.path.join(directory, name))
                        )
        total_bytes = sum(size for _, size, _ in files)
        evicted = 0
        for used_at, size, path in sorted(files):
            if total_bytes <= most or used_at > time.time() - _MIN_AGE_S:
                break
            if os.path.basename(path).startswith("."):
                continue  # a download in progress; its writer removes it
            Path(path).unlink(missing_ok=True)
            total_bytes -= size
            evicted += 1
    return evicted
