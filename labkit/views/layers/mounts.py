"""The mounts in the layers view: the paths at which a container does not see its layers."""

from __future__ import annotations

from collections.abc import Sequence

from labkit.base.dockerapi.mount_rows import KUBELET_FILE
from labkit.base.output.listing import abbreviate
from labkit.base.types import Json
from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH
from labkit.views.common.svg import Shapes, fit, fit_name

_STANDARD = {
    "/proc": "the kernel’s procfs",
    "/sys": "the kernel’s sysfs",
    "/dev": "a tmpfs with devices",
    "/etc/hostname": "a file of the engine",
    "/etc/hosts": "a file of the engine",
    "/etc/resolv.conf": "a file of the engine",
}
"""What a container gets mounted without asking for it."""
_ROW, _ROWS_MAX = 20, 4


def own_mounts(data: Json) -> list[Json]:
    """Return the mounts that are worth a row, first those that hide something."""
    mounts = [mount for mount in data.get("mounts", ()) if mount["source"] != KUBELET_FILE]
    return sorted(mounts, key=lambda mount: (not mount["hidden"], not mount["is_writable"]))


def mount_at(data: Json, path: str) -> tuple[str, str] | None:
    """Return the innermost mount point at or above a path, and what is mounted there."""
    if "mounts" not in data:
        return None
    sources = _STANDARD | {mount["path"]: mount["source"] for mount in data["mounts"]}
    while path and path not in sources:
        path = path.rpartition("/")[0]
    return (path, sources[path]) if path else None


def _hidden(mount: Json) -> str:
    names = [entry["path"].rpartition("/")[2] for entry in mount["hidden"]]
    return f"hides the image’s {abbreviate(names, 2)}" if names else "hides no file of the image"


def _writes(mount: Json) -> str:
    if not mount["is_writable"]:
        return "a write fails: read-only"
    places = {"tmpfs": "memory", "bind": "the host"}
    return f"a write goes to {places.get(mount['kind'], 'the volume')}"


def mount_sentence(mount: Json) -> str:
    """Return what a mount hides, and where a write to it goes."""
    sentence = f"Mounted at {mount['target']}: {mount['source']}. "
    sentence += f"It {_hidden(mount)}, and {_writes(mount)}"
    sentence += ", not to a layer." if mount["is_writable"] else "."
    if mount["kind"] == "volume" and mount["hidden"]:
        sentence += " By default, an empty volume is first filled with a copy of what it hides."
    return sentence


def draw_mounts(shapes: Shapes, mounts: Sequence[Json], y: float, width: float = WIDTH) -> float:
    """Draw a row for each mount from `y` down, and return the y position below them."""
    if not mounts:
        return y
    shown = mounts[:_ROWS_MAX]
    height = 28 + _ROW * len(shown)
    diagram.box(shapes, 1, y + 4, width - 2, height, diagram.NET, tint=0.1)
    shapes.text(12, y + 23, "Mounts: these paths bypass all layers", size=13.5, classes="b")
    if more := len(mounts) - len(shown):
        note = f"and {more} more: see the mounts view"
        shapes.text(width - 12, y + 23, note, classes="s", anchor="end")
    for number, mount in enumerate(shown):
        line = y + 43 + _ROW * number
        shapes.text(12, line, fit_name(mount["target"], 235), classes="m b")
        if width >= WIDTH:
            shapes.text(242, line, fit_name(mount["source"], 290))
            shapes.text(495, line, fit(_hidden(mount), 275))
        shapes.text(width - 12, line, _writes(mount), anchor="end")
    return y + height + 8
