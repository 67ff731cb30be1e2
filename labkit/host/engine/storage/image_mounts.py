"""`--mount type=image`: the files of another image, read-only.

They are copied into the container's directory when it is created. That needs no overlayfs, and
leaves nothing to release when the container or the image is removed.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter, NotFound
from labkit.host.engine.model.container import MountRecord

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore


def with_sources(mounts: Iterable[MountRecord], directory: Path) -> tuple[MountRecord, ...]:
    """Give each image mount a source below the container's `directory`."""
    return tuple(
        replace(mount, source=str(directory / f"image-{index}")) if mount.kind == "image" else mount
        for index, mount in enumerate(mounts)
    )


def copy_images(store: ImageStore, mounts: Iterable[MountRecord]) -> None:
    """Fill the source of each image mount. Blocking. Raises InvalidParameter."""
    for mount in mounts:
        if mount.kind != "image":
            continue
        from labkit.host.image.layers.flatten import copy_stack

        try:
            image = store.get(mount.options)
        except NotFound as error:
            # Not a 404, for which the client would pull the container's own image.
            raise InvalidParameter(error.message, hint="a mounted image is not pulled") from None
        Path(mount.source).mkdir(0o755)
        with store.lease(image.id):
            copy_stack(store.layer_paths(image)[::-1], Path(mount.source))
