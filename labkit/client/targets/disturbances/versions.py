"""A version of an application, as `load --release` names it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import LabkitError
from labkit.base.types import JsonDict


@dataclass(frozen=True, kw_only=True)
class Version:
    """Images, Kubernetes objects, or both."""

    label: str
    images: Mapping[str, str] = field(default_factory=dict)
    """By repository, the image that replaces any of that repository."""
    objects: Sequence[JsonDict] = ()
    other_objects: Sequence[JsonDict] = ()
    """The objects of the version over which it is released, if they were named."""

    def image_for(self, current: str) -> str:
        """Return the image that replaces a container's, or "" if it stays."""
        with suppress(LabkitError):  # such as an image's bare ID
            running = parse(current).with_default_tag()
            if image := self.images.get(running.name):
                desired = parse(image).with_default_tag()
                # Swarm adds a digest to the tag that it was given.
                is_same_tag = (running.name, running.tag) == (desired.name, desired.tag)
                return "" if is_same_tag and desired.digest in ("", running.digest) else image
        return ""
