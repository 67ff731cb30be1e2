"""Resolution of a floating tag, such as `python:slim`, to the exact release behind it."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from labkit.base.dockerapi.image_reference import DEFAULT_TAG, Reference
from labkit.host.image.registry.client import RegistryClient
from labkit.host.image.registry.manifests import fetch_config_and_layers, platform_manifest
from labkit.host.image.registry.options import RegistryOptions

_VERSION_TAG = re.compile(r"v?(\d{1,9}(?:\.\d{1,9})*)(?:-(.+))?")
_CANDIDATES_MAX = 30


def _split_tag(tag: str) -> tuple[tuple[int, ...], str]:
    """Return a tag's version numbers and variant: (3, 15) and "slim" for `3.15-slim`."""
    match = _VERSION_TAG.fullmatch(tag)
    if match is None:
        return (), "" if tag == DEFAULT_TAG else tag
    return tuple(map(int, match[1].split("."))), match[2] or ""


def version_candidates(tag: str, tags: Iterable[str]) -> list[str]:
    """Return the tags that may name the same release as `tag` more exactly, newest first."""
    series, variant = _split_tag(tag)
    candidates = []
    for other in tags:
        numbers, other_variant = _split_tag(other)
        # A single number is a major version or a date.
        is_more_exact = len(numbers) > max(1, len(series)) and numbers[: len(series)] == series
        if is_more_exact and other_variant == variant:
            candidates.append(other)
    return sorted(candidates, key=_split_tag, reverse=True)


async def resolve_release(reference: Reference, options: RegistryOptions) -> dict[str, Any]:
    """Return a tag's `digest`, compressed `size` and `version`: the most exact tag of that digest.

    Mirrors are not asked, because they may be filled from the lock that is being renewed.
    """
    async with RegistryClient(reference, replace(options, mirrors=())) as client:
        index = await client.manifest(reference.tag)
        manifest = await platform_manifest(client, index, "")
        _, layers = await fetch_config_and_layers(client, manifest)
        version = reference.tag
        for candidate in version_candidates(reference.tag, await client.tags())[:_CANDIDATES_MAX]:
            if await client.resolve(candidate) == index.digest:
                version = candidate
                break
    return {"version": version, "digest": index.digest, "size": sum(layer.size for layer in layers)}
