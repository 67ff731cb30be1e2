"""Image pushes: the missing layers, the config and the manifest, with Docker's progress lines."""

from __future__ import annotations

import asyncio
import io
import json
import os
import time
from collections.abc import AsyncIterator
from dataclasses import dataclass

from labkit.base.dockerapi.digests import canonical_json
from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.errors import InvalidParameter, NotFound, SystemFailure, Unavailable
from labkit.host.image.model import Image
from labkit.host.image.registry.client import RegistryClient
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.registry.progress import ProgressLine, ProgressQueue, run_with_progress
from labkit.host.image.store.blobs import BlobStore
from labkit.host.image.store.image_store import ImageStore

_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
_CONFIG = "application/vnd.docker.container.image.v1+json"
_LAYER = "application/vnd.docker.image.rootfs.diff.tar.gzip"
_CHUNK = 1 << 19
_PROGRESS_INTERVAL_S = 0.1


@dataclass(frozen=True, slots=True)
class ManifestTypes:
    """The media types of a manifest, its config and its layers."""

    manifest: str
    config: str
    layer: str


DOCKER_TYPES = ManifestTypes(_MANIFEST, _CONFIG, _LAYER)
OCI_TYPES = ManifestTypes(
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.oci.image.config.v1+json",
    "application/vnd.oci.image.layer.v1.tar+gzip",
)


@dataclass(frozen=True, slots=True)
class _Blob:
    digest: str
    size: int
    shown: str
    """The twelve digits of the diff ID, by which Docker identifies a layer during a push."""


def manifest_of(
    store: ImageStore, image: Image, *, types: ManifestTypes = DOCKER_TYPES
) -> tuple[str, bytes]:
    """Return (media type, bytes) of an image's original manifest, or else of a new one.

    A new manifest uses `types`, by default Docker's. Raises SystemFailure if a layer's blob is no
    longer in the store.
    """
    for digest, role, media_type in store.index.image_blobs(image.id):
        if role == "manifest" and store.blobs.find(digest) is not None:
            data = store.blobs.read(digest)
            layer_digests = [
                descriptor["digest"] for descriptor in json.loads(data).get("layers", [])
            ]
            if all(store.blobs.find(layer) is not None for layer in layer_digests):
                return media_type, data
    layers = []
    for diff_id in image.diff_ids:
        blob = next(
            (
                candidate
                for candidate in store.index.layer_blobs(diff_id)
                if store.blobs.find(candidate.digest)
            ),
            None,
        )
        if blob is None:
            raise SystemFailure(f"the archive of layer {diff_id} is not in the store")
        layers.append({"mediaType": types.layer, "size": blob.size, "digest": blob.digest})
    config_size = store.blobs.path(image.id).stat().st_size
    return types.manifest, canonical_json(
        {
            "schemaVersion": 2,
            "mediaType": types.manifest,
            "config": {"mediaType": types.config, "size": config_size, "digest": image.id},
            "layers": layers,
        }
    )


async def push(
    store: ImageStore, reference: str, *, options: RegistryOptions | None = None
) -> AsyncIterator[ProgressLine]:
    """Push a tag, or all tags of a repository if none is given, yielding Docker's progress.

    As in Docker, errors come after the first line. Raises InvalidParameter for a digest, NotFound
    (`An image does not exist locally with the tag: x`), Unauthorized, Forbidden or Unavailable.
    """
    options = options or RegistryOptions()
    parsed = parse(reference)
    tags = [parsed.tag] if parsed.tag else store.index.tags_in(parsed.name)
    if parsed.digest:
        raise InvalidParameter("cannot push a digest reference", hint="push it by a tag")
    images = [
        (parsed.with_tag(tag), image_id)
        for tag in tags
        if (image_id := store.index.tag(parsed.name, tag)) is not None
    ]
    yield {"status": f"The push refers to repository [{parsed.name}]"}
    if not images:
        raise NotFound(
            f"An image does not exist locally with the tag: {parsed.familiar_name}",
            hint=f"docker tag IMAGE {parsed.familiar} creates the tag",
        )
    async with RegistryClient(parsed, options, is_push=True) as client:
        for tagged, image_id in images:
            async for line in _push_one(store, client, tagged, store.get(image_id), options):
                yield line


async def _push_one(
    store: ImageStore,
    client: RegistryClient,
    reference: Reference,
    image: Image,
    options: RegistryOptions,
) -> AsyncIterator[ProgressLine]:
    media_type, manifest = await asyncio.to_thread(manifest_of, store, image)
    document = json.loads(manifest)
    layers = [
        _Blob(descriptor["digest"], descriptor["size"], short_id(diff_id))
        for descriptor, diff_id in zip(document["layers"], image.diff_ids, strict=True)
    ]
    distinct = list({layer.digest: layer for layer in reversed(layers)}.values())
    for layer in distinct:
        yield _line(layer, "Preparing")
    for layer in distinct[options.parallel_uploads :]:
        yield _line(layer, "Waiting")
    config = document["config"]
    digests = [image.id, *(layer.digest for layer in layers)]
    with store.lease(*digests):
        sender = _BlobUploader(store, client, reference, options)
        async for line in sender.run(distinct):
            yield line
        # The manifest goes last: a registry rejects one whose blobs it does not have.
        await sender.blob(_Blob(config["digest"], config["size"], ""))
        digest = await _put_manifest(client, reference, media_type, manifest)
    store.index.set_digest(reference.name, digest, image.id)
    size = len(manifest)
    yield {"status": f"{reference.tag}: digest: {digest} size: {size}"}
    yield {
        "progressDetail": {},
        "aux": {"Tag": reference.tag, "Digest": digest, "Size": size},
    }


async def _put_manifest(
    client: RegistryClient, reference: Reference, media_type: str, manifest: bytes
) -> str:
    from labkit.base.dockerapi.digests import digest_of

    async with client.request(
        "PUT",
        f"manifests/{reference.tag}",
        actions="pull,push",
        headers={"Content-Type": media_type},
        data=io.BytesIO(manifest),
    ) as response:
        if response.status not in (200, 201):
            raise await client.failure(response, f"manifest for {reference.familiar}")
    return digest_of(manifest)


class _BlobUploader:
    """An uploader of the blobs that the registry lacks, several at a time."""

    def __init__(
        self,
        store: ImageStore,
        client: RegistryClient,
        reference: Reference,
        options: RegistryOptions,
    ) -> None:
        self._store = store
        self._client = client
        self._reference = reference
        self._options = options
        self._lines: ProgressQueue = asyncio.Queue()
        self._slots = asyncio.Semaphore(options.parallel_uploads)

    async def run(self, layers: list[_Blob]) -> AsyncIterator[ProgressLine]:
        """Send all layers; the first failure stops the others and is raised."""
        async for line in run_with_progress(
            [self._push_layer(layer) for layer in layers], self._lines
        ):
            yield line

    async def _push_layer(self, layer: _Blob) -> None:
        async with self._slots:
            status = await self.blob(layer)
        self._lines.put_nowait(_line(layer, status))

    async def blob(self, blob: _Blob) -> str:
        """Upload one blob unless the registry has it, and return Docker's status text."""
        async with self._client.request(
            "HEAD", f"blobs/{blob.digest}", actions="pull,push"
        ) as response:
            if response.status == 200:
                return "Layer already exists"
        delay_s = self._options.pause_seconds
        for attempt in range(1, self._options.attempts + 1):
            try:
                return await self._upload(blob)
            except Unavailable:
                if attempt == self._options.attempts:
                    raise
                rounded_s = max(1, round(delay_s))
                status = f"Retrying in {rounded_s} second{'' if rounded_s == 1 else 's'}"
                self._lines.put_nowait(_line(blob, status))
                await asyncio.sleep(delay_s)
                delay_s *= 2
        raise AssertionError("unreachable")

    async def _upload(self, blob: _Blob) -> str:
        operation = f"push to {self._reference.familiar_name}"
        source = self._mount_source(blob.digest)
        params = {"mount": blob.digest, "from": source} if source else {}
        async with self._client.request(
            "POST", "blobs/uploads/", actions="pull,push", params=params, also_pull=source
        ) as response:
            # A registry that cannot mount the blob answers 202 and starts an ordinary upload.
            if source and response.status == 201:
                return f"Mounted from {source}"
            if response.status != 202:
                raise await self._client.failure(response, operation)
            location = self._client.absolute(response.headers.get("Location", ""))
        headers = {
            "Content-Type": "application/octet-stream",
            "Content-Length": str(blob.size),
        }
        # The upload's URL may already have a query, in which the registry keeps its state.
        separator = "&" if "?" in location else "?"
        async with self._client.request(
            "PUT",
            f"{location}{separator}digest={blob.digest.replace(':', '%3A')}",
            actions="pull,push",
            headers=headers,
            data=self._body(blob),
            replay=False,
        ) as response:
            if response.status != 201:
                raise await self._client.failure(response, operation)
        return "Pushed"

    def _mount_source(self, digest: str) -> str:
        """Return another repository of this registry that has the blob, for a mount, or ""."""
        index = self._store.index
        domain, target_name = self._reference.domain + "/", self._reference.name
        for image_id in index.images_with_blob(digest):
            for name, _ in index.digests_of(image_id):
                if name.startswith(domain) and name != target_name:
                    return name.removeprefix(domain)
        return ""

    async def _body(self, blob: _Blob) -> AsyncIterator[bytes]:
        fd = await asyncio.to_thread(_open, self._store.blobs, blob.digest)
        last_report = position = 0.0
        try:
            while data := await asyncio.to_thread(os.read, fd, _CHUNK):
                yield data
                position += len(data)
                now = time.monotonic()
                if blob.shown and now - last_report > _PROGRESS_INTERVAL_S:
                    last_report = now
                    detail = {"current": int(position), "total": blob.size}
                    self._lines.put_nowait(
                        {"status": "Pushing", "progressDetail": detail, "id": blob.shown}
                    )
        finally:
            os.close(fd)


def _open(blobs: BlobStore, digest: str) -> int:
    return os.open(blobs.path(digest), os.O_RDONLY | os.O_CLOEXEC)


def _line(layer: _Blob, status: str) -> ProgressLine:
    return {"status": status, "progressDetail": {}, "id": layer.shown}
