"""`python -m labkit.daemon.api.registry.mirror ROOT LOCK`: copy a lock's images into a registry.

Manifests are copied byte for byte, so that labs find the locked digests. Each platform costs one
of Docker Hub's counted pulls, so only those of students' computers are copied. Docker Hub's
credentials are read from standard input, as a JSON object.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import sys
from dataclasses import replace
from pathlib import Path

import aiohttp

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, parse
from labkit.base.errors import LabkitError, NotFound, SystemFailure, Unavailable
from labkit.base.files.stored_file import locked
from labkit.daemon.api.registry.layout import read_link, write_link
from labkit.daemon.api.registry.manifests import read_document
from labkit.daemon.api.registry.storage import Storage
from labkit.host.image.registry.availability import offline_mode
from labkit.host.image.registry.client import Manifest, RegistryClient
from labkit.host.image.registry.credentials import options_from_auth
from labkit.host.image.registry.manifests import choose_platform
from labkit.host.image.registry.options import RegistryOptions
from labkit.records.course.image_lock import LockedImage, read_lock

_PLATFORMS = ("linux/amd64", "linux/arm64")


async def fill_mirror(storage: Storage, images: list[LockedImage], options: RegistryOptions) -> int:
    """Copy the images that the registry lacks, and return the number of failures."""
    failures = 0
    for image in images:
        print(f"{image.name} ({image.version}): ", end="", flush=True)
        try:
            print(await _mirror_image(storage, image, options))
        except (LabkitError, OSError, aiohttp.ClientError) as error:
            print(f"not copied: {error}")
            failures += 1
    return failures


async def _mirror_image(storage: Storage, image: LockedImage, options: RegistryOptions) -> str:
    reference = parse(image.name)
    if reference.domain != DEFAULT_DOMAIN:
        return "skipped, because Docker uses a mirror only for docker.io"
    digest, outcome = image.digest, "present"
    if not storage.layout.revision(reference.path, digest).exists():
        if offline_mode():
            raise Unavailable("LABKIT_OFFLINE is set")
        async with RegistryClient(reference, replace(options, mirrors=())) as client:
            try:
                index, outcome = await client.manifest(digest), "copied"
            except NotFound:
                index = await client.manifest(image.version)
                outcome = "copied by version, because docker.io lacks the locked digest"
            await _copy_index(client, storage, index)
        digest = index.digest
    for tag in dict.fromkeys((*image.version_tags, reference.tag)):
        if not _move_tag(storage, reference.path, tag, digest):
            outcome += f"; the tag {tag} stays with the image that was pushed here"
    return outcome


def _move_tag(storage: Storage, name: str, tag: str, digest: str) -> bool:
    """Point a tag at a manifest, unless a push has set it. Return whether it points there."""
    layout = storage.layout
    current = read_link(layout.tag(name, tag))
    if current not in (None, digest) and not layout.mirrored(name, tag, str(current)).exists():
        return False
    write_link(layout.mirrored(name, tag, digest), digest)
    write_link(layout.tag(name, tag), digest)
    return True


async def _copy_index(client: RegistryClient, storage: Storage, index: Manifest) -> None:
    """Copy an index, or a plain manifest, after its content: once present, it is complete."""
    entries = read_document(index.data, index.media_type).fields.get("manifests", [])
    for platform in _PLATFORMS:
        entry = choose_platform(entries, platform)
        if entry and not storage.layout.revision(client.reference.path, entry["digest"]).exists():
            await _copy_manifest(client, storage, await client.manifest(entry["digest"]))
    await _copy_manifest(client, storage, index)


async def _copy_manifest(client: RegistryClient, storage: Storage, manifest: Manifest) -> None:
    name = client.reference.path
    for digest in read_document(manifest.data, manifest.media_type).blobs:
        if storage.layout.data(digest).exists():
            write_link(storage.layout.layer(name, digest), digest)
        else:
            await _copy_blob(client, storage, digest)
    storage.put_manifest(name, manifest.digest, manifest.data, manifest.media_type, is_sparse=True)


async def _copy_blob(client: RegistryClient, storage: Storage, digest: str) -> None:
    # One name for all downloads, so that a killed run leaves at most one file behind.
    path, hasher = storage.layout.blobs.parent / "download", hashlib.sha256()
    try:
        with path.open("wb") as file:
            async with client.blob(digest) as response:
                async for chunk in response.content.iter_any():
                    hasher.update(chunk)
                    file.write(chunk)
            file.flush()
            os.fsync(file.fileno())
        if f"sha256:{hasher.hexdigest()}" != digest:
            raise SystemFailure(f"the download of {digest} does not match that digest")
        storage.commit_blob(client.reference.path, path, digest)
    finally:
        path.unlink(missing_ok=True)


def _main(root: Path, lock: Path) -> int:
    try:
        images, storage = list(read_lock(lock).values()), Storage(root)
        options = options_from_auth(json.load(sys.stdin))
        with locked(root / "mirror"):
            failures = asyncio.run(fill_mirror(storage, images, options))
    except (LabkitError, OSError) as error:
        print(f"cannot fill the mirror in {root}: {error}", file=sys.stderr)
        return 1
    except KeyboardInterrupt:
        return 130
    if failures:
        print(f"The mirror lacks {failures} of {len(images)} images; its next start tries again.")
    return 0


if __name__ == "__main__":
    sys.exit(_main(*map(Path, sys.argv[1:])))
