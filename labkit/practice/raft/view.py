"""The Raft view of a learner's own code: every step of a short history, and the state after one."""

from __future__ import annotations

import math
from collections.abc import Iterator
from textwrap import wrap

from labkit.practice.raft.history import SHORT_STEPS, History, HistoryStep, RpcMessage, ServerState
from labkit.practice.raft.narration import describe_history, details, headline, sentence
from labkit.views.common.diagram import BAD, DATA, PLAIN, WORK, arrow, box
from labkit.views.common.display import has_frontend, show_static
from labkit.views.common.frames import WIDTH, Frame, FramesStory, Placed, ShapePool, still
from labkit.views.common.svg import Shapes, fit
from labkit.views.raft.messages import MESSAGE_COLOURS, ROLE_COLOURS
from labkit.views.raft.tour import entry_box

_HEIGHT_MAX = 524
_ROW_MIN, _ROW_MAX = 17, 30
_LANES_X, _LANES_WIDTH, _TEXT_X, _LIST_WIDTH = 40, 104, 160, 560
_PANEL_X = 572
_PANEL_WIDTH = WIDTH - _PANEL_X - 2
_LOG_X, _CELL, _CELLS, _SERVER_ROW = 168, 50, 4, 43
_HEADER = 20
_LINE, _DETAIL_COLUMNS = 15, 43
_BANNER_COLUMNS = 132
_STEP_MS = 1500


class RaftHistoryView(FramesStory):
    """A history that opens on the step to blame, or else on its last one."""

    def __init__(self, history: History, title: str) -> None:
        self._text = f"{title}\n{describe_history(history)}"
        drawing = _HistoryDrawing(history)
        frames = list(drawing.frames())
        super().__init__(
            state={
                "name": "Raft",
                "title": title,
                "facts": [f"{history.size} servers", "lost messages are not drawn"],
                "parts": drawing.pool.parts,
                "frames": frames,
                "start": history.cause[0] + 1 if history.cause else len(frames) - 1,
                "step_ms": _STEP_MS,
                "error": "",
            }
        )

    def static(self) -> tuple[str, str]:
        return still(self.state), self._text


def show_history(history: History, title: str) -> None:
    from IPython.display import display

    view = RaftHistoryView(history, title)
    if has_frontend():
        display(view)
    else:
        show_static(*view.static())


class _HistoryDrawing:
    def __init__(self, history: History) -> None:
        self.history, self.pool = history, ShapePool()
        self.banner, self.top = _banner(history)
        self.row_count = max(1, min(len(history.steps), SHORT_STEPS))
        room = (_HEIGHT_MAX - self.top - _HEADER) / self.row_count
        self.row = max(_ROW_MIN, min(_ROW_MAX, room))
        self.call_top = _HEADER + history.size * _SERVER_ROW + 26
        lines = max((len(_detail_lines(step)) for step in history.steps), default=0)
        self.call_height = 32 + _LINE * lines

    def frames(self) -> Iterator[Frame]:
        history, add, top = self.history, self.pool.add, self.top
        banner = Placed("banner", add(self.banner), 0, 0)
        if not history.steps:
            yield Frame("0", "start", "The servers cannot start.", top, [banner])
            return
        height = max(_HEADER + self.row * self.row_count, self.call_top + self.call_height)
        cursor = Shapes()
        cursor.rect(1, 0, _LIST_WIDTH, self.row, stroke="var(--fg)", stroke_width=1.5, radius=4)
        for at in range(-1, len(history.steps)):
            # A longer history scrolls by half a page.
            half = SHORT_STEPS // 2
            first = max(0, min((at // half - 1) * half, len(history.steps) - SHORT_STEPS))
            things = [
                banner,
                Placed("steps", add(self._steps(first)), 0, top),
                Placed("servers", add(self._servers(at)), _PANEL_X, top),
            ]
            time, caption = "start", "Each server is a follower of term 0, with an empty log."
            if at >= 0:
                things.append(Placed("cursor", add(cursor), 0, top + self._y(at - first - 0.5)))
                things.append(Placed("call", add(self._call(at)), _PANEL_X, top + self.call_top))
                time, caption = f"step {at + 1}", f"{sentence(history, at)}."
            yield Frame(str(at + 1), time, caption, top + height + 2, things)

    def _x(self, server: int) -> float:
        return _LANES_X + _LANES_WIDTH * (server - 1) / (self.history.size - 1)

    def _y(self, row: float) -> float:
        return _HEADER + self.row * (row + 0.5)

    def _mark(self, at: int) -> tuple[str, str]:
        """Return the colour and the sign that the banner gives a step, if it names it."""
        if self.history.cause and at == self.history.cause[0]:
            return DATA, "⚠ "
        if self.history.violation and at == len(self.history.steps) - 1:
            return BAD, "✗ "
        return "", ""

    def _steps(self, first: int) -> Shapes:
        """Draw a Lamport diagram in which time runs down, with a sentence beside each step."""
        shapes, steps = Shapes(), self.history.steps[first : first + SHORT_STEPS]
        for server in steps[0].states:
            shapes.text(self._x(server), 13, f"S{server}", classes="b", anchor="middle")
        for number, role in enumerate(("follower", "candidate", "leader")):
            left = _TEXT_X + 16 + 88 * number
            _lane(shapes, left, 3, 15, role)
            shapes.text(left + 9, 13, role, size=11.5, classes="s")
        for row, step in enumerate(steps):
            y, (colour, sign) = self._y(row), self._mark(first + row)
            if colour:
                shapes.rect(
                    1, y - self.row / 2, _LIST_WIDTH, self.row, fill=f"{colour}38", radius=4
                )
            for server, state in step.states.items():
                earlier = step.before if server == step.server else state
                _lane(shapes, self._x(server), y - self.row / 2, y, earlier.role)
                _lane(shapes, self._x(server), y, y + self.row / 2, state.role)
            shapes.text(22, y + 4, str(first + row + 1), size=11.5, anchor="end")
            text = fit(sign + sentence(self.history, first + row), _LIST_WIDTH - _TEXT_X + 20)
            shapes.text(_TEXT_X, y + 4, text)
        for row, step in enumerate(steps):
            x, y = self._x(step.server), self._y(row)
            if message := step.message:
                start = self._x(message.sender), self._y(max(-0.5, message.sent_at - first))
                tip = x + math.copysign(3, start[0] - x), y
                weight = 3 if self._mark(first + row)[0] == DATA else 1.4
                arrow(shapes, start, tip, colour=_message_colour(message), weight=weight)
            shapes.raw(f'<circle cx="{x:g}" cy="{y:g}" r="3" fill="var(--fg)"/>')
        return shapes

    def _servers(self, at: int) -> Shapes:
        shapes, history = Shapes(), self.history
        states = dict.fromkeys(history.steps[0].states, ServerState())
        if at >= 0:
            states.update(history.steps[at].states)
        violation = history.violation
        first = max(1, max(len(state.log) for state in states.values()) - _CELLS + 1)
        if violation and violation.index:
            first = min(first, violation.index)
        shapes.text(0, 13, f"After step {at + 1}" if at >= 0 else "At the start", classes="b")
        for column in range(_CELLS):
            x = _LOG_X + _CELL * column + _CELL // 2 - 2
            shapes.text(x, 13, f"log[{first + column}]", size=11.5, classes="s", anchor="middle")
        for server, state in states.items():
            y = _HEADER + _SERVER_ROW * (server - 1)
            _server(shapes, y, server, state, first)
            if violation and at == len(history.steps) - 1 and server in violation.servers:
                x, width = 0, _LOG_X - 6
                if first <= violation.index < first + _CELLS:
                    x, width = _LOG_X + _CELL * (violation.index - first), _CELL - 4
                shapes.rect(x - 1, y - 1, width + 2, _SERVER_ROW - 3, stroke=BAD, stroke_width=3.5)
        y = _HEADER + _SERVER_ROW * history.size + 2
        for x, label in ((_LOG_X - 10, "not committed"), (_LOG_X + 110, "committed")):
            entry_box(shapes, (x, y, 16, 13), is_committed=label == "committed")
            shapes.text(x + 22, y + 11, label, size=11.5, classes="s")
        return shapes

    def _call(self, at: int) -> Shapes:
        shapes, step = Shapes(), self.history.steps[at]
        if not step.function:
            return shapes
        box(shapes, 0, 0, _PANEL_WIDTH, self.call_height, self._mark(at)[0] or PLAIN, tint=0.07)
        title = f"S{step.server} runs {step.function}"
        if not step.is_defined:
            title = f"The file has no {step.function}"
        if step.action.kind == "restart":
            title = f"S{step.server} keeps currentTerm, votedFor and log"
        shapes.text(8, 18, title, size=12.5, classes="b")
        for number, (label, text) in enumerate(_detail_lines(step)):
            y = 37 + _LINE * number
            shapes.text(8, y, label, size=11.5, classes="s")
            shapes.text(60, y, text, size=11.5, classes="m")
        return shapes


def _banner(history: History) -> tuple[Shapes, float]:
    """Draw the property, how it was broken and why. Return the height too."""
    shapes, lines = Shapes(), []
    if history.cause:
        lines += wrap(f"⚠ {history.explanation}", _BANNER_COLUMNS)
    if history.violation and history.violation.facts:
        lines += wrap(f"✗ {history.violation.facts}", _BANNER_COLUMNS)
    height = 30 + 18 * len(lines)
    box(shapes, 1, 1, WIDTH - 3, height, BAD if history.violation else WORK, tint=0.1)
    shapes.text(12, 21, headline(history), size=14, classes="b")
    for number, line in enumerate(lines):
        shapes.text(12, 40 + 18 * number, line, size=13)
    return shapes, height + 10


def _lane(shapes: Shapes, x: float, top: float, bottom: float, role: str) -> None:
    if role != "down":
        width = {"leader": 9, "candidate": 5}.get(role, 1.5)
        fill = f"{ROLE_COLOURS[role]}99"
        shapes.rect(x - width / 2, top, width, bottom - top, fill=fill, radius=0)


def _message_colour(message: RpcMessage) -> str:
    if message.request is None:
        return MESSAGE_COLOURS[message.kind]
    if not message.is_positive:
        return MESSAGE_COLOURS["rejected"]
    return MESSAGE_COLOURS["vote granted" if message.kind == "RequestVoteReply" else "success"]


def _server(shapes: Shapes, y: float, server: int, state: ServerState, first: int) -> None:
    height, is_down = _SERVER_ROW - 5, state.role == "down"
    colour = PLAIN if is_down else ROLE_COLOURS[state.role]
    box(shapes, 0, y, _LOG_X - 6, height, colour, dashed=is_down, tint=0 if is_down else 0.2)
    role = {"leader": "★ Leader", "down": "✕ Crashed"}.get(state.role, state.role.capitalize())
    vote = "no vote" if state.voted_for is None else f"voted for S{state.voted_for}"
    shapes.text(8, y + 16, f"S{server} {role}", size=13, classes="b")
    shapes.text(8, y + 32, f"term {state.term}, {vote}")
    for column in range(_CELLS):
        x, width, index = _LOG_X + _CELL * column, _CELL - 4, first + column
        if index > len(state.log):
            shapes.rect(x, y, width, height, fill=f"{PLAIN}18")
            continue
        entry, middle = state.log[index - 1], x + width / 2
        entry_box(shapes, (x, y, width, height), is_committed=index <= state.commit_index)
        shapes.text(middle, y + 16, fit(entry.command, width), classes="b", anchor="middle")
        shapes.text(middle, y + 31, f"term {entry.term}", size=11, anchor="middle")


def _detail_lines(step: HistoryStep) -> list[tuple[str, str]]:
    lines = []
    for label, text in details(step):
        for number, line in enumerate(wrap(text, _DETAIL_COLUMNS)):
            lines.append(("" if number else label, line))
    return lines or [("", "It fails." if step.has_failed else "It changes and sends nothing.")]
