"""`docker pull`, as a stream of Docker's progress messages.

The source of an image is chosen in this order, and reported in the output:

1. A name with a registry (`127.0.0.1:5000/x`, `ghcr.io/x`) is pulled only from there.
2. With `LABKIT_OFFLINE=1`, official names get stand-ins without any request.
3. Otherwise docker.io or its mirrors are tried. If they cannot be reached, the catalog builds a
   stand-in and the pull gives the reason. The next pull tries again and replaces the stand-in, with
   a warning about the volumes that it wrote.
4. If they are only slow or busy, the pull fails, unless the machine has the real image already.

A node's first pull of an official image takes the lab host's, which pulls it if necessary. What
another of the learner's labs has pulled or built comes from their cache (store/cache.py).
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator
from dataclasses import replace
from typing import Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, DEFAULT_TAG, Reference, parse
from labkit.base.errors import InvalidParameter, LabkitError, NotFound, Unavailable, Unsupported
from labkit.host.image.platforms import architecture
from labkit.host.image.registry import availability
from labkit.host.image.registry.cached_pull import restore_cached
from labkit.host.image.registry.errors import Blocked, RegistryBusy, RegistryTimeout
from labkit.host.image.registry.pull_options import PullOptions
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.lending import borrow
from labkit.host.offline import bundles
from labkit.host.offline.catalog import (
    REFUSED,
    BuiltImage,
    BuiltLayer,
    Catalog,
    CatalogEntry,
    describe_stand_in,
)
from labkit.host.offline.tags import is_plausible_tag
from labkit.host.offline.volume_writers import exchange_warning

_CATALOG = Catalog()
_RETRY_TIMEOUT_FACTOR = 3
TRY_LATER = "try again later, or restart the lab with LABKIT_OFFLINE=images to get stand-ins"
"""The end of the error of a pull from a busy registry. Docker's API has no field for a hint."""
_BUNDLE_NOTICE = "Bundle: {reason}; this image comes from the bundle that was loaded here"


async def pull(
    store: ImageStore,
    reference: str,
    *,
    options: PullOptions | None = None,
    catalog: Catalog = _CATALOG,
) -> AsyncIterator[dict[str, Any]]:
    """Pull `reference`, yielding Docker's JSON progress messages.

    Before the first message it may raise InvalidParameter, NotFound (whose text mentions the
    missing network) or Unavailable. Later failures raise too; the API sends them in the stream as
    `error`.
    """
    options = options or PullOptions()
    parsed = parse(reference).with_default_tag()
    before = None
    # A damaged image is no obstacle: pulling it again is the repair.
    with contextlib.suppress(LabkitError, OSError, ValueError):
        before = store.get(str(parsed))
    async for line in _pull(store, parsed, options, catalog):
        yield line
    if parsed.is_official and not options.all_tags:
        warning = await asyncio.to_thread(exchange_warning, store, parsed, before)
        if warning:
            yield {"status": warning, "dataAtRisk": True}


def _pull(
    store: ImageStore, parsed: Reference, options: PullOptions, catalog: Catalog
) -> AsyncIterator[dict[str, Any]]:
    """Choose the source: the lab host's store, the registry alone, or it and then a stand-in."""
    lab_store = store.lender
    is_plain = parsed.is_official and not (options.all_tags or options.platform)
    if isinstance(lab_store, ImageStore) and is_plain and _may_borrow(store, lab_store, parsed):
        return _pull_through_lab_host(store, lab_store, parsed, options, catalog)
    if parsed.domain != DEFAULT_DOMAIN and catalog.resolve(parsed) is None:
        return _download(store, parsed, options)
    return _download_or_stand_in(store, parsed, options, catalog)


async def _pull_through_lab_host(
    store: ImageStore,
    lab_store: ImageStore,
    parsed: Reference,
    options: PullOptions,
    catalog: Catalog,
) -> AsyncIterator[dict[str, Any]]:
    if lab_store.find_id(str(parsed)) is None:
        async for line in _pull(lab_store, parsed, options, catalog):
            yield line
    else:
        yield {"status": f"Pulling from {parsed.path}", "id": parsed.digest or parsed.tag}
        yield {"status": "This is the lab host's copy; another pull asks the registry"}
        yield {"status": f"Status: Downloaded newer image for {parsed.familiar}"}
    await asyncio.to_thread(borrow, store, lab_store.get(str(parsed)).id, parsed)


async def _download_or_stand_in(
    store: ImageStore, parsed: Reference, options: PullOptions, catalog: Catalog
) -> AsyncIterator[dict[str, Any]]:
    is_hub = parsed.domain == DEFAULT_DOMAIN
    source_state = availability.state(options.offline)
    # Without a recorded failure, the cause is the configuration or a missing route.
    is_offline = source_state.source == "stand-in" and source_state.failure is None
    reason = source_state.why
    if (is_hub and options.registry.mirrors) or not is_offline:
        has_started = False
        try:
            async for line in _download(store, parsed, options):
                has_started = True
                yield line
        except Unavailable as error:
            # The registry has answered and the client has seen its progress: too late for a
            # stand-in.
            if has_started or (parsed.digest and isinstance(error, Blocked)):
                raise
            reason = f"{parsed.domain} cannot be reached"
            if is_hub:
                reason = availability.record_failure(error)
            is_busy = isinstance(error, RegistryBusy)
            if is_busy and not await asyncio.to_thread(_has_real_image, store, parsed, options):
                message = f"cannot pull {parsed.familiar}: {reason}; {TRY_LATER}"
                raise type(error)(message) from error
        else:
            if is_hub:
                availability.record_attempt("registry", "docker.io answers")
            return
    entry = catalog.resolve(parsed)
    async for line in _pull_stand_in(store, parsed, entry, options, catalog, reason):
        yield line


def _has_real_image(store: ImageStore, reference: Reference, options: PullOptions) -> bool:
    """Return whether `_pull_stand_in` finds the registry's own image on this machine."""
    image_id = store.find_id(str(reference))
    if image_id is not None and store.get(image_id).origin in (reference.domain, "load"):
        return True
    if not reference.digest and bundles.find(reference) is not None:
        return True
    if store.cache is None or image_id is not None or options.platform:
        return False
    cached = store.cache.find(reference)
    return cached is not None and not cached.is_stand_in


def _may_borrow(store: ImageStore, lab_store: ImageStore, reference: Reference) -> bool:
    """Return whether a node lacks a name, and the lab host has no image of its own making by it."""
    if store.find_id(str(reference)) is not None:
        return False
    image_id = lab_store.find_id(str(reference))
    return image_id is None or _is_copy_of(lab_store, image_id, reference)


def _is_copy_of(store: ImageStore, image_id: str, reference: Reference) -> bool:
    """Return whether an image was pulled from this repository, or loaded from an archive."""
    repositories = dict(store.index.digests_of(image_id))
    return reference.name in repositories or store.get(image_id).origin == "load"


async def _download(
    store: ImageStore, reference: Reference, options: PullOptions
) -> AsyncIterator[dict[str, Any]]:
    """Pull from the registry, and wait longer in a second attempt if it does not answer."""
    # Imported late because aiohttp's client uses much memory.
    from labkit.host.image.registry.pull import download, download_all

    downloader = download_all if options.all_tags else download
    registry, has_started = options.registry, False
    try:
        async for line in downloader(store, reference, registry, options.platform):
            has_started = True
            yield line
    except RegistryTimeout:
        if has_started:  # each layer has had its own attempts
            raise
        timeout_s = registry.connect_seconds * _RETRY_TIMEOUT_FACTOR
        registry = replace(registry, connect_seconds=timeout_s)
        async for line in downloader(store, reference, registry, options.platform):
            yield line


def _not_available_error(reference: Reference, catalog: Catalog, reason: str) -> LabkitError:
    """Return the error for an image without a stand-in. `reason` is why no registry was used."""
    refused = REFUSED.get(reference.path.removeprefix("library/"))
    if refused is not None:
        return Unsupported(
            f"no stand-in for {reference.familiar_name} can be built: {refused}",
            hint="with a network, docker pull fetches the real image; without one, labkit images "
            "load-bundle FILE loads a bundle made on a machine that has it",
        )
    return NotFound(
        # docker-py recognises a missing image by the text "no such image".
        f"cannot pull {reference.familiar_name}: {reason}, and no such image can be built here; "
        f"without a network there are {', '.join(catalog.names())}",
        hint="labkit images load-bundle FILE loads other images from a bundle made on "
        "another machine",
    )


async def _pull_stand_in_by_digest(
    store: ImageStore, reference: Reference, catalog: Catalog
) -> AsyncIterator[dict[str, Any]]:
    """Pull a stand-in by digest, as pinned by another host of this lab: build it and compare."""
    fresh = store.find_id(str(reference)) is None
    if fresh:
        entry = catalog.resolve(replace(reference, digest="", tag=reference.tag or DEFAULT_TAG))
        built = None
        # A digest does not identify the variant, so try the tag's variant first, then the others.
        for variant in dict.fromkeys((entry.variant, "", *entry.variants)) if entry else ():
            assert entry is not None
            candidate = replace(entry, variant=variant)
            built = await asyncio.to_thread(catalog.build, candidate, store)
            if built.manifest_digest == reference.digest:
                break
        if built is None or built.manifest_digest != reference.digest:
            raise NotFound(
                f"manifest for {reference.familiar} not found: manifest unknown: manifest unknown",
                hint="a stand-in cannot have the digest of the real image; pull it by tag",
            )
        yield {"status": f"Pulling from {reference.path}", "id": reference.digest}
        for line in _layer_lines(built):
            yield line
        await asyncio.to_thread(_register_names, store, reference, built)
        yield {"status": f"Digest: {reference.digest}"}
    outcome = "Downloaded newer image" if fresh else "Image is up to date"
    yield {"status": f"Status: {outcome} for {reference.familiar}"}


async def _pull_stand_in(
    store: ImageStore,
    reference: Reference,
    entry: CatalogEntry | None,
    options: PullOptions,
    catalog: Catalog,
    reason: str,
) -> AsyncIterator[dict[str, Any]]:
    """Provide the image from the cache, a bundle or as a stand-in, yielding a pull's messages."""
    if not options.platform and (
        lines := await asyncio.to_thread(_pull_cached, store, reference, reason)
    ):
        for line in lines:
            yield line
        return
    if reference.digest:
        # Only a service's NAME:TAG@DIGEST is likely to be a stand-in's, and worth building.
        if not reference.tag and store.find_id(str(reference)) is None:
            raise Unavailable(
                f"cannot pull {reference.familiar}: {reason}",
                hint="a stand-in cannot have the digest of the real image; pull it by tag",
            )
        async for line in _pull_stand_in_by_digest(store, reference, catalog):
            yield line
        return
    before = store.find_id(str(reference))
    if before is not None and store.get(before).origin in (reference.domain, "load"):
        # A failure must not replace the real image with a stand-in.
        yield {"status": f"Pulling from {reference.path}", "id": reference.tag}
        yield {
            "status": f"Status: {reason}; keeping the image pulled earlier for {reference.familiar}"
        }
        return
    record = await asyncio.to_thread(bundles.find, reference)
    if record is not None:
        async for line in _from_bundle(store, reference, record, reason):
            yield line
        return
    if entry is None:
        raise _not_available_error(reference, catalog, reason)
    if reference.path.startswith("library/") and not is_plausible_tag(entry.name, reference.tag):
        raise NotFound(
            f"manifest for {reference.familiar} not found: manifest unknown: manifest unknown",
            hint=f"{entry.name} has no such release; {entry.name}:latest always exists",
        )
    _check_platform(options.platform)
    yield {"status": f"Pulling from {reference.path}", "id": reference.tag}
    task = asyncio.ensure_future(asyncio.to_thread(catalog.build, entry, store))
    try:
        built = await asyncio.shield(task)
    except asyncio.CancelledError:
        # The thread cannot be stopped; the next pull reuses what it stores.
        task.add_done_callback(_discard_exception)
        raise
    fresh = before != built.image_id
    if fresh:
        for line in _layer_lines(built):
            yield line
    await asyncio.to_thread(_register_names, store, reference, built)
    yield {"status": _stand_in_notice(reference, built.summary, reason)}
    yield {"status": f"Digest: {built.manifest_digest}"}
    outcome = "Downloaded newer image" if fresh else "Image is up to date"
    yield {"status": f"Status: {outcome} for {reference.familiar}"}


def _pull_cached(store: ImageStore, reference: Reference, reason: str) -> list[dict[str, Any]]:
    """Take a missing image from the cache, and return a pull's messages, or none."""
    if store.cache is None or store.find_id(str(reference)) is not None:
        return []
    image = store.cache.find(reference)
    if image is None:
        return []
    bundled = None if reference.digest else bundles.find(reference)
    if bundled and bundled["config"] != image.id:
        return []
    layer_lines = restore_cached(store.cache, store, reference)
    if layer_lines is None:
        return []
    if bundled:
        notice = _BUNDLE_NOTICE.format(reason=reason)
    elif image.is_stand_in:
        notice = _stand_in_notice(reference, describe_stand_in(store.config_of(image.id)), reason)
    else:
        notice = f"Cache: {reason}; this is the image that was pulled earlier"
    return [
        {"status": f"Pulling from {reference.path}", "id": reference.digest or reference.tag},
        *layer_lines,
        {"status": notice},
        {"status": f"Digest: {image.digest}"},
        {"status": f"Status: Downloaded newer image for {reference.familiar}"},
    ]


async def _from_bundle(
    store: ImageStore, reference: Reference, record: dict[str, Any], reason: str
) -> AsyncIterator[dict[str, Any]]:
    """Restore an image that `labkit images load-bundle` cached, yielding the messages of a pull."""
    yield {"status": f"Pulling from {reference.path}", "id": reference.tag}
    fresh = store.find_id(str(reference)) != record["config"]
    built = await asyncio.to_thread(bundles.restore, store, record)
    if fresh:
        for line in _layer_lines(built):
            yield line
    await asyncio.to_thread(_register_names, store, reference, built)
    yield {"status": _BUNDLE_NOTICE.format(reason=reason)}
    yield {"status": f"Digest: {built.manifest_digest}"}
    outcome = "Downloaded newer image" if fresh else "Image is up to date"
    yield {"status": f"Status: {outcome} for {reference.familiar}"}


def _stand_in_notice(reference: Reference, summary: str, reason: str) -> str:
    tag = (
        ""
        if reference.tag == DEFAULT_TAG
        else f" (the same for every version, {reference.tag} too)"
    )
    return (
        f"Stand-in: {reason}, so this is not the image of that name from {reference.domain} but "
        f"one built on this machine{tag}: {summary}"
    )


def _layer_lines(built: BuiltImage) -> list[dict[str, Any]]:
    lines: list[dict[str, Any]] = []
    for status in ("Pulling fs layer", "Downloading", "Download complete", "Extracting"):
        lines += [_layer_line(layer, status) for layer in built.layers]
    return lines + [_layer_line(layer, "Pull complete") for layer in built.layers]


def _layer_line(layer: BuiltLayer, status: str) -> dict[str, Any]:
    detail = {"current": layer.size, "total": layer.size}
    has_progress = status in ("Downloading", "Extracting")
    return {
        "status": status,
        "progressDetail": detail if has_progress else {},
        "id": short_id(layer.digest),
    }


def _register_names(store: ImageStore, reference: Reference, built: BuiltImage) -> None:
    with store.lock, store.index.transaction():
        store.index.set_digest(reference.name, built.manifest_digest, built.image_id)
        store.tag_pulled(reference, built.image_id)
    if store.cache:
        store.cache.add_pulled(store, reference)


def _check_platform(platform: str) -> None:
    if not platform:
        return
    parts = platform.split("/")
    if len(parts) > 3 or not all(parts):
        raise InvalidParameter(
            f'"{platform}": invalid platform format', hint="write it as linux/amd64"
        )
    host_architecture = architecture()
    requested = parts[1] if len(parts) > 1 else parts[0]
    if parts[0] not in ("linux", host_architecture) or (
        requested not in ("linux", host_architecture)
    ):
        raise NotFound(
            f"no matching manifest for {platform} in the manifest list entries",
            hint=f"stand-ins exist for this machine only: linux/{host_architecture}",
        )


def _discard_exception(task: asyncio.Future[BuiltImage]) -> None:
    """Retrieve an abandoned build's exception, so that asyncio does not log it."""
    if not task.cancelled():
        task.exception()
