"""Image pulls: the manifest first, then the layers in parallel, verified and unpacked."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import itertools
import os
import time
from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from typing import Any
from weakref import WeakValueDictionary

import aiohttp

from labkit.base.dockerapi.image_reference import Reference
from labkit.base.errors import LabkitError, NotFound, SystemFailure, Unavailable
from labkit.host.image.registry.cached_pull import restore_cached
from labkit.host.image.registry.client import Manifest, RegistryClient
from labkit.host.image.registry.endpoints import is_loopback
from labkit.host.image.registry.errors import Blocked
from labkit.host.image.registry.manifests import (
    LayerDescriptor,
    choose_platform,
    fetch_config_and_layers,
    media_type_of,
    platform_manifest,
)
from labkit.host.image.registry.options import RegistryOptions
from labkit.host.image.registry.progress import ProgressLine, ProgressQueue, run_with_progress
from labkit.host.image.store.blobs import BlobWriter
from labkit.host.image.store.core import ImageStoreCore
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import LayerBlob
from labkit.host.image.store.lending import borrow
from labkit.host.image.tar.decompress import decompressor

_BATCH = 1 << 20
_MIN_PROGRESS_BYTES = 1 << 16
_PROGRESS_INTERVAL_S = 0.1
_DISK_FULL_ERRNOS = (errno.ENOSPC, errno.EDQUOT, errno.EROFS)
# One lock per store and layer, which disappears when no pull holds it.
_locks: WeakValueDictionary[tuple[str, str], asyncio.Lock] = WeakValueDictionary()


async def download(
    store: ImageStore, reference: Reference, options: RegistryOptions, platform: str = ""
) -> AsyncIterator[ProgressLine]:
    """Pull one tag or digest, yielding Docker's progress lines.

    Raises NotFound, Forbidden, Unauthorized or Unavailable before the first line, and SystemFailure
    if the content does not match the manifest. An interrupted download is resumed by the next
    attempt.
    """
    async for line in _download_one(store, reference.with_default_tag(), options, platform):
        yield line


async def download_all(
    store: ImageStore, reference: Reference, options: RegistryOptions, platform: str = ""
) -> AsyncIterator[ProgressLine]:
    """Pull every tag of a repository (`docker pull -a`), and yield one final status."""
    async with RegistryClient(reference, options) as client:
        tags = await client.tags()
    is_new = False
    for tag in tags:
        async for line in _download_one(store, reference.with_tag(tag), options, platform):
            status = str(line.get("status"))
            if status.startswith("Status: "):
                is_new = is_new or "Downloaded newer image" in status
                continue
            yield line
    outcome = "Downloaded newer image" if is_new else "Image is up to date"
    yield {"status": f"Status: {outcome} for {reference.familiar_name}"}


async def _download_one(
    store: ImageStore, reference: Reference, options: RegistryOptions, platform: str
) -> AsyncIterator[ProgressLine]:
    skip = 0
    while True:
        async with RegistryClient(reference, options, skip=skip) as client:
            try:
                top = await _resolve_manifest(client, reference)
            except LabkitError:
                # Skip a mirror that lacks the image or fails.
                if not client.is_mirror or options.course_mirror:
                    raise
                skip = client.position + 1
                continue
            try:
                async for line in _download_from(client, store, reference, options, platform, top):
                    yield line
            except NotFound:
                # A mirror may hold only some platforms of an index.
                if not client.is_mirror or options.course_mirror:
                    raise
                skip = client.position + 1
                continue
            return


async def _resolve_manifest(client: RegistryClient, reference: Reference) -> Manifest | str:
    """Return the requested manifest, or only its digest if a HEAD request provides it."""
    # Docker Hub's rate limit counts a GET, and no HEAD.
    tag_or_digest = reference.digest or reference.tag
    digest = await client.resolve(tag_or_digest)
    if not digest:
        return await client.manifest(tag_or_digest)
    return reference.digest or digest


async def _download_from(
    client: RegistryClient,
    store: ImageStore,
    reference: Reference,
    options: RegistryOptions,
    platform: str,
    resolved: Manifest | str,
) -> AsyncIterator[ProgressLine]:
    heading: ProgressLine = {
        "status": f"Pulling from {reference.path}",
        "id": reference.digest or reference.tag,
    }
    digest = resolved if isinstance(resolved, str) else resolved.digest
    pinned = replace(reference, tag="", digest=digest)
    previous_id = store.find_id(str(reference))
    cache = None if platform else store.cache
    holder: ImageStoreCore = store
    image_id = store.index.digest(reference.name, digest)
    if image_id is None and store.lender is not None and not is_loopback(reference.domain):
        # A node downloads into the lab host's store, where the other nodes find the image too.
        holder = store.lender
        image_id = holder.index.digest(reference.name, digest)
    if image_id is not None and _matches_platform(holder, image_id, platform):
        yield heading
    else:
        async with cache.downloading(pinned) if cache else contextlib.nullcontext():
            lines = await asyncio.to_thread(restore_cached, cache, holder, pinned)
            if lines is not None:
                for line in (heading, *lines):
                    yield line
            else:
                top = await client.manifest(resolved) if isinstance(resolved, str) else resolved
                # Docker prints the heading first. Until then, a caller can turn to another source.
                try:
                    manifest = await platform_manifest(client, top, platform)
                except NotFound:
                    yield heading
                    raise
                config, layers = await fetch_config_and_layers(client, manifest)
                yield heading
                pairs = [(layer.diff_id, layer.digest) for layer in layers]
                with holder.lease(top.digest, manifest.digest, *itertools.chain(*pairs)):
                    if cache:
                        await asyncio.to_thread(cache.lend_layers, holder, pairs)
                    async for line in _LayerDownloader(holder, client, options).run(layers):
                        yield line
                    await asyncio.to_thread(
                        _register, holder, reference, top, manifest, config, layers
                    )
                if cache:
                    await asyncio.to_thread(cache.add_pulled, holder, pinned)
        image_id = holder.get(str(pinned)).id
    if holder is not store:
        await asyncio.to_thread(borrow, store, image_id, pinned)
    await asyncio.to_thread(store.tag_pulled, reference, image_id)
    if cache and not reference.digest:
        await asyncio.to_thread(cache.add_pulled, store, reference)
    yield {"status": f"Digest: {digest}"}
    outcome = "Image is up to date" if previous_id == image_id else "Downloaded newer image"
    yield {"status": f"Status: {outcome} for {reference.familiar}"}
    if platform and not _matches_platform(store, image_id, platform):
        actual = _platform_of(store.config_of(image_id))
        yield {
            "status": f"WARNING: image with reference {reference.familiar} was found but does not "
            f"match the specified platform: wanted {platform}, actual: {actual}"
        }


def _platform_of(config: Mapping[str, Any]) -> str:
    parts = (config.get("os", "linux"), config.get("architecture", ""), config.get("variant", ""))
    return "/".join(str(part) for part in parts if part)


def _matches_platform(store: ImageStoreCore, image_id: str, platform: str) -> bool:
    """Return whether a local image matches `platform`, by default the host's."""
    return choose_platform([{"platform": store.config_of(image_id)}], platform) is not None


# -- the store ---------------------------------------------------------------------------


def _register(
    store: ImageStoreCore,
    reference: Reference,
    top: Manifest,
    manifest: Manifest,
    config: bytes,
    layers: list[LayerDescriptor],
) -> None:
    blobs = [(manifest.digest, "manifest", manifest.media_type)]
    store.blobs.put(manifest.data)
    if top.digest != manifest.digest:
        store.blobs.put(top.data)
        blobs.append((top.digest, "index", media_type_of(top)))
    blobs += [(layer.digest, "layer", layer.media_type) for layer in layers]
    with store.lock, store.index.transaction():
        image_id = store.add_image(config, blobs=blobs, origin=reference.domain)
        store.index.set_digest(reference.name, top.digest, image_id)


# -- layers --------------------------------------------------------------------------------


class _LayerDownloader:
    """A downloader of the missing layers, at most `options.parallel` at a time."""

    def __init__(
        self, store: ImageStoreCore, client: RegistryClient, options: RegistryOptions
    ) -> None:
        self._store = store
        self._client = client
        self._options = options
        self._lines: ProgressQueue = asyncio.Queue()
        self._slots = asyncio.Semaphore(options.parallel)
        self._unpacking = asyncio.Semaphore(max(2, os.cpu_count() or 2))

    async def run(self, layers: list[LayerDescriptor]) -> AsyncIterator[ProgressLine]:
        """Download all layers and yield progress lines. The first failure cancels the rest and is
        raised.
        """
        # An image may list the same layer more than once.
        distinct = list({layer.digest: layer for layer in layers}.values())
        missing = [layer for layer in distinct if not self._is_stored(layer)]
        for layer in distinct:
            status = "Pulling fs layer" if layer in missing else "Already exists"
            yield _line(layer, status)
        for layer in missing[self._options.parallel :]:
            yield _line(layer, "Waiting")
        async for line in run_with_progress(
            [self._pull_layer(layer) for layer in missing], self._lines
        ):
            yield line

    def _is_stored(self, layer: LayerDescriptor) -> bool:
        index = self._store.index
        blob = index.layer_by_blob(layer.digest)
        return (
            blob is not None
            # A hostile config could pair a stored blob with the diff ID of another layer.
            and blob.diff_id == layer.diff_id
            and index.layer(layer.diff_id) is not None
            and self._store.blobs.find(layer.digest) is not None
        )

    async def _pull_layer(self, layer: LayerDescriptor) -> None:
        key = (str(self._store.root), layer.digest)
        lock = _locks.setdefault(key, asyncio.Lock())
        # Another pull may be downloading the same layer; wait for it.
        async with lock:
            if self._is_stored(layer):
                self._lines.put_nowait(_line(layer, "Already exists"))
                return
            # Release the download slot before unpacking, so the network never waits for the disk.
            async with self._slots:
                if self._store.blobs.find(layer.digest) is None:
                    await self._download_blob(layer)
            self._lines.put_nowait(_line(layer, "Download complete"))
            async with self._unpacking:
                await self._unpack(layer)
            self._lines.put_nowait(_line(layer, "Pull complete"))

    async def _download_blob(self, layer: LayerDescriptor) -> None:
        """Download a layer's blob, with retries.

        Only attempts without progress count as failed, so an unreliable connection still succeeds.
        """
        delay_s, attempt, farthest = self._options.pause_seconds, 0, 0
        while True:
            attempt += 1
            writer = await asyncio.to_thread(self._store.blobs.resumable_writer, layer.digest)
            try:
                await self._stream(layer, writer)
                self._lines.put_nowait(_line(layer, "Verifying Checksum"))
                await asyncio.to_thread(writer.commit, layer.digest)
            except (aiohttp.ClientError, TimeoutError, OSError, Unavailable) as error:
                if isinstance(error, OSError) and error.errno in _DISK_FULL_ERRNOS:
                    await asyncio.to_thread(writer.discard)
                    raise SystemFailure(
                        f"write layer {layer.short_digest}: {os.strerror(error.errno).lower()}",
                        hint="free some space, for example with docker system prune",
                    ) from error
                if writer.size >= farthest + _MIN_PROGRESS_BYTES:
                    delay_s, attempt = self._options.pause_seconds, min(attempt, 1)
                farthest = max(farthest, writer.size)
                writer.abandon()
                if attempt >= self._options.attempts or isinstance(error, Blocked):
                    if isinstance(error, LabkitError):
                        raise
                    raise Unavailable(
                        f"the download of layer {layer.short_digest} was interrupted: "
                        f"{error or type(error).__name__}",
                        hint="pull again: it continues where it stopped",
                    ) from error
                await self._wait_before_retry(layer, delay_s)
                delay_s *= 2
            except BaseException:
                writer.abandon()
                raise
            else:
                return

    async def _wait_before_retry(self, layer: LayerDescriptor, seconds: float) -> None:
        """Report a retry as Docker does, and wait for it."""
        rounded_s = max(1, round(seconds))
        status = f"Retrying in {rounded_s} second{'' if rounded_s == 1 else 's'}"
        self._lines.put_nowait(_line(layer, status))
        await asyncio.sleep(seconds)

    async def _stream(self, layer: LayerDescriptor, writer: BlobWriter) -> None:
        """Download the rest of a blob from the writer's offset, hashing it in another thread."""
        if writer.size > layer.size:
            writer.restart()
        async with self._client.blob(layer.digest, writer.size) as response:
            # A server that ignores Range sends the blob from its beginning.
            if writer.size and response.status != 206:
                writer.restart()
                if response.status == 416:
                    raise Unavailable("the registry refuses to continue; starting again")
            batch = bytearray()
            last_report = 0.0
            try:
                async for chunk in response.content.iter_any():
                    batch += chunk
                    if writer.size + len(batch) > layer.size:
                        batch.clear()
                        writer.restart()
                        raise SystemFailure(
                            f"layer {layer.short_digest} is larger than the {layer.size} "
                            "bytes announced"
                        )
                    if len(batch) < _BATCH:
                        continue
                    await asyncio.to_thread(writer.write, bytes(batch))
                    batch.clear()
                    if time.monotonic() - last_report > _PROGRESS_INTERVAL_S:
                        last_report = time.monotonic()
                        self._progress(layer, "Downloading", writer.size)
            finally:  # keep partial data too: the next attempt resumes after it
                await asyncio.to_thread(writer.write, bytes(batch))
        if writer.size < layer.size:
            raise Unavailable(f"layer {layer.short_digest} ended after {writer.size} bytes")
        self._progress(layer, "Downloading", writer.size)

    async def _unpack(self, layer: LayerDescriptor) -> None:
        loop = asyncio.get_running_loop()

        def report_progress(position: int) -> None:
            loop.call_soon_threadsafe(self._progress, layer, "Extracting", position)

        await asyncio.to_thread(self._unpack_now, layer, report_progress)

    def _unpack_now(self, layer: LayerDescriptor, report_progress: Any) -> None:
        fd = os.open(self._store.blobs.path(layer.digest), os.O_RDONLY | os.O_CLOEXEC)
        try:
            source = decompressor(_ProgressReader(fd, report_progress), os.pread(fd, 4, 0))
            self._store.layers.unpack(source, layer.diff_id)
        finally:
            os.close(fd)
        report_progress(layer.size)
        self._store.index.add_layer_blob(
            LayerBlob(layer.diff_id, layer.digest, layer.media_type, layer.size)
        )

    def _progress(self, layer: LayerDescriptor, status: str, current: int) -> None:
        detail = {"current": current, "total": layer.size}
        self._lines.put_nowait(
            {"status": status, "progressDetail": detail, "id": layer.short_digest}
        )


class _ProgressReader:
    """A byte source on a file that periodically reports its offset to a callback."""

    def __init__(self, fd: int, said: Any) -> None:
        self._fd = fd
        self._report_progress = said
        self._position = 0
        self._last = time.monotonic()

    def read(self, size: int, /) -> bytes:
        data = os.read(self._fd, size)
        self._position += len(data)
        now = time.monotonic()
        if now - self._last > _PROGRESS_INTERVAL_S:
            self._last = now
            self._report_progress(self._position)
        return data


def _line(layer: LayerDescriptor, status: str) -> ProgressLine:
    return {"status": status, "progressDetail": {}, "id": layer.short_digest}
