"""The content-addressed blob store, like containerd's content store.

    ROOT/blobs/sha256/HEX        a finished blob, never changed again
    ROOT/blobs/ingest/NAME       one being written; a `sha256-HEX` may be resumed

A blob is verified, synced and then renamed into place, so it is complete even after a kill -9.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from labkit.base.dockerapi.digests import digest_of, hex_of
from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import NotFound, SystemFailure
from labkit.base.files.directories import open_directory
from labkit.host.image.confined_fs import remove_tree

_RESUMABLE_SECONDS = 24 * 3600
_CHUNK = 1 << 20


class BlobWriter:
    """A writer of one blob; `commit` stores it under its digest and `abandon` drops it."""

    def __init__(self, store: BlobStore, path: Path, *, keep: bool = False) -> None:
        self._store = store
        self._path = path
        self._keep = keep
        self._hash = hashlib.sha256()
        self._file = open(path, "ab" if keep else "xb")  # noqa: SIM115 - closed by commit or abandon
        self.size = 0
        if keep and self._file.tell():
            with open(path, "rb") as earlier:
                while data := earlier.read(_CHUNK):
                    self._hash.update(data)
                    self.size += len(data)

    def write(self, data: bytes) -> None:
        self._file.write(data)
        self._hash.update(data)
        self.size += len(data)

    @property
    def digest(self) -> str:
        """The digest of the data written so far."""
        return "sha256:" + self._hash.hexdigest()

    def restart(self) -> None:
        """Truncate the blob, for a server that cannot resume the download."""
        self._file.seek(0)
        self._file.truncate()
        self._hash = hashlib.sha256()
        self.size = 0

    def commit(self, expected: str | None = None) -> str:
        """Verify and sync the blob, move it into place and return its digest.

        Raises SystemFailure, and keeps nothing, if the digest differs from `expected`.
        """
        digest = self.digest
        if expected is not None and digest != expected:
            self._keep = False
            self.abandon()
            raise SystemFailure(
                f"content does not match digest: expected {expected}, got {digest}",
                hint="the data was corrupted in transit; try again",
            )
        try:
            self._file.flush()
            os.fsync(self._file.fileno())
            self._file.close()
            self._store.adopt(self._path, digest)
        except OSError as error:
            self.abandon()
            raise SystemFailure(
                f"cannot store blob {digest}: {error.strerror}",
                hint="free some space, for example with docker system prune",
            ) from error
        return digest

    def abandon(self) -> None:
        """Discard the written data, unless the download can be resumed."""
        with contextlib.suppress(OSError):
            self._file.close()
        if not self._keep:
            with contextlib.suppress(FileNotFoundError):
                self._path.unlink()

    def discard(self) -> None:
        """Drop what was written, even a resumable download, to free the space."""
        self._keep = False
        self.abandon()


class BlobStore:
    """The blobs of one store root, plus those of shared read-only roots."""

    def __init__(self, root: Path, shared: Sequence[Path] = ()) -> None:
        self._blobs = root / "blobs" / "sha256"
        self._ingest = root / "blobs" / "ingest"
        self._roots = (self._blobs, *(shared_root / "blobs" / "sha256" for shared_root in shared))
        self._blobs.mkdir(parents=True, exist_ok=True)
        self._ingest.mkdir(exist_ok=True)

    def find(self, digest: str) -> Path | None:
        """Return the path of a blob, or None."""
        name = hex_of(digest)
        for root in self._roots:
            path = root / name
            if path.exists():
                return path
        return None

    def path(self, digest: str) -> Path:
        """Return the path of a blob. Raises NotFound."""
        blob_path = self.find(digest)
        if blob_path is None:
            raise NotFound(f"blob {digest} is not in the store")
        return blob_path

    def read(self, digest: str) -> bytes:
        """Read a small blob (a config or manifest) and verify its digest."""
        data = self.path(digest).read_bytes()
        if digest_of(data) != digest:
            raise SystemFailure(
                f"blob {digest} is damaged on disk",
                hint="remove the image and pull it again",
            )
        return data

    def is_intact(self, digest: str) -> bool:
        """Return whether a blob's content has its digest. Raises NotFound."""
        with open(self.path(digest), "rb") as file:
            return hashlib.file_digest(file, "sha256").hexdigest() == hex_of(digest)

    def put(self, data: bytes) -> str:
        """Store `data` and return its digest. Existing blobs are not written again."""
        digest = digest_of(data)
        if self.find(digest) is None:
            writer = self.writer()
            try:
                writer.write(data)
                writer.commit(digest)
            except BaseException:
                writer.abandon()
                raise
        return digest

    def writer(self) -> BlobWriter:
        """Return a writer for a blob whose digest is not known yet."""
        return BlobWriter(self, self._ingest / new_id())

    def resumable_writer(self, digest: str) -> BlobWriter:
        """Return a writer that resumes an earlier download at `writer.size`."""
        return BlobWriter(self, self._ingest / f"sha256-{hex_of(digest)}", keep=True)

    def adopt(self, path: Path, digest: str) -> None:
        """Rename a finished, synced file to its digest."""
        target = self._blobs / hex_of(digest)
        os.rename(path, target)
        _sync_directory(self._blobs)

    def adopt_file(self, path: Path) -> str:
        """Add a file that no longer changes as a blob, without copying it; return its digest."""
        with open(path, "rb", buffering=0) as file:
            hashed = hashlib.sha256()
            while data := file.read(_CHUNK):
                hashed.update(data)
            digest = "sha256:" + hashed.hexdigest()
            if self.find(digest) is None:
                os.fsync(file.fileno())
                self.link(path, digest)
                _sync_directory(self._blobs)
        return digest

    def link(self, path: Path, digest: str) -> None:
        """Add a blob of another store by hard link, or by copying if linking fails."""
        if self.find(digest) is not None:
            return
        try:
            os.link(path, self._blobs / hex_of(digest))
        except FileExistsError:
            return
        except OSError:
            writer = self.writer()
            try:
                with open(path, "rb") as file:
                    while data := file.read(_CHUNK):
                        writer.write(data)
                writer.commit(digest)
            except BaseException:
                writer.abandon()
                raise

    def replace_with_link(self, other: BlobStore, digest: str) -> None:
        """Make a blob of this root the same file as another store's, unless that is damaged."""
        path, source = self._blobs / hex_of(digest), other.path(digest)
        if not path.samefile(source) and other.is_intact(digest):
            temporary = self._ingest / new_id()
            os.link(source, temporary)
            temporary.rename(path)

    def remove(self, digest: str) -> int:
        """Remove a blob of this root; returns the bytes freed (0 when it was not there)."""
        path = self._blobs / hex_of(digest)
        try:
            size = path.stat().st_size
            path.unlink()
        except FileNotFoundError:
            return 0
        return size

    def all(self) -> Iterator[str]:
        """Yield the digests of this root's own blobs."""
        for name in sorted(os.listdir(self._blobs)):
            yield f"sha256:{name}"

    def sweep(self) -> None:
        """Remove partial blobs left by earlier processes, except recent resumable downloads."""
        oldest = time.time() - _RESUMABLE_SECONDS
        ingest_fd = open_directory(self._ingest)
        try:
            for entry in os.scandir(self._ingest):
                resumable = entry.name.startswith("sha256-")
                with contextlib.suppress(FileNotFoundError):
                    if not resumable or entry.stat().st_mtime < oldest:
                        # `docker load` leaves a directory.
                        remove_tree(entry.name, dir_fd=ingest_fd)
        finally:
            os.close(ingest_fd)


def _sync_directory(directory: Path) -> None:
    fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)
