"""Storage of blobs, manifests, tags and referrers. Synchronous; called in threads.

Only one process may write to a directory. Content is synced before its link is written, and links
before the response is sent.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import secrets
import shutil
import threading
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from labkit.base.errors import Conflict
from labkit.daemon.api.registry.errors import RegistryError
from labkit.daemon.api.registry.layout import Layout, make_durable, read_link, write_link
from labkit.daemon.api.registry.manifests import Document, describe, read_document
from labkit.daemon.api.registry.names import check_digest, check_tag, is_digest


def page(words: Sequence[str], last: str, limit: int) -> tuple[list[str], bool]:
    """Return at most `limit` sorted names after `last`, and whether more follow."""
    after = [name for name in words if name > last] if last else list(words)
    return after[:limit], len(after) > limit


class Storage:
    """The content store of one registry."""

    def __init__(self, root: Path) -> None:
        self.layout = Layout(root)
        # Serializes updates that span several files: a manifest, its tag and its referrers.
        self._lock = threading.Lock()

    # -- repositories --------------------------------------------------------------------------

    def require(self, name: str) -> None:
        """Check that a repository exists. Raises RegistryError NAME_UNKNOWN."""
        directory = self.layout.repository(name)
        if not (directory / "_manifests").is_dir() and not (directory / "_layers").is_dir():
            raise RegistryError("NAME_UNKNOWN", {"name": name})

    def repositories(self) -> list[str]:
        """Return the sorted names of all repositories."""
        return list(self.layout.names())

    def tags(self, name: str) -> list[str]:
        """Return the repository's sorted tags."""
        self.require(name)
        try:
            tags = os.listdir(self.layout.tags(name))
        except FileNotFoundError:
            return []
        return sorted(tag for tag in tags if self.layout.tag(name, tag).exists())

    # -- blobs ---------------------------------------------------------------------------------

    def blob(self, name: str, digest: str) -> Path:
        """Return the path of a blob in a repository. Raises RegistryError BLOB_UNKNOWN."""
        data = self.layout.data(digest)
        is_linked = self.layout.layer(name, digest).exists()
        if not (is_linked or self.layout.revision(name, digest).exists()) or not data.exists():
            raise RegistryError("BLOB_UNKNOWN", {"digest": digest})
        return data

    def mount(self, name: str, digest: str, source: str) -> bool:
        """Link a blob of the repository `source` into `name`; return whether it exists."""
        try:
            self.blob(source, digest)
        except RegistryError:
            return False
        write_link(self.layout.layer(name, digest), digest)
        return True

    def commit_blob(self, name: str, file: Path, digest: str) -> None:
        """Make a finished, synced upload a blob of the repository."""
        target = self.layout.data(digest)
        target.parent.mkdir(parents=True, exist_ok=True)
        make_durable(file, target)
        write_link(self.layout.layer(name, digest), digest)

    def remove_blob(self, name: str, digest: str) -> None:
        """Unlink a blob from a repository; `collect` deletes unreferenced content."""
        try:
            self.layout.layer(name, digest).unlink()
        except FileNotFoundError:
            raise RegistryError("BLOB_UNKNOWN", {"digest": digest}) from None

    def collect(self) -> list[str]:
        """Remove content that no stored manifest refers to, and return its digests.

        The registry must be stopped: a push sends its manifest last. Raises Conflict, and removes
        nothing, if a manifest cannot be read.
        """
        referenced: set[str] = set()
        for name in self.layout.names():
            for link in self.layout.revisions(name).glob("*/link"):
                referenced |= self._references(name, f"sha256:{link.parent.name}")
        removed = []
        for directory in sorted(self.layout.blobs.glob("??/*")):
            if (digest := f"sha256:{directory.name}") not in referenced:
                shutil.rmtree(directory)
                removed.append(digest)
        return removed

    def _references(self, name: str, digest: str) -> set[str]:
        """Return the digests of a manifest and of what it consists of."""
        try:
            document = read_document(self.layout.data(digest).read_bytes())
        except (FileNotFoundError, RegistryError):
            raise Conflict(
                f"nothing was collected: the manifest {name}@{digest} cannot be read, "
                "so the layers that it needs are unknown",
                hint="start the registry and delete that manifest by its digest",
            ) from None
        # `blobs` leaves out layers that have URLs, although a client may have pushed them too.
        layers = (layer["digest"] for layer in document.fields.get("layers", ()))
        return {digest, *document.blobs, *document.manifests, *layers}

    # -- manifests -----------------------------------------------------------------------------

    def resolve(self, name: str, reference: str) -> str:
        """Resolve a tag or digest to a manifest digest. Raises RegistryError MANIFEST_UNKNOWN."""
        if is_digest(reference):
            digest: str | None = check_digest(reference)
            assert digest is not None
            exists = self.layout.revision(name, digest).exists()
        else:
            digest = read_link(self.layout.tag(name, check_tag(reference)))
            exists = digest is not None
        if digest is None or not exists:
            self.require(name)
            detail = {"name": name, "reference": reference}
            raise RegistryError("MANIFEST_UNKNOWN", detail)
        return digest

    def manifest(self, name: str, reference: str) -> tuple[str, str, bytes]:
        """Return the digest, media type and content of the manifest with this tag or digest."""
        digest = self.resolve(name, reference)
        try:
            data = self.layout.data(digest).read_bytes()
        except FileNotFoundError:
            raise RegistryError("MANIFEST_UNKNOWN", {"name": name, "digest": digest}) from None
        return digest, read_document(data).media_type, data

    def put_manifest(
        self, name: str, reference: str, data: bytes, content_type: str, *, is_sparse: bool = False
    ) -> tuple[str, str | None]:
        """Store a manifest under a tag or its digest; returns its digest and its subject's.

        With `is_sparse`, an index may list manifests that the registry lacks.
        Raises RegistryError MANIFEST_INVALID, MANIFEST_BLOB_UNKNOWN naming what is missing,
        DIGEST_INVALID.
        """
        digest = "sha256:" + hashlib.sha256(data).hexdigest()
        if is_digest(reference) and check_digest(reference) != digest:
            raise RegistryError("DIGEST_INVALID", {"expected": reference, "found": digest})
        if not is_digest(reference):
            check_tag(reference)
        document = read_document(data, content_type)
        with self._lock:
            if not (is_sparse and document.manifests):
                self._verify(name, document)
            self._store_content(digest, data)
            write_link(self.layout.revision(name, digest), digest)
            if document.subject is not None:
                referrers_directory = self.layout.referrers(name, document.subject)
                write_link(referrers_directory / digest[7:] / "link", digest)
            if not is_digest(reference):
                write_link(self.layout.tag_history(name, reference, digest), digest)
                # Last, so that a crash never leaves a tag that leads to nothing.
                write_link(self.layout.tag(name, reference), digest)
        return digest, document.subject

    def _verify(self, name: str, document: Document) -> None:
        for digest in document.blobs:
            try:
                self.blob(name, digest)
            except RegistryError:
                raise RegistryError("MANIFEST_BLOB_UNKNOWN", {"digest": digest}) from None
        for digest in document.manifests:
            if not self.layout.revision(name, digest).exists():
                raise RegistryError("MANIFEST_BLOB_UNKNOWN", {"digest": digest})

    def _store_content(self, digest: str, data: bytes) -> None:
        target = self.layout.data(digest)
        if target.exists():
            return
        target.parent.mkdir(parents=True, exist_ok=True)
        temp_path = target.with_name(f".{secrets.token_hex(8)}")
        with open(temp_path, "xb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        make_durable(temp_path, target)

    def remove_manifest(self, name: str, reference: str) -> None:
        """Delete a manifest and all its tags by digest, or only the tag by tag."""
        with self._lock:
            digest = self.resolve(name, reference)
            if not is_digest(reference):
                shutil.rmtree(self.layout.tags(name) / reference)
                return
            for tag in self.tags(name):
                if read_link(self.layout.tag(name, tag)) == digest:
                    shutil.rmtree(self.layout.tags(name) / tag)
            self._remove_referrer(name, digest)
            shutil.rmtree(self.layout.revision(name, digest).parent)

    def _remove_referrer(self, name: str, digest: str) -> None:
        try:
            subject = read_document(self.layout.data(digest).read_bytes()).subject
        except (FileNotFoundError, RegistryError):
            return
        if subject is not None:
            with contextlib.suppress(FileNotFoundError):
                shutil.rmtree(self.layout.referrers(name, subject) / digest[7:])

    # -- referrers -----------------------------------------------------------------------------

    def referrers(self, name: str, subject: str) -> list[dict[str, Any]]:
        """Return the descriptors of the manifests that refer to `subject`, sorted by digest.

        This includes those that a client listed under the fallback tag `sha256-HEX` before the
        registry supported referrers (spec, "Backwards Compatibility").
        """
        descriptors: dict[str, dict[str, Any]] = {}
        directory = self.layout.referrers(name, subject)
        names = sorted(os.listdir(directory)) if directory.is_dir() else []
        for hexadecimal in names:
            digest = f"sha256:{hexadecimal}"
            with contextlib.suppress(FileNotFoundError, RegistryError):
                descriptors[digest] = describe(self.layout.data(digest).read_bytes(), digest)
        with contextlib.suppress(RegistryError):
            _, _, data = self.manifest(name, subject.replace(":", "-"))
            for item in read_document(data).fields.get("manifests", ()):
                descriptors.setdefault(item["digest"], item)
        return [descriptors[digest] for digest in sorted(descriptors)]
