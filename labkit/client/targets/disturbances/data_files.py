"""The search of a container's files for a run's writes, which shows where it keeps its data.

Only the volumes and the writable layer are read, through the Engine API, as by `docker cp`.
"""

from __future__ import annotations

import re
import tarfile
from pathlib import PurePosixPath
from typing import IO

from labkit.base.errors import LabkitError
from labkit.client import Client
from labkit.load.request import ID_LENGTH, id_pattern

_BYTES_MAX = 1 << 30
_FILES_MAX = 2000
_CHUNK_BYTES = 1 << 20
_DELETED = 2
_LOGS = re.compile(r"/logs?/|(access|error)[._-]log$")
"""An access log contains the IDs too, but is not where they are stored."""


class _TooLarge(Exception):
    pass


def find_data_files(engine: Client, container: str, id_prefix: str) -> dict[str, str] | None:
    """Return the newest ID in each file that has any, or None if not every file could be read."""
    search = _Search(engine, container, id_pattern(id_prefix))
    try:
        mounts = engine.json("GET", f"/containers/{container}/json").get("Mounts") or ()
        changes = engine.json("GET", f"/containers/{container}/changes") or ()
        changed = {change["Path"] for change in changes if change["Kind"] != _DELETED}
        leaves = changed - {str(PurePosixPath(path).parent) for path in changed}
        if len(leaves) > _FILES_MAX:
            return None
        volumes = {mount["Destination"] for mount in mounts if mount.get("RW", True)}
        for path in sorted(volumes | leaves):
            search.scan(path)
    except (LabkitError, OSError, tarfile.TarError, _TooLarge):
        return None
    return search.files


class _Search:
    def __init__(self, engine: Client, container: str, pattern: re.Pattern[bytes]) -> None:
        self._engine, self._archive = engine, f"/containers/{container}/archive"
        self._pattern, self._bytes_left = pattern, _BYTES_MAX
        self.files: dict[str, str] = {}

    def scan(self, path: str) -> None:
        query = {"path": path}
        if self._engine.request("HEAD", self._archive, query=query, check=False).status == 404:
            return  # it was a temporary file
        with (
            self._engine.open("GET", self._archive, query=query) as response,
            tarfile.open(fileobj=response, mode="r|", bufsize=_CHUNK_BYTES) as archive,  # type: ignore[call-overload]
        ):
            for member in archive:
                name = str(PurePosixPath(path).parent / member.name)
                self._bytes_left -= member.size
                if self._bytes_left < 0:
                    raise _TooLarge
                is_data = member.isfile() and not _LOGS.search(name)
                if is_data and (newest := self._newest_in(archive.extractfile(member))):
                    self.files[name] = newest

    def _newest_in(self, file: IO[bytes]) -> str:
        newest = tail = b""
        while chunk := file.read(_CHUNK_BYTES):
            newest = max([newest, *self._pattern.findall(tail + chunk)])
            tail = chunk[-ID_LENGTH:]
        return newest.decode()
