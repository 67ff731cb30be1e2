"""The record of which kind of image, a stand-in or the official one, has written to a volume.

A stand-in has this machine's version of a program, whatever its tag, so one kind may be unable to
read the other's data. The record is an empty file beside the volume's `_data`: it outlives the
container and the image, and is removed with the volume.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable
from urllib.parse import quote

from labkit.base.dockerapi.image_reference import Reference, parse
from labkit.base.dockerapi.labels import STAND_IN_LABEL
from labkit.base.errors import InvalidParameter
from labkit.host.image.model import Image
from labkit.host.image.store.core import ImageStoreCore

_STAND_IN_OF = f"{STAND_IN_LABEL}.of"
"""Images that are built from a stand-in inherit this label, as they do its programs."""


def _marker(repository: str, *, is_stand_in: bool) -> str:
    return f".{'stand-in' if is_stand_in else 'image'}-{quote(repository, safe='')}"


def record_writer(store: ImageStoreCore, image: Image, volumes: Iterable[str]) -> None:
    """Record that a container of `image` may write to these volumes of the store's host."""
    for volume in volumes:
        is_stand_in = _STAND_IN_OF in image.labels
        names = [image.labels[_STAND_IN_OF]] if is_stand_in else image.repo_digests
        for name in names:
            with contextlib.suppress(InvalidParameter, OSError):  # no reason to refuse a container
                marker = _marker(parse(name).name, is_stand_in=is_stand_in)
                (store.root / "volumes" / volume / marker).touch(exist_ok=False)


def exchange_warning(store: ImageStoreCore, reference: Reference, before: Image | None) -> str:
    """Return a warning if a pull has brought the other kind of image, and data may be at risk."""
    image = store.get(str(reference))
    is_stand_in = _STAND_IN_OF in image.labels
    if before is not None and (_STAND_IN_OF in before.labels) == is_stand_in:
        return ""
    pattern = f"volumes/*/{_marker(reference.name, is_stand_in=not is_stand_in)}"
    volumes = sorted(path.parent.name for path in store.root.glob(pattern))
    for borrower in store.index.borrowers():
        root = (store.root / borrower).resolve()
        volumes += [f"{path.parent.name} (on {root.parent.name})" for path in root.glob(pattern)]
    declares_volume = before is not None and (before.config.get("config") or {}).get("Volumes")
    if not volumes and not declares_volume:
        return ""
    new, old = "the official image", "a stand-in"
    if is_stand_in:
        new, old = old, new
    text = (
        f"WARNING: {reference.familiar} is now {new}. It may be another version than {old}, and "
        "unable to read data that the other wrote."
    )
    if volumes:
        text += f" Volumes at risk: {', '.join(volumes)}."
    if before is not None:
        text += f" To go back: docker tag {before.id[7:19]} {reference.familiar}"
    return text
