"""The namespaces view for a narrow pane: a floor plan, with a wall between two namespaces.

The host and each container have a column, and each kind of namespace has a row. A namespace is a
room, which spans the neighbouring columns that share it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import groupby
from typing import Any

from labkit.views.common import diagram
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name

__all__ = ["WORDS", "draw_walls", "room_key"]

WORDS = {
    "uts": "host name",
    "pid": "process list",
    "mnt": "mounts",
    "net": "network",
    "ipc": "messages",
    "cgroup": "cgroup tree",
    "user": "user IDs",
}
"""What each kind of namespace holds, in the order in which the course introduces them."""
_LINES = {"pid": 3, "mnt": 2, "net": 2}
_LEFT, _HEAD_H, _LINE, _WALL, _GAP = 146, 30, 16, 8, 4
_COLUMN_MIN = 140

State = Mapping[str, Any]
Group = Mapping[str, Any]


def room_key(kind: str, inode: int) -> str:
    """Return the key of a namespace's room."""
    return f"room:{kind}:{inode}"


def draw_walls(
    state: State, groups: Sequence[Group], pool: ShapePool, width: float
) -> tuple[list[Placed], float, str]:
    """Return the parts of the plan of `groups`, its height and its description."""
    shown = groups[: max(1, int(width - _LEFT) // _COLUMN_MIN - 1)]
    host = {**state["host"], "kind": "node" if state["host"]["is_node"] else "host"}
    columns = [host, *shown]
    pitch = (width - _LEFT - 4) / len(columns)
    labels, placements, sentences = Shapes(), [], []
    for number, column in enumerate(columns):
        title = f"{column['kind'].capitalize()} {column['name'] if number else ''}".strip()
        x = _LEFT + (number + 0.5) * pitch
        labels.text(x, 19, fit_name(title, pitch + 16, 13), size=13, classes="b", anchor="middle")
    y = float(_HEAD_H)
    for kind, word in WORDS.items():
        height = 10 + _LINE * _LINES.get(kind, 1)
        labels.text(0, y + 17, kind, classes="m b")
        labels.text(50, y + 17, word)
        x, earlier = float(_LEFT), set[int]()
        for inode, run in groupby(columns, key=lambda column: column["namespaces"].get(kind, 0)):
            members = list(run)
            room = Shapes()
            span = pitch * len(members)
            lines = _contents(state, kind, members, columns)
            if inode in earlier:
                first = next(each for each in columns if each["namespaces"].get(kind, 0) == inode)
                lines = [f"same as {'the host' if first is host else first['name']}"]
            colour = state["colours"].get(f"{kind}:{inode}")
            _room(room, lines, (span, height), colour, has_wall=x > _LEFT)
            key = room_key(kind, inode) + (f":{x:g}" if inode in earlier else "")
            placements.append(Placed(key, pool.add(room), x, y))
            names = " and ".join(member["name"] for member in members)
            sentences.append(f"{word} of {names}: {', '.join(lines)}.")
            earlier.add(inode)
            x += span
        y += height + _GAP
    if omitted := groups[len(shown) :]:
        names = ", ".join(group["name"] for group in omitted)
        labels.text(0, y + 13, fit(f"Not shown: {names}", width), classes="s")
        y += 20
    return [Placed("labels", pool.add(labels), 0, 0), *placements], y + 2, " ".join(sentences)


def _room(
    shapes: Shapes,
    lines: Sequence[str],
    size: tuple[float, float],
    colour: str | None,
    *,
    has_wall: bool,
) -> None:
    """Draw a room in its namespace's colour, which the host's lack."""
    width, height = size
    fill = f'fill="{colour or diagram.PLAIN}" fill-opacity="{0.22 if colour else 0.12}"'
    shapes.raw(f'<rect width="{width:g}" height="{height:g}" {fill}/>')
    if has_wall:
        shapes.rect(0, -_GAP / 2, _WALL, height + _GAP, fill="var(--fg)", radius=0)
    for number, line in enumerate(lines):
        text = fit(line, width - _WALL + 6)
        shapes.text((width + _WALL * has_wall) / 2, 17 + _LINE * number, text, anchor="middle")


def _contents(
    state: State, kind: str, members: Sequence[Group], columns: Sequence[Group]
) -> list[str]:
    """Return the lines that say what the namespace of the columns `members` holds."""
    inode = members[0]["namespaces"].get(kind)
    if kind == "pid":
        return _processes(state, members, columns)
    if kind not in ("uts", "mnt", "net"):
        if members[0] is columns[0]:
            return ["the host’s"]
        return ["shared" if members[1:] else "its own"]
    contents = state["contents"].get(f"{kind}:{inode}")
    if not contents:
        return ["not readable"]
    entries, count = contents["entries"], contents["count"]
    if kind == "uts":
        return [entries[0][0]]
    noun = "mount" if kind == "mnt" else "interface"
    names = ", ".join(entry[0] for entry in entries)
    return [f"{count} {noun}{'s' * (count != 1)}", names + ", …" * (count > len(entries))]


def _processes(state: State, members: Sequence[Group], columns: Sequence[Group]) -> list[str]:
    """Return a count and the first processes. The host sees the containers' under other PIDs."""
    everyone = [each for group in (state["host"], *state["groups"]) for each in group["processes"]]
    if members[0] is columns[0]:
        count, level = len(everyone) + state["others"], 0
        mains = [group["main"] for group in columns[1:]]
        listed = [process for process in everyone if process["pid"] in mains]
    else:
        inode = members[0]["namespaces"]["pid"]
        listed = [process for process in everyone if process["namespaces"].get("pid") == inode]
        count, level = len(listed), -1
    listed.sort(key=lambda process: process["chain"][level])
    lines = [f"PID {process['chain'][level]}: {process['command']}" for process in listed[:2]]
    return [*lines, f"and {count - len(lines)} more"] if count > len(lines) else lines
