"""A diagnosis as text and as a drawing, with the first failing hop marked."""

from __future__ import annotations

import textwrap

from labkit.base.output.sanitize import for_terminal
from labkit.client.diagnosis.model import Diagnosis
from labkit.client.diagnosis.verdict import headline
from labkit.views.common import diagram
from labkit.views.common.svg import Drawing, fit

_WIDTH, _TEXT_X, _LINE, _COLUMNS = 900, 176, 17, 98
_SIGNS = {"ok": "✓", "failed": "✗", "unknown": "?"}
_COLOURS = {"ok": diagram.WORK, "failed": diagram.BAD, "unknown": diagram.PLAIN}


def describe(result: Diagnosis) -> str:
    """Return the conclusion and the hops as text."""
    failure, width = result.failure, max((len(hop.name) for hop in result.hops), default=0)
    lines = [headline(result) + (f": {failure.finding}" if failure else ""), ""]
    for hop in result.hops:
        pointer = "→" if hop is failure else " "
        lines.append(f"{pointer} {_SIGNS[hop.status]} {hop.name:<{width}}  {hop.finding}")
        if hop.command:
            lines.append(f"{'':<{width + 6}}$ {hop.command}")
    return for_terminal("\n".join(lines))


def draw(result: Diagnosis) -> str:
    """Return the path as an SVG document. Its line is dashed after the first failure."""
    drawing = Drawing(_WIDTH, "The path of a connection", describe(result))
    drawing.text(18, 28, fit(headline(result), _WIDTH - 36, 16), size=16, classes="b")
    y, dashes = 42, ""
    for hop in result.hops:
        finding = textwrap.wrap(hop.finding.replace("`", ""), _COLUMNS, break_on_hyphens=False)
        command = textwrap.wrap(hop.command, _COLUMNS, break_on_hyphens=False)
        height = _LINE * (len(finding) + len(command)) + 12
        if hop is result.failure:
            diagram.box(drawing, 10, y, _WIDTH - 20, height - 2, diagram.BAD, tint=0.1)
            dashes = ' stroke-dasharray="3 4"'
        if hop is not result.hops[-1]:
            line = f'd="M30,{y + 24} v{height - 20}"'
            drawing.raw(f'<path {line} stroke="var(--soft)" stroke-width="2"{dashes}/>')
        diagram.box(drawing, 20, y + 4, 20, 20, _COLOURS[hop.status], tint=0.3, radius=10)
        drawing.text(30, y + 19, _SIGNS[hop.status], size=13, classes="b", anchor="middle")
        drawing.text(50, y + 19, hop.name, size=13, classes="b")
        for number, text in enumerate(finding):
            drawing.text(_TEXT_X, y + 19 + _LINE * number, text, size=13)
        for number, text in enumerate(command, len(finding)):
            drawing.text(_TEXT_X, y + 18 + _LINE * number, text, size=11.5, classes="m s")
        y += height
    return drawing.document(y + 6)
