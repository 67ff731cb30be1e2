"""The note about an image that runs on the lab's nodes, although no registry has it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing, suppress
from typing import TYPE_CHECKING

from labkit.base.errors import LabkitError
from labkit.client import LabClient
from labkit.client.selection import Selection

if TYPE_CHECKING:
    from labkit.commands.surface import Surface


def note_unpushed_images(
    images: Iterable[str], cluster: str, surface: Surface, selection: Selection
) -> None:
    """Say what a real `swarm` or `kube` cluster would need. The lab names each repository once."""
    body = {"cluster": cluster, "images": sorted(images)}
    with suppress(LabkitError), closing(LabClient(selection)) as lab:
        for image in lab.json("POST", "/v1/unpushed-images", body):
            surface.note(
                f"the lab’s nodes share {image}; for a real cluster, you would first "
                "`docker push` it to a registry"
            )
