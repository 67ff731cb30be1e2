"""The mounts view's state, text and drawing.

Mount sources are on the left and containers with their mount points on the right. A dashed line is
a read-only mount. A container's writable layer is removed with it; the sources remain.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from html import escape
from typing import TYPE_CHECKING, Any

from labkit.views.common.sizes import size_text
from labkit.views.common.style import OKABE_ITO
from labkit.views.common.svg import Drawing, fit, fit_name

if TYPE_CHECKING:
    from labkit.client import LabClient


_COLOURS = {
    "volume": OKABE_ITO["blue"],
    "bind": OKABE_ITO["orange"],
    "image": OKABE_ITO["green"],
    "tmpfs": OKABE_ITO["purple"],
}
_KIND_LABELS = {"volume": "volume", "bind": "bind mount", "image": "image", "tmpfs": "memory"}
_BARE_MAX = 3  # containers without a mount that are drawn one by one
_WIDTH, _PAD, _LEFT, _RIGHT, _PLACE_H, _ROW = 920, 18, 330, 400, 46, 22


def mounts_state(data: Mapping[str, Any]) -> dict[str, Any]:
    """Build the mount sources and containers from the response of GET /v1/views/mounts."""
    sources: dict[str, dict[str, Any]] = {}
    for volume in data["volumes"]:
        sources[f"volume:{volume['name']}"] = {
            "kind": "volume",
            "name": volume["name"][:12] if volume["anonymous"] else volume["name"],
            "detail": _volume_detail(volume),
        }
    containers = []
    for container in data["containers"]:
        mount_points = []
        for mount in container["mounts"]:
            key = _place_key(container, mount)
            if key not in sources:
                sources[key] = {
                    "kind": mount["kind"],
                    "name": mount["source"] or f"tmpfs of {container['name']}",
                    "detail": _KIND_LABELS[mount["kind"]],
                }
            if mount.get("managed"):
                sources[key] |= {"name": mount["managed"], "detail": "bind mount from the node"}
            mount_points.append(
                {"target": mount["target"], "place": key, "writable": mount["writable"]}
            )
        containers.append(
            {
                "name": container["name"],
                "state": container["state"],
                "image": container["image"],
                "folders": sorted(mount_points, key=lambda mount_point: mount_point["target"]),
                "root": "read-only root"
                if container["read_only"]
                else "all else: its writable layer, removed with it",
            }
        )
    return {"places": sources, "containers": containers, "error": ""}


def _place_key(container: Mapping[str, Any], mount: Mapping[str, Any]) -> str:
    if mount["kind"] == "volume":
        return f"volume:{mount['name']}"
    if mount["kind"] == "tmpfs":
        return f"tmpfs:{container['name']}:{mount['target']}"
    return f"bind:{mount['source']}"


def _volume_detail(volume: Mapping[str, Any]) -> str:
    kind = "anonymous volume" if volume["anonymous"] else "volume"
    unused = "" if volume["users"] else ", not in use"
    return f"{kind}, {size_text(int(volume['bytes']))}{unused}"


def describe(state: Mapping[str, Any]) -> str:
    """Return the view as text."""
    if not state["containers"] and not state["places"]:
        return "Mounts: no container and no volume."
    lines = ["Mounts: where the files of containers are kept."]
    for container in state["containers"]:
        lines += ["", f"container {container['name']} ({container['image']}, {container['state']})"]
        for mount_point in container["folders"]:
            source = state["places"][mount_point["place"]]
            access = "" if mount_point["writable"] else ", read only"
            lines.append(
                f"  {mount_point['target']}  <-  {source['name']} ({source['detail']}){access}"
            )
        lines.append(f"  {container['root']}")
    joined = {
        mount_point["place"]
        for container in state["containers"]
        for mount_point in container["folders"]
    }
    loose = [source for key, source in state["places"].items() if key not in joined]
    if loose:
        lines += ["", "not mounted anywhere:"]
        lines += [f"  {source['name']} ({source['detail']})" for source in loose]
    return "\n".join(lines)


def draw(state: Mapping[str, Any]) -> str:
    """Return the view as an SVG document.

    Groups have data-id, and lines have data-from and data-to, so that the live view can highlight
    related elements.
    """
    drawing = Drawing(_WIDTH, "Mounts view", describe(state))
    drawing.heading(_PAD, 32, "Mounts", "Each line leads from a source to a mount in a container.")
    if not state["containers"] and not state["places"]:
        drawing.text(_PAD, 66, "No container and no volume.", classes="s")
        return drawing.document(84)
    middles: dict[str, float] = {}
    y = 52.0
    for key, source in state["places"].items():
        middles[key] = y + _PLACE_H / 2
        _draw_source(drawing, key, source, y)
        y += _PLACE_H + 10
    right = 52.0
    drawn, bare = _arranged(state["containers"], list(state["places"]))
    for container in drawn:
        right = _container(drawing, container, middles, state["places"], right) + 14
    if bare:
        text = f"and {len(bare)} more containers, which mount nothing"
        drawing.text(_WIDTH - _PAD, right + 8, text, classes="s", anchor="end")
        right += 20
    return drawing.document(max(y, right) + 6)


def _arranged(
    containers: Sequence[dict[str, Any]], sources: Sequence[str]
) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    """Return the containers to draw, ordered to reduce crossings, and those only counted.

    Containers without mounts are only counted when there are many of them.
    """
    joined = [container for container in containers if container["folders"]]
    bare = [container for container in containers if not container["folders"]]
    joined.sort(
        key=lambda container: min(
            sources.index(mount_point["place"]) for mount_point in container["folders"]
        )
    )
    return (joined, bare) if len(bare) > _BARE_MAX else (joined + bare, [])


def _draw_source(drawing: Drawing, key: str, source: Mapping[str, Any], y: float) -> None:
    colour = _COLOURS[source["kind"]]
    drawing.open_item(key, f"{source['name']}, {source['detail']}")
    drawing.rect(_PAD, y, _LEFT, _PLACE_H, fill="var(--back)", stroke="var(--line)", radius=8)
    drawing.rect(_PAD, y + 6, 5, _PLACE_H - 12, fill=colour, radius=2)
    drawing.text(_PAD + 16, y + 20, fit_name(source["name"], _LEFT - 26, 13), size=13, classes="b")
    drawing.text(_PAD + 16, y + 36, source["detail"], size=11, classes="s")
    drawing.raw("</g>")


def _container(
    drawing: Drawing,
    container: Mapping[str, Any],
    middles: Mapping[str, float],
    sources: Mapping[str, Mapping[str, Any]],
    y: float,
) -> float:
    x = _WIDTH - _PAD - _RIGHT
    height = 62 + _ROW * len(container["folders"])
    name = f"container:{container['name']}"
    drawing.open_item(name, f"container {container['name']}, {container['state']}")
    drawing.rect(x, y, _RIGHT, height, fill="var(--panel)", stroke="var(--line)", radius=10)
    drawing.text(x + 14, y + 23, fit_name(container["name"], 190, 14), size=14, classes="b")
    subtitle = fit(f"{container['image']}, {container['state']}", 180)
    drawing.text(x + _RIGHT - 14, y + 23, subtitle, classes="s", anchor="end")
    for number, mount_point in enumerate(container["folders"]):
        at = y + 46 + number * _ROW
        drawing.text(
            x + 14, at, fit(mount_point["target"], 270, 12, mono=True), size=12, classes="m"
        )
        if not mount_point["writable"]:
            drawing.text(x + _RIGHT - 14, at, "read only", size=11, classes="s", anchor="end")
    drawing.text(x + 14, y + height - 12, container["root"], size=11, classes="s")
    drawing.raw("</g>")
    for number, mount_point in enumerate(container["folders"]):
        at = y + 42 + number * _ROW
        colour = _COLOURS[sources[mount_point["place"]]["kind"]]
        dash = "" if mount_point["writable"] else ' stroke-dasharray="5 4"'
        start, begin, bend = _PAD + _LEFT, middles[mount_point["place"]], (x - _PAD - _LEFT) / 2
        drawing.raw(
            f'<path data-from="{escape(mount_point["place"], quote=True)}" '
            f'data-to="{escape(name, quote=True)}" fill="none" stroke="{colour}" '
            f'stroke-width="2"{dash} d="M{start:g},{begin:g} C{start + bend:g},{begin:g} '
            f'{x - bend:g},{at:g} {x:g},{at:g}"/>'
        )
    return y + height


def picture(client: LabClient, words: list[str]) -> tuple[str, str]:
    """Return the SVG and text of the current state."""
    state = mounts_state(client.json("GET", "/v1/views/mounts", query={"container": words}))
    return draw(state), describe(state)
