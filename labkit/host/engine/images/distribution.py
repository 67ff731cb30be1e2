"""Registry operations other than pull: push, remote inspection and search."""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import AsyncIterator, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.image_reference import DEFAULT_DOMAIN, Reference, parse
from labkit.base.errors import InvalidParameter, NotFound, Unauthorized, Unavailable
from labkit.base.types import JsonDict
from labkit.host.engine.images.images import disk_errors
from labkit.host.engine.model.filters import Filters
from labkit.host.image.registry import availability
from labkit.host.image.registry.credentials import options_from_auth
from labkit.host.image.store.blobs import BlobStore

if TYPE_CHECKING:
    from labkit.host.engine.core.events import EventLog
    from labkit.host.image.store.core import ImageStoreCore
    from labkit.host.image.store.image_store import ImageStore


_SEARCH_LIMIT = 25
_SEARCH_LIMIT_MAX = 100
_SEARCH_FILTERS = ("is-automated", "is-official", "stars")


class Distribution:
    """The service that pushes images to registries and inspects them remotely."""

    def __init__(
        self,
        events: EventLog,
        store: ImageStore,
    ) -> None:
        self._events = events
        self._store = store

    async def push(
        self, name: str, tag: str, *, auth: Mapping[str, Any]
    ) -> AsyncIterator[JsonDict]:
        """Push an image (POST /images/NAME/push) and yield progress; without a tag, push
        all tags.
        """
        from labkit.host.image.registry.push import push as upload

        parsed = parse(name)
        if tag:
            parsed = parsed.with_tag(tag)
        options = options_from_auth(auth)
        with disk_errors(f"push {parsed.familiar}"):
            async for line in upload(self._store, str(parsed), options=options):
                yield line
        await self._events.emit("image", "push", parsed.familiar, {"name": parsed.familiar_name})

    async def inspect(self, reference: str, *, auth: Mapping[str, Any]) -> JsonDict:
        """Describe an image in its registry without pulling it (GET /distribution/NAME/json).

        The lab's copy of an official image is described without a request. A service then runs
        that copy, and not another download or, in place of a stand-in, another kind of image.
        """
        parsed = parse(reference).with_default_tag()
        options = options_from_auth(auth)
        offline = availability.state().source == "stand-in" and not options.mirrors
        if parsed.domain == DEFAULT_DOMAIN and offline:
            return await asyncio.to_thread(self._from_store, parsed)
        if parsed.is_official and self._holder(parsed).find_id(str(parsed)):
            return await asyncio.to_thread(self._from_store, parsed)
        from labkit.host.image.registry.client import RegistryClient
        from labkit.host.image.registry.manifests import describe

        try:
            async with RegistryClient(parsed, options) as client:
                # A HEAD does not count as a pull. If it fails, the GET reports why.
                with contextlib.suppress(NotFound, Unauthorized):
                    if digest := await client.resolve(parsed.digest or parsed.tag):
                        pinned = replace(parsed, digest=parsed.digest or digest)
                        return await asyncio.to_thread(self._from_store, pinned)
                return await describe(client, parsed.digest or parsed.tag)
        except NotFound as error:
            # Docker's daemon does not name the image here.
            _, _, reason = error.message.partition(" not found: ")
            raise NotFound(reason or error.message, hint=error.hint) from error
        except Unavailable as error:
            if parsed.domain != DEFAULT_DOMAIN:
                raise
            availability.record_failure(error)
            return await asyncio.to_thread(self._from_store, parsed)

    def _holder(self, parsed: Reference) -> ImageStoreCore:
        """Return this host's store, or the lab host's if only that can have the image."""
        if self._store.lender is not None and self._store.find_id(str(parsed)) is None:
            return self._store.lender
        return self._store

    def _from_store(self, parsed: Reference) -> JsonDict:
        """Describe a local image in the form that a registry would return."""
        from labkit.host.image.registry.client import Manifest
        from labkit.host.image.registry.manifests import describe_manifest

        store, cache = self._holder(parsed), self._store.cache
        if cache and store.find_id(str(parsed)) is None and (image := cache.find(parsed)):
            blobs = BlobStore(cache.root)
            for digest, _, media_type in image.blobs:
                if digest == image.digest:
                    top = Manifest(digest, media_type, blobs.read(digest))
                    return describe_manifest(top, json.loads(blobs.read(image.id)))
        image_id, digest, media_type = _stored_manifest(store, parsed, ("index", "manifest"))
        top = Manifest(digest, media_type, store.blobs.read(digest))
        return describe_manifest(top, store.config_of(image_id))


async def manifest(
    store: ImageStore,
    reference: str,
    *,
    auth: Mapping[str, Any],
    insecure: bool = False,
    config: bool = False,
) -> tuple[str, bytes]:
    """Return the media type and bytes of a manifest or manifest list from its registry.

    With `config`, return the image configuration that the manifest refers to. `insecure` allows
    plain HTTP and untrusted certificates for this request. For a stand-in, the image in `store` is
    used. Raises NotFound, Unauthorized or Unavailable.
    """
    from labkit.host.image.registry.client import RegistryClient
    from labkit.host.image.registry.manifests import fetch_config_and_layers, media_type_of

    parsed = parse(reference).with_default_tag()
    options = options_from_auth(auth)
    if insecure:
        options = replace(options, insecure=(*options.insecure, parsed.domain))
    try:
        async with RegistryClient(parsed, options) as client:
            remote_manifest = await client.manifest(parsed.digest or parsed.tag)
            if config:
                return "application/json", (await fetch_config_and_layers(client, remote_manifest))[
                    0
                ]
            return media_type_of(remote_manifest), remote_manifest.data
    except Unavailable:
        if parsed.domain != DEFAULT_DOMAIN:
            raise
        image_id, digest, media_type = await asyncio.to_thread(_stored_manifest, store, parsed)
        if config:
            return "application/json", await asyncio.to_thread(store.blobs.read, image_id)
        return media_type, await asyncio.to_thread(store.blobs.read, digest)


def _stored_manifest(
    store: ImageStoreCore, parsed: Reference, roles: tuple[str, ...] = ("manifest",)
) -> tuple[str, str, str]:
    """Return a local image's ID, and the digest and media type of its blob in one of `roles`."""
    image_id = store.find_id(str(parsed))
    if image_id is None:
        raise NotFound(
            f"manifest for {parsed.familiar} not found: no registry can be reached",
            hint=f"docker pull {parsed.familiar} builds a local stand-in, which can then "
            "be inspected",
        )
    for preferred_role in roles:
        for digest, role, media_type in store.index.image_blobs(image_id):
            if role == preferred_role and parsed.digest in ("", digest):
                return image_id, digest, media_type
    raise NotFound(f"{parsed.familiar} was built locally and has no registry manifest")


def search(term: str, limit: int | None, filters: Filters | None) -> list[JsonDict]:
    """Search the local catalog of images that the lab can pull offline (GET /images/search).

    Raises InvalidParameter with Docker's messages.
    """
    from labkit.host.offline.catalog import Catalog

    search_filters = filters or {}
    for key in search_filters:
        if key not in _SEARCH_FILTERS:
            raise InvalidParameter(f"invalid filter '{key}'")
    max_results = _SEARCH_LIMIT if limit is None or limit == 0 else limit
    if not 1 <= max_results <= _SEARCH_LIMIT_MAX:
        raise InvalidParameter(
            f"limit {max_results} is outside the range of [1, {_SEARCH_LIMIT_MAX}]"
        )
    official = _boolean_filter(search_filters, "is-official")
    automated = _boolean_filter(search_filters, "is-automated")
    stars = _stars_filter(search_filters)
    if official is False or automated or stars > 0:
        return []
    query = term.strip().lower()
    entries = [
        entry for entry in Catalog().entries() if query in f"{entry.name} {entry.summary}".lower()
    ]
    # As on Docker Hub, the closest name comes first.
    entries.sort(
        key=lambda entry: (entry.name != query, not entry.name.startswith(query), entry.name)
    )
    return [
        {
            "star_count": 0,
            "is_official": True,
            "name": entry.name,
            "is_automated": False,
            "description": f"stand-in: {entry.summary}",
        }
        for entry in entries[:max_results]
    ]


def _boolean_filter(filters: Filters, key: str) -> bool | None:
    values = filters.get(key)
    if not values:
        return None
    if values[-1] not in ("true", "false", "1", "0"):
        raise InvalidParameter(f"invalid filter '{key}={values[-1][:40]}'")
    return values[-1] in ("true", "1")


def _stars_filter(filters: Filters) -> int:
    values = filters.get("stars") or ["0"]
    if not values[-1].isdecimal():
        raise InvalidParameter(f"invalid filter 'stars={values[-1][:40]}'")
    return int(values[-1][:9])
