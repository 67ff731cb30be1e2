"""A minimal SVG writer for the static drawings of views."""

from __future__ import annotations

import json
import re
from html import escape
from pathlib import Path

from labkit.views.common.style import read_css

_STYLE = read_css(Path(__file__).with_suffix(".css"))

_NO_XML = re.compile("[^\\t\\n\\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]")
"""Characters that XML forbids; a single one would make the whole picture invalid."""
_LIGHT_TEXT = {"#0072B2"}
_PAGE_WIDTH = 760
"""The content width of an exported notebook in a 900-pixel window."""


def without_details(svg: str) -> str:
    """Return the part of a document that its live view opens on, and without its description."""
    svg = re.sub(r"<desc>[^<]*</desc>", "", svg, count=1)
    if mark := re.search(r"<!--details at ([\d.]+)-->", svg):
        return (
            re.sub(r'(viewBox="0 0 \d+) [\d.]+', rf"\1 {mark[1]}", svg[: mark.start()], count=1)
            + "</svg>"
        )
    return svg


def text_on(colour: str) -> str:
    """Return black or white, whichever is more legible on a palette colour."""
    return "#ffffff" if colour in _LIGHT_TEXT else "#111111"


def fit(text: str, width: float, size: float = 12, *, mono: bool = False) -> str:
    """Shorten `text` with an ellipsis to about `width` pixels at the given font size."""
    max_characters = max(1, int(width / (size * (0.61 if mono else 0.56))))
    return (
        text if len(text) <= max_characters else text[: max(1, max_characters - 1)].rstrip() + "…"
    )


def fit_name(name: str, width: float, size: float = 12) -> str:
    """Shorten a name in the middle, even in bold type. Replicas differ only at their ends."""
    length = max(3, int(width / (size * 0.66)))
    if len(name) <= length:
        return name
    tail = min(length - 2, max(5, length // 2))
    head = max(1, length - tail - 2)  # the ellipsis is almost as wide as two letters
    return f"{name[:head]}…{name[-tail:]}"


class Shapes:
    """A list of SVG shapes in painting order. Coordinates are pixels."""

    def __init__(self) -> None:
        self._parts: list[str] = []

    def markup(self) -> str:
        """Return the shapes' markup, for embedding in a document."""
        return _NO_XML.sub("\N{REPLACEMENT CHARACTER}", "".join(self._parts))

    def open_item(self, key: str, label: str) -> None:
        """Open a selectable group with an accessible label; `raw("</g>")` closes it."""
        self._parts.append(
            f'<g data-id="{escape(key, quote=True)}" role="group" '
            f'aria-label="{escape(label, quote=True)}">'
        )

    def open_choices(self, label: str) -> None:
        """Open the list of choices, of which a live view selects one; `raw("</g>")` closes it."""
        self._parts.append(f'<g data-choices="{escape(label)}">')

    def open_choice(self, key: str, title: str) -> None:
        """Open a choice; `raw("</g>")` closes it. Its first shape is outlined when it is selected.

        `title` is its tooltip and its accessible name.
        """
        self._parts.append(f'<g data-choice="{escape(key)}"><title>{escape(title)}</title>')

    def rect(
        self,
        x: float,
        y: float,
        width: float,
        height: float,
        *,
        fill: str = "none",
        stroke: str = "none",
        radius: float = 6,
        dash: str = "",
        stroke_width: float = 1,
    ) -> None:
        dashed = f' stroke-dasharray="{dash}"' if dash else ""
        self._parts.append(
            f'<rect x="{x:g}" y="{y:g}" width="{width:g}" height="{height:g}" rx="{radius:g}" '
            f'fill="{fill}" stroke="{stroke}" stroke-width="{stroke_width:g}"{dashed}/>'
        )

    def text(
        self,
        x: float,
        y: float,
        text: str,
        *,
        size: float = 12,
        classes: str = "",
        fill: str = "",
        anchor: str = "start",
    ) -> None:
        style = f' style="fill:{fill}"' if fill else ""
        kind = f' class="{classes}"' if classes else ""
        self._parts.append(
            f'<text x="{x:g}" y="{y:g}" font-size="{size:g}" text-anchor="{anchor}"{kind}{style}>'
            f"{escape(text)}</text>"
        )

    def raw(self, markup: str) -> None:
        """Append markup that the caller has escaped."""
        self._parts.append(markup)


class Drawing(Shapes):
    """An SVG document under construction."""

    def __init__(self, width: int, title: str, description: str) -> None:
        super().__init__()
        self.width = width
        self._title = title
        self._description = description

    def heading(self, x: float, y: float, title: str, facts: str, size: float = 17) -> None:
        """Write a title, and at the right as much of `facts` as the title leaves room for."""
        room = self.width - 2 * x
        title_room = room - min(6.4 * len(facts), room / 3)
        size = max(13, min(size, int(title_room / (0.61 * len(title)))))
        # A live view has these in its frame instead.
        texts = escape(json.dumps([title, facts]))
        self.raw(f'<g data-heading="{texts}" data-bottom="{y + 8:g}">')
        title = fit_name(title, 1.1 * title_room, size)
        self.text(x, y, title, size=size, classes="b")
        facts = fit(facts, room - 0.6 * size * len(title))
        self.text(self.width - x, y, facts, classes="s", anchor="end")
        self.raw("</g>")

    def begin_details(self, y: float) -> None:
        """Mark what follows, from `y` down, as what the live view folds away."""
        self.raw(f"<!--details at {y:g}-->")

    def document(self, height: float) -> str:
        """Return the SVG document, with a background for light and dark themes.

        A wide document scales to the width of the page.
        """
        shapes = "".join(self._parts)
        # A screen reader treats an image as one element, so its groups could not be selected.
        role = "group" if 'role="group"' in shapes else "img"
        # A picture with an explicit size is not scaled, and would be clipped if too wide.
        size = f'width="{self.width}" height="{height:g}" ' if self.width <= _PAGE_WIDTH else ""
        text = (
            f'<svg xmlns="http://www.w3.org/2000/svg" {size}'
            f'viewBox="0 0 {self.width} {height:g}" role="{role}" class="labkit-view" '
            f'aria-label="{escape(self._title, quote=True)}">'
            f"<title>{escape(self._title)}</title><desc>{escape(self._description)}</desc>"
            f"<style>{_STYLE}</style>"
            f'<rect width="100%" height="100%" rx="10" fill="var(--back)"/>' + shapes + "</svg>"
        )
        return _NO_XML.sub("\N{REPLACEMENT CHARACTER}", text)
