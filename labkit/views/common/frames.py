"""Frame-by-frame views: Python draws the elements and the browser composes them.

Neighbouring moments share most of what they show. So each thing is drawn once (`Pool`), and a frame
names what it holds and where. frames.js moves between frames; `still` draws one for paper.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from textwrap import wrap
from typing import Any, NamedTuple

from labkit.views.common.base import LiveView, View, view_module
from labkit.views.common.svg import Drawing, Shapes

WIDTH = 940
_PAD = 14


class Placed(NamedTuple):
    """An element of a frame. It is animated to the element with its `key` in the next frame."""

    key: str
    part: int
    x: float
    y: float


class Frame(NamedTuple):
    """One moment. `name` identifies it even after earlier frames are dropped.

    `changed` has the keys of the things to mark, and `say` tells who changed them and why.
    """

    name: str
    time: str
    say: str
    height: float
    things: Sequence[Placed]
    changed: Sequence[str] = ()


class ShapePool:
    """A numbered, deduplicated collection of drawings."""

    def __init__(self) -> None:
        self.parts: list[str] = []
        self._numbers: dict[str, int] = {}

    def add(self, shapes: Shapes) -> int:
        """Add a drawing if it is new, and return its number."""
        markup = shapes.markup()
        number = self._numbers.setdefault(markup, len(self.parts))
        if number == len(self.parts):
            self.parts.append(markup)
        return number


class FramesView(LiveView):
    """A live view with a browsable history.

    `state` is {name, title, facts, parts, frames, start, step_ms, error}. It may have `code`,
    `actions`, and the `width` that the frames are laid out for, which is `WIDTH` otherwise.
    With `slow_ms`, frames that arrive together are shown one after another, each for that long.
    """

    _esm = view_module("frames.js")

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the initial frame."""
        return still(self.state), describe(self.state)


class FramesStory(View):
    """A view with a fixed sequence of frames."""

    _esm = view_module("frames.js")

    def static(self) -> tuple[str, str]:
        """Return the SVG and text of the whole sequence."""
        lines = len(self.state["frames"])
        final_state = {**self.state, "start": lines - 1}
        return still(final_state, lines=lines), describe(final_state)


def show_frames(state: Mapping[str, Any]) -> None:
    """Display frames: interactively in a browser, otherwise as a drawing with all captions."""
    from IPython.display import display

    from labkit.views.common.display import has_frontend, show_static

    story = FramesStory(state=dict(state))
    if has_frontend():
        display(story)
    else:
        show_static(*story.static())


def still(state: Mapping[str, Any], lines: int = 0) -> str:
    """Return the frame `start` as an SVG document, with the last `lines` captions."""
    title, facts = state["title"], " · ".join(state["facts"])
    width = state.get("width", WIDTH)
    columns = 124 * (width - 124) // (WIDTH - 124)  # of a caption, beside its time
    drawing = Drawing(width, title, facts)
    drawing.heading(_PAD, 26, title, facts, 16)
    frame = Frame(*state["frames"][state["start"]])
    for _, part, x, y in frame.things:
        drawing.raw(f'<g transform="translate({x:g} {y + 44:g})">{state["parts"][part]}</g>')
    y = 44 + frame.height + 16
    before = state["frames"][max(0, state["start"] + 1 - lines) : state["start"] + 1]
    for _, time, say, *_ in before if lines else [frame]:
        drawing.text(_PAD, y, time, size=11.5, classes="m s")
        for line in wrap(say, columns, max_lines=3, break_on_hyphens=False) or [""]:
            drawing.text(_PAD + 96, y, line, size=12)
            y += 18
    return drawing.document(y)


def describe(state: Mapping[str, Any]) -> str:
    """Return an animated view as text: its title and the frame captions up to the one
    shown first.
    """
    frames = state["frames"][: state["start"] + 1]
    lines = [f"{time:>10}  {say}" for _, time, say, *_ in frames[-40:]]
    if state.get("conclusion"):
        lines.append(state["conclusion"])
    return "\n".join([f"{state['title']} ({', '.join(state['facts'])})", *lines])
