"""Unpacking of an image into a private root file system."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from labkit.host.image.layers.flatten import copy_stack

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore


def unpack_tree(store: ImageStore, reference: str, target: Path) -> None:
    """Write a private copy of an image's tree into the existing, empty directory `target`."""
    copy_stack(store.layer_paths(store.get(reference))[::-1], target)
