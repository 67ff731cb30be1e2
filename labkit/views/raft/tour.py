"""The guided tour's pictures: three servers with their timers, named messages, and logs.

The widget (rafttour.js) and the static drawing use the same parts. Between two keyframes, only the
messages move and the timers run down.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from itertools import combinations
from textwrap import wrap
from typing import Any, NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common.diagram import BAD, PLAIN, WORK, region
from labkit.views.common.frames import Placed, ShapePool
from labkit.views.common.svg import Drawing, Shapes, text_on
from labkit.views.raft.code import TOUR_CODE
from labkit.views.raft.messages import ROLE_COLOURS, field_of, message_colour, message_name
from labkit.views.raft.trace import RaftTrace, role_of

_WIDTH, _HEIGHT = 920, 392
_POSITIONS = {1: (290, 70), 2: (76, 296), 3: (504, 296)}
_RADIUS, _RING_RADIUS = 48, 57
_TINT = "33"
_LOGS_X, _LOGS_WIDTH, _CELL, _CELLS_MAX = 604, 312, 62, 4
_LOST_MS = 7
"""How long a message that was sent into a cut link stays visible."""


class _Message(NamedTuple):
    """A message that moves from `start` to `end`. One that is lost vanishes before it arrives."""

    part: int
    event: int
    sent_ms: float
    arrival_ms: float
    visible_until_ms: float
    start: tuple[float, float]
    end: tuple[float, float]


def is_tour(trace: RaftTrace) -> bool:
    """Return whether the trace is a run of the guided tour."""
    return "interventions" in trace.meta


def _step_events(trace: RaftTrace) -> list[int]:
    return [
        number
        for number, event in enumerate(trace.events)
        if event["kind"] == "note" and "title" in event["detail"]
    ]


def _ms(trace: RaftTrace, at: int) -> float:
    return round(trace.seconds(at) * 1000, 3)


def tour_state(trace: RaftTrace) -> JsonDict:
    """Return the steps, keyframes and messages that the widget animates."""
    pool = ShapePool()
    # A tick that only advances a timer needs no keyframe: the browser runs the timers down.
    changes = [
        number
        for number, event in enumerate(trace.events)
        if number >= trace.opening_moment()
        and (
            event["kind"] in ("boot", "deliver", "cut", "heal")
            or event["state"].keys() - {"elapsed"}
        )
    ]
    return {
        "box": f"0 0 {_WIDTH} {_HEIGHT}",
        "steps": [
            {**trace.events[at]["detail"], "at": at, "ms": _ms(trace, at),
             "actions": _actions(trace, at),
             "code": TOUR_CODE.get(trace.events[at]["detail"].get("kind", ""), [])}
            for at in _step_events(trace)
        ],
        "keyframes": [[at, _ms(trace, at), list(_scene(trace, at, pool))] for at in changes],
        "messages": [message._asdict() for message in _messages(trace, pool)],
        "parts": pool.parts,
        "interventions": trace.meta["interventions"],
    }  # fmt: skip


def _states(trace: RaftTrace, at: int) -> dict[int, JsonDict]:
    return {node: state for node in trace.nodes if (state := trace.state(node, at))}


def _actions(trace: RaftTrace, at: int) -> list[tuple[str, str, bool]]:
    """Return the interventions that the buttons offer: action, label, and whether it applies."""
    cuts = trace.cuts(at)
    return [
        *(
            (f"stop:{node}", f"Stop S{node}", True)
            if state["up"]
            else (f"start:{node}", f"Restart S{node}", True)
            for node, state in _states(trace, at).items()
        ),
        *(
            (f"cut:{a}:{b}", f"Cut S{a}\N{EN DASH}S{b}", (a, b) not in cuts)
            for a, b in combinations(trace.nodes, 2)
        ),
        ("heal", "Repair links", bool(cuts)),
        ("write", "Client write", True),
    ]


# -- the scene ------------------------------------------------------------------------------------


def _scene(trace: RaftTrace, at: int, pool: ShapePool) -> Iterator[Placed]:
    states = _states(trace, at)
    yield Placed("links", pool.add(_links(trace.cuts(at))), 0, 0)
    yield Placed("logs", pool.add(_logs(trace, at, states)), _LOGS_X, 0)
    for node, state in states.items():
        yield Placed(f"server-{node}", pool.add(_server(node, state)), *_POSITIONS[node])
        if state["up"] and state["role"] != "leader":
            timer = _timer(trace, at, node, state)
            yield Placed(f"timer-{node}", pool.add(timer), *_POSITIONS[node])


def _links(cuts: set[tuple[int, int]]) -> Shapes:
    shapes = Shapes()
    for a, b in combinations(_POSITIONS, 2):
        (x1, y1), (x2, y2) = _POSITIONS[a], _POSITIONS[b]
        line, x, y = f"M{x1} {y1}L{x2} {y2}", (x1 + x2) / 2, (y1 + y2) / 2
        if (a, b) in cuts:
            shapes.raw(
                f'<path d="{line}" stroke="{BAD}" stroke-width="2" stroke-dasharray="3 7"/>'
                f'<path d="M{x - 10} {y - 10}l20 20m0 -20l-20 20" stroke="{BAD}" '
                'stroke-width="5" stroke-linecap="round"/>'
            )
        else:
            shapes.raw(
                f'<g data-action="cut:{a}:{b}"><title>Cut this link</title>'
                f'<path d="{line}" stroke="{PLAIN}" stroke-opacity="0" stroke-width="24"/>'
                f'<path d="{line}" stroke="{PLAIN}" stroke-opacity=".55" stroke-width="2"/></g>'
            )
    return shapes


def _server(node: int, state: Mapping[str, Any]) -> Shapes:
    shapes, role = Shapes(), role_of(state)
    colour = ROLE_COLOURS.get(role, PLAIN)
    action, verb = ("stop", "Stop") if state["up"] else ("start", "Restart")
    look = f'fill="{colour}{_TINT}"' if state["up"] else 'fill="none" stroke-dasharray="5 5"'
    radius = _RING_RADIUS if role == "leader" else _RADIUS
    shapes.raw(
        f'<g data-action="{action}:{node}"><title>{verb} S{node}</title>'
        f'<circle r="{_RING_RADIUS + 4}" fill="var(--back)"/>'
        f'<circle r="{radius}" {look} stroke="{colour}" '
        f'stroke-width="{4 if role == "leader" else 1.5}"/>'
    )
    shapes.text(0, -13, f"S{node}", size=20, classes="b", anchor="middle")
    label = {"leader": "★ Leader", "down": "✕ Crashed"}.get(role, role.capitalize())
    shapes.text(0, 7, label, size=15, classes="b", anchor="middle")
    shapes.text(0, 26, f"term {state['term']}", size=13.5, anchor="middle")
    shapes.raw("</g>")
    if role == "candidate":
        _side_label(shapes, node, 1, f"{len(state['votes'])} of 3 votes", classes="b")
    elif role == "follower" and state["vote"]:
        _side_label(shapes, node, 1, f"voted for S{state['vote']}", classes="s")
    return shapes


def _side_label(shapes: Shapes, node: int, line: int, text: str, *, classes: str) -> None:
    """Write beside the top server and below the others, where no message passes."""
    if node == 1:
        shapes.text(_RING_RADIUS + 14, -22 + 17 * line, text, size=13, classes=classes)
    else:
        y = _RING_RADIUS + 19 + 16 * line
        shapes.text(0, y, text, size=13, classes=classes, anchor="middle")


def _timer(trace: RaftTrace, at: int, node: int, state: Mapping[str, Any]) -> Shapes:
    """Draw the election timeout as a ring whose length is the time that remains."""
    last_tick = next(
        number
        for number in range(at, -1, -1)
        if trace.events[number]["node"] == node and trace.events[number]["kind"] in ("tick", "boot")
    )
    tick_ms = trace.meta["tick_ns"] / 1e6
    deadline_ms = _ms(trace, last_tick) + (state["timeout"] - state["elapsed"]) * tick_ms
    timeout_ms, remaining_ms = state["timeout"] * tick_ms, deadline_ms - _ms(trace, at)
    shapes = Shapes()
    ring = f'r="{_RING_RADIUS}" fill="none" stroke-width="7"'
    length = 2 * math.pi * _RING_RADIUS
    shapes.raw(
        f'<g data-deadline="{deadline_ms:.3f}" data-timeout="{timeout_ms:g}">'
        f'<circle {ring} stroke="{PLAIN}{_TINT}"/>'
        f'<circle class="remaining" {ring} stroke="var(--fg)" stroke-opacity=".75" '
        f'transform="rotate(-90)" stroke-dasharray="{length * remaining_ms / timeout_ms:.1f} 999"/>'
    )
    _side_label(shapes, node, 0, f"timeout in {remaining_ms:.0f} ms", classes="")
    shapes.raw("</g>")
    return shapes


def _writes(trace: RaftTrace, at: int) -> dict[tuple[int, int], tuple[int, str]]:
    """Return the server and command of each client write, by its entry's index and term."""
    writes = {}
    for number, event in enumerate(trace.events[: at + 1]):
        if event["kind"] == "propose" and (state := trace.state(event["node"], number)):
            command = f"{event['detail']['key']} = {event['detail']['value']}"
            writes[len(state["log"]), state["term"]] = (event["node"], command)
    return writes


def _logs(trace: RaftTrace, at: int, states: Mapping[int, JsonDict]) -> Shapes:
    shapes, writes = Shapes(), _writes(trace, at)
    region(shapes, 0, 6, _LOGS_WIDTH, 286)
    shapes.text(14, 30, "Replicated log", size=14, classes="b")
    first = max(1, max(len(state["log"]) for state in states.values()) - _CELLS_MAX + 1)
    for column in range(_CELLS_MAX):
        x = 48 + (_CELL + 2) * column + _CELL / 2
        shapes.text(x, 56, f"entry {first + column}", size=12, classes="s", anchor="middle")
    for row, (node, state) in enumerate(states.items()):
        y = 66 + 60 * row
        shapes.raw(f'<g opacity="{1 if state["up"] else 0.7}">')
        shapes.text(14, y + 31, f"S{node}", size=15, classes="b")
        for column in range(_CELLS_MAX):
            x, index = 48 + (_CELL + 2) * column, first + column
            if index > len(state["log"]):
                shapes.rect(x + 1, y, _CELL - 2, 50, fill=f"{PLAIN}18")
                continue
            term = state["log"][index - 1]
            entry_box(shapes, (x + 1, y, _CELL - 2, 50), is_committed=index <= state["commit"])
            _, command = writes.get((index, term), (0, "no-op"))
            shapes.text(x + _CELL / 2, y + 23, command, size=14, classes="b", anchor="middle")
            shapes.text(x + _CELL / 2, y + 40, f"term {term}", size=12, anchor="middle")
        shapes.raw("</g>")
    for x, label in ((48, "not committed"), (186, "committed")):
        entry_box(shapes, (x, 258, 20, 16), is_committed=label == "committed")
        shapes.text(x + 27, 271, label, size=12.5)
    if writes:
        _client(shapes, trace, at, *list(writes.items())[-1])
    return shapes


def entry_box(
    shapes: Shapes, box: tuple[float, float, float, float], *, is_committed: bool
) -> None:
    if is_committed:
        shapes.rect(*box, fill=f"{WORK}55", stroke=WORK, stroke_width=2, radius=5)
    else:
        shapes.rect(*box, stroke=PLAIN, stroke_width=2, dash="5 3", radius=5)


def _client(
    shapes: Shapes, trace: RaftTrace, at: int, entry: tuple[int, int], write: tuple[int, str]
) -> None:
    """Draw the latest write. It is acknowledged when the leader that accepted it commits it."""
    (index, term), (node, command) = entry, write
    is_acknowledged = any(
        state["role"] == "leader" and state["term"] == term and state["commit"] >= index
        for number in range(at + 1)
        if (state := trace.state(node, number))
    )
    colour = WORK if is_acknowledged else PLAIN
    shapes.rect(0, 306, _LOGS_WIDTH, 58, fill=f"{colour}29", stroke=colour, stroke_width=1.5)
    shapes.text(14, 330, f"Client: write {command} to S{node}", size=14, classes="b")
    reply = "✓ acknowledged" if is_acknowledged else "no reply yet"
    shapes.text(14, 350, reply, size=13.5)


# -- messages -------------------------------------------------------------------------------------


def _messages(trace: RaftTrace, pool: ShapePool) -> Iterator[_Message]:
    cut_events = [number for number, event in enumerate(trace.events) if event["kind"] == "cut"]
    for flight in trace.flights():
        (x1, y1), (x2, y2) = _POSITIONS[flight.sender], _POSITIONS[flight.receiver]
        angle = math.atan2(y2 - y1, x2 - x1)
        dx, dy = math.cos(angle), math.sin(angle)
        # Each direction has its own lane, so that a request and a reply do not overlap.
        start = (x1 + 50 * dx - 14 * dy, y1 + 50 * dy + 14 * dx)
        end = (x2 - 50 * dx - 14 * dy, y2 - 50 * dy + 14 * dx)
        sent_ms = _ms(trace, flight.start)
        delay_ns = trace.events[flight.start]["detail"].get("delay_ns")
        if delay_ns is None:
            arrival_ms, until_ms = sent_ms + 3 * _LOST_MS, sent_ms + _LOST_MS
        else:
            arrival_ms = sent_ms + delay_ns / 1e6
            pair = (flight.sender, flight.receiver)
            cuts = (at for at in cut_events if at > flight.start and pair in trace.cuts(at))
            until_ms = min([arrival_ms, *(_ms(trace, at) for at in cuts if flight.lost)])
        part = pool.add(_envelope(flight.message, angle, is_lost=delay_ns is None))
        yield _Message(part, flight.start, sent_ms, arrival_ms, until_ms, start, end)


def _envelope(message: list[Any], angle: float, *, is_lost: bool) -> Shapes:
    """Draw a message with its name and content, and an arrowhead in its direction."""
    shapes, name, colour = Shapes(), message_name(message), message_colour(message)
    content = f"term {field_of(message, 'term')}"
    if name == "heartbeat":
        name, content = "AppendEntries", "heartbeat"
    elif name == "AppendEntries":
        entries = field_of(message, "entries")
        content = f"entry {entries[0][0]}"
        if len(entries) > 1:
            content = f"entries {entries[0][0]}\N{EN DASH}{entries[-1][0]}"
    elif name == "success":
        content = f"has entry {field_of(message, 'index')}"
    half_width = 58 if field_of(message, "kind") in ("Vote", "VoteReply", "Append") else 46
    reach = min(half_width / abs(math.cos(angle)), 20 / max(abs(math.sin(angle)), 0.01))
    shapes.raw(
        f'<g opacity="{0.75 if is_lost else 1}"><path d="M{reach - 8:.1f} 0h20m-6 -7l8 7l-8 7" '
        f'fill="none" stroke="{colour}" stroke-width="4" stroke-linejoin="round" '
        f'stroke-linecap="round" transform="rotate({math.degrees(angle):.0f}) translate(4)"/>'
    )
    shapes.rect(-half_width, -20, 2 * half_width, 40, fill=colour, radius=9)
    ink, title = text_on(colour), name[0].upper() + name[1:]
    shapes.text(0, -3, title, size=13, classes="b", fill=ink, anchor="middle")
    shapes.text(0, 13, "lost" if is_lost else content, size=12, fill=ink, anchor="middle")
    shapes.raw("</g>")
    return shapes


# -- the static picture and the text --------------------------------------------------------------


def describe_tour(trace: RaftTrace) -> str:
    """Return every step of the tour as text, with the servers' states."""
    lines = ["Raft: a guided tour of a simulated run of three servers."]
    for number, at in enumerate(_step_events(trace), 1):
        detail = trace.events[at]["detail"]
        servers = "; ".join(
            f"S{node} {role_of(state)}, term {state['term']}, "
            f"{state['commit']} of {len(state['log'])} entries committed"
            for node, state in _states(trace, at).items()
        )
        lines += ["", f"{number:>2}. {detail['title']} ({_ms(trace, at):.0f} ms)"]
        lines += [f"    {detail['text']}", f"    {servers}"]
    return "\n".join(lines)


def draw_tour(trace: RaftTrace, step: int | None = None) -> str:
    """Return step `step` (from 1) as an SVG document, above the titles of all steps.

    The default is the first client write, which shows every element.
    """
    steps = _step_events(trace)
    if step is None:
        step = next((number for number, at in enumerate(steps, 1) if _writes(trace, at)), 1)
    step = max(1, min(step, len(steps)))
    at, pool = steps[step - 1], ShapePool()
    detail, now_ms = trace.events[at]["detail"], _ms(trace, at)
    drawing = Drawing(_WIDTH + 20, "Raft: a guided tour", describe_tour(trace))
    drawing.text(14, 30, f"Step {step} of {len(steps)}: {detail['title']}", size=18, classes="b")
    for number, line in enumerate(wrap(detail["text"], 115)):
        drawing.text(14, 54 + 19 * number, line, size=14)
    placements = list(_scene(trace, at, pool))
    for message in _messages(trace, pool):
        if message.event <= at and now_ms <= message.visible_until_ms:
            share = (now_ms - message.sent_ms) / (message.arrival_ms - message.sent_ms)
            x, y = (a + share * (b - a) for a, b in zip(message.start, message.end, strict=True))
            placements.insert(1, Placed("", message.part, x, y))  # above the links only
    for _, part, x, y in placements:
        drawing.raw(f'<g transform="translate({x + 10:g} {y + 90:g})">{pool.parts[part]}</g>')
    rows, top = math.ceil(len(steps) / 3), _HEIGHT + 116
    for number, each in enumerate(steps):
        title = f"{number + 1}. {trace.events[each]['detail']['title']}"
        x, y = 14 + 306 * (number // rows), top + 19 * (number % rows)
        drawing.text(x, y, title, size=12.5, classes="b" if each == at else "s")
    return drawing.document(top + 19 * rows)
