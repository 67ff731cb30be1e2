"""Buttons that are drawn on a thing in a picture.

A button's name is the `control` of an action (actions.py). It is shown only while the view offers
that action, and so never on paper.
"""

from __future__ import annotations

from html import escape

from labkit.views.common.svg import Shapes

_ICONS = {
    "bin": "M-5.5 -3.5h11M-2 -3.5v-2h4v2M-4 -3.5l.7 9h6.6l.7 -9",
    "power": "M0 -6v5m3 -3.6a4.6 4.6 0 1 1 -6 0",
    "scissors": "M-3 2.5L4 -6M3 2.5L-4 -6M-2 4.5a2.2 2.2 0 1 0 0 .1M6.4 4.5a2.2 2.2 0 1 0 0 .1",
}
_LOOK = 'fill="var(--back)" stroke="var(--focus)" stroke-width="1.5"'


def icon_button(shapes: Shapes, x: float, y: float, control: str, icon: str, title: str) -> None:
    """Draw a round button, whose centre is at `x` and `y`."""
    shapes.raw(
        f'{_opening(x, y, control)}<circle r="12" {_LOOK}/><path d="{_ICONS[icon]}" fill="none" '
        f'stroke="var(--fg)" stroke-width="1.6" stroke-linecap="round"/>'
        f"<title>{escape(title)}</title></g>"
    )


def text_button(shapes: Shapes, x: float, y: float, control: str, text: str) -> float:
    """Draw a button whose left edge has its middle at `x` and `y`, and return its width."""
    width = 7.6 * len(text) + 18
    shapes.raw(_opening(x, y, control))
    shapes.raw(f'<rect y="-12" width="{width:g}" height="24" rx="6" {_LOOK}/>')
    shapes.text(width / 2, 4.5, text, size=12.5, classes="b", anchor="middle")
    shapes.raw("</g>")
    return width


def _opening(x: float, y: float, control: str) -> str:
    return f'<g data-control="{escape(control)}" display="none" transform="translate({x:g} {y:g})">'
