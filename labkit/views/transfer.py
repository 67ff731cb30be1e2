"""A drawing of the layers that a push or a pull transferred, parsed from its output.

    sent = %docker push localhost:5000/web:2
    transfer(sent, "localhost:5000/web:2")

A blob's status is the last that the engine printed; its size and digest are those of the manifest
that the registry keeps. Nothing is measured here.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any

from labkit.base.dockerapi.ids import short_id
from labkit.base.dockerapi.quantities import format_size
from labkit.base.errors import InvalidParameter
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit

_STATUS_LINE = re.compile(r"^([0-9a-f]{12}): (.+?)\s*$", re.MULTILINE)
_WIDTH = 720
_ROW = 34
_TOP = 74
_BAR_X, _BAR_WIDTH = 230, 190
_TRANSFERRED, _THERE, _MOUNTED = "travelled", "was there already", "taken from another repository"
_COLOURS = {
    _TRANSFERRED: OKABE_ITO["vermillion"],
    _MOUNTED: OKABE_ITO["sky"],
    _THERE: OKABE_ITO["green"],
}
_OUTCOMES = {
    "Pushed": _TRANSFERRED,
    "Pull complete": _TRANSFERRED,
    "Layer already exists": _THERE,
    "Already exists": _THERE,
}


@dataclass(frozen=True, slots=True)
class Blob:
    """One layer: its distribution digest, its compressed size and its transfer outcome."""

    digest: str
    size: int
    fate: str


def blobs_of(said: str, manifest: dict[str, Any], diff_ids: list[str]) -> list[Blob]:
    """Return a manifest's layers with their status in the output of a push or a pull.

    A push names diff-ids and a pull names digests. A layer that a pull does not mention was already
    present. Raises InvalidParameter for any other output.
    """
    if "Pulling from" not in said and "The push refers to" not in said:
        raise InvalidParameter(
            "this is not the output of a push or a pull",
            hint="sent = %docker push NAME, then transfer(sent, NAME)",
        )
    statuses = dict(_STATUS_LINE.findall(said))
    blobs = []
    for layer, diff_id in zip(manifest["layers"], diff_ids, strict=True):
        names = (short_id(diff_id), short_id(layer["digest"]))
        status = next((statuses[name] for name in names if name in statuses), "Already exists")
        fate = _MOUNTED if status.startswith("Mounted from") else _OUTCOMES.get(status, status)
        blobs.append(Blob(layer["digest"], layer["size"], fate))
    return blobs


def draw(image: str, blobs: list[Blob]) -> tuple[str, str]:
    """Return the SVG and text of a transfer, with the lowest layer first."""
    transferred = sum(blob.size for blob in blobs if blob.fate == _TRANSFERRED)
    total = sum(blob.size for blob in blobs)
    summary = f"{format_size(transferred)} of {format_size(total)} travelled"
    lines = [f"{image}: {summary}"]
    drawing = Drawing(_WIDTH, f"Blob transfer of {image}", "")
    drawing.text(20, 32, fit(image, 420, 16), size=16, classes="b")
    drawing.text(_WIDTH - 20, 32, summary, size=14, anchor="end")
    drawing.text(20, 58, "layer (digest of the blob)", classes="s")
    drawing.text(_BAR_X, 58, "size, compressed", classes="s")
    largest = max((blob.size for blob in blobs), default=1) or 1
    for number, blob in enumerate(blobs):
        y = _TOP + number * _ROW
        colour = _COLOURS.get(blob.fate, "var(--line)")
        size = format_size(blob.size)
        filled = max(3.0, _BAR_WIDTH * blob.size / largest)
        drawing.text(20, y + 17, short_id(blob.digest), classes="m")
        drawing.text(130, y + 17, "lowest layer" if number == 0 else "", classes="s", size=11)
        drawing.rect(_BAR_X, y + 4, _BAR_WIDTH, 18, fill="var(--panel)", stroke="var(--line)")
        drawing.rect(
            _BAR_X, y + 4, filled, 18, fill=colour if blob.fate == _TRANSFERRED else "none",
            stroke=colour, stroke_width=2, dash="" if blob.fate == _TRANSFERRED else "4 3",
        )  # fmt: skip
        drawing.text(_BAR_X + _BAR_WIDTH + 10, y + 17, size, classes="m", size=11)
        drawing.text(_WIDTH - 20, y + 17, blob.fate, anchor="end")
        lines.append(f"  {short_id(blob.digest)}  {size:>8}  {blob.fate}")
    return drawing.document(_TOP + len(blobs) * _ROW + 12), "\n".join(lines)


def transfer(said: Any, image: str) -> None:
    """Display which layers of `image` were transferred, given the output of a push or pull."""
    from labkit.client import Client, LabClient
    from labkit.client.selection import Selection
    from labkit.client.targets.selection import NeedsLab, require_lab_engine
    from labkit.commands.docker.options.reference import parse_image_name
    from labkit.commands.docker.registry.credentials import auth_header
    from labkit.views.common.display import show_static

    selection = Selection.from_environment()  # noqa: TID251 - an entrance
    try:
        require_lab_engine("the transfer diagram", "the lab's registry client", selection=selection)
    except NeedsLab as error:
        print(error.message)
        return
    name = parse_image_name(image)
    query = {"of": image, "insecure": False}
    lab, docker = LabClient(selection), Client.selected(selection)
    try:
        headers = auth_header(name.domain, selection)
        manifest = lab.request("GET", "/v1/images/manifest", query=query, headers=headers).json()
        if "manifests" in manifest:
            raise InvalidParameter(
                f"{image} is a list of manifests", hint="name the one image in it by its digest"
            )
        details = docker.json("GET", f"/images/{image}/json")
    finally:
        lab.close()
        docker.close()
    show_static(*draw(image, blobs_of(str(said), manifest, details["RootFS"]["Layers"])))
