"""The images that nodes get only because the lab's hosts lend them to each other."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import InvalidParameter
from labkit.daemon.workloads.images import find_newest

if TYPE_CHECKING:
    from labkit.host.image.store.image_store import ImageStore


def is_unpushed(reference: str, stores: Sequence[ImageStore]) -> bool:
    """Return whether an image was built or tagged in the lab, and not pushed under this name."""
    try:
        name = parse(reference)
    except InvalidParameter:
        return False
    holder, image_id = find_newest(reference, stores)
    # The lab cannot tell where the image of an archive has been.
    if holder is None or holder.get(image_id).origin == "load":
        return False
    # A push or a pull records the digest under its repository.
    return not any(name.name in dict(store.index.digests_of(image_id)) for store in stores)
