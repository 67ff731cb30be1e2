"""The options of an image pull."""

from __future__ import annotations

from dataclasses import dataclass, field

from labkit.host.image.registry.availability import offline_mode
from labkit.host.image.registry.options import RegistryOptions


@dataclass(frozen=True, slots=True)
class PullOptions:
    """The options of a pull, apart from the image reference."""

    platform: str = ""
    """A platform such as `linux/arm64/v8`; empty for the host's."""
    offline: bool = field(default_factory=lambda: bool(offline_mode()))
    registry: RegistryOptions = field(default_factory=RegistryOptions)
    all_tags: bool = False
    """True to pull every tag of the repository, in which case the reference has no tag."""
