"""The disk view's data, text and drawing: used and reclaimable space.

A shared layer is stored once, so an image counts only its unique layers and the shared layers are
listed separately.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import format_size
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit

if TYPE_CHECKING:
    from labkit.client import LabClient


_ROWS_MAX = 6
_WIDTH, _PAD, _NAMES, _ROW = 920, 18, 300, 20


@dataclass(frozen=True, slots=True)
class UsageCategory:
    """One category of disk usage.

    `rows` holds name, size and in-use flag, largest first; `command` removes the unused entries.
    """

    name: str
    colour: str
    command: str
    rows: tuple[tuple[str, int, bool], ...]

    @property
    def total(self) -> int:
        """The size of all entries, in bytes."""
        return sum(size for _, size, _ in self.rows)

    @property
    def idle(self) -> int:
        """The size of the unused entries, in bytes."""
        return sum(size for _, size, is_used in self.rows if not is_used)


def usage_categories(usage: Mapping[str, Any]) -> list[UsageCategory]:
    """Return the usage categories in a response of /system/df."""
    images = [
        (_image_name(image), image["Size"] - max(image["SharedSize"], 0), image["Containers"] > 0)
        for image in usage["Images"] or ()
    ]
    shared = usage["LayersSize"] - sum(size for _, size, _ in images)
    if shared > 0:
        images.append(("layers that several images share", shared, True))
    containers = [
        (
            container["Names"][0].lstrip("/"),
            container.get("SizeRw") or 0,
            container["State"] in ("running", "paused"),
        )
        for container in usage["Containers"] or ()
    ]
    volumes = [
        (volume["Name"], max(volume["UsageData"]["Size"], 0), volume["UsageData"]["RefCount"] > 0)
        for volume in usage["Volumes"] or ()
    ]
    cache = [
        (record.get("Description") or record["ID"], record["Size"], bool(record["InUse"]))
        for record in usage.get("BuildCache") or ()
        if not record.get("Shared")
    ]
    return [
        UsageCategory(
            name, OKABE_ITO[colour], f"docker {command}", tuple(sorted(rows, key=_by_size))
        )
        for name, colour, command, rows in (
            ("Images", "blue", "image prune -a", images),
            ("Containers' own files", "orange", "container prune", containers),
            ("Volumes", "green", "volume prune -a", volumes),
            ("Build cache", "purple", "builder prune", cache),
        )
    ]


def _by_size(row: tuple[str, int, bool]) -> tuple[int, str]:
    return -row[1], row[0]


def _image_name(image: Mapping[str, Any]) -> str:
    tags = image.get("RepoTags") or []
    return str(tags[0]) if tags else str(image["Id"]).removeprefix("sha256:")[:12]


def _summary(category: UsageCategory) -> str:
    text = f"{category.name}: {format_size(category.total)}"
    if category.idle:
        text += f"; {format_size(category.idle)} reclaimable: {category.command}"
    return text


def _totals(total: int, free: int | None) -> list[str]:
    """Return the used and the free space as phrases; only the lab reports its free space."""
    if free is None:
        return [f"this engine takes {format_size(total)}"]
    return [
        f"this lab takes {format_size(total)}",
        f"{format_size(free)} are free",
        "all labs, the cache and the trash: %lab status",
    ]


def describe(parts: list[UsageCategory], free: int | None) -> str:
    """Return the view as text."""
    total = sum(category.total for category in parts)
    lines = [f"Disk: {'; '.join(_totals(total, free))}."]
    for category in parts:
        lines += ["", _summary(category)]
        for name, size, is_used in category.rows[:_ROWS_MAX]:
            lines.append(f"  {format_size(size):>8}  {name}{'' if is_used else '  (not in use)'}")
        if len(category.rows) > _ROWS_MAX:
            lines.append(f"  and {len(category.rows) - _ROWS_MAX} more")
    return "\n".join(lines)


def draw(parts: list[UsageCategory], free: int | None) -> str:
    """Return the view as an SVG document; a hollow bar is an unused entry."""
    drawing = Drawing(_WIDTH, "Disk view", describe(parts, free))
    total = sum(category.total for category in parts)
    drawing.heading(_PAD, 32, "Disk", " · ".join(_totals(total, free)))
    bar_width = _WIDTH - 2 * _PAD
    x = float(_PAD)
    for category in parts:
        width = bar_width * category.total / total if total else 0
        drawing.rect(x, 46, width, 16, fill=category.colour, radius=0)
        x += width
    y = 92.0
    largest = max((row[1] for category in parts for row in category.rows), default=0) or 1
    for category in parts:
        drawing.rect(_PAD, y - 10, 11, 11, fill=category.colour, radius=2)
        drawing.text(_PAD + 18, y, _summary(category), size=13, classes="b")
        for name, size, is_used in category.rows[:_ROWS_MAX]:
            y += _ROW
            drawing.text(_PAD + 18, y, fit(name, _NAMES - 30), classes="" if is_used else "s")
            drawing.text(_PAD + _NAMES + 60, y, format_size(size), classes="s", anchor="end")
            width = max(2, (bar_width - _NAMES - 80) * size / largest)
            fill = category.colour if is_used else "none"
            drawing.rect(_PAD + _NAMES + 70, y - 10, width, 11, fill=fill, stroke=category.colour)
        if len(category.rows) > _ROWS_MAX:
            y += _ROW
            drawing.text(_PAD + 18, y, f"and {len(category.rows) - _ROWS_MAX} more", classes="s")
        y += _ROW + 12
    return drawing.document(y - 8)


def picture(client: LabClient, _: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the current disk usage."""
    response = client.json("GET", "/v1/views/disk")
    categories = usage_categories(response["usage"])
    return draw(categories, response["free_bytes"]), describe(categories, response["free_bytes"])
