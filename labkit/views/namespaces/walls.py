"""The picture of one process, and of the walls around it.

Each type of namespace has a place for a wall. Where the process has a namespace of its own, the
wall stands, and what it sees is inside. Otherwise a line leads through the gap to what the host
has. Below is its root directory, which is no namespace, but decides which files it finds.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from labkit.base.output.listing import join_names
from labkit.views.common import diagram
from labkit.views.common.buttons import icon_button
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.svg import Shapes, fit, fit_name
from labkit.views.namespaces.contents import WORDS, contents_of, root_lines
from labkit.views.namespaces.guest import GUEST_KEY, REMOVAL, find_guest

ROOT_KEY = "root directory"
_SIDES = {"uts": (-1, -1), "pid": (-1, 1), "net": (1, -1), "mnt": (1, 1)}
"""Where the types with visible contents are: left or right, and up or down."""
_ROOF = {"ipc": "messages", "cgroup": "tree", "user": "IDs"}
_HEIGHT, _HEIGHT_MAX, _WIDTH_MIN = 390, 520, 590
_CHOICES_H, _CHOICE_W, _MORE_W, _ROOT_H, _CARD_H = 40, 150, 92, 58, 72
_WALL, _RADIUS, _EDGE = 9, 31, 4

State = Mapping[str, Any]
Group = Mapping[str, Any]


class Walls(NamedTuple):
    """The parts of the picture, and its size."""

    placements: list[Placed]
    width: float
    height: float


def room_key(kind: str, inode: int) -> str:
    """Return the key of the drawing of a namespace that a process has for itself."""
    return f"room:{kind}:{inode}"


def describe_walls(group: Group) -> str:
    """Return the sentence about the walls of a process."""
    own = [WORDS[kind] for kind in WORDS if kind in _own_kinds(group)]
    if not own:
        return f"No wall separates {group['name']} from the host: they share every namespace."
    shared = [WORDS[kind] for kind in WORDS if kind not in _own_kinds(group)]
    rest = f" It shares the host’s {join_names(shared)}." if shared else ""
    return f"Walls separate {group['name']} from the host’s {join_names(own)}.{rest}"


def draw_walls(
    state: State,
    group: Group,
    others: Sequence[Group],
    pool: ShapePool,
    size: tuple[float, float],
    *,
    has_guest_slot: bool = False,
) -> Walls:
    """Draw `group` for a pane of `size`. The reader can choose another among `others`."""
    width, height = max(size[0], _WIDTH_MIN), min(max(size[1], _HEIGHT), _HEIGHT_MAX)
    has_choices = bool(others[1:]) or has_guest_slot
    room = _Room(state, group, width, height, _CHOICES_H if has_choices else 0)
    parts = list(room.parts())
    if has_choices:
        parts += _choices(group, others, width, has_guest_slot=has_guest_slot)
    return Walls(
        [Placed(key, pool.add(shapes), x, y) for key, shapes, x, y in parts], width, height
    )


Part = tuple[str, Shapes, float, float]


def _own_kinds(group: Group) -> set[str]:
    return {tile["kind"] for tile in group["tiles"] if tile["state"] != "host"}


def _choices(
    chosen: Group, groups: Sequence[Group], width: float, *, has_guest_slot: bool
) -> Iterator[Part]:
    """Yield a tab for each process, the place of the guest, and a count of the rest."""
    guest = find_guest(groups)
    count = int(width // _CHOICE_W) - has_guest_slot + bool(guest)
    shown = groups[:count]
    more_width = _MORE_W if groups[count:] else 0
    pitch = min(190, (width - more_width) / max(1, len(shown) + has_guest_slot))
    for number, group in enumerate(shown):
        tab, walls = Shapes(), len(_own_kinds(group))
        tint = "40" if group is chosen else "14"
        stroke = "var(--focus)" if group is chosen else "none"
        tab.rect(0, 0, pitch - 10, 28, fill=diagram.CONTROL + tint, stroke=stroke, stroke_width=2)
        label = f"{fit_name(group['name'], pitch - 90)}: {walls} wall{'s' * (walls != 1)}"
        if pitch < _CHOICE_W - 15 and more_width:
            label = fit_name(group["name"], pitch - 24)
        tab.text(10, 18.5, label, size=12.5, classes="b" if group is chosen else "")
        yield f"show {group['id']}", tab, _EDGE + number * pitch, _EDGE
        if group is guest:
            button = Shapes()
            icon_button(button, 0, 0, REMOVAL, "bin", "Remove guest, to choose again")
            yield REMOVAL, button, _EDGE + (number + 1) * pitch - 24, _EDGE + 14
    if has_guest_slot:
        slot = Shapes()
        slot.rect(0, 0, pitch - 10, 28, fill="var(--back)", stroke="var(--focus)", dash="5 4")
        slot.text(10, 18.5, "+ Start a guest", size=12.5, classes="b")
        yield GUEST_KEY, slot, _EDGE + len(shown) * pitch, _EDGE
    if more_width:
        more = Shapes()
        more.rect(0, 0, more_width - 10, 28, fill=f"{diagram.CONTROL}14")
        more.text(8, 18.5, f"+ {len(groups) - count} more", size=12.5)
        yield "show map", more, _EDGE + width - more_width, _EDGE


class _Room:
    """The geometry of a process's room, and the parts in and around it."""

    def __init__(self, state: State, group: Group, width: float, height: float, top: float) -> None:
        self._state, self._group = state, group
        self._tiles = {tile["kind"]: tile for tile in group["tiles"]}
        self._x, self._height = width / 2, height
        self._outer_w = (width - 100) / 4
        self._half = self._x - _EDGE - self._outer_w - 10 - _WALL / 2
        """The distance from the process to the middle of a side's wall."""
        self._inner_w = self._half - _WALL / 2 - 8 - _RADIUS
        self._top, self._bottom = top + 26, height - _ROOT_H - 30
        self._y = (self._top + self._bottom) / 2

    def parts(self) -> Iterator[Part]:
        yield "floor", self._floor(), 0, 0
        for kind in _SIDES:
            yield from self._side(kind) if kind in self._tiles else ()
        for number, kind in enumerate(_ROOF):
            yield from self._roof(kind, number) if kind in self._tiles else ()
        yield from self._root()
        yield "process", self._process(), self._x, self._y

    def _floor(self) -> Shapes:
        shapes, tint = Shapes(), 0.02 + 0.012 * len(_own_kinds(self._group))
        shapes.raw(
            f'<rect x="{self._x - self._half:g}" y="{self._top:g}" width="{2 * self._half:g}" '
            f'height="{self._bottom - self._top:g}" fill="{diagram.WORK}" fill-opacity="{tint:g}"/>'
        )
        return shapes

    def _process(self) -> Shapes:
        shapes, group = Shapes(), self._group
        main = next(each for each in group["processes"] if each["pid"] == group["main"])
        shapes.raw(f'<circle r="{_RADIUS + 3}" fill="var(--back)"/>')
        shapes.raw(
            f'<circle r="{_RADIUS + 3}" fill="{diagram.WORK}" fill-opacity=".3" '
            f'stroke="{diagram.WORK}" stroke-width="2.5"/>'
        )
        shapes.text(0, -2, fit_name(group["name"], 64, 12), size=13, classes="b", anchor="middle")
        shapes.text(0, 14, fit(f"PID {main['chain'][-1]}", 68), anchor="middle")
        return shapes

    def _side(self, kind: str) -> Iterator[Part]:
        """Yield the host's namespace, the wall or the gap, and the process's own namespace."""
        tile, (side, level) = self._tiles[kind], _SIDES[kind]
        is_own, length = tile["state"] != "host", (self._bottom - self._top) / 2
        wall_x, y = self._x + side * self._half, self._y + level * length / 2
        outer_x = wall_x + side * (_WALL / 2 + 10 + self._outer_w / 2)
        inner_x = wall_x - side * (_WALL / 2 + 8 + self._inner_w / 2)
        line, end_x = Shapes(), inner_x if is_own else outer_x
        _link(line, f"M{self._x:g} {self._y:g}Q{self._x:g} {y:g} {inner_x:g} {y:g}H{end_x:g}")
        yield f"line {kind}", line, 0, 0
        lines = contents_of(self._state, kind, self._state["host"], [self._group])
        colour = "" if is_own else diagram.PLAIN
        host = _card(f"Host’s {WORDS[kind]}", lines, colour, (self._outer_w, _CARD_H))
        yield f"host {kind}", host, outer_x, y
        wall = Shapes()
        _wall(wall, (-_WALL / 2, -length / 2 + 2, _WALL, length - 4), is_built=is_own)
        label_y = level * (_CARD_H / 2 + 11) + 4
        anchor = "end" if side > 0 else "start"
        wall.text(-side * 14, label_y, kind, classes="m b" if is_own else "m s", anchor=anchor)
        yield f"wall {kind}", wall, wall_x, y
        if is_own:
            title, lines = f"Own {WORDS[kind]}", contents_of(self._state, kind, self._group, [])
            if tile["with"]:
                title = f"Shared with {len(tile['with'])}" if tile["with"][1:] else "Shared with"
                lines = [", ".join(tile["with"]), *lines[:2]]
            colour = diagram.NET if tile["with"] else diagram.WORK
            card = _card(title, lines, colour, (self._inner_w, _CARD_H))
            yield room_key(kind, tile["inode"]), card, inner_x, y

    def _roof(self, kind: str, number: int) -> Iterator[Part]:
        tile, wall, length = self._tiles[kind], Shapes(), (2 * self._half + _WALL) / len(_ROOF)
        is_own = tile["state"] != "host"
        _wall(wall, (-length / 2 + 2, -_WALL - 2, length - 4, _WALL), is_built=is_own)
        label = f"{kind}: {_ROOF[kind]}"
        wall.text(0, -_WALL - 8, label, classes="b" if is_own else "s", anchor="middle")
        key = room_key(kind, tile["inode"]) if is_own else f"wall {kind}"
        yield key, wall, self._x + (number - 1) * length, self._top + 2

    def _root(self) -> Iterator[Part]:
        """Yield the host's root directory, another one if the process has it, and the way there."""
        root, host_root = self._group["root"], self._state["host"]["root"]
        if not root or not host_root:
            return
        width, y = self._x - _EDGE - 44, self._height - _ROOT_H / 2 - _EDGE
        host_x, own_x = _EDGE + width / 2, 2 * self._x - _EDGE - width / 2
        is_hosts = root["place"] == "host"
        way, turn_y = Shapes(), self._bottom + 12
        _link(way, f"M{self._x:g} {self._y:g}V{turn_y:g}H{host_x if is_hosts else own_x:g}V{y:g}")
        if root["place"] == "below":
            diagram.arrow(way, (own_x - width / 2, y), (host_x + width / 2 + 2, y), dashed=True)
            way.text(self._x, y - 10, "lies within", anchor="middle")
        elif not is_hosts:
            # A root directory is no namespace, so this must not look like one of the walls.
            way.text(self._x, y - 2, "✕ no way", classes="b", anchor="middle")
            way.text(self._x, y + 13, "between", classes="b", anchor="middle")
        yield "way", way, 0, 0
        size = (width, _ROOT_H)
        title = "Its root directory: the host’s" if is_hosts else "Host’s root directory"
        card = _card(title, root_lines(host_root, width), diagram.PLAIN if is_hosts else "", size)
        yield ROOT_KEY if is_hosts else "host root", card, host_x, y
        if not is_hosts:
            is_below = root["place"] == "below"
            title = "Its root: a directory of the host" if is_below else "Own root directory"
            card = _card(title, root_lines(root, width), diagram.WORK, size)
            yield ROOT_KEY, card, own_x, y


def _card(title: str, lines: Sequence[str], colour: str, size: tuple[float, float]) -> Shapes:
    """Draw a card around its centre. One without a colour is out of the process's sight."""
    shapes, (width, height) = Shapes(), size
    left, top = -width / 2, -height / 2
    shapes.rect(left, top, width, height, fill="var(--back)", radius=8)
    if colour:
        diagram.box(shapes, left, top, width, height, colour, tint=0.14, radius=8)
    else:
        shapes.rect(left, top, width, height, stroke="var(--line)", radius=8)
    shapes.text(left + 6, top + 17, fit(title, width + 2), classes="b" if colour else "s")
    for number, line in enumerate(lines):
        text = fit(line, width)
        shapes.text(left + 6, top + 34 + 15 * number, text, classes="" if colour else "s")
    return shapes


def _wall(shapes: Shapes, box: tuple[float, float, float, float], *, is_built: bool) -> None:
    if is_built:
        shapes.raw('<g class="lkn-wall">')
        shapes.rect(*box, fill="var(--fg)", radius=3)
        shapes.raw("</g>")
    else:
        shapes.rect(*box, stroke="var(--line)", dash="3 4", radius=3)


def _link(shapes: Shapes, path: str) -> None:
    shapes.raw(f'<path d="{path}" fill="none" stroke="{diagram.WORK}" stroke-width="2.5"/>')
