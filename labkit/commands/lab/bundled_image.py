"""One locked image out of a bundle that is not trusted.

The bundle serves only as a store of blobs. Its names, its other images and its packages are never
read, because the lock cannot verify them. The chain of digests is checked here from the lock to the
image's configuration, and by the engine from there to the layers.
"""

from __future__ import annotations

import json
import tarfile
from collections.abc import Iterator
from io import BytesIO
from pathlib import Path
from typing import IO

from labkit.base.dockerapi.digests import REPO_DIGEST_ANNOTATION, digest_of, hex_of
from labkit.base.dockerapi.image_reference import Reference
from labkit.base.errors import InvalidParameter, NotFound
from labkit.client import Client

_JSON_BYTES_MAX = 8 << 20
_CHUNK_BYTES = 1 << 20


def load_bundled_image(client: Client, path: Path, image: Reference, architecture: str) -> None:
    """Load the image with this digest into the lab, without a tag.

    Raises NotFound if the bundle lacks it, InvalidParameter if the bundle is damaged, and OSError.
    """
    try:
        with tarfile.open(path, "r:") as archive:
            body = _Bundle(archive).archive_of(image, architecture)
            headers = {"Content-Type": "application/x-tar"}
            for line in client.stream("POST", "/images/load", body=body, headers=headers):
                if "error" in line:
                    raise InvalidParameter(str(line["error"]))
    except tarfile.TarError as error:
        raise InvalidParameter(f"it is not a complete, uncompressed bundle: {error}") from error


class _Bundle:
    def __init__(self, archive: tarfile.TarFile) -> None:
        self._archive = archive
        self._files = {member.name: member for member in archive if member.isreg()}

    def archive_of(self, image: Reference, architecture: str) -> Iterator[bytes]:
        """Verify an image's documents, and return an OCI archive with only that image."""
        if _blob_name(image.digest) not in self._files:
            raise NotFound("it lacks the locked version")
        index = json.loads(self._read(image.digest))
        for entry in index.get("manifests", [{"digest": image.digest}]):
            if _blob_name(entry["digest"]) not in self._files:
                continue
            manifest = json.loads(self._read(entry["digest"]))
            config = manifest["config"]["digest"]
            if json.loads(self._read(config)).get("architecture") != architecture:
                continue
            descriptor = {**entry, "annotations": {REPO_DIGEST_ANNOTATION: str(image)}}
            digests = [image.digest, entry["digest"], config]
            digests += [layer["digest"] for layer in manifest["layers"]]
            members = [self._member(digest) for digest in dict.fromkeys(digests)]
            return self._write(json.dumps({"manifests": [descriptor]}).encode(), members)
        raise NotFound(f"it was made for another architecture than {architecture}")

    def _member(self, digest: str) -> tarfile.TarInfo:
        if _blob_name(digest) not in self._files:
            raise InvalidParameter(f"its blob {digest[:19]} is missing")
        return self._files[_blob_name(digest)]

    def _open(self, member: tarfile.TarInfo) -> IO[bytes]:
        file = self._archive.extractfile(member)
        assert file is not None
        return file

    def _read(self, digest: str) -> bytes:
        data = self._open(self._member(digest)).read(_JSON_BYTES_MAX)
        if digest_of(data) != digest:
            raise InvalidParameter(f"its blob {digest[:19]} does not match that digest")
        return data

    def _write(self, index: bytes, members: list[tarfile.TarInfo]) -> Iterator[bytes]:
        yield from _tar_entry("index.json", len(index), BytesIO(index))
        for member in members:
            yield from _tar_entry(member.name, member.size, self._open(member))
        yield bytes(2 * tarfile.BLOCKSIZE)


def _blob_name(digest: str) -> str:
    return f"blobs/sha256/{hex_of(digest)}"


def _tar_entry(name: str, size: int, content: IO[bytes]) -> Iterator[bytes]:
    header = tarfile.TarInfo(name)
    header.size = size
    yield header.tobuf()
    while chunk := content.read(_CHUNK_BYTES):
        yield chunk
    if padding := -size % tarfile.BLOCKSIZE:
        yield bytes(padding)
