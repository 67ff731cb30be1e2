"""The map of the namespaces view: nested regions with the processes inside them.

Namespaces that have the same members form one region, so a container is usually one region, and
the namespaces that containers share are a region around them.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from html import escape
from typing import Any

from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH, Placed, ShapePool
from labkit.views.common.svg import Shapes, fit
from labkit.views.namespaces.state import KINDS

__all__ = ["KIND_COLOURS", "Region", "draw_map", "nest", "title_of"]

KIND_COLOURS = {
    "pid": diagram.WORK,
    "uts": diagram.CONTROL,
    "net": diagram.NET,
    "mnt": diagram.DATA,
}
_CHIP_W, _CHIP_H, _GAP, _PAD = 150, 36, 8, 10
_CHIPS_MAX, _HOST_W = 4, 132

Process = Mapping[str, Any]


@dataclass(slots=True)
class Region:
    """A set of processes that are the members of the namespaces `kinds`."""

    key: str
    title: str
    kinds: list[str]
    is_shared: bool = False
    processes: list[Process] = field(default_factory=list)
    """The members that are in no nested region."""
    children: list[Region] = field(default_factory=list)


def nest(state: Mapping[str, Any]) -> Region:
    """Return the host's region, with a nested region for each set of other namespaces."""
    processes = {
        process["pid"]: {**process, "owner": group}
        for group in state["groups"]
        for process in group["processes"]
    }
    members: dict[tuple[str, int], set[int]] = {}
    for pid, process in processes.items():
        for kind in KINDS:
            inode = process["namespaces"].get(kind)
            if inode not in (None, state["host"]["namespaces"].get(kind)):
                members.setdefault((kind, inode), set()).add(pid)

    def fill(parent: Region, pids: set[int], unplaced: list[tuple[str, int]]) -> Region:
        while unplaced := [key for key in unplaced if members[key] & pids]:
            inside = max((members[key] & pids for key in unplaced), key=len)
            common = [key for key in unplaced if members[key] >= inside]
            owners = {
                process["owner"]["id"]: process["owner"]
                for pid, process in processes.items()
                if pid in inside
            }
            title = title_of(list(owners.values()))
            child = Region(
                f"{common[0][0]}:{common[0][1]}:{min(inside)}",
                "" if title == parent.title else title,
                # Namespaces that overlap without nesting have to be drawn in parts.
                [key[0] if members[key] == inside else f"{key[0]} (part)" for key in common],
                is_shared=len(owners) > 1,
            )
            parent.children.append(fill(child, inside, [k for k in unplaced if k not in common]))
            pids = pids - inside
        parent.processes = [process for pid, process in processes.items() if pid in pids]
        # By name, so that a region stays in place while its processes come and go.
        parent.children.sort(key=lambda child: child.title)
        return parent

    kind = "Node" if state["host"]["is_node"] else "Host"
    host = Region("host", f"{kind} {state['host']['name']}", list(state["host"]["namespaces"]))
    return fill(host, set(processes), list(members))


def title_of(owners: Sequence[Mapping[str, Any]]) -> str:
    """Return the title of the region that holds these groups."""
    pods = {owner["pod"] for owner in owners}
    if len(owners) > 1 and len(pods) == 1 and all(pods):
        return f"Pod {owners[0]['pod']}"
    if len(owners) == 1:
        return f"{owners[0]['kind'].capitalize()} {owners[0]['name']}"
    return f"Shared by {', '.join(owner['name'] for owner in owners)}"


@dataclass(slots=True)
class _Block:
    """Parts that are laid out together, relative to their top left corner."""

    width: float
    height: float
    parts: list[Placed]

    def at(self, x: float, y: float) -> list[Placed]:
        return [part._replace(x=part.x + x, y=part.y + y) for part in self.parts]


def draw_map(state: Mapping[str, Any], pool: ShapePool) -> tuple[list[Placed], float]:
    """Return the parts of the map and its height. A process has the key `pid:NUMBER`."""
    host = nest(state)
    left = _HOST_W + 2 * _PAD + 2
    content = _contents(host, WIDTH - left - _PAD - 2, pool)
    height = max(content.height, 58) + 36 + _PAD
    shapes = Shapes()
    diagram.region(shapes, 1, 1, WIDTH - 2, height)
    title = fit(host.title, 200, 14)
    shapes.text(_PAD + 2, 23, title, size=14, classes="b")
    x = _pills(shapes, host.kinds, max(left, 8.4 * len(title) + 24), 9)
    note = "A region replaces only the namespaces that it lists."
    shapes.text(WIDTH - _PAD - 2, 22, fit(note, WIDTH - x, 12), classes="s", anchor="end")
    diagram.box(shapes, _PAD + 2, 36, _HOST_W, 58, diagram.PLAIN)
    count = len(state["host"]["processes"]) + state["others"]
    whose = "of the machine" if state["host"]["is_node"] else "of the host itself"
    middle = _PAD + 2 + _HOST_W / 2
    shapes.text(middle, 61, f"{count} processes", size=13, classes="b", anchor="middle")
    shapes.text(middle, 78, whose, classes="s", anchor="middle")
    if not state["groups"]:
        message = "No container and no box runs here."
        shapes.text(left + 8, 70, message, size=13, classes="s")
    return [Placed("host", pool.add(shapes), 0, 0), *content.at(left, 36)], height + 2


def _contents(region: Region, width: float, pool: ShapePool) -> _Block:
    """Lay out a region's processes and nested regions in rows of at most `width` pixels."""
    # The host's region lists all, because its processes belong to different boxes.
    shown = region.processes if region.key == "host" else region.processes[:_CHIPS_MAX]
    blocks = [_chip(process, pool, is_loose=region.key == "host") for process in shown]
    if hidden := len(region.processes) - len(shown):
        more = Shapes()
        more.text(2, 22, f"+ {hidden} more", classes="s")
        blocks.append(_Block(70, _CHIP_H, [Placed(f"more:{region.key}", pool.add(more), 0, 0)]))
    blocks += [_region(child, width, pool) for child in region.children]
    result, x, y = _Block(0, 0, []), 0.0, 0.0
    for block in blocks:
        if x and x + block.width > width:
            x, y = 0, result.height + _GAP
        result.parts += block.at(x, y)
        result.width = max(result.width, x + block.width)
        result.height = max(result.height, y + block.height)
        x += block.width + _GAP
    return result


def _region(region: Region, width_max: float, pool: ShapePool) -> _Block:
    content = _contents(region, width_max - 2 * _PAD, pool)
    pills_width = sum(diagram.pill_width(kind) + 3 for kind in region.kinds) - 3
    title_width = min(8.0 * len(region.title) + 10, 300) if region.title else 0
    inner = max(content.width, pills_width, title_width)
    is_one_line = title_width + pills_width <= inner
    top = 32 if is_one_line else 52
    width, height = inner + 2 * _PAD, top + content.height + _PAD
    shapes = Shapes()
    colour = diagram.NET if region.is_shared else diagram.PLAIN
    shapes.rect(0, 0, width, height, fill="var(--back)", radius=10)
    diagram.box(shapes, 0, 0, width, height, colour, tint=0.16 * region.is_shared, radius=10)
    shapes.text(_PAD, 20, fit(region.title, title_width, 13), size=13, classes="b")
    _pills(shapes, region.kinds, _PAD + (title_width if is_one_line else 0), top - 25)
    outline = Placed(region.key, pool.add(shapes), 0, 0)
    return _Block(width, height, [outline, *content.at(_PAD, top)])


def _pills(shapes: Shapes, kinds: Sequence[str], x: float, y: float) -> float:
    for kind in kinds:
        colour = KIND_COLOURS.get(kind.partition(" ")[0], diagram.PLAIN)
        x += diagram.pill(shapes, x, y, kind, colour) + 3
    return x


def _chip(process: Process, pool: ShapePool, *, is_loose: bool) -> _Block:
    """Draw a process. Outside any region, nothing else names its owner."""
    shapes = Shapes()
    numbers = f"PID {process['pid']}"
    if process["inside"] is not None:
        numbers += f" · inside {process['inside']}"
    owner = f"{process['owner']['kind']} {process['owner']['name']}"
    shapes.raw(f"<title>{escape(owner)}: {escape(process['command'])}, {numbers}</title>")
    diagram.box(shapes, 0, 0, _CHIP_W, _CHIP_H, diagram.WORK)
    name = owner if is_loose else process["command"]
    shapes.text(8, 15, fit(name, _CHIP_W - 12, 12, mono=True), classes="m b")
    shapes.text(8, 29, numbers, size=11)
    return _Block(_CHIP_W, _CHIP_H, [Placed(f"pid:{process['pid']}", pool.add(shapes), 0, 0)])
