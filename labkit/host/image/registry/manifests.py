"""Parsing and validation of manifests and indexes, before their content is fetched."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.errors import NotFound, SystemFailure, Unsupported
from labkit.host.image.model import check_config
from labkit.host.image.platforms import architecture
from labkit.host.image.registry.client import INDEX_TYPES, MANIFEST_TYPES, Manifest, RegistryClient

_MAX_CONFIG = 8 << 20
_DIGEST = re.compile(r"sha256:[0-9a-f]{64}\Z")


@dataclass(frozen=True, slots=True)
class LayerDescriptor:
    """One layer: its descriptor from the manifest, and its diff ID from the config."""

    digest: str
    diff_id: str
    size: int
    media_type: str

    @property
    def short_digest(self) -> str:
        """The twelve digits of the digest that identify the layer in progress lines."""
        return short_id(self.digest)


def document_of(manifest: Manifest) -> Mapping[str, Any]:
    """Parse a manifest as JSON. Raises SystemFailure."""
    try:
        document = json.loads(manifest.data)
    except ValueError:
        document = None
    if not isinstance(document, dict):
        raise SystemFailure(f"manifest {manifest.digest} is not JSON")
    return document


def media_type_of(manifest: Manifest) -> str:
    """Return a manifest's media type, from its body if the registry sent a generic type."""
    if manifest.media_type in (*MANIFEST_TYPES, *INDEX_TYPES):
        return manifest.media_type
    document = document_of(manifest)
    stated = document.get("mediaType")
    if isinstance(stated, str) and stated:
        return stated
    if document.get("schemaVersion") == 1:
        raise Unsupported(
            "the image has a manifest of schema 1, which Docker has not read since version 26",
            hint="push it again with a current client",
        )
    return INDEX_TYPES[0] if "manifests" in document else MANIFEST_TYPES[0]


def choose_platform(entries: list[Any], wanted: str) -> Mapping[str, Any] | None:
    """Return the index entry for a platform: the exact variant, or else any of that
    architecture.
    """
    parts = (wanted or f"linux/{architecture()}").split("/")
    os_name, arch = (parts[0], parts[1]) if len(parts) > 1 else ("linux", parts[0])
    variant = parts[2] if len(parts) > 2 else {"arm64": "v8", "arm": "v7"}.get(arch, "")
    best: Mapping[str, Any] | None = None
    for entry in entries:
        platform = entry.get("platform") if isinstance(entry, dict) else None
        if not isinstance(platform, dict):
            continue
        if (platform.get("os"), platform.get("architecture")) != (os_name, arch):
            continue
        if platform.get("variant", "") == variant:
            return entry  # type: ignore[no-any-return]
        best = best or entry
    return best


async def platform_manifest(client: RegistryClient, top: Manifest, platform: str) -> Manifest:
    """Return the image manifest, selected by platform if `top` is an index. Raises NotFound."""
    media_type = media_type_of(top)
    if media_type in MANIFEST_TYPES:
        return Manifest(top.digest, media_type, top.data)
    if media_type not in INDEX_TYPES:
        raise Unsupported(f"the registry sent a {media_type}, which is not an image")
    entries = document_of(top).get("manifests")
    entry = choose_platform(entries if isinstance(entries, list) else [], platform)
    if entry is None:
        requested = platform or f"linux/{architecture()}"
        raise NotFound(f"no matching manifest for {requested} in the manifest list entries")
    digest = entry.get("digest")
    _refuse_other_hashes(digest)
    if not isinstance(digest, str) or not _DIGEST.match(digest):
        raise SystemFailure("the image index refers to a manifest by an invalid digest")
    manifest = await client.manifest(digest)
    return Manifest(manifest.digest, media_type_of(manifest), manifest.data)


def _refuse_other_hashes(digest: object) -> None:
    """Raise Unsupported for sha512, which the specification allows but few stores support."""
    if isinstance(digest, str) and digest.startswith("sha512:"):
        raise Unsupported(
            f"the image uses the digest {digest[:19]}…, but only sha256 is supported",
            hint="push it with a tool that uses sha256 digests, such as docker push",
        )


async def fetch_config_and_layers(
    client: RegistryClient, manifest: Manifest
) -> tuple[bytes, list[LayerDescriptor]]:
    """Fetch a manifest's config, validate both, and return the config and the layers."""
    document = document_of(manifest)
    descriptors = document.get("layers")
    config = document.get("config")
    if not isinstance(config, dict) or not isinstance(descriptors, list):
        raise SystemFailure(f"manifest {manifest.digest} lacks its config or its layers")
    for descriptor in (config, *descriptors):
        _refuse_other_hashes(descriptor.get("digest") if isinstance(descriptor, dict) else None)
        if (
            not isinstance(descriptor, dict)
            or not _DIGEST.match(str(descriptor.get("digest")))
            or not isinstance(descriptor.get("size"), int)
            or descriptor["size"] < 0
        ):
            raise SystemFailure(f"manifest {manifest.digest} has a broken descriptor")
    if "image" not in str(config.get("mediaType", "image")):
        raise Unsupported(
            f"this is an artifact of type {config.get('mediaType')}, not an image that can run"
        )
    data = await client.small_blob(config["digest"], _MAX_CONFIG)
    try:
        diff_ids = check_config(json.loads(data))
    except ValueError as error:
        raise SystemFailure("the image config is not JSON") from error
    if len(diff_ids) != len(descriptors):
        raise SystemFailure(
            f"the config lists {len(diff_ids)} layers, the manifest {len(descriptors)}"
        )
    layers = [
        LayerDescriptor(layer["digest"], diff_id, layer["size"], str(layer.get("mediaType", "")))
        for layer, diff_id in zip(descriptors, diff_ids, strict=True)
    ]
    return data, layers


async def describe(client: RegistryClient, reference: str) -> dict[str, Any]:
    """Return a remote image's descriptor and platforms, for `GET /distribution/NAME/json`."""
    top = await client.manifest(reference)
    config = {}
    if media_type_of(top) not in INDEX_TYPES:
        data, _ = await fetch_config_and_layers(client, top)
        config = json.loads(data)
    return describe_manifest(top, config)


def describe_manifest(top: Manifest, config: Mapping[str, Any]) -> dict[str, Any]:
    """Return the descriptor and platforms of an index, or of a manifest with this config."""
    media_type = media_type_of(top)
    if media_type in INDEX_TYPES:
        entries = document_of(top).get("manifests")
        descriptors = entries if isinstance(entries, list) else []
        candidates = [entry.get("platform") for entry in descriptors if isinstance(entry, dict)]
        platforms = [platform for platform in candidates if isinstance(platform, dict)]
    else:
        keys = ("architecture", "os", "os.version", "variant")
        platforms = [{key: config[key] for key in keys if config.get(key)}]
    descriptor = {"mediaType": media_type, "digest": top.digest, "size": len(top.data)}
    return {"Descriptor": descriptor, "Platforms": platforms}
