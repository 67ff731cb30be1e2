"""The build cache: Docker's rule for "Using cache".

A hit is a child of the parent image that the same step created, with the configuration that this
step would produce. The step's history text covers all its inputs: a RUN's command and build
arguments, a COPY's file hashes and destination. The parent covers all earlier steps.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from labkit.base.dockerapi.digests import canonical_json
from labkit.base.errors import LabkitError, NotFound
from labkit.host.image.model import Image, parse_time
from labkit.host.image.platforms import architecture
from labkit.host.image.store.commit import add_layer
from labkit.host.image.store.image_store import ImageStore
from labkit.host.image.store.index import CACHED_STEP


class BuildCache:
    """A lookup of the results of earlier builds; `sources` are the images of --cache-from."""

    def __init__(
        self, store: ImageStore, *, enabled: bool = True, sources: Sequence[Image] = ()
    ) -> None:
        self._store = store
        self._enabled = enabled
        self._sources = tuple(sources)

    def find(
        self,
        parent: Image | None,
        created_by: str,
        config: Mapping[str, Any],
        epoch_s: int | None,
        platform: str = "",
        before: Sequence[str] = (),
    ) -> Image | None:
        """Return the newest image that this step created from `parent`, or None.

        Without a parent, the image must match `platform`. `before` lists earlier steps that have no
        image of their own.
        """
        if not self._enabled or (before and self._sources):
            return None
        expected_config = canonical_json(config)
        if self._sources:
            return self._from_sources(parent, created_by, expected_config, platform)
        best = None
        # Use index rows and cached configs, because a popular base has hundreds of children.
        for row in self._store.index.child_rows(parent.id if parent is not None else ""):
            if row.origin not in ("build", CACHED_STEP):
                continue
            if best is not None and row.created_ns <= best.created_ns:
                continue
            # An image from after SOURCE_DATE_EPOCH would bring in timestamps that exceed it.
            if epoch_s is not None and row.created_ns > epoch_s * 1_000_000_000:
                continue
            try:
                candidate = self._store.config_of(row.id)
            except (LabkitError, OSError):
                continue  # removed since the rows were read
            if parent is None and not _matches_platform(candidate, platform):
                continue
            defaults = candidate.get("config") or {}
            if (
                _is_step(parent, candidate, (*before, created_by))
                and canonical_json(defaults) == expected_config
            ):
                best = row
        try:
            return None if best is None else self._store.get(best.id)
        except NotFound:
            return None

    def _from_sources(
        self, parent: Image | None, created_by: str, expected_config: bytes, platform: str
    ) -> Image | None:
        """Find the step in a --cache-from image, and return an image that ends with that step."""
        parent_history = list(parent.config.get("history") or []) if parent is not None else []
        layers = len(parent.diff_ids) if parent is not None else 0
        for source in self._sources:
            if parent is None and not _matches_platform(source.config, platform):
                continue
            history = source.config.get("history") or []
            if len(history) <= len(parent_history) or not _same_steps(parent_history, history):
                continue
            if parent is not None and source.diff_ids[:layers] != parent.diff_ids:
                continue
            step = history[len(parent_history)]
            if step.get("created_by") != created_by:
                continue
            if (
                len(history) == len(parent_history) + 1
                and canonical_json(source.defaults) == expected_config
            ):
                return source
            return self._image_from_step(source, parent, step, layers, expected_config, platform)
        return None

    def _image_from_step(
        self,
        source: Image,
        parent: Image | None,
        step: Mapping[str, Any],
        layers: int,
        expected_config: bytes,
        platform: str,
    ) -> Image | None:
        import json

        blob = None
        if not step.get("empty_layer"):
            if layers >= len(source.diff_ids):
                return None
            blobs = self._store.index.layer_blobs(source.diff_ids[layers])
            if not blobs:
                return None
            blob = blobs[0]
        image_id = add_layer(
            self._store,
            parent,
            blob,
            defaults=json.loads(expected_config),
            created_by=str(step.get("created_by", "")),
            parent=parent.id if parent is not None else "",
            created_ns=parse_time(step["created"]) if step.get("created") else 0,
            platform=platform,
        )
        return self._store.get(image_id)


def _matches_platform(config: Mapping[str, Any], platform: str) -> bool:
    """Return whether an image config is for `platform`; "" means the host's."""
    expected = [*(platform or f"linux/{architecture()}").split("/"), ""][:3]
    actual = [str(config.get(key) or "") for key in ("os", "architecture", "variant")]
    return actual[: len(expected)] == expected


def _is_step(parent: Image | None, config: Mapping[str, Any], steps: Sequence[str]) -> bool:
    history = config.get("history") or []
    parent_steps = len(parent.config.get("history") or []) if parent is not None else 0
    return len(history) == parent_steps + len(steps) and all(
        entry.get("created_by") == step
        for entry, step in zip(history[parent_steps:], steps, strict=True)
    )


def _same_steps(before: Sequence[Mapping[str, Any]], history: Sequence[Mapping[str, Any]]) -> bool:
    return all(
        left.get("created_by") == right.get("created_by")
        and bool(left.get("empty_layer")) == bool(right.get("empty_layer"))
        for left, right in zip(before, history, strict=False)
    )
