"""Pinning a service's image to a digest, so that every node runs the same image."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.types import JsonDict
from labkit.commands.docker.options.reference import parse_image_name
from labkit.commands.docker.registry.credentials import auth_header
from labkit.commands.unpushed_images import note_unpushed_images

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


def registry_auth_header(call: Call, image: str) -> dict[str, str]:
    """Return the header with this client's registry credentials, if --with-registry-auth is set."""
    if not call.flags["with-registry-auth"]:
        return {}
    return auth_header(parse_image_name(image).domain, call.selection)


def pin_image_digest(
    call: Call,
    spec: dict[str, Any],
    *,
    ask: bool,
    quiet: bool = False,
    login: Mapping[str, str] | None = None,
    answers: dict[str, JsonDict | None] | None = None,
) -> None:
    """Write the image's digest and platforms into the spec, or warn if they cannot be resolved.

    Without `ask`, the registry is not queried and only the tag is made explicit. `quiet` suppresses
    the warning. `answers` keeps the registry's answer about each image, for further specs.
    """
    container = spec["TaskTemplate"]["ContainerSpec"]
    image = parse_image_name(container["Image"]).familiar
    container["Image"] = image
    if "@" in image or not ask:
        return
    answers = {} if answers is None else answers
    if image not in answers:
        try:
            path = f"/distribution/{image}/json"
            answers[image] = call.client.request("GET", path, headers=login).json()
        except LabkitError:
            answers[image] = None
    if (distribution := answers[image]) is None:
        if not quiet:
            call.surface.err(
                f"image {image} could not be accessed on a registry to record\n"
                f"its digest. Each node will access {image} independently,\n"
                "possibly leading to different nodes running different\n"
                "versions of the image.\n\n"
            )
        return
    container["Image"] = f"{image}@{distribution['Descriptor']['digest']}"
    platforms = [
        {"Architecture": platform.get("architecture", ""), "OS": platform.get("os", "")}
        for platform in distribution.get("Platforms") or ()
    ]
    if platforms:
        placement = spec["TaskTemplate"].get("Placement") or {}
        spec["TaskTemplate"]["Placement"] = {**placement, "Platforms": platforms}


def note_if_unpushed(call: Call, *specs: Mapping[str, Any]) -> None:
    """Say if services that were just stored would lack their images on a real swarm."""
    images = {(spec["TaskTemplate"].get("ContainerSpec") or {}).get("Image") for spec in specs}
    unpinned = [image for image in images if image and "@" not in image]
    if unpinned and call.surface.shows_advice and call.client.lab_node:
        note_unpushed_images(unpinned, "swarm", call.surface, call.selection)


def display_image(image: str) -> str:
    """Return an image name as listings show it, without the digest if it has a tag."""
    try:
        name = parse_image_name(image)
    except CommandError:
        return image
    return f"{name.familiar_name}:{name.tag}" if name.tag else name.familiar
