"""Resumable blob uploads: one append-only file each, renamed to its digest at the end.

Progress is the file's length, so it survives a restart; the hash is then recomputed.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
import os
import secrets
import shutil
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from labkit.daemon.api.registry.errors import RegistryError
from labkit.daemon.api.registry.names import check_upload
from labkit.daemon.api.registry.storage import Storage

_STALE_SECONDS = 7 * 24 * 3600
_BATCH = 1 << 20
_CHUNK = 1 << 20


@dataclass(slots=True)
class Upload:
    """A blob upload to one repository. `size` is the number of bytes received."""

    id: str
    name: str
    folder: Path
    size: int = 0
    hash: Any = field(default_factory=hashlib.sha256)
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)
    is_over: bool = False

    @property
    def file(self) -> Path:
        return self.folder / "data"

    @property
    def range(self) -> str:
        """The progress for a Range header. Both ends are inclusive, so an empty upload is `0-0`."""
        return f"0-{max(self.size - 1, 0)}"

    async def append(self, body: AsyncIterator[bytes]) -> None:
        """Append a request body. Data received before a connection breaks is kept."""
        batch = bytearray()
        fd = os.open(self.file, os.O_WRONLY | os.O_APPEND | os.O_CLOEXEC)
        try:
            async for chunk in body:
                batch += chunk
                if len(batch) >= _BATCH:
                    await asyncio.to_thread(self._write, fd, bytes(batch))
                    batch.clear()
        finally:
            try:
                if batch:
                    await asyncio.shield(asyncio.to_thread(self._write, fd, bytes(batch)))
            finally:
                os.close(fd)

    def _write(self, fd: int, data: bytes) -> None:
        before = self.size
        view = memoryview(data)
        try:
            while view:
                view = view[os.write(fd, view) :]
        except OSError:
            # Keep the file in step with `size` and `hash`, so that the client can resume.
            os.ftruncate(fd, before)
            raise
        self.hash.update(data)
        self.size += len(data)

    def seal(self, digest: str, storage: Storage) -> None:
        """Verify and sync the upload, and store it as a blob.

        Raises RegistryError DIGEST_INVALID, in which case the upload is deleted.
        """
        actual = "sha256:" + self.hash.hexdigest()
        try:
            if actual != digest:
                raise RegistryError("DIGEST_INVALID", {"expected": digest, "found": actual})
            fd = os.open(self.file, os.O_RDONLY | os.O_CLOEXEC)
            try:
                os.fsync(fd)
            finally:
                os.close(fd)
            storage.commit_blob(self.name, self.file, digest)
        finally:
            self.is_over = True
            shutil.rmtree(self.folder, ignore_errors=True)


class Uploads:
    """The uploads of one registry."""

    def __init__(self, storage: Storage) -> None:
        self._storage = storage
        self._active: dict[tuple[str, str], Upload] = {}

    def begin(self, name: str) -> Upload:
        """Create and return an empty upload."""
        upload = Upload(
            new := secrets.token_hex(16), name, self._storage.layout.uploads(name) / new
        )
        upload.folder.mkdir(parents=True)
        upload.file.touch()
        self._active[name, upload.id] = upload
        return upload

    def find(self, name: str, identifier: str) -> Upload:
        """Return an upload, including one started by an earlier process.

        Raises RegistryError BLOB_UPLOAD_UNKNOWN.
        """
        check_upload(identifier)
        upload = self._active.get((name, identifier))
        if upload is None:
            upload = Upload(identifier, name, self._storage.layout.uploads(name) / identifier)
            try:
                with open(upload.file, "rb") as file:
                    while data := file.read(_CHUNK):
                        upload.hash.update(data)
                        upload.size += len(data)
            except (FileNotFoundError, NotADirectoryError):
                raise RegistryError("BLOB_UPLOAD_UNKNOWN") from None
            # Another thread may have loaded it meanwhile, and both must use one lock.
            upload = self._active.setdefault((name, identifier), upload)
        return upload

    @contextlib.asynccontextmanager
    async def locked(self, name: str, identifier: str) -> AsyncIterator[Upload]:
        """Lock and yield an upload, so that only one request uses it at a time."""
        upload = await asyncio.to_thread(self.find, name, identifier)
        async with upload.lock:
            # The request that held the lock may have completed or cancelled the upload.
            if upload.is_over:
                raise RegistryError("BLOB_UPLOAD_UNKNOWN")
            yield upload

    def cancel(self, upload: Upload) -> None:
        """Cancel an upload and delete its data."""
        upload.is_over = True
        self._active.pop((upload.name, upload.id), None)
        shutil.rmtree(upload.folder, ignore_errors=True)

    async def seal(self, upload: Upload, digest: str) -> None:
        """Verify an upload and store it as a blob, in a thread. Raises RegistryError
        DIGEST_INVALID.
        """
        try:
            await asyncio.to_thread(upload.seal, digest, self._storage)
        finally:
            self._active.pop((upload.name, upload.id), None)

    def sweep(self) -> None:
        """Delete uploads that have been idle for a week."""
        oldest = time.time() - _STALE_SECONDS
        for data in self._storage.layout.repositories.rglob("_uploads/*/data"):
            with contextlib.suppress(FileNotFoundError):
                if data.stat().st_mtime < oldest:
                    shutil.rmtree(data.parent, ignore_errors=True)
