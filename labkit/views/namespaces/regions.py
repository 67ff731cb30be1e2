"""The map of the namespaces view: nested regions with the processes inside them.

Namespaces that have the same members form one region, so a container is usually one region, and
the namespaces that containers share are a region around them. Each region has a colour of its own,
and the host's is grey.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from html import escape
from typing import Any

from labkit.views.common import diagram
from labkit.views.common.frames import WIDTH, Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.namespaces.state import KINDS, is_pause, pod_key

_WORDS = {"pid": "processes", "uts": "host name", "net": "network", "mnt": "mounts"}
"""The namespaces that a newcomer can observe, in words that need no introduction."""
_OTHER_WORDS = {"ipc": "IPC", "cgroup": "cgroup", "user": "users"}
_CHARACTER_W = 6.7
_CHIP_W, _CHIP_H, _GAP, _PAD = 150, 36, 8, 10
_CHIPS_MAX, _HOST_W = 4, 132
ROOMY_MAX = 3
"""The most containers that fit a laptop's screen with all their processes."""
_TILE_W, _TILE_H, _TILE_PAD = 138, 50, 6
_POD_HEAD_H, _POD_ROW_H, _PAUSE_W, _POD_COLUMNS_MAX = 26, 38, 104, 3
_TITLE_CHARACTER_W = 8

Process = Mapping[str, Any]
Group = Mapping[str, Any]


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
    colour: str = diagram.PLAIN
    kinds_of_host: list[str] = field(default_factory=list)
    """The namespaces that a container's processes all have in common with the host."""


def nest(state: Mapping[str, Any]) -> Region:
    """Return the host's region, with a nested region for each set of other namespaces."""
    processes = {
        process["pid"]: {**process, "owner": group, "colour": _own_colour(state, group)}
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
            title = title_of(list(owners.values()), is_nested=parent.key != "host")
            child = Region(
                f"region:{common[0][0]}:{common[0][1]}:{min(inside)}",
                "" if title == parent.title else title,
                # Namespaces that overlap without nesting have to be drawn in parts.
                [key[0] if members[key] == inside else f"{key[0]} (part)" for key in common],
                is_shared=len(owners) > 1,
                colour=state["colours"][f"{common[0][0]}:{common[0][1]}"],
            )
            if child.title and not child.is_shared:
                used = {kind for (kind, _), pids_in in members.items() if pids_in & inside}
                child.kinds_of_host = [kind for kind in _WORDS if kind not in used]
            parent.children.append(fill(child, inside, [k for k in unplaced if k not in common]))
            pids = pids - inside
        parent.processes = [process for pid, process in processes.items() if pid in pids]
        # By name, so that a region stays in place while its processes come and go.
        parent.children.sort(key=lambda child: child.title)
        return parent

    title = f"Node {state['host']['name']}" if state["host"]["is_node"] else "Host"
    host = Region("host", title, list(state["host"]["namespaces"]))
    return fill(host, set(processes), list(members))


def _own_colour(state: Mapping[str, Any], group: Mapping[str, Any]) -> str:
    """Return the colour of the namespaces that a group shares with no other."""
    for tile in group["tiles"]:
        if tile["state"] == "own":
            return str(state["colours"][f"{tile['kind']}:{tile['inode']}"])
    return diagram.PLAIN


def title_of(owners: Sequence[Mapping[str, Any]], *, is_nested: bool = False) -> str:
    """Return the title of the region that holds these groups. The outermost names their Pod."""
    if any(owner["kind"] == "testbed" for owner in owners):
        return "Testbed"
    pods = set(map(pod_key, owners))
    if len(owners) == 1 and is_pause(owners[0]) and not is_nested:
        return f"Pod {owners[0]['pod']}: only pause runs"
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
    shapes.text(_PAD + 2, 23, fit(host.title, 600, 14), size=14, classes="b")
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
    regions = [_region(child, width, pool) for child in _shared_first(region.children)]
    return _rows(regions + blocks if region.key == "host" else blocks + regions, width)


def _rows(blocks: Sequence[_Block], width: float) -> _Block:
    """Lay out blocks in rows of at most `width` pixels."""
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
    lines = [_kinds_in_words(region)]
    if region.kinds_of_host:
        lines.append(f"the host’s {', '.join(_WORDS[kind] for kind in region.kinds_of_host)}")
    title_width = min(8.6 * len(region.title) + 4, 600) if region.title else 0
    words_width = _CHARACTER_W * max(map(len, lines))
    inner = max(content.width, words_width, title_width)
    is_one_line = title_width + words_width <= inner and not lines[1:]
    first_y = 20 if is_one_line or not region.title else 36
    top = first_y + 15 * len(lines) - 5
    width, height = inner + 2 * _PAD, top + content.height + _PAD
    shapes = Shapes()
    shapes.raw(f"<title>Namespaces: {', '.join(region.kinds)}</title>")
    shapes.rect(0, 0, width, height, fill="var(--back)", radius=10)
    diagram.box(shapes, 0, 0, width, height, region.colour, tint=0.2, radius=10)
    shapes.text(_PAD, 20, fit_name(region.title, title_width, 13), size=13, classes="b")
    for number, line in enumerate(lines):
        shapes.text(_PAD + (title_width if is_one_line else 0), first_y + 15 * number, line)
    outline = Placed(region.key, pool.add(shapes), 0, 0)
    return _Block(width, height, [outline, *content.at(_PAD, top)])


def _kinds_in_words(region: Region) -> str:
    """Name a region's namespaces. Of many, the less familiar ones are left out."""
    words = []
    # Each container of a Pod has a UTS namespace, but all of them hold the Pod's name.
    has_pods_name = not region.is_shared and any(each["owner"]["pod"] for each in region.processes)
    for kind, word in (_WORDS | _OTHER_WORDS).items():
        if kind == "uts" and has_pods_name:
            continue
        if kind in _WORDS or len(region.kinds) <= len(_WORDS):
            words += [
                word + name.removeprefix(kind) for name in region.kinds if name.startswith(kind)
            ]
    text = ", ".join(words) + "…" * (len(words) < len(region.kinds))
    if region.title.startswith("Shared"):
        return text
    return f"shared {text}" if region.is_shared else f"own {text}"


def _chip(process: Process, pool: ShapePool, *, is_loose: bool) -> _Block:
    """Draw a process. Outside any region, nothing else names its owner."""
    shapes = Shapes()
    numbers = f"PID {process['pid']}"
    if process["inside"] is not None:
        numbers += f" · inside {process['inside']}"
    owner = f"{process['owner']['kind']} {process['owner']['name']}"
    shapes.raw(f"<title>{escape(owner)}: {escape(process['command'])}, {numbers}</title>")
    _process_box(shapes, _CHIP_W, _CHIP_H)
    name = owner if is_loose else process["command"]
    shapes.text(8, 15, fit(name, _CHIP_W - 12, 12, mono=True), classes="m b")
    shapes.text(8, 29, numbers, size=11)
    return _Block(_CHIP_W, _CHIP_H, [Placed(f"pid:{process['pid']}", pool.add(shapes), 0, 0)])


def _process_box(shapes: Shapes, width: float, height: float) -> None:
    """Draw a box without a colour, which would stand for a namespace."""
    shapes.rect(0, 0, width, height, fill="var(--back)", stroke="var(--soft)", radius=6)


def _shared_first(regions: Sequence[Region]) -> list[Region]:
    """Put first what containers share, and then those that share the most with the host."""
    return sorted(regions, key=lambda region: (not region.is_shared, len(region.kinds)))


# -- many containers ----------------------------------------------------------------------------


def draw_tiles(state: Mapping[str, Any], pool: ShapePool) -> tuple[list[Placed], float]:
    """Return a map like `draw_map`'s, with one tile for each container and its main process."""
    pods: dict[str, list[Mapping[str, Any]]] = {}
    for group in state["groups"]:
        pods.setdefault(pod_key(group), []).append(group)
    host, width = nest({**state, "groups": pods.pop("", [])}), WIDTH - 2 * _PAD - 4
    blocks = [_pod_grid(list(pods.values()), width, pool), _tiles(host, width, pool)]
    content, shapes = _rows([block for block in blocks if block.parts], width), Shapes()
    height = content.height + 30 + _GAP
    diagram.region(shapes, 1, 1, WIDTH - 2, height)
    shapes.text(_PAD + 2, 21, fit(host.title, 300, 14), size=14, classes="b")
    note = "Each tile is a container’s main process. Under More, choose one to see them all."
    shapes.text(WIDTH - _PAD - 2, 21, note, classes="s", anchor="end")
    return [Placed("host", pool.add(shapes), 0, 0), *content.at(_PAD + 2, 30)], height + 2


def _main_processes(region: Region) -> list[Process]:
    """Return the main processes in a region, except those in a nested region that is shared."""
    processes = [each for each in region.processes if each["pid"] == each["owner"]["main"]]
    for child in _shared_first(region.children):
        processes += [] if child.is_shared else _main_processes(child)
    return processes


def _tiles(region: Region, width: float, pool: ShapePool) -> _Block:
    blocks = [_shared_tiles(child, width, pool) for child in region.children if child.is_shared]
    return _rows(blocks + [_tile(process, pool) for process in _main_processes(region)], width)


def _shared_tiles(region: Region, width_max: float, pool: ShapePool) -> _Block:
    content, shapes = _tiles(region, width_max - 2 * _TILE_PAD, pool), Shapes()
    words = _kinds_in_words(region)
    words_width = _CHARACTER_W * len(words) + 8
    width, height = max(content.width, words_width) + 2 * _TILE_PAD, content.height + 25 + _TILE_PAD
    diagram.box(shapes, 0, 0, width, height, region.colour, tint=0.2, radius=10)
    shapes.text(_TILE_PAD, 17, fit_name(region.title, width - words_width - 18), classes="b")
    shapes.text(width - _TILE_PAD, 17, words, anchor="end")
    outline = Placed(region.key, pool.add(shapes), 0, 0)
    return _Block(width, height, [outline, *content.at(_TILE_PAD, 25)])


def _tile(process: Process, pool: ShapePool) -> _Block:
    shapes, owner = Shapes(), process["owner"]
    states = {tile["kind"]: tile["state"] for tile in owner["tiles"]}
    # Docker's default is the host's user namespace, and on cgroup v1 its cgroup namespace too.
    hosts = [kind for kind in states if states[kind] == "host" and kind not in ("user", "cgroup")]
    note = (
        f"host’s {', '.join(_WORDS.get(kind, kind) for kind in hosts)}"
        if hosts
        else f"{list(states.values()).count('own')} own namespaces"
    )
    shapes.raw(f"<title>{escape(owner['name'])}: {escape(process['command'])}, {note}</title>")
    _process_box(shapes, _TILE_W, _TILE_H)
    diagram.box(shapes, 0, 0, _TILE_W, _TILE_H, process["colour"], tint=0.2)
    name = fit_name(owner["name"], _TILE_W - 5, 12.5)
    shapes.text(7, 15, name, size=12.5, classes="b")
    shapes.text(7, 30, fit(process["command"], _TILE_W - 10, 11, mono=True), size=11, classes="m")
    shapes.text(7, 44, fit(note, _TILE_W - 8, 11), size=11)
    return _Block(_TILE_W, _TILE_H, [Placed(f"pid:{process['pid']}", pool.add(shapes), 0, 0)])


def _pod_grid(pods: Sequence[Sequence[Group]], width: float, pool: ShapePool) -> _Block:
    """Lay out Pods in columns that are wide enough for their names, the learner's first."""
    pods = sorted(pods, key=lambda groups: (groups[0]["is_system"], pod_key(groups[0])))
    needed = max((_TITLE_CHARACTER_W * len(_pod_title(groups[0])) for groups in pods), default=0)
    columns = max(1, min(_POD_COLUMNS_MAX, int((width + _GAP) // (needed + 3 * _GAP))))
    card_width = int((width + _GAP) / columns - _GAP)
    return _rows([_pod_card(groups, card_width, pool) for groups in pods], width)


def _pod_title(group: Group) -> str:
    namespace = group["pod_namespace"]
    return f"Pod {group['pod']}" + ("" if namespace == "default" else f" · {namespace}")


def _pod_card(groups: Sequence[Group], width: float, pool: ShapePool) -> _Block:
    """Draw a Pod: its pause container on the left, and a row for each other container."""
    containers = [group for group in groups if not is_pause(group)]
    left, pitch = _PAUSE_W + 2 * _TILE_PAD, _POD_ROW_H + _TILE_PAD
    rows_height, row_width = max(1, len(containers)) * pitch, width - left - _TILE_PAD
    height, shapes, tiles = _POD_HEAD_H + rows_height, Shapes(), []
    diagram.box(shapes, 0, 0, width, height, diagram.NET, radius=10)
    shapes.text(_GAP, 18, fit_name(_pod_title(groups[0]), width + 20, 13), size=13, classes="b")
    if not containers:
        box = left, _POD_HEAD_H, row_width, _POD_ROW_H
        diagram.box(shapes, *box, diagram.PLAIN, dashed=True, tint=0)
        shapes.text(left + 8, _POD_HEAD_H + 23, "no other container runs", classes="s")
    for group in groups:
        tile, main = Shapes(), next(p for p in group["processes"] if p["pid"] == group["main"])
        if is_pause(group):
            x, y, size, colour = _TILE_PAD, 0, (_PAUSE_W, rows_height - _TILE_PAD), diagram.PLAIN
            is_hosts = any(t["kind"] == "net" and t["state"] == "host" for t in group["tiles"])
            note = "node’s network" if is_hosts else "holds network"
        else:
            x, y, size = left, containers.index(group) * pitch, (row_width, _POD_ROW_H)
            colour, note = diagram.WORK, main["command"]
        tile.raw(f"<title>{escape(group['name'])}: {escape(main['command'])}</title>")
        _process_box(tile, *size)
        diagram.box(tile, 0, 0, *size, colour, tint=0.14)
        tile.text(8, 16, fit_name(group["name"], size[0] - 8, 12.5), size=12.5, classes="b")
        tile.text(8, 31, fit(note, size[0] - 4))
        tiles.append(Placed(f"pid:{group['main']}", pool.add(tile), x, _POD_HEAD_H + y))
    outline = Placed(f"pod:{pod_key(groups[0])}", pool.add(shapes), 0, 0)
    return _Block(width, height, [outline, *tiles])
